/**
 * Applies the README's identity rules to one process. It polls the other nodes, locates its peers, and reports to the life
 * cycle whether it may use its ID, was removed, or has a second cluster beside it. None of that needs a quorum, so all members may move at once.
 */

import { settingName } from "@quorate/foundation";
import type { LifeCycleReason } from "@quorate/foundation/log-events";
import type { NodeId } from "@quorate/raft";
import type { Verdict } from "@quorate/storage";
import { isAddress, type TcpTransport, type TransportEvent } from "@quorate/transport";
import type { MemberClock } from "../clock.ts";
import type { MemberEvent } from "../event.ts";
import type { LifeCycle } from "../life-cycle/life-cycle.ts";
import { RestartRequest } from "../life-cycle/outcome.ts";
import { definiteError } from "../member-error.ts";
import type { Roster } from "../replica/roster.ts";
import {
  type FoundMember,
  hasDiverged,
  isOtherIncarnation,
  isUnrelated,
  lineageAt,
  withoutLeavers,
} from "./affiliation.ts";
import { type Discovery, type Failure, membersAmong, type Poll } from "./discovery.ts";
import { isRemovalProven, moveDelayMs } from "./identity-rules.ts";
import type { Leftover } from "./leftover.ts";
import { hasWaited, type MajorityWatch } from "./majority-watch.ts";
import {
  addressesPolledMax,
  type Claim,
  type MemberStatusResponse,
  type Scope,
  type Status,
  type StatusQuestion,
} from "./messages.ts";
import { RivalWatch } from "./rival-watch.ts";
import { adviseForce } from "./shortage.ts";

/** What a running member, or one under repair, knows of itself. */
export type OwnState = {
  readonly roster: Roster;
  readonly incarnation: number | null;
  /** The index up to which the roster is known to be current. */
  readonly applied: number;
  readonly lastIndex: number;
  readonly hasLeader: boolean;
  readonly hasLostQuorum: boolean;
};

export type IdentityGuardDeps = {
  readonly id: NodeId;
  /** A static member polls only when a peer rejects it as removed, or before it leads alone. */
  readonly isStatic: boolean;
  /** Whether the node had no data at its start. */
  readonly isNew: boolean;
  /** Whether the settings ask for more than one voter. */
  readonly expectsOthers: boolean;
  /** The addresses of the other members in the settings of a static member. */
  readonly configuredPeers: readonly string[];
  readonly life: LifeCycle;
  readonly wallNow: () => number;
  readonly transport: TcpTransport;
  readonly discovery: Discovery;
  readonly clock: MemberClock;
  readonly emit: (event: MemberEvent) => void;
  /** Called once, when the member must stop. */
  readonly onRemoved: (refusal: Refusal) => void;
};

type Refusal = Extract<TransportEvent, { kind: "refused-by-peer" }>;

/** The first search starts so long after the leader was lost, which is after an ordinary election. Later pauses grow. */
const searchAfterMs = 500;
const searchEveryMsMax = 5000;
/** The longest pause while a majority may be lost. */
const watchEveryMs = 750;
/** With a leader, a search only serves to notice a second cluster. */
const routineSearchMs = 30_000;
/** Shorter than the time that a founder waits for an existing cluster. */
export const seedSearchMs = 1500;
/** How long a sole voter waits for its first search, which a name server may delay. */
const firstSearchMsMax = 10_000;
/** Restarts and moves cause brief rejections. One that lasts this long is a conflict. */
const lastingMs = 5000;
/** Longer than the pause between two dials. */
const recurrenceMs = 3000;
/** Longer than the pause between two pings. */
const suddenMs = 2000;
const reportEveryMs = 25_000;
/** How long a member that has received nothing waits for its cluster to elect a leader, if the archive may replace that cluster. */
const strandedMs = 5000;

/** On the wire, only this text shows that a rejection is no evidence of a conflict. */
const uninformedText = "a new member has not received the member list yet";

const replacedRemedy =
  "If the other cluster is the right one, move this member's data directory away; otherwise stop the other cluster. Then restart this member.";

export class IdentityGuard {
  /** The other members of this cluster that responded to the last search. */
  members: readonly FoundMember[] = [];
  /** Null unless this is a replica that allows a recovery from a lost majority. */
  majority: MajorityWatch | null = null;
  /** Null unless this is a temporary replica without automatic recovery from an archive. */
  leftover: Leftover | null = null;
  /** The members whose last link was closed from their side, as at the end of a process. A partition leaves links silent, or resets them. */
  readonly ended = new Set<NodeId>();
  private readonly deps: IdentityGuardDeps;
  private readState: (() => OwnState) | null = null;
  private claim: Claim;
  /** The member with the highest commit index in the last search. */
  private ahead: FoundMember | undefined;
  /** Whether an unknown member has dialed this one while it was alone. */
  private isDialed = false;
  /** How long after its start a member that is alone leaves its ID to a process at its recorded address. */
  private originalAwaitedMs = 0;
  /** A listed member that leads, or will, while this one {@link isRestoredAlone}. */
  private restoredRival: FoundMember | undefined;
  /** The nodes that the names led to in the last search. */
  private named: Poll["named"] = [];
  private hasMoved = false;
  private hasHadLeader = false;
  /** Whether most of the addresses to join have responded to the last search, or refused it. */
  private hasReachedMost = false;
  /** Whether its cluster has kept working beside one that was rescued from it. */
  private hasOutlivedAccuser = false;
  /** This member is reported as removed, without proof, and has no leader. */
  private isAccused = false;
  private readonly rivals: RivalWatch;
  private isRemoved = false;
  /** The latest rejection as removed, until a search has disproved it. */
  private rejection: Refusal | null = null;
  private startedAtMs = 0;
  private leaderAtMs = 0;
  private searchedAtMs = Number.NEGATIVE_INFINITY;
  private isSearching = false;
  private hasNews = false;
  private isSearchUrgent = false;
  /** A dial's failure is reported right after the refusal that caused it. */
  private isRefusalTaken = false;
  private readonly conflicts = new Map<string, { expiresAtMs: number; reportAtMs: number }>();

  constructor(deps: IdentityGuardDeps) {
    this.deps = deps;
    this.claim = deps.isStatic || deps.isNew ? "held" : "pending";
    if (deps.life.contents.verdict === "copy") this.claim = "copy";
    this.rivals = new RivalWatch(deps);
    deps.life.doubt = null;
    // Until the member list is read, no hello can be validated.
    deps.transport.suspend(this.claim === "pending" || this.isSuspended);
  }

  /** Call once the member's data are read, before it dials its peers. */
  start(readState: () => OwnState): void {
    const { id, clock } = this.deps;
    const { roster } = readState();
    this.readState = readState;
    this.startedAtMs = clock.now();
    this.leaderAtMs = clock.now();
    this.hasMoved = roster.list().length > 1 && this.elsewhere(roster.get(id)?.addresses).length > 0;
    this.updateLinks();
  }

  /** Call ten times per second. Returns the search, if it starts one. */
  poll(): Promise<void> | null {
    if (this.readState === null || this.isRemoved) return null;
    const state = this.readState();
    const nowMs = this.deps.clock.now();
    // A sole voter elects itself even without links.
    const hasLeader = state.hasLeader && !this.isSuspended;
    this.deps.discovery.hasLeader = hasLeader;
    if (hasLeader) {
      this.deps.life.noteLeader(state.incarnation ?? 0);
      this.leaderAtMs = nowMs;
      this.isSearchUrgent ||= !this.hasHadLeader && this.leftover?.hadFullStop === null;
      this.hasHadLeader = true;
      this.claim = "held";
    }
    const leaderlessMs = nowMs - this.leaderAtMs;
    const isUrgent = !hasLeader && (leaderlessMs >= searchAfterMs || !this.hasHadLeader);
    const pauseMs = isUrgent
      ? Math.min(searchEveryMsMax, leaderlessMs / 10)
      : this.hasLostSeeds
        ? seedSearchMs
        : this.rivals.isAlert
          ? searchEveryMsMax
          : Math.min(routineSearchMs, this.majority?.pollEveryMs ?? routineSearchMs);
    if (this.majority?.check(hasLeader) === true) this.isSearchUrgent = true;
    this.hasNews ||= hasLeader && this.leftover?.hadFullStop === null;
    const isWatching =
      (this.majority?.wantsPoll === true || this.isLeftover || hasWaited(this.deps.life.waits)) &&
      (hasLeader || isUrgent);
    const waitMs = this.hasNews ? 0 : isWatching ? Math.min(pauseMs, watchEveryMs) : pauseMs;
    const isDue = this.isSearchUrgent || nowMs - this.searchedAtMs >= Math.max(searchAfterMs, waitMs);
    const isQuiet = this.deps.isStatic && this.rejection === null && !this.isReplaced;
    if (this.isSearching || !isDue || (isQuiet && !this.hasUnknownPeers)) return null;
    this.isSearching = true;
    this.hasNews = false;
    this.isSearchUrgent = false;
    return (isQuiet ? this.probeUnknownPeers(state) : this.search(this.readState)).finally(
      () => (this.isSearching = false),
    );
  }

  /** A leader may have contacted such a member, and not yet have sent it the configuration. */
  private wasBehind(lastIndex: number): boolean {
    return this.readState?.().roster.list().length === 1 && (this.ahead?.commit ?? 0) > lastIndex;
  }

  /** Whether the names lead to no running member. An empty node that takes a seed's place then learns of the cluster only from a poll. */
  private get hasLostSeeds(): boolean {
    const { id, transport } = this.deps;
    const isRunning = (node: NodeId | null): boolean =>
      node !== null && (node === id || transport.stats(node)?.connected === true);
    return this.named.length > 0 && !this.named.some(isRunning);
  }

  /** Whether a static member's settings list members that its data do not. */
  private get hasUnknownPeers(): boolean {
    return this.deps.configuredPeers.length > 0 && this.isAlone;
  }

  private async probeUnknownPeers({ incarnation, lastIndex }: OwnState): Promise<void> {
    const { discovery, configuredPeers, clock } = this.deps;
    const members = membersAmong(await discovery.probe(configuredPeers, incarnation));
    this.ahead = members.find((one) => one.incarnation === incarnation && (one.commit ?? 0) > lastIndex);
    this.searchedAtMs = clock.now();
  }

  /** Whether a resumed temporary directory may lead. After a full stop, the others may have founded a cluster without it. @internal */
  mayResume(): boolean {
    if (this.leftover?.hadFullStop !== null || this.hasHadLeader || this.hasReachedMost) return true;
    // Under a name, the tenure awaits the listed replicas.
    const { addresses, isEmpty } = this.deps.discovery.listing;
    return !this.isLeftover && (addresses.length > 0 || isEmpty === true);
  }

  /** Whether a member that is the only voter by its own data may elect itself. The cluster may have grown since they were written. */
  mayLeadAlone(lastIndex: number): boolean {
    const { isNew, clock, expectsOthers } = this.deps;
    if (expectsOthers && this.isRestoredAlone && !this.mayLeadRestored()) return false;
    if (isNew || (this.deps.isStatic && !this.hasUnknownPeers && !this.wasBehind(lastIndex))) return true;
    if (this.claim === "copy" || this.isReplaced) return false;
    const waitedMs = clock.now() - this.startedAtMs;
    if (!Number.isFinite(this.searchedAtMs)) return waitedMs > firstSearchMsMax;
    // The names of a seed lead only to itself, so the members that have joined it must dial it, and be polled.
    const waitMs = this.isDialed ? lastingMs : expectsOthers ? recurrenceMs : 0;
    if (this.isAlone && waitedMs < Math.max(waitMs, this.originalAwaitedMs)) return false;
    const { ahead } = this;
    if (ahead === undefined || (ahead.commit ?? 0) <= lastIndex) return !this.isAccused;
    this.report(
      `the member at ${ahead.address} has committed entries that this one lacks, so this data directory is an older copy. Start the other voters; if there are none, ${adviseForce("that one")}`,
      lastingMs,
    );
    return false;
  }

  private get isRestoredAlone(): boolean {
    const roster = this.readState?.().roster;
    return (
      !this.hasHadLeader && roster?.autopilot === null && roster.origin !== "" && roster.list().length === 1
    );
  }

  /** The snapshot may have been restored on every machine. One of them leads, and the others wait for an operator. */
  private mayLeadRestored(): boolean {
    const { restoredRival, startedAtMs, claim } = this;
    if (restoredRival !== undefined || claim === "copy") return false;
    return (
      this.searchedAtMs - startedAtMs > 2 * searchAfterMs ||
      this.deps.clock.now() - startedAtMs > firstSearchMsMax
    );
  }

  /** Whether one of the transport's peers runs as a member of this cluster incarnation. */
  async hasRunningPeer(incarnation: number | null): Promise<boolean> {
    const { discovery, transport } = this.deps;
    const responses = await discovery.probe(
      transport.peers().flatMap((peer) => transport.addressesOf(peer)),
      incarnation,
    );
    return membersAmong(responses).some((one) => one.incarnation === incarnation);
  }

  /** Whether discovery has found this member at these addresses. If not, a search follows. A string says why it cannot tell. */
  isExpected(peer: NodeId, addresses: readonly string[]): boolean | string {
    if (this.deps.isStatic) return true;
    const isFound = this.members.some(
      ({ node }) => node.id === peer && node.addresses.join() === addresses.join(),
    );
    this.hasNews ||= !isFound;
    if (!isFound && this.isAlone) {
      this.deps.discovery.mention(addresses.filter(isAddress));
      this.isDialed = true;
    }
    const isUninformed = this.deps.isNew && this.readState?.().roster.get(this.deps.id) === undefined;
    return isFound || (isUninformed && uninformedText);
  }

  /** Whether it has restarted from a disk that lists no other member, and has had no leader since. An archive's lease protects it better. */
  private get isAlone(): boolean {
    const { isNew, life } = this.deps;
    return (
      !isNew &&
      !life.settings.isTemporary &&
      !life.settings.autoRecover &&
      !this.hasHadLeader &&
      this.readState?.().roster.list().length === 1
    );
  }

  /** Completes this member's response to a poll. @throws MemberError */
  answer(question: StatusQuestion, status: MemberStatusResponse): MemberStatusResponse {
    const { discovery, isStatic, id } = this.deps;
    const state = this.readState?.();
    const { incarnation = null, hasLeader = false } = state ?? {};
    const { claim } = this;
    const [at] = question.at;
    // An empty node of an earlier release, which does not say whether it has a leader, would never forget this cluster.
    if (
      this.isLeftover &&
      at !== undefined &&
      question.incarnation === undefined &&
      question.hasLeader === undefined
    )
      throw definiteError("refused", "this replica is resuming its temporary directory");
    if (!isStatic && this.rivals.noteQuestion(question, incarnation)) this.hasNews = true;
    const standing = state && this.rivals.standing(state);
    if (isOtherIncarnation(incarnation, question.incarnation)) {
      if (at !== undefined) this.reportOtherCluster(at);
    } else if (question.id === id && question.process !== discovery.process && this.hasHadLeader) {
      this.report(
        `another process has this member's ID, at ${question.from?.[0] ?? at ?? "an unknown address"}, and is kept out. It runs on a copy of this data directory: stop it`,
      );
    } else if (at !== undefined) discovery.mention([at]);
    return {
      ...status,
      ...this.majority?.answer(question),
      ...(this.leftover?.isStarting === true && { isStarting: true }),
      ...(this.isLeftover && { isLeftover: true }),
      ...(this.isRestoredAlone && { isRestoredAlone: true }),
      ...(status.shortage && { shortage: { ...status.shortage, outlook: this.majority?.describeOutlook() } }),
      ...{ claim, hasLeader: hasLeader && !this.isSuspended, process: discovery.process },
      ...(incarnation !== null && { incarnation }),
      ...(standing && { standing }),
      ...(state && { lineage: lineageAt(state.applied, state.roster) }),
      ...(!isStatic && { scope: withoutLeavers(discovery.refreshedScope(), state?.roster, question.at) }),
      // Peers of any release dial the addresses in a status.
      node: claim === "held" ? status.node : { id, addresses: [] },
    };
  }

  /** Takes the transport's events that concern identity. Returns false for the others, which the caller passes on. */
  take(event: TransportEvent): boolean {
    const { isStatic, isNew, life, discovery } = this.deps;
    if (event.kind === "connected") {
      for (const peer of this.ended)
        if (peer === event.peer || this.deps.transport.stats(peer) === null) this.ended.delete(peer);
    } else if (event.kind === "disconnected") {
      // Long into a partition, a proxy may close idle links too.
      const heardAtMs = this.deps.transport.stats(event.peer)?.lastHeardAtMs ?? Number.NEGATIVE_INFINITY;
      const isSudden = this.deps.clock.now() - heardAtMs < suddenMs;
      if (isSudden && event.cause === "closed") this.ended.add(event.peer);
      else if (event.cause === "silent") this.ended.delete(event.peer);
    }
    // Replicas that start and stop abandon polls all the time, and a dialer reports its own failures.
    if (event.kind === "stranger-dropped")
      return life.settings.isTemporary && (event.cause === "local" || event.cause === "closed");
    if (event.kind === "dial-failed") return event.cause === "refused" && this.isRefusalTaken;
    if (event.kind !== "peer-refused" && event.kind !== "refused-by-peer") return false;
    const { cause, text, remedy } = event;
    const isDialer = event.kind === "refused-by-peer";
    // Where addresses change hands, a dial that reaches another member is no mistake of the operator's.
    const isMisdirected = cause === "wrongTarget" && !isStatic;
    // A static member dials while it opens its log.
    const hasData = this.readState !== null || (!isNew && life.contents.data === "member");
    const isRejection = isDialer && cause === "removed" && hasData;
    // A member that dials this address for its former owner shows that there is a cluster.
    if (isMisdirected && !isDialer && isNew && this.readState === null)
      discovery.mention((event.advertised ?? []).filter(isAddress));
    if (isRejection) this.noteRejection(event);
    if (cause === "identity") {
      const who = isDialer
        ? `${event.address} rejects this process`
        : `a process at ${event.advertised?.join(", ")} is kept out`;
      if (text !== uninformedText) this.report(`${who}: ${text}. ${remedy}`, lastingMs);
      this.hasNews ||= isDialer;
    }
    this.isRefusalTaken = isMisdirected || isRejection || cause === "identity" || cause === "notNow";
    return this.isRefusalTaken;
  }

  close(): void {
    this.readState = null;
    this.deps.discovery.close();
  }

  private noteRejection(refusal: Refusal): void {
    // The members of a replaced cluster must not elect a leader while the search runs.
    this.isAccused ||= !this.hasHadLeader && this.rejection === null;
    this.rejection = refusal;
    this.hasNews = true;
    if (this.readState !== null) this.deps.clock.defer(() => this.updateLinks());
  }

  /** Whether the member stays away from its peers. */
  get isSuspended(): boolean {
    return this.deps.life.isExcluded;
  }

  /** Whether the node had no data at its start. */
  get isNew(): boolean {
    return this.deps.isNew;
  }

  private get isLeftover(): boolean {
    return (
      this.leftover !== null && !this.deps.isNew && !this.hasHadLeader && this.majority?.isNamed !== true
    );
  }

  private get isReplaced(): boolean {
    return this.deps.life.contents.verdict === "replaced";
  }

  private updateLinks(): void {
    this.deps.life.doubt = this.isAccused
      ? "accused"
      : this.claim === "pending" && this.hasMoved
        ? "moved"
        : null;
    this.deps.transport.suspend(this.isSuspended);
  }

  private async search(readState: () => OwnState): Promise<void> {
    const { id, life, discovery, transport, clock } = this.deps;
    const { rejection, claim } = this;
    const { incarnation, roster } = readState();
    discovery.memberAt = roster.get(id) === undefined ? undefined : roster.history().at(-1)?.index;
    // Peers with a link can lead to the others while the names do not.
    for (const peer of transport.peers())
      if (transport.stats(peer)?.connected) discovery.mention(transport.addressesOf(peer).slice(0, 1));
    const witnesses = [
      ...(rejection === null ? [] : [rejection.address]),
      ...(rejection === null && !this.isReplaced
        ? []
        : transport.peers().flatMap((peer) => transport.addressesOf(peer))),
    ];
    const recorded = claim !== "held" && this.hasMoved ? this.elsewhere(roster.get(id)?.addresses) : [];
    const [polledAtMs, hadLeader] = [clock.now(), discovery.hasLeader];
    const [poll, testimony, former] = await Promise.all([
      discovery.poll({
        incarnation,
        isForeign: (scope, status) => this.isForeign(readState(), scope, status),
        onStatus: (status) => {
          this.majority?.noteStatus(status, polledAtMs);
          if (status.stage === "member" && status.incarnation === incarnation && status.isStarting !== true)
            this.leftover?.noteFullStop(false);
        },
      }),
      discovery.probe(witnesses, incarnation),
      discovery.probe(recorded, incarnation),
    ]);
    const members = membersAmong(poll.statuses);
    if (this.claim !== "held") {
      const known = members.flatMap(({ requester }) => this.elsewhere(requester?.addresses));
      const more = await discovery.probe(
        known.filter((address) => !former.has(address)),
        incarnation,
      );
      for (const [address, response] of more) former.set(address, response);
    }
    if (this.readState === null) return;
    this.searchedAtMs = clock.now();
    this.ahead = members.toSorted((one, other) => (other.commit ?? 0) - (one.commit ?? 0))[0];
    this.named = poll.named;
    this.restoredRival = membersAmong(poll.responses).find(
      ({ address, process = 0, hasLeader, isRestoredAlone, claim: its }) =>
        poll.scope.addresses.includes(address) &&
        its !== "copy" &&
        (hasLeader === true || (isRestoredAlone === true && process < discovery.process)),
    );
    // The verdict must outlast a restart of either side.
    if (this.deps.expectsOthers && this.isRestoredAlone && this.restoredRival?.hasLeader === true)
      this.claim = "copy";
    this.members = members.filter(({ node }) => node.id !== id && node.addresses.length > 0);
    for (const { node } of this.members) transport.locate(node.id, node.addresses);
    for (const one of members)
      if (one.hasLeader === true && incarnation !== null) life.noteLeader(incarnation);
    this.judgeClaim(readState(), poll, former);
    if (this.claim === "copy") await this.exclude("copy");
    const { majority } = this;
    // A peer that has a link and has not responded may have run all the time.
    const responders = new Set(membersAmong(poll.responses).map(({ node }) => node.id));
    if (
      transport.peers().every((peer) => responders.has(peer) || !transport.stats(peer)?.connected) &&
      hadLeader
    )
      this.leftover?.noteFullStop(true);
    const isSucceeded = (one: FoundMember): boolean =>
      (one.incarnation ?? 0) > (incarnation ?? 0) &&
      one.hasLeader === true &&
      this.rivals.isRival(one, poll.scope);
    const hasRestoredRival =
      life.recovery && membersAmong(poll.foreign).some((one) => this.rivals.isRival(one, poll.scope));
    const isOutdated = (): boolean =>
      (this.leftover?.hadFullStop === null && membersAmong(poll.responses).some(isSucceeded)) ||
      this.leftover?.isInTheWay(poll, majority?.isRecovering ?? false, hasRestoredRival) === true;
    const verdict =
      majority?.observe(poll, hadLeader, (one) => this.rivals.isRival(one, poll.scope)) ??
      ((this.isLeftover && isOutdated()) || this.isStranded(readState(), members) ? "outdated" : null);
    if (verdict && this.claim !== "copy" && (verdict === "outdated" || !this.isReplaced)) {
      await this.exclude(verdict);
      throw new RestartRequest("lost-majority", life.explain(verdict));
    }
    const silent = poll.failures.filter(
      ({ address, sign }) => sign !== "absent" && poll.scope.addresses.includes(address),
    );
    this.hasReachedMost = 2 * silent.length < poll.scope.addresses.length;
    if (!this.mayResume())
      this.report(
        "this replica resumes its temporary directory once it reaches most addresses of peers, because they may have founded another cluster. Check its network",
        lastingMs,
      );
    await life.noteWaits(majority?.waits ?? null);
    await this.judgeRemoval(readState(), poll, testimony, rejection);
    if (await this.rivals.observe(readState, poll)) this.hasNews = true;
    if (this.readState === null) return;
    this.updateLinks();
    const { kind, reason, text } = life.next();
    if (reason === "second-cluster" || reason === "older-cluster") this.report(text, 0, reason);
    else if (incarnation !== null)
      for (const { address } of membersAmong(poll.foreign)) this.reportOtherCluster(address);
    if (kind !== "set-aside" || reason !== "older-cluster") return;
    await this.exclude("outdated");
    throw new RestartRequest("other-incarnation", "its cluster gives way to an older one");
  }

  /**
   * Whether the cluster has lost its leader between admitting this member and sending it any data. The member must then start again as a
   * newcomer, because only those and members with data watch the archive for a successor.
   */
  private isStranded({ lastIndex, hasLeader }: OwnState, members: readonly FoundMember[]): boolean {
    const { life, isStatic, clock } = this.deps;
    if (!life.settings.autoRecover || isStatic || lastIndex > 0 || hasLeader) return false;
    return clock.now() - this.leaderAtMs > strandedMs && !members.some((one) => one.hasLeader === true);
  }

  /** Records a verdict. The links close without waiting for the disk. */
  private async exclude(verdict: Verdict): Promise<void> {
    const recording = this.deps.life.noteVerdict(verdict);
    this.updateLinks();
    await recording;
  }

  private isForeign(state: OwnState, scope: Scope, status: Status): boolean {
    if (status.stage !== "member" || state.incarnation === null) return isUnrelated(scope, status);
    return isOtherIncarnation(state.incarnation, status.incarnation) || this.isFork(state, scope, status);
  }

  /** Whether a member of the same cluster incarnation belongs to a copy of this cluster, or this one to a copy of that. */
  private isFork(
    { incarnation, applied, roster }: OwnState,
    scope: Scope,
    status: MemberStatusResponse,
  ): boolean {
    const { lineage, requester } = status;
    if (status.incarnation !== incarnation) return false;
    if (hasDiverged(lineageAt(applied, roster), lineage)) return true;
    // This member may have applied too few entries to decide.
    const hasMovedThere = !this.hasMoved && this.elsewhere(requester?.addresses).length > 0;
    return hasMovedThere && (lineage?.applied ?? 0) > applied && isUnrelated(scope, status);
  }

  private judgeClaim(state: OwnState, poll: Poll, former: ReadonlyMap<string, Status | Failure>): void {
    const { id, discovery, clock, emit } = this.deps;
    const members = membersAmong(poll.statuses).filter(({ claim }) => claim !== "copy");
    const twins = [...members, ...membersAmong(former)].filter(
      (one) =>
        one.node.id === id &&
        one.process !== discovery.process &&
        one.claim !== "copy" &&
        !isOtherIncarnation(state.incarnation, one.incarnation),
    );
    if (this.claim === "pending" && twins.some(({ claim }) => claim !== "pending")) this.claim = "copy";
    if (this.claim === "copy") {
      const { life } = this.deps;
      const text = this.isRestoredAlone
        ? `this member was restored as a cluster of its own, and the names to join have led to another one. To join that, empty this data directory; to use this one, stop the others, empty theirs, delete ${life.directory.verdictFile("copy")} and restart this member`
        : life.explain("copy");
      this.report(text, 0, "copy");
    } else if (twins.length > 0) {
      this.report(
        `the process at ${twins[0]?.address} has this member's ID too. Stop the one that runs on a copy of the data directory`,
      );
    }
    if (this.isAlone) this.awaitOriginal(state, poll, twins.length > 0);
    if (this.claim !== "pending" || twins.length > 0) return;
    const delayMs = moveDelayMs({
      former,
      named: poll.scope.addresses,
      isNamed: poll.named.includes(id),
      isOutdated: members.some(({ requester }) => (requester?.acknowledged ?? 0) > state.lastIndex),
    });
    const waitedMs = clock.now() - this.startedAtMs;
    if (members.length > 0 && waitedMs >= delayMs) {
      this.claim = "held";
      this.hasNews = true;
    } else if (former.size > 0) {
      const reason =
        members.length === 0
          ? "until the names to join lead to another member"
          : Number.isFinite(delayMs)
            ? `for ${delayMs / 1000} s, in case this is a copy and the member is restarting there`
            : "until the process there has identified itself";
      const message = `this member was at ${[...former.keys()].join(", ")}, and waits ${reason}`;
      if (this.isDue(message, searchAfterMs)) emit({ kind: "join-waiting", reason: message, cause: "moved" });
    }
  }

  /** The only member has no peer that could confirm a move, so it waits just if the names still list its former address. */
  private awaitOriginal({ roster }: OwnState, poll: Poll, hasTwin: boolean): void {
    const { id, discovery, emit } = this.deps;
    const isNamed = poll.named.includes(id);
    // A name that does not list this process yet may only be stale.
    const named = isNamed ? poll.scope.addresses : discovery.names;
    const recorded = this.elsewhere(roster.get(id)?.addresses).filter((address) => named.includes(address));
    const former = new Map([...poll.responses].filter(([address]) => recorded.includes(address)));
    this.originalAwaitedMs =
      hasTwin && recorded.length > 0
        ? Number.POSITIVE_INFINITY
        : moveDelayMs({ former, named, isNamed, isOutdated: false });
    const reason = `this member was at ${recorded.join(", ")}, and waits in case this is a copy and the member is restarting there`;
    if (this.originalAwaitedMs > 0 && this.isDue(reason, searchAfterMs))
      emit({ kind: "join-waiting", reason, cause: "moved" });
  }

  private async judgeRemoval(
    state: OwnState,
    poll: Poll,
    testimony: ReadonlyMap<string, Status | Failure>,
    rejection: Refusal | null,
  ): Promise<void> {
    const { id, isStatic, life, onRemoved } = this.deps;
    const { incarnation } = state;
    const responses = new Map([...poll.foreign, ...poll.statuses, ...testimony]);
    for (const failure of poll.failures)
      if (failure.cause === "removed") responses.set(failure.address, failure);
    for (const one of membersAmong(responses))
      if (this.isFork(state, poll.scope, one) || this.majority?.settles(one) === true)
        responses.delete(one.address);
    const related = membersAmong(responses);
    const members = related.filter((one) => !isOtherIncarnation(incarnation, one.incarnation));
    const [accuser] =
      [...responses].find(([, one]) =>
        "stage" in one ? one.stage === "member" && one.isRemoved : one.cause === "removed",
      ) ?? [];
    const isWorking =
      (this.hasHadLeader && !state.hasLostQuorum) || members.some((one) => one.hasLeader && !one.isRemoved);
    const witness = members.find(({ isRemoved }) => isRemoved);
    const isProven = state.roster.isRemoved(id) || isRemovalProven(incarnation, related);
    // Without a witness, the accuser has another incarnation. Its restart must not let the former members resume.
    const hasSuccessor = !isProven && witness === undefined && accuser !== undefined;
    this.hasOutlivedAccuser ||= hasSuccessor && isWorking && state.hasLeader;
    if (isWorking) await life.revokeReplacement();
    else if (hasSuccessor && !this.hasOutlivedAccuser) await this.exclude("replaced");
    const address = accuser ?? null;
    // Some members apply a removal a moment later than others, and those of earlier releases cannot prove one.
    const isUnprovable = witness !== undefined && witness.incarnation === undefined;
    if (!isProven && this.isReplaced)
      this.report(`${address === null ? "" : `at ${address}, `}${life.explain("replaced")}`, 0, "replaced");
    else if (!isProven && address !== null && !(isStatic && isUnprovable)) {
      this.report(
        `the member at ${address} reports that this one was removed, but is not known to belong to the same cluster incarnation: it may have been rescued, or forced to be a new cluster. This member keeps its data${isWorking ? "" : isStatic ? " and stops" : " and waits"}. ${replacedRemedy}`,
        witness?.incarnation === undefined ? 0 : lastingMs,
        "accused",
      );
    }
    // A static member keeps its data when it stops.
    if (isProven || (isStatic && (!isWorking || isUnprovable))) {
      this.isRemoved = true;
      life.isRemovalProven = isProven;
      if (!isStatic) await life.noteVerdict("removed");
      return onRemoved({
        ...{ kind: "refused-by-peer", cause: "removed", peer: witness?.node.id ?? 0, address: address ?? "" },
        ...{ text: `member ${id} was removed from the cluster`, remedy: "" },
        ...rejection,
        ...(!isProven &&
          witness === undefined && { remedy: this.isReplaced ? life.explain("replaced") : replacedRemedy }),
      });
    }
    // A rejection that arrived during this search is examined by the next.
    if (rejection === null && this.rejection !== null) return;
    this.isAccused = address !== null && !isWorking;
    if (address === null) this.rejection = null;
  }

  /** The addresses on record, unless this process has one of them. */
  private elsewhere(recorded: readonly string[] = []): readonly string[] {
    return recorded.some((address) => this.deps.transport.advertised.includes(address)) ? [] : recorded;
  }

  private reportOtherCluster(address: string): void {
    this.report(
      `the member at ${address} belongs to another cluster with the same token, and the names to join lead from one to the other. The two clusters have different data. Unless one of them gives way by itself, stop one, or correct ${settingName("--join")}`,
    );
  }

  private report(message: string, afterMs = 0, cause?: LifeCycleReason): void {
    if (this.isDue(message, afterMs))
      this.deps.emit({ kind: "membership", step: "identity-conflict", message, cause });
  }

  /** True once a message has recurred for `afterMs`, and then at intervals for as long as it does. */
  private isDue(message: string, afterMs: number): boolean {
    const { conflicts } = this;
    const nowMs = this.deps.clock.now();
    for (const [key, { expiresAtMs }] of conflicts) if (nowMs > expiresAtMs) conflicts.delete(key);
    if (conflicts.size >= addressesPolledMax && !conflicts.has(message)) return false;
    const { reportAtMs = nowMs + afterMs, expiresAtMs = 0 } = conflicts.get(message) ?? {};
    const isDue = nowMs >= reportAtMs;
    conflicts.set(message, {
      reportAtMs: isDue ? nowMs + reportEveryMs : reportAtMs,
      expiresAtMs: Math.max(expiresAtMs, nowMs + (isDue ? reportEveryMs : recurrenceMs)),
    });
    return isDue;
  }
}
