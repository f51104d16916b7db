/** Runs plans from seeds and returns their results. The browser test runs this both in a page and on Node. */

import { allCheckers, describeVerdict, runPlan, swarmPlan } from "@quorate/sim";

/** The results that must be identical on every platform. */
export type BrowserRun = {
  readonly seed: number;
  readonly hash: number;
  readonly observations: number;
  readonly entries: number;
  readonly verdict: string;
};

/** Runs shortened plans for some seeds. */
export async function runSeeds(seeds: readonly number[]): Promise<readonly BrowserRun[]> {
  const runs: BrowserRun[] = [];
  for (const seed of seeds) {
    const plan = swarmPlan(seed, { members: 3, safetyMs: 2500 });
    const { hash, figures, verdict } = await runPlan(plan, { checkers: allCheckers, searches: true });
    const { observations, entries } = figures;
    runs.push({ seed, hash, observations, entries, verdict: describeVerdict(verdict) });
  }
  return runs;
}
