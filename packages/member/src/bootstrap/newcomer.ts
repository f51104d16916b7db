/**
 * A node without data: it polls the other nodes, reports what they show to the life cycle, and joins or founds a cluster. See "Bootstrap"
 * in the README.
 */

import { looksLikeLoopback, pause } from "@quorate/foundation";
import { definiteError } from "@quorate/foundation/member-error";
import type { NodeId, Random } from "@quorate/raft";
import type { RecordFile } from "@quorate/storage";
import { isAddress, parseAddress } from "@quorate/transport";
import type { MemberClock } from "../clock.ts";
import { datedIncarnation, randomIncarnation } from "../cluster/bootstrap.ts";
import type { MemberEvent } from "../event.ts";
import type { PeerFinding } from "../life-cycle/decide.ts";
import { nextWhileEmpty } from "../life-cycle/entrance.ts";
import { describeSilence } from "../life-cycle/init-handler.ts";
import type { Decision, FoundingOrder, LifeCycle, ListedAddress } from "../life-cycle/life-cycle.ts";
import { RestartRequest } from "../life-cycle/outcome.ts";
import type { ClusterExpiry, Sighting } from "../lost-majority-plug-in.ts";
import { chooseCluster, type FoundMember } from "../peer-discovery/affiliation.ts";
import { type Discovery, type Failure, membersAmong, type Poll } from "../peer-discovery/discovery.ts";
import {
  type Admitted,
  addressesPolledMax,
  decodeAdmitted,
  decodePromises,
  encodeMessage,
  type Founding,
  type NewcomerStatus,
  type Question,
  type Vote,
  votersMax,
} from "../peer-discovery/messages.ts";
import type { AutopilotTiming, ReplicaRole } from "../peer-discovery/settings.ts";
import { describeShortage, latestShortage } from "../peer-discovery/shortage.ts";
import type { Candidate } from "../replica/roster.ts";
import { throwIfAborted } from "../start-signal.ts";
import { initCommand, settingName } from "../terms.ts";
import { advance, noVote } from "./agreement.ts";

/** How a node became a member. */
export type Entrance = Founding | Admitted;

export type NewcomerDeps = {
  readonly self: Candidate;
  /** Whether the settings name this node's ID. */
  readonly isIdGiven: boolean;
  /** The number of founders; 0 to join only; `all` for one per address that the names stand for. */
  readonly expect: number | "all";
  readonly foundsLocked: boolean;
  /** Why this node founds no cluster; null if it may. */
  readonly refusal: string | null;
  readonly replica: ReplicaRole | undefined;
  readonly timing: AutopilotTiming;
  readonly emit: (event: MemberEvent) => void;
  readonly life: LifeCycle;
  /** Null if this node never forgets a cluster that it has seen. */
  readonly expiry: ClusterExpiry | null;
  readonly wallNow: () => number;
  readonly discovery: Discovery;
  readonly record: RecordFile;
  readonly clock: MemberClock;
  readonly random: Random;
  readonly signal: AbortSignal | undefined;
  /** Called when the reason for waiting has lasted for a moment, and again at intervals. */
  readonly onWaiting: (step: Decision) => void;
};

/** The pause between polls per address, while progress is possible and while it is not. */
const busyPauseMs = 15;
const idlePauseMs = 500;
const congestedFailures = 4;
const congestedPauseMsMax = 5000;
/**
 * How long a quorum waits for addresses at which nothing listens, and how long a node waits after its start: members
 * that its names omit dial its address at least every two seconds if it was one of them.
 */
const patienceMs = 3000;
/** How long temporary replicas wait if a cluster could be hidden from them. That outlasts late routes, and a name server's cached response. */
const longPatienceMs = 45_000;
/** How long a node waits for the replica that has the last copy of the data. Kubernetes delays a restart by up to five minutes. */
const backOffMsMax = 330_000;
/** This many addresses at which nothing listens may be a whole cluster that is restarting. */
const restartingMin = 3;
/** A longer time between two polls may be a pause of this process, and counts as this much. */
const pollGapMsMax = 5000;
/** After this long without progress, and up to twice that, any node starts a ballot. */
const stallMs = 3000;
const firstReportMs = 1000;
const reportEveryMs = 2000;
const repeatEveryMs = 30_000;

export class Newcomer {
  private readonly deps: NewcomerDeps;
  /** Null until the ID is durable. */
  private vote: Vote | null = null;
  private expect = 0;
  /** A cluster that may still exist. While there is one, this node founds no other. */
  private seen: Sighting | null = null;
  /** The cluster incarnation of an agreement whose founders are gone. */
  private voided: number | null = null;
  private isClient = false;
  /** Whether this node's disk has the data of a member that a cluster has removed. */
  private wasRemoved = false;
  /** Whether the names to join stand for no other node. True until a poll shows one. */
  private namesOnlyItself = true;
  /** The member that has replaced this machine under its name, and when it last responded. */
  private replacement: { readonly id: NodeId; heardAtMs: number } | null = null;
  /** For how long the responders have been a quorum; null while they are none. */
  private quorumForMs: number | null = null;
  /** Since when every poll has found the whole deployment. */
  private wholeSinceMs: number | null = null;
  private countedAtMs = 0;
  private startedAtMs = 0;
  private leadAtMs = 0;
  /** The last order for which this node has begun a ballot. */
  private ledOrder: FoundingOrder | null = null;
  /** The duration of the last poll. */
  private pollMs = 0;
  private reported = { reason: "", atMs: 0 };

  constructor(deps: NewcomerDeps) {
    this.deps = deps;
    if (deps.expect !== "all") this.expect = deps.expect;
  }

  /** The response to another node; null if this one cannot respond yet. */
  answer(question: Question): NewcomerStatus | null {
    const { vote, seen } = this;
    const { self, discovery, replica, clock, expiry, life, foundsLocked, refusal } = this.deps;
    const expect = refusal === null ? this.expect : 0;
    if (vote === null || question.ask !== "status") return null;
    discovery.mention(question.at.slice(0, 1));
    if (question.incarnation !== undefined)
      expiry?.hear(question.id, question.hasLeader === true, clock.now());
    return {
      stage: "newcomer",
      node: self,
      ...(life.awaitsInit ? { expect: 0, expectOnOrder: expect } : { expect }),
      ...(foundsLocked && { foundsLocked }),
      vote,
      hasSeenCluster: seen !== null || this.isRemovedSeed,
      ...(expiry && { heard: expiry.report(clock.now()) }),
      contacts: discovery.contacts,
      ...(this.isClient && { isClient: true, contacts: replica?.knownMembers() ?? [] }),
      scope: discovery.refreshedScope(),
    };
  }

  /**
   * Resolves when this node is a founder or was admitted.
   * @throws MemberError `aborted`, `timeout`, `removed`, `refused`; RestartRequest, DiskError, StorageError
   */
  async run(): Promise<Entrance> {
    const { life, discovery, record, clock, random, signal, expiry } = this.deps;
    const unlock = await record.lock();
    try {
      await this.load();
      this.startedAtMs = clock.now();
      this.reported = { reason: "", atMs: clock.now() + firstReportMs - reportEveryMs };
      for (let reason = "no node has responded yet"; ;) {
        throwIfAborted(signal, reason);
        const polledAtMs = clock.now();
        const poll = await discovery.poll({ needsOneMember: true, signal });
        this.pollMs = Math.min(clock.now() - polledAtMs, pollGapMsMax);
        const members = this.observe(poll);
        if (members === null && this.seen !== null && expiry?.isGone(this.seen, poll, clock.now()))
          await this.forgetCluster();
        const step = nextWhileEmpty(life);
        const outcome =
          members === null
            ? await this.found(poll, step)
            : step.kind === "join"
              ? await this.join(members)
              : step.text;
        if (typeof outcome !== "string") return outcome;
        reason = outcome;
        throwIfAborted(signal, reason);
        this.report({ ...step, text: reason });
        // Nodes that accept connections without responding may be overloaded by polls.
        const isCongested = poll.failures.filter(({ cause }) => cause !== null).length > congestedFailures;
        const isIdle = this.quorumForMs === null || (step.kind === "wait" && this.quorumForMs > patienceMs);
        const usualMs = isIdle ? idlePauseMs : busyPauseMs * (poll.statuses.size + 1);
        const pauseMs = isCongested
          ? Math.ceil(Math.min(clock.now() - polledAtMs + usualMs, congestedPauseMsMax))
          : usualMs;
        await pause(clock, pauseMs / 2 + random.below(pauseMs));
      }
    } finally {
      await unlock();
    }
  }

  /**
   * Whether this node was removed, and its names to join lead only to itself. Nothing else keeps such a node, and the empty nodes that
   * name it, from founding a second cluster.
   */
  private get isRemovedSeed(): boolean {
    return this.wasRemoved && this.namesOnlyItself;
  }

  private async load(): Promise<void> {
    const { record, self, life } = this.deps;
    this.wasRemoved = !life.settings.isTemporary && (await life.directory.hasSetAside("removed"));
    const bytes = await record.read();
    const stored = bytes === null ? null : decodePromises(bytes);
    if (stored !== null && stored.id !== self.id)
      throw definiteError("refused", "another process has just used this data directory; give each its own");
    // An unchanged record is saved too: the process that wrote it may have been killed before the record was durable.
    await this.save(stored?.vote ?? noVote);
  }

  private async save(vote: Vote): Promise<void> {
    await this.deps.record.write(encodeMessage({ id: this.deps.self.id, vote }));
    this.vote = vote;
  }

  private async forgetCluster(): Promise<void> {
    const { self, emit } = this.deps;
    const { promised, accepted } = this.vote ?? noVote;
    this.seen = null;
    this.isClient = false;
    this.voided = accepted?.founding.incarnation ?? this.voided;
    if (accepted !== null)
      await this.save({ promised: { round: promised.round + 1, leader: self.id }, accepted: null });
    emit({
      kind: "members-given-up",
      message: "all replicas that held data are gone, so the others start with an empty store",
    });
  }

  /** Reports a poll to the life cycle. Returns the members to join through, or null if none has responded. */
  private observe(poll: Poll): readonly FoundMember[] | null {
    const { self, life } = this.deps;
    const { statuses, foreign, scope } = poll;
    this.namesOnlyItself = poll.named.every((id) => id === self.id);
    const found = membersAmong([...statuses, ...foreign]);
    const clients = new Map(
      [...statuses].flatMap(([address, one]) =>
        one.stage === "newcomer" && one.isClient ? [[address, one.contacts]] : [],
      ),
    );
    const members = chooseCluster({ ...self, scope, clients, mayBootstrap: this.deps.expect !== 0 }, found);
    for (const { hasLeader, incarnation } of found)
      if (hasLeader === true && incarnation !== undefined) life.noteLeader(incarnation);
    const accepted = this.vote?.accepted?.founding;
    if (accepted && found.some(({ incarnation }) => incarnation === accepted.incarnation)) life.noteFounded();
    if (members.length === 0) this.countQuorum(poll);
    this.survey(poll);
    if (members.length === 0) {
      life.notePeers(...this.findHiddenCluster(poll));
      return null;
    }
    this.quorumForMs = null;
    this.wholeSinceMs = null;
    if (typeof members === "string") {
      life.notePeers("ambiguous-cluster", members);
      return [];
    }
    this.noteMembers(members);
    this.deps.life.noteServingLease(
      Math.max(
        ...members.map(({ tenureMs }) => (tenureMs ? poll.atMs + tenureMs : Number.NEGATIVE_INFINITY)),
      ),
    );
    const canRespond = members.some(
      ({ hasLeader, founding, isRemoved }) => hasLeader || founding !== null || isRemoved,
    );
    const shortage = canRespond ? null : latestShortage(members);
    if (shortage === null) life.notePeers("cluster-found");
    else life.notePeers("no-quorum", describeShortage(shortage, life.settings.autoRecover));
    return members;
  }

  private survey(poll: Poll): void {
    const peers = newcomersIn(poll);
    this.deps.life.noteSurvey({
      addresses: poll.listed.map((address) => describeAddress(poll, address, this.deps.self)),
      mayBeTruncated: poll.mayBeTruncated || poll.scope.addresses.length >= addressesPolledMax,
      shortage:
        this.deps.refusal ??
        this.findDisagreement(peers) ??
        (this.quorumForMs === null ? this.describeWait(poll, peers) : null),
    });
  }

  /** Whether the cluster would have a disk or an archive. */
  private keepsData(poll: Poll): boolean {
    const { self, life } = this.deps;
    const nodes = [self, ...[...newcomersIn(poll).values()].map(({ node }) => node)];
    return life.recovery !== null || nodes.some(({ placement }) => placement.isTemporary !== true);
  }

  /** Resumed directories that may be abandoned count as no cluster. */
  private noteMembers(members: readonly FoundMember[]): void {
    const { self, expiry, clock } = this.deps;
    // Members that have received no data know no terms of recovery, so this node's own terms apply, unless it has learned others.
    if (
      members.every(({ rank, terms, isLeftover }) => rank?.length === 0 && terms === undefined && !isLeftover)
    )
      this.seen ??= {
        members: members.flatMap(({ node }) =>
          node.addresses.slice(0, 1).map((one) => ({ addresses: [one], placement: self.placement })),
        ),
      };
    else if (members.some(({ isLeftover }) => isLeftover !== true))
      this.seen = {
        addresses: members.flatMap(({ node, contacts }) => [...node.addresses.slice(0, 1), ...contacts]),
        terms: members.toSorted((one, other) => (other.commit ?? 0) - (one.commit ?? 0))[0]?.terms,
        wasServed: this.isClient,
      };
    for (const { node, hasLeader = false } of members) expiry?.hear(node.id, hasLeader, clock.now());
  }

  private countQuorum(poll: Poll): void {
    const { self, clock, expect } = this.deps;
    const nowMs = clock.now();
    if (expect === "all") this.expect = Math.min(poll.named.length, votersMax);
    this.wholeSinceMs = this.isWhole(poll) ? (this.wholeSinceMs ?? poll.atMs) : null;
    if (!this.isQuorum(poll, [self.id, ...newcomersIn(poll).keys()])) this.quorumForMs = null;
    else if (this.quorumForMs === null) {
      this.quorumForMs = 0;
      this.postponeBallot();
    } else this.quorumForMs += Math.min(nowMs - this.countedAtMs, pollGapMsMax);
    this.countedAtMs = nowMs;
  }

  /** A ballot takes four polls, which silent addresses slow down. An earlier one would only interrupt it. */
  private postponeBallot(): void {
    const { clock, random } = this.deps;
    this.leadAtMs = clock.now() + 4 * this.pollMs + stallMs + random.below(stallMs);
  }

  /** Whether all replicas respond, by a name that the application trusts. Only temporary ones may have been scaled down unnoticed. */
  private isWhole(poll: Poll): boolean {
    const { self } = this.deps;
    return (
      self.placement.isBound === true &&
      poll.listing.isComplete &&
      poll.named.includes(self.id) &&
      !poll.named.includes(null) &&
      [self, ...[...newcomersIn(poll).values()].map(({ node }) => node)].every(
        ({ placement }) => placement.isTemporary === true && placement.trustsName === true,
      )
    );
  }

  private isQuorum(poll: Poll, ids: readonly NodeId[]): boolean {
    const { recoverAfterMs = Number.POSITIVE_INFINITY, trustsName } = this.deps.self.placement;
    // The pods of a failing release stay listed until new ones are ready. The founders wait for them, but do not need them.
    const refusing =
      trustsName === true && poll.listing.isComplete && !this.keepsData(poll)
        ? poll.failures.filter(
            ({ address, sign }) => sign === "absent" && poll.listing.addresses.includes(address),
          )
        : [];
    const areAll = this.wholeSinceMs !== null && poll.atMs - this.wholeSinceMs >= recoverAfterMs;
    const needed = areAll ? Math.min(this.expect, poll.named.length) : this.expect;
    return (
      this.expect > 0 &&
      this.foundersAmong(ids, newcomersIn(poll)).length >= needed &&
      2 * poll.named.filter((id) => id !== null && ids.includes(id)).length >
        poll.named.length - refusing.length
    );
  }

  /** Looks for signs of a cluster, none of whose members has responded. */
  private findHiddenCluster(poll: Poll): [PeerFinding, string] {
    const { discovery, life, expiry } = this.deps;
    const { seen } = this;
    const { failures } = poll;
    void discovery.examineUnlessCongested(poll);
    const refusal = failures.find((failure) => failure.cause !== null && !discovery.isMute(failure));
    if (refusal !== undefined) {
      // A busy member may later end a connection without a byte, so the wait for silent addresses begins again.
      if (refusal.cause === "rejected" && this.quorumForMs !== null)
        this.quorumForMs = Math.min(this.quorumForMs, patienceMs + 1);
      return ["unidentified-peer", describeRefusal(refusal)];
    }
    const witness = [...newcomersIn(poll).values()].find(({ hasSeenCluster }) => hasSeenCluster)?.node.name;
    if (seen !== null || witness !== undefined)
      return [
        "cluster-seen",
        `${seen === null ? witness : "this node"} has seen a cluster, whose members do not respond now. Start them, or restart all waiting nodes to bootstrap a new cluster${seen === null ? `; if ${witness} still waits, follow the remedy in its log` : (expiry?.describeOutlook(seen) ?? "")}`,
      ];
    if (this.isRemovedSeed)
      return [
        "cluster-seen",
        `this node was removed from a cluster, whose members do not respond now. Start them, or move ${life.directory.paths.logDir}/removed-* away and restart this node to bootstrap a new cluster`,
      ];
    // Without a quorum, nothing is proposed.
    if (this.quorumForMs === null) return ["no-cluster", ""];
    const manual = [...newcomersIn(poll).values()].find(({ expectOnOrder }) => expectOnOrder !== undefined);
    if (manual !== undefined && life.foundingOrder === null)
      return [
        "awaits-init",
        `${manual.node.name} founds a cluster only on an order. If this is the first start, run "${initCommand()}" there; if not, check the volumes`,
      ];
    return this.keepsData(poll) ? this.requireAllEmpty() : this.outwaitSilence(poll);
  }

  /** No time shows that a silent address has no data. */
  private requireAllEmpty(): [PeerFinding, string] {
    const { life, clock } = this.deps;
    const order = life.foundingOrder;
    const silence = describeSilence(life.silentAddresses, order?.without ?? []);
    if (silence !== null) return ["silent-peers", silence];
    if (life.survey?.mayBeTruncated === true && order === null)
      return [
        "awaits-init",
        `the names may stand for more addresses than this node has polled, and those may have data. If this is the first start, run "${initCommand()}" once; if not, check the volumes`,
      ];
    return waitBriefly(clock.now() - this.startedAtMs);
  }

  /** Temporary replicas must begin again without an operator, so they take a long silence for absence. */
  private outwaitSilence({ failures, mayBeTruncated }: Poll): [PeerFinding, string] {
    const quorumForMs = this.quorumForMs ?? 0;
    // Temporary voters shrink, so one crashed replica may have the whole cluster. A list of addresses may be older than its replicas.
    const { isBound, trustsName } = this.deps.self.placement;
    const absentMin = (isBound ?? trustsName) === true ? 1 : restartingMin;
    const isSilent = failures.length >= absentMin || failures.some(({ sign }) => sign !== "absent");
    const awaitsCopy =
      this.deps.replica?.hasLeftCopy === true && failures.some(({ sign }) => sign === "absent");
    const waitMs = Math.min(
      awaitsCopy ? backOffMsMax : longPatienceMs,
      (this.deps.timing.startTimeoutMs ?? Number.POSITIVE_INFINITY) / 2,
    );
    if ((isSilent || mayBeTruncated || awaitsCopy) && quorumForMs < waitMs)
      return [
        "silent-peers",
        `the founders wait ${waitMs / 1000} s for an existing cluster, because ${isSilent || awaitsCopy ? "some addresses to join are silent" : "the name server may have returned only some of the addresses"}`,
      ];
    return waitBriefly(failures.length > 0 ? quorumForMs : this.deps.clock.now() - this.startedAtMs);
  }

  /** Requests admission from a member. Returns how this node became a member, or the reason for waiting. */
  private async join(members: readonly FoundMember[]): Promise<Entrance | string> {
    const { random, clock, timing, life, self } = this.deps;
    if (members.some(({ isRemoved }) => isRemoved)) await this.giveUpId();
    const founding = members.find((member) => member.founding !== null)?.founding;
    if (founding) return founding;
    const { replacement } = this;
    if (replacement !== null) {
      if (members.some(({ node }) => node.id === replacement.id)) replacement.heardAtMs = clock.now();
      // The leader would take a restart of that member for the loss of its data.
      if (clock.now() - replacement.heardAtMs < timing.deadVoterMs)
        return `another machine has replaced this one under the name ${self.name}; stop this node, or give it its own name. It takes the name back if that machine is down for ${timing.deadVoterMs / 1000} s`;
    }
    const leading = members.filter(({ hasLeader }) => hasLeader);
    // A random member is chosen, because the first might be partitioned from the leader.
    const asked = leading.length === 0 ? members : leading;
    const outcome = await this.askToJoin((asked[random.below(asked.length)] as FoundMember).address);
    if (typeof outcome === "string" || !("cause" in outcome)) return outcome;
    const namesake = members.find(({ name }) => outcome.code === "name-exists" && name === self.name);
    if (namesake !== undefined && (await life.directory.hasSetAside()))
      this.replacement = { id: namesake.node.id, heardAtMs: clock.now() };
    return `the member at ${outcome.address} cannot add this node: ${outcome.text}`;
  }

  /** Begins the start again, which draws another ID. A recovery removes the nodes that the former leader had only begun to add. */
  private async giveUpId(): Promise<never> {
    const { record, isIdGiven, emit } = this.deps;
    const text = "this node was removed before it had any data";
    await record.remove();
    if (isIdGiven) throw definiteError("removed", `${text}; start it without an ID, or with a new one`);
    emit({ kind: "join-waiting", reason: `${text}, so it joins with a new ID`, cause: "removed" });
    throw new RestartRequest("removed", text);
  }

  /** A replica that is not needed as a member stays here, until a member reports room or none serves it. */
  private async askToJoin(first: string): Promise<Admitted | Failure | string> {
    const { self, discovery, replica, clock, life } = this.deps;
    const question = {
      ask: "join",
      candidate: self,
      ...(replica && life.recovery?.mayActAsClient !== false && { asClient: replica.asClient }),
    } as const;
    for (let address: string | null = first; address !== null;) {
      const askedAtMs = clock.now();
      const response: Admitted | Failure = await discovery.ask(address, question, decodeAdmitted);
      if ("cause" in response) return response;
      if (response.tenureMs) this.deps.life.noteServingLease(askedAtMs + response.tenureMs);
      if (response.isClient !== true || replica === undefined) return response;
      const members = response.members.flatMap(({ addresses }) => addresses.slice(0, 1));
      this.isClient = true;
      // The agreement is over, and its value must not be chosen again when these members are gone.
      if (this.vote?.accepted) await this.save({ ...this.vote, accepted: null });
      address = await replica.actAsClient([...new Set([address, ...members])], discovery.openTunnel);
      discovery.mention(replica.knownMembers());
      // The free place may be only for a listed replica.
      discovery.refreshedScope();
      this.seen = { addresses: replica.knownMembers(), terms: replica.knownTerms?.(), wasServed: true };
    }
    return "no member serves this replica";
  }

  /**
   * Takes one step of the agreement. A node that must wait proposes no cluster, but helps to finish one that was proposed. Returns the
   * founding if this node is a founder, or else the reason for waiting.
   */
  private async found(poll: Poll, step: Decision): Promise<Founding | string> {
    const { self, clock, random, wallNow, life, foundsLocked, refusal } = this.deps;
    const peers = newcomersIn(poll);
    const nowMs = clock.now();
    const objection =
      refusal !== null && (step.kind === "found" || step.reason === "awaits-init")
        ? refusal
        : step.kind === "found"
          ? this.findDisagreement(peers)
          : step.text + (step.reason === "unidentified-peer" ? "" : describeFailures(poll.failures));
    const isFirst = [...peers].every(([id, { expect }]) => expect === 0 || self.id < id);
    const own = this.vote ?? noVote;
    // With nothing to propose or to finish, a ballot would only interrupt that of the node that has the order.
    const isIdle =
      (refusal !== null ||
        step.reason === "awaits-init" ||
        (step.reason === "silent-peers" && this.keepsData(poll))) &&
      [own, ...[...peers.values()].map(({ vote }) => vote)].every(({ accepted }) => accepted === null);
    if (isIdle) this.postponeBallot();
    const order = objection === null && this.quorumForMs !== null ? life.foundingOrder : null;
    const isNewOrder = order !== null && order !== this.ledOrder;
    this.ledOrder = order ?? this.ledOrder;
    const { vote, chosen } = advance({
      self: self.id,
      own,
      others: new Map(
        [...peers].map(([id, { vote }]) => [
          id,
          vote.accepted?.founding.incarnation === this.voided ? { ...vote, accepted: null } : vote,
        ]),
      ),
      isQuorum: (ids) => this.isQuorum(poll, ids),
      wantsToLead:
        this.quorumForMs !== null &&
        !isIdle &&
        (isNewOrder || (isFirst && own.promised.round === 0) || nowMs >= this.leadAtMs),
      propose: (ids) => {
        if (objection !== null) return null;
        const founders = this.chooseFounders(this.foundersAmong(ids, peers), poll);
        const isDated = founders.some(({ placement }) => placement.isTemporary);
        return {
          founders: founders.map((one) => ({ ...one })),
          incarnation: isDated ? datedIncarnation(random, wallNow()) : randomIncarnation(random),
          ...(foundsLocked && { isLocked: true }),
        };
      },
    });
    if (vote !== own) {
      await this.save(vote);
      this.postponeBallot();
    }
    if (chosen === null) return objection ?? this.describeWait(poll, peers);
    life.noteFounded();
    if (chosen.founders.some(({ id }) => id === self.id)) {
      life.noteServingLease(poll.atMs + (self.placement.recoverAfterMs ?? 0) / 2);
      return chosen;
    }
    // Founders may crash before any of them has responded as a member. If they can be given up, that needs a record of them.
    const placements = chosen.founders.map(({ placement }) => placement);
    if (
      placements.some((one) => one.isTemporary) &&
      placements.every((one) => one.recoverAfterMs !== undefined)
    )
      this.seen ??= { members: chosen.founders };
    const names = chosen.founders.map(({ name }) => name).join(", ");
    return `the chosen founders (${names}) have not started the cluster yet. If they never do because their data is lost, ${self.placement.isTemporary ? "restart all replicas" : "empty this node's data directory too"}`;
  }

  /** A replica that the names do not list may be a script, which soon exits. */
  private chooseFounders(candidates: readonly Candidate[], { named }: Poll): readonly Candidate[] {
    const rank = ({ id, placement }: Candidate): number =>
      Number(placement.names !== undefined && !named.includes(id));
    const chosen = new Set(
      candidates.toSorted((one, other) => rank(one) - rank(other)).slice(0, this.expect),
    );
    return candidates.filter((one) => chosen.has(one));
  }

  /** The nodes that can be founders, by rising ID. No two have the same name or address. */
  private foundersAmong(
    ids: readonly NodeId[],
    peers: ReadonlyMap<NodeId, NewcomerStatus>,
  ): readonly Candidate[] {
    const founders: Candidate[] = [];
    for (const id of ids.toSorted((one, other) => one - other)) {
      const { node, expect } = peers.get(id) ?? { node: this.deps.self, expect: this.expect };
      if (expect === this.expect && !founders.some((other) => clashes(node, other))) founders.push(node);
    }
    return founders;
  }

  private findDisagreement(peers: ReadonlyMap<NodeId, NewcomerStatus>): string | null {
    const founders = [...peers.values()].filter(({ expect }) => expect !== 0 && this.expect !== 0);
    const other = founders.find(({ expect }) => expect !== this.expect);
    if (other !== undefined)
      return `${other.node.name} expects ${other.expect} founders and this node ${this.expect}; give all the same number`;
    const unlike = founders.find(({ foundsLocked = false }) => foundsLocked !== this.deps.foundsLocked);
    if (unlike === undefined) return null;
    return `only one of ${unlike.node.name} and this node has a root password; give all founders ${settingName("--root-password-file")}`;
  }

  private describeWait({ named, failures }: Poll, peers: ReadonlyMap<NodeId, NewcomerStatus>): string {
    const isLocal = (address: string): boolean =>
      !isAddress(address) || looksLikeLoopback(parseAddress(address).host);
    const isHidden =
      this.deps.self.addresses.every(isLocal) && !failures.every(({ address }) => isLocal(address));
    const missing = `${isHidden ? `; other machines cannot reach this node, which listens on a loopback address without ${settingName("--peer-secret-file")}` : ""}${describeFailures(failures)}`;
    if (this.expect === 0)
      return `no member of a cluster responds, and this node bootstraps none without ${settingName("--expect")}${missing}`;
    const nodes = [this.deps.self, ...[...peers.values()].map(({ node }) => node)];
    const founders = this.foundersAmong([this.deps.self.id, ...peers.keys()], peers);
    if (founders.length < this.expect) {
      const double = nodes.find((node) => nodes.some((other) => other !== node && clashes(node, other)));
      const clash =
        double === undefined
          ? ""
          : `; several nodes have the name or address of ${double.name}, so give each its own`;
      const names = founders.map(({ name }) => name).toSorted();
      const remedy = `. A new cluster needs all of them at once: start more, or lower ${settingName("--expect")}`;
      return `found ${founders.length} of ${this.expect} founders (${names.join(", ")})${clash}${missing}${clash === "" && this.deps.replica ? remedy : ""}`;
    }
    if (this.quorumForMs !== null) return `the founders are agreeing on the member list${missing}`;
    const responding = named.filter((id) => id !== null).length;
    return `only ${responding} of the ${named.length} addresses to join respond, and a new cluster needs more than half${missing}`;
  }

  private report(step: Decision): void {
    const reason = step.text;
    const nowMs = this.deps.clock.now();
    if (nowMs - this.reported.atMs < (reason === this.reported.reason ? repeatEveryMs : reportEveryMs))
      return;
    this.reported = { reason, atMs: nowMs };
    this.deps.onWaiting(step);
  }
}

function newcomersIn({ statuses }: Poll): ReadonlyMap<NodeId, NewcomerStatus> {
  return new Map(
    [...statuses.values()].flatMap((one) =>
      one.stage === "newcomer" ? [[one.node.id, { ...one, expect: one.expectOnOrder ?? one.expect }]] : [],
    ),
  );
}

function waitBriefly(waitedMs: number): [PeerFinding, string] {
  return waitedMs < patienceMs
    ? ["silent-peers", "the founders are waiting a moment for an existing cluster"]
    : ["no-cluster", ""];
}

function describeAddress({ responses, failures }: Poll, address: string, self: Candidate): ListedAddress {
  if (self.addresses.includes(address)) return { address, state: "empty", detail: self.name };
  const response = responses.get(address) ?? failures.find((failure) => failure.address === address);
  if (response === undefined || "cause" in response)
    return { address, state: "silent", detail: response?.text ?? "not polled" };
  return response.stage === "member"
    ? { address, state: "member", detail: response.name ?? "" }
    : { address, state: "empty", detail: response.node.name };
}

function describeRefusal({ address, cause, code, text }: Failure): string {
  const otherCluster = cause === "wrongCluster" ? code : undefined;
  return otherCluster === undefined
    ? `${address} accepts connections, and may belong to a cluster: ${text}`
    : `${address} has another cluster token; to join its cluster, use the same token or ${settingName("--initial-cluster-id")} ${otherCluster}`;
}

function clashes(one: Candidate, other: Candidate): boolean {
  return one.name === other.name || one.addresses.some((address) => other.addresses.includes(address));
}

function describeFailures(failures: readonly Failure[]): string {
  const shown = failures.slice(0, 8).map(({ address, text }) => `; ${address}: ${text}`);
  return (
    shown.join("") + (failures.length > shown.length ? `; and ${failures.length - shown.length} more` : "")
  );
}
