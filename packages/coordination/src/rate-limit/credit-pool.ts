/**
 * A rate limit's credits in fixed windows. Requests are decided in memory, from batches that are taken from the store.
 *
 * Each replica writes the number of credits that it has requested to a key of its own, and reads all replicas' numbers
 * in the same transaction. It gets what the others have left of the limit, so no replica can lose a race and starve. A
 * batch grows with the replica's use and shrinks as the window's credits run out, so writes grow with the logarithm of
 * the limit and few credits are stranded. One transaction serves many keys, and only one is in flight.
 *
 * A replica lowers its number to return credits, and names the keys in a notice that the others watch. So a used-up key is
 * rejected from memory until there is a reason to read it again.
 */

import { range } from "@quorate/etcd-client/kv";
import { op } from "@quorate/etcd-client/operation";
import { beginTxn } from "@quorate/etcd-client/txn";
import type { Coordinator } from "../coordinator.ts";
import { explain } from "../errors.ts";
import { counterPrefix } from "../key-layout.ts";
import {
  type Bucket,
  newBucket,
  noteRestore,
  type RateLimitResult,
  readTaken,
  remainingOf,
} from "./bucket.ts";
import { Notices } from "./notices.ts";
import type { PoolSettings } from "./pool-context.ts";
import { Refill } from "./refill.ts";
import { RefillQueue } from "./refill-queue.ts";
import { WaitingRequests } from "./waiting-requests.ts";
import { WindowBuckets } from "./window-buckets.ts";
import { WindowLease } from "./window-lease.ts";
import type { WindowRegistry } from "./window-registry.ts";

/** One limit with one length of window, on one replica. Its methods take keys in their stored form. */
export class CreditPool {
  readonly settings: PoolSettings;
  private readonly coordinator: Coordinator;
  private readonly registry: WindowRegistry | null;
  private readonly buckets: WindowBuckets;
  private readonly requests: WaitingRequests;
  private readonly lease: WindowLease;
  private readonly notices: Notices;
  private readonly refill: Refill;

  constructor(coordinator: Coordinator, settings: PoolSettings, registry: WindowRegistry | null) {
    const context = { coordinator, settings, registry };
    this.coordinator = coordinator;
    this.settings = settings;
    this.registry = registry;
    const returnLater = (bucket: Bucket): void => this.refill.returnLater(bucket);
    const queue = new RefillQueue();
    this.buckets = new WindowBuckets(context, returnLater);
    this.requests = new WaitingRequests(context, this.buckets, queue);
    this.lease = new WindowLease(context);
    this.notices = new Notices(context, this.buckets, {
      isRefilling: () => this.requests.isWriting,
      onExcess: returnLater,
      onClose: () => this.refill.stop(),
    });
    const { buckets, requests, lease, notices } = this;
    this.refill = new Refill(context, { buckets, queue, requests, lease, notices });
  }

  /** Whether the notices and registrations of other replicas arrive. */
  get isWatching(): boolean {
    return this.notices.isWatching;
  }

  /** Lets a key beyond `keysMax` replace the least recently used one, instead of failing. */
  allowEviction(): void {
    this.buckets.evictsKeys = true;
  }

  consume(stored: string, cost: number): RateLimitResult | Promise<RateLimitResult> {
    const { buckets } = this;
    const current = buckets.current();
    if (buckets.isFull) buckets.makeRoom(stored);
    const bucket = current.get(stored) ?? buckets.admit(stored);
    const decision = bucket.waiting.length === 0 ? buckets.decide(bucket, cost) : null;
    if (decision !== null && (decision.isAllowed || !this.mayHaveReturns(bucket))) return decision;
    const result = this.requests.add(bucket, cost);
    this.refill.start();
    return result;
  }

  /** The rejection of a request, if this replica can tell from memory. */
  knownRejection(stored: string, cost: number): RateLimitResult | null {
    const bucket = this.buckets.current().get(stored);
    if (bucket === undefined || bucket.waiting.length > 0 || this.mayHaveReturns(bucket)) return null;
    const remaining = bucket.available + Math.max(0, this.settings.limit - bucket.taken);
    return cost > remaining ? this.buckets.resultOf(false, remaining, bucket.startMs) : null;
  }

  async peek(stored: string): Promise<RateLimitResult> {
    const { caller } = this.coordinator;
    const buckets = this.buckets.current();
    const { startMs } = this.buckets;
    const { limit } = this.settings;
    const rejection = this.knownRejection(stored, 1);
    if (rejection !== null) return rejection;
    const prefix = this.settings.prefix + counterPrefix(startMs, this.settings.windowMs, stored);
    const registry = this.isWatching ? null : this.registry;
    const seenRevision = registry?.revision ?? 0;
    const options = { timeoutMs: this.settings.timeoutMs };
    const [found, registered] = await Promise.all([
      range(caller, { prefix }, options),
      registry && range(caller, { prefix: registry.prefix }, options),
    ]).catch((error: unknown) => {
      throw explain(error, this.settings.subject);
    });
    if (registered !== null) registry?.load(registered.keyValues, registered.revision, seenRevision);
    let [taken, takenHere] = [0, 0];
    for (const keyValue of found.keyValues) {
      const credits = readTaken(keyValue.text(), limit);
      taken += credits;
      if (keyValue.keyText() === prefix + this.lease.taker) takenHere = credits;
    }
    const remaining = remainingOf(buckets.get(stored), { taken, takenHere, revision: found.revision }, limit);
    return this.buckets.resultOf(remaining > 0, remaining, startMs);
  }

  refund(stored: string, cost: number): void {
    const { buckets } = this;
    if (buckets.current().size > 0 && buckets.hasEvicted && buckets.isFull) buckets.makeRoom(stored);
    const bucket = buckets.hasEvicted ? buckets.bucketOf(stored) : buckets.find(stored);
    if (bucket === undefined) return;
    const credits = Math.min(cost, bucket.used);
    if (buckets.hasEvicted && credits < cost) {
      bucket.owed += cost - credits;
      this.refill.returnLater(bucket);
    } else if (credits === 0) return;
    bucket.used -= credits;
    bucket.available += credits;
    this.refill.noteRefund(bucket);
  }

  async reset(stored: string): Promise<void> {
    const bucket = this.buckets.current().get(stored) ?? newBucket(stored, this.buckets.startMs);
    const seenRevision = bucket.revision;
    try {
      await this.lease.use(bucket.startMs, 1, async (lease) => {
        const registryRevision = this.registry?.revision ?? 0;
        const { revision, results } = await beginTxn(this.coordinator.caller)
          .do(
            op.delete({ prefix: this.buckets.prefixOf(bucket) }),
            op.put(`${this.settings.prefix}reset`, bucket.key, { lease }),
            ...(this.registry === null ? [] : [op.range({ prefix: this.registry.prefix })]),
          )
          .commit({ timeoutMs: this.settings.timeoutMs });
        this.registry?.load(results[2]?.keyValues ?? [], revision, registryRevision);
        noteRestore(bucket, seenRevision, revision);
        this.buckets.forget(bucket.key, revision);
      });
    } catch (error) {
      throw explain(error, this.settings.subject);
    }
  }

  private mayHaveReturns({ revision, returnedRevision }: Bucket): boolean {
    return returnedRevision > revision && this.requests.outageError() === null;
  }
}
