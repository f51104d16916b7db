/**
 * The client's backoff between retries.
 */

import { backoffMs } from "@quorate/foundation";

/** Returns a random number in [0, 1). */
export type Random = () => number;

/** The delay in milliseconds after `failures` consecutive failures, counted from 1. */
export function retryDelayMs(failures: number, random: Random): number {
  return backoffMs(failures, { firstMs: 50, maxMs: 2_000, jitter: 0.5 }, random);
}
