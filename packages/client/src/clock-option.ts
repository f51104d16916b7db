/**
 * The two forms of the `clock` option.
 */

import type { Clock } from "@quorate/foundation";
import { systemClock as system } from "@quorate/foundation/system-clock";

/** A clock with `nowMs` for `now`, `wallMs` for `wallNow`, and `after` for `setTimer`. */
export type FormerClock = {
  nowMs(): number;
  wallMs?(): number;
  after(delayMs: number, callback: () => void): () => void;
};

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
