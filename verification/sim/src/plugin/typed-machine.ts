/**
 * Machines from `defineMachine` in the simulator: their workload, and a rolling deploy of their versions during each run.
 */

import { MachineRunner } from "@quorate/machine";
import { type CommandInput, type Machine, type MachineVersion, versionsOf } from "@quorate/machine/define";
import { Priority } from "@quorate/testkit/virtual-time";
import type { User } from "../clients/workload.ts";
import type { World } from "../world/world.ts";
import type { ClientContext, SimulatedMachine, SimulatedWorkload, TypedCall } from "./simulated-machine.ts";

/** A simulated client's call to a typed machine: a command with its input, or a query. A query that throws fails the run. */
export type MachineCall<State, Commands> =
  | {
      [Name in keyof Commands & string]: { readonly propose: Name } & (undefined extends CommandInput<
        Commands[Name]
      >
        ? { readonly input?: CommandInput<Commands[Name]> }
        : { readonly input: CommandInput<Commands[Name]> });
    }[keyof Commands & string]
  | { readonly read: (state: State) => unknown };

/** A client's clock advances by a second with each call. The clients' clocks thus differ, as those of proposers do. */
const firstStampMs = Date.UTC(2030, 0, 1);

/**
 * Returns the workload of a machine from `defineMachine`: `export const workload = defineMachineWorkload(machine, next)`. `next` chooses
 * a client's next call, and takes random numbers only from its argument.
 */
export function defineMachineWorkload<State, Commands>(
  machine: Machine<State, Commands>,
  next: (context: ClientContext) => NoInfer<MachineCall<State, Commands>>,
): SimulatedWorkload {
  let encoder: MachineRunner | undefined;
  const nextTyped = (context: ClientContext): TypedCall => {
    const call = next(context) as { propose?: string; input?: unknown; read?: (state: never) => unknown };
    const { propose = "", input, read } = call ?? {};
    if (typeof read === "function") return { read };
    if (Object.hasOwn(machine.commands, propose)) return { propose, input };
    throw new TypeError(
      `the workload must return { read: query } or { propose: name, input }, with one of ${Object.keys(machine.commands).join(", ")}`,
    );
  };
  return {
    nextTyped,
    next(context) {
      const call = nextTyped(context);
      if ("read" in call)
        return { input: "read", query: (runner) => (runner as MachineRunner).query(call.read, machine) };
      const { propose: name, input } = call;
      const stampMs = firstStampMs + context.turn * 1000;
      encoder ??= createRunner(machine);
      return { input: call, command: encoder.encode({ kind: "command", name, input, stampMs }, true) };
    },
  };
}

/** A runner whose snapshots and migrations take many steps, however small the state is. */
export function createRunner(machine: MachineVersion): MachineRunner {
  return new MachineRunner(machine, 1);
}

/** A typed machine as the subject of runs. */
export function simulateTyped(
  machine: MachineVersion,
  name: string,
  workload: SimulatedWorkload | undefined,
): SimulatedMachine {
  return {
    name,
    create: () => createRunner(machine),
    typed: machine,
    ...(workload === undefined ? {} : { workload }),
  };
}

/** On average, the deploys take this part of the phase with faults, so that the newest version is tested too. */
const deployShare = 0.5;
const firstStepUs = 1_000_000;

/** Starts a run on the oldest version of a machine, and deploys each later one by restarting the members in turn. */
export class RollingDeploy {
  private readonly versions: readonly MachineVersion[];
  /** The code on each machine that has started. */
  private readonly installed = new Map<string, MachineVersion>();
  /** The version that is being deployed, which a new member gets. */
  private release: MachineVersion;

  constructor(machine: MachineVersion) {
    const versions = versionsOf(machine);
    this.versions = versions;
    [this.release] = versions;
  }

  /** The code with which a member starts now. */
  codeOf(name: string): MachineVersion {
    const code = this.installed.get(name) ?? this.release;
    this.installed.set(name, code);
    return code;
  }

  user(world: World): User {
    const random = world.streams.stream("rolling deploy");
    let isOver = false;
    const stepLater = (): void => {
      const steps = (this.versions.length - 1) * Math.max(1, world.machines.size);
      const meanUs = Math.ceil((world.plan.safetyMs * 1000 * deployShare) / steps);
      world.time.after(random.below(2 * meanUs + 1), Priority.fault, () => {
        // Like the faults, a deploy leaves the bootstrap alone.
        const isTooEarly = world.time.nowUs < firstStepUs;
        if (!isOver && (isTooEarly || this.step(world))) stepLater();
      });
    };
    return {
      start: () => {
        if (this.versions.length > 1) stepLater();
      },
      stop: () => {
        isOver = true;
      },
    };
  }

  /** Upgrades one member. Returns false if all have the newest version. */
  private step(world: World): boolean {
    const [name] = [...this.installed].find(([, code]) => code !== this.release) ?? [];
    if (name === undefined) {
      const next = this.versions[this.versions.indexOf(this.release) + 1];
      if (next === undefined || this.installed.size === 0) return next !== undefined;
      this.release = next;
      return this.step(world);
    }
    this.installed.set(name, this.release);
    const machine = world.machines.get(name);
    if (machine?.isUp === true) {
      machine.kill();
      machine.start();
    }
    return true;
  }
}
