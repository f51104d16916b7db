/**
 * Bounds how many runs a replica has at once. A run is claimed only with a granted turn, so one that waits stays in the store, for any replica.
 */

import type { Coordinator } from "../coordinator.ts";

/** A place in a queue, and then the right to one run. Times are milliseconds since 1970. */
export type Turn = {
  readonly dueAtMs: number;
  readonly number: number;
  readonly sinceMs: number;
  /** Null while it waits. */
  grantedMs: number | null;
  /** Null once it has ended. */
  onGrant: ((turn: Turn) => void) | null;
};

/** The heap that a run takes with its claim, its writes and a stored schedule's runner, but without the job's own data. */
const runBytes = 20_000;

/**
 * Grants turns to start a run, up to a limit of concurrent runs.
 *
 * Each handler has a queue, and the declared schedules share one, so stalled jobs hold up only their own queue. For the same reason,
 * a queue may have one run even if the memory budget is full.
 */
export class RunQueue {
  private readonly coordinator: Coordinator;
  /** The next turn is last. */
  private readonly waiting: Turn[] = [];
  private granted = 0;

  constructor(coordinator: Coordinator) {
    this.coordinator = coordinator;
  }

  /** Adds a turn, which only {@link grant} or the end of another one grants. It must be ended. */
  add(dueAtMs: number, onGrant: (turn: Turn) => void, sinceMs: number): Turn {
    const turn = { dueAtMs, number: this.coordinator.nextNumber(), sinceMs, grantedMs: null, onGrant };
    this.waiting.splice(this.indexOf(turn), 0, turn);
    return turn;
  }

  /** Grants the turns that have been due longest, as far as there is room. */
  grant(): void {
    const { coordinator, waiting } = this;
    const { budget, runsMax } = coordinator;
    while (this.granted === 0 || (this.granted < runsMax && budget.hasRoom(runBytes))) {
      const turn = waiting.pop();
      if (turn === undefined) return;
      this.granted++;
      budget.add(runBytes);
      turn.grantedMs = coordinator.scheduleClock.nowMs();
      turn.onGrant?.(turn);
    }
  }

  /** Ends a turn, whether it waits or was granted. A second call does nothing. */
  end(turn: Turn | null): void {
    if (turn === null || turn.onGrant === null) return;
    turn.onGrant = null;
    if (turn.grantedMs === null) return void this.waiting.splice(this.indexOf(turn), 1);
    this.granted--;
    this.coordinator.budget.add(-runBytes);
    this.grant();
  }

  private indexOf({ dueAtMs, number }: Turn): number {
    let [lo, hi] = [0, this.waiting.length];
    while (lo < hi) {
      const middle = (lo + hi) >>> 1;
      const other = this.waiting[middle] as Turn;
      if ((other.dueAtMs - dueAtMs || other.number - number) > 0) lo = middle + 1;
      else hi = middle;
    }
    return lo;
  }
}
