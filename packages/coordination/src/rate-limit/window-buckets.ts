/** The buckets of a rate limit's current window, within `keysMax` and the memory budget. */

import { ClientError } from "@quorate/etcd-client/error";
import type { Coordinator } from "../coordinator.ts";
import { counterPrefix } from "../key-layout.ts";
import { type Bucket, bucketBytes, newBucket, type RateLimitResult, requestBytes } from "./bucket.ts";
import type { OwnShares } from "./own-shares.ts";
import type { PoolContext, PoolSettings } from "./pool-context.ts";

/** A pool that evicts keys keeps this much of the memory budget free for requests. */
const spareBytes = 1_000 * requestBytes;

/** Holds the buckets of one window at a time, and decides requests from them. */
export class WindowBuckets {
  /** Whether a key beyond `keysMax` replaces the least recently used one, instead of failing. The store keeps the count. */
  evictsKeys = false;
  /** The start of the window, as of the last {@link current}. Only this class changes it. */
  startMs = 0;
  /** Whether a key has been evicted in this window, so that a bucket may not know all of its used credits. Only this class changes it. */
  hasEvicted = false;
  private readonly coordinator: Coordinator;
  private readonly settings: PoolSettings;
  private readonly shares: OwnShares;
  private readonly onEvicted: (bucket: Bucket) => void;
  private buckets = new Map<string, Bucket>();
  /** What they take of the memory budget. */
  private bytes = 0;
  /** The position of the next eviction. A new iterator would pass all deleted entries again. */
  private oldest: Iterator<Bucket, undefined> | null = null;

  /** `onEvicted` gets each evicted bucket that has credits to return. */
  constructor(
    { coordinator, settings }: PoolContext,
    shares: OwnShares,
    onEvicted: (bucket: Bucket) => void,
  ) {
    this.coordinator = coordinator;
    this.settings = settings;
    this.shares = shares;
    this.onEvicted = onEvicted;
  }

  get isFull(): boolean {
    return (
      this.buckets.size >= this.settings.keysMax ||
      (this.evictsKeys && !this.coordinator.budget.hasRoom(spareBytes))
    );
  }

  /** Moves on to the current window, and returns its buckets. */
  current(): ReadonlyMap<string, Bucket> {
    const nowMs = this.coordinator.wallMs();
    const startMs = nowMs - (nowMs % this.settings.windowMs);
    if (startMs !== this.startMs) {
      this.startMs = startMs;
      this.dropAll();
    }
    return this.buckets;
  }

  /** The bucket of a key, without moving on to the current window. */
  find(key: string): Bucket | undefined {
    return this.buckets.get(key);
  }

  /** The bucket of a key in the current window. A new one may exceed the limits. */
  bucketOf(key: string): Bucket {
    let bucket = this.current().get(key);
    if (bucket === undefined) {
      bucket = newBucket(key, this.startMs);
      this.buckets.set(key, bucket);
      this.charge(bucketBytes(key));
    }
    return bucket;
  }

  /** Adds a key, which needs room for its first request too. Throws ClientError `busy`. */
  admit(key: string): Bucket {
    const { budget } = this.coordinator;
    const bytes = bucketBytes(key) + requestBytes;
    budget.take(bytes, `another key of ${this.settings.subject}`);
    budget.add(-bytes);
    return this.bucketOf(key);
  }

  /** Call when {@link isFull}, before a key is used. Throws ClientError `busy`. */
  makeRoom(key: string): void {
    const { buckets } = this;
    const known = buckets.get(key);
    if (!this.evictsKeys) {
      if (known !== undefined) return;
      const remedy = "raise keysMax, or shorten the window";
      const text = `${this.settings.subject} is busy: it has seen ${this.settings.keysMax} keys in this window`;
      throw new ClientError("busy", text, { remedy, isTransient: true, exceeded: "keysMax" });
    }
    if (known !== undefined) {
      buckets.delete(key);
      buckets.set(key, known);
      return;
    }
    // Keys with waiting requests stay, even beyond `keysMax`. The second try makes up for them later.
    for (let tries = 0; tries < 2 && this.isFull; tries++) {
      const bucket = (this.oldest ??= buckets.values()).next().value;
      if (bucket === undefined) return void (this.oldest = null);
      buckets.delete(bucket.key);
      this.hasEvicted = true;
      if (bucket.waiting.length > 0) buckets.set(bucket.key, bucket);
      else {
        this.charge(-bucketBytes(bucket.key));
        if (bucket.available + bucket.excess > 0) this.onEvicted(bucket);
      }
    }
  }

  /** Returns null if only the store can decide. */
  decide(bucket: Bucket, cost: number): RateLimitResult | null {
    const { limit } = this.settings;
    const shared = this.shares.take(bucket.startMs, bucket.key, cost);
    if (shared !== null) return this.resultOf(true, limit - shared, bucket.startMs);
    const untaken = Math.max(0, limit - bucket.taken);
    const isAllowed = cost <= bucket.available;
    if (!isAllowed && cost <= bucket.available + untaken) return null;
    if (isAllowed) {
      bucket.available -= cost;
      bucket.used += cost;
    }
    const left = isAllowed ? Math.max(0, limit - bucket.taken + bucket.covered) : untaken;
    return this.resultOf(isAllowed, bucket.available + left, bucket.startMs);
  }

  resultOf(isAllowed: boolean, remaining: number, startMs: number): RateLimitResult {
    const resetAtMs = startMs + this.settings.windowMs;
    const retryAfterMs = isAllowed ? 0 : Math.max(1, resetAtMs - this.coordinator.wallMs());
    return { isAllowed, limit: this.settings.limit, remaining, resetAtMs, retryAfterMs };
  }

  /** Applies the reset of a key at `revision`. */
  forget(key: string, revision: number): void {
    const bucket = this.buckets.get(key);
    if (bucket === undefined || bucket.revision >= revision) return;
    Object.assign(bucket, { taken: 0, takenHere: 0, revision, available: 0, used: 0, owed: 0, excess: 0 });
    Object.assign(bucket, { shared: 0, covered: 0, coveredRevision: 0, recallEndMs: null });
  }

  /** Frees the buckets whose keys have never been read from the store. */
  dropUnread(): void {
    for (const { key, revision } of this.buckets.values())
      if (revision === 0 && this.buckets.delete(key)) this.charge(-bucketBytes(key));
  }

  dropAll(): void {
    this.charge(-this.bytes);
    this.buckets = new Map();
    this.hasEvicted = false;
    this.oldest = null;
  }

  /** The start of the store's keys for a bucket. Each replica appends its taker. */
  prefixOf({ startMs, key }: Bucket): string {
    return this.settings.prefix + counterPrefix(startMs, this.settings.windowMs, key);
  }

  private charge(bytes: number): void {
    this.bytes += bytes;
    this.coordinator.budget.add(bytes);
  }
}
