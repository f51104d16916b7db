/** The buckets of a rate limit that need a transaction, to take credits or to return some. */

import type { Bucket } from "./bucket.ts";

/** etcd allows 128 operations in a transaction. */
export const bucketsPerTxnMax = 100;

/** A bucket stays in the queue while its transaction is in flight. */
export class RefillQueue {
  /** In the order of their next transaction. */
  private readonly queued = new Set<Bucket>();
  /** Those that have credits to return, and so stay without waiting requests. */
  private readonly returning = new Set<Bucket>();

  get isEmpty(): boolean {
    return this.queued.size === 0;
  }

  get buckets(): Iterable<Bucket> {
    return this.queued;
  }

  add(bucket: Bucket): void {
    this.queued.add(bucket);
  }

  markReturning(bucket: Bucket): void {
    this.returning.add(bucket);
  }

  unmarkReturning(bucket: Bucket): void {
    this.returning.delete(bucket);
  }

  /** The buckets of the next transaction, which are all of one window. */
  next(): Bucket[] {
    const buckets: Bucket[] = [];
    const keys = new Set<string>();
    for (const bucket of this.queued) {
      if (buckets.length === bucketsPerTxnMax) break;
      if (bucket.startMs !== (buckets[0] ?? bucket).startMs) continue;
      // A transaction may write a key only once, and a clock that is set back gives a window a second bucket.
      if (keys.has(bucket.key)) continue;
      keys.add(bucket.key);
      buckets.push(bucket);
    }
    return buckets;
  }

  /** Removes a bucket after its transaction. One that still has credits to return moves to the end. */
  finish(bucket: Bucket): void {
    this.queued.delete(bucket);
    if (this.returning.has(bucket)) this.queued.add(bucket);
  }

  /** Removes a bucket that has neither waiting requests nor credits to return. */
  removeIfIdle(bucket: Bucket): void {
    if (bucket.waiting.length === 0 && !this.returning.has(bucket)) this.queued.delete(bucket);
  }
}
