/**
 * What a campaign of `quorate sim` achieves in one CPU minute: seeds, and executed lines of the production sources.
 */

import { describeVerdict } from "@quorate/sim";
import { loadDefaultTask } from "../../tests/mutation/campaigns.ts";
import { coverageReport } from "../../verification/commands/src/sim/line-coverage/coverage-report.ts";
import { campaignRuns, rising } from "../../verification/commands/src/sim/run-campaign.ts";
import type { PoolCoverage } from "../../verification/commands/src/sim/worker-pool.ts";

/** Prints the results as they come. Throws if a run fails. */
export async function measureCpuMinute(): Promise<void> {
  console.log(`whole-stack seeds: ${await countSeeds(["--flavour", "stack"])}`);
  const seeds = await countSeeds([]);
  console.log(`seeds of the default campaign: ${seeds}`);
  // Counting lines slows a worker down, so the same seeds run again.
  const coverage: PoolCoverage = { lines: new Map(), missingWorkers: 0 };
  await countSeeds(["--coverage"], seeds, coverage);
  console.log(coverageReport(coverage.lines, coverage.missingWorkers).join("\n"));
}

/** Runs seeds from 1 in a fresh worker: up to `lastSeed`, or else as many as finish within a minute of its CPU time, start-up included. */
async function countSeeds(
  flags: readonly string[],
  lastSeed = Infinity,
  coverage: PoolCoverage | null = null,
): Promise<number> {
  const seeds = rising(1, (seed) => seed <= lastSeed);
  const pool = { jobs: 1, seeds, coverage, signal: new AbortController().signal };
  for await (const { seed, report, cpuSeconds = 0 } of campaignRuns(await loadDefaultTask(flags), 1, pool)) {
    if (report.verdict.kind !== "pass") throw new Error(`seed ${seed}: ${describeVerdict(report.verdict)}`);
    if (lastSeed === Infinity && cpuSeconds > 60) return seed - 1;
  }
  return lastSeed;
}
