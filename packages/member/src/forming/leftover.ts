/**
 * The two harms that a resumed temporary directory could do. Where no survivor may continue, as beside an archive, it would keep new
 * replicas from founding a cluster for ever. And another cluster may have issued higher tokens since it was last used.
 */

import { isLoopback, parseAddress } from "@quorate/transport";
import { foundingTimeOf } from "../cluster/bootstrap.ts";
import { waitFor } from "../cluster/waiting.ts";
import type { Tokens } from "../life-cycle/life-cycle.ts";
import type { Engine } from "../loop/engine.ts";
import type { Poll } from "./discovery.ts";
import type { Forming } from "./settings.ts";

/** How long the missing members may take to restart. */
const patienceMs = 30_000;
/** How long a start waits to learn whether any member has kept running. */
const pollWaitMs = 5000;

export class Leftover {
  isStarting = true;
  /** Whether no member has kept running; null while that is unknown. */
  hadFullStop: boolean | null;
  private readonly forming: Forming;
  private readonly wallNow: () => number;
  private readonly startedAtUs: number;
  private blocksSinceMs: number | null = null;

  constructor(forming: Forming, isNew: boolean, wallNow: () => number) {
    this.forming = forming;
    this.wallNow = wallNow;
    this.startedAtUs = wallNow() * 1000;
    this.hadFullStop = isNew ? false : null;
  }

  /** When this member has started, in milliseconds since 1970, if that has ended a full stop. */
  get resumedAtMs(): number | undefined {
    return this.hadFullStop === true ? Math.floor(this.startedAtUs / 1000) : undefined;
  }

  noteFullStop(hadFullStop: boolean): void {
    this.hadFullStop ??= hadFullStop;
  }

  /** After a full stop, has the cluster continue at the clock, as a new one would. Never rejects. */
  async beforeServing(engine: Engine, tokens: Tokens | null): Promise<void> {
    const { roster } = engine.replica;
    await waitFor(engine, () => this.hadFullStop, pollWaitMs);
    this.noteFullStop(false);
    // Earlier releases, which record no names, fail at a raise.
    const canRaise =
      foundingTimeOf(roster.incarnation) !== null &&
      roster.list().every(({ placement }) => placement?.names !== undefined);
    if (this.hadFullStop === true && canRaise && tokens !== null && tokens.latest() < this.startedAtUs)
      await tokens.raise(Math.floor(this.wallNow()) * 1000, "keep");
    this.isStarting = false;
  }

  /**
   * Takes a poll. Returns whether nothing but resumed directories has kept enough founders waiting for a while. An archive bars founders,
   * so with one only `hasRestoredRival` counts; it is null without an archive.
   */
  isInTheWay(
    { atMs, statuses, named, scope }: Poll,
    isRecovering: boolean,
    hasRestoredRival: boolean | null,
  ): boolean {
    const { placement, timing } = this.forming;
    const { expect = 0 } = placement;
    const nodes = [...statuses.values()];
    // The next run of a test begins with its seed, and must not wait for the other replicas of the last run.
    const isSeedOfTest =
      expect === 1 &&
      placement.trustsName !== true &&
      nodes.length === 0 &&
      !named.includes(null) &&
      scope.addresses.every((address) => isLoopback(parseAddress(address).host));
    const blocksFounders =
      (!isRecovering || isSeedOfTest) &&
      expect > 0 &&
      nodes.every((one) => (one.stage === "member" ? one.isLeftover === true : !one.hasSeenCluster)) &&
      new Set(nodes.map(({ node }) => node.id)).size + 1 >= expect &&
      2 * named.filter((id) => id !== null).length > named.length;
    // That setting prefers an outage to a loss.
    const blocks = timing.recoverAfterMs !== Number.POSITIVE_INFINITY && (hasRestoredRival ?? blocksFounders);
    this.blocksSinceMs = blocks ? (this.blocksSinceMs ?? atMs) : null;
    // If every address responds, nobody else is expected.
    const waitMs = Math.min(
      patienceMs / (named.includes(null) ? 1 : 6),
      (timing.startTimeoutMs ?? Number.POSITIVE_INFINITY) / 4,
    );
    return this.blocksSinceMs !== null && atMs - this.blocksSinceMs >= waitMs;
  }
}
