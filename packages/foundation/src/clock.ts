/**
 * The Clock seam: time and timers. The system, the simulator and tests implement it.
 */

/** Cancels a timer. Does nothing if the timer has fired. */
export type CancelTimer = () => void;

/** Time and scheduling. No callback runs inside the call that schedules it. */
export type Clock = {
  /** Fractional milliseconds since an arbitrary origin. Never decreases, and ignores changes of the wall clock. */
  now(): number;
  /** Calls back once, after at least `delayMs`. */
  setTimer(callback: () => void, delayMs: number): CancelTimer;
  /** Calls back once, after the event loop has processed the I/O that is ready now. */
  defer(callback: () => void): void;
  /** Those of the thread, if this is a member's clock on Node. The member runs them with its periodic work. @internal */
  readonly sharedTimers?: SharedTimers;
};

/** The clock of a client or an RPC server. */
export type FullClock = Clock & {
  /** Milliseconds since 1970. */
  wallNow(): number;
  /** Calls back at the end of the current task, before any further input is read. */
  afterTask(callback: () => void): void;
};

/** Timers for periodic work, which run when their thread is awake anyway. @internal */
export type SharedTimers = {
  /**
   * Calls back once, in the call of {@link run} that is nearest to its time, and at most 600 ms late. Without such calls it is exact.
   * `lateMs` is the part of the delay that a stall of the thread has caused.
   */
  setTimer(callback: (lateMs: number) => void, delayMs: number): CancelTimer;
  /** Runs the timers that are due. The caller will call again in about `intervalMs`, which is at most 500; 0 means never. */
  run(intervalMs: number): void;
};

/** Returns the wall-clock time in milliseconds since 1970. */
export type WallClock = () => number;

/** The longest delay of a Node timer; a longer one fires immediately. */
export const timerMsMax = 2 ** 31 - 1;

/** Resolves after `delayMs`, or as soon as the signal is aborted. The caller must check the signal. */
export function pause(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  if (signal === undefined) return new Promise((resolve) => clock.setTimer(resolve, delayMs));
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const finish = (): void => {
      cancel();
      signal.removeEventListener("abort", finish);
      resolve();
    };
    const cancel = clock.setTimer(finish, delayMs);
    signal.addEventListener("abort", finish);
  });
}

/** Resolves when the signal is aborted. */
export function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener("abort", () => resolve(), { once: true });
  });
}
