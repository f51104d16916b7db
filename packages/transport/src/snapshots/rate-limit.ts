/**
 * A token bucket that limits bytes per second and allows a burst.
 */

/** The largest burst, in seconds at the configured rate. */
const burstSeconds = 0.1;

/** Limits a flow. Time is given by the caller, in monotonic milliseconds. */
export class RateLimit {
  private readonly bytesPerMs: number;
  private readonly burstBytes: number;
  private tokens: number;
  private atMs: number;

  /** @param bytesPerSecond Infinity for no limit. */
  constructor(bytesPerSecond: number, nowMs: number) {
    this.bytesPerMs = bytesPerSecond / 1000;
    this.burstBytes = bytesPerSecond * burstSeconds;
    this.tokens = this.burstBytes;
    this.atMs = nowMs;
  }

  /**
   * Takes `bytes` and returns how many milliseconds to wait before sending them. Taking more than the burst is allowed,
   * and lengthens the wait.
   */
  take(bytes: number, nowMs: number): number {
    if (this.bytesPerMs === Number.POSITIVE_INFINITY) return 0;
    this.tokens = Math.min(this.burstBytes, this.tokens + (nowMs - this.atMs) * this.bytesPerMs);
    this.atMs = nowMs;
    this.tokens -= bytes;
    return this.tokens >= 0 ? 0 : -this.tokens / this.bytesPerMs;
  }
}
