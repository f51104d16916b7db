/**
 * Runs the default campaign of `quorate sim` on mutants, each in a worker process of its own.
 */

import { type CampaignRun, describeVerdict, pairFlavourOf, type RunVerdict, runSeed } from "@quorate/sim";
import { Command } from "commander";
import {
  loadExperiment,
  makeCampaignOptions,
  type SimTask,
  UnhandledRejections,
} from "../../verification/commands/src/sim/experiment.ts";
import { registerSim } from "../../verification/commands/src/sim/register-sim.ts";
import { campaignRuns, rising } from "../../verification/commands/src/sim/run-campaign.ts";
import type { SimOptions } from "../../verification/commands/src/sim/sim-options.ts";
import { type Mutant, mutantFlag } from "./mutant.ts";

/** The result of one mutant's campaign. `kill` is null if the mutant survived. */
export type Trial = { readonly kill: CampaignRun | null; readonly runs: number; readonly cpuSeconds: number };

/** Matches the pool's report of a worker that was stopped by the watchdog in `preload.ts`, or by the time limit of a run. */
const outOfTime = /SIGALRM|--run-timeout/;

/** The invariant or the kind of failure; null if the verdict kills no mutant. */
export function killerOf(verdict: RunVerdict): string | null {
  if (verdict.kind === "pass" || verdict.kind === "unknown") return null;
  return "invariant" in verdict ? verdict.invariant : verdict.kind;
}

/** The invariant, the seed and the CPU time, in columns. */
export function describeTrial({ kill, runs, cpuSeconds }: Trial): string {
  const killer = (kill && killerOf(kill.report.verdict)) ?? "SURVIVED";
  const where = kill === null ? `${runs} runs` : `seed ${kill.seed}`;
  return `${killer.padEnd(15)} ${where.padEnd(11)} ${cpuSeconds.toFixed(1).padStart(5)} s`;
}

/** The arguments of `quorate sim` that repeat a run. */
export function replayArguments({ seed, plan }: CampaignRun): string {
  const flavour = pairFlavourOf(plan.name);
  return `--seed ${seed}${flavour === null ? "" : ` --flavour ${flavour}`}`;
}

/** Loads what `quorate sim` runs when it is given nothing but seeds and these flags. */
export async function loadDefaultTask(flags: readonly string[] = []): Promise<SimTask> {
  const program = new Command();
  registerSim(program);
  const [sim] = program.commands;
  // Only a whole parse sets the default of a flag such as --no-faults.
  sim?.action(() => undefined).parse(flags, { from: "user" });
  const options = sim?.opts() as SimOptions;
  return { options, experiment: await loadExperiment(options), takeStrays: new UnhandledRejections().take };
}

/** Campaigns with a common first seed and CPU budget. Several may run at once. */
export class MutantCampaigns {
  /** The replay arguments of the runs that fail on the unchanged code. */
  readonly failingUnchanged = new Set<string>();
  private readonly checked = new Set<string>();
  /** The checks run in this process, one at a time. */
  private checks = Promise.resolve();
  private readonly task: SimTask;
  private readonly firstSeed: number;
  private readonly cpuSecondsMax: number;

  constructor(task: SimTask, firstSeed: number, cpuSecondsMax: number) {
    this.task = task;
    this.firstSeed = firstSeed;
    this.cpuSecondsMax = cpuSecondsMax;
  }

  /** Runs seeds until one fails that the unchanged code passes, or the budget is spent. @throws MutantError */
  async run(mutant: Mutant): Promise<Trial> {
    const trial = await this.runUntilFailure(mutant);
    const { kill } = trial;
    if (kill === null) return trial;
    this.checks = this.checks.then(() => this.checkUnchanged(kill));
    await this.checks;
    return this.failingUnchanged.has(replayArguments(kill)) ? this.run(mutant) : trial;
  }

  private async runUntilFailure(mutant: Mutant): Promise<Trial> {
    const { task, firstSeed, cpuSecondsMax } = this;
    const campaign = campaignRuns(task, firstSeed, {
      jobs: 1,
      seeds: rising(firstSeed, () => true),
      coverage: null,
      signal: new AbortController().signal,
      nodeFlags: [mutantFlag(mutant, cpuSecondsMax)],
    });
    let runs = 0;
    let cpuSeconds = 0;
    try {
      for await (const run of campaign) {
        const { verdict } = run.report;
        cpuSeconds = run.cpuSeconds ?? cpuSeconds;
        if (cpuSeconds > cpuSecondsMax || (run.hasDied && outOfTime.test(describeVerdict(verdict)))) break;
        runs++;
        if (killerOf(verdict) !== null && !this.failingUnchanged.has(replayArguments(run)))
          return { kill: run, runs, cpuSeconds };
      }
    } catch (error) {
      if (!outOfTime.test(String(error))) throw error;
    }
    return { kill: null, runs, cpuSeconds: cpuSecondsMax };
  }

  private async checkUnchanged(run: CampaignRun): Promise<void> {
    const replay = replayArguments(run);
    if (this.checked.has(replay)) return;
    this.checked.add(replay);
    const { report } = await runSeed(run.seed, {
      ...makeCampaignOptions(this.task),
      makePlan: () => run.plan,
    });
    if (killerOf(report.verdict) === null) return;
    this.failingUnchanged.add(replay);
    process.stdout.write(
      `THE UNCHANGED CODE FAILS quorate sim ${replay}: ${describeVerdict(report.verdict)}\n`,
    );
  }
}
