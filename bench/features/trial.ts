/**
 * The commands with which a replica runs its part of a load.
 */

import { callMany, type Load, type Plan, type Trial } from "./load.ts";
import type { Features } from "./systems.ts";

export function trialCommands(featuresOf: () => Features) {
  let current: { readonly load: Load; readonly plan: Plan; readonly trial: Trial };
  let results: readonly unknown[] = [];
  return {
    /** Resolves to false if the build lacks the feature. */
    async prepareTrial(title: string, plan: Plan): Promise<boolean> {
      const load = (await import("./loads.ts")).loads.find((each) => each.title === title) as Load;
      const trial = await load.prepare(featuresOf(), plan);
      if (trial === null) return false;
      [current, results] = [{ load, plan, trial }, []];
      return true;
    },

    /** Resolves to the growth of the resident size, in bytes. */
    async runTrial(): Promise<number> {
      const { load, plan, trial } = current;
      const step = load.isLocal ? 1 : 3;
      if (plan.replica >= step) return 0;
      const startBytes = process.memoryUsage.rss();
      const returned = await callMany(plan.calls / step, load.callers, async (index) =>
        trial.call?.(step * index + plan.replica),
      );
      results = trial.lateResults ?? returned;
      return process.memoryUsage.rss() - startBytes;
    },

    resultCount: (): number => results.length,

    trialResults: (): readonly unknown[] => results,

    checkTrial: async (all: readonly unknown[]): Promise<void> => void (await current.trial.check(all)),

    closeTrial: async (): Promise<void> => void (await current.trial.close?.()),

    /** The length of the Raft log, or null on Redis. */
    logIndex: async (): Promise<number | null> =>
      (await featuresOf().build?.client.maintenance.status())?.raftIndex ?? null,
  };
}
