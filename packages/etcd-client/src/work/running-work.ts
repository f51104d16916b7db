/**
 * The callbacks that run under a client's holds. It lets one of them await a stop, which would otherwise wait for that callback.
 *
 * The asynchronous context shows which callback has made a call, but not whether it awaits the result. V8's asynchronous stack trace
 * of a function lists the functions that await it. Each callback is called by a function with a unique name, which a stop looks for
 * in its own trace. The trace ends at a promise that is awaited twice.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import type { Compare } from "@quorate/etcd-api";
import { backoffMs, type Clock, pause } from "@quorate/foundation";
import { ShortLivedMap } from "../short-lived.ts";

/** After this time a close reports what it waits for, and no longer waits for the callback that has called it. */
export const patienceMs = 5_000;

const checkEveryMsMax = 200;
const othersPollMs = 20;

/** A function whose name is in the trace of whatever its work awaits. It runs one callback at a time. */
type NamedCaller = <Result>(work: () => Result | Promise<Result>, onEnd: () => void) => Promise<Result>;

/** Naming a function costs more than a short callback, so some are kept for the next ones. */
const idleCallers: { readonly name: string; readonly call: NamedCaller }[] = [];
const idleCallersMax = 256;
let callerCount = 0;

function createCaller(): (typeof idleCallers)[number] {
  const call: NamedCaller = async (work, onEnd) => {
    try {
      return await work();
    } finally {
      onEnd();
      if (idleCallers.length < idleCallersMax) idleCallers.push(caller);
    }
  };
  const caller = { name: `quorateWork${++callerCount}`, call };
  Object.defineProperty(call, "name", { value: caller.name });
  return caller;
}

/** A schedule, a singleton, a key of shards, or one call of `run` or `withLock`. A stop of its `parent` stops it too. */
export type WorkOwner = { stop(): Promise<void>; readonly parent?: WorkOwner };

/** A scheduled job, a singleton's task, or the work under a permit or a lock. */
export type WorkKind = "job" | "task" | "scoped";

/** What a callback runs under. */
export type WorkHold = { readonly signal: AbortSignal; readonly held: Compare | readonly Compare[] };

/** One call of the program's function. */
export type Callback = {
  readonly kind: WorkKind;
  readonly owner: WorkOwner;
  readonly hold: WorkHold;
  /** The callback that has requested the hold of scoped work. */
  readonly outer: Context | undefined;
  /** Whether a callback that awaits the close goes on without it: it awaits the close too, or has used up its time to stop. */
  isExcused: boolean;
};

/** Timers and sockets keep the context in which they began, so it lets go of a callback that has ended. */
export type Context = { callback: Callback | null };

/** The running callback of a context, and those that it is nested in. */
export function nestOf(context: Context | undefined): Callback[] {
  const nest: Callback[] = [];
  for (let each = context?.callback; each; each = each.outer?.callback) nest.push(each);
  return nest;
}

/** Tracks the callbacks that run under holds, so that a stop waits for all except those that await it. */
export class RunningWork {
  /** The owners whose stop calls the program's code, such as a disposal. They count even while none of their callbacks runs. */
  readonly standing = new Set<WorkOwner>();
  private readonly clock: Clock;
  /** By the name of the calling function. */
  private readonly callbacks = new ShortLivedMap<string, Callback>();
  private readonly contexts = new AsyncLocalStorage<Context>();
  private jobCount = 0;
  /** The owners of callbacks that have awaited the client's close, and how long the others made them wait. */
  private readonly closers = new Map<WorkOwner, Promise<number>>();
  private readonly onJobsEnded: () => void;

  /** `onJobsEnded` is called, perhaps repeatedly, when the only jobs left are those that await the close. */
  constructor(clock: Clock, onJobsEnded: () => void) {
    this.clock = clock;
    this.onJobsEnded = onJobsEnded;
  }

  get isEmpty(): boolean {
    return this.callbacks.size === 0;
  }

  /** Whether a scheduled job runs. */
  get hasJobs(): boolean {
    return this.jobCount > 0;
  }

  /** The context of the current code, if a callback has started that code. */
  get current(): Context | undefined {
    return this.contexts.getStore();
  }

  /** The signals of the running jobs that are not aborted. */
  get jobSignals(): Set<AbortSignal> {
    const jobs = this.callbacks.values().filter(({ kind, hold }) => kind === "job" && !hold.signal.aborted);
    return new Set(jobs.map(({ hold }) => hold.signal));
  }

  /** The callbacks that await the client's close. */
  get closingCallbacks(): Callback[] {
    return this.callbacks.values().filter(({ owner, isExcused }) => isExcused && this.closers.has(owner));
  }

  /** Calls the work at once. It counts as running until it returns, or until `givenUp` resolves. */
  call<Result>(
    kind: WorkKind,
    owner: WorkOwner,
    hold: WorkHold,
    work: () => Result | Promise<Result>,
    givenUp?: Promise<unknown>,
  ): Promise<Result> {
    const { name, call } = idleCallers.pop() ?? createCaller();
    const callback = {
      kind,
      owner,
      hold,
      outer: kind === "scoped" ? this.current : undefined,
      isExcused: false,
    };
    const context: Context = { callback };
    const forget = (): void => {
      // The second time, the name may be another callback's.
      if (context.callback === null) return;
      context.callback = null;
      this.callbacks.delete(name);
      if (kind === "job") this.jobCount--;
    };
    this.callbacks.set(name, callback);
    if (kind === "job") this.jobCount++;
    void givenUp?.then(forget);
    return call(() => this.contexts.run(context, work), forget);
  }

  /** Resolves to the milliseconds that a job of `owner` has spent waiting for other work, which extend its time to stop. */
  async delayOf(owner: WorkOwner): Promise<number> {
    // A callback of `owner` may turn out to await the close only later.
    for (const each of this.callbacks.values()) each.isExcused ||= each.owner === owner;
    return this.closers.get(owner) ?? 0;
  }

  /**
   * Resolves when `stopped` does, or earlier if a callback awaits the result: at once for a callback of `owner`, and without an `owner`
   * when all other work has stopped.
   */
  async waitUnlessAwaited(stopped: Promise<void>, owner?: WorkOwner): Promise<void> {
    const settled = new AbortController();
    const end = (): void => settled.abort();
    stopped.then(end, end);
    const ownCallers = (): Callback[] =>
      this.callers().filter(
        (each) => owner === undefined || each.owner === owner || each.owner.parent === owner,
      );
    const [startMs, direct] = [this.clock.now(), this.isEmpty ? [] : ownCallers()];
    const others = new Map(this.callbacks.values().map((each) => [each.owner, each.kind]));
    // A callback may await the result later than it has called, or in a way that no trace shows.
    for (let checks = 1; !this.isEmpty; checks++) {
      await pause(this.clock, backoffMs(checks, { firstMs: 1, maxMs: checkEveryMsMax }), settled.signal);
      if (settled.signal.aborted) break;
      const awaiting = ownCallers();
      if (awaiting.length === 0 && this.clock.now() - startMs >= patienceMs)
        awaiting.push(...this.callbacks.values().filter((each) => direct.includes(each)));
      if (awaiting.length === 0) continue;
      if (owner !== undefined) return;
      for (const each of awaiting) each.isExcused = true;
      const waited = Promise.withResolvers<number>();
      for (const each of awaiting)
        if (!this.closers.has(each.owner)) this.closers.set(each.owner, waited.promise);
      waited.resolve(this.waitForOthers(others));
      await waited.promise;
      return;
    }
    await stopped;
  }

  /** Callbacks that await the close too are not waited for. Resolves to the duration in milliseconds. */
  private async waitForOthers(known: ReadonlyMap<WorkOwner, WorkKind>): Promise<number> {
    const { clock, closers } = this;
    const startMs = clock.now();
    const seen = new Set<WorkOwner>();
    const stopping = new Map<WorkOwner, WorkKind>();
    const follow = (owner: WorkOwner, kind: WorkKind): void => {
      if (seen.has(owner) || closers.has(owner)) return;
      seen.add(owner);
      stopping.set(owner, kind);
      void owner.stop().then(() => stopping.delete(owner));
    };
    for (const [owner, kind] of known) follow(owner, kind);
    for (const owner of this.standing) follow(owner, "job");
    for (; ; await pause(clock, othersPollMs)) {
      const callbacks = this.callbacks.values();
      for (const { owner, kind } of callbacks) follow(owner, kind);
      const busy = [
        ...[...stopping].flatMap(([owner, kind]) => (closers.has(owner) ? [] : kind)),
        ...callbacks.flatMap(({ owner, kind, isExcused }) => (closers.has(owner) && !isExcused ? kind : [])),
      ];
      if (!busy.includes("job")) this.onJobsEnded();
      if (busy.length === 0) return clock.now() - startMs;
    }
  }

  /** The running callbacks that have called or await the current function. */
  private callers(): Callback[] {
    const saved = (["stackTraceLimit", "prepareStackTrace"] as const).map(
      (name) => [name, Reflect.get(Error, name) as unknown] as const,
    );
    // Unlike an assignment, this does not throw if the intrinsics are frozen.
    Reflect.set(Error, "stackTraceLimit", Number.POSITIVE_INFINITY);
    Reflect.set(Error, "prepareStackTrace", undefined);
    const { stack = "" } = new Error("trace");
    for (const [name, value] of saved) Reflect.set(Error, name, value);
    return (stack.match(/quorateWork\d+/g) ?? []).flatMap((name) => this.callbacks.get(name) ?? []);
  }
}
