/**
 * One record of a report: a run, its result and its measurements.
 */

import type { CampaignRun } from "../campaign/campaign.ts";
import {
  type Decision,
  decideVerdict,
  type FinalVerdict,
  type Unfinished,
  worstVerdict,
} from "../campaign/final-verdict.ts";
import type { RunStatistics } from "../campaign/simulation.ts";
import { type RunMeasurement, recoveriesMs } from "../measure/measurement.ts";
import type { CoverageCounts } from "../observe/coverage.ts";
import { pairNamed } from "../plan/pairs.ts";
import type { Contract, Plan } from "../plan/plan.ts";
import type { Scenario } from "../scenario/scenario.ts";

/** A run as it appears in a report. */
export type RunRecord = Decision & {
  /** The plan's name: `seed 7`, `seed 7, late-answers`, or the name of a scenario. */
  readonly name: string;
  readonly seed: number;
  readonly members: number;
  readonly contract: Contract;
  /** The plan's flavour; empty if it has none. */
  readonly flavour: string;
  /** The command that replays the run. */
  readonly replay: string;
  readonly hash: number;
  readonly virtualMs: number;
  readonly figures: RunStatistics;
  readonly measurement: RunMeasurement | null;
  /** The result of each of the lab's checks. Absent in simulated runs. */
  readonly checks?: readonly {
    readonly id: string;
    readonly title: string;
    readonly result: "passed" | "failed" | "inconclusive" | "not run";
  }[];
};

/** Makes the record of a run, with its verdict. `replay`: the command that replays it. */
export function recordOf(
  run: CampaignRun,
  { replay, scenario = null }: { readonly replay: string; readonly scenario?: Scenario | null },
): RunRecord {
  const { seed, plan, report, measurement } = run;
  return {
    ...aboutPlan(plan),
    seed,
    ...decideVerdict(run, scenario),
    replay,
    hash: report.hash,
    virtualMs: report.virtualUs / 1000,
    figures: report.figures,
    measurement,
  };
}

/** Makes the record of a run that did not finish, or did not start. */
export function unfinishedRecord(plan: Plan, reason: Unfinished, replay: string): RunRecord {
  return {
    ...aboutPlan(plan),
    ...decideVerdict(reason, null),
    ...{ replay, hash: 0, virtualMs: 0, measurement: null },
    figures: {
      ...{ entries: 0, observations: 0, calls: 0, answered: 0, unknown: 0, faults: 0, committed: 0 },
      ...{ envelopes: 0, search: "not finished", unansweredMs: null, liveness: "not reached" },
    },
  };
}

function aboutPlan({ name, seed, members, contract }: Plan) {
  return { name, seed, members, contract, flavour: flavourOf(name) };
}

/**
 * The flavour in a swarm plan's name, as in `seed 7, late-answers`; empty if there is none. Single pairs count as `pairs`.
 */
export function flavourOf(planName: string): string {
  return pairFlavourOf(planName) === null ? wordOf(planName) : "pairs";
}

/** The pair at which a plan was directed, as in `seed 7, transferring/killed`; null if there is none. */
export function pairFlavourOf(planName: string): string | null {
  const word = wordOf(planName);
  return pairNamed(word) === null ? null : word;
}

function wordOf(planName: string): string {
  return /^seed \d+, (.+)$/.exec(planName)?.[1] ?? "";
}

/** Pictures of failed runs, at most. */
const failedMax = 20;

/**
 * Keeps the records of runs for a report, with the time lines that are worth a picture: those of runs that failed, and of
 * the run with the slowest recovery. A time line is a hundred times larger than the figures of its run.
 */
export class RunRecordStore {
  private readonly kept: RunRecord[] = [];
  private readonly keepsAll: boolean;
  private failed = 0;
  private slowestMs = 0;
  private slowestAt = -1;

  /** `keepsAll`: every time line stays. */
  constructor(keepsAll = false) {
    this.keepsAll = keepsAll;
  }

  /** Takes a run's record; runs come in the order in which they are to be told. */
  add(record: RunRecord): void {
    this.kept.push(this.keepsAll || this.isWorthIt(record) ? record : withoutTimeline(record));
  }

  /** All of them, in order. */
  get records(): readonly RunRecord[] {
    return this.kept;
  }

  private isWorthIt({ problem, measurement }: RunRecord): boolean {
    if (measurement === null) return false;
    if (problem !== null) return ++this.failed <= failedMax;
    const slowestMs = Math.max(0, ...recoveriesMs(measurement));
    if (slowestMs <= this.slowestMs) return false;
    const before = this.kept[this.slowestAt];
    if (before !== undefined) this.kept[this.slowestAt] = withoutTimeline(before);
    this.slowestMs = slowestMs;
    this.slowestAt = this.kept.length;
    return true;
  }
}

function withoutTimeline(record: RunRecord): RunRecord {
  const { measurement } = record;
  return measurement === null ? record : { ...record, measurement: { ...measurement, timeline: null } };
}

/** What every form of a report is made from. */
export type ReportInput = {
  /** What was run: `seeds 1 to 2000`, `scenario leader-lost`. */
  readonly title: string;
  /** The command that was given. */
  readonly command: string;
  /** Of the code that was simulated. */
  readonly commit: string;
  /** When it began, as an ISO 8601 text. */
  readonly startedAt: string;
  readonly wallMs: number;
  readonly jobs: number;
  /** Whether it was broken off. */
  readonly isInterrupted: boolean;
  /** Whether the runs were of real processes: their times are real then, and nothing is known of coverage. Default false. */
  readonly isLive?: boolean;
  readonly records: readonly RunRecord[];
  readonly coverage: CoverageCounts;
  /** Titles of invariants by id. */
  readonly titles: ReadonlyMap<string, string>;
};

/** The verdict of a whole report. */
export function verdictOf({ records, isInterrupted }: ReportInput): FinalVerdict["kind"] {
  return worstVerdict(
    records.map(({ verdict }) => verdict.kind),
    isInterrupted,
  );
}
