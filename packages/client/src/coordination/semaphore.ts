/**
 * A fair, weighted semaphore.
 */

import { Cancellation, onAbort } from "../abort.ts";
import { checkFunction, checkInteger, checkOptions, checkSignal, type Rules } from "../arguments.ts";
import { canceledError } from "../calls/endpoint.ts";
import { ClientError, closedError } from "../client-error.ts";
import { range } from "../keys/kv.ts";
import { type QueueKey, watchAfterMs } from "../locks/queue-key.ts";
import type { Coordinator } from "./coordinator.ts";
import { busyError, explain, lostError } from "./errors.ts";
import { createHold, type Hold } from "./hold.ts";
import { readRequests, type SemaphoreRequest } from "./key-layout.ts";
import { runScoped, type Scope, type Taken } from "./scoped-work.ts";
import { callTimeoutMsMin, SemaphoreQueue } from "./semaphore-queue.ts";

/** Options of `semaphore`. */
export type SemaphoreOptions = {
  /**
   * The number of permits, for all replicas together. While replicas use different limits, the lowest limit among the holders
   * applies.
   */
  readonly limit: number;
  /**
   * How long permits stay taken after their replica has died. A running replica renews its permits for as long as it needs them.
   * Default: `coordination.ttlSeconds`, which is 10.
   */
  readonly ttlSeconds?: number;
};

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

const optionNames: Rules<SemaphoreOptions> = { limit: true, ttlSeconds: true };
const acquireOptionNames: Rules<AcquireOptions> = { weight: true, waitMs: true, signal: true };

/** How long a closing client waits for the work of `run` to end. */
const stopTimeoutMs = 5_000;

/**
 * A semaphore that grants requests in the order of their arrival, so that a heavy one is not starved by light ones. A
 * client with a long or overloaded queue takes turns with the others.
 */
export class Semaphore {
  /** The semaphore's name. */
  readonly name: string;
  /** The number of permits. */
  readonly limit: number;
  private readonly coordinator: Coordinator;
  private readonly subject: string;
  private readonly prefix: string;
  private readonly ttlSeconds: number;
  private readonly queue: SemaphoreQueue;

  /** Use `client.semaphore`. */
  constructor(coordinator: Coordinator, name: string, options: SemaphoreOptions, kind = "semaphore") {
    this.prefix = `${coordinator.keyOf("semaphore", name)}/`;
    this.limit = checkInteger("the option limit", options?.limit, 1);
    checkOptions("semaphore", options, optionNames);
    this.ttlSeconds = coordinator.ttlSeconds(options.ttlSeconds);
    this.name = name;
    this.coordinator = coordinator;
    this.subject = `${kind} "${name}"`;
    this.queue = coordinator.share(this.prefix, () => new SemaphoreQueue(coordinator, this.prefix));
  }

  /** Takes a permit for a mutex. @internal */
  static take(
    semaphore: Semaphore,
    options: AcquireOptions,
    scope: Scope | null,
    owner?: string,
  ): Promise<Taken<Permit>> {
    return semaphore.take(options, scope, owner);
  }

  /** @internal */
  static queueOf(semaphore: Semaphore): SemaphoreQueue {
    return semaphore.queue;
  }

  /**
   * Waits for permits, which you must release. Closing the client releases them too. Permits are not reentrant.
   * @throws {ClientError} `busy` after `waitMs`, or `no-quorum`, `canceled`, `closed` or `invalid`.
   */
  async acquire(options: AcquireOptions = {}): Promise<Permit> {
    return (await this.take(options, null)).permit;
  }

  /**
   * Runs `work` with permits, and releases them afterwards. Rejects with the error of `work`, or as `acquire` does. Rejects with
   * `lost` if the permits were lost before `work` ended, because another holder may have run at the same time. If `work` has
   * thrown too, its error is the `cause`.
   */
  async run<Result>(
    work: (permit: Permit) => Result | Promise<Result>,
    options: AcquireOptions = {},
  ): Promise<Result> {
    checkFunction("the work of a semaphore", work);
    return runScoped((scope) => this.take(options, scope), work);
  }

  /**
   * Lists the requests of all replicas, oldest first. Requests that still wait in this process's memory come last. Throws
   * ClientError `no-quorum`.
   */
  async requests(): Promise<readonly SemaphoreRequest[]> {
    const { caller, replica } = this.coordinator;
    try {
      const { keyValues } = await range(caller, { prefix: this.prefix }, {});
      const waiting = this.queue.local.placeless();
      return [
        ...readRequests(keyValues),
        ...waiting.map(({ weight }) => ({ replica, weight, fencingToken: 0, isHeld: false })),
      ];
    } catch (error) {
      throw explain(error, this.subject);
    }
  }

  private async take(options: AcquireOptions, work: Scope | null, owner?: string): Promise<Taken<Permit>> {
    checkOptions("acquire", options, acquireOptionNames);
    const { coordinator, queue, limit } = this;
    const weight = checkInteger("weight", options.weight ?? 1, 1, limit);
    const { waitMs = Number.POSITIVE_INFINITY, signal } = options;
    checkSignal(signal);
    if (waitMs !== Number.POSITIVE_INFINITY) checkInteger("waitMs", waitMs, 0);
    const canceled = new Cancellation();
    const acquired = Promise.withResolvers<Permit | null>();
    let isReleased = false;
    const remove = coordinator.add("rest", {
      async stop() {
        canceled.abort(closedError());
        const permit = await acquired.promise;
        if (permit !== null && work !== null)
          work.wasCutShort = !(await coordinator.settlesWithin(work.finished, stopTimeoutMs)) && !isReleased;
        await permit?.release();
      },
    });
    const forget = onAbort(signal, () => signal && canceled.abort(canceledError(signal, null)));
    try {
      const queueKey = await queue.local.acquire({
        recipe: queue.recipeFor({ weight, limit, ttlSeconds: this.ttlSeconds, owner }),
        weight,
        limit,
        waitMs,
        refusal: () => this.refusal(weight, waitMs),
        timeoutMs: Math.min(coordinator.caller.settings.requestTimeoutMs, Math.max(callTimeoutMsMin, waitMs)),
        cancellation: canceled,
        hasSignal: Boolean(signal),
      });
      const permit = this.permitOf(queueKey, weight, canceled, () => {
        isReleased = true;
        remove();
      });
      acquired.resolve(permit);
      queueKey.isVerified = work !== null;
      queueKey.isScoped = work !== null;
      return { permit, lateLoss: () => this.lateLoss(queueKey, work) };
    } catch (cause) {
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

  private lateLoss(queueKey: QueueKey, work: Scope | null): ClientError | null {
    if (queueKey.wasGone) return this.deletedError();
    if (work?.wasCutShort !== true) return null;
    const why = new Error(`its work ran for more than ${stopTimeoutMs} ms after the client began to close`);
    return lostError(`a permit of ${this.subject}`, why);
  }

  private deletedError(): ClientError {
    return lostError(`a permit of ${this.subject}`, new Error("its key was deleted"));
  }

  /** `closing` is aborted when the client closes. */
  private permitOf(queueKey: QueueKey, weight: number, closing: Cancellation, finish: () => void): Permit {
    const { key, createRevision, lease } = queueKey;
    const subject = `a permit of ${this.subject}`;
    const { hold, end } = createHold(subject, key, createRevision, lease);
    let releasing: Promise<void> | null = null;
    const release = (): Promise<void> => {
      end(new ClientError("closed", `${subject} was released`));
      releasing ??= queueKey.withdraw(false).then(finish);
      return releasing;
    };
    queueKey.whenOutdated((reason) => end(lostError(subject, reason)));
    queueKey.whenLost((reason) => {
      end(lease.signal.aborted ? lostError(subject, reason) : this.deletedError());
      void release();
    });
    const watchKey = (): void => void this.queue.watch(queueKey, hold.signal);
    onAbort(hold.signal, this.coordinator.clock.setTimer(watchKey, watchAfterMs));
    onAbort(closing.signal, () => end(closedError()));
    return { ...hold, weight, release, [Symbol.asyncDispose]: release };
  }
}
