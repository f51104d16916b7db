/**
 * A campaign: one run per seed, until a run fails or the seeds are exhausted.
 */

import { errorStack } from "@quorate/foundation";
import type { Verdict } from "../invariants/verdict.ts";
import type { RunMeasurement } from "../measure/measurement.ts";
import { RunMeter } from "../measure/run-meter.ts";
import { owedBy } from "../plan/contract.ts";
import type { Plan } from "../plan/plan.ts";
import type { World } from "../world/world.ts";
import { type RunOptions, type RunReport, Simulation } from "./simulation.ts";

/** Options of a campaign. */
export type CampaignOptions = RunOptions & {
  /**
   * Creates the run of a plan that this package cannot run itself, such as a whole-stack plan; null for all other plans. Such
   * runs are not measured.
   * @internal
   */
  readonly makeRun?: (plan: Plan, options: RunOptions) => Run | null;
  /**
   * Called before a run starts, but not before its repetition, so that the caller can subscribe to its observations.
   * `isChecked` returns whether the plan's contract includes an invariant.
   * @internal
   */
  readonly observe?: ((world: World, isChecked: (invariant: string) => boolean) => void) | undefined;
  /** Generates the plan of a seed. `flavour` overrides the flavour that the seed would choose. */
  readonly makePlan: (seed: number, flavour?: string) => Plan;
  /** One seed in this many is run twice to check determinism; 0: never. */
  readonly repeatsEvery: number;
  /** Returns the unhandled promise rejections since the last call. */
  readonly takeStrays?: () => readonly string[];
  /** Whether runs are measured for a report. Default: no, which is faster. The hash is the same either way. */
  readonly measures?: boolean;
};

/** One run of a campaign. */
export type CampaignRun = {
  readonly seed: number;
  readonly plan: Plan;
  readonly report: RunReport;
  /** Null if nothing was measured. */
  readonly measurement: RunMeasurement | null;
};

type Run = Pick<Simulation, "world" | "run" | "report">;

type OneRun = Omit<CampaignOptions, "makePlan" | "repeatsEvery">;

/**
 * Runs a seed, twice if it is due for a determinism check. A run that throws counts as a crash. `flavour`: see {@link
 * CampaignOptions.makePlan}.
 */
export async function runSeed(
  seed: number,
  options: CampaignOptions,
  flavour?: string,
): Promise<CampaignRun> {
  const plan = options.makePlan(seed, flavour);
  const { report, measurement } = await measurePlan(plan, options);
  const { repeatsEvery } = options;
  if (report.verdict.kind !== "pass" || repeatsEvery === 0 || seed % repeatsEvery !== 0)
    return { seed, plan, report, measurement };
  const again = await runPlan(plan, { ...options, measures: false, observe: undefined });
  if (again.hash === report.hash) return { seed, plan, report, measurement };
  const text = `seed ${seed} gave hash ${report.hash} after ${report.figures.observations} observations, and then ${again.hash} after ${again.figures.observations}`;
  return { seed, plan, report: { ...report, verdict: { kind: "nondeterminism", text } }, measurement };
}

/** Runs a plan once. */
export async function runPlan(plan: Plan, options: OneRun): Promise<RunReport> {
  return (await measurePlan(plan, options)).report;
}

async function measurePlan(
  plan: Plan,
  { takeStrays = () => [], measures = false, makeRun, observe, ...options }: OneRun,
): Promise<{ readonly report: RunReport; readonly measurement: RunMeasurement | null }> {
  const other = makeRun?.(plan, options) ?? null;
  const simulation = other ?? new Simulation(plan, options);
  const { world } = simulation;
  const meter = measures && other === null ? new RunMeter(plan, (node) => world.nameOf(node)) : null;
  if (meter !== null) world.witness.subscribe(meter.take);
  observe?.(world, owedBy(plan).invariant);
  const report = await judge(simulation, takeStrays);
  return { report, measurement: meter?.finish(report.virtualUs) ?? null };
}

async function judge(simulation: Run, takeStrays: () => readonly string[]): Promise<RunReport> {
  let thrown: unknown = null;
  try {
    const report = await simulation.run();
    const [stray] = takeStrays();
    if (stray === undefined || report.verdict.kind !== "pass") return report;
    return { ...report, verdict: crash(simulation, `unhandled promise rejection: ${stray}`) };
  } catch (error) {
    thrown = error;
  }
  const text = errorStack(thrown);
  return simulation.report(crash(simulation, text));
}

function crash({ world }: Run, text: string): Verdict {
  return { kind: "crash", node: "", atUs: world.time.nowUs, text };
}
