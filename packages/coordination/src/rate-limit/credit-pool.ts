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

import { onAbort } from "@quorate/etcd-client/abort";
import { ClientError, closedError, toClientError } from "@quorate/etcd-client/error";
import { grantExpiringLease, leavesLeaseUnused } from "@quorate/etcd-client/expiring-lease";
import { get, range } from "@quorate/etcd-client/kv";
import { releaseTimeoutMs } from "@quorate/etcd-client/lease";
import { op } from "@quorate/etcd-client/operation";
import type { WatchEvent } from "@quorate/etcd-client/subscription";
import { beginTxn, compare } from "@quorate/etcd-client/txn";
import { Watch } from "@quorate/etcd-client/watch";
import { Deadline, pause } from "@quorate/foundation";
import type { Coordinator } from "../coordinator.ts";
import { busyError, explain } from "../errors.ts";
import { counterPrefix, fieldsOf } from "../key-layout.ts";
import {
  type Bucket,
  batchOf,
  bucketBytes,
  giveUp,
  newBucket,
  noteOwnKey,
  noteRestore,
  type RateLimitResult,
  remainingOf,
  settleOwed,
} from "./bucket.ts";
import type { WindowRegistry } from "./window-registry.ts";

/** The checked options of a rate limit, with the start of its keys and its name in errors. */
export type PoolSettings = {
  readonly prefix: string;
  readonly subject: string;
  readonly limit: number;
  readonly windowMs: number;
  readonly batchSize: number;
  readonly keysMax: number;
  readonly timeoutMs: number;
};

/** How often per `timeoutMs` the waiting requests are checked. */
const expiryChecks = 40;
/** See `extend`. */
const lateMs = 100;
const waitingMax = 100_000;
/** The heap for a waiting request. */
const requestBytes = 1_200;
/** A pool that evicts keys keeps this much of the memory budget free for requests. */
const spareBytes = 1_000 * requestBytes;
/** etcd allows 128 operations in a transaction. */
const bucketsPerTxnMax = 100;
/** A window's keys outlive it by this much, for replicas whose clocks are behind. */
const clockSkewMsMax = 30_000;
/** The expiry of a lease deletes its keys in one revision. */
const writesPerLeaseMax = 10_000;
/** A limiter that has not been used for this long after the end of a window frees its watch and its buckets. */
const idleMs = 1_000;
/** The longest wait between two checks for that, after which a change of the wall clock is noticed. */
const idleCheckMsMax = 60_000;
/** Refunded credits within a batch serve this replica's next requests for this long, which saves two writes for each. */
const refundKeptMs = 1_000;

/** Decides a rate limit's requests from batches that this replica takes from the store. Its methods take keys in their stored form. */
export class CreditPool {
  readonly limit: number;
  readonly windowMs: number;
  /** Whether a key beyond `keysMax` replaces the least recently used one, instead of failing. The store keeps the count. */
  evictsKeys = false;
  /** Whether notices and registrations arrive. Only this class changes it. */
  isWatching = false;
  private readonly coordinator: Coordinator;
  /** Null in a pool that follows another replica's window. */
  private readonly registry: WindowRegistry | null;
  private readonly subject: string;
  private readonly prefix: string;
  private readonly batchSize: number;
  private readonly keysMax: number;
  private readonly timeoutMs: number;
  /** Names this limiter in its keys: the ID of its first lease, which the cluster makes unique. */
  private taker = "";
  private startMs = 0;
  private buckets = new Map<string, Bucket>();
  /** What they take of the memory budget. */
  private bytes = 0;
  /** Buckets with waiting requests, in the order of their next transaction. */
  private readonly hungry = new Set<Bucket>();
  /** Those of them that have credits to return. */
  private readonly returning = new Set<Bucket>();
  /** Buckets whose refunds are returned when the timer fires. */
  private readonly refunded = new Set<Bucket>();
  private hasRefunds = false;
  /** Whether a key has been evicted in this window, so that a bucket may not know all of its used credits. */
  private hasEvicted = false;
  /** The position of the next eviction. A new iterator would pass all deleted entries again. */
  private oldest: Iterator<Bucket, undefined> | null = null;
  private waitingCount = 0;
  private isRefilling = false;
  /** An outage that no response has ended yet. During one, requests do not queue behind the next attempt. */
  private outage: { readonly error: ClientError; readonly responses: number } | null = null;
  private lease: { readonly id: bigint; readonly endMs: number; writes: number } | null = null;
  private registeredLease = 0n;
  private isStopped = false;
  private writeStartMs = 0;
  /** The timeout of the present write, and the stalls during the earlier ones. */
  private deadline: Deadline | null = null;
  private stalledMs = 0;
  private cancelExpiry: () => void = () => undefined;

  constructor(coordinator: Coordinator, settings: PoolSettings, registry: WindowRegistry | null) {
    this.registry = registry;
    this.coordinator = coordinator;
    this.prefix = settings.prefix;
    this.subject = settings.subject;
    this.limit = settings.limit;
    this.windowMs = settings.windowMs;
    this.batchSize = settings.batchSize;
    this.keysMax = settings.keysMax;
    this.timeoutMs = settings.timeoutMs;
  }

  consume(stored: string, cost: number): RateLimitResult | Promise<RateLimitResult> {
    const buckets = this.current();
    if (this.isFull) this.makeRoom(stored);
    const bucket = buckets.get(stored) ?? this.admit(stored);
    const decision = bucket.waiting.length === 0 ? this.decide(bucket, cost) : null;
    if (decision !== null && (decision.isAllowed || !this.mayHaveReturns(bucket))) return decision;
    const failure = this.isRefilling ? this.outageError() : null;
    if (failure !== null) throw failure;
    if (this.waitingCount >= waitingMax)
      throw busyError(`${this.subject} is busy: ${waitingMax} requests are waiting for the store`);
    this.coordinator.budget.take(requestBytes, `a request to ${this.subject}`);
    const result = Promise.withResolvers<RateLimitResult>();
    bucket.waiting.push({ cost, endMs: this.runningMs() + this.timeoutMs, result });
    this.waitingCount++;
    this.hungry.add(bucket);
    if (!this.isRefilling) void this.refillAll();
    return result.promise;
  }

  /** The rejection of a request, if this replica can tell from memory. */
  knownRejection(stored: string, cost: number): RateLimitResult | null {
    const bucket = this.current().get(stored);
    if (bucket === undefined || bucket.waiting.length > 0 || this.mayHaveReturns(bucket)) return null;
    const remaining = bucket.available + Math.max(0, this.limit - bucket.taken);
    return cost > remaining ? this.resultOf(false, remaining, bucket.startMs) : null;
  }

  async peek(stored: string): Promise<RateLimitResult> {
    const { caller } = this.coordinator;
    const buckets = this.current();
    const { startMs, limit } = this;
    const rejection = this.knownRejection(stored, 1);
    if (rejection !== null) return rejection;
    const prefix = this.prefix + counterPrefix(startMs, this.windowMs, stored);
    const registry = this.isWatching ? null : this.registry;
    const seenRevision = registry?.revision ?? 0;
    const options = { timeoutMs: this.timeoutMs };
    const [found, registered] = await Promise.all([
      range(caller, { prefix }, options),
      registry && range(caller, { prefix: registry.prefix }, options),
    ]).catch((error: unknown) => {
      throw explain(error, this.subject);
    });
    if (registered !== null) registry?.load(registered.keyValues, registered.revision, seenRevision);
    let [taken, takenHere] = [0, 0];
    for (const keyValue of found.keyValues) {
      const credits = this.readTaken(keyValue.text());
      taken += credits;
      if (keyValue.keyText() === prefix + this.taker) takenHere = credits;
    }
    const remaining = remainingOf(buckets.get(stored), { taken, takenHere, revision: found.revision }, limit);
    return this.resultOf(remaining > 0, remaining, startMs);
  }

  refund(stored: string, cost: number): void {
    if (this.current().size > 0 && this.hasEvicted && this.isFull) this.makeRoom(stored);
    const bucket = this.hasEvicted ? this.bucketOf(stored) : this.buckets.get(stored);
    if (bucket === undefined) return;
    const credits = Math.min(cost, bucket.used);
    if (this.hasEvicted && credits < cost) {
      bucket.owed += cost - credits;
      this.returnLater(bucket);
    } else if (credits === 0) return;
    bucket.used -= credits;
    bucket.available += credits;
    this.hasRefunds = true;
    if (this.batchSize === 1 || bucket.available > this.batchSize) return this.returnLater(bucket);
    if (this.refunded.size === 0) void this.returnRefunds();
    this.refunded.add(bucket);
  }

  async reset(stored: string): Promise<void> {
    const bucket = this.current().get(stored) ?? newBucket(stored, this.startMs);
    const seenRevision = bucket.revision;
    try {
      await this.withLease(bucket.startMs, 1, async (lease) => {
        const registryRevision = this.registry?.revision ?? 0;
        const { revision, results } = await beginTxn(this.coordinator.caller)
          .do(
            op.delete({ prefix: this.prefixOf(bucket) }),
            op.put(`${this.prefix}reset`, bucket.key, { lease }),
            ...(this.registry === null ? [] : [op.range({ prefix: this.registry.prefix })]),
          )
          .commit({ timeoutMs: this.timeoutMs });
        this.registry?.load(results[2]?.keyValues ?? [], revision, registryRevision);
        noteRestore(bucket, seenRevision, revision);
        this.forget(bucket.key, revision);
      });
    } catch (error) {
      throw explain(error, this.subject);
    }
  }

  private get isFull(): boolean {
    return (
      this.buckets.size >= this.keysMax || (this.evictsKeys && !this.coordinator.budget.hasRoom(spareBytes))
    );
  }

  /** A new key needs room for its first request too. Throws ClientError `busy`. */
  private admit(key: string): Bucket {
    const { budget } = this.coordinator;
    const bytes = bucketBytes(key) + requestBytes;
    budget.take(bytes, `another key of ${this.subject}`);
    budget.add(-bytes);
    return this.bucketOf(key);
  }

  private charge(bytes: number): void {
    this.bytes += bytes;
    this.coordinator.budget.add(bytes);
  }

  private makeRoom(key: string): void {
    const { buckets } = this;
    const known = buckets.get(key);
    if (!this.evictsKeys) {
      if (known !== undefined) return;
      const remedy = "raise keysMax, or shorten the window";
      const text = `${this.subject} is busy: it has seen ${this.keysMax} keys in this window`;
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
        if (bucket.available + bucket.excess > 0) this.returnLater(bucket);
      }
    }
  }

  private mayHaveReturns({ revision, returnedRevision }: Bucket): boolean {
    return returnedRevision > revision && this.outageError() === null;
  }

  private async returnRefunds(): Promise<void> {
    const { clock, caller } = this.coordinator;
    await pause(clock, refundKeptMs, caller.lifetime);
    for (const bucket of this.refunded) if (bucket.available > 0) this.returnLater(bucket);
    this.refunded.clear();
  }

  /** A bucket without waiting requests returns its unused credits in its next transaction. */
  private returnLater(bucket: Bucket): void {
    if (this.isStopped || this.coordinator.caller.lifetime.aborted) return;
    this.returning.add(bucket);
    this.hungry.add(bucket);
    if (!this.isRefilling) void this.refillAll();
  }

  /** The buckets of the current window. */
  private current(): Map<string, Bucket> {
    const nowMs = this.coordinator.wallMs();
    const startMs = nowMs - (nowMs % this.windowMs);
    if (startMs !== this.startMs) {
      this.startMs = startMs;
      this.dropBuckets();
    }
    return this.buckets;
  }

  private dropBuckets(): void {
    this.charge(-this.bytes);
    this.buckets = new Map();
    this.hasEvicted = false;
    this.oldest = null;
  }

  private bucketOf(key: string): Bucket {
    let bucket = this.current().get(key);
    if (bucket === undefined) {
      bucket = newBucket(key, this.startMs);
      this.buckets.set(key, bucket);
      this.charge(bucketBytes(key));
    }
    return bucket;
  }

  /** Returns null if only the store can decide. */
  private decide(bucket: Bucket, cost: number): RateLimitResult | null {
    const { limit } = this;
    const untaken = Math.max(0, limit - bucket.taken);
    const isAllowed = cost <= bucket.available;
    if (!isAllowed && cost <= bucket.available + untaken) return null;
    if (isAllowed) {
      bucket.available -= cost;
      bucket.used += cost;
    }
    return this.resultOf(isAllowed, bucket.available + untaken, bucket.startMs);
  }

  private resultOf(isAllowed: boolean, remaining: number, startMs: number): RateLimitResult {
    const resetAtMs = startMs + this.windowMs;
    const retryAfterMs = isAllowed ? 0 : Math.max(1, resetAtMs - this.coordinator.wallMs());
    return { isAllowed, limit: this.limit, remaining, resetAtMs, retryAfterMs };
  }

  private async refillAll(): Promise<void> {
    this.isRefilling = true;
    let deadline = this.nextDeadline();
    // Lets the requests of the same task join.
    await Promise.resolve();
    for (let writes = 0; this.hungry.size > 0; writes++) {
      if (writes > 0) deadline = this.nextDeadline();
      this.writeStartMs = this.coordinator.clock.now();
      const endMs = this.runningMs() + this.timeoutMs;
      // The requests of the first write are no older than it, and get its error.
      if (writes === 1) this.expireRequests();
      const buckets: Bucket[] = [];
      const keys = new Set<string>();
      for (const bucket of this.hungry) {
        if (buckets.length === bucketsPerTxnMax) break;
        // A transaction may write a key only once, and a clock that is set back gives a window a second bucket.
        if (keys.has(bucket.key)) continue;
        keys.add(bucket.key);
        buckets.push(bucket);
      }
      try {
        const startMs = Math.max(...buckets.map((bucket) => bucket.startMs));
        await this.withLease(startMs, buckets.length, (lease) => this.refill(buckets, deadline, lease));
        for (const bucket of buckets) {
          if (bucket.owed > 0) this.returning.add(bucket);
          settleOwed(bucket);
          this.serve(bucket);
        }
      } catch (cause) {
        const error = explain(cause, this.subject);
        if (error.code === "lease-not-found") for (const bucket of buckets) this.serve(bucket);
        else {
          if (deadline.leftMs() < -lateMs) this.extend(buckets, error);
          this.fail(buckets, endMs, error);
        }
      }
    }
    // Without a watch, no timer frees the keys whose requests have all failed.
    for (const { key, revision } of this.isWatching ? [] : this.buckets.values())
      if (revision === 0 && this.buckets.delete(key)) this.charge(-bucketBytes(key));
    this.endDeadline();
    this.cancelExpiry();
    this.isRefilling = false;
  }

  /** The time without the stalls of this process. Requests wait only during writes, whose deadlines notice those. */
  private runningMs(): number {
    return this.coordinator.clock.now() - this.stalledMs - (this.deadline?.stalledMs() ?? 0);
  }

  private nextDeadline(): Deadline {
    this.endDeadline();
    this.deadline = new Deadline(this.coordinator.clock, this.timeoutMs);
    return this.deadline;
  }

  private endDeadline(): void {
    this.stalledMs += this.deadline?.stalledMs() ?? 0;
    this.deadline?.cancel();
    this.deadline = null;
  }

  private async refill(buckets: readonly Bucket[], deadline: Deadline, lease: bigint): Promise<void> {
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
          : batchOf(bucket, this.limit, this.batchSize),
    }));
    const takes = plans.map(({ bucket, before, credits }) => {
      const prefix = this.prefixOf(bucket);
      const key = prefix + this.taker;
      const after = before + credits;
      // The comparison keeps a late copy of an earlier request from lowering the number.
      const isUnchanged = compare.modRevision(key).equals(bucket.ownRevision);
      const change =
        credits === 0 ? op.get(key) : after === 0 ? op.delete(key) : op.put(key, String(after), { lease });
      return beginTxn(caller)
        .if(before === 0 ? compare.missing(key) : isUnchanged)
        .do(change, op.range({ prefix }))
        .else(op.range({ prefix }))
        .nested();
    });
    const returned = plans.filter(({ credits }) => credits < 0).map(({ bucket }) => bucket);
    const registry = lease === this.registeredLease && this.isWatching ? null : this.registry;
    const registryRevision = registry?.revision ?? 0;
    const registration =
      registry === null ? [] : [registry.register(this.taker, lease), op.range({ prefix: registry.prefix })];
    // If a response is lost, the repetition finds the credits taken: they are stranded, and never used twice.
    const result = await beginTxn(caller)
      .do(...takes, ...this.noticeOf(returned, lease), ...registration)
      .commit({ timeoutMs: Math.max(1, deadline.leftMs()), repeatable: true });
    if (!result.succeeded) throw new ClientError("internal", "an unconditional transaction did not succeed");
    const registered = result.results.at(-1);
    if (registered !== undefined && "keyValues" in registered)
      registry?.load(registered.keyValues, result.revision, registryRevision);
    this.registeredLease = lease;
    for (const [index, { bucket, credits, seenRevision }] of plans.entries()) {
      noteRestore(bucket, seenRevision, result.revision);
      const take = result.results[index];
      if (take === undefined || !("succeeded" in take) || bucket.revision > result.revision) continue;
      bucket.revision = result.revision;
      const own = this.prefixOf(bucket) + this.taker;
      const { keyValues } = take.succeeded ? take.results[1] : take.results[0];
      const ownKey = keyValues.find((keyValue) => keyValue.keyText() === own);
      if (!take.succeeded) noteOwnKey(bucket, ownKey?.modRevision ?? 0);
      bucket.taken = 0;
      bucket.takenHere = 0;
      for (const keyValue of keyValues) {
        const taken = this.readTaken(keyValue.text());
        bucket.taken += taken;
        if (keyValue === ownKey) [bucket.takenHere, bucket.ownRevision] = [taken, keyValue.modRevision];
      }
      // A return whose comparison has failed may have happened earlier, so it is not repeated.
      bucket.excess = 0;
      if (!take.succeeded || credits <= 0) continue;
      const excess = Math.min(credits, Math.max(0, bucket.taken - this.limit));
      bucket.available += credits - excess;
      bucket.excess = excess;
      // An excess only hides credits that are returned, so it costs no write before there are any.
      if (excess > 0 && (this.hasRefunds || bucket.returnedRevision > 0)) this.returnLater(bucket);
    }
    history.noteWrite(`${this.prefix}reset`, result.revision);
    if (!this.isWatching) void this.watchNotices(result.revision + 1);
  }

  /** The write that reports returned credits to the other replicas, if there are any. */
  private noticeOf(returned: readonly Bucket[], lease: bigint | undefined) {
    if (returned.length === 0 || lease === undefined) return [];
    const notice = JSON.stringify({ version: 1, keys: returned.map(({ key }) => key) });
    return [op.put(`${this.prefix}returned`, notice, { lease })];
  }

  private giveUp(bucket: Bucket): number {
    this.returning.delete(bucket);
    return giveUp(bucket);
  }

  /** At the close, withdraws the registration and returns unused credits, the largest batches first. What fails is stranded, as after a crash. */
  private async returnCredits(): Promise<void> {
    const { caller, clock } = this.coordinator;
    this.isStopped = true;
    const endMs = clock.now() + releaseTimeoutMs;
    // The number of a bucket with waiting requests may be about to change.
    const unused = [...this.current().values()]
      .filter(
        ({ waiting, available, excess, used, takenHere }) =>
          waiting.length === 0 && available + excess > 0 && used < takenHere,
      )
      .toSorted((one, other) => other.available - one.available);
    const withdrawal = this.registry === null ? [] : [op.delete(this.registry.keyOf(this.taker))];
    while (unused.length + withdrawal.length > 0 && clock.now() < endMs) {
      const buckets = unused.splice(0, bucketsPerTxnMax);
      const returns = buckets.map((bucket) => {
        const key = this.prefixOf(bucket) + this.taker;
        const kept = Math.max(bucket.used, bucket.takenHere - bucket.available - bucket.excess);
        bucket.available = 0;
        return beginTxn(caller)
          .if(compare.value(key).equals(String(bucket.takenHere)))
          .do(kept === 0 ? op.delete(key) : op.put(key, String(kept), { keepLease: true }))
          .nested();
      });
      await beginTxn(caller)
        .do(...returns, ...this.noticeOf(buckets, this.lease?.id), ...withdrawal.splice(0))
        .commit({ timeoutMs: Math.max(1, endMs - clock.now()), repeatable: true })
        .catch(() => unused.splice(0));
    }
  }

  /** A value that another program has damaged counts as a used-up window. */
  private readTaken(text: string): number {
    return /^[1-9]\d{0,15}$/.test(text) ? Number(text) : this.limit;
  }

  /** Decides the waiting requests in order. Those of a window that has ended move to the current one. */
  private serve(previous: Bucket): void {
    const requests = previous.waiting;
    previous.waiting = [];
    this.hungry.delete(previous);
    if (this.returning.has(previous)) this.hungry.add(previous);
    const current = this.bucketOf(previous.key);
    const bucket = current.startMs === previous.startMs ? previous : current;
    const nowMs = this.runningMs();
    for (const request of requests) {
      // A request that got only a part of its cost is decided once that part is back in the store.
      const isShort = bucket.excess > 0 && bucket.available > 0 && bucket.available < request.cost;
      const decision = bucket.waiting.length === 0 && !isShort ? this.decide(bucket, request.cost) : null;
      if (decision === null && nowMs < request.endMs) {
        bucket.waiting.push(request);
        continue;
      }
      this.waitingCount--;
      this.coordinator.budget.add(-requestBytes);
      if (decision?.isAllowed === false && request.failure) request.result.reject(request.failure);
      else if (decision !== null) request.result.resolve(decision);
      else
        request.result.reject(busyError(`${this.subject} is busy: no decision within ${this.timeoutMs} ms`));
    }
    if (bucket.waiting.length > 0) this.hungry.add(bucket);
    // These credits were taken for requests that have failed meanwhile.
    else if (bucket.available >= this.batchSize) this.returnLater(bucket);
  }

  /** An error that is handled long after its deadline may be out of date, so its requests get their time once more. */
  private extend(buckets: readonly Bucket[], failure: ClientError): void {
    const endMs = this.runningMs() + this.timeoutMs;
    for (const { waiting } of buckets)
      for (const request of waiting) if (!request.failure) Object.assign(request, { endMs, failure });
  }

  /** Regularly fails the requests that have waited for `timeoutMs` behind other writes. */
  private expireRequests(): void {
    const { clock } = this.coordinator;
    this.cancelExpiry = clock.setTimer(() => {
      const nowMs = clock.now();
      const text = `no decision within ${this.timeoutMs} ms`;
      // A write that has only just begun says nothing about the cluster.
      const error =
        nowMs - this.writeStartMs < this.timeoutMs / 2 && this.outageError() === null
          ? busyError(`${this.subject} is busy: ${text}`)
          : explain(new ClientError("timeout", text, { outcome: "unknown" }), this.subject);
      this.reject(this.hungry, this.runningMs(), error);
      this.expireRequests();
    }, this.timeoutMs / expiryChecks);
  }

  /** Fails the requests that were part of a write. Later ones have time left, and get a write of their own. */
  private fail(buckets: readonly Bucket[], endMs: number, error: ClientError): void {
    const { caller } = this.coordinator;
    const { timeoutMs } = this;
    for (const bucket of buckets) this.returning.delete(bucket);
    this.reject(buckets, endMs, error);
    this.outage = null;
    if (error.code !== "no-quorum" || buckets.some(({ waiting }) => waiting[0]?.failure)) return;
    const outage = { error, responses: caller.leaderResponses };
    this.outage = outage;
    // A response to this read ends the outage. If neither it nor a write is pending, the error is out of date.
    get(caller, `${this.prefix}reset`, { timeoutMs }).catch(() => {
      if (this.outage === outage && !this.isRefilling) this.outage = null;
    });
  }

  private outageError(): ClientError | null {
    return this.outage?.responses === this.coordinator.caller.leaderResponses ? this.outage.error : null;
  }

  /** Rejects the requests whose time ends at `untilMs` or earlier. */
  private reject(buckets: Iterable<Bucket>, untilMs: number, error: ClientError): void {
    for (const bucket of buckets) {
      const ended = bucket.waiting.filter(({ endMs }) => endMs <= untilMs);
      bucket.waiting = bucket.waiting.filter(({ endMs }) => endMs > untilMs);
      this.waitingCount -= ended.length;
      this.coordinator.budget.add(-ended.length * requestBytes);
      for (const { cost, result, failure } of ended) {
        // A key that was used up stays so while the store does not respond.
        const decision = failure ? null : this.decide(bucket, cost);
        if (decision === null) result.reject(error);
        else result.resolve(decision);
      }
      if (bucket.waiting.length === 0 && !this.returning.has(bucket)) this.hungry.delete(bucket);
    }
  }

  private prefixOf({ startMs, key }: Bucket): string {
    return this.prefix + counterPrefix(startMs, this.windowMs, key);
  }

  /** Calls `write` with a lease that outlives the window. Short windows share one. */
  private async withLease(
    startMs: number,
    writes: number,
    write: (lease: bigint) => Promise<void>,
  ): Promise<void> {
    const { coordinator, timeoutMs } = this;
    const nowMs = coordinator.clock.now();
    // The leader's clock may run 5 % faster.
    const neededMs = 1.05 * Math.max(0, startMs + this.windowMs - coordinator.wallMs()) + clockSkewMsMax;
    if (
      this.lease === null ||
      this.lease.endMs < nowMs + neededMs ||
      this.lease.writes >= writesPerLeaseMax
    ) {
      const ttlSeconds = Math.ceil((neededMs + clockSkewMsMax) / 1_000);
      const id = await grantExpiringLease(coordinator.caller, ttlSeconds, { timeoutMs });
      this.taker ||= id.toString(16);
      this.lease = { id, endMs: nowMs + ttlSeconds * 1_000, writes: 0 };
    }
    const { lease } = this;
    lease.writes += writes;
    try {
      await write(lease.id);
    } catch (error) {
      const isUnused = leavesLeaseUnused(error) && (lease.writes -= writes) === 0;
      if (isUnused) void coordinator.leasePool.revokeLater(lease.id);
      if (this.lease === lease && (isUnused || toClientError(error).code === "lease-not-found"))
        this.lease = null;
      throw error;
    }
  }

  private async watchNotices(startRevision: number): Promise<void> {
    this.isWatching = true;
    const ended = new AbortController();
    void this.endWhenIdle(ended);
    try {
      onAbort(
        ended.signal,
        this.coordinator.shutdown.add("rest", { subject: this.subject, stop: () => this.returnCredits() }),
      );
      const options = {
        // No counter's key begins with a letter.
        prefix: `${this.prefix}re`,
        startRevision,
        onCompacted: "restart",
        signal: ended.signal,
      } as const;
      for await (const { kind, events } of new Watch(this.coordinator.watches, options)) {
        // A restore shows as a gap. The next transaction registers this limiter again, and reads the others.
        if (kind === "gap") this.registeredLease = 0n;
        for (const event of events) this.notice(event);
      }
    } catch {
      // The next transaction starts another watch. A missed notice only keeps a key limited until its window ends.
    }
    ended.abort();
    this.isWatching = false;
  }

  /** A limiter has no `close`, and a program may create one per tenant. The next transaction starts another watch. */
  private async endWhenIdle(watching: AbortController): Promise<void> {
    const { coordinator } = this;
    const leftMs = (): number => this.startMs + this.windowMs + idleMs - coordinator.wallMs();
    while (this.isRefilling || leftMs() > 0) {
      await pause(coordinator.clock, Math.min(idleCheckMsMax, Math.max(idleMs, leftMs())), watching.signal);
      if (watching.signal.aborted) return;
    }
    this.dropBuckets();
    watching.abort();
  }

  private notice({ type, keyValue }: WatchEvent): void {
    const name = keyValue.keyText().slice(this.prefix.length);
    if (name.startsWith("registered/")) this.registry?.note(keyValue);
    if (type === "delete") return;
    if (name === "reset") this.forget(keyValue.text(), keyValue.modRevision);
    if (name !== "returned") return;
    const { version, keys } = fieldsOf(keyValue);
    if (version !== 1 || !Array.isArray(keys)) return;
    for (const key of keys) {
      const bucket = this.buckets.get(String(key));
      if (bucket === undefined) continue;
      bucket.returnedRevision = keyValue.modRevision;
      if (bucket.excess > 0 && bucket.revision < keyValue.modRevision) this.returnLater(bucket);
    }
  }

  private forget(key: string, revision: number): void {
    const bucket = this.buckets.get(key);
    if (bucket !== undefined && bucket.revision < revision)
      Object.assign(bucket, { taken: 0, takenHere: 0, revision, available: 0, used: 0, owed: 0, excess: 0 });
  }
}
