/**
 * Lets a job await its own stop, which would otherwise wait for the job.
 *
 * V8's asynchronous stack trace of a function lists the functions that await it. Each job is called by a function with a
 * unique name, which a stop looks for in its own trace. Unlike AsyncLocalStorage, this costs other promises nothing. The trace
 * ends at a promise that is awaited twice; the stop then waits for its timeout.
 */

import { type Clock, pause } from "@quorate/foundation";

const checkEveryMsMax = 200;
let jobCount = 0;

/** The jobs and singleton tasks of one client that have not returned. */
export class RunningJobs {
  private readonly clock: Clock;
  /** The schedule or singleton of each job, by the name of its calling function. */
  private readonly owners = new Map<string, object>();

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Calls a job of `owner` at once. */
  call(owner: object, job: () => unknown): Promise<unknown> {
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

  /** Resolves when `stopped` does, or as soon as a job awaits the result. With an `owner`, only its jobs count. */
  async waitUnlessAwaited(stopped: Promise<void>, owner?: object): Promise<void> {
    const settled = new AbortController();
    const end = (): void => settled.abort();
    stopped.then(end, end);
    const isOwn = (name: string): boolean =>
      this.owners.has(name) && (owner === undefined || this.owners.get(name) === owner);
    // The job may await the result later than it has called.
    for (let delayMs = 1; this.owners.size > 0; delayMs = Math.min(checkEveryMsMax, 2 * delayMs)) {
      await pause(this.clock, delayMs, settled.signal);
      if (settled.signal.aborted) break;
      if (callerNames().some(isOwn)) return;
    }
    await stopped;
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
