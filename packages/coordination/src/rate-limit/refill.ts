/**
 * The transactions in which a rate limit takes credits from the store, and returns unused ones.
 */

import { ClientError, closedError } from "@quorate/etcd-client/error";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import { releaseTimeoutMs } from "@quorate/etcd-client/lease";
import { op } from "@quorate/etcd-client/operation";
import { beginTxn, compare } from "@quorate/etcd-client/txn";
import { type Deadline, pause } from "@quorate/foundation";
import type { Coordinator } from "../coordinator.ts";
import { explain } from "../errors.ts";
import { type Bucket, batchOf, giveUp, noteOwnKey, noteRestore, readTaken, settleOwed } from "./bucket.ts";
import type { Notices } from "./notices.ts";
import type { PoolContext, PoolSettings } from "./pool-context.ts";
import { bucketsPerTxnMax, type RefillQueue } from "./refill-queue.ts";
import type { WaitingRequests } from "./waiting-requests.ts";
import type { WindowBuckets } from "./window-buckets.ts";
import type { WindowLease } from "./window-lease.ts";
import type { WindowRegistry } from "./window-registry.ts";

/** An error that is handled this long after its deadline extends the time of its requests. */
const lateMs = 100;
/** Refunded credits within a batch serve this replica's next requests for this long, which saves two writes for each. */
const refundKeptMs = 1_000;

/** The other parts of the pool. */
export type RefillDeps = {
  readonly buckets: WindowBuckets;
  readonly queue: RefillQueue;
  readonly requests: WaitingRequests;
  readonly lease: WindowLease;
  readonly notices: Notices;
};

/** How a transaction changes this replica's number for a bucket, which was `before`. Negative `credits` are returned. */
type Plan = { readonly bucket: Bucket; readonly before: number; readonly credits: number };

/** Works through the queue of one pool, with one transaction in flight. */
export class Refill {
  private readonly coordinator: Coordinator;
  private readonly settings: PoolSettings;
  private readonly registry: WindowRegistry | null;
  private readonly buckets: WindowBuckets;
  private readonly queue: RefillQueue;
  private readonly requests: WaitingRequests;
  private readonly lease: WindowLease;
  private readonly notices: Notices;
  /** Buckets whose refunds are returned when the timer fires. */
  private readonly refunded = new Set<Bucket>();
  private hasRefunds = false;
  private isStopped = false;

  constructor({ coordinator, settings, registry }: PoolContext, deps: RefillDeps) {
    this.coordinator = coordinator;
    this.settings = settings;
    this.registry = registry;
    this.buckets = deps.buckets;
    this.queue = deps.queue;
    this.requests = deps.requests;
    this.lease = deps.lease;
    this.notices = deps.notices;
  }

  /** Call after a bucket has been queued. */
  start(): void {
    if (!this.requests.isWriting) void this.drainQueue();
  }

  /** A bucket without waiting requests returns its unused credits in its next transaction. */
  returnLater(bucket: Bucket): void {
    if (this.isStopped || this.coordinator.caller.lifetime.aborted) return;
    this.queue.markReturning(bucket);
    this.queue.add(bucket);
    this.start();
  }

  /** Call after a refund has made credits of the bucket available. More than a batch returns at once, and the rest later. */
  noteRefund(bucket: Bucket): void {
    const { batchSize } = this.settings;
    this.hasRefunds = true;
    if (batchSize === 1 || bucket.available > batchSize) return this.returnLater(bucket);
    if (this.refunded.size === 0) void this.returnRefunds();
    this.refunded.add(bucket);
  }

  /** At the close, withdraws the registration and returns unused credits, the largest batches first. What fails is stranded, as after a crash. */
  async stop(): Promise<void> {
    const { caller, clock } = this.coordinator;
    this.isStopped = true;
    const endMs = clock.now() + releaseTimeoutMs;
    // The number of a bucket with waiting requests may be about to change.
    const unused = [...this.buckets.current().values()]
      .filter(
        ({ waiting, available, excess, used, takenHere }) =>
          waiting.length === 0 && available + excess > 0 && used < takenHere,
      )
      .toSorted((one, other) => other.available - one.available);
    const withdrawal = this.registry === null ? [] : [op.delete(this.registry.keyOf(this.lease.taker))];
    while (unused.length + withdrawal.length > 0 && clock.now() < endMs) {
      const buckets = unused.splice(0, bucketsPerTxnMax);
      const returns = buckets.map((bucket) => {
        const key = this.buckets.prefixOf(bucket) + this.lease.taker;
        const kept = Math.max(bucket.used, bucket.takenHere - bucket.available - bucket.excess);
        bucket.available = 0;
        return beginTxn(caller)
          .if(compare.value(key).equals(String(bucket.takenHere)))
          .do(kept === 0 ? op.delete(key) : op.put(key, String(kept), { keepLease: true }))
          .nested();
      });
      await beginTxn(caller)
        .do(...returns, ...this.notices.noticeOf(buckets, this.lease.id), ...withdrawal.splice(0))
        .commit({ timeoutMs: Math.max(1, endMs - clock.now()), repeatable: true })
        .catch(() => unused.splice(0));
    }
  }

  private async returnRefunds(): Promise<void> {
    const { clock, caller } = this.coordinator;
    await pause(clock, refundKeptMs, caller.lifetime);
    for (const bucket of this.refunded) if (bucket.available > 0) this.returnLater(bucket);
    this.refunded.clear();
  }

  private async drainQueue(): Promise<void> {
    const { queue, requests } = this;
    let deadline = requests.nextDeadline();
    // Lets the requests of the same task join.
    await Promise.resolve();
    for (let writes = 0; !queue.isEmpty; writes++) {
      if (writes > 0) deadline = requests.nextDeadline();
      const endMs = requests.beginWrite();
      // The requests of the first write are no older than it, and get its error.
      if (writes === 1) requests.expireRegularly();
      const buckets = queue.next();
      try {
        const startMs = Math.max(...buckets.map((bucket) => bucket.startMs));
        await this.lease.use(startMs, buckets.length, (lease) => this.transact(buckets, deadline, lease));
        for (const bucket of buckets) {
          if (bucket.owed > 0) queue.markReturning(bucket);
          settleOwed(bucket);
          this.serve(bucket);
        }
      } catch (cause) {
        const error = explain(cause, this.settings.subject);
        if (error.code === "lease-not-found") for (const bucket of buckets) this.serve(bucket);
        else {
          if (deadline.leftMs() < -lateMs) requests.extend(buckets, error);
          for (const bucket of buckets) queue.unmarkReturning(bucket);
          requests.fail(buckets, endMs, error);
        }
      }
    }
    // Without a watch, no timer frees the keys whose requests have all failed.
    if (!this.notices.isWatching) this.buckets.dropUnread();
    requests.endWrites();
  }

  private serve(written: Bucket): void {
    const bucket = this.requests.serve(written);
    // These credits were taken for requests that have failed meanwhile.
    if (bucket.waiting.length === 0 && bucket.available >= this.settings.batchSize) this.returnLater(bucket);
  }

  private async transact(buckets: readonly Bucket[], deadline: Deadline, lease: bigint): Promise<void> {
    const { caller, history } = this.coordinator;
    // A late copy of a return would otherwise give back credits that are taken now.
    if (this.isStopped) throw closedError();
    const plans = buckets.map((bucket) => ({
      bucket,
      before: bucket.takenHere,
      seenRevision: bucket.revision,
      credits:
        bucket.waiting.length === 0 || bucket.excess > 0
          ? -this.giveUp(bucket)
          : batchOf(bucket, this.settings.limit, this.settings.batchSize),
    }));
    const takes = plans.map((plan) => this.changeOf(plan, lease));
    const returned = plans.filter(({ credits }) => credits < 0).map(({ bucket }) => bucket);
    const registry = this.notices.isRegistered(lease) ? null : this.registry;
    const registryRevision = registry?.revision ?? 0;
    const registration =
      registry === null
        ? []
        : [registry.register(this.lease.taker, lease), op.range({ prefix: registry.prefix })];
    // If a response is lost, the repetition finds the credits taken: they are stranded, and never used twice.
    const result = await beginTxn(caller)
      .do(...takes, ...this.notices.noticeOf(returned, lease), ...registration)
      .commit({ timeoutMs: Math.max(1, deadline.leftMs()), repeatable: true });
    if (!result.succeeded) throw new ClientError("internal", "an unconditional transaction did not succeed");
    const registered = result.results.at(-1);
    if (registered !== undefined && "keyValues" in registered)
      registry?.load(registered.keyValues, result.revision, registryRevision);
    this.notices.noteRegistered(lease);
    for (const [index, { bucket, credits, seenRevision }] of plans.entries()) {
      noteRestore(bucket, seenRevision, result.revision);
      const take = result.results[index];
      if (take === undefined || !("succeeded" in take) || bucket.revision > result.revision) continue;
      bucket.revision = result.revision;
      const { keyValues } = take.succeeded ? take.results[1] : take.results[0];
      this.load(bucket, keyValues, take.succeeded, credits);
    }
    history.noteWrite(`${this.settings.prefix}reset`, result.revision);
    if (!this.notices.isWatching) void this.notices.watch(result.revision + 1);
  }

  /** The nested transaction that makes one change, and reads the numbers of all replicas. */
  private changeOf({ bucket, before, credits }: Plan, lease: bigint) {
    const prefix = this.buckets.prefixOf(bucket);
    const key = prefix + this.lease.taker;
    const after = before + credits;
    // The comparison keeps a late copy of an earlier request from lowering the number.
    const isUnchanged = compare.modRevision(key).equals(bucket.ownRevision);
    const change =
      credits === 0 ? op.get(key) : after === 0 ? op.delete(key) : op.put(key, String(after), { lease });
    return beginTxn(this.coordinator.caller)
      .if(before === 0 ? compare.missing(key) : isUnchanged)
      .do(change, op.range({ prefix }))
      .else(op.range({ prefix }))
      .nested();
  }

  /** Takes over what a nested transaction has read, and the credits that it has got. */
  private load(bucket: Bucket, keyValues: readonly KeyValue[], hasSucceeded: boolean, credits: number): void {
    const own = this.buckets.prefixOf(bucket) + this.lease.taker;
    const ownKey = keyValues.find((keyValue) => keyValue.keyText() === own);
    if (!hasSucceeded) noteOwnKey(bucket, ownKey?.modRevision ?? 0);
    bucket.taken = 0;
    bucket.takenHere = 0;
    for (const keyValue of keyValues) {
      const taken = readTaken(keyValue.text(), this.settings.limit);
      bucket.taken += taken;
      if (keyValue === ownKey) [bucket.takenHere, bucket.ownRevision] = [taken, keyValue.modRevision];
    }
    // A return whose comparison has failed may have happened earlier, so it is not repeated.
    bucket.excess = 0;
    if (!hasSucceeded || credits <= 0) return;
    const excess = Math.min(credits, Math.max(0, bucket.taken - this.settings.limit));
    bucket.available += credits - excess;
    bucket.excess = excess;
    // An excess only hides credits that are returned, so it costs no write before there are any.
    if (excess > 0 && (this.hasRefunds || bucket.returnedRevision > 0)) this.returnLater(bucket);
  }

  private giveUp(bucket: Bucket): number {
    this.queue.unmarkReturning(bucket);
    return giveUp(bucket);
  }
}
