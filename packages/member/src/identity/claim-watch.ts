/**
 * Gathers the evidence on whether this process may use its ID: after a move, as a copy, or as the only voter that its data list.
 */

import {
  type Claim,
  type ClaimFinding,
  judgeClaim,
  judgeSoleVoter,
  moveDelayMs,
  nextClaim,
} from "../life-cycle/identity-verdicts.ts";
import {
  type FoundMember,
  hasDiverged,
  isOtherIncarnation,
  isUnrelated,
  lineageAt,
} from "../peer-discovery/affiliation.ts";
import { membersAmong, type Poll } from "../peer-discovery/discovery.ts";
import type { MemberStatusResponse, Scope } from "../peer-discovery/messages.ts";
import { adviseForce } from "../peer-discovery/shortage.ts";
import { isDepartureProven } from "./departure-proof.ts";
import {
  type ConflictLog,
  type GuardedState,
  type IdentityDeps,
  lastingMs,
  type OwnState,
  recurrenceMs,
} from "./identity-deps.ts";

type Responses = Poll["responses"];

export class ClaimWatch {
  claim: Claim;
  /** The end of the last search. */
  searchedAtMs = Number.NEGATIVE_INFINITY;
  /** What a member that has moved waits for; empty before its first search. */
  waitReason = "";
  private readonly deps: IdentityDeps;
  private readonly log: ConflictLog;
  private startedAtMs = 0;
  private hasMoved = false;
  /** The member with the highest commit index in the last search. */
  private ahead: FoundMember | undefined;
  /** A listed member that leads, or will, while this one {@link isRestoredAlone}. */
  private restoredRival: FoundMember | undefined;
  /** How long after its start a member that is alone waits for members that it does not know, and for a process at its recorded address. */
  private othersAwaitedMs: number;
  private originalAwaitedMs = 0;

  constructor(deps: IdentityDeps, log: ConflictLog) {
    const { life, isNew, expectsOthers } = deps;
    this.deps = deps;
    this.log = log;
    this.claim =
      life.contents.verdict === "copy" ? "copy" : life.settings.isStatic || isNew ? "held" : "pending";
    this.othersAwaitedMs = expectsOthers ? recurrenceMs : 0;
  }

  start({ roster }: OwnState): void {
    this.startedAtMs = this.deps.clock.now();
    this.hasMoved =
      roster.list().length > 1 && this.elsewhere(roster.get(this.deps.id)?.addresses).length > 0;
  }

  /** Whether it must stay away from its peers until its ID is known to be free. */
  get isInDoubt(): boolean {
    return this.claim === "pending" && this.hasMoved;
  }

  noteLeader(): void {
    this.claim = nextClaim(this.claim, "leader");
  }

  /** The names of a seed lead only to itself, so the members that have joined it must dial it, and be polled. */
  noteDial(): void {
    this.othersAwaitedMs = lastingMs;
  }

  /** Whether it has restarted from a disk that lists no other member, and has had no leader since. An archive's lease protects it better. */
  isAlone({ hasHadLeader, roster }: GuardedState): boolean {
    const { isTemporary, autoRecover } = this.deps.life.settings;
    return !this.deps.isNew && !isTemporary && !autoRecover && !hasHadLeader && roster.list().length === 1;
  }

  /** Whether a static member's settings list members that its data do not. */
  hasUnknownPeers(state: GuardedState): boolean {
    return this.deps.configuredPeers.length > 0 && this.isAlone(state);
  }

  isRestoredAlone({ hasHadLeader, roster }: GuardedState): boolean {
    return !hasHadLeader && roster.autopilot === null && roster.isRestored && roster.list().length === 1;
  }

  /** Whether a member of the same cluster incarnation belongs to a copy of this cluster, or this one to a copy of that. */
  isFork({ incarnation, applied, roster }: OwnState, scope: Scope, status: MemberStatusResponse): boolean {
    const { lineage, requester } = status;
    if (status.incarnation !== incarnation) return false;
    if (hasDiverged(lineageAt(applied, roster), lineage)) return true;
    // This member may have applied too few entries to decide.
    const hasMovedThere = !this.hasMoved && this.elsewhere(requester?.addresses).length > 0;
    return hasMovedThere && (lineage?.applied ?? 0) > applied && isUnrelated(scope, status);
  }

  /** The search of a static member that {@link hasUnknownPeers}. */
  async probeUnknownPeers({ incarnation, lastIndex }: OwnState): Promise<void> {
    const { discovery, configuredPeers, clock } = this.deps;
    const members = membersAmong(await discovery.probe(configuredPeers, incarnation));
    this.ahead = members.find((one) => one.incarnation === incarnation && (one.commit ?? 0) > lastIndex);
    this.searchedAtMs = clock.now();
  }

  /** The addresses at which this member's own data record it, if it has moved and does not hold its ID. */
  formerAddresses({ roster }: OwnState): readonly string[] {
    return this.claim !== "held" && this.hasMoved ? this.elsewhere(roster.get(this.deps.id)?.addresses) : [];
  }

  /** The further addresses at which the members of a poll record it. */
  reportedAddresses({ statuses }: Poll, former: Responses): readonly string[] {
    const known = membersAmong(statuses).flatMap(({ requester }) => this.elsewhere(requester?.addresses));
    return known.filter((address) => !former.has(address));
  }

  /** Takes a poll, and the responses at the former addresses. Returns whether the ID has just been found free. */
  observe(state: GuardedState, poll: Poll, former: Responses): boolean {
    const { id, discovery, clock, expectsOthers } = this.deps;
    this.searchedAtMs = clock.now();
    this.ahead = membersAmong(poll.statuses).toSorted(
      (one, other) => (other.commit ?? 0) - (one.commit ?? 0),
    )[0];
    this.restoredRival = membersAmong(poll.responses).find(
      ({ address, process = 0, hasLeader, isRestoredAlone, claim }) =>
        poll.scope.addresses.includes(address) &&
        claim !== "copy" &&
        (hasLeader === true || (isRestoredAlone === true && process < discovery.process)),
    );
    const members = membersAmong(poll.statuses).filter(({ claim }) => claim !== "copy");
    const twins = [...members, ...membersAmong(former)].filter(
      (one) =>
        one.node.id === id &&
        one.process !== discovery.process &&
        one.claim !== "copy" &&
        !isOtherIncarnation(state.incarnation, one.incarnation),
    );
    const delayMs = moveDelayMs({
      former: failuresAmong(former),
      named: poll.scope.addresses,
      isNamed: poll.named.includes(id),
      isOutdated: members.some(({ requester }) => (requester?.acknowledged ?? 0) > state.lastIndex),
      hasDeparted: isDepartureProven(this.deps, state, members),
    });
    const finding = judgeClaim({
      isOutranked:
        !state.hasHadLeader &&
        twins.some(({ claim = "held", hasLeader }) => claim === "held" && (hasLeader || this.hasMoved)),
      isRestoredTwice: expectsOthers && this.isRestoredAlone(state) && this.restoredRival?.hasLeader === true,
      twins: twins.map(({ claim = "held" }) => claim),
      members: members.length,
      remainingMs: delayMs - (clock.now() - this.startedAtMs),
    });
    const wasPending = this.claim === "pending";
    this.claim = nextClaim(this.claim, finding);
    if (this.claim === "copy") this.log.report(this.describeCopy(state), 0, "copy");
    else if (twins.length > 0)
      this.log.report(
        `the process at ${twins[0]?.address} has this member's ID too. Stop the one that runs on a copy of the data directory`,
      );
    if (this.isAlone(state)) this.awaitOriginal(state, poll, twins.length > 0);
    if (this.claim === "pending" && former.size > 0) {
      this.waitReason = `this member was at ${[...former.keys()].join(", ")}, and waits ${describeWait(finding, delayMs)}`;
      if (finding !== "twin") this.log.reportWait(this.waitReason);
    }
    return wasPending && this.claim === "held";
  }

  /** Whether a member that is the only voter by its own data may elect itself. */
  mayLeadAlone(state: GuardedState, isAccused: boolean): boolean {
    const { isNew, clock, expectsOthers, life } = this.deps;
    const { ahead, claim, startedAtMs } = this;
    const isBehind = (ahead?.commit ?? 0) > state.lastIndex;
    // A leader may have contacted a static member, and not yet have sent it the configuration.
    const mayHaveGrown = this.hasUnknownPeers(state) || (isBehind && state.roster.list().length === 1);
    const isSecond = this.restoredRival !== undefined || claim === "copy";
    const finding = judgeSoleVoter({
      restore: !expectsOthers || !this.isRestoredAlone(state) ? "none" : isSecond ? "second" : "first",
      isCurrent: isNew || (life.settings.isStatic && !mayHaveGrown),
      isCopyOrReplaced: claim === "copy" || life.contents.verdict === "replaced",
      ...{
        isAccused,
        isBehind,
        waitedMs: clock.now() - startedAtMs,
        searchedMs: this.searchedAtMs - startedAtMs,
      },
      othersAwaitedMs: this.isAlone(state) ? Math.max(this.othersAwaitedMs, this.originalAwaitedMs) : 0,
    });
    if (finding === "older-copy")
      this.log.report(
        `the member at ${ahead?.address} has committed entries that this one lacks, so this data directory is an older copy. ${ahead?.hasLeader === true ? "That member has a leader, and this one waits to hear from it" : `Start the other voters; if there are none, ${adviseForce("that one")}`}`,
        lastingMs,
      );
    return finding === "lead";
  }

  /** The only member has no peer that could confirm a move, so it waits just if the names still list its former address. */
  private awaitOriginal({ roster }: OwnState, poll: Poll, hasTwin: boolean): void {
    const { id, discovery } = this.deps;
    const isNamed = poll.named.includes(id);
    // A name that does not list this process yet may only be stale.
    const named = isNamed ? poll.scope.addresses : discovery.names;
    const recorded = this.elsewhere(roster.get(id)?.addresses).filter((address) => named.includes(address));
    const former = failuresAmong(poll.responses).filter(({ address }) => recorded.includes(address));
    this.originalAwaitedMs =
      hasTwin && recorded.length > 0
        ? Number.POSITIVE_INFINITY
        : moveDelayMs({ former, named, isNamed, isOutdated: false, hasDeparted: false });
    if (this.originalAwaitedMs > 0)
      this.log.reportWait(
        `this member was at ${recorded.join(", ")}, and waits in case this is a copy and the member is restarting there`,
      );
  }

  private describeCopy(state: GuardedState): string {
    const { life } = this.deps;
    return this.isRestoredAlone(state)
      ? `this member was restored as a cluster of its own, and the names to join have led to another one. To join that, empty this data directory; to use this one, stop the others, empty theirs, delete ${life.directory.verdictFile("copy")} and restart this member`
      : life.explain("copy");
  }

  /** The addresses on record, unless this process has one of them. */
  private elsewhere(recorded: readonly string[] = []): readonly string[] {
    return recorded.some((address) => this.deps.transport.advertised.includes(address)) ? [] : recorded;
  }
}

function describeWait(finding: ClaimFinding, delayMs: number): string {
  if (finding === "twin") return "until the other process with its ID is stopped";
  if (finding === "no-member") return "until the names to join lead to another member";
  return Number.isFinite(delayMs)
    ? `for ${delayMs / 1000} s, in case this is a copy and the member is restarting there`
    : "until the process there has identified itself";
}

function failuresAmong(responses: Responses): { address: string; cause: string | null }[] {
  return [...responses].flatMap(([address, one]) => ("cause" in one ? [{ address, cause: one.cause }] : []));
}
