/**
 * The two forms of the `clock` option.
 */

import type { FullClock } from "@quorate/foundation";
import { systemClock as system } from "@quorate/foundation/system-clock";

/** A clock that needs only `now` and `setTimer`. */
export type CustomClock = Pick<FullClock, "now" | "setTimer"> & Partial<FullClock>;

/** A clock with `nowMs` for `now`, `wallMs` for `wallNow`, and `after` for `setTimer`. */
export type FormerClock = {
  nowMs(): number;
  wallMs?(): number;
  after(delayMs: number, callback: () => void): () => void;
};

/** Completes the `clock` option. An object that has both sets of methods is used through `nowMs` and `after`. */
export function toClock(option: CustomClock | FormerClock | undefined): FullClock {
  const clock = option ?? system;
  if (!("after" in clock && typeof clock.nowMs === "function")) return complete(clock as CustomClock);
  return complete({
    now: () => clock.nowMs(),
    wallNow: () => clock.wallMs?.() ?? system.wallNow(),
    setTimer: (callback, delayMs) => clock.after(delayMs, callback),
  });
}

/** A complete clock keeps its identity, by which the client recognizes the system clock. */
function complete(clock: CustomClock): FullClock {
  if (clock.wallNow && clock.defer && clock.afterTask) return clock as FullClock;
  return {
    now: () => clock.now(),
    setTimer: (callback, delayMs) => clock.setTimer(callback, delayMs),
    wallNow: () => clock.wallNow?.() ?? system.wallNow(),
    defer: clock.defer?.bind(clock) ?? ((callback) => void clock.setTimer(callback, 0)),
    afterTask: clock.afterTask?.bind(clock) ?? ((callback) => system.afterTask(callback)),
  };
}
