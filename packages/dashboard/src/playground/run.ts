/**
 * A run that somebody watches and meddles with. All that he does becomes a fault of its plan, so the plan alone gives the same run
 * again: that is what a link holds, and what a fork begins with.
 */

import {
  allCheckers,
  type Fault,
  type FaultKind,
  type Plan,
  type RunVerdict,
  type Selector,
  Simulation,
} from "@quorate/sim";
import { Film } from "./film.ts";

/** A fault that has no time yet. */
export type Deed = FaultKind & Pick<Fault, "selector" | "durationMs">;

/** One member by its name. */
export function named(...names: readonly string[]): Selector {
  return { mode: "x-names", value: names };
}

/** A client's single call. */
export function call(name: "write" | "read", selector: Selector): Deed {
  return { kind: "x-custom", name, parameters: null, selector, durationMs: 1 };
}

export class Run {
  readonly film: Film;
  plan: Plan;
  /** Null while it goes on. */
  verdict: RunVerdict | null = null;
  private readonly simulation: Simulation;

  /** @throws RangeError for a plan that needs a plugin */
  constructor(plan: Plan) {
    this.plan = plan;
    this.simulation = new Simulation(plan, { checkers: allCheckers });
    this.film = new Film(this.simulation);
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
  }

  /** Whether something can be done at a moment: here, or in a fork. */
  isOpenAt(atUs: number): boolean {
    return (
      atUs > 0 && atUs < (this.plan.safetyMs - 10) * 1000 && (this.verdict === null || atUs < this.reachedUs)
    );
  }

  /** Does something in the next free millisecond, and goes there. */
  async act(deed: Deed): Promise<void> {
    const { faults } = this.simulation;
    const atMs = faults.freeMs();
    const fault = { ...deed, id: `hand-${atMs}`, atMs };
    faults.add(fault);
    this.plan = { ...this.plan, faults: [...this.plan.faults, fault] };
    await this.reach(atMs * 1000);
  }

  /** Ends a fault that began when its plan said, in the same way. */
  async mend(id: string): Promise<void> {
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

  /** A new run with the same past. Nothing begins in it after that moment, and what is wrong then stays so. */
  forkAt(atUs: number): Run {
    const outlasts = ({ atMs, durationMs, when }: Fault): boolean =>
      when === undefined && durationMs !== null && durationMs > 1 && (atMs + durationMs) * 1000 > atUs;
    const faults = this.plan.faults
      .filter(({ atMs }) => atMs * 1000 <= atUs)
      .map((fault) => (outlasts(fault) ? { ...fault, durationMs: null } : fault));
    return new Run({ ...this.plan, faults });
  }
}
