/** The token bucket behind the rate limits of listeners and of snapshot transfers. */

/** The parameters of a token bucket. */
export type Rate = {
  /** The sustained rate. */
  readonly perSecond: number;
  /** The bucket's capacity. */
  readonly burst: number;
};

/** A token bucket that starts full. Times are monotonic milliseconds. */
export class TokenBucket {
  private readonly rate: Rate;
  private tokens: number;
  private atMs: number;

  constructor(rate: Rate, nowMs = 0) {
    this.atMs = nowMs;
    this.rate = rate;
    this.tokens = rate.burst;
  }

  /** Takes a token. Returns false if the bucket is empty. */
  take(nowMs: number): boolean {
    if (!this.has(nowMs)) return false;
    this.tokens -= 1;
    return true;
  }

  /** Whether {@link take} would succeed. */
  has(nowMs: number): boolean {
    this.tokens = this.tokensAt(nowMs);
    this.atMs = nowMs;
    return this.tokens >= 1;
  }

  /** Takes any number of tokens, and returns the milliseconds until the bucket has earned them. */
  borrow(count: number, nowMs: number): number {
    this.tokens = this.tokensAt(nowMs) - count;
    this.atMs = nowMs;
    return Math.max(0, (-1000 * this.tokens) / this.rate.perSecond);
  }

  /** Returns an unused token. */
  giveBack(nowMs: number): void {
    this.tokens = Math.min(this.rate.burst, this.tokensAt(nowMs) + 1);
    this.atMs = nowMs;
  }

  /** Whether the bucket is full, and so equivalent to a new one. */
  isFull(nowMs: number): boolean {
    return this.tokensAt(nowMs) >= this.rate.burst;
  }

  private tokensAt(nowMs: number): number {
    const { perSecond, burst } = this.rate;
    return Math.min(burst, this.tokens + ((nowMs - this.atMs) * perSecond) / 1000);
  }
}
