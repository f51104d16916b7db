/**
 * A fair, weighted semaphore.
 */

import { type OptionNames, warnOfUnknownOptions } from "@quorate/foundation/options";
import { checkFunction, checkInteger, checkSignal } from "../arguments.ts";
import { canceledError } from "../calls/endpoint.ts";
import { ClientError, closedError, toClientError } from "../client-error.ts";
import { op } from "../keys/operation.ts";
import { beginTxn, compare } from "../keys/txn.ts";
import type { Lease } from "../leases/lease.ts";
import { type Coordinator, onAbort, releaseTimeoutMs } from "./coordinator.ts";
import { busyError, explain, lostError } from "./errors.ts";
import { createHold, type Hold } from "./hold.ts";
import { SemaphoreQueue, type SemaphoreRequest } from "./semaphore-queue.ts";

/** Options of `semaphore`. */
export type SemaphoreOptions = {
  /** The number of permits. While replicas disagree, the lowest limit among the holders applies. */
  readonly limit: number;
  /** How long the permits of a replica that has died stay taken. Default: the client's `coordination.ttlSeconds`, 10. */
  readonly ttlSeconds?: number;
};

/** Options of `acquire` and `run`. */
export type AcquireOptions = {
  /** The number of permits to take at once; default 1. */
  readonly weight?: number;
  /** How long to wait for other holders before failing with `busy`; 0: not at all. Default: no limit. */
  readonly waitMs?: number;
  /** Cancels the wait with ClientError `canceled`. */
  readonly signal?: AbortSignal;
};

/** Permits that this process holds. Disposing of them releases them. */
export type Permit = Hold &
  AsyncDisposable & {
    readonly weight: number;
    /** Returns the permits. Never rejects: without a quorum they return when their TTL has passed. */
    release(): Promise<void>;
  };

const optionNames: OptionNames<SemaphoreOptions> = { limit: true, ttlSeconds: true };
const acquireOptionNames: OptionNames<AcquireOptions> = { weight: true, waitMs: true, signal: true };

/** How long a closing client waits for the work of `run` to end. */
const stopTimeoutMs = 5_000;
/** The minimum timeout for the requests that distinguish `busy` from `no-quorum`, however short the wait. */
const callTimeoutMsMin = 2_000;

/** The queues that have users, by client and prefix. */
const queues = new WeakMap<Coordinator, Map<string, SemaphoreQueue>>();

/** A semaphore that grants requests in the order of their arrival, so that a heavy one is not starved by light ones. */
export class Semaphore {
  readonly name: string;
  readonly limit: number;
  private readonly coordinator: Coordinator;
  private readonly subject: string;
  private readonly prefix: string;
  private readonly ttlSeconds: number;

  /** Use `client.semaphore`. */
  constructor(coordinator: Coordinator, name: string, options: SemaphoreOptions) {
    this.prefix = `${coordinator.keyOf("semaphore", name)}/`;
    this.limit = checkInteger("the option limit", options?.limit, 1);
    warnOfUnknownOptions("semaphore", options, optionNames);
    this.ttlSeconds = coordinator.ttlSeconds(options.ttlSeconds);
    this.name = name;
    this.coordinator = coordinator;
    this.subject = `semaphore "${name}"`;
  }

  /**
   * Waits for permits. Closing the client releases them.
   * @throws {ClientError} `busy` after `waitMs`, `no-quorum`, `canceled`, `closed`, `invalid`
   */
  acquire(options: AcquireOptions = {}): Promise<Permit> {
    return this.take(options, null);
  }

  /**
   * Runs `work` with permits, and releases them afterwards.
   * @throws the error of `work`; ClientError as `acquire` does, or `lost` if the permits were lost before `work` ended
   */
  async run<Result>(
    work: (permit: Permit) => Result | Promise<Result>,
    options: AcquireOptions = {},
  ): Promise<Result> {
    checkFunction("the work of a semaphore", work);
    const finished = Promise.withResolvers<void>();
    await using permit = await this.take(options, finished.promise);
    try {
      const result = await work(permit);
      try {
        permit.throwIfLost();
      } catch (error) {
        // After a close or an early release, no other holder has come in unexpectedly.
        if (toClientError(error).code === "lost") throw error;
      }
      return result;
    } finally {
      finished.resolve();
    }
  }

  /** Lists the holders and waiters of all replicas, oldest first. Throws ClientError `no-quorum`. */
  async requests(): Promise<readonly SemaphoreRequest[]> {
    const { queue, leave } = this.enter();
    try {
      await queue.mirror.sync(this.coordinator.caller.settings.requestTimeoutMs);
      return [...queue.requests()];
    } catch (error) {
      throw explain(error, this.subject);
    } finally {
      leave();
    }
  }

  private async take(options: AcquireOptions, work: Promise<void> | null): Promise<Permit> {
    warnOfUnknownOptions("acquire", options, acquireOptionNames);
    const { coordinator } = this;
    const weight = checkInteger("weight", options.weight ?? 1, 1, this.limit);
    const { waitMs = Number.POSITIVE_INFINITY, signal } = options;
    checkSignal(signal);
    if (waitMs !== Number.POSITIVE_INFINITY) checkInteger("waitMs", waitMs, 0);
    const canceled = new AbortController();
    const acquired = Promise.withResolvers<Permit | null>();
    const remove = coordinator.add("rest", {
      async stop() {
        canceled.abort(closedError());
        const permit = await acquired.promise;
        if (permit !== null && work !== null) await coordinator.settlesWithin(work, stopTimeoutMs);
        await permit?.release();
      },
    });
    const forget = onAbort(signal, () => signal && canceled.abort(canceledError(signal, null)));
    const { queue, leave } = this.enter();
    const finish = (): void => {
      remove();
      leave();
    };
    try {
      const wait = { weight, waitMs, endMs: coordinator.clock.now() + waitMs, signal: canceled.signal };
      let granted: Granted | null = null;
      while (granted === null) granted = await this.attempt(queue, wait);
      const permit = this.permitOf(queue, granted, wait, finish);
      acquired.resolve(permit);
      return permit;
    } catch (error) {
      acquired.resolve(null);
      finish();
      throw canceled.signal.aborted ? canceled.signal.reason : explain(error, this.subject);
    } finally {
      forget();
    }
  }

  /** Joins the queue and waits. Resolves to null if the queue position was lost, as after a pause of the process. */
  private async attempt(queue: SemaphoreQueue, wait: Wait): Promise<Granted | null> {
    const { caller, clock, leases, replica, history } = this.coordinator;
    const { weight, endMs, signal } = wait;
    signal.throwIfAborted();
    const timeoutMs = Math.min(
      caller.settings.requestTimeoutMs,
      Math.max(callTimeoutMsMin, endMs - clock.now()),
    );
    const lease = await leases.grant({ ttlSeconds: this.ttlSeconds, timeoutMs, signal });
    let granted: Granted | null = null;
    try {
      const key = `${this.prefix}${lease.id.toString(16)}`;
      const result = await beginTxn(caller)
        .if(compare.missing(key))
        .do(op.put(key, JSON.stringify({ replica, weight, limit: this.limit }), { lease }))
        .else(op.get(key))
        .commit({ repeatable: true, timeoutMs, signal });
      history.noteWrite(key, result.revision);
      const fencingToken = result.succeeded ? result.revision : (result.results[0]?.createRevision ?? 0);
      const request = { key, fencingToken, lease };
      if (await this.waitInQueue(queue, request, wait)) granted = request;
    } catch (error) {
      if (toClientError(error).code !== "lease-not-found") throw error;
    } finally {
      if (granted === null) await lease.revoke({ timeoutMs: releaseTimeoutMs }).catch(() => undefined);
    }
    return granted;
  }

  private async waitInQueue(
    queue: SemaphoreQueue,
    { key, fencingToken, lease }: Granted,
    wait: Wait,
  ): Promise<boolean> {
    const { mirror } = queue;
    const isGone = (): boolean => mirror.get(key)?.createRevision !== fencingToken;
    const isDecided = (): boolean =>
      mirror.revision >= fencingToken && (isGone() || queue.isGranted(fencingToken));
    const signal = AbortSignal.any([wait.signal, lease.signal]);
    const leftMs = Math.max(0, wait.endMs - this.coordinator.clock.now());
    await mirror.until(() => isDecided() || mirror.error?.code === "permission-denied", leftMs, signal);
    if (!isDecided() && !signal.aborted) await mirror.sync(callTimeoutMsMin, wait.signal);
    wait.signal.throwIfAborted();
    if (mirror.signal.aborted) throw closedError();
    if (isDecided() && !isGone() && lease.isHeld()) return true;
    if (this.coordinator.clock.now() < wait.endMs || !lease.isHeld()) return false;
    const permits = wait.weight === 1 ? "a permit" : `${wait.weight} permits`;
    throw busyError(
      `${this.subject} is busy: ${permits} of ${this.limit} did not become free within ${wait.waitMs} ms`,
    );
  }

  private permitOf(
    { mirror }: SemaphoreQueue,
    { key, fencingToken, lease }: Granted,
    wait: Wait,
    finish: () => void,
  ): Permit {
    const subject = `a permit of ${this.subject}`;
    const { hold, end } = createHold(subject, key, fencingToken, lease);
    let releasing: Promise<void> | null = null;
    const release = (): Promise<void> => {
      end(new ClientError("closed", `${subject} was released`));
      releasing ??= lease
        .revoke({ timeoutMs: releaseTimeoutMs })
        .catch(() => undefined)
        .then(finish);
      return releasing;
    };
    onAbort(wait.signal, () => end(closedError()));
    void mirror
      .until(() => mirror.get(key)?.createRevision !== fencingToken, Number.POSITIVE_INFINITY, hold.signal)
      .then(async (isGone) => {
        if (isGone) end(lostError(subject, new Error("its key was deleted")));
        if (isGone || !lease.isHeld()) await release();
      });
    return { ...hold, weight: wait.weight, release, [Symbol.asyncDispose]: release };
  }

  private enter(): { readonly queue: SemaphoreQueue; readonly leave: () => void } {
    const open = queues.get(this.coordinator) ?? new Map<string, SemaphoreQueue>();
    queues.set(this.coordinator, open);
    const queue = open.get(this.prefix) ?? new SemaphoreQueue(this.coordinator, this.prefix);
    open.set(this.prefix, queue);
    queue.users++;
    const leave = (): void => {
      if (--queue.users > 0) return;
      queue.mirror.close();
      open.delete(this.prefix);
    };
    return { queue, leave };
  }
}

/** One call of `acquire`. `signal` is aborted when it is canceled, and later when the client closes. */
type Wait = {
  readonly weight: number;
  readonly waitMs: number;
  readonly endMs: number;
  readonly signal: AbortSignal;
};

type Granted = { readonly key: string; readonly fencingToken: number; readonly lease: Lease };
