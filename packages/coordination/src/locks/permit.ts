/**
 * The permits of one name, from the request to the release. A semaphore has one such name, and a mutex one or several.
 */

import { Cancellation, onAbort } from "@quorate/etcd-client/abort";
import { checkInteger, checkOptions, checkSignal, type Rules } from "@quorate/etcd-client/arguments";
import { canceledError } from "@quorate/etcd-client/endpoint";
import { type ClientError, closedError, releasedError } from "@quorate/etcd-client/error";
import { range } from "@quorate/etcd-client/kv";
import type { WaitQueue } from "@quorate/etcd-client/open-waits";
import type { QueueKey } from "@quorate/etcd-client/queue-key";
import type { Coordinator } from "../coordinator.ts";
import { busyError, explain, isBusy, lostError } from "../errors.ts";
import { createHold, type Hold } from "../hold.ts";
import { readRequests } from "../key-layout.ts";
import type { Scope, Taken } from "./scoped-work.ts";
import { callTimeoutMsMin, SemaphoreQueue } from "./semaphore-queue.ts";

/** Options of `acquire` and `run`. */
export type AcquireOptions = {
  /** The number of permits to take at once, up to `limit`. Default: 1. */
  readonly weight?: number;
  /** How long to wait for other holders before the call fails with `busy`. 0 tries once. Default: no limit. */
  readonly waitMs?: number;
  /** Cancels the wait with ClientError `canceled`. Default: none. */
  readonly signal?: AbortSignal;
};

/** Permits that this process holds. Disposing of them releases them. */
export type Permit = Hold &
  AsyncDisposable & {
    /** The number of permits that were taken. */
    readonly weight: number;
    /** Gives the permits back. Never rejects: without a quorum, the client repeats the release until it succeeds. */
    release(): Promise<void>;
  };

/** The checked settings of a {@link PermitSource}. */
export type PermitSettings = {
  readonly kind: "semaphore" | "mutex";
  readonly limit: number;
  readonly ttlSeconds: number;
};

const acquireOptionNames: Rules<AcquireOptions> = { weight: true, waitMs: true, signal: true };

/** Queues this client's requests for one name of a semaphore or a mutex, and grants their permits. */
export class PermitSource implements WaitQueue {
  /** The start of the name's keys. */
  readonly prefix: string;
  readonly subject: string;
  private readonly coordinator: Coordinator;
  private readonly kind: PermitSettings["kind"];
  private readonly limit: number;
  private readonly ttlSeconds: number;

  /** Throws ClientError `invalid`, `closed`. */
  constructor(coordinator: Coordinator, name: string, { kind, limit, ttlSeconds }: PermitSettings) {
    this.prefix = `${coordinator.keyOf("semaphore", name)}/`;
    this.subject = `${kind} "${name}"`;
    this.coordinator = coordinator;
    this.kind = kind;
    this.limit = limit;
    this.ttlSeconds = ttlSeconds;
  }

  /** The client's state of the name; undefined only while no task waits for it or holds it. */
  get queue(): SemaphoreQueue | undefined {
    return SemaphoreQueue.find(this.coordinator, this.prefix);
  }

  async hasWaiter(signal: AbortSignal): Promise<boolean> {
    const { keyValues } = await range(this.coordinator.caller, { prefix: this.prefix }, { signal });
    return readRequests(keyValues).some(({ isHeld }) => !isHeld);
  }

  /** Waits for permits. `scope` is null if the program releases them. Throws as `Semaphore.acquire` does. */
  async take(options: AcquireOptions, scope: Scope | null, owner?: string): Promise<Taken<Permit>> {
    checkOptions("acquire", options, acquireOptionNames);
    const { coordinator, kind, limit } = this;
    const weight = checkInteger("weight", options.weight ?? 1, 1, limit);
    const { waitMs = Number.POSITIVE_INFINITY, signal } = options;
    checkSignal(signal);
    if (waitMs !== Number.POSITIVE_INFINITY) checkInteger("waitMs", waitMs, 0);
    const canceled = new Cancellation();
    const acquired = Promise.withResolvers<Permit | null>();
    const released = Promise.withResolvers<void>();
    const { shutdown } = coordinator;
    const stop = async (): Promise<void> => {
      canceled.abort(closedError());
      const permit = await acquired.promise;
      if (permit === null || scope !== null) return;
      if (await shutdown.mayPassOn(released.promise, this.ttlSeconds)) await permit.release();
    };
    const removeTask = shutdown.add("permits", { subject: this.subject, stop });
    const wait = shutdown.waits.add(() => void stop(), signal, this);
    const remove = (): void => {
      removeTask();
      shutdown.waits.delete(wait);
    };
    const forget = onAbort(signal, () => signal && canceled.abort(canceledError(signal, null)));
    const metered = coordinator.meterOf()?.begin(kind);
    try {
      const queue = SemaphoreQueue.open(coordinator, this.prefix);
      const queueKey = await queue.local.acquire({
        recipe: queue.recipeFor({ kind, weight, limit, ttlSeconds: this.ttlSeconds, owner }),
        weight,
        limit,
        waitMs,
        refusal: () => this.refusal(weight, waitMs),
        timeoutMs: Math.min(coordinator.caller.settings.requestTimeoutMs, Math.max(callTimeoutMsMin, waitMs)),
        cancellation: canceled,
        hasSignal: Boolean(signal),
      });
      metered?.grant();
      const permit = this.permitOf(queueKey, weight, canceled, () => {
        metered?.end(queueKey.isLost);
        remove();
        released.resolve();
      });
      shutdown.waits.noteGrant(wait, permit.held);
      queue.watchSoon(queueKey, permit.signal);
      acquired.resolve(permit);
      queueKey.isVerified = scope !== null;
      queueKey.isScoped = scope !== null;
      return { permit, lateLoss: () => this.lateLoss(queueKey) };
    } catch (cause) {
      metered?.end(false);
      // An owner's call decides for itself whether it has failed.
      if (owner === undefined && isBusy(cause)) coordinator.meterOf()?.reject(kind);
      acquired.resolve(null);
      remove();
      throw canceled.reason ?? explain(cause, this.subject);
    } finally {
      forget();
    }
  }

  private refusal(weight: number, waitMs: number): ClientError {
    const permits = weight === 1 ? "a permit" : `${weight} permits`;
    return busyError(
      `${this.subject} is busy: ${permits} of ${this.limit} did not become free within ${waitMs} ms`,
    );
  }

  /** A signal that a close has aborted does not show a later loss. */
  private lateLoss({ wasGone, lostWith }: QueueKey): ClientError | null {
    if (wasGone) return this.deletedError();
    const loss = lostWith && lostError(`a permit of ${this.subject}`, lostWith);
    return loss?.code === "lost" ? loss : null;
  }

  private deletedError(): ClientError {
    return lostError(`a permit of ${this.subject}`, new Error("its key was deleted"));
  }

  /** `closing` is aborted when the client closes. */
  private permitOf(queueKey: QueueKey, weight: number, closing: Cancellation, finish: () => void): Permit {
    const { key, createRevision, lease } = queueKey;
    const subject = `a permit of ${this.subject}`;
    const { hold, end } = createHold(subject, key, createRevision, lease, null);
    const { signal, fencingToken, held, throwIfLost } = hold;
    let releasing: Promise<void> | null = null;
    const release = (): Promise<void> => {
      if (!signal.aborted) end(releasedError("closed", subject));
      releasing ??= queueKey.withdraw(false).then(finish);
      return releasing;
    };
    queueKey.whenOutdated((reason) => end(lostError(subject, reason)));
    queueKey.whenLost((reason) => {
      end(lease.signal.aborted ? lostError(subject, reason) : this.deletedError());
      void release();
    });
    const onClose = (): void => end(closedError());
    if (closing.reason === null) closing.listener = onClose;
    else onClose();
    return { signal, fencingToken, held, throwIfLost, weight, release, [Symbol.asyncDispose]: release };
  }
}
