/**
 * The calls and holds that have no end of their own: watches, streams, requests for locks, and locks. A close waits for work, and that
 * work may wait for one of these, so the close ends them. It must not take from a scheduled job what the job needs.
 *
 * A call is *a job's* if it is made in the job's asynchronous context, or with its signal. It is *stopped* if it is made by work whose
 * signal is aborted. Any other is *unknown*: a queue may have made it for a job. A queue can also run a job's call in the context of
 * stopped work. So while jobs run, nothing ends until a request for a lock has waited for `patienceMs`:
 *
 * | that request | what ends |
 * |---|---|
 * | is stopped, or its lock is held by work that awaits the close | the request |
 * | is a job's | all that is stopped, and the *obstacles*: unknown locks that somebody waits for, on any replica |
 * | is unknown | all that is stopped. After `doubtMs` the request too, if there is an obstacle: either may be a job's, and the holder has begun. |
 *
 * When the jobs have ended, all that is stopped ends at once, and the rest after `patienceMs`.
 */

import type { Compare } from "@quorate/etcd-api";
import { type Clock, pause } from "@quorate/foundation";
import { onAbort } from "../abort.ts";
import { closedError } from "../client-error.ts";
import { ShortLivedSet } from "../short-lived.ts";
import { type Callback, type Context, nestOf, patienceMs, type RunningWork } from "./running-work.ts";

/** The queue of a lock, a semaphore or an election. */
export type WaitQueue = {
  /** The start of its keys. */
  readonly prefix: string;
  /** Reads whether any key waits in it. Throws ClientError. */
  hasWaiter(signal: AbortSignal): Promise<boolean>;
};

/** One call. A request for a lock stays registered as its hold. */
export type OpenWait = {
  /** Ends a wait, or aborts the signal of a hold. */
  readonly end: () => void;
  readonly queue: WaitQueue | null;
  readonly signal: AbortSignal | undefined;
  caller: Context | undefined;
  /** Null until a request is granted. */
  held: Compare | null;
  /** Its time during the close, in whole checks, so that a stall of the process does not count. */
  ageMs: number;
  isEnded: boolean;
};

const checkEveryMs = 1_000;
const doubtMs = 15_000;

/** Tracks the waits that could block a close forever, and ends them without disturbing a scheduled job. */
export class OpenWaits {
  /** Only this class changes it. */
  haveJobsEnded = false;
  private readonly clock: Clock;
  private readonly work: RunningWork;
  private readonly waits = new ShortLivedSet<OpenWait>();

  constructor(clock: Clock, work: RunningWork) {
    this.clock = clock;
    this.work = work;
  }

  /** Registers a call of the current code. `signal` is the one that the program has passed. */
  add(end: () => void, signal?: AbortSignal, queue: WaitQueue | null = null): OpenWait {
    const wait = { end, queue, signal, caller: this.work.current, held: null, ageMs: 0, isEnded: false };
    this.waits.add(wait);
    return wait;
  }

  delete(wait: OpenWait): void {
    this.waits.delete(wait);
  }

  noteGrant(wait: OpenWait, held: Compare): void {
    wait.held = held;
    wait.ageMs = 0;
  }

  /** Notes that the current code waits for a call that other code may have made. */
  noteReader(wait: OpenWait): void {
    if (this.work.current?.callback) wait.caller = this.work.current;
  }

  /** Yields from a stream, whose signal follows `signal` and the close. If that makes it throw, throws ClientError `closed`. */
  async *stream<Item>(
    signal: AbortSignal | undefined,
    open: (signal: AbortSignal) => AsyncIterable<Item>,
  ): AsyncGenerator<Item, void, undefined> {
    const linked = this.link(signal);
    try {
      yield* open(linked.signal);
    } catch (error) {
      throw linked.wait.isEnded ? closedError() : error;
    } finally {
      linked.unlink();
    }
  }

  /** Like {@link stream}, for a call with one result. */
  async call<Result>(
    signal: AbortSignal | undefined,
    start: (signal: AbortSignal) => Promise<Result>,
  ): Promise<Result> {
    const linked = this.link(signal);
    try {
      return await start(linked.signal);
    } catch (error) {
      throw linked.wait.isEnded ? closedError() : error;
    } finally {
      linked.unlink();
    }
  }

  /** Call when the close begins. Ends waits until the signal is aborted. Never rejects. */
  async supervise(closed: AbortSignal): Promise<void> {
    for (; !closed.aborted; await pause(this.clock, checkEveryMs, closed)) {
      const overdue = [...this.waits].filter((wait) => (wait.ageMs += checkEveryMs) > patienceMs);
      if (this.haveJobsEnded) endAll(overdue.filter(this.isOf("stopped", "unknown")));
      else await this.unblockJobs(overdue, closed);
    }
  }

  /** Call when the jobs have ended, and the signals of all other work are aborted. */
  noteJobsEnded(): void {
    this.haveJobsEnded = true;
    this.endStopped();
    for (const wait of this.waits) wait.ageMs = 0;
  }

  private link(given: AbortSignal | undefined): { signal: AbortSignal; wait: OpenWait; unlink: () => void } {
    const ended = new AbortController();
    const wait = this.add(() => ended.abort(), given);
    const forget = onAbort(given, () => ended.abort(given?.reason));
    const unlink = (): void => {
      forget();
      this.delete(wait);
    };
    return { signal: ended.signal, wait, unlink };
  }

  /** A call that is newer than the latest check may be how its work stops. */
  private endStopped(): void {
    endAll([...this.waits].filter(({ ageMs }) => ageMs > 0).filter(this.isOf("stopped")));
  }

  private async unblockJobs(overdue: readonly OpenWait[], closed: AbortSignal): Promise<void> {
    const requests = overdue.filter(({ queue, held, isEnded }) => queue !== null && !held && !isEnded);
    if (requests.length === 0) return;
    const holds = overdue.filter(({ held }) => held !== null);
    const closers = this.work.closingCallbacks;
    const isKept = (hold: OpenWait): boolean =>
      closers.some((closer) => closer === hold.caller?.callback || isUnder(closer, hold));
    const keptNames = new Set(holds.filter(isKept).map(nameOf));
    endAll(requests.filter(this.isOf("stopped")));
    endAll(requests.filter((request) => keptNames.has(nameOf(request))));
    const blocked = requests.filter(({ isEnded }) => !isEnded);
    if (blocked.length === 0) return;
    this.endStopped();
    await this.removeObstacles(blocked, holds, closed);
  }

  private async removeObstacles(
    requests: readonly OpenWait[],
    holds: readonly OpenWait[],
    closed: AbortSignal,
  ): Promise<void> {
    const unknown = holds.filter(({ isEnded }) => !isEnded).filter(this.isOf("unknown"));
    // A lock that only jobs hold here will be released. If such a job is blocked, its own request shows that.
    const moving = new Set(
      [...this.waits]
        .filter(({ held }) => held !== null)
        .filter(this.isOf("job"))
        .map(nameOf),
    );
    for (const hold of unknown) moving.delete(nameOf(hold));
    const blocked = requests.filter((request) => !moving.has(nameOf(request)));
    const ofJobs = blocked.filter(this.isOf("job"));
    const doubtful = blocked.filter(this.isOf("unknown")).filter(({ ageMs }) => ageMs > doubtMs);
    if (ofJobs.length + doubtful.length === 0) return;
    const obstacles = await findContended(unknown, requests, closed);
    // Either may have moved on during the read.
    const mayBlock = (hold: OpenWait, request: OpenWait): boolean =>
      this.waits.has(hold) &&
      this.waits.has(request) &&
      request.held === null &&
      !nestOf(request.caller).some((outer) => isUnder(outer, hold));
    endAll(obstacles.filter((hold) => ofJobs.some((request) => mayBlock(hold, request))));
    const lasting = obstacles.filter(({ ageMs, isEnded }) => ageMs > doubtMs && !isEnded);
    endAll(doubtful.filter((request) => lasting.some((hold) => mayBlock(hold, request))));
  }

  private isOf(...origins: readonly ("job" | "stopped" | "unknown")[]): (wait: OpenWait) => boolean {
    const { jobSignals } = this.work;
    return ({ caller, signal }) => {
      const signals = nestOf(caller).map(({ hold }) => hold.signal);
      if ([signal, ...signals].some((each) => each && jobSignals.has(each))) return origins.includes("job");
      return origins.includes(signals.some(({ aborted }) => aborted) ? "stopped" : "unknown");
    };
  }
}

/** The holds that a request of this client, or a key in the store, waits for. */
async function findContended(
  holds: readonly OpenWait[],
  requests: readonly OpenWait[],
  closed: AbortSignal,
): Promise<OpenWait[]> {
  // A request in a crowded queue has no key.
  const isContended = new Map(requests.map((request) => [nameOf(request), true]));
  try {
    for (const { queue } of holds)
      if (queue !== null && !isContended.has(queue.prefix))
        isContended.set(queue.prefix, await queue.hasWaiter(closed));
  } catch {
    // The next check reads again.
  }
  return holds.filter((hold) => isContended.get(nameOf(hold)));
}

function isUnder(callback: Callback, { held }: OpenWait): boolean {
  return held !== null && [callback.hold.held].flat().includes(held);
}

function nameOf({ queue }: OpenWait): string | undefined {
  return queue?.prefix;
}

function endAll(waits: readonly OpenWait[]): void {
  for (const wait of waits) {
    if (wait.isEnded) continue;
    wait.isEnded = true;
    wait.end();
  }
}
