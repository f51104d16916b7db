/**
 * An interactive run. Every user action becomes a fault in the run's plan, so the plan alone reproduces the
 * run. Links and forks contain only the plan.
 */

import { type Decision, decideVerdict } from "../../campaign/final-verdict.ts";
import {
  allCheckers,
  type Fault,
  type FaultKind,
  type Plan,
  RunMeter,
  type RunVerdict,
  type Scenario,
  type Selector,
  Simulation,
} from "../../index.ts";
import { describeCuts, faultLabel } from "./event-descriptions.ts";
import { type FaultSpan, Recording } from "./recording.ts";

/** A fault that has no time yet. */
export type UntimedFault = FaultKind & Pick<Fault, "selector" | "durationMs">;

/** One member by its name. */
export function named(...names: readonly string[]): Selector {
  return { mode: "x-names", value: names };
}

/** A client's single call. */
export function call(name: "write" | "read", selector: Selector): UntimedFault {
  return { kind: "x-custom", name, parameters: null, selector, durationMs: 1 };
}

export class Run {
  readonly recording: Recording;
  plan: Plan;
  /** What the checks found; null while the run is in progress. */
  verdict: RunVerdict | null = null;
  /** The final verdict; null while the run is in progress. */
  decision: Decision | null = null;
  private readonly simulation: Simulation;
  private readonly scenario: Scenario | null;
  private readonly meter: RunMeter | null = null;

  /**
   * `scenario`: the source of the plan. Its expectations and thresholds apply unless the user changes the plan.
   * @throws RangeError for a plan that needs a plugin
   */
  constructor(plan: Plan, scenario: Scenario | null = null) {
    this.plan = plan;
    this.simulation = new Simulation(plan, { checkers: allCheckers });
    this.recording = new Recording(this.simulation);
    this.scenario = scenario;
    if (scenario === null) return;
    const { world } = this.simulation;
    this.meter = new RunMeter(plan, (node) => world.nameOf(node));
    world.witness.subscribe(this.meter.take);
  }

  /** How far it has been simulated. */
  get reachedUs(): number {
    return this.simulation.world.time.nowUs;
  }

  /** Simulates up to a moment, or to its end. One call at a time. */
  async reach(atUs: number): Promise<void> {
    if (this.verdict !== null || atUs <= this.reachedUs) return;
    try {
      this.verdict = await this.simulation.advance(Math.ceil(atUs));
    } catch (error) {
      this.verdict = { kind: "crash", node: "", atUs: this.reachedUs, text: String(error) };
    }
    if (this.verdict === null) return;
    this.decision = decideVerdict(
      {
        report: this.simulation.report(this.verdict),
        measurement: this.meter?.finish(this.reachedUs) ?? null,
      },
      this.scenario?.plan === this.plan ? this.scenario : null,
    );
  }

  /** Whether something can be done at a moment: here, or in a fork. */
  isOpenAt(atUs: number): boolean {
    return (
      atUs > 0 && atUs < (this.plan.safetyMs - 10) * 1000 && (this.verdict === null || atUs < this.reachedUs)
    );
  }

  /** The faults in effect at a moment that the user can end. */
  lastingAt(atUs: number): readonly FaultSpan[] {
    return this.recording.faultsAt(atUs).filter((span) => {
      const planned = this.plannedOf(span);
      return planned?.when === undefined && planned?.durationMs !== 1;
    });
  }

  /** Those of them that already do what an action would. */
  equivalentsAt(atUs: number, action: UntimedFault): readonly FaultSpan[] {
    const names = action.selector.mode === "x-names" ? action.selector.value : [];
    return this.lastingAt(atUs).filter((span) => {
      if (action.kind === "x-link-cut") return span.cuts.join() === action.links.join();
      if (action.kind === "network-partition") return separates(span, names);
      return (
        faultLabel(span.kind) === faultLabel(action.kind) &&
        this.targetsOf(span).some((name) => names.includes(name))
      );
    });
  }

  /** The names of the members that a fault affects. */
  targetsOf(span: FaultSpan): readonly string[] {
    const meant = this.plannedOf(span)?.selector;
    return meant?.mode === "x-names" ? meant.value : span.victims;
  }

  private plannedOf({ id }: FaultSpan): Fault | undefined {
    return this.plan.faults.find((fault) => fault.id === id);
  }

  /** Schedules an action in the next free millisecond, and simulates up to it. */
  async act(action: UntimedFault): Promise<void> {
    const { faults } = this.simulation;
    const atMs = faults.freeMs();
    const fault = { ...action, id: `hand-${atMs}`, atMs };
    faults.add(fault);
    this.plan = { ...this.plan, faults: [...this.plan.faults, fault] };
    await this.reach(atMs * 1000);
  }

  /** Ends a fault that began when its plan said, in the same way. */
  async heal(id: string): Promise<void> {
    const atMs = this.simulation.faults.freeMs();
    this.simulation.faults.endAt(id, atMs);
    const ended = (fault: Fault): Fault => ({
      ...fault,
      durationMs: Math.min(fault.durationMs ?? atMs, atMs - fault.atMs),
    });
    this.plan = {
      ...this.plan,
      faults: this.plan.faults.map((fault) => (fault.id === id ? ended(fault) : fault)),
    };
    await this.reach(atMs * 1000);
  }

  /** A new run with the same past. No fault starts after that moment, and faults active then do not end. */
  forkAt(atUs: number): Run {
    const outlasts = ({ atMs, durationMs, when }: Fault): boolean =>
      when === undefined && durationMs !== null && durationMs > 1 && (atMs + durationMs) * 1000 > atUs;
    const faults = this.plan.faults
      .filter(({ atMs }) => atMs * 1000 <= atUs)
      .map((fault) => (outlasts(fault) ? { ...fault, durationMs: null } : fault));
    return new Run({ ...this.plan, faults });
  }
}

/** Whether a fault partitions exactly this group from the other members. */
function separates({ kind, cuts }: FaultSpan, group: readonly string[]): boolean {
  return kind === "network-partition" && describeCuts(cuts).split(" | ").includes(group.toSorted().join(" "));
}
