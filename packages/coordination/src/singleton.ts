/**
 * A task that runs on one replica at a time.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { checkFunction, checkInteger, checkOptions, type Rules, rule } from "@quorate/etcd-client/arguments";
import { retryDelayMs } from "@quorate/etcd-client/backoff";
import { leader } from "@quorate/etcd-client/election";
import { canceledError } from "@quorate/etcd-client/endpoint";
import { ClientError, closedError } from "@quorate/etcd-client/error";
import { waitClock } from "@quorate/etcd-client/fake-timers";
import { releaseTimeoutMs } from "@quorate/etcd-client/lease";
import { op } from "@quorate/etcd-client/operation";
import type { HeldPosition, QueuePosition } from "@quorate/etcd-client/position";
import { acquireFirstPosition } from "@quorate/etcd-client/queue";
import { bytesPerCharacter, placeBytes, taskBytes } from "@quorate/etcd-client/queue-charge";
import type { QueueKey } from "@quorate/etcd-client/queue-key";
import { patienceMs } from "@quorate/etcd-client/running-work";
import { beginTxn, compare } from "@quorate/etcd-client/txn";
import { emitWarning } from "@quorate/etcd-client/warning";
import { aborted, backoffMs, pause } from "@quorate/foundation";
import { beginTrace } from "@quorate/foundation/operation-trace";
import { type Coordinator, checkErrorListener, type ErrorListener } from "./coordinator.ts";
import { rejectDuplicate } from "./duplicate-name.ts";
import { explain, stoppedError } from "./errors.ts";
import { createHold, type Hold, isCausedByAbort } from "./hold.ts";
import { readReplica } from "./key-layout.ts";
import { checkStopTimeout } from "./shutdown.ts";

/** The work of a singleton. It must stop when the signal is aborted. */
export type SingletonTask = (hold: Hold) => unknown;

/** Options of `singleton`. */
export type SingletonOptions = {
  /**
   * How long the other replicas wait before they take over from a replica that has died. Default: `coordination.ttlSeconds`, which
   * is 10.
   */
  readonly ttlSeconds?: number;
  /**
   * How long this replica waits after its task has thrown, before it competes again. The wait doubles with each failure in a row, up
   * to 30 s. Default: 500.
   */
  readonly restartDelayMs?: number;
  /**
   * How long `stop()` and `close()` wait for the task to end. If it runs longer, another replica takes over only after the TTL. Default:
   * no limit.
   */
  readonly stopTimeoutMs?: number;
  /**
   * Receives the task's errors, and ClientErrors such as `lost` and `no-quorum`. Default: the client's `onEvent`, or else a process
   * warning.
   */
  readonly onError?: ErrorListener;
};

/** The result of `holder`. */
export type SingletonHolder = {
  /** The holder's `coordination.replica`. */
  readonly replica: string;
  /** The token that the holder's task receives. */
  readonly fencingToken: number;
};

const optionNames: Rules<SingletonOptions> = {
  ttlSeconds: true,
  restartDelayMs: true,
  stopTimeoutMs: true,
  onError: true,
};

/** A task that has run for this long starts again with the shortest delay. */
const restartDelayMsMax = 30_000;

/**
 * This replica's candidacy for a task. Replicas take over in the order in which they joined the queue. A task that
 * returns keeps its replica the holder and is not called again until the role comes back. A task that throws gives up the role.
 */
export class Singleton implements AsyncDisposable {
  /** The singleton's name. */
  readonly name: string;
  private readonly coordinator: Coordinator;
  private readonly subject: string;
  private readonly key: string;
  private readonly task: SingletonTask;
  private readonly settings: Required<Omit<SingletonOptions, "onError">>;
  private readonly onError: ErrorListener | undefined;
  private readonly stopping = new AbortController();
  /** Resolves when the role is handed over, or the task has exceeded `stopTimeoutMs`. */
  private readonly stopped = Promise.withResolvers<void>();
  private position: QueuePosition | null = null;
  /** This replica's latest key in the queue. */
  private candidate: QueueKey | null = null;
  /** The later call with this name that has stopped this one. */
  private replacement: Singleton | null = null;
  /** Resolves when the tasks that this one replaces have ended; null if there are none. */
  private replacedTasks: Promise<unknown> | null = null;
  /** The latest call of the task, which can outlast a stop. */
  private taskEnded: Promise<unknown> = Promise.resolve();
  /** Resolves when neither this task nor one that it replaces runs, or ever will. */
  private readonly ended: Promise<unknown>;

  /** Use `client.singleton`. */
  constructor(coordinator: Coordinator, name: string, task: SingletonTask, options: SingletonOptions) {
    checkOptions("singleton", options, optionNames);
    this.key = coordinator.keyOf("singleton", name);
    checkFunction("the task of a singleton", task);
    this.name = name;
    this.coordinator = coordinator;
    this.subject = `singleton "${name}"`;
    this.task = task;
    this.settings = {
      ttlSeconds: coordinator.ttlSeconds(options.ttlSeconds),
      restartDelayMs: checkInteger("restartDelayMs", options.restartDelayMs ?? 500, 1),
      stopTimeoutMs: checkStopTimeout(options.stopTimeoutMs),
    };
    this.onError = checkErrorListener(options.onError);
    const { shutdown, budget } = coordinator;
    const bytes = taskBytes + placeBytes + bytesPerCharacter * this.key.length;
    const remove = shutdown.add("singletons", { subject: this.subject, stop: () => this.end() });
    const latest = coordinator.share("singletons", () => new Map<string, Singleton>());
    const earlier = latest.get(name);
    const isReplacing = earlier?.stopping.signal.aborted === false;
    try {
      if (isReplacing) rejectDuplicate(this.subject);
      budget.take(bytes, this.subject);
    } catch (error) {
      remove();
      throw error;
    }
    const leave = (): void => {
      remove();
      budget.add(-bytes);
    };
    this.replacedTasks = isReplacing ? earlier.ended : (earlier?.replacedTasks ?? null);
    latest.set(name, this);
    this.ended = this.run()
      .finally(leave)
      .finally(this.stopped.resolve)
      .then(() => Promise.all([this.replacedTasks, this.taskEnded]))
      .then(() => latest.get(name) === this && latest.delete(name));
    // Last, because a listener of the earlier task's signal may declare the name again.
    if (isReplacing) earlier.replaceBy(this);
  }

  /** Whether this replica is the holder now. The value stays correct after a pause of the process. */
  get isActive(): boolean {
    return this.position?.isHeld() ?? false;
  }

  /**
   * Resolves to the replica that holds the singleton, and waits while nobody does. If this replica has just won the role, `isActive`
   * is true by then. A replica that has died or lost contact remains the holder until its TTL ends. To limit the wait, pass a
   * `signal`, such as `AbortSignal.timeout()`.
   * @throws {ClientError} `no-quorum`, `canceled` when the signal is aborted, or `closed` after a stop.
   */
  async holder(options: { readonly signal?: AbortSignal | undefined } = {}): Promise<SingletonHolder> {
    checkOptions("holder", options, { signal: rule.signal });
    const { clock, random, caller } = this.coordinator;
    const ended = new AbortController();
    const stops = [
      onAbort(options.signal, () => ended.abort(canceledError(options.signal ?? null, null))),
      onAbort(this.stopping.signal, () => ended.abort(stoppedError(this.subject))),
      onAbort(caller.lifetime, () => ended.abort(closedError())),
    ];
    try {
      // This replica is a candidate, so the role is rarely vacant for long, and a watch would cost more than it saves.
      for (let attempts = 1; ; attempts++) {
        ended.signal.throwIfAborted();
        const holder = this.ownRole() ?? (await this.readHolder(ended.signal));
        if (holder !== null) return holder;
        await pause(clock, retryDelayMs(attempts, random), ended.signal);
      }
    } catch (cause) {
      if (this.replacement !== null) return await this.replacement.holder(options);
      throw explain(ended.signal.aborted ? ended.signal.reason : cause, this.subject);
    } finally {
      for (const stop of stops) stop();
    }
  }

  /**
   * Aborts the task's signal, waits for the task to end, and hands over to the next replica. If the task itself awaits this call,
   * the call resolves at once. The handover then follows when the task has ended. Never rejects.
   */
  stop(): Promise<void> {
    this.replacement = null;
    return this.coordinator.shutdown.work.waitUnlessAwaited(this.end(), this);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  private ownRole(): SingletonHolder | null {
    const { position, coordinator } = this;
    return position?.isHeld() ? { replica: coordinator.replica, fencingToken: position.fencingToken } : null;
  }

  /** Resolves to null if the queue is empty, or if this replica is first and does not know it yet. */
  private async readHolder(signal: AbortSignal): Promise<SingletonHolder | null> {
    const first = await leader(this.coordinator, this.key, { signal });
    const { candidate } = this;
    // `serve` makes a key scoped when it starts the task.
    const isStarting = candidate?.lease.id === first?.lease && candidate?.isScoped === false;
    const own = this.ownRole();
    if (own !== null || first === null || isStarting) return own;
    return { replica: readReplica(first), fencingToken: first.createRevision };
  }

  private replaceBy(later: Singleton): void {
    emitWarning(
      `${this.subject} is already declared on this client; the later task replaces the earlier one`,
      {
        code: "QUORATE_DUPLICATE_SINGLETON",
      },
    );
    this.replacement = later;
    void this.end();
  }

  /** Waits outside the queue, because the role of a task that exceeds `stopTimeoutMs` passes on while the task runs. */
  private async awaitReplaced(tasks: Promise<unknown>, signal: AbortSignal): Promise<void> {
    const over = Promise.race([tasks.then(() => (this.replacedTasks = null)), aborted(signal)]);
    if ((await this.coordinator.shutdown.settlesWithin(over, patienceMs)) || signal.aborted) return;
    const problem = `${this.subject} cannot start its new task, because the earlier task on this client still runs`;
    const remedy = "make the task stop when its signal is aborted, and restart the process";
    this.report(new ClientError("busy", problem, { remedy }));
    await over;
  }

  private end(): Promise<void> {
    this.stopping.abort();
    return this.stopped.promise;
  }

  private async run(): Promise<void> {
    const { clock, random, caller } = this.coordinator;
    const signal = AbortSignal.any([this.stopping.signal, caller.lifetime]);
    if (this.replacedTasks !== null) await this.awaitReplaced(this.replacedTasks, signal);
    let taskFailures = 0;
    while (!signal.aborted) {
      const position = await this.acquire(signal);
      if (position === null) return;
      const startMs = clock.now();
      const hasFailed = await this.serve(position, signal);
      if (!hasFailed || clock.now() - startMs > restartDelayMsMax) taskFailures = 0;
      if (!hasFailed) continue;
      const firstMs = this.settings.restartDelayMs;
      const delayMs = backoffMs(++taskFailures, { firstMs, maxMs: Math.max(firstMs, restartDelayMsMax) });
      await pause(waitClock(clock, 0), delayMs * (1 + random() / 4), signal);
    }
  }

  /** Resolves to null when stopped. */
  private async acquire(signal: AbortSignal): Promise<HeldPosition | null> {
    const { coordinator } = this;
    let reported = "";
    for (let failures = 1; !signal.aborted; failures++) {
      try {
        const { ttlSeconds } = this.settings;
        const value = JSON.stringify({ replica: coordinator.replica, requestedAt: coordinator.wallMs() });
        const onKey = (key: QueueKey): void => void (this.candidate = key);
        return await acquireFirstPosition(coordinator, this.key, value, { ttlSeconds, signal }, onKey);
      } catch (cause) {
        const error = explain(cause, this.subject);
        // A replica that only loses its queue position has lost nothing that its program knew of.
        if (!signal.aborted && error.code !== "lease-lost" && error.code !== reported) {
          reported = error.code;
          this.report(error);
        }
        await pause(coordinator.clock, retryDelayMs(failures, coordinator.random), signal);
      }
    }
    return null;
  }

  /** Runs the task until the role ends, and releases the role. Resolves to whether the task failed. */
  private async serve({ position, queueKey, leave }: HeldPosition, stopped: AbortSignal): Promise<boolean> {
    const { key, fencingToken, lease } = position;
    const { hold, end } = createHold(this.subject, key, fencingToken, lease, position.signal);
    const forget = onAbort(stopped, () => end(stoppedError(this.subject)));
    let hasFailed = false;
    this.position = position;
    queueKey.isScoped = true;
    if (queueKey.queueLength > 1) this.recordTakeover(queueKey);
    const call = (): unknown => position.isHeld() && !hold.signal.aborted && this.task(hold);
    const { work } = this.coordinator.shutdown;
    const traced = beginTrace("run", { kind: "singleton", name: this.name }, () =>
      work.call("task", this, hold, call),
    );
    const finished = traced.result.catch((error: unknown) => {
      if (hold.signal.aborted && isCausedByAbort(error, hold.signal)) return;
      hasFailed = true;
      traced.end({ error });
      end(new ClientError("closed", `${this.subject} has failed`, { cause: error }));
      this.report(error);
    });
    this.taskEnded = finished;
    void finished.then(() => {
      const error = hold.signal.reason as ClientError | undefined;
      traced.end(error?.code === "lost" ? { error } : null);
    });
    await aborted(hold.signal);
    this.position = null;
    forget();
    if ((hold.signal.reason as ClientError).code === "lost") this.report(hold.signal.reason);
    if (await this.awaitEnd(finished, stopped))
      await leave({ timeoutMs: releaseTimeoutMs }).catch(() => undefined);
    return hasFailed;
  }

  /** A candidate can wait for days, so its request says little about its hold. After a failure, the key keeps the time of the request. */
  private recordTakeover({ key, createRevision, lease }: QueueKey): void {
    const { caller, replica } = this.coordinator;
    beginTxn(caller)
      .if(compare.createRevision(key).equals(createRevision))
      .do(op.put(key, JSON.stringify({ replica, grantedAt: this.coordinator.wallMs() }), { lease }))
      .commit({ repeatable: true })
      .catch(() => undefined);
  }

  /** One process never runs the task twice at once, so only a stop gives up waiting for it. Resolves to whether to hand over. */
  private async awaitEnd(finished: Promise<unknown>, stopped: AbortSignal): Promise<boolean> {
    const { shutdown, caller } = this.coordinator;
    const stop = Promise.withResolvers<void>();
    const forget = onAbort(stopped, () => stop.resolve());
    await Promise.race([finished, stop.promise]);
    forget();
    const { stopTimeoutMs, ttlSeconds } = this.settings;
    if (await shutdown.workEndsWithin(this, finished, stopTimeoutMs)) return true;
    if (caller.lifetime.aborted) return false;
    const remedy = "make the task stop when its signal is aborted, or raise stopTimeoutMs";
    this.report(
      new ClientError("timeout", `${this.subject} still runs ${stopTimeoutMs} ms after its stop`, { remedy }),
    );
    this.stopped.resolve();
    return shutdown.mayPassOn(finished, ttlSeconds);
  }

  private report(error: unknown): void {
    this.coordinator.report(this.subject, error, this.onError);
  }
}
