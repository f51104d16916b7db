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
import type { OwnShares } from "./own-shares.ts";
import type { PoolContext, PoolSettings } from "./pool-context.ts";
import { bucketsPerTxnMax, type RefillQueue } from "./refill-queue.ts";
import { type OwnUse, ShareClaims } from "./share-claims.ts";
import type { ShareWriter } from "./share-writer.ts";
import type { WaitingRequests } from "./waiting-requests.ts";
import type { WindowBuckets } from "./window-buckets.ts";
import type { WindowLease } from "./window-lease.ts";
import type { WindowRegistry } from "./window-registry.ts";

/** An error that is handled this long after its deadline extends the time of its requests. */
const lateMs = 100;
/** Refunded credits within a batch serve this replica's next requests for this long, which saves two writes for each. */
const refundKeptMs = 1_000;
/** A cover names its key three times, in up to three bytes a character. This many characters keep a request below 1 MB. */
const coverLengthMax = 100_000;

/** The other parts of the pool. */
export type RefillDeps = {
  readonly buckets: WindowBuckets;
  readonly queue: RefillQueue;
  readonly requests: WaitingRequests;
  readonly lease: WindowLease;
  readonly notices: Notices;
  readonly shares: OwnShares;
  readonly shareWriter: ShareWriter;
};

/** How a transaction changes this replica's number for a bucket, which was `before`. Negative `credits` are returned. */
type Plan = {
  readonly bucket: Bucket;
  readonly before: number;
  readonly seenRevision: number;
  credits: number;
};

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
  private readonly shares: OwnShares;
  private readonly shareWriter: ShareWriter;
  private readonly context: PoolContext;
  /** As of the last transaction. */
  private claims: ShareClaims;
  /** Buckets whose refunds are returned when the timer fires. */
  private readonly refunded = new Set<Bucket>();
  private hasRefunds = false;
  private isStopped = false;

  constructor(context: PoolContext, deps: RefillDeps) {
    const { coordinator, settings, registry } = context;
    this.context = context;
    this.claims = new ShareClaims(context, 0);
    this.shares = deps.shares;
    this.shareWriter = deps.shareWriter;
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
        .do(
          ...returns,
          ...this.notices.noticeOf(
            buckets.map(({ key }) => key),
            this.lease.id,
          ),
          ...withdrawal.splice(0),
        )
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
        if (this.shareWriter.wantsClaim(startMs)) {
          await this.shareWriter.claim(startMs, deadline);
          for (const bucket of [...queue.buckets]) if (bucket.waiting.length > 0) this.serve(bucket);
          continue;
        }
        await this.lease.use(startMs, buckets.length, (lease) =>
          this.transact(startMs, buckets, deadline, lease),
        );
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

  private async transact(
    startMs: number,
    buckets: readonly Bucket[],
    deadline: Deadline,
    lease: bigint,
  ): Promise<void> {
    // A late copy of a return would otherwise give back credits that are taken now.
    if (this.isStopped) throw closedError();
    const plans = buckets.map((bucket) => this.planOf(bucket));
    if (this.claims.startMs !== startMs) this.claims = new ShareClaims(this.context, startMs);
    while (!(await this.tryPlans(plans, deadline, lease))) if (this.isStopped) throw closedError();
  }

  private planOf(bucket: Bucket): Plan {
    const { takenHere: before, revision: seenRevision } = bucket;
    bucket.shared = this.closeShare(bucket)?.used ?? 0;
    bucket.taken = Math.max(bucket.taken, bucket.shared);
    bucket.coveredRevision ||= this.shares.find(bucket.startMs)?.uses.get(bucket.key)?.coveredRevision ?? 0;
    const credits =
      bucket.waiting.length === 0 || bucket.excess > 0
        ? -this.giveUp(bucket)
        : batchOf(bucket, this.settings.limit, this.settings.batchSize);
    return { bucket, before, seenRevision, credits };
  }

  /** Resolves to false if nothing has changed, because a share has been claimed that the transaction did not cover. */
  private async tryPlans(plans: readonly Plan[], deadline: Deadline, lease: bigint): Promise<boolean> {
    const { caller } = this.coordinator;
    const { claims } = this;
    const covering = this.chooseCovers(plans);
    const keysOf = (some: Iterable<Plan>): string[] => Array.from(some, ({ bucket }) => bucket.key);
    const takes = beginTxn(caller)
      .if(claims.areComplete())
      .do(...plans.map((plan) => this.changeOf(plan, covering.has(plan), lease)))
      .nested();
    const registry = this.notices.isRegistered(lease) ? null : this.registry;
    const registryRevision = registry?.revision ?? 0;
    const registration =
      registry === null
        ? []
        : [registry.register(this.lease.taker, lease), op.range({ prefix: registry.prefix })];
    // If a response is lost, the repetition finds the credits taken: they are stranded, and never used twice.
    const result = await beginTxn(caller)
      .do(
        takes,
        op.range({ prefix: claims.prefix }),
        ...this.notices.noticeOf(keysOf(plans.filter(({ credits }) => credits < 0)), lease),
        ...this.notices.recallOf(claims.startMs, keysOf(covering), lease),
        ...registration,
      )
      .commit({ timeoutMs: Math.max(1, deadline.leftMs()), repeatable: true });
    if (!result.succeeded) throw new ClientError("internal", "an unconditional transaction did not succeed");
    const [taken, claimed] = result.results;
    const registered = result.results.at(-1);
    if (registered !== undefined && "keyValues" in registered)
      registry?.load(registered.keyValues, result.revision, registryRevision);
    this.claims = new ShareClaims(this.context, claims.startMs, claimed.keyValues);
    for (const [index, plan] of plans.entries()) {
      const { bucket, credits, seenRevision } = plan;
      const take = taken.succeeded ? taken.results[index] : undefined;
      if (take === undefined) break;
      noteRestore(bucket, seenRevision, result.revision);
      if (bucket.revision > result.revision) continue;
      bucket.revision = result.revision;
      if (take.succeeded && covering.has(plan)) bucket.coveredRevision = claims.revision;
      const read = take.results.at(-1);
      if (read && "keyValues" in read) this.load(bucket, read.keyValues, take.succeeded, credits);
    }
    this.notices.noteWrite(lease, result.revision);
    return taken.succeeded;
  }

  /** The plans that take credits of a key whose shares are not all covered. Those that do not fit into the request only read. */
  private chooseCovers(plans: readonly Plan[]): ReadonlySet<Plan> {
    const covering = new Set<Plan>();
    let length = 0;
    for (const plan of plans) {
      if (plan.credits <= 0 || plan.bucket.coveredRevision >= this.claims.revision) continue;
      if (length > coverLengthMax) plan.credits = 0;
      else covering.add(plan);
      length += this.claims.all.length * this.buckets.prefixOf(plan.bucket).length;
    }
    return covering;
  }

  /** Stops using this replica's share for a bucket's key. Returns null if it has none in that window. */
  private closeShare({ startMs, key }: Bucket): OwnUse | null {
    const share = this.shares.find(startMs);
    return share === undefined ? null : { taker: this.lease.taker, used: this.shares.close(share, key) };
  }

  /** The nested transaction that makes one change, and reads the numbers of all replicas. */
  private changeOf({ bucket, before, credits }: Plan, covers: boolean, lease: bigint) {
    const prefix = this.buckets.prefixOf(bucket);
    const key = prefix + this.lease.taker;
    const after = before + credits;
    // The comparison keeps a late copy of an earlier request from lowering the number.
    const isUnchanged = compare.modRevision(key).equals(bucket.ownRevision);
    const change =
      credits === 0 ? op.get(key) : after === 0 ? op.delete(key) : op.put(key, String(after), { lease });
    return beginTxn(this.coordinator.caller)
      .if(before === 0 ? compare.missing(key) : isUnchanged)
      .do(change, ...(covers ? [this.claims.cover(prefix, lease)] : []), op.range({ prefix }))
      .else(op.range({ prefix }))
      .nested();
  }

  /** Takes over what a nested transaction has read, and the credits that it has got. */
  private load(bucket: Bucket, keyValues: readonly KeyValue[], hasSucceeded: boolean, credits: number): void {
    const prefix = this.buckets.prefixOf(bucket);
    const ownKey = keyValues.find((keyValue) => keyValue.keyText() === prefix + this.lease.taker);
    if (!hasSucceeded) noteOwnKey(bucket, ownKey?.modRevision ?? 0);
    Object.assign(bucket, this.claims.tally(prefix, keyValues, this.closeShare(bucket)));
    if (bucket.covered === 0) bucket.recallEndMs = null;
    bucket.takenHere = ownKey === undefined ? 0 : readTaken(ownKey.text(), this.settings.limit);
    bucket.ownRevision = ownKey?.modRevision ?? bucket.ownRevision;
    // A return whose comparison has failed may have happened earlier, so it is not repeated.
    bucket.excess = 0;
    if (!hasSucceeded || credits <= 0) return;
    const excess = Math.min(credits, Math.max(0, bucket.taken - this.settings.limit));
    bucket.available += credits - excess;
    bucket.excess = excess;
    // An excess only hides credits that are returned, so it costs no write before there are any.
    const hasReturns = this.hasRefunds || bucket.hasReturns || bucket.returnedRevision > bucket.revision;
    if (excess > 0 && hasReturns) this.returnLater(bucket);
  }

  private giveUp(bucket: Bucket): number {
    this.queue.unmarkReturning(bucket);
    return giveUp(bucket);
  }
}
