/**
 * Starts the members of a run through `startMember`, and passes calls into their processes.
 */

import type { DiskMember, MachineMember } from "@quorate/machine-member";
import { type StartMachineSettings, startMemberOn } from "@quorate/machine-member/node";
import {
  type CallOptions,
  type Member,
  MemberError,
  type MemberEvent,
  type MemberLimits,
} from "@quorate/member";
import type { Host } from "@quorate/member/node";
import type { ProcessGate, Running } from "@quorate/sim";
import type { SimulatedMachine, SimulatedTestbed } from "../simulated/simulated-testbed.ts";
import type { Case } from "./plan.ts";
import {
  type Append,
  type Appended,
  diskTokens,
  type Flaw,
  type Tokens,
  typedTokens,
} from "./token-machines.ts";

/** A running member of either kind of machine. */
export type TokenMember = {
  readonly member: Member<unknown>;
  append(command: Append, options: CallOptions & { readonly id?: string }): Promise<Appended>;
  read(options: CallOptions): Promise<readonly string[]>;
  stop(): Promise<void>;
};

/** How a call ended. `refused` promises that it had no effect. */
export type CallEnd<Value> =
  | { readonly kind: "ok"; readonly value: Value }
  | { readonly kind: "refused" | "unknown"; readonly code: string; readonly message: string };

export type MemberProcessesOptions = {
  readonly machine: Case["machine"];
  readonly hasDigest: boolean;
  readonly limits: Partial<MemberLimits>;
  readonly flawOf: (machine: SimulatedMachine) => Flaw | null;
  readonly onEvent: (machine: SimulatedMachine, event: MemberEvent) => void;
};

export class MemberProcesses {
  private readonly testbed: SimulatedTestbed;
  private readonly options: MemberProcessesOptions;
  private readonly running = new WeakMap<ProcessGate, TokenMember>();

  constructor(testbed: SimulatedTestbed, options: MemberProcessesOptions) {
    this.testbed = testbed;
    this.options = options;
  }

  /** Enables a machine, which is restarted whenever its process exits. */
  start(machine: SimulatedMachine, peers: readonly SimulatedMachine[], joins: boolean): void {
    machine.program = (host, gate) => this.launch(machine, host, gate, peers, joins);
    machine.start();
  }

  /** Makes a call in the machine's process. Errors other than MemberError are thrown. */
  async call<Value>(
    { machine }: SimulatedMachine,
    call: (member: TokenMember) => Promise<Value>,
  ): Promise<CallEnd<Value>> {
    const gate = machine.process?.gate;
    const member = gate && this.running.get(gate);
    if (gate === undefined || member === undefined)
      return { kind: "refused", code: "down", message: "the member does not run" };
    const died = new Error("the process has died");
    const called = new Promise<Value>((resolve) => gate.enter("arrivals", () => resolve(call(member))));
    try {
      return { kind: "ok", value: await gate.orDeath(called, () => died) };
    } catch (error) {
      if (error === died) return { kind: "unknown", code: "died", message: died.message };
      if (!(error instanceof MemberError)) throw error;
      return { kind: error.definite ? "refused" : "unknown", code: error.code, message: error.message };
    }
  }

  private async launch(
    machine: SimulatedMachine,
    host: Host,
    gate: ProcessGate,
    peers: readonly SimulatedMachine[],
    join: boolean,
  ): Promise<Running> {
    const { options, testbed } = this;
    const flawOf = (): Flaw | null => (gate.isAlive ? options.flawOf(machine) : null);
    const isOnDisk = options.machine === "disk";
    const settings: Omit<StartMachineSettings<unknown, unknown>, "machine"> = {
      ...{ name: machine.name, dataDir: "data", join, insecure: true, exitOnFailure: false },
      peers: Object.fromEntries(peers.map((peer) => [peer.name, addressOf(peer)])),
      limits: options.limits,
      onEvent: ({ source, event }) => {
        if (!gate.isAlive || source === "storage") return;
        testbed.recorder.note("", `${machine.name} ${event.kind}`);
        if (source === "member") options.onEvent(machine, event);
      },
    };
    const code = isOnDisk ? diskTokens(host.disk, flawOf, options.hasDigest) : typedTokens(flawOf);
    const started = await startMemberOn(host, { ...settings, machine: code as never });
    const member = isOnDisk ? ofDisk(started as OnDisk) : ofTyped(started as Typed);
    this.running.set(gate, member);
    return { member: member.member, storeMember: null };
  }
}

export function addressOf({ peerUrl }: SimulatedMachine): string {
  return new URL(peerUrl).host;
}

type OnDisk = DiskMember<Tokens, Append, Appended>;
type Typed = MachineMember<Tokens, ReturnType<typeof typedTokens>["commands"]>;

function ofDisk(started: OnDisk): TokenMember {
  return {
    member: started.member,
    append: (command, options) => started.propose(command, options),
    read: (options) => started.read(({ tokens }) => [...tokens], options),
    stop: () => started.stop(),
  };
}

function ofTyped(started: Typed): TokenMember {
  return {
    member: started.member,
    append: (command, options) => started.propose("append", command, options),
    read: (options) => started.read(({ tokens }) => tokens, options),
    stop: () => started.stop(),
  };
}
