/**
 * Injects each fault of a plan at its time, and ends it. A fault that finds no target does not wait: that would shift every
 * recorded run. `describeMissedFaults` fails the scenario instead.
 */

import type { NodeId } from "@quorate/raft";
import type { RandomStream } from "@quorate/testkit/random";
import { Priority } from "@quorate/testkit/virtual-time";
import type { Fault, Selector } from "../plan/plan.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import { watchMachineFault } from "./fault-effect.ts";
import { beginMachineFault } from "./machine-faults.ts";
import { beginMembershipFault } from "./membership-faults.ts";
import { beginNetworkFault, type Injection, type Undo } from "./network-faults.ts";
import { describeMembers, knowsNames, select } from "./selection.ts";

/** A user-defined fault: starts on the selected machines, and returns how to stop it, or null if it found no target. */
export type CustomFault = (context: {
  readonly world: World;
  readonly machines: readonly Machine[];
  readonly parameters: unknown;
  readonly random: RandomStream;
}) => Undo | null;

/** Custom faults, by the names that plans use. */
export type CustomFaults = Readonly<Record<string, CustomFault>>;

/** The delay between a member entering a state and the start of the fault that waited for it. */
const momentsUs = [0, 0, 0, 0, 300, 2000, 20_000] as const;

export class FaultDriver {
  private readonly world: World;
  private readonly custom: CustomFaults;
  private readonly active = new Map<string, Injection>();
  private readonly effective = new Set<string>();
  private isOver = false;

  /** @throws RangeError for a plan with a fault that nobody registered */
  constructor(world: World, custom: CustomFaults = {}) {
    this.world = world;
    this.custom = custom;
    for (const fault of world.plan.faults) this.check(fault);
  }

  /** The IDs of the faults that hit a target, without those that have ended and changed nothing. */
  get injected(): readonly string[] {
    return [...this.effective];
  }

  /** Schedules all faults, `offsetMs` later than the plan says. */
  start(offsetMs = 0): void {
    for (const fault of this.world.plan.faults) this.at(offsetMs + fault.atMs, () => this.begin(fault));
  }

  /**
   * Adds a fault to a running plan, at a time returned by {@link freeMs}. The run is then identical to that of a plan which
   * had the fault from the start.
   *
   * @throws RangeError for an unregistered custom fault
   */
  add(fault: Fault): void {
    this.check(fault);
    this.at(fault.atMs, () => this.begin(fault));
  }

  /** Ends a fault at a moment that {@link freeMs} gave, as if its plan had said so. */
  endAt(id: string, atMs: number): void {
    this.at(atMs, () => this.undo(id));
  }

  /** The next whole millisecond for which no beginning or end of a fault is planned: there is no order to be mistaken. */
  freeMs(): number {
    const { time } = this.world;
    let atMs = Math.floor(time.nowUs / 1000) + 1;
    while (time.isTaken(atMs * 1000, Priority.fault)) atMs++;
    return atMs;
  }

  private check(fault: Fault): void {
    if (fault.kind === "x-custom" && this.custom[fault.name] === undefined)
      throw new RangeError(`fault ${fault.id}: no plugin defines a fault named ${fault.name}`);
  }

  private at(atMs: number, run: () => void): void {
    const { time } = this.world;
    time.after(atMs * 1000 - time.nowUs, Priority.fault, run);
  }

  /** The safety phase is over: everything is taken back, and nothing begins any more. */
  end(): void {
    this.isOver = true;
    for (const id of [...this.active.keys()]) this.undo(id);
  }

  private begin(fault: Fault): void {
    if (fault.when === undefined) this.beginNow(fault);
    else this.beginWhen(fault.when, fault);
  }

  private beginWhen(state: NonNullable<Fault["when"]>, fault: Fault): void {
    const { situations, streams, time } = this.world;
    const random = streams.stream(`moment ${fault.id}`);
    const meet = (node: NodeId): void => {
      const name = this.world.nameOf(node);
      time.after(random.pick(momentsUs), Priority.fault, () => this.beginNow(withMet(fault, name)));
    };
    const there = situations.those(state);
    if (there.length > 0) meet(random.pick(there));
    else situations.await(state, meet);
  }

  private beginNow(fault: Fault): void {
    if (this.isOver) return;
    const { witness, streams, time } = this.world;
    const { id, kind, durationMs } = fault;
    witness.see(0, { kind: "fault", id, what: kind, on: true });
    const random = streams.stream(`fault ${id}`);
    const injection = this.beginFault(fault, random);
    const { whom } = injection;
    this.active.set(id, injection);
    if (whom !== null) {
      if (knowsNames(fault, this.world)) this.effective.add(id);
      witness.annotate({ kind: "fault-hit", id, what: kind, whom });
    }
    if (durationMs !== null) time.after(durationMs * 1000, Priority.fault, () => this.undo(id));
  }

  private undo(id: string): void {
    const injection = this.active.get(id);
    if (injection === undefined) return;
    this.active.delete(id);
    if (injection.hadEffect?.() === false) this.effective.delete(id);
    injection.undo();
    this.world.witness.see(0, { kind: "fault", id, what: "", on: false });
  }

  private beginFault(fault: Fault, random: RandomStream): Injection {
    const { world } = this;
    const ofNetwork = beginNetworkFault(fault, world, random);
    if (ofNetwork !== null) return ofNetwork;
    const machines = select(fault.selector, world, random);
    if (
      fault.kind === "x-transfer-leadership" ||
      fault.kind === "x-wipe-and-rejoin" ||
      fault.kind === "x-membership"
    )
      return { undo: () => undefined, whom: beginMembershipFault(fault, machines, world, random) };
    if (fault.kind === "x-custom") {
      const { name, parameters } = fault;
      const undo = this.custom[name]?.({ world, machines, parameters, random });
      return { undo: undo ?? (() => undefined), whom: undo === null || machines.length === 0 ? null : name };
    }
    const needsProcess = fault.kind === "x-event-loop-pause" || fault.kind === "x-isolate";
    const begun = machines.map((machine) => ({
      machine,
      hadEffect: watchMachineFault(fault, machine, world),
      undo: beginMachineFault(fault, machine, world, random),
    }));
    const hit = begun.filter(({ machine, undo }) => undo !== null && (machine.isUp || !needsProcess));
    return {
      whom: describeMembers(hit.map(({ machine }) => machine)),
      hadEffect: () => hit.some(({ hadEffect }) => hadEffect()),
      undo: () => {
        for (const { undo } of begun) undo?.();
      },
    };
  }
}

/** Replaces the selector `x-met` with the name of the member that the fault has waited for. */
function withMet(fault: Fault, name: string): Fault {
  const named = (selector: Selector): Selector =>
    selector.mode === "x-met" ? { mode: "x-names", value: [name] } : selector;
  const met = { ...fault, selector: named(fault.selector) };
  return "target" in met && met.target !== undefined ? { ...met, target: named(met.target) } : met;
}
