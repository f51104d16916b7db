/**
 * Token-bucket rate limits, used for requests, logins, log lines and stream resets.
 */

import { type Rate, TokenBucket } from "@quorate/foundation";

/** Returns monotonic time in milliseconds. */
export type Now = () => number;

/** The maximum number of buckets in memory. */
const bucketsMax = 16_384;

/** One token bucket per name. An unknown name has a full bucket. */
export class RateLimit {
  private readonly rate: Rate;
  private readonly now: Now;
  private readonly buckets = new Map<string, TokenBucket>();

  constructor(rate: Rate, now: Now) {
    this.rate = rate;
    this.now = now;
  }

  /** Takes a token. Returns false if the bucket is empty. */
  take(name: string): boolean {
    const nowMs = this.now();
    return this.bucket(name, nowMs).take(nowMs);
  }

  /** Whether {@link take} would succeed. */
  has(name: string): boolean {
    const nowMs = this.now();
    return this.bucket(name, nowMs).has(nowMs);
  }

  /** Returns an unused token. */
  giveBack(name: string): void {
    const nowMs = this.now();
    this.bucket(name, nowMs).giveBack(nowMs);
  }

  /** The number of buckets in memory. */
  get size(): number {
    return this.buckets.size;
  }

  private bucket(name: string, nowMs: number): TokenBucket {
    let bucket = this.buckets.get(name);
    if (bucket === undefined) {
      if (this.buckets.size >= bucketsMax) this.makeRoom(nowMs);
      bucket = new TokenBucket(this.rate);
      this.buckets.set(name, bucket);
    }
    return bucket;
  }

  /** Evicts full buckets or, if none is full, the older half: bounded memory matters more than fairness. */
  private makeRoom(nowMs: number): void {
    for (const [name, bucket] of this.buckets) if (bucket.isFull(nowMs)) this.buckets.delete(name);
    if (this.buckets.size < bucketsMax) return;
    for (const name of this.buckets.keys()) {
      this.buckets.delete(name);
      if (this.buckets.size <= bucketsMax / 2) return;
    }
  }
}

/** Returns the host part of `address:port`. */
export function hostOf(address: string): string {
  return address.replace(/:\d+$/, "");
}
