/**
 * Notices a second cluster of this member's deployment, and arranges that the younger one gives way. See "When two clusters meet" in
 * the README.
 */

import type { LifeCycle } from "../life-cycle/life-cycle.ts";
import type { Roster } from "../replica/roster.ts";
import { type FoundMember, isOtherIncarnation } from "./affiliation.ts";
import { type Discovery, membersAmong, type Poll } from "./discovery.ts";
import { decodeStatus, membersMax, type Standing, type StatusQuestion } from "./messages.ts";
import { standingOf, tokenMargin, yieldsTo } from "./rivalry.ts";

type RivalWatchDeps = {
  readonly id: number;
  readonly life: LifeCycle;
  readonly discovery: Discovery;
  readonly wallNow: () => number;
};
type OwnCluster = { readonly roster: Roster; readonly incarnation: number | null };

export class RivalWatch {
  /** Whether the last poll has found a second cluster, or listed addresses that could hide one. */
  isAlert = false;
  private readonly deps: RivalWatchDeps;
  private readonly startedAtMs: number;
  /** Members of other clusters that have polled this one. Its own names may omit them. */
  private readonly callers = new Set<string>();
  private isRaising = false;

  constructor(deps: RivalWatchDeps) {
    this.deps = deps;
    this.startedAtMs = deps.wallNow();
  }

  /** Undefined without a store, and where the archive decides which cluster serves. */
  standing({ roster, incarnation }: OwnCluster): Standing | undefined {
    const { life, wallNow } = this.deps;
    if (life.tokens === null || life.settings.autoRecover || roster.incarnation !== incarnation)
      return undefined;
    return standingOf(roster, life.tokens.latest(), this.startedAtMs, wallNow());
  }

  /** Takes another node's poll. Returns whether this member should poll soon. */
  noteQuestion(
    { at: [at], incarnation: theirs, yieldsAbove }: StatusQuestion,
    incarnation: number | null,
  ): boolean {
    const { callers } = this;
    const { tokens } = this.deps.life;
    if (!isOtherIncarnation(incarnation, theirs)) return yieldsAbove !== undefined;
    if (yieldsAbove !== undefined && tokens !== null && tokens.latest() <= yieldsAbove && !this.isRaising) {
      this.isRaising = true;
      void tokens.raise(yieldsAbove + tokenMargin).then(() => (this.isRaising = false));
    }
    if (at === undefined || callers.has(at) || callers.size >= membersMax) return false;
    callers.add(at);
    return true;
  }

  /** Reports a poll to the life cycle. Returns whether this member should poll again soon. */
  async observe(readState: () => OwnCluster, poll: Poll): Promise<boolean> {
    const { id, life, discovery } = this.deps;
    const { incarnation } = readState();
    const unpolled = [...this.callers].filter((address) => !poll.foreign.has(address));
    const probed = membersAmong(await discovery.probe(unpolled, incarnation));
    const others = [
      ...membersAmong(poll.foreign),
      ...probed.filter((one) => isOtherIncarnation(incarnation, one.incarnation)),
    ];
    for (const address of unpolled)
      if (!others.some((one) => one.address === address)) this.callers.delete(address);
    const rivals =
      incarnation === null || life.settings.autoRecover ? [] : others.filter((one) => this.isRival(one));
    const members = membersAmong(poll.statuses);
    const [rival] = rivals;
    this.isAlert = rival !== undefined || poll.failures.some(({ sign }) => sign !== "absent");
    if (rival === undefined || incarnation === null) {
      life.notePeers(members.length > 0 ? "cluster-found" : "no-cluster");
      return false;
    }
    const own = this.standing(readState());
    const older = rivals.filter((one) => yieldsTo(own, one.standing));
    if (own === undefined || older.length === 0) {
      const remedy = yieldsTo(rival.standing, own)
        ? "That one is younger, and gives way once all replicas run this release"
        : "Stop the members of one, and start them without their data";
      life.notePeers(
        "second-cluster",
        `the member at ${rival.address} belongs to another cluster of this deployment. Both grant locks, and they have different data. ${remedy}`,
      );
      return false;
    }
    const revision = Math.max(own.revision, ...members.map(({ standing }) => standing?.revision ?? 0));
    const yieldsAbove = revision + tokenMargin;
    const question = { ask: "status", id, at: [], incarnation, yieldsAbove } as const;
    const responses = await Promise.all(
      [...older, ...members].map(
        async ({ address }) => [address, await discovery.ask(address, question, decodeStatus)] as const,
      ),
    );
    const ready = membersAmong(responses).find(
      (one) =>
        this.isRival(one) && yieldsTo(own, one.standing) && (one.standing?.revision ?? 0) > yieldsAbove,
    );
    if (ready === undefined)
      life.notePeers(
        "second-cluster",
        `the member at ${older[0]?.address} belongs to another cluster of this deployment, which is older. This one gives way once that one has raised its fencing tokens, for which all its replicas must run this release`,
      );
    else
      life.notePeers(
        "older-cluster",
        `the member at ${ready.address} belongs to another cluster of this deployment, which is older. This replica joins it, and drops all that its own cluster has stored since ${new Date(own.sinceUs / 1000).toISOString()}: revisions ${own.sinceUs + 1} to ${revision}`,
      );
    return true;
  }

  /** A member of another deployment may have taken over an address of this one, but its names stand for mostly other addresses. */
  private isRival({ hasLeader, scope }: FoundMember): boolean {
    const addresses = scope?.addresses ?? [];
    return (
      hasLeader === true &&
      2 * addresses.filter((address) => this.deps.discovery.wasListed(address)).length > addresses.length
    );
  }
}
