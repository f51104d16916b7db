/**
 * A timeout that does not count this process's own stalls: a blocked event loop, or a paused process.
 */

import type { CancelTimer, Clock } from "./clock.ts";

/** More steps outlast more stalls in a row, and delay the end on a process that is always busy. */
const steps = 8;
/** The timers of an idle process can be this late. */
const jitterMs = 5;

/**
 * Expires when the process has run for the given time, not counting its stalls. Its timer runs until it expires or is canceled.
 *
 * After a stall, timers run before the responses that have arrived are read, and a request may not even have left. So a deadline
 * passes in steps, and a step whose timer is late counts only with its planned length. A stall then costs at most one step, and a
 * process that is busy all the time still gets through all of them. A wait that ends within the first step sets a single timer.
 *
 * Never use it for the validity of a lease or of data: other processes keep running during a stall.
 */
export class Deadline {
  private readonly clock: Clock;
  private readonly stepMs: number;
  private readonly onExpiry: ((deadline: Deadline) => void) | undefined;
  /** When the present step ends, and the time that is left then. */
  private stepEndMs = Number.POSITIVE_INFINITY;
  private afterStepMs = 0;
  /** The most that a stall in the last step may add, so that the waiting responses are read. It is granted once. */
  private graceMs: number;
  private earlierStallsMs = 0;
  /** Null if no step is in progress. */
  private cancelTimer: CancelTimer | null = null;

  /** Calls `onExpiry` once, after at least `timeoutMs`. A timeout that is not finite sets no timer. */
  constructor(clock: Clock, timeoutMs: number, onExpiry?: (deadline: Deadline) => void) {
    this.clock = clock;
    this.onExpiry = onExpiry;
    this.stepMs = this.graceMs = Math.max(0, Math.ceil(timeoutMs / steps));
    if (Number.isFinite(timeoutMs)) this.beginStep(clock.now(), timeoutMs);
    else this.stepEndMs = timeoutMs;
  }

  /** The milliseconds that are left; zero or less once the time is up. */
  leftMs(): number {
    return this.leftAt(this.clock.now() - this.stepEndMs);
  }

  /** The milliseconds that have not counted. The stalls have lasted at least that long. */
  stalledMs(): number {
    const lateMs = this.clock.now() - this.stepEndMs;
    return this.earlierStallsMs + (this.isStall(lateMs) ? lateMs : 0);
  }

  /** The milliseconds since a time of the clock, without the stalls that this deadline has seen. */
  runningMsSince(atMs: number): number {
    return Math.max(0, this.clock.now() - atMs - this.stalledMs());
  }

  /** Stops the timer. `onExpiry` is not called afterwards. */
  cancel(): void {
    this.cancelTimer?.();
    this.cancelTimer = null;
  }

  private isStall(lateMs: number): boolean {
    return lateMs > jitterMs && this.cancelTimer !== null;
  }

  private leftAt(lateMs: number): number {
    if (!this.isStall(lateMs)) return this.afterStepMs - lateMs;
    return Math.max(this.afterStepMs, Math.min(lateMs, this.graceMs));
  }

  private beginStep(nowMs: number, leftMs: number): void {
    const lengthMs = Math.max(0, Math.min(leftMs, this.stepMs));
    this.stepEndMs = nowMs + lengthMs;
    this.afterStepMs = leftMs - lengthMs;
    this.cancelTimer = this.clock.setTimer(() => this.endStep(), lengthMs);
  }

  private endStep(): void {
    const nowMs = this.clock.now();
    const lateMs = Math.max(0, nowMs - this.stepEndMs);
    const leftMs = this.leftAt(lateMs);
    const hasStalled = this.isStall(lateMs);
    if (hasStalled) this.earlierStallsMs += lateMs;
    if (leftMs > this.afterStepMs) this.graceMs = 0;
    if (leftMs > 0) return this.beginStep(nowMs, leftMs);
    this.stepEndMs = nowMs;
    this.afterStepMs = leftMs;
    // The grace is used up, but the input that is ready still comes first.
    if (!hasStalled) this.expire();
    else this.clock.defer(() => this.expire());
  }

  private expire(): void {
    if (this.cancelTimer === null) return;
    this.cancelTimer = null;
    this.onExpiry?.(this);
  }
}

/** Like `clock.setTimer`, for a {@link Deadline}. */
export function setDeadline(
  clock: Clock,
  onExpiry: (deadline: Deadline) => void,
  timeoutMs: number,
): CancelTimer {
  const deadline = new Deadline(clock, timeoutMs, onExpiry);
  return () => deadline.cancel();
}

/** A clock whose timers are deadlines, for `pause`. */
export function deadlineClock(clock: Clock): Clock {
  return {
    now: () => clock.now(),
    setTimer: (callback, delayMs) => setDeadline(clock, () => callback(), delayMs),
    defer: (callback) => clock.defer(callback),
  };
}

/** Runs work whose steps share one timeout. The work must check the deadline itself. */
export async function withDeadline<Result>(
  clock: Clock,
  timeoutMs: number,
  work: (deadline: Deadline) => Promise<Result>,
): Promise<Result> {
  const deadline = new Deadline(clock, timeoutMs);
  try {
    return await work(deadline);
  } finally {
    deadline.cancel();
  }
}
