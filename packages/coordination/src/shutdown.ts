/**
 * How a client's holds end, and the order in which it closes.
 *
 * **A hold passes on only when its work has ended, or when its signal has been aborted for a whole TTL.** Until then it is renewed. A client
 * that is closed before that releases nothing, so the hold expires.
 *
 * | phase | has | is stopped |
 * |---|---|---|
 * | `jobs` | schedules, their handlers, machines' timers and effects, and the holders of shards | at once |
 * | `singletons` | singletons | at once |
 * | `permits` | permits, locks with work, and requests for them | at once |
 * | `work` | those that were requested while a scheduled job ran, and the callbacks under all of them | after `jobs` |
 * | `rest` | counters, rate limits, machines and the calls of shards, which all work may use | last |
 *
 * Meanwhile `work/open-waits.ts` ends what that work would wait for without end.
 */

import { onAbort } from "@quorate/etcd-client/abort";
import { checkInteger } from "@quorate/etcd-client/arguments";
import type { Caller } from "@quorate/etcd-client/caller";
import { ClientError, closedError } from "@quorate/etcd-client/error";
import { waitClock } from "@quorate/etcd-client/fake-timers";
import { OpenWaits } from "@quorate/etcd-client/open-waits";
import { patienceMs, RunningWork, type WorkOwner } from "@quorate/etcd-client/running-work";
import { ShortLivedSet } from "@quorate/etcd-client/short-lived";
import { aborted, pause } from "@quorate/foundation";

/** Background work, which ends before the client closes. `stop` never rejects. A close that waits for it logs the `subject`. */
export type Task = { readonly subject: string; stop(): Promise<void> };

type Phase = "jobs" | "singletons" | "permits" | "work" | "rest";

const tasksMax = 250_000;
const subjectsMax = 10;

/** Stops what a closing client has open, phase by phase, so that no hold passes on while its work runs. */
export class Shutdown {
  readonly work: RunningWork;
  readonly waits: OpenWaits;
  private readonly caller: Caller;
  private readonly onWaiting: (text: string) => void;
  private readonly tasks: Record<Phase, ShortLivedSet<Task>> = {
    ...{ jobs: new ShortLivedSet(), singletons: new ShortLivedSet(), permits: new ShortLivedSet() },
    ...{ work: new ShortLivedSet(), rest: new ShortLivedSet() },
  };
  private readonly phases = new Map<Phase, Promise<unknown>>();
  private readonly unstopped = new Set<Task>();

  /** `onWaiting` is called once, if a close takes long. */
  constructor(caller: Caller, onWaiting: (text: string) => void) {
    this.caller = caller;
    this.onWaiting = onWaiting;
    this.work = new RunningWork(caller.settings.clock, () => void this.stopPhase("work"));
    this.waits = new OpenWaits(caller.settings.clock, this.work);
  }

  get hasTasks(): boolean {
    return Object.values(this.tasks).some(({ size }) => size > 0);
  }

  get isClosing(): boolean {
    return this.phases.has("jobs");
  }

  /** Registers a task, and returns the function that removes it. Throws ClientError `closed`, `busy`. */
  add(wanted: Phase, task: Task): () => void {
    const { isClosing } = this;
    // A job may request a permit through a queue or a stream, so every request during a job counts as the job's.
    const phase = wanted === "permits" && (isClosing || this.work.hasJobs) ? "work" : wanted;
    const isNew = phase === "work" && isClosing && !this.work.hasJobs;
    if (isNew || this.phases.has(phase) || this.caller.lifetime.aborted) throw closedError();
    const tasks = this.tasks[phase];
    if (tasks.size >= tasksMax) {
      const remedy = "release permits, and stop what is no longer needed";
      throw new ClientError("busy", `this client has ${tasksMax} running primitives or permits`, { remedy });
    }
    tasks.add(task);
    return () => tasks.delete(task);
  }

  /** Stops all tasks. Never rejects. */
  async stopAll(): Promise<void> {
    const ended = new AbortController();
    const supervising = this.waits.supervise(ended.signal);
    const stopped = Promise.all([
      this.stopPhase("jobs").then(() => this.stopPhase("work")),
      this.stopPhase("singletons"),
      this.stopPhase("permits"),
    ]).then(() => this.stopPhase("rest"));
    const { clock } = this.caller.settings;
    const cancelReport = clock.setTimer(() => this.reportWait(), patienceMs);
    await this.settlesWithin(stopped, Number.POSITIVE_INFINITY);
    cancelReport();
    ended.abort();
    await supervising;
  }

  /**
   * Call when a hold's signal has been aborted. Resolves to true when the hold may pass on, and to false if the client has closed before.
   */
  async mayPassOn(workEnded: Promise<unknown>, ttlSeconds: number): Promise<boolean> {
    return (await this.settlesWithin(workEnded, ttlSeconds * 1_000)) || !this.caller.lifetime.aborted;
  }

  /** Whether the promise settles within the time, which may be infinite, and before the client is closed. */
  async settlesWithin(promise: Promise<unknown>, timeoutMs: number): Promise<boolean> {
    const over = new AbortController();
    let isSettled = false;
    const end = (): void => {
      isSettled = true;
      over.abort();
    };
    promise.then(end, end);
    const forget = onAbort(this.caller.lifetime, () => over.abort());
    const clock = waitClock(this.caller.settings.clock);
    await (Number.isFinite(timeoutMs) ? pause(clock, timeoutMs, over.signal) : aborted(over.signal));
    forget();
    return isSettled;
  }

  /** Like {@link settlesWithin}, for the work of `owner`. The time for which that work has awaited the client's close does not count. */
  async workEndsWithin(owner: WorkOwner, ended: Promise<unknown>, timeoutMs: number): Promise<boolean> {
    if (await this.settlesWithin(ended, timeoutMs)) return true;
    const delayMs = await this.work.delayOf(owner);
    return delayMs > 0 && this.settlesWithin(ended, Math.min(delayMs, timeoutMs));
  }

  private stopPhase(phase: Phase): Promise<unknown> {
    const known = this.phases.get(phase);
    if (known !== undefined) return known;
    // The listener of a signal may add a task.
    const { promise, resolve } = Promise.withResolvers<unknown>();
    this.phases.set(phase, promise);
    const stop = (task: Task): Promise<unknown> => {
      this.unstopped.add(task);
      return task.stop().then(() => this.unstopped.delete(task));
    };
    resolve(Promise.all([...this.tasks[phase]].map(stop)));
    if (phase === "work") this.waits.noteJobsEnded();
    return promise;
  }

  private reportWait(): void {
    const subjects = [...new Set([...this.unstopped].map(({ subject }) => subject))];
    if (subjects.length === 0) return;
    const more = subjects.length > subjectsMax ? ` and ${subjects.length - subjectsMax} more` : "";
    this.onWaiting(
      `close() is waiting for ${subjects.slice(0, subjectsMax).join(", ")}${more}. Let work stop when its signal is aborted, release permits, and give a job a stopTimeoutMs if it need not finish`,
    );
  }
}

/** Checks the option `stopTimeoutMs`, whose default is no limit. Throws ClientError `invalid`. */
export function checkStopTimeout(given: number | undefined): number {
  const timeoutMs = given ?? Number.POSITIVE_INFINITY;
  return timeoutMs === Number.POSITIVE_INFINITY ? timeoutMs : checkInteger("stopTimeoutMs", timeoutMs, 0);
}
