/**
 * Runs a campaign from the command line, and prints its progress, its failures and the situations that it never
 * reached.
 */

import { availableParallelism } from "node:os";
import {
  type CampaignOptions,
  hasClusterHost,
  PairMemory,
  type Plan,
  pairFlavourOf,
  type RunRecord,
  recordOf,
  runSeed,
} from "@quorate/sim";
import { writeText } from "@quorate/terminal/file-arguments";
import { progressBar } from "@quorate/terminal/progress";
import { makeCampaignOptions, missingTrace, type SimTask } from "./experiment.ts";
import { reportFailure } from "./failure-report.ts";
import { coverageReport, uncoveredListing } from "./line-coverage/coverage-report.ts";
import { countsLines, replayFlags, type SimOptions } from "./sim-options.ts";
import { print, SimSession } from "./sim-session.ts";
import { type PoolCoverage, type PoolOptions, type PoolRun, runOnWorkers } from "./worker-pool.ts";

const jobsMax = 8;
const redrawMs = 250;

/** The number of worker processes, or its default. */
function jobsOf({ jobs, seed }: SimOptions, { count }: SeedSource): number {
  if (seed !== undefined) return 1;
  const wanted = jobs ?? Math.min(availableParallelism(), jobsMax);
  return count === null ? wanted : Math.min(wanted, count);
}

/** Runs the campaign, and returns the exit code. */
export async function runCampaign(task: SimTask): Promise<number> {
  const session = new SimSession(task);
  try {
    return await new CampaignCommand(task, session).run();
  } finally {
    session.end();
  }
}

/** Yields a campaign's runs in seed order. Unless a flavour is given, some are directed at the situations that were rarest so far. */
export async function* campaignRuns(
  task: SimTask,
  firstSeed: number,
  pool: Omit<PoolOptions, "options" | "makePlan" | "flavourAt">,
): AsyncGenerator<PoolRun> {
  const { options, experiment } = task;
  const { makePlan } = makeCampaignOptions(task);
  const hasCoreRuns = (options.flavour ?? "core") === "core" && options.host !== "cluster";
  const memory = hasCoreRuns && options.faults ? new PairMemory(experiment.pairs) : null;
  // The memory directs every fourth run. Those must not be the whole-stack runs.
  const shift = makePlan(firstSeed).workload.kind === "stack" ? 1 : 0;
  const flavourAt = (place: number) => memory?.flavourAt(place - shift) ?? null;
  for await (const run of runOnWorkers({ ...pool, options, makePlan, flavourAt })) {
    memory?.take(run);
    yield run;
  }
}

class CampaignCommand {
  private readonly task: SimTask;
  private readonly session: SimSession;
  private readonly campaign: CampaignOptions;
  private readonly source: SeedSource;
  private readonly jobs: number;
  /** Null if lines are not counted. */
  private readonly coverage: PoolCoverage | null;
  /** While true, the progress line shows the shrinking. */
  private isShrinking = false;

  constructor(task: SimTask, session: SimSession) {
    this.task = task;
    this.session = session;
    this.campaign = makeCampaignOptions(task);
    this.source = seedSource(task.options, () => session.passedMs);
    this.jobs = jobsOf(task.options, this.source);
    this.coverage = countsLines(task.options) ? { lines: new Map(), missingWorkers: 0 } : null;
  }

  async run(): Promise<number> {
    const { session } = this;
    const timer = setInterval(() => this.showProgress(), redrawMs);
    try {
      for await (const run of this.runs()) {
        await this.take(run);
        if (session.tally.failed > 0 && this.task.options.keepGoing !== true) break;
        this.showProgress();
      }
    } finally {
      clearInterval(timer);
      session.progress.clear();
    }
    await this.sumUp();
    return session.exitCode;
  }

  /** A single seed runs in this process, where a debugger can attach, unless lines are counted. Several run in workers. */
  private runs(): AsyncIterable<PoolRun> {
    const { campaign, jobs, session, coverage } = this;
    const { options } = this.task;
    const { all: seeds, first } = this.source;
    if (options.seed === undefined || coverage !== null)
      return campaignRuns(this.task, first, { jobs, seeds, coverage, signal: session.signal });
    return (async function* one() {
      for (const seed of seeds) yield { ...(await runSeed(seed, campaign)), hasDied: false };
    })();
  }

  private async take(run: PoolRun): Promise<void> {
    const { options } = this.task;
    const { tally, recordStore } = this.session;
    const directed = pairFlavourOf(run.plan.name);
    const flags = replayFlags(directed === null ? options : { ...options, flavour: directed });
    const replay = `quorate sim --seed ${run.seed}${flags}`;
    const record = recordOf(run, { replay });
    tally.add(run, record);
    recordStore.add(record);
    if (options.seed !== undefined) print(this.details(run, record));
    if (record.problem !== null) await this.tellFailure(run, replay);
  }

  private async tellFailure({ plan, report, hasDied, seed }: PoolRun, again: string): Promise<void> {
    this.session.progress.clear();
    const { verdict } = report;
    const fileName = `failure-seed-${seed}`;
    this.isShrinking = true;
    // A run that crashed a worker would crash this process too.
    const failed = { plan, verdict, again, fileName, isRepeatable: !hasDied };
    print(await reportFailure(failed, this.task, this.session));
    this.isShrinking = false;
  }

  private details({ plan, report }: PoolRun, { flavour }: RunRecord): readonly string[] {
    const directed = flavour === "" ? "" : `, ${flavour}`;
    const listed = (name: string, fields: Plan["settings"]): string => {
      const words = Object.entries(fields).map(([field, value]) =>
        value === true ? field : `${field}=${String(value)}`,
      );
      return `  ${name.padEnd(14)}${words.join(" ") || "none"}`;
    };
    const { workload, settings } = plan;
    return [
      ...missingTrace(this.task.options, plan),
      `${plan.members} members, ${plan.topology}, ${plan.faults.length} faults planned${directed}`,
      ...(workload.kind === "stack" && !hasClusterHost(plan)
        ? [listed("workloads", workload.parameters), listed("flags", settings)]
        : []),
      ...Object.entries(report.figures).map(([name, value]) => `  ${name.padEnd(14)}${value}`),
      `  ${"hash".padEnd(14)}${report.hash}`,
    ];
  }

  private showProgress(): void {
    if (this.isShrinking) return;
    const { source, session } = this;
    const { tally, passedMs } = session;
    session.progress.show(() => {
      const share = source.share(tally.runs, passedMs);
      const done = source.count === null ? `${tally.runs} runs` : `${tally.runs}/${source.count}`;
      const left = share > 0 && share < 1 ? `, ${durationText((passedMs * (1 - share)) / share)} left` : "";
      return `${progressBar(share)} ${done}, ${tally.failed} failed${left}${tally.runs === 0 ? "" : `; ${tally.speed(passedMs)}`}`;
    }, tally.failed > 0);
  }

  private async sumUp(): Promise<void> {
    const { jobs, source, session } = this;
    const { seed, coverage = false, uncovered } = this.task.options;
    const lines = [session.summary];
    if (seed === undefined)
      lines.push(
        ...session.tally.details(coverage),
        ...(this.task.experiment.describeOverlaps?.(session.tally.marks, coverage) ?? []),
      );
    else if (coverage) lines.push(...session.tally.markLines());
    if (this.coverage !== null)
      lines.push(...coverageReport(this.coverage.lines, this.coverage.missingWorkers));
    else if (coverage) lines.push("production lines executed: not counted; that needs a checkout of Quorate");
    lines.push(...(await session.report(source.title, jobs)));
    print(lines);
    if (this.coverage !== null && this.coverage.lines.size > 0 && uncovered !== undefined)
      await writeText(uncovered, `${uncoveredListing(this.coverage.lines).join("\n")}\n`);
  }
}

/** `40 s`, `12 min`, `3.5 h`. */
function durationText(ms: number): string {
  if (ms < 99_500) return `${Math.ceil(ms / 1000)} s`;
  return ms < 5_700_000 ? `${Math.ceil(ms / 60_000)} min` : `${(ms / 3_600_000).toFixed(1)} h`;
}

/** Seeds in ascending order, and the campaign's progress for a number of finished seeds and an elapsed time. */
type SeedSource = {
  readonly all: Iterable<number>;
  readonly first: number;
  /** How many there are; null: as many as the time allows. */
  readonly count: number | null;
  readonly title: string;
  /** In [0, 1]. */
  readonly share: (done: number, passedMs: number) => number;
};

/** The requested seeds. `passedMs`: the time since the campaign began. */
function seedSource({ seed, seeds, minutes }: SimOptions, passedMs: () => number): SeedSource {
  if (minutes !== undefined) {
    const limitMs = minutes * 60_000;
    // Other seeds every time: a campaign that repeats itself finds nothing new.
    const first = Math.floor(Date.now() / 1000) * 1000;
    return {
      all: rising(first, () => passedMs() < limitMs),
      first,
      count: null,
      title: `seeds from ${first} on, for ${minutes} min`,
      share: (_, realMs) => realMs / limitMs,
    };
  }
  const [first, last] = seeds ?? [seed ?? 0, seed ?? 0];
  const count = last - first + 1;
  return {
    all: rising(first, (next) => next <= last),
    first,
    count,
    title: count === 1 ? `seed ${first}` : `seeds ${first} to ${last}`,
    share: (done) => done / count,
  };
}

/** Counts up from `first` while `goesOn` holds. */
export function* rising(first: number, goesOn: (next: number) => boolean): Generator<number> {
  for (let next = first; goesOn(next); next++) yield next;
}
