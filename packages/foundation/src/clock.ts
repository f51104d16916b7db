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
};

/** The clock of a client or an RPC server. */
export type FullClock = Clock & {
  /** Milliseconds since 1970. */
  wallNow(): number;
  /** Calls back at the end of the current task, before any further input is read. */
  afterTask(callback: () => void): void;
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
