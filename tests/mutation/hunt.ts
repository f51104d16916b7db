/**
 * Runs the simulator on mutated code, seed after seed, until it detects the bug or the budget is spent.
 */

import { writeFileSync } from "node:fs";
import {
  describeVerdict,
  failureOf,
  makeExperiment,
  type Plan,
  parseScenarios,
  runPlan,
  scenarioOfFailure,
  shrinkPlan,
  swarmPlan,
  type RunVerdict as Verdict,
  writeScenario,
} from "@quorate/sim";
import { withWholeStack } from "../../packages/stack-sim/src/experiment.ts";
import { coordinationPlan, stackPlan } from "../../packages/stack-sim/src/plan.ts";

/** Selects the plans of a hunt. */
export type PlanChoice = {
  /** See `Mutant.flavour`. */
  readonly flavour: string | null;
  /** Replaces the workloads that a whole-stack seed draws. */
  readonly workloads?: readonly string[] | undefined;
};

/** What is hunted for, and how long. */
export type HuntOptions = PlanChoice & {
  readonly from: number;
  readonly count: number;
  /** CPU time, so that the machine's load does not affect the result. */
  readonly seconds: number;
  /** What convicts besides invariants of safety; see `convict`. */
  readonly expected: readonly string[];
  /** Whether to continue after the first kill. */
  readonly countsKills?: boolean | undefined;
};

/** The plan of a seed. */
export function huntPlan(seed: number, { flavour, workloads }: PlanChoice): Plan {
  if (flavour === "coordination") return coordinationPlan(seed);
  if (flavour === "stack" && workloads !== undefined) return stackPlan(seed, { workloads });
  if (flavour === "stack") {
    // The primitives have mutants of their own. Their traffic would change the seeds that are known to kill the others.
    const plan = stackPlan(seed);
    const { coordination: _, ...parameters } = plan.workload.parameters;
    return { ...plan, workload: { ...plan.workload, parameters } };
  }
  return swarmPlan(seed, flavour === null ? {} : { flavour });
}

/** Runs in the scratch copy, where the bug is. */
export async function hunt(options: HuntOptions): Promise<Finding> {
  const { from, count, seconds, expected, countsKills = false } = options;
  const run = runner();
  const others: string[] = [];
  const kills: string[] = [];
  let first: Pick<Finding, "by" | "seed" | "text"> = { by: null, seed: 0, text: "" };
  let seeds = 0;
  while (seeds < count && spentSeconds() < seconds && (countsKills || kills.length === 0)) {
    const seed = from + seeds++;
    const verdict = await run(huntPlan(seed, options));
    const { name, counts } = convict(verdict, expected);
    if (counts && kills.length === 0) first = { by: name, seed, text: describeVerdict(verdict) };
    if (name !== null) (counts ? kills : others).push(`${name} (seed ${seed})`);
  }
  return { ...first, seeds, seconds: spentSeconds(), kills, others };
}

/** Processor time of this process. */
function spentSeconds(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1_000_000;
}

/** What a hunt found. */
export type Finding = {
  /** The invariant that found the bug, or `crash`; null: nothing that counts did. */
  readonly by: string | null;
  readonly seed: number;
  /** Seeds that were run. */
  readonly seeds: number;
  /** Processor time that it took. */
  readonly seconds: number;
  /** The failures that count, each with its seed. */
  readonly kills: readonly string[];
  /** What else was wrong before, and did not count. */
  readonly others: readonly string[];
  readonly text: string;
};

/**
 * Names what a verdict says, and whether it convicts: an invariant of safety always does; a crash, or a cluster that does
 * not come to rest, only where that is expected, since nearly everything that is broken ends like that some day.
 */
export function convict(
  verdict: Verdict,
  expected: readonly string[],
): { readonly name: string | null; readonly counts: boolean } {
  switch (verdict.kind) {
    case "pass":
      return { name: null, counts: false };
    case "violation":
    case "liveness": {
      const { invariant } = verdict;
      const isSafety = verdict.kind === "violation" && !invariant.startsWith("V");
      return { name: invariant, counts: isSafety || expected.includes(invariant) };
    }
    case "crash":
    case "nondeterminism":
    case "unknown":
      return { name: verdict.kind, counts: expected.includes(verdict.kind) };
  }
}

// --- a finding made small
//
// The plan that convicted a mutant is shrunk where the mutant is, and written as a scenario file, which must then fail there in
// the same way and pass on the unchanged code.

/** How large a plan is. */
export type PlanSize = {
  readonly faults: number;
  readonly clients: number;
  readonly members: number;
  /** Length of the safety phase. */
  readonly lengthMs: number;
  /** Settings that differ from the defaults. */
  readonly settings: number;
};

/** What shrinking came to. */
export type ShrinkOutcome = {
  /** What makes the failure, the same before and after; null: the plan does not fail. */
  readonly failure: string | null;
  readonly text: string;
  readonly before: PlanSize;
  readonly after: PlanSize;
  readonly runs: number;
  readonly isMinimal: boolean;
};

/** What a written scenario comes to here. */
export type Replay = { readonly failure: string | null; readonly text: string };

/** Shrinks a failing plan with at most so many runs, and writes what is left to a file. */
export async function shrinkToFile(plan: Plan, runsMax: number, file: string): Promise<ShrinkOutcome> {
  const run = runner();
  const shrunk = await shrinkPlan(plan, await run(plan), { run, runsMax });
  writeFileSync(file, writeScenario(scenarioOfFailure(shrunk.plan, shrunk.verdict)));
  return {
    failure: failureOf(shrunk.verdict),
    text: describeVerdict(shrunk.verdict),
    before: sizeOf(plan),
    after: sizeOf(shrunk.plan),
    runs: shrunk.runs,
    isMinimal: shrunk.isMinimal,
  };
}

/** Runs the one plan of a scenario's text. */
export async function replay(scenario: string): Promise<Replay> {
  const [first] = parseScenarios(scenario);
  if (first === undefined) throw new RangeError("there is no scenario");
  const verdict = await runner()(first.plan);
  return { failure: failureOf(verdict), text: describeVerdict(verdict) };
}

function runner(): (plan: Plan) => Promise<Verdict> {
  const strays: string[] = [];
  process.on("unhandledRejection", (reason) => {
    strays.push(reason instanceof Error ? (reason.stack ?? reason.message) : String(reason));
  });
  const options = { ...withWholeStack(makeExperiment()).run, takeStrays: () => strays.splice(0) };
  return async (plan) => (await runPlan(plan, options)).verdict;
}

function sizeOf({ faults, workload, members, safetyMs, settings }: Plan): PlanSize {
  const { limits, ...others } = settings;
  const limited = typeof limits === "object" && limits !== null ? Object.keys(limits).length : 0;
  return {
    faults: faults.length,
    clients: workload.clients,
    members,
    lengthMs: safetyMs,
    settings: Object.keys(others).length + limited,
  };
}
