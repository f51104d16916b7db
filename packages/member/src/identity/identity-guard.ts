/**
 * Runs a member's searches: it polls the other nodes, locates its peers, and hands the responses to the watches beside it. None of that
 * needs a quorum, so all members may move at once. See "Identity" in the README.
 */

import type { NodeId } from "@quorate/raft";
import type { Verdict } from "@quorate/storage";
import { isAddress, type TransportEvent } from "@quorate/transport";
import { exclusion } from "../life-cycle/decide.ts";
import { admissible, judgeEmptyMember } from "../life-cycle/identity-verdicts.ts";
import { RestartRequest } from "../life-cycle/outcome.ts";
import type { Haste, MemberRecovery } from "../lost-majority-plug-in.ts";
import {
  type FoundMember,
  isOtherIncarnation,
  isUnrelated,
  lineageAt,
  withoutLeavers,
} from "../peer-discovery/affiliation.ts";
import { membersAmong, type Poll } from "../peer-discovery/discovery.ts";
import {
  type MemberStatusResponse,
  membersMax,
  type Scope,
  type Status,
  type StatusQuestion,
} from "../peer-discovery/messages.ts";
import { settingName } from "../terms.ts";
import { ClaimWatch } from "./claim-watch.ts";
import {
  ConflictLog,
  type GuardedState,
  type IdentityDeps,
  lastingMs,
  type OwnState,
  searchAfterMs,
} from "./identity-deps.ts";
import { RemovalWatch } from "./removal-watch.ts";
import { RivalWatch } from "./rival-watch.ts";

/** The longest pause between two searches without a leader or beside another cluster, and while a majority may be lost. */
const searchEveryMsMax = 5000;
const watchEveryMs = 750;
/** With a leader, a search only serves to notice a second cluster. */
const routineSearchMs = 30_000;
/** Shorter than the time that a founder waits for an existing cluster. */
export const seedSearchMs = 1500;

/** A link that closes this soon after a message was working. It is longer than the pause between two pings. */
const suddenMs = 2000;

export class IdentityGuard {
  /** The other members of this cluster that responded to the last search. */
  members: readonly FoundMember[] = [];
  /** The same with those that do not hold their ID yet. */
  responders: readonly FoundMember[] = [];
  /** The members whose last link was closed from their side, as at the end of a process. A partition leaves links silent, or resets them. */
  readonly ended = new Set<NodeId>();
  readonly isNew: boolean;
  /** Whether the recovery of a lost majority needs continuous polls. */
  isWatching = false;
  private readonly deps: IdentityDeps;
  private readonly log: ConflictLog;
  private readonly claims: ClaimWatch;
  private readonly removal: RemovalWatch;
  private readonly rivals: RivalWatch;
  /** The dialers that this standby has rejected without a search. */
  private readonly awaited = new Map<
    NodeId,
    { readonly addresses: readonly string[]; readonly sinceMs: number }
  >();
  private recovery: MemberRecovery | null = null;
  /** Null before the start and after the close. */
  private readState: (() => GuardedState) | null = null;
  /** The nodes that the names led to in the last search. */
  private named: Poll["named"] = [];
  private hasHadLeader = false;
  private leaderAtMs = 0;
  private haste: Haste = "routine";
  private isSearching = false;
  /** A dial's failure is reported right after the refusal that caused it. */
  private isRefusalTaken = false;

  constructor(deps: IdentityDeps) {
    this.deps = deps;
    this.isNew = deps.isNew;
    this.log = new ConflictLog(deps);
    this.claims = new ClaimWatch(deps, this.log);
    this.removal = new RemovalWatch(deps, this.log, (verdict) => this.exclude(verdict));
    this.rivals = new RivalWatch(deps);
    deps.life.noteDoubt(null);
    // Until the member list is read, no hello can be validated.
    deps.transport.suspend(this.claims.claim === "pending" || deps.life.isExcluded);
  }

  /** Call once the member's data are read, before it dials its peers. */
  start(readState: () => OwnState, recovery: MemberRecovery | null = null): void {
    this.readState = () => ({ ...readState(), hasHadLeader: this.hasHadLeader });
    this.recovery = recovery;
    this.leaderAtMs = this.deps.clock.now();
    this.claims.start(readState());
    this.updateLinks();
  }

  /** Whether the member stays away from its peers. */
  get isSuspended(): boolean {
    return this.deps.life.isExcluded;
  }

  /** Why the member stays away from its peers; null if it does not. */
  describeExclusion(): string | null {
    const { life } = this.deps;
    const reason = exclusion({ directory: life.contents, doubt: life.doubt });
    return reason && life.explain(reason);
  }

  /** Call ten times per second. Returns the search, if it starts one. */
  poll(): Promise<void> | null {
    const { readState, claims, removal } = this;
    if (readState === null || removal.membership === "removed") return null;
    const { clock, discovery, life } = this.deps;
    const nowMs = clock.now();
    const state = readState();
    // A sole voter elects itself even without links.
    const hasLeader = state.hasLeader && !this.isSuspended;
    discovery.hasLeader = hasLeader;
    if (hasLeader) {
      life.noteLeader(state.incarnation ?? 0);
      claims.noteLeader();
      this.leaderAtMs = nowMs;
      this.hasHadLeader = true;
    }
    this.checkAwaited(state, nowMs);
    const pauseMs = this.choosePause(hasLeader, nowMs - this.leaderAtMs);
    if (this.isSearching || (this.haste !== "now" && nowMs - claims.searchedAtMs < pauseMs)) return null;
    // A static member searches only when a peer rejects it as removed, or before it leads alone.
    const isQuiet = life.settings.isStatic && !removal.isOpen;
    if (isQuiet && !claims.hasUnknownPeers(readState())) return null;
    this.isSearching = true;
    this.haste = "routine";
    const search = isQuiet ? claims.probeUnknownPeers(state) : this.search(readState);
    return search.finally(() => (this.isSearching = false));
  }

  /** Whether a resumed temporary directory may lead. */
  mayResume(): boolean {
    return (this.recovery?.campaignObstacle ?? null) === null;
  }

  /** Whether a member that is the only voter by its own data may elect itself. */
  mayLeadAlone(lastIndex: number): boolean {
    const state = this.readState?.();
    return (
      state !== undefined &&
      this.claims.mayLeadAlone({ ...state, lastIndex }, this.removal.membership === "accused")
    );
  }

  /** Whether one of the transport's peers runs as a member of this cluster incarnation. */
  async hasRunningPeer(incarnation: number | null): Promise<boolean> {
    const responses = await this.deps.discovery.probe(this.peerAddresses(), incarnation);
    return membersAmong(responses).some((one) => one.incarnation === incarnation);
  }

  /** Whether discovery has found this member at these addresses. If not, a search or the log will show it. A string says why it cannot tell. */
  isExpected(peer: NodeId, addresses: readonly string[]): boolean | string {
    const { id, life, discovery, isNew } = this.deps;
    if (life.settings.isStatic) return true;
    if (this.members.some(({ node }) => node.id === peer && node.addresses.join() === addresses.join()))
      return true;
    if (!this.awaitsLog(peer, addresses)) this.hurry("soon");
    const state = this.readState?.();
    if (state !== undefined && this.claims.isAlone(state)) {
      discovery.mention(addresses.filter(isAddress));
      this.claims.noteDial();
    }
    return (
      isNew && state?.roster.get(id) === undefined && "a new member has not received the member list yet"
    );
  }

  /** Completes this member's response to a poll. @throws MemberError */
  answer(question: StatusQuestion, given: MemberStatusResponse): MemberStatusResponse {
    const { discovery, life, id } = this.deps;
    const { isStatic } = life.settings;
    const status = this.recovery?.answer(question, given) ?? given;
    const state = this.readState?.();
    const { incarnation = null, hasLeader = false } = state ?? {};
    const { claim } = this.claims;
    const [at] = question.at;
    if (!isStatic && this.rivals.noteQuestion(question, incarnation)) this.hurry("soon");
    const standing = state && this.rivals.standing(state);
    if (isOtherIncarnation(incarnation, question.incarnation)) {
      if (at !== undefined) this.reportOtherCluster(at);
    } else if (question.id === id && question.process !== discovery.process && this.hasHadLeader) {
      this.log.report(
        `another process has this member's ID, at ${question.from?.[0] ?? at ?? "an unknown address"}, and is kept out. It runs on a copy of this data directory: stop it`,
      );
    } else if (at !== undefined) discovery.mention([at]);
    return {
      ...status,
      ...(state && this.claims.isRestoredAlone(state) && { isRestoredAlone: true }),
      ...{ claim, hasLeader: hasLeader && !this.isSuspended, process: discovery.process },
      ...(incarnation !== null && { incarnation }),
      ...(standing && { standing }),
      // Without links, all peers seem silent.
      ...(this.claims.isInDoubt && { shortage: null }),
      ...(state && { name: state.roster.get(id)?.name }),
      ...(state && { lineage: lineageAt(state.applied, state.roster) }),
      ...(!isStatic && { scope: withoutLeavers(discovery.refreshedScope(), state?.roster, question.at) }),
      // Peers dial the addresses in a status.
      node: claim === "held" ? status.node : { id, addresses: [] },
    };
  }

  /** Takes the transport's events that concern identity. Returns false for the others, which the caller passes on. */
  take(event: TransportEvent): boolean {
    const { isNew, life, discovery, clock } = this.deps;
    this.noteLink(event);
    // Replicas that start and stop abandon polls all the time, and a dialer reports its own failures.
    if (event.kind === "stranger-dropped")
      return life.settings.isTemporary && (event.cause === "local" || event.cause === "closed");
    if (event.kind === "dial-failed") return event.cause === "refused" && this.isRefusalTaken;
    if (event.kind !== "peer-refused" && event.kind !== "refused-by-peer") return false;
    const { cause, text, remedy } = event;
    const isDialer = event.kind === "refused-by-peer";
    // Where addresses change hands, a dial that reaches another member is no mistake of the operator's.
    const isMisdirected = cause === "wrongTarget" && !life.settings.isStatic;
    // A static member dials while it opens its log.
    const hasData = this.readState !== null || (!isNew && life.contents.data === "member");
    const isRejection = isDialer && cause === "removed" && hasData;
    // A member that dials this address for its former owner shows that there is a cluster.
    if (isMisdirected && !isDialer && isNew && this.readState === null)
      discovery.mention((event.advertised ?? []).filter(isAddress));
    if (isRejection) {
      this.removal.noteRejection(event, this.hasHadLeader);
      if (this.readState !== null) clock.defer(() => this.updateLinks());
    }
    // A new member that cannot check a dialer yet is no evidence of a conflict.
    if (cause === "identity" && event.code !== "undecided") {
      const who = isDialer
        ? `${event.address} rejects this process`
        : `a process at ${event.advertised?.join(", ")} is kept out`;
      this.log.report(`${who}: ${text}. ${remedy}`, lastingMs);
    }
    // A new member gets the member list from the leader, so the standbys need not introduce themselves.
    const isPassing = event.code === "undecided" && this.isLedStandby;
    if (isRejection || (cause === "identity" && isDialer && !isPassing)) this.hurry("soon");
    this.isRefusalTaken = isMisdirected || isRejection || cause === "identity" || cause === "notNow";
    return this.isRefusalTaken;
  }

  close(): void {
    this.readState = null;
    this.deps.discovery.close();
  }

  private noteLink(event: TransportEvent): void {
    const { transport, clock } = this.deps;
    const { ended } = this;
    if (event.kind === "connected") {
      for (const peer of ended) if (peer === event.peer || transport.stats(peer) === null) ended.delete(peer);
    } else if (event.kind === "disconnected") {
      // Long into a partition, a proxy may close idle links too.
      const heardAtMs = transport.stats(event.peer)?.lastHeardAtMs ?? Number.NEGATIVE_INFINITY;
      const isSudden = clock.now() - heardAtMs < suddenMs;
      if (isSudden && event.cause === "closed") ended.add(event.peer);
      else if (event.cause === "silent") ended.delete(event.peer);
    }
  }

  private get isLedStandby(): boolean {
    const state = this.readState?.();
    return state?.hasLeader === true && !state.roster.history().at(-1)?.config.voters.includes(this.deps.id);
  }

  /**
   * A standby with a leader learns of a new or moved member from the log, usually a moment after that one has dialed it. If every
   * member searched instead, one join would cost a handshake for each pair of members.
   */
  private awaitsLog(peer: NodeId, addresses: readonly string[]): boolean {
    const { awaited } = this;
    const { clock } = this.deps;
    if (!this.isLedStandby) return false;
    if (!awaited.has(peer) && awaited.size < membersMax)
      awaited.set(peer, { addresses, sinceMs: clock.now() });
    return awaited.has(peer);
  }

  /** Searches after all if the log has not brought an awaited member in time. */
  private checkAwaited({ roster, hasLeader }: OwnState, nowMs: number): void {
    for (const [peer, { addresses, sinceMs }] of this.awaited) {
      const isListed = roster.get(peer)?.addresses.some((one) => addresses.includes(one)) === true;
      if (!isListed && hasLeader && nowMs - sinceMs < lastingMs) continue;
      this.awaited.delete(peer);
      if (!isListed) this.hurry("soon");
    }
  }

  private hurry(haste: Haste): void {
    if (haste !== "routine" && this.haste !== "now") this.haste = haste;
  }

  /** The time from the end of one search to the next. It grows while there is no leader. */
  private choosePause(hasLeader: boolean, leaderlessMs: number): number {
    const {
      haste = "routine",
      everyMs = routineSearchMs,
      isWatching = false,
    } = this.recovery?.check(hasLeader) ?? {};
    this.hurry(haste);
    this.isWatching = isWatching;
    const isLeaderless = !hasLeader && (leaderlessMs >= searchAfterMs || !this.hasHadLeader);
    let pauseMs = Math.min(routineSearchMs, everyMs);
    if (this.haste === "soon") pauseMs = 0;
    else if (isLeaderless) pauseMs = Math.min(searchEveryMsMax, leaderlessMs / 10);
    else if (this.hasLostSeeds) pauseMs = seedSearchMs;
    else if (this.rivals.isAlert) pauseMs = searchEveryMsMax;
    if (isWatching && (hasLeader || isLeaderless)) pauseMs = Math.min(pauseMs, watchEveryMs);
    return Math.max(searchAfterMs, pauseMs);
  }

  /** Whether the names lead to no running member. An empty node that takes a seed's place then learns of the cluster only from a poll. */
  private get hasLostSeeds(): boolean {
    const { id, transport } = this.deps;
    const isRunning = (node: NodeId | null): boolean =>
      node !== null && (node === id || transport.stats(node)?.connected === true);
    return this.named.length > 0 && !this.named.some(isRunning);
  }

  private async search(readState: () => GuardedState): Promise<void> {
    const { id, life, discovery, transport, clock } = this.deps;
    const { claims, removal, recovery } = this;
    const { rejection } = removal;
    const { incarnation, roster } = readState();
    discovery.memberAt = roster.get(id) === undefined ? undefined : roster.history().at(-1)?.index;
    // Peers with a link can lead to the others while the names do not.
    for (const peer of transport.peers())
      if (transport.stats(peer)?.connected) discovery.mention(transport.addressesOf(peer).slice(0, 1));
    const witnesses = [
      ...(rejection === null ? [] : [rejection.address]),
      ...(removal.isOpen ? this.peerAddresses() : []),
    ];
    const [polledAtMs, hadLeader] = [clock.now(), discovery.hasLeader];
    const [poll, testimony, former] = await Promise.all([
      discovery.poll({
        incarnation,
        isForeign: (scope, status) => this.isForeign(readState(), scope, status),
        onStatus: (status) => recovery?.noteStatus(status, polledAtMs),
      }),
      discovery.probe(witnesses, incarnation),
      discovery.probe(claims.formerAddresses(readState()), incarnation),
    ]);
    if (claims.claim !== "held")
      for (const entry of await discovery.probe(claims.reportedAddresses(poll, former), incarnation))
        former.set(...entry);
    if (this.readState === null) return;
    const members = membersAmong(poll.statuses);
    this.named = poll.named;
    this.responders = members.filter(({ node }) => node.id !== id);
    this.members = this.responders.filter(({ node }) => node.addresses.length > 0);
    for (const { node } of this.members) transport.locate(node.id, node.addresses);
    const hasLeadingPeer = members.some((one) => one.hasLeader === true);
    if (hasLeadingPeer && incarnation !== null) life.noteLeader(incarnation);
    if (claims.observe(readState(), poll, former)) this.hurry("soon");
    if (claims.claim === "copy") await this.exclude("copy");
    await this.judgeData(readState(), poll, hadLeader, hasLeadingPeer);
    await this.judgeRemoval(readState(), poll, testimony, rejection);
    if (await this.rivals.observe(readState, poll)) this.hurry("soon");
    if (this.readState === null) return;
    this.updateLinks();
    const { kind, reason, text } = life.next();
    if (reason === "second-cluster" || reason === "older-cluster") this.log.report(text, 0, reason);
    else if (incarnation !== null)
      for (const { address } of membersAmong(poll.foreign)) this.reportOtherCluster(address);
    if (kind !== "set-aside" || reason !== "older-cluster") return;
    await this.exclude("outdated");
    throw new RestartRequest("other-incarnation", "its cluster gives way to an older one");
  }

  /** @throws RestartRequest if the member must continue alone, or give up its data */
  private async judgeData(
    state: OwnState,
    poll: Poll,
    hadLeader: boolean,
    hasLeadingPeer: boolean,
  ): Promise<void> {
    const { life, clock } = this.deps;
    const { recovery } = this;
    const leaderlessMs = state.hasLeader || hasLeadingPeer ? 0 : clock.now() - this.leaderAtMs;
    const judgement = admissible(
      life.settings.autoRecover && !life.settings.isStatic
        ? judgeEmptyMember({ lastIndex: state.lastIndex, leaderlessMs })
        : (recovery?.observe(poll, hadLeader, (one) => this.rivals.isRival(one, poll.scope)) ?? null),
      this.claims.claim,
      life.contents.verdict,
    );
    if (judgement !== null) {
      await this.exclude(judgement.verdict);
      throw new RestartRequest("lost-majority", `${life.explain(judgement.verdict)}: ${judgement.reason}`);
    }
    const obstacle = recovery?.campaignObstacle ?? null;
    if (obstacle !== null) this.log.report(obstacle, lastingMs);
    await (recovery?.save() ?? life.noteWaits(null));
  }

  /** What a copy of this cluster reports is no evidence, nor is a removal that a recovery explains. */
  private judgeRemoval(
    state: GuardedState,
    poll: Poll,
    testimony: Poll["responses"],
    rejection: RemovalWatch["rejection"],
  ): Promise<void> {
    const responses = new Map([...poll.foreign, ...poll.statuses, ...testimony]);
    for (const failure of poll.failures)
      if (failure.cause === "removed") responses.set(failure.address, failure);
    for (const one of membersAmong(responses))
      if (this.claims.isFork(state, poll.scope, one) || this.recovery?.settles(one) === true)
        responses.delete(one.address);
    return this.removal.observe(state, responses, rejection);
  }

  /** Records a verdict. The links close without waiting for the disk. */
  private async exclude(verdict: Verdict): Promise<void> {
    const recording = this.deps.life.noteVerdict(verdict);
    this.updateLinks();
    await recording;
  }

  private updateLinks(): void {
    const { life, transport } = this.deps;
    const { membership } = this.removal;
    // A member that stops as removed must not open the links that an accusation has closed.
    if (membership === "accused") life.noteDoubt("accused");
    else if (membership !== "removed")
      life.noteDoubt(this.claims.isInDoubt ? "moved" : null, this.claims.waitReason);
    transport.suspend(life.isExcluded);
  }

  private isForeign(state: OwnState, scope: Scope, status: Status): boolean {
    if (status.stage !== "member" || state.incarnation === null) return isUnrelated(scope, status);
    return (
      isOtherIncarnation(state.incarnation, status.incarnation) || this.claims.isFork(state, scope, status)
    );
  }

  private peerAddresses(): readonly string[] {
    const { transport } = this.deps;
    return transport.peers().flatMap((peer) => transport.addressesOf(peer));
  }

  private reportOtherCluster(address: string): void {
    this.log.report(
      `the member at ${address} belongs to another cluster with the same token, and the names to join lead from one to the other. The two clusters have different data. Unless one of them gives way by itself, stop one, or correct ${settingName("--join")}`,
    );
  }
}
