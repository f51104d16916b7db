/**
 * The clock and random source on Node.
 */

import { getRandomValues } from "node:crypto";
import type { Random } from "@quorate/raft";
import type { Clock, WallClock } from "./clock.ts";

/** A clock that can also wait for what the event loop has ready. */
export type NodeClock = Clock & {
  /** Calls back once, after the input that is pending now was read, and never from inside this call. */
  defer(callback: () => void): void;
};

/** Node's timers take no more, and fire at once beyond it. */
const timerMsMax = 2 ** 31 - 1;

/** Makes a clock from Node's monotonic timer. Its timers do not keep the process alive. */
export function makeNodeClock(): NodeClock {
  return {
    now: () => performance.now(),
    setTimer(callback, delayMs) {
      let timer: NodeJS.Timeout;
      const wait = (leftMs: number): void => {
        timer =
          leftMs > timerMsMax
            ? setTimeout(wait, timerMsMax, leftMs - timerMsMax)
            : setTimeout(callback, Math.max(0, Math.ceil(leftMs)));
        timer.unref();
      };
      wait(delayMs);
      return () => clearTimeout(timer);
    },
    defer(callback) {
      setImmediate(callback);
    },
  };
}

/** The system's wall clock, in whole milliseconds. Sub-millisecond offsets do not matter to its users. */
export const nodeWallClock: WallClock = () => Date.now();

/** Random numbers of the system's generator. */
export const nodeRandom: Random = {
  below(bound) {
    const [high = 0, low = 0] = getRandomValues(new Uint32Array(2));
    // 53 bits; the remainder's bias is below 2^-20 for every bound that is used for timeouts.
    return ((high & 0x1f_ffff) * 2 ** 32 + low) % bound;
  },
};
