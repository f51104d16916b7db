/**
 * A token bucket that limits bytes per second and allows a burst.
 */

import { TokenBucket } from "@quorate/foundation";

/** The largest burst, in seconds at the configured rate. */
const burstSeconds = 0.1;

/** Limits a flow. Time is given by the caller, in monotonic milliseconds. */
export class RateLimit {
  private readonly bucket: TokenBucket | null;

  /** @param bytesPerSecond Infinity for no limit. */
  constructor(bytesPerSecond: number, nowMs: number) {
    const rate = { perSecond: bytesPerSecond, burst: bytesPerSecond * burstSeconds };
    this.bucket = Number.isFinite(bytesPerSecond) ? new TokenBucket(rate, nowMs) : null;
  }

  /**
   * Takes `bytes` and returns how many milliseconds to wait before sending them. Taking more than the burst is allowed,
   * and lengthens the wait.
   */
  take(bytes: number, nowMs: number): number {
    return this.bucket?.borrow(bytes, nowMs) ?? 0;
  }
}
