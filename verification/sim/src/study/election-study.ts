/**
 * The election study measures, in virtual time, how long a cluster has no leader after its leader is killed. It follows the
 * experiment in the Raft paper (§9.3, figure 16): five members, with the leader killed repeatedly at random times.
 *
 * It measures from the kill to the first leader of a later term, and to that leader's first commit, which is what clients
 * notice. Only the environment is simulated: the production member runs with the network and disk latencies of one data
 * centre.
 */

import { Role } from "@quorate/raft";
import { RandomStreams } from "@quorate/testkit/random";
import { Simulation } from "../campaign/simulation.ts";
import type { MakeChecker } from "../invariants/checker.ts";
import { describeVerdict, type Verdict } from "../invariants/verdict.ts";
import { percentile } from "../measure/measurement.ts";
import type { Observation } from "../observe/observation.ts";
import type { Fault, Plan } from "../plan/plan.ts";

/** What is studied. */
export type ElectionStudyOptions = {
  /** Default 1. */
  readonly seed?: number;
  /** How often the leader is killed. Default 100. */
  readonly kills?: number;
  /** Default 5. */
  readonly members?: number;
  /** Checkers that look on; default none. */
  readonly checkers?: readonly MakeChecker[];
};

/** What was measured at each kill, in milliseconds. */
export type ElectionStudy = {
  readonly plan: Plan;
  readonly verdict: Verdict;
  /** From the kill until a new leader was elected. */
  readonly electedMs: readonly number[];
  /** From the kill until that leader had committed something. */
  readonly servingMs: readonly number[];
  /** Leaders that were killed: fewer than planned if at some moment nobody led. */
  readonly kills: number;
  /** Kills after which nobody led before the next one, or the end. */
  readonly unanswered: number;
};

/** Between two kills: long enough that the one that was killed is back and has caught up. */
const everyMs = 2500;
const spreadMs = 500;
const downMs = 1000;
const settleMs = 2000;

/** The plan of a study. */
export function electionPlan({ seed = 1, kills = 100, members = 5 }: ElectionStudyOptions = {}): Plan {
  const random = new RandomStreams(seed).stream("election study");
  const faults = Array.from(
    { length: kills },
    (_, position): Fault => ({
      id: `kill ${position + 1}`,
      atMs: settleMs + position * everyMs + random.below(spreadMs),
      durationMs: downMs,
      selector: { mode: "x-role", value: "leader" },
      kind: "pod-kill",
      losesPower: false,
      keepsUnsyncedPercent: 0,
    }),
  );
  return {
    format: 1,
    name: "election study",
    seed,
    members,
    topology: "mesh",
    latency: { minUs: 100, meanUs: 300 },
    diskUs: { minUs: 200, meanUs: 1000 },
    // The timing is written out: the study is about these numbers, whatever the default is.
    settings: { timing: { heartbeatMs: 50, electionMinMs: 150, electionMaxMs: 300 } },
    workload: { kind: "kv", clients: 2, thinkMs: 100, keys: 4, parameters: {} },
    safetyMs: settleMs + kills * everyMs,
    livenessMs: 60_000,
    contract: "safe",
    faults,
  };
}

/** Runs it. The same options give the same numbers. */
export async function studyElections(options: ElectionStudyOptions = {}): Promise<ElectionStudy> {
  const plan = electionPlan(options);
  const simulation = new Simulation(plan, { checkers: options.checkers ?? [], searches: false });
  const watch = new ElectionWatch(plan.safetyMs * 1000);
  simulation.world.witness.subscribe(watch.take);
  const { verdict } = await simulation.run();
  const { electedMs, servingMs, kills } = watch;
  return { plan, verdict, electedMs, servingMs, kills, unanswered: kills - electedMs.length };
}

/** Watches kills and what follows. */
class ElectionWatch {
  readonly electedMs: number[] = [];
  readonly servingMs: number[] = [];
  kills = 0;
  private killedAtUs: number | null = null;
  private leader: number | null = null;
  private highestTerm = 0;
  private readonly untilUs: number;

  constructor(untilUs: number) {
    this.untilUs = untilUs;
  }

  readonly take = (observation: Observation): void => {
    const { atUs, node } = observation;
    // The liveness phase may kill as well; that is not part of the study.
    if (atUs >= this.untilUs) return;
    if (observation.kind === "life" && observation.what === "killed") {
      this.kills++;
      this.killedAtUs = atUs;
      this.leader = null;
    }
    if (observation.kind !== "raft") return;
    const { event } = observation;
    const isElected =
      event.kind === "role-changed" && event.role === Role.leader && event.term > this.highestTerm;
    if (isElected) {
      this.highestTerm = event.term;
      if (this.killedAtUs === null || this.leader !== null) return;
      this.leader = node;
      this.electedMs.push((atUs - this.killedAtUs) / 1000);
    } else if (event.kind === "commit-advanced" && node === this.leader && this.killedAtUs !== null) {
      this.servingMs.push((atUs - this.killedAtUs) / 1000);
      this.killedAtUs = null;
    }
  };
}

// --- as text

/** A leader should be there again within so long. */
const goalMs = 300;
const stepMs = 20;

/** Figures and a histogram, line by line. */
export function studyLines({
  plan,
  verdict,
  kills,
  electedMs,
  servingMs,
  unanswered,
}: ElectionStudy): readonly string[] {
  return [
    `${plan.members} members, leader killed ${kills} times, seed ${plan.seed}: ${describeVerdict(verdict)}`,
    ...(unanswered === 0 ? [] : [`no leader before the next kill: ${unanswered}`]),
    "ms after the kill     p50     p90     p98     max   within 300 ms",
    statisticsLine("a new leader", electedMs),
    statisticsLine("its first commit", servingMs),
    "",
    "ms until a new leader",
    ...histogram(electedMs, stepMs),
  ];
}

function statisticsLine(name: string, values: readonly number[]): string {
  const figures = [50, 90, 98, 100].map((percent) => percentile(values, percent).toFixed(0).padStart(8));
  return `${name.padEnd(17)}${figures.join("")}${`${shareWithin(values, goalMs).toFixed(1)} %`.padStart(16)}`;
}

/** Percent of the values that are at most `limit`; NaN of nothing. */
export function shareWithin(values: readonly number[], limit: number): number {
  return (100 * values.filter((value) => value <= limit).length) / values.length;
}

const barColumns = 40;

/** A line per step between the least and the greatest value: where it begins, how many, a bar. */
export function histogram(values: readonly number[], step: number): readonly string[] {
  if (values.length === 0) return [];
  const first = Math.floor(Math.min(...values) / step);
  const last = Math.floor(Math.max(...values) / step);
  const counts = Array.from({ length: last - first + 1 }, () => 0);
  for (const value of values) {
    const at = Math.floor(value / step) - first;
    counts[at] = (counts[at] ?? 0) + 1;
  }
  const most = Math.max(...counts);
  return counts.map((count, position) => {
    const from = (first + position) * step;
    const bar = "#".repeat(count === 0 ? 0 : Math.max(1, Math.round((count / most) * barColumns)));
    return `${String(from).padStart(5)}–${String(from + step).padEnd(5)} ${String(count).padStart(4)} ${bar}`.trimEnd();
  });
}
