/**
 * Runs a campaign on several worker processes. Results are yielded in seed order, so they do not depend on the number
 * of workers. If a worker dies, its current seed counts as a crash and the worker is replaced. A worker whose run
 * exceeds the time limit is killed, and treated in the same way.
 */

import { type ChildProcess, fork } from "node:child_process";
import { getCompileCacheDir } from "node:module";
import { dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { type CampaignRun, type Plan, unreportedRunsMax } from "@quorate/sim";
import { failure } from "@quorate/terminal/command-error";
import { type LineCoverage, mergeCoverage } from "./line-coverage/source-lines.ts";
import type { SimOptions } from "./sim-options.ts";
import type { FromWorker, SeedTask, ToWorker } from "./sim-worker.ts";

const program = fileURLToPath(new URL("./sim-worker.ts", import.meta.url));
/**
 * Almost all objects of a run die with it, so a large heap avoids copying them. Every core has a worker, so helper threads only add
 * CPU time. Runs of different kinds alternate: their code must be kept in between, and little of it repays the top-tier compiler.
 */
const workerNodeFlags = [
  "--min-semi-space-size=64",
  "--initial-old-space-size=512",
  "--single-threaded-gc",
  "--no-flush-bytecode",
  "--retain-maps-for-n-gc=100",
  "--invocation-count-for-turbofan=30000",
];
/** Workers that count lines start the recorder first. It uses Node's experimental type stripper. */
const coverageNodeFlags = [
  "--disable-warning=ExperimentalWarning",
  `--import=${new URL("./line-coverage/coverage-recorder.ts", import.meta.url).href}`,
];
/** The number of seeds queued at each worker, so that it is never idle. */
const queuedSeedsMax = 3;
const lastOutputMax = 2000;
const pollIntervalMs = 500;

/** A run, and whether it crashed its worker. */
export type PoolRun = CampaignRun & {
  readonly hasDied: boolean;
  /** The CPU time that its worker has used since it started, if the worker reported it. */
  readonly cpuSeconds?: number;
};

/** What a pool needs. */
export type PoolOptions = {
  readonly jobs: number;
  readonly options: SimOptions;
  readonly seeds: Iterable<number>;
  /** The flavour for the seed at a position, counted from 0; null if the seed determines it. */
  readonly flavourAt: (place: number) => string | null;
  /** The plan of a seed whose worker died. */
  readonly makePlan: (seed: number, flavour?: string) => Plan;
  /** When aborted, only the runs that have already finished are yielded. */
  readonly signal: AbortSignal;
  /** Null if lines are not counted. */
  readonly coverage: PoolCoverage | null;
  /** Additional flags of Node for the workers. */
  readonly nodeFlags?: readonly string[];
};

/** Receives the lines that the workers executed, and the number of workers that ended without reporting theirs. */
export type PoolCoverage = { readonly lines: LineCoverage; missingWorkers: number };

type Worker = {
  readonly child: ChildProcess;
  /** The first is the one that is running. */
  readonly assigned: SeedTask[];
  isReady: boolean;
  /** The duration of its current run, excluding any time for which this process was suspended. */
  busyMs: number;
  isStuck: boolean;
  lastOutput: string;
};

/** Runs all seeds, and yields the runs in order. Ending the iteration early stops the workers. */
export async function* runOnWorkers(given: PoolOptions): AsyncGenerator<PoolRun> {
  const pool = new WorkerPool(given);
  try {
    yield* pool.runs();
  } finally {
    await pool.collectCoverage();
    pool.end();
  }
}

class WorkerPool {
  private readonly given: PoolOptions;
  private readonly seeds: Iterator<number>;
  private readonly workers = new Set<Worker>();
  /** Seeds that were assigned and have not been yielded yet, in order. */
  private readonly order: number[] = [];
  private readonly finished = new Map<number, PoolRun>();
  /** Seeds that were queued at a worker that died. */
  private readonly returned: SeedTask[] = [];
  /** Seeds that were handed out. */
  private handedOut = 0;
  private isExhausted = false;
  private isOver = false;
  private error: Error | null = null;
  private readonly watch: NodeJS.Timeout;
  private lookedAtMs = performance.now();
  private wake: () => void = () => undefined;

  constructor(given: PoolOptions) {
    this.given = given;
    this.seeds = given.seeds[Symbol.iterator]();
    given.signal.addEventListener("abort", () => this.wake());
    for (let count = 0; count < given.jobs; count++) this.hire();
    this.watch = setInterval(() => this.killOverdue(), pollIntervalMs);
  }

  async *runs(): AsyncGenerator<PoolRun> {
    const { signal } = this.given;
    while (!signal.aborted) {
      const next = this.order[0];
      const run = next === undefined ? undefined : this.finished.get(next);
      if (next !== undefined && run !== undefined) {
        this.order.shift();
        this.finished.delete(next);
        this.supplyAll();
        yield run;
      } else if (this.error !== null) {
        throw this.error;
      } else if (next === undefined && this.isExhausted) return;
      else {
        const { promise, resolve } = Promise.withResolvers<undefined>();
        this.wake = () => resolve(undefined);
        await promise;
      }
    }
    // Interrupted: yield the finished runs, even if earlier ones are missing.
    for (const seed of [...this.finished.keys()].sort((one, other) => one - other)) {
      const run = this.finished.get(seed);
      if (run !== undefined) yield run;
    }
  }

  /** Stops handing out seeds, and waits until each worker has sent its coverage or has been killed as overdue. */
  async collectCoverage(): Promise<void> {
    const { coverage } = this.given;
    if (coverage === null) return;
    this.isOver = true;
    const collect = (worker: Worker): Promise<void> =>
      new Promise((resolve) => {
        worker.child.on("close", () => resolve());
        worker.child.on("message", (message: FromWorker) => {
          if (message.kind === "coverage") {
            mergeCoverage(coverage.lines, message.coverage);
            coverage.missingWorkers--;
          }
          if (message.kind === "coverage" || message.kind === "failed") resolve();
        });
        this.send(worker, { kind: "coverage" });
      });
    await Promise.all([...this.workers].filter(({ isReady }) => isReady).map(collect));
  }

  end(): void {
    this.isOver = true;
    clearInterval(this.watch);
    for (const { child } of this.workers) child.kill("SIGKILL");
    this.workers.clear();
  }

  /**
   * Kills workers whose run exceeds the time limit. A suspension of this process or the machine counts as one interval.
   */
  private killOverdue(): void {
    const nowMs = performance.now();
    const passedMs = Math.min(nowMs - this.lookedAtMs, 2 * pollIntervalMs);
    this.lookedAtMs = nowMs;
    for (const worker of this.workers) {
      if (worker.assigned.length === 0) continue;
      worker.busyMs += passedMs;
      if (worker.busyMs <= this.given.options.runTimeout * 1000 || worker.isStuck) continue;
      worker.isStuck = true;
      worker.child.kill("SIGKILL");
    }
  }

  private hire(): void {
    const isCounting = this.given.coverage !== null;
    const { nodeFlags = [] } = this.given;
    const cache = getCompileCacheDir();
    const child = fork(program, [], {
      execArgv: [
        ...workerNodeFlags,
        ...(isCounting ? coverageNodeFlags : []),
        ...nodeFlags,
        ...process.execArgv,
      ],
      env: {
        ...(cache === undefined ? {} : { NODE_COMPILE_CACHE: dirname(cache) }),
        ...process.env,
        // Cached code has no block counters.
        ...(isCounting ? { NODE_DISABLE_COMPILE_CACHE: "1" } : {}),
      },
      serialization: "advanced",
      stdio: ["ignore", "inherit", "pipe", "ipc"],
    });
    const worker: Worker = {
      child,
      assigned: [],
      isReady: false,
      busyMs: 0,
      isStuck: false,
      lastOutput: "",
    };
    this.workers.add(worker);
    child.stderr?.on("data", (bytes: Buffer) => {
      process.stderr.write(bytes);
      worker.lastOutput = (worker.lastOutput + bytes.toString("utf8")).slice(-lastOutputMax);
    });
    child.on("message", (message: FromWorker) => this.take(worker, message));
    child.on("error", (error) => this.fail(`a worker process cannot be started: ${error.message}`));
    // No more output arrives after `close`.
    child.on("close", (code, signal) => this.bury(worker, signal ?? `exit code ${code ?? 0}`));
    this.send(worker, { kind: "setup", options: this.given.options });
  }

  private take(worker: Worker, message: FromWorker): void {
    if (this.isOver) return;
    switch (message.kind) {
      case "ready":
        worker.isReady = true;
        if (this.given.coverage !== null) this.given.coverage.missingWorkers++;
        break;
      case "run":
        worker.assigned.shift();
        worker.busyMs = 0;
        this.finished.set(message.run.seed, {
          ...message.run,
          hasDied: false,
          cpuSeconds: message.cpuSeconds,
        });
        break;
      case "coverage":
        break;
      case "failed":
        this.fail(message.text);
        break;
    }
    this.supply(worker);
    this.wake();
  }

  private supplyAll(): void {
    for (const worker of this.workers) this.supply(worker);
  }

  /** Fills a worker's queue of seeds. */
  private supply(worker: Worker): void {
    if (!worker.isReady) return;
    const seeds: SeedTask[] = [];
    while (worker.assigned.length < queuedSeedsMax) {
      const task = this.nextSeed();
      if (task === null) break;
      seeds.push(task);
      worker.assigned.push(task);
    }
    if (seeds.length > 0) this.send(worker, { kind: "seeds", seeds });
  }

  private nextSeed(): SeedTask | null {
    const returned = this.returned.shift();
    if (returned !== undefined) return returned;
    // Finished runs wait here while the consumer shrinks a failure.
    if (this.isExhausted || this.order.length >= unreportedRunsMax) return null;
    const next = this.seeds.next();
    if (next.done === true) {
      this.isExhausted = true;
      return null;
    }
    this.order.push(next.value);
    return { seed: next.value, flavour: this.given.flavourAt(this.handedOut++) };
  }

  private send({ child }: Worker, message: ToWorker): void {
    // The `close` event reports a worker that has exited.
    child.send(message, () => undefined);
  }

  private bury(worker: Worker, how: string): void {
    if (this.isOver || !this.workers.delete(worker)) return;
    const [at, ...others] = worker.assigned;
    const words = worker.lastOutput.trim();
    const last = words === "" ? "" : `; its last output: ${words}`;
    if (!worker.isReady) this.fail(`a worker process exited (${how}) before it was ready${last}`);
    else {
      const what = worker.isStuck
        ? `the run did not finish within ${this.given.options.runTimeout} s, and was stopped (--run-timeout)`
        : `the simulator's process exited: ${how}`;
      if (at !== undefined) this.finished.set(at.seed, this.lost(at, `${what}${last}`));
      this.returned.push(...others);
      this.hire();
    }
    this.wake();
  }

  private fail(text: string): void {
    this.error ??= failure(text);
  }

  /** The result of a run that crashed its worker. */
  private lost({ seed, flavour }: SeedTask, text: string): PoolRun {
    const nothing = { entries: 0, observations: 0, calls: 0, answered: 0, unknown: 0, faults: 0 };
    return {
      seed,
      plan: this.given.makePlan(seed, flavour ?? undefined),
      report: {
        verdict: { kind: "crash", node: "", atUs: 0, text },
        hash: 0,
        virtualUs: 0,
        figures: {
          ...nothing,
          search: "not searched",
          committed: 0,
          envelopes: 0,
          unansweredMs: null,
          liveness: "not reached",
        },
        injected: [],
        coverage: new Map(),
      },
      measurement: null,
      hasDied: true,
    };
  }
}
