/**
 * Exponential backoff between retries.
 */

/** The delay starts at `firstMs`, and doubles with each failure up to `maxMs`. */
export type BackoffLimits = {
  readonly firstMs: number;
  readonly maxMs: number;
  /** The share of the delay that is random, from 0 to 1; default 0. It keeps callers that failed together from retrying together. */
  readonly jitter?: number;
};

/**
 * Returns the delay in milliseconds after `failures` consecutive failures, counted from 1. Jitter only shortens the delay.
 * It needs `random`, which returns a number in [0, 1), and is the caller's own so that a simulation can replay it.
 */
export function backoffMs(failures: number, limits: BackoffLimits, random: () => number = () => 1): number {
  const { firstMs, maxMs, jitter = 0 } = limits;
  // The exponent is bounded because 0 × Infinity is NaN.
  const fullMs = Math.min(maxMs, firstMs * 2 ** Math.min(failures - 1, 64));
  return jitter === 0 ? fullMs : fullMs * (1 - jitter) + fullMs * jitter * random();
}
