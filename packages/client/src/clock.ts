/**
 * The clock and random source, which tests replace, and the backoff between retries.
 */

/** The time. Only schedules and rate limits read the wall clock. */
export type Clock = {
  /** Milliseconds since an arbitrary origin; never decreases. */
  nowMs(): number;
  /** Milliseconds since 1970. Default: `Date.now`. */
  wallMs?(): number;
  /** Calls back once, after at least `delayMs`. Returns a function that cancels the timer. */
  after(delayMs: number, callback: () => void): () => void;
};

/** Returns a random number in [0, 1). */
export type Random = () => number;

/** The longest delay of a Node timer; a longer one fires immediately. */
export const timerMsMax = 2 ** 31 - 1;

/** The system's monotonic clock. */
export const systemClock: Clock = {
  nowMs: () => performance.now(),
  after(delayMs, callback) {
    const endMs = performance.now() + delayMs;
    let timer: NodeJS.Timeout;
    const arm = (): void => {
      const leftMs = endMs - performance.now();
      if (leftMs > timerMsMax) timer = setTimeout(arm, timerMsMax);
      else timer = setTimeout(callback, Math.max(0, Math.ceil(leftMs)));
    };
    arm();
    return () => clearTimeout(timer);
  },
};

/** Resolves after `delayMs`, or as soon as the signal is aborted. The caller must check the signal. */
export function pause(clock: Clock, delayMs: number, signal: AbortSignal): Promise<void> {
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const finish = (): void => {
      cancel();
      signal.removeEventListener("abort", finish);
      resolve();
    };
    const cancel = clock.after(delayMs, finish);
    signal.addEventListener("abort", finish);
  });
}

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
