/**
 * The requests of a rate limit that wait for the store: their order, their timeouts and their errors.
 *
 * A request waits in its bucket, and only while writes are in flight. A stall of this process does not count against its time.
 */

import { ClientError } from "@quorate/etcd-client/error";
import { get } from "@quorate/etcd-client/kv";
import { Deadline } from "@quorate/foundation";
import type { Coordinator } from "../coordinator.ts";
import { busyError, explain } from "../errors.ts";
import { type Bucket, type RateLimitResult, requestBytes } from "./bucket.ts";
import type { PoolContext, PoolSettings } from "./pool-context.ts";
import type { RefillQueue } from "./refill-queue.ts";
import type { WindowBuckets } from "./window-buckets.ts";

/** How often per `timeoutMs` the waiting requests are checked. */
const expiryChecks = 40;
const waitingMax = 100_000;

/** Settles each waiting request once: with a decision after a write, with the write's error, or at its timeout. */
export class WaitingRequests {
  private readonly coordinator: Coordinator;
  private readonly settings: PoolSettings;
  private readonly buckets: WindowBuckets;
  private readonly queue: RefillQueue;
  private count = 0;
  /** An outage that no response has ended yet. During one, requests do not queue behind the next attempt. */
  private outage: { readonly error: ClientError; readonly responses: number } | null = null;
  /** The timeout of the present write. Null between two series of writes. */
  private deadline: Deadline | null = null;
  /** The stalls during the earlier writes. */
  private stalledMs = 0;
  private writeStartMs = 0;
  private cancelExpiry: () => void = () => undefined;

  constructor({ coordinator, settings }: PoolContext, buckets: WindowBuckets, queue: RefillQueue) {
    this.coordinator = coordinator;
    this.settings = settings;
    this.buckets = buckets;
    this.queue = queue;
  }

  /** True from the first {@link nextDeadline} until {@link endWrites}. */
  get isWriting(): boolean {
    return this.deadline !== null;
  }

  /** The error of the last write, if no response of a leader has arrived since. */
  outageError(): ClientError | null {
    return this.outage?.responses === this.coordinator.caller.leaderResponses ? this.outage.error : null;
  }

  /** Queues a request and its bucket. Throws ClientError `busy`, or the error of an outage. */
  add(bucket: Bucket, cost: number): Promise<RateLimitResult> {
    const { subject, timeoutMs } = this.settings;
    const failure = this.isWriting ? this.outageError() : null;
    if (failure !== null) throw failure;
    if (this.count >= waitingMax)
      throw busyError(`${subject} is busy: ${waitingMax} requests are waiting for the store`);
    this.coordinator.budget.take(requestBytes, `a request to ${subject}`);
    const result = Promise.withResolvers<RateLimitResult>();
    bucket.waiting.push({ cost, endMs: this.runningMs() + timeoutMs, result });
    this.count++;
    this.queue.add(bucket);
    return result.promise;
  }

  /** Starts the timeout of the next write. */
  nextDeadline(): Deadline {
    this.endDeadline();
    this.deadline = new Deadline(this.coordinator.clock, this.settings.timeoutMs);
    return this.deadline;
  }

  /** Call when a write begins. Returns the latest `endMs` of the requests that are part of it. */
  beginWrite(): number {
    this.writeStartMs = this.coordinator.clock.now();
    return this.runningMs() + this.settings.timeoutMs;
  }

  /** Call when no bucket is left in the queue. */
  endWrites(): void {
    this.endDeadline();
    this.cancelExpiry();
  }

  /** Decides the waiting requests in order. Those of a window that has ended move to the current one, whose bucket is then returned. */
  serve(previous: Bucket): Bucket {
    const requests = previous.waiting;
    previous.waiting = [];
    this.queue.finish(previous);
    const current = this.buckets.bucketOf(previous.key);
    const bucket = current.startMs === previous.startMs ? previous : current;
    const nowMs = this.runningMs();
    for (const request of requests) {
      // A request that got only a part of its cost is decided once that part is back in the store.
      const isShort = bucket.excess > 0 && bucket.available > 0 && bucket.available < request.cost;
      const decision =
        bucket.waiting.length === 0 && !isShort ? this.buckets.decide(bucket, request.cost) : null;
      if (decision === null && nowMs < request.endMs) {
        bucket.waiting.push(request);
        continue;
      }
      this.count--;
      this.coordinator.budget.add(-requestBytes);
      if (decision?.isAllowed === false && request.failure) request.result.reject(request.failure);
      else if (decision !== null) request.result.resolve(decision);
      else
        request.result.reject(
          busyError(`${this.settings.subject} is busy: no decision within ${this.settings.timeoutMs} ms`),
        );
    }
    if (bucket.waiting.length > 0) this.queue.add(bucket);
    return bucket;
  }

  /** An error that is handled long after its deadline may be out of date, so its requests get their time once more. */
  extend(buckets: readonly Bucket[], failure: ClientError): void {
    const endMs = this.runningMs() + this.settings.timeoutMs;
    for (const { waiting } of buckets)
      for (const request of waiting) if (!request.failure) Object.assign(request, { endMs, failure });
  }

  /** Fails the requests that were part of a write. Later ones have time left, and get a write of their own. */
  fail(buckets: readonly Bucket[], endMs: number, error: ClientError): void {
    const { caller } = this.coordinator;
    const { timeoutMs } = this.settings;
    this.reject(buckets, endMs, error);
    this.outage = null;
    if (error.code !== "no-quorum" || buckets.some(({ waiting }) => waiting[0]?.failure)) return;
    const outage = { error, responses: caller.leaderResponses };
    this.outage = outage;
    // A response to this read ends the outage. If neither it nor a write is pending, the error is out of date.
    get(caller, `${this.settings.prefix}reset`, { timeoutMs }).catch(() => {
      if (this.outage === outage && !this.isWriting) this.outage = null;
    });
  }

  /** Until {@link endWrites}, fails the requests that have waited for `timeoutMs` behind other writes. */
  expireRegularly(): void {
    const { clock } = this.coordinator;
    this.cancelExpiry = clock.setTimer(() => {
      const nowMs = clock.now();
      const text = `no decision within ${this.settings.timeoutMs} ms`;
      // A write that has only just begun says nothing about the cluster.
      const error =
        nowMs - this.writeStartMs < this.settings.timeoutMs / 2 && this.outageError() === null
          ? busyError(`${this.settings.subject} is busy: ${text}`)
          : explain(new ClientError("timeout", text, { outcome: "unknown" }), this.settings.subject);
      this.reject(this.queue.buckets, this.runningMs(), error);
      this.expireRegularly();
    }, this.settings.timeoutMs / expiryChecks);
  }

  /** Rejects the requests whose time ends at `untilMs` or earlier. */
  private reject(buckets: Iterable<Bucket>, untilMs: number, error: ClientError): void {
    for (const bucket of buckets) {
      const ended = bucket.waiting.filter(({ endMs }) => endMs <= untilMs);
      bucket.waiting = bucket.waiting.filter(({ endMs }) => endMs > untilMs);
      this.count -= ended.length;
      this.coordinator.budget.add(-ended.length * requestBytes);
      for (const { cost, result, failure } of ended) {
        // A key that was used up stays so while the store does not respond.
        const decision = failure ? null : this.buckets.decide(bucket, cost);
        if (decision === null) result.reject(error);
        else result.resolve(decision);
      }
      this.queue.removeIfIdle(bucket);
    }
  }

  /** The time without the stalls of this process. Requests wait only during writes, whose deadlines notice those. */
  private runningMs(): number {
    return this.coordinator.clock.now() - this.stalledMs - (this.deadline?.stalledMs() ?? 0);
  }

  private endDeadline(): void {
    this.stalledMs += this.deadline?.stalledMs() ?? 0;
    this.deadline?.cancel();
    this.deadline = null;
  }
}
