/**
 * Lets a job await its own stop, which would otherwise wait for the job.
 *
 * V8's asynchronous stack trace of a function lists the functions that await it. Each job is called by a function with a
 * unique name, which a stop looks for in its own trace. Unlike AsyncLocalStorage, this costs other promises nothing. The trace
 * ends at a promise that is awaited twice; the stop then waits for its timeout.
 */

import { type Clock, pause } from "@quorate/foundation";

const checkEveryMsMax = 200;
const othersPollMs = 20;
let jobCount = 0;

/** A schedule or a singleton. */
export type JobOwner = { stop(): Promise<void> };

/** The jobs and singleton tasks of one client that have not returned. */
export class RunningJobs {
  private readonly clock: Clock;
  /** The schedule or singleton of each job, by the name of its calling function. */
  private readonly owners = new Map<string, JobOwner>();
  /** The owners of jobs that have awaited the client's close, and how long the other jobs made them wait. */
  private readonly closers = new Map<JobOwner, Promise<number>>();
  /** The jobs of those owners that a close does not wait for: they await it too, or have used up their time to stop. */
  private readonly excused = new Set<string>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Calls a job of `owner` at once. */
  call(owner: JobOwner, job: () => unknown): Promise<unknown> {
    const { owners } = this;
    const name = `quorateJob${++jobCount}`;
    const caller = async (): Promise<unknown> => {
      owners.set(name, owner);
      try {
        return await job();
      } finally {
        owners.delete(name);
      }
    };
    return Object.defineProperty(caller, "name", { value: name })();
  }

  /** Resolves to the milliseconds that a job of `owner` has spent waiting for other jobs, which extend its time to stop. */
  async delayOf(owner: JobOwner): Promise<number> {
    if (this.closers.has(owner))
      for (const [name, its] of this.owners) if (its === owner) this.excused.add(name);
    return this.closers.get(owner) ?? 0;
  }

  /**
   * Resolves when `stopped` does, or earlier if a job awaits the result: at once for a job of `owner`, and without an `owner` when the
   * other schedules and singletons have stopped.
   */
  async waitUnlessAwaited(stopped: Promise<void>, owner?: JobOwner): Promise<void> {
    const settled = new AbortController();
    const end = (): void => settled.abort();
    stopped.then(end, end);
    const isOwn = (name: string): boolean =>
      this.owners.has(name) && (owner === undefined || this.owners.get(name) === owner);
    const active = new Set(this.owners.values());
    // The job may await the result later than it has called.
    for (let delayMs = 1; this.owners.size > 0; delayMs = Math.min(checkEveryMsMax, 2 * delayMs)) {
      await pause(this.clock, delayMs, settled.signal);
      if (settled.signal.aborted) break;
      const name = callerNames().find(isOwn) ?? "";
      const caller = this.owners.get(name);
      if (caller === undefined) continue;
      if (owner !== undefined) return;
      this.excused.add(name);
      active.delete(caller);
      if (!this.closers.has(caller)) this.closers.set(caller, this.waitForOthers(caller, active));
      await this.closers.get(caller);
      return;
    }
    await stopped;
  }

  /** Jobs that await the close too are not waited for. Resolves to the duration in milliseconds. */
  private async waitForOthers(caller: JobOwner, others: Set<JobOwner>): Promise<number> {
    const startMs = this.clock.now();
    for (const other of others) void other.stop().then(() => others.delete(other));
    const { closers, owners, excused } = this;
    const isBusy = (): boolean =>
      [...others].some((other) => !closers.has(other)) ||
      [...owners].some(([name, owner]) => (owner === caller || closers.has(owner)) && !excused.has(name));
    while (isBusy()) await pause(this.clock, othersPollMs);
    return this.clock.now() - startMs;
  }
}

/** The names of the functions that have called or await the current one. */
function callerNames(): string[] {
  const saved = (["stackTraceLimit", "prepareStackTrace"] as const).map(
    (name) => [name, Reflect.get(Error, name) as unknown] as const,
  );
  // Unlike an assignment, this does not throw if the intrinsics are frozen.
  Reflect.set(Error, "stackTraceLimit", Number.POSITIVE_INFINITY);
  Reflect.set(Error, "prepareStackTrace", undefined);
  const { stack = "" } = new Error("trace");
  for (const [name, value] of saved) Reflect.set(Error, name, value);
  return stack.match(/quorateJob\d+/g) ?? [];
}
