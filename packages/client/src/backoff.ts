/**
 * The backoff between retries.
 */

/** Returns a random number in [0, 1). */
export type Random = () => number;

/** Waits grow from here … */
const firstMs = 50;
/** … by doubling, to here. */
const lastMs = 2_000;

/**
 * The backoff in milliseconds after `failures` consecutive failures (from 1): half of an exponentially growing interval
 * plus a random part of the other half. The jitter keeps clients that failed together from retrying together.
 */
export function backOffMs(failures: number, random: Random): number {
  const spanMs = Math.min(lastMs, firstMs * 2 ** Math.min(failures - 1, 16));
  return spanMs / 2 + (spanMs / 2) * random();
}
