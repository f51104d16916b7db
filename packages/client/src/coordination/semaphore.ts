/**
 * A fair, weighted semaphore.
 */

import { Cancellation, onAbort } from "../abort.ts";
import { checkFunction, checkInteger, checkOptions, checkSignal, type Rules } from "../arguments.ts";
import { canceledError } from "../calls/endpoint.ts";
import { ClientError, closedError, toClientError } from "../client-error.ts";
import type { KeyValue } from "../keys/key-value.ts";
import { range } from "../keys/kv.ts";
import { op } from "../keys/operation.ts";
import { toBytes } from "../keys/selection.ts";
import { beginTxn, compare } from "../keys/txn.ts";
import type { LocalRequest, Turn } from "../locks/local-queue.ts";
import { QueueKey, watchAfterMs } from "../locks/queue-key.ts";
import type { Coordinator } from "./coordinator.ts";
import { busyError, explain, lostError } from "./errors.ts";
import { createHold, type Hold } from "./hold.ts";
import { hasRoom, readRequests, type SemaphoreRequest } from "./key-layout.ts";
import { SemaphoreQueue } from "./semaphore-queue.ts";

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
    /** Returns the permits. Never rejects: without a quorum the client repeats the release until it succeeds. */
    release(): Promise<void>;
  };

const optionNames: Rules<SemaphoreOptions> = { limit: true, ttlSeconds: true };
const acquireOptionNames: Rules<AcquireOptions> = { weight: true, waitMs: true, signal: true };

/** How long a closing client waits for the work of `run` to end. */
const stopTimeoutMs = 5_000;
/** The minimum timeout for the requests that distinguish `busy` from `no-quorum`, however short the wait. */
const callTimeoutMsMin = 2_000;

/** While a client has more keys in the queue, it follows a mirror instead of reading all keys with each put. */
const keysWithoutMirrorMax = 16;

/**
 * A semaphore that grants requests in order, so that a heavy one is not starved by light ones. A client asks the store
 * for at most `limit` permits at a time, so replicas take turns however many tasks each has.
 */
export class Semaphore {
  readonly name: string;
  readonly limit: number;
  private readonly coordinator: Coordinator;
  private readonly subject: string;
  private readonly prefix: string;
  private readonly ttlSeconds: number;
  private readonly queue: SemaphoreQueue;

  /** Use `client.semaphore`. */
  constructor(coordinator: Coordinator, name: string, options: SemaphoreOptions) {
    this.prefix = `${coordinator.keyOf("semaphore", name)}/`;
    this.limit = checkInteger("the option limit", options?.limit, 1);
    checkOptions("semaphore", options, optionNames);
    this.ttlSeconds = coordinator.ttlSeconds(options.ttlSeconds);
    this.name = name;
    this.coordinator = coordinator;
    this.subject = `semaphore "${name}"`;
    this.queue = coordinator.share(this.prefix, () => new SemaphoreQueue(coordinator, this.prefix));
  }

  /**
   * Waits for permits. Closing the client releases them.
   * @throws {ClientError} `busy` after `waitMs`, `no-quorum`, `canceled`, `closed`, `invalid`
   */
  async acquire(options: AcquireOptions = {}): Promise<Permit> {
    return (await this.take(options, null)).permit;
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
    const { permit, queueKey } = await this.take(options, finished.promise);
    let result: Result;
    try {
      result = await work(permit);
      try {
        permit.throwIfLost();
      } catch (error) {
        // After a close or an early release, no other holder has come in unexpectedly.
        if (toClientError(error).code === "lost") throw error;
      }
    } finally {
      finished.resolve();
      await permit.release();
    }
    if (queueKey.wasGone) throw this.deletedError();
    return result;
  }

  /**
   * Lists the requests of all replicas in the store, oldest first, and then those that wait in this client. Throws
   * ClientError `no-quorum`.
   */
  async requests(): Promise<readonly SemaphoreRequest[]> {
    const { caller, replica } = this.coordinator;
    try {
      const { keyValues } = await range(caller, { prefix: this.prefix }, {});
      const waiting = this.queue.local.waiting();
      return [
        ...readRequests(keyValues),
        ...waiting.map(({ weight }) => ({ replica, weight, fencingToken: 0, isHeld: false })),
      ];
    } catch (error) {
      throw explain(error, this.subject);
    }
  }

  private async take(
    options: AcquireOptions,
    work: Promise<void> | null,
  ): Promise<{ permit: Permit; queueKey: QueueKey }> {
    checkOptions("acquire", options, acquireOptionNames);
    const { coordinator, queue, limit } = this;
    const weight = checkInteger("weight", options.weight ?? 1, 1, limit);
    const { waitMs = Number.POSITIVE_INFINITY, signal } = options;
    checkSignal(signal);
    if (waitMs !== Number.POSITIVE_INFINITY) checkInteger("waitMs", waitMs, 0);
    const canceled = new Cancellation();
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
    const wait: Wait = {
      weight,
      limit,
      waitMs,
      endMs: coordinator.clock.now() + waitMs,
      timeoutMs: Math.min(coordinator.caller.settings.requestTimeoutMs, Math.max(callTimeoutMsMin, waitMs)),
      cancellation: canceled,
      refusal: () => {
        const permits = weight === 1 ? "a permit" : `${weight} permits`;
        return busyError(
          `${this.subject} is busy: ${permits} of ${limit} did not become free within ${waitMs} ms`,
        );
      },
    };
    let turn: Turn | null = null;
    const finish = (): void => {
      remove();
      if (turn !== null) queue.keys--;
      turn?.leave();
      queue.leave();
    };
    queue.enter();
    try {
      turn = await queue.local.enter(wait);
      queue.keys++;
      let granted: QueueKey | null = null;
      while (granted === null) granted = await this.attempt(turn, wait);
      const permit = this.permitOf(granted, turn, wait, finish);
      acquired.resolve(permit);
      return { permit, queueKey: granted };
    } catch (cause) {
      const error = explain(cause, this.subject);
      if (error.code !== "busy") turn?.fail(error);
      acquired.resolve(null);
      finish();
      throw canceled.reason ?? error;
    } finally {
      forget();
    }
  }

  /** Joins the store's queue and waits. Resolves to null if the queue position was lost, as after a pause of the process. */
  private async attempt(turn: Turn, wait: Wait): Promise<QueueKey | null> {
    const { caller, clock, sharedLeases } = this.coordinator;
    const { signal } = wait.cancellation;
    signal.throwIfAborted();
    const timeoutMs = Math.min(wait.timeoutMs, Math.max(callTimeoutMsMin, wait.endMs - clock.now()));
    const use = await sharedLeases.use(this.ttlSeconds, { timeoutMs, signal });
    const name = `${this.prefix}${use.lease.id.toString(16)}-${this.coordinator.nextNumber()}`;
    const queueKey = new QueueKey(caller, use, toBytes(name));
    try {
      const isGranted = await this.enqueue(queueKey, turn, wait, timeoutMs);
      this.coordinator.history.noteWrite(name, queueKey.createRevision);
      this.queue.roomAt = isGranted === true ? queueKey.createRevision : 0;
      if (isGranted === false && wait.waitMs === 0) throw wait.refusal();
      turn.setSettled(true);
      if ((isGranted === true || (await this.waitInQueue(queueKey, wait))) && use.lease.isHeld()) {
        signal.throwIfAborted();
        return queueKey;
      }
    } catch (error) {
      if (toClientError(error).code !== "lease-not-found") {
        turn.setSettled(false);
        // A close would end the clean-up.
        await queueKey.withdraw(toClientError(wait.cancellation.reason ?? error).code !== "closed");
        throw error;
      }
      use.retire();
    }
    await this.withdraw(queueKey, turn);
    return null;
  }

  /**
   * Puts the key. Resolves to whether the request is granted, or to null if the mirror must tell. A try that would not
   * fit throws `busy` without a key, which would turn other tries away.
   */
  private async enqueue(
    queueKey: QueueKey,
    turn: Turn,
    wait: Wait,
    timeoutMs: number,
  ): Promise<boolean | null> {
    const { coordinator, queue, prefix, limit } = this;
    const { key, lease } = queueKey;
    const { weight } = wait;
    const { signal } = wait.cancellation;
    const checkRoom = (keyValues: Iterable<KeyValue>): void => {
      if (hasRoom(keyValues, weight, limit)) return;
      queue.roomAt = 0;
      turn.refuse();
      throw wait.refusal();
    };
    const isLong = queue.keys > keysWithoutMirrorMax;
    if (isLong && wait.waitMs === 0) {
      await queue.mirror.sync(timeoutMs, signal);
      checkRoom(queue.mirror.values());
    }
    const read = op.range(isLong ? { key } : { prefix });
    const value = JSON.stringify({ replica: coordinator.replica, weight, limit });
    const txn = beginTxn(coordinator.caller)
      .if(compare.missing(key))
      .do(read, op.put(key, value, { lease }))
      .else(read);
    const hadRoom = compare.createRevision({ prefix }).lessThan(queue.roomAt + 1);
    for (let next = !isLong && wait.waitMs === 0 ? txn.if(hadRoom) : txn; ; next = txn) {
      const result = await next.commit(queueKey.putOptions({ timeoutMs, signal }));
      const { keyValues } = result.results[0];
      const own = keyValues.find((keyValue) => Buffer.compare(keyValue.key, key) === 0);
      queueKey.createRevision = result.succeeded ? result.revision : (own?.createRevision ?? 0);
      const older = keyValues.filter(({ createRevision }) => createRevision < queueKey.createRevision);
      if (queueKey.createRevision > 0) return isLong ? null : hasRoom(older, weight, limit);
      checkRoom(keyValues);
    }
  }

  private async waitInQueue(queueKey: QueueKey, wait: Wait): Promise<boolean> {
    const { key, createRevision, lease } = queueKey;
    const { queue, coordinator } = this;
    const { mirror } = queue;
    const isGone = (): boolean => mirror.get(key)?.createRevision !== createRevision;
    const isDecided = (): boolean =>
      mirror.revision >= createRevision && (isGone() || queue.isGranted(createRevision));
    const ended = new AbortController();
    const { signal } = ended;
    const stops = [wait.cancellation.signal, lease.signal].map((source) =>
      onAbort(source, () => ended.abort()),
    );
    queueKey.onGone = () => ended.abort();
    const leftMs = Math.max(0, wait.endMs - coordinator.clock.now());
    await mirror.until(() => isDecided() || mirror.error?.code === "permission-denied", leftMs, signal);
    for (const stop of stops) stop();
    if (!isDecided() && !signal.aborted) await mirror.sync(callTimeoutMsMin, wait.cancellation.signal);
    wait.cancellation.signal.throwIfAborted();
    if (mirror.signal.aborted) throw closedError();
    if (isDecided() && !isGone()) return true;
    if (coordinator.clock.now() < wait.endMs || !lease.isHeld()) return false;
    throw wait.refusal();
  }

  private withdraw(queueKey: QueueKey, turn: Turn): Promise<void> {
    turn.setSettled(false);
    return queueKey.withdraw(false);
  }

  private deletedError(): ClientError {
    return lostError(`a permit of ${this.subject}`, new Error("its key was deleted"));
  }

  private permitOf(queueKey: QueueKey, turn: Turn, wait: Wait, finish: () => void): Permit {
    const { key, createRevision, lease } = queueKey;
    const subject = `a permit of ${this.subject}`;
    const { hold, end } = createHold(subject, key, createRevision, lease);
    let releasing: Promise<void> | null = null;
    const release = (): Promise<void> => {
      end(new ClientError("closed", `${subject} was released`));
      releasing ??= this.withdraw(queueKey, turn).then(finish);
      return releasing;
    };
    queueKey.onGone = () => {
      end(this.deletedError());
      void release();
    };
    const watchKey = async (): Promise<void> => {
      const { mirror } = this.queue;
      await mirror.until(() => mirror.revision >= createRevision, Number.POSITIVE_INFINITY, hold.signal);
      const isGone = (): boolean => mirror.get(key)?.createRevision !== createRevision;
      if (await mirror.until(isGone, Number.POSITIVE_INFINITY, hold.signal)) queueKey.onGone();
    };
    const cancelTimer = this.coordinator.clock.setTimer(() => void watchKey(), watchAfterMs);
    onAbort(hold.signal, () => {
      cancelTimer();
      if (lease.signal.aborted) void release();
    });
    onAbort(wait.cancellation.signal, () => end(closedError()));
    return { ...hold, weight: wait.weight, release, [Symbol.asyncDispose]: release };
  }
}

/** One call of `acquire`. `cancellation` is aborted when it is canceled, and later when the client closes. */
type Wait = LocalRequest & { readonly endMs: number };
