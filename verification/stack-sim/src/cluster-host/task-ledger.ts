/**
 * What the processes of a user's application have seen of its timers and effects, outside the state.
 */

import type { Round } from "../run/round.ts";
import type { TracedTasks } from "./traced-tasks.ts";

/** After this time, the claim of a process that has crashed is over. */
const claimMsMax = 60_000;

export class TaskLedger {
  /** By how much the wall clocks of all processes have been moved forward. */
  skippedMs = 0;
  /** Whether the timers' commands throw, so that one that repeats itself leaves the final state alone. */
  isFrozen = false;
  /** The tokens of the timers whose commands have thrown. The machine repeats those for as long as they do. */
  readonly thrown = new Set<string>();
  private readonly round: Round;
  /** The ID of each effect that the handler has got, by token. */
  private readonly ids = new Map<string, string>();
  private readonly usedIds = new Set<string>();

  constructor(round: Round) {
    this.round = round;
  }

  noteDelivery(token: string, id: string): void {
    const known = this.ids.get(token);
    if (known === undefined ? this.usedIds.has(id) : known !== id)
      this.round.fail("D12", `the effect ${token} has the ID ${id}, which is not its own`);
    this.ids.set(token, id);
    this.usedIds.add(id);
    this.round.mark("effect delivered");
  }

  /** The time by which all tasks of a state are due; 0 if it has none left. */
  dueMsOf({ timers, effects }: TracedTasks, nowMs: number): number {
    const claimEndMs = effects.every((token) => this.ids.has(token)) ? 0 : nowMs + claimMsMax;
    return timers.values().reduce((latest, { dueMs }) => Math.max(latest, dueMs), claimEndMs);
  }

  /** Describes a timer of an earlier state that still waits in the present one, or returns null. */
  findWaitingTimer(earlier: TracedTasks, { timers }: TracedTasks): string | null {
    for (const [key, { token, command }] of earlier.timers)
      if (timers.get(key)?.token === token && !this.thrown.has(token))
        return `the timer ${key} has not run its command ${command}`;
    return null;
  }

  findWaitingEffect({ effects }: TracedTasks): string | null {
    const token = effects.find((one) => !this.ids.has(one));
    return token === undefined ? null : `the effect ${token} is not delivered`;
  }

  /** Checks the final state. */
  check({ effects, problem }: TracedTasks): void {
    const emitted = new Set(effects);
    const stray = this.ids.keys().find((token) => !emitted.has(token));
    if (problem !== null) this.round.fail("D11", problem);
    if (stray !== undefined)
      this.round.fail("D12", `the effect ${stray} was delivered, although its command has not taken effect`);
  }
}
