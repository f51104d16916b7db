/**
 * Decides when a temporary replica gives up the directory that it has resumed. Where no name can show that the other members are gone,
 * that directory would keep new replicas from founding a cluster for ever.
 */

import type { Poll } from "./discovery.ts";
import type { Forming } from "./settings.ts";

/** How long the missing members may take to restart. */
const patienceMs = 30_000;

export class Leftover {
  private readonly forming: Forming;
  private blocksSinceMs: number | null = null;

  constructor(forming: Forming) {
    this.forming = forming;
  }

  /** Takes a poll. Returns whether nothing but resumed directories has kept enough founders waiting for a while. */
  isInTheWay({ atMs, statuses, named }: Poll, isRecovering: boolean): boolean {
    const { placement, timing } = this.forming;
    const { expect = 0 } = placement;
    const nodes = [...statuses.values()];
    const blocks =
      !isRecovering &&
      expect > 0 &&
      nodes.every((one) => (one.stage === "member" ? one.isLeftover === true : !one.hasSeenCluster)) &&
      new Set(nodes.map(({ node }) => node.id)).size + 1 >= expect &&
      2 * named.filter((id) => id !== null).length > named.length;
    this.blocksSinceMs = blocks ? (this.blocksSinceMs ?? atMs) : null;
    // If every address responds, nobody else is expected.
    const waitMs = Math.min(
      patienceMs / (named.includes(null) ? 1 : 6),
      (timing.startTimeoutMs ?? Number.POSITIVE_INFINITY) / 4,
    );
    return this.blocksSinceMs !== null && atMs - this.blocksSinceMs >= waitMs;
  }
}
