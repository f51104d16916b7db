/**
 * Notices a second cluster of this member's deployment, and arranges that the younger one gives way. See "When two clusters meet" in
 * the README.
 */

import type { MemberClock } from "../clock.ts";
import type { LifeCycle } from "../life-cycle/life-cycle.ts";
import { type FoundMember, isOtherIncarnation } from "../peer-discovery/affiliation.ts";
import { type Discovery, membersAmong, type Poll } from "../peer-discovery/discovery.ts";
import {
  decodeStatus,
  membersMax,
  type Scope,
  type Standing,
  type StatusQuestion,
} from "../peer-discovery/messages.ts";
import { standingOf, tokenMargin, yieldsTo } from "../peer-discovery/rivalry.ts";
import type { Roster } from "../replica/roster.ts";

type RivalWatchDeps = {
  readonly id: number;
  readonly life: LifeCycle;
  readonly discovery: Discovery;
  readonly clock: MemberClock;
  readonly wallNow: () => number;
};
type OwnCluster = { readonly roster: Roster; readonly incarnation: number | null };

export class RivalWatch {
  /** Whether the last poll has found another cluster, or listed addresses that could hide one. */
  isAlert = false;
  private readonly deps: RivalWatchDeps;
  private readonly startedAtMs: number;
  /** The wall clock at the start, minus the monotonic one. A clock that is corrected later must not make the cluster look older. */
  private readonly offsetMs: number;
  /** Members of other clusters that have polled this one, or were found earlier. The names may omit them. */
  private readonly callers = new Set<string>();
  private isRaising = false;
  /** The highest revision that a rival has reported; null once this cluster is above it. */
  private rivalRevision: number | null = null;

  constructor(deps: RivalWatchDeps) {
    this.deps = deps;
    this.startedAtMs = deps.wallNow();
    this.offsetMs = this.startedAtMs - deps.clock.now();
  }

  /** Undefined without a store, and where the archive decides which cluster serves. */
  standing({ roster, incarnation }: OwnCluster): Standing | undefined {
    const { life, clock } = this.deps;
    if (life.tokens === null || life.settings.autoRecover || roster.incarnation !== incarnation)
      return undefined;
    return standingOf(roster, life.tokens.latest(), this.startedAtMs, this.offsetMs + clock.now());
  }

  /** Takes another node's poll. Returns whether this member should poll soon. */
  noteQuestion(
    { at: [at], incarnation: theirs, yieldsAbove }: StatusQuestion,
    incarnation: number | null,
  ): boolean {
    const { callers } = this;
    if (!isOtherIncarnation(incarnation, theirs)) return yieldsAbove !== undefined;
    if (yieldsAbove !== undefined) this.raiseAbove(yieldsAbove);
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
      incarnation === null || life.settings.autoRecover
        ? []
        : others.filter((one) => one.tenureMs !== 0 && this.isRival(one, poll.scope));
    const members = membersAmong(poll.statuses);
    const [rival] = rivals;
    for (const { address } of rivals) if (this.callers.size < membersMax) this.callers.add(address);
    this.isAlert = others.length > 0 || poll.failures.some(({ sign }) => sign !== "absent");
    if (rival === undefined || incarnation === null) {
      life.notePeers(members.length > 0 ? "cluster-found" : "no-cluster");
      return this.succeedRival();
    }
    for (const { standing } of rivals)
      if (standing !== undefined) this.rivalRevision = Math.max(this.rivalRevision ?? 0, standing.revision);
    const own = this.standing(readState());
    const ours = [
      ...poll.statuses.keys(),
      ...readState()
        .roster.list()
        .flatMap(({ addresses }) => addresses),
    ];
    const older = rivals.filter(
      (one) =>
        (this.listsBoth(one, ours) || hasGrown(one.scope, poll.scope, ours)) &&
        // All members that report this founding time must agree on the age, because one may have a wrong clock.
        rivals.every(
          ({ standing }) => standing?.sinceUs !== one.standing?.sinceUs || yieldsTo(own, standing),
        ),
    );
    if (own === undefined || older.length === 0) {
      const remedy = yieldsTo(rival.standing, own)
        ? "That one is younger, and gives way by itself"
        : `Stop the members of one, and start them without their data. ${rival.standing === undefined ? `That one does not report its revision: if it is higher than ${own?.revision ?? "this one's"}, keep it, or fencing tokens fall` : "Keep the other running meanwhile, so that it raises its fencing tokens"}`;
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
        older.some((asked) => asked.incarnation === one.incarnation) &&
        one.hasLeader === true &&
        (one.standing?.revision ?? 0) > yieldsAbove,
    );
    if (ready === undefined)
      life.notePeers(
        "second-cluster",
        `the member at ${older[0]?.address} belongs to another cluster of this deployment, which is older. This one gives way once that one has raised its fencing tokens`,
      );
    else
      life.notePeers(
        "older-cluster",
        `the member at ${ready.address} belongs to another cluster of this deployment, which is older. This replica joins it, and drops all that its own cluster has stored since ${new Date(own.sinceUs / 1000).toISOString()}: revisions ${own.sinceUs + 1} to ${revision}`,
      );
    return true;
  }

  /** A member of another deployment may have taken over an address of this one, but its names stand for mostly other addresses. */
  isRival({ hasLeader, scope }: FoundMember, own: Scope): boolean {
    return hasLeader === true && (this.wereMostListed(scope?.addresses ?? []) || includesAll(scope, own));
  }

  /** Dropping data needs more evidence: the rival's names stand for nodes of both clusters at once. */
  private listsBoth({ scope }: FoundMember, ours: readonly string[]): boolean {
    const addresses = scope?.addresses ?? [];
    const theirs = addresses.filter((address) => !ours.includes(address));
    return theirs.length < addresses.length && this.wereMostListed(theirs);
  }

  private wereMostListed(addresses: readonly string[]): boolean {
    return (
      2 * addresses.filter((address) => this.deps.discovery.wasListed(address)).length > addresses.length
    );
  }

  /** Continues above a rival that has gone, as when an operator has stopped it. While both run, they would outbid each other for ever. */
  private succeedRival(): boolean {
    if (this.rivalRevision === null) return false;
    const revision = this.rivalRevision + tokenMargin;
    if ((this.deps.life.tokens?.latest() ?? 0) > revision) this.rivalRevision = null;
    else this.raiseAbove(revision);
    return this.isRaising;
  }

  private raiseAbove(revision: number): void {
    const { tokens } = this.deps.life;
    if (tokens === null || tokens.latest() > revision || this.isRaising) return;
    this.isRaising = true;
    // Rounded, so that the requests of several members lead to one raise.
    const target = (Math.ceil(revision / tokenMargin) + 1) * tokenMargin;
    void tokens.raise(target).then(() => (this.isRaising = false));
  }
}

/** Whether the later list is the earlier one plus some of `added`, as when a deployment that lists its addresses is scaled up. */
function hasGrown(earlier: Scope | undefined, later: Scope, added: readonly string[]): boolean {
  const isAdded = (address: string): boolean => added.includes(address);
  return (
    includesAll(later, earlier) && later.addresses.some(isAdded) && earlier?.addresses.some(isAdded) === false
  );
}

/** A single address may have changed hands. */
function includesAll(list: Scope | undefined, part: Scope | undefined): boolean {
  const addresses = part?.addresses ?? [];
  return addresses.length > 1 && addresses.every((address) => list?.addresses.includes(address));
}
