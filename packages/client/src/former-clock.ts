/**
 * The clock with `nowMs` and `after` that `quorate/client` has released, and its conversion to a Clock.
 */

import { type Clock, pause as pauseOn } from "@quorate/foundation";
import { isDateFake, systemClock as system } from "@quorate/foundation/system-clock";

/** A clock with `nowMs` for `now`, `wallMs` for `wallNow`, and `after` for `setTimer`. */
export type FormerClock = {
  nowMs(): number;
  wallMs?(): number;
  after(delayMs: number, callback: () => void): () => void;
};

export type {
  /** @deprecated Give the `clock` option `now()`, `setTimer(callback, delayMs)` and optionally `wallNow()`. */
  FormerClock as Clock,
};

const fakeDatePollMs = 250;

/** Converts the `clock` option. An object that has both sets of methods is used through `nowMs` and `after`. */
export function toClock(option: Clock | FormerClock | undefined): Clock {
  const clock = option ?? system;
  if (!("after" in clock && typeof clock.nowMs === "function")) return clock as Clock;
  return {
    now: () => clock.nowMs(),
    wallNow: () => clock.wallMs?.() ?? system.wallNow(),
    setTimer: (callback, delayMs) => clock.after(delayMs, callback),
  };
}

/** Shortens a sleep until a wall-clock time while a test controls `Date`, so that a jump is noticed promptly. */
export function wallSleepMs(clock: Clock, sleepMs: number): number {
  return clock === system && isDateFake() ? Math.min(sleepMs, 5) : sleepMs;
}

/** Calls the listener regularly while a test controls `Date`, to end sleeps that began before. Returns the function that cancels this. */
export function onFakeDate(clock: Clock, listener: () => void): () => void {
  let cancel = (): void => undefined;
  const poll = (): void => {
    cancel = clock.setTimer(poll, fakeDatePollMs);
    if (isDateFake()) listener();
  };
  if (clock === system) cancel = clock.setTimer(poll, fakeDatePollMs);
  return () => cancel();
}

/** The system's monotonic clock. */
export const systemClock: FormerClock = {
  nowMs: () => system.now(),
  after: (delayMs, callback) => system.setTimer(callback, delayMs),
};

/** Resolves after `delayMs`, or as soon as the signal is aborted. */
export function pause(clock: FormerClock, delayMs: number, signal: AbortSignal): Promise<void> {
  return pauseOn(toClock(clock), delayMs, signal);
}
