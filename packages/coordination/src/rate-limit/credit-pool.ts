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
 *
 * A key's first credits come from the replica's share of the window, which needs no write. The package's README has the rules.
 */

import { ClientError } from "@quorate/etcd-client/error";
import { range } from "@quorate/etcd-client/kv";
import { op } from "@quorate/etcd-client/operation";
import { beginTxn } from "@quorate/etcd-client/txn";
import { pause } from "@quorate/foundation";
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
import { OwnShares } from "./own-shares.ts";
import type { PoolContext, PoolSettings } from "./pool-context.ts";
import { Refill } from "./refill.ts";
import { RefillQueue } from "./refill-queue.ts";
import { ShareClaims } from "./share-claims.ts";
import { ShareWriter } from "./share-writer.ts";
import { WaitingRequests } from "./waiting-requests.ts";
import { WindowBuckets } from "./window-buckets.ts";
import { WindowLease } from "./window-lease.ts";
import type { WindowRegistry } from "./window-registry.ts";

/** How long a key's rejections wait for the holders of its shares, within half of `timeoutMs`, and the pauses between their reads. */
const recallMsMax = 1_000;
const recallPauseMs = { first: 5, last: 160 } as const;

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
  private readonly shares: OwnShares;
  private readonly shareWriter: ShareWriter;
  private readonly context: PoolContext;

  constructor(coordinator: Coordinator, settings: PoolSettings, registry: WindowRegistry | null) {
    const context = { coordinator, settings, registry };
    this.coordinator = coordinator;
    this.settings = settings;
    this.registry = registry;
    const returnLater = (bucket: Bucket): void => this.refill.returnLater(bucket);
    const queue = new RefillQueue();
    this.context = context;
    this.shares = new OwnShares(context, () => this.shareWriter.start());
    this.buckets = new WindowBuckets(context, this.shares, returnLater);
    this.requests = new WaitingRequests(context, this.buckets, queue);
    this.lease = new WindowLease(context);
    this.notices = new Notices(context, this.buckets, this.shares, {
      isBusy: () => this.shareWriter.isBusy() || this.requests.isWriting,
      onExcess: returnLater,
      onClose: async () => void (await Promise.all([this.refill.stop(), this.shareWriter.stop()])),
    });
    const { buckets, requests, lease, notices, shares } = this;
    const shareWriter = new ShareWriter(context, { shares, lease, notices });
    this.shareWriter = shareWriter;
    this.refill = new Refill(context, { buckets, queue, requests, lease, notices, shares, shareWriter });
  }

  /** Whether the notices and registrations of other replicas arrive. */
  get isWatching(): boolean {
    return this.notices.isWatching;
  }

  /** Lets a key beyond `keysMax` replace the least recently used one, instead of failing. */
  allowEviction(): void {
    this.buckets.evictsKeys = true;
  }

  consume(
    stored: string,
    cost: number,
    pauseMs: number = recallPauseMs.first,
  ): RateLimitResult | Promise<RateLimitResult> {
    const { buckets } = this;
    const current = buckets.current();
    if (buckets.isFull) buckets.makeRoom(stored);
    const bucket = current.get(stored) ?? buckets.admit(stored);
    const decision = bucket.waiting.length === 0 ? buckets.decide(bucket, cost) : null;
    if (decision !== null && (decision.isAllowed || !this.mayHaveReturns(bucket))) return decision;
    const result = this.requests.add(bucket, cost);
    this.refill.start();
    return result.then(async (decided) => {
      const known = buckets.find(stored);
      if (decided.isAllowed || known === undefined || !this.awaitsShares(known)) return decided;
      await pause(this.coordinator.clock, pauseMs, this.coordinator.caller.lifetime);
      return this.consume(stored, cost, Math.min(2 * pauseMs, recallPauseMs.last));
    });
  }

  /** The rejection of a request, if this replica can tell from memory. */
  knownRejection(stored: string, cost: number): RateLimitResult | null {
    const bucket = this.buckets.current().get(stored);
    if (bucket === undefined || bucket.waiting.length > 0) return null;
    const remaining = bucket.available + Math.max(0, this.settings.limit - bucket.taken);
    return cost > remaining && !this.mayHaveReturns(bucket)
      ? this.buckets.resultOf(false, remaining, bucket.startMs)
      : null;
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
    const [read, registered] = await Promise.all([
      beginTxn(caller)
        .do(op.range({ prefix }), op.range({ prefix: new ShareClaims(this.context, startMs).prefix }))
        .commit({ ...options, repeatable: true }),
      registry && range(caller, { prefix: registry.prefix }, options),
    ]).catch((error: unknown) => {
      throw explain(error, this.settings.subject);
    });
    if (registered !== null) registry?.load(registered.keyValues, registered.revision, seenRevision);
    if (!read.succeeded) throw new ClientError("internal", "an unconditional transaction did not succeed");
    const [{ keyValues }, claimed] = read.results;
    const { taker } = this.lease;
    const claims = new ShareClaims(this.context, startMs, claimed.keyValues);
    const share = this.shares.find(startMs);
    const own = share === undefined ? null : { taker, used: share.uses.get(stored)?.used ?? 0 };
    const taken = claims.tally(prefix, keyValues, own).taken + claims.hiddenFrom(prefix, keyValues, own);
    const ownKey = keyValues.find((keyValue) => keyValue.keyText() === prefix + taker);
    const takenHere = ownKey === undefined ? 0 : readTaken(ownKey.text(), limit);
    const remaining = remainingOf(buckets.get(stored), { taken, takenHere, revision: read.revision }, limit);
    return this.buckets.resultOf(remaining > 0, remaining, startMs);
  }

  refund(stored: string, cost: number): void {
    const { buckets } = this;
    if (buckets.current().size > 0 && buckets.hasEvicted && buckets.isFull) buckets.makeRoom(stored);
    const bucket = buckets.hasEvicted ? buckets.bucketOf(stored) : buckets.find(stored);
    const credits = Math.min(cost, bucket?.used ?? 0);
    const shared = this.shares.refund(buckets.startMs, stored, cost - credits);
    if (bucket === undefined) return;
    bucket.taken = Math.max(0, bucket.taken - shared);
    // An excess hides the refund until it is returned, so the next request waits for that.
    if (shared > 0 && bucket.excess > 0) {
      bucket.returnedRevision = Math.max(bucket.returnedRevision, bucket.revision + 1);
      this.refill.returnLater(bucket);
    }
    if (buckets.hasEvicted && credits + shared < cost) {
      bucket.owed += cost - credits - shared;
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
        const notice = {
          version: 1,
          startMs: bucket.startMs,
          windowMs: this.settings.windowMs,
          keys: [bucket.key],
        };
        const { revision, results } = await beginTxn(this.coordinator.caller)
          .do(
            op.delete({ prefix: this.buckets.prefixOf(bucket) }),
            op.put(`${this.settings.prefix}reset`, bucket.key, { lease }),
            op.put(`${this.settings.prefix}reset-window`, JSON.stringify(notice), { lease }),
            ...(this.registry === null ? [] : [op.range({ prefix: this.registry.prefix })]),
          )
          .commit({ timeoutMs: this.settings.timeoutMs });
        this.registry?.load(results[3]?.keyValues ?? [], revision, registryRevision);
        noteRestore(bucket, seenRevision, revision);
        this.shares.forget(bucket.startMs, bucket.key, revision);
        this.buckets.forget(bucket.key, revision);
      });
    } catch (error) {
      throw explain(error, this.settings.subject);
    }
  }

  private mayHaveReturns(bucket: Bucket): boolean {
    return (
      (bucket.returnedRevision > bucket.revision && this.requests.outageError() === null) ||
      this.awaitsShares(bucket)
    );
  }

  /** Whether a rejection must wait for covered shares. Only the first ones of a key do, because a holder may have crashed. */
  private awaitsShares(bucket: Bucket): boolean {
    if (bucket.covered === 0 || this.requests.outageError() !== null) return false;
    const nowMs = this.coordinator.clock.now();
    bucket.recallEndMs ??= nowMs + Math.min(recallMsMax, this.settings.timeoutMs / 2);
    return nowMs < bucket.recallEndMs;
  }
}
