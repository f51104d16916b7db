/**
 * Checks that positive additions to a shared number are linearizable: each takes effect once if it is acknowledged, never if it is
 * refused, and at most once otherwise.
 */

import type { Outcome, Round } from "../../run/round.ts";

/** An acknowledged addition, which took the number from `from` to `to`. */
type Addition = { readonly from: number; readonly to: number; readonly acknowledgedMs: number };

export class AdditionLedger {
  private readonly round: Round;
  private readonly subject: string;
  private readonly invariant: string;
  private readonly additions: Addition[] = [];
  /** The sum of all additions that were not refused. */
  private possible = 0;

  constructor(round: Round, subject: string, invariant: string) {
    this.round = round;
    this.subject = subject;
    this.invariant = invariant;
  }

  /** The highest value that was acknowledged before a true time. */
  highestBefore(atMs: number): number {
    return this.additions.reduce(
      (high, { to, acknowledgedMs }) => (acknowledgedMs < atMs ? Math.max(high, to) : high),
      0,
    );
  }

  /** Makes an addition, which must resolve to the new value. */
  async add(amount: number, call: () => Promise<Outcome<number>>): Promise<Outcome<number>> {
    const lowest = this.highestBefore(this.round.nowMs) + amount;
    this.possible += amount;
    const outcome = await call();
    if (outcome.kind === "refused") this.possible -= amount;
    if (outcome.kind !== "ok") return outcome;
    const [from, to] = [outcome.value - amount, outcome.value];
    this.checkRange(to, lowest);
    const rival = this.additions.find((other) => other.from < to && from < other.to);
    if (rival !== undefined)
      this.fail(`went from ${from} to ${to}, and also from ${rival.from} to ${rival.to}`);
    this.additions.push({ from, to, acknowledgedMs: this.round.nowMs });
    return outcome;
  }

  /** Makes a linearizable read. */
  async read(call: () => Promise<number>): Promise<void> {
    const lowest = this.highestBefore(this.round.nowMs);
    this.checkRange(await call(), lowest);
  }

  private checkRange(value: number, lowest: number): void {
    if (value < lowest || value > this.possible)
      this.fail(`is ${value}, but must be from ${lowest} to ${this.possible}`);
  }

  private fail(text: string): void {
    this.round.failUnlessRolledBack(this.invariant, `${this.subject} ${text}`);
  }
}
