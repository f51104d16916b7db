/**
 * The clock and random source on Node.
 */

import { getRandomValues } from "node:crypto";
import type { Clock, WallClock } from "@quorate/foundation";
import { sharedTimers } from "@quorate/foundation/shared-timers";
import { createSystemClock } from "@quorate/foundation/system-clock";
import type { Random } from "@quorate/raft";

/** Makes a clock from Node's monotonic timer. Its timers do not keep the process alive, unless `keepsAlive` is set. */
export function makeNodeClock({ keepsAlive = false } = {}): Clock {
  return { ...createSystemClock({ keepsAlive }), ...(keepsAlive ? {} : { sharedTimers }) };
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
