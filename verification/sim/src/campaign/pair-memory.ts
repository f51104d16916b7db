/**
 * Tracks which pairs a campaign has rarely covered, so that some of its seeds can be directed at them.
 *
 * The choice must not depend on the number of processes. It therefore uses only the runs up to a fixed earlier position,
 * which have been reported by then with any number of processes. To replay such a seed, name its flavour.
 */

import { type Pair, pairMark, pairName } from "../plan/pairs.ts";
import type { CampaignRun } from "./campaign.ts";

/** Runs from one ranking to the next. */
const blockRuns = 256;
/**
 * The maximum number of runs that are started but not yet reported. The runs of the current ranking are never among them.
 */
export const unreportedRunsMax = 2 * blockRuns;
/** One seed of so many is directed. */
const directedEvery = 4;

export class PairMemory {
  private readonly pairs: readonly Pair[];
  /**
   * By pair name: the runs that covered it and the runs directed at it, so that an unreachable pair is not attempted
   * forever.
   */
  private readonly runs = new Map<string, number>();
  private told = 0;
  /** The rarest, after each block. */
  private readonly rankings: (readonly string[])[] = [];

  constructor(pairs: readonly Pair[]) {
    this.pairs = pairs;
  }

  /** Takes a run; they come in the order of their seeds. */
  take({ plan, report }: Pick<CampaignRun, "plan" | "report">): void {
    for (const pair of this.pairs) {
      const name = pairName(pair);
      const count = Number(report.coverage.has(pairMark(pair))) + Number(plan.name.endsWith(`, ${name}`));
      if (count > 0) this.runs.set(name, (this.runs.get(name) ?? 0) + count);
    }
    if (++this.told % blockRuns === 0) this.rankings.push(this.rank());
  }

  /** The flavour of the seed at a place of the campaign, counted from 0; null: as the seed says. */
  flavourAt(place: number): string | null {
    // The first ranking is made after the first block, and two more may be under way.
    const ranking = this.rankings[Math.floor(place / blockRuns) - 1 - unreportedRunsMax / blockRuns];
    if (ranking === undefined || place % directedEvery !== 0) return null;
    return ranking[(place % blockRuns) / directedEvery] ?? null;
  }

  private rank(): readonly string[] {
    const runsOf = (name: string): number => this.runs.get(name) ?? 0;
    return this.pairs
      .map(pairName)
      .sort((one, other) => runsOf(one) - runsOf(other) || (one < other ? -1 : 1))
      .slice(0, blockRuns / directedEvery);
  }
}
