/**
 * Raft: one member's state machine. Messages, time and the application's reports go in; their effects (messages to send,
 * entries to store and to apply, read results) are queued until `ready.ts` returns them. There are no other side effects.
 *
 * Its sections follow the paper (Ongaro and Ousterhout, "In Search of an Understandable Consensus Algorithm", extended version),
 * and what the paper leaves open follows Ongaro's thesis ("Consensus: Bridging Theory and Practice"):
 *
 * | section | source |
 * |---|---|
 * | state | figure 2 |
 * | terms and roles | §5.1, figure 4; leases: thesis §4.2.3 |
 * | time | §5.2; the leader's check of its quorum: thesis §6.2 |
 * | rest | "Rest" in the README |
 * | elections | §5.2, §5.4.1; pre-vote: thesis §9.6 |
 * | replication: proposals, the leader, the follower, the responses | §5.3; pipelining: thesis §10.2.1 |
 * | commitment | §5.4.2 |
 * | membership | §6; thesis §4 |
 * | snapshots | §7 |
 * | reads | §8; thesis §6.4 |
 * | leadership transfer | thesis §3.10 |
 * | what is durable and applied | figure 2, lastApplied |
 * | effects; views | |
 *
 * Self-contained parts have their own files: the log (`raft-log.ts`), counting (`quorum.ts`), a follower's progress
 * (`progress.ts`), the rules from one configuration to the next (`membership.ts`), the rounds of reads (`read-rounds.ts`). The
 * public interface is `RawNode`.
 */

import {
  asV2,
  type ConfChange,
  type ConfChangeV2,
  encodeConfChangeV2,
  isLeaveJoint,
  leaveJointChange,
  tryDecodeChange,
} from "./conf-change.ts";
import { type ReadMode, type ResolvedConfig, unlimited } from "./config.ts";
import { type Entry, EntryType, entriesBytes, makeEntry, noData, noEntries, payloadBytes } from "./entry.ts";
import { type Emit, toEvent } from "./event.ts";
import {
  changeMembership,
  emptyMembership,
  isJoint,
  type Membership,
  type MembershipContext,
  restartProgress,
  restoreMembership,
} from "./membership.ts";
import {
  draftMessage,
  type Message,
  MessageType,
  makeMessage,
  type MessageType as Type,
  transferContext,
  VoteRefusal,
} from "./message.ts";
import { accepted, broken, invariant, type Outcome, RaftError, type Refusal, refuse } from "./outcome.ts";
import { type Progress, ProgressState, type ProgressView } from "./progress.ts";
import { type AckedIndexes, jointCommitted, jointVote, VoteResult } from "./quorum.ts";
import { RaftLog } from "./raft-log.ts";
import {
  type PendingRead,
  type ReadRequester,
  ReadRounds,
  type ReadState,
  type WaitingRead,
} from "./read-rounds.ts";
import { type ConfState, type NodeId, none, type Snapshot, type SnapshotMetadata } from "./snapshot.ts";
import { type HardState, Role, type SoftState } from "./state.ts";

type MessageFields = Partial<Omit<Message, "type" | "to" | "from">>;

/** What a proposal adds to the log, before the leader gives it a place. */
type NewEntry = { readonly type: EntryType; readonly data: Uint8Array };

/** Why a campaign begins. A transfer needs no pre-vote: the old leader wants it. */
type CampaignKind = "pre-election" | "election" | "transfer";

/** The first of these ticks may be nearly over. */
const restPatienceTicksMin = 3;

const noLeaderText = "no leader is known; try again after the election";

/** One member. Single-threaded and not re-entrant; after any method threw, its state cannot be trusted. */
export class Raft implements AckedIndexes, CoreView {
  readonly id: NodeId;
  /** Emits an event; null without a sink, so that `emit?.({…})` costs nothing. */
  readonly emit: Emit;
  private readonly settings: ResolvedConfig;
  private readonly tellsMessages: boolean;

  // --- state (figure 2)

  // Persistent state, durable before any message that depends on it is sent:

  /** The latest term seen. Never falls. */
  private currentTerm = 0;
  /** The member that has this member's vote in `currentTerm`, or none. Only a new term resets it. */
  private votedFor: NodeId = none;
  /** The entries, and how far they are committed and applied. `RaftLog` lists its invariants. */
  readonly log: RaftLog;

  // Volatile state of every member:

  private currentRole: Role = Role.follower;
  /** The leader of `currentTerm` as far as this member knows, or none. One term never has two different leaders. */
  private leader: NodeId = none;
  /** The configuration in force: that of the last change *applied*, not appended. Only members have a progress. */
  private membership: Membership = emptyMembership;
  /** A term that the storage surely has: no crash makes this member forget that it took part in it. Never above `currentTerm`. */
  private durableTerm = 0;

  /** Ticks since this member started; only differences matter. */
  ticks = 0;
  /** Ticks since the leader was heard or a vote was given; of a leader: since the last check of its quorum. */
  private electionElapsed = 0;
  /** The current election timeout. Drawn again with each term, and on becoming follower or leader. */
  private randomizedElectionTicks = 0;
  /** Where election timeouts are drawn from. Never below `electionTicks`: leases count on those. */
  private electionWindow: { readonly lowTicks: number; readonly spreadTicks: number };
  /**
   * Until this tick, the last leader that this member responded to may rely on it not to elect another, whatever terms
   * it sees meanwhile. Never decreases. Only with lease reads.
   */
  private leasePromisedUntil = 0;
  /** Distinguishes read responses to this incarnation from those to an earlier one. */
  private readonly readNonce: number;

  /** Whether heartbeats are `restTicks` apart. `electionElapsed` then stops at one ordinary interval. */
  private resting = false;
  /** Whether the application lets this member rest. */
  private isRestAllowed = true;
  /** The tick at which a rest ends, unless a follower gets a heartbeat first, or the leader all responses. */
  private restEndsAt = 0;

  // Volatile state of a candidate:

  /** The votes of the current (pre-)campaign, including this member's own. Empty in every other role. */
  private readonly votes = new Map<NodeId, boolean>();

  // Leader state (nextIndex and matchIndex are in `membership.progress`). Everything here is reset with each term:

  private heartbeatElapsed = 0;
  /** Payload bytes appended in this term and not yet applied; an estimate that errs to the low side. */
  private uncommittedBytes = 0;
  /** No membership change may be proposed until this index is applied. A bound, not always a change. */
  private pendingConfIndex = 0;
  /** The target of a leadership transfer, or none. Proposals are rejected during a transfer. */
  private transferee: NodeId = none;
  /** A successor was sent MsgTimeoutNow in this term, so followers may ignore the lease. */
  private leaseUnsafe = false;
  /** Reads that wait for a round of heartbeats, and the lease that such rounds renew. */
  private reads: ReadRounds;
  /** Reads that came before the first commit of the term. */
  private earlyReads: WaitingRead[] = [];
  /** The members that have consented to a rest since the latest heartbeats. */
  private readonly restConsents = new Set<NodeId>();
  /** The tick of the latest entry, or of the end of a rest. */
  private activeAt = 0;

  // Effects that have not been taken yet:

  /** Messages that may be sent at once. */
  private messages: Message[] = [];
  /** Acknowledgements and vote requests, which wait until what they claim is durable. */
  private messagesAfterAppend: Message[] = [];
  private readStates: ReadState[] = [];

  /**
   * Starts or restarts a member from what its storage holds.
   * @throws RaftError `storage` for a configuration or a log that cannot be.
   */
  constructor(settings: ResolvedConfig) {
    const { id, events, random, storage, applied, electionTicks } = settings;
    this.id = id;
    this.settings = settings;
    this.tellsMessages = events !== null && settings.messageEvents;
    this.emit = events === null ? null : (body) => events(toEvent(id, this.currentTerm, body));
    this.log = new RaftLog(storage, settings.applyBytesMax, this.emit);
    this.electionWindow = { lowTicks: electionTicks, spreadTicks: settings.electionSpreadTicks };
    this.reads = new ReadRounds(id);
    this.readNonce = random.below(Number.MAX_SAFE_INTEGER);
    const { hardState, confState } = storage.initialState();
    const membership = restoreMembership(confState, this.membershipContext());
    if ("ok" in membership)
      throw new RaftError("storage", `the stored configuration is invalid: ${membership.message}`, "corrupt");
    this.switchMembership(membership);
    this.log.resume(hardState.commit, applied);
    this.currentTerm = hardState.term;
    this.durableTerm = hardState.term;
    this.votedFor = hardState.vote;
    this.becomeFollower(hardState.term, none);
    // A restarted member may have promised a lease that it no longer remembers.
    if (settings.readMode === "lease" && hardState.term > 0) this.leasePromisedUntil = electionTicks;
    this.emit?.({
      kind: "started",
      members: membership.config.voters,
      commit: this.log.committed,
      applied: this.log.applied,
      lastIndex: this.log.lastIndex(),
      lastTerm: this.log.lastTerm(),
    });
  }

  // --- terms and roles (§5.1, figure 4)

  /** Takes one message: first what its term demands, then what every role does alike, then what this one does. */
  step(message: Message): Outcome {
    if (this.tellsMessages) this.emitMessage("message-received", message);
    if (this.resting) this.checkRest(message);
    if (message.type === MessageType.MsgStorageAppendResp)
      this.durableTerm = Math.max(this.durableTerm, message.term);
    if (message.type === MessageType.MsgPreVote && message.commit > message.index) {
      this.handleCommitNotice(message);
      return accepted;
    }
    if (message.term > this.currentTerm) {
      if (!this.meetHigherTerm(message)) return accepted;
    } else if (message.term !== 0 && message.term < this.currentTerm) {
      this.meetLowerTerm(message);
      return accepted;
    }
    switch (message.type) {
      case MessageType.MsgHup:
        this.campaignIfAllowed(this.settings.preVote ? "pre-election" : "election");
        return accepted;
      case MessageType.MsgVote:
      case MessageType.MsgPreVote:
        // The term may have risen by another message since the promise was made.
        if (message.context !== transferContext && this.ticks < this.leasePromisedUntil)
          this.emitVoteIgnored(message);
        else this.handleVoteRequest(message);
        return accepted;
      case MessageType.MsgStorageAppendResp:
        if (message.index !== 0) this.log.unstable.stableTo(message.index, message.logTerm);
        if (message.snapshot !== null) this.snapshotApplied(message.snapshot);
        return accepted;
      case MessageType.MsgStorageApplyResp:
        this.entriesApplied(message.entries);
        return accepted;
      default:
        if (this.currentRole === Role.leader) return this.stepLeader(message);
        if (this.currentRole === Role.follower) return this.stepFollower(message);
        return this.stepCandidate(message);
    }
  }

  /** A higher term makes a member a follower, with the exceptions that keep the peace. False: ignore the message. */
  private meetHigherTerm(message: Message): boolean {
    const { type, from, term } = message;
    const isVote = type === MessageType.MsgVote || type === MessageType.MsgPreVote;
    if (isVote && message.context !== transferContext && this.isLeaseHeld()) {
      this.emitVoteIgnored(message);
      return false;
    }
    // A pre-vote never raises a term: neither the request nor the term echoed in a grant.
    if (type === MessageType.MsgPreVote) return true;
    if (type === MessageType.MsgPreVoteResp && !message.reject) return true;
    this.emit?.({ kind: "higher-term-seen", type, from, messageTerm: term });
    const isFromLeader =
      type === MessageType.MsgApp || type === MessageType.MsgHeartbeat || type === MessageType.MsgSnap;
    this.becomeFollower(term, isFromLeader ? from : none);
    return true;
  }

  /** A message of a lower term is stale; it gets a response only if its sender could not make progress otherwise. */
  private meetLowerTerm(message: Message): void {
    const { type, from } = message;
    if (
      (type === MessageType.MsgHeartbeat || type === MessageType.MsgApp) &&
      (this.settings.checkQuorum || this.settings.preVote)
    ) {
      // A leader of an old term may have no other way to learn of the new one: with leases and pre-votes no member
      // would disturb it, and this member, whose term is higher, could never rejoin it.
      this.sendAfterAppend(MessageType.MsgAppResp, from, {});
    } else if (type === MessageType.MsgPreVote) {
      // Without a response, two members in different terms could wait for each other forever.
      this.emitVote(message, VoteRefusal.staleTerm);
      this.sendAfterAppend(MessageType.MsgPreVoteResp, from, {
        reject: true,
        refusal: VoteRefusal.staleTerm,
      });
    } else if (type === MessageType.MsgStorageAppendResp) {
      // The entries may have been replaced since, and be replaced on disk next; the snapshot is as good as ever.
      if (message.index !== 0) this.emit?.({ kind: "stable-outdated", type, messageTerm: message.term });
      if (message.snapshot !== null) this.snapshotApplied(message.snapshot);
    } else {
      this.emit?.({ kind: "lower-term-ignored", type, from, messageTerm: message.term });
    }
  }

  /** Whether a leader may still rely on this member not to vote for another (thesis §4.2.3, §6.4.1). */
  private isLeaseHeld(): boolean {
    if (!this.settings.checkQuorum) return false;
    if (this.ticks < this.leasePromisedUntil) return true;
    return this.leader !== none && this.electionElapsed < this.trustTicks;
  }

  /**
   * How long a leader is trusted without further contact. For the leader itself this is the interval of its quorum
   * checks, which follows the election window: on slow links no response can arrive sooner, and it would step down
   * before the first.
   */
  private get trustTicks(): number {
    return this.currentRole === Role.leader ? this.electionWindow.lowTicks : this.settings.electionTicks;
  }

  /** Whether a leader's lease reads rely on this member's keeping out of elections, its own included. */
  isBoundByLease(): boolean {
    return this.settings.readMode === "lease" && this.currentRole !== Role.leader && this.isLeaseHeld();
  }

  private stepLeader(message: Message): Outcome {
    switch (message.type) {
      case MessageType.MsgBeat:
        this.broadcastHeartbeat(this.heartbeatRound());
        return accepted;
      case MessageType.MsgCheckQuorum:
        this.checkQuorum();
        return accepted;
      case MessageType.MsgProp:
        return this.handleProposal(message);
      case MessageType.MsgReadIndex:
        return this.handleReadRequest(message);
      case MessageType.MsgForgetLeader:
        return accepted;
      default:
        return this.stepLeaderForPeer(message);
    }
  }

  private stepLeaderForPeer(message: Message): Outcome {
    const progress = this.membership.progress.get(message.from);
    if (progress === undefined) {
      this.emit?.({ kind: "progress-unknown", peer: message.from });
      return message.type === MessageType.MsgTransferLeader
        ? refuse("transfer-invalid", `member ${message.from} is not in the configuration`)
        : accepted;
    }
    switch (message.type) {
      case MessageType.MsgAppResp:
        progress.recentActive = true;
        if (message.reject) this.handleRejection(message, progress);
        else this.handleAcknowledgement(message, progress);
        return accepted;
      case MessageType.MsgHeartbeatResp:
        this.handleHeartbeatReply(message, progress);
        return accepted;
      case MessageType.MsgSnapStatus:
        this.handleSnapshotStatus(message, progress);
        return accepted;
      case MessageType.MsgUnreachable:
        // Optimistically sent appends were probably lost: find out by one at a time.
        if (progress.state === ProgressState.replicate) progress.becomeProbe();
        this.emit?.({ kind: "peer-unreachable", peer: message.from, progress: progress.view() });
        return accepted;
      case MessageType.MsgTransferLeader:
        return this.handleTransfer(message, progress);
      default:
        return accepted;
    }
  }

  private stepFollower(message: Message): Outcome {
    switch (message.type) {
      case MessageType.MsgApp:
        this.hearLeader(message);
        this.handleAppend(message);
        return accepted;
      case MessageType.MsgHeartbeat:
        this.hearLeader(message);
        this.handleHeartbeat(message);
        return accepted;
      case MessageType.MsgSnap:
        this.hearLeader(message);
        this.handleSnapshot(message);
        return accepted;
      case MessageType.MsgProp:
        return this.forwardProposal(message);
      case MessageType.MsgReadIndex:
        return this.forwardRead(message);
      case MessageType.MsgReadIndexResp:
        this.takeReadAnswer(message);
        return accepted;
      case MessageType.MsgTransferLeader:
        return this.forwardTransfer(message);
      case MessageType.MsgTimeoutNow:
        this.emit?.({ kind: "timeout-now-received", from: message.from, role: this.currentRole });
        // No pre-vote: the leader itself wants to be replaced, and pre-votes would respect its lease.
        this.campaignIfAllowed("transfer");
        return accepted;
      case MessageType.MsgForgetLeader:
        return this.forgetLeader();
      default:
        return accepted;
    }
  }

  /** Takes a message as candidate or pre-candidate. */
  private stepCandidate(message: Message): Outcome {
    switch (message.type) {
      case MessageType.MsgVoteResp:
      case MessageType.MsgPreVoteResp:
        this.countVote(message);
        return accepted;
      case MessageType.MsgApp:
      case MessageType.MsgHeartbeat:
      case MessageType.MsgSnap:
        // Another member won this term.
        this.becomeFollower(message.term, message.from);
        return this.stepFollower(message);
      case MessageType.MsgProp:
        return this.dropProposal(refuse("no-leader", noLeaderText));
      case MessageType.MsgReadIndex:
        return this.dropRead();
      case MessageType.MsgTransferLeader:
        return refuse("no-leader", "no leader is known that could transfer leadership");
      case MessageType.MsgTimeoutNow:
        this.emit?.({ kind: "timeout-now-received", from: message.from, role: this.currentRole });
        return accepted;
      default:
        return accepted;
    }
  }

  private becomeFollower(term: number, leader: NodeId): void {
    this.reset(term);
    this.leader = leader;
    this.changeRole(Role.follower);
  }

  private becomePreCandidate(): void {
    invariant(this.currentRole !== Role.leader, "a leader cannot become a pre-candidate");
    // Neither term nor vote change: that is the point of the pre-vote (thesis §9.6).
    this.votes.clear();
    this.leader = none;
    this.changeRole(Role.preCandidate);
  }

  private becomeCandidate(): void {
    invariant(this.currentRole !== Role.leader, "a leader cannot become a candidate");
    this.reset(this.currentTerm + 1);
    this.votedFor = this.id;
    this.changeRole(Role.candidate);
  }

  private becomeLeader(): void {
    invariant(this.currentRole !== Role.follower, "a follower cannot become leader without an election");
    this.reset(this.currentTerm);
    this.leader = this.id;
    const own = this.membership.progress.get(this.id);
    invariant(own !== undefined, "a leader is a member");
    own.becomeReplicate();
    own.recentActive = true;
    // The log may contain an uncommitted membership change; instead of scanning, allow none until everything is
    // applied.
    this.pendingConfIndex = this.log.lastIndex();
    this.changeRole(Role.leader);
  }

  private changeRole(role: Role): void {
    this.currentRole = role;
    this.emit?.({ kind: "role-changed", role, lead: this.leader });
  }

  private reset(term: number): void {
    if (this.currentTerm !== term) {
      this.currentTerm = term;
      this.votedFor = none;
    }
    this.leader = none;
    this.electionElapsed = 0;
    this.heartbeatElapsed = 0;
    this.drawElectionTimeout();
    this.resting = false;
    this.transferee = none;
    this.leaseUnsafe = false;
    this.votes.clear();
    this.membership = restartProgress(this.membership, this.id, this.membershipContext());
    this.pendingConfIndex = 0;
    this.uncommittedBytes = 0;
    const dropped = this.reads.pendingReads + this.earlyReads.length;
    if (dropped > 0) this.emit?.({ kind: "read-dropped", cause: "term-changed", reads: dropped });
    this.reads = new ReadRounds(this.id);
    this.earlyReads = [];
  }

  // --- time: when an election, a heartbeat or a check of the quorum is due (§5.2; thesis §6.2)

  private drawElectionTimeout(): void {
    const { lowTicks, spreadTicks } = this.electionWindow;
    this.randomizedElectionTicks = lowTicks + this.settings.random.below(spreadTicks);
  }

  /** Sets where election timeouts are drawn from. A present timeout outside the window is drawn again. */
  setElectionWindow(lowTicks: number, spreadTicks: number): void {
    this.electionWindow = {
      lowTicks: Math.max(this.settings.electionTicks, Math.floor(lowTicks)),
      spreadTicks: Math.max(1, Math.floor(spreadTicks)),
    };
    const offset = this.randomizedElectionTicks - this.electionWindow.lowTicks;
    if (offset < 0 || offset >= this.electionWindow.spreadTicks) this.drawElectionTimeout();
  }

  /** Sets the present election timeout. */
  setRandomizedElectionTicks(ticks: number): void {
    const { readMode, electionTicks } = this.settings;
    this.randomizedElectionTicks = readMode === "lease" ? Math.max(ticks, electionTicks) : ticks;
  }

  /** In how many ticks, at least one, the next comes that may do more than count. */
  ticksToEvent(): number {
    const { heartbeatTicks, restTicks } = this.settings;
    if (this.resting) {
      const toHeartbeat = this.currentRole === Role.leader ? restTicks - this.heartbeatElapsed : unlimited;
      return Math.max(1, Math.min(toHeartbeat, this.restEndsAt - this.ticks));
    }
    if (this.currentRole === Role.leader)
      return Math.max(
        1,
        Math.min(heartbeatTicks - this.heartbeatElapsed, this.trustTicks - this.electionElapsed),
      );
    if (!this.isPromotable()) return Number.POSITIVE_INFINITY;
    return Math.max(
      1,
      this.randomizedElectionTicks - this.electionElapsed,
      this.leasePromisedUntil - this.ticks,
    );
  }

  /** Counts ticks. What they make due is left to {@link actOnTime}. */
  elapse(ticks: number): void {
    this.ticks += ticks;
    this.electionElapsed += ticks;
    if (this.currentRole === Role.leader) this.heartbeatElapsed += ticks;
    if (this.resting) this.electionElapsed = Math.min(this.electionElapsed, this.settings.heartbeatTicks);
  }

  /** Handles the timeouts that have expired. */
  actOnTime(): void {
    if (this.resting && this.ticks >= this.restEndsAt) this.endRest();
    if (this.currentRole === Role.leader) this.actAsLeader();
    else this.actAsFollower();
  }

  private actAsFollower(): void {
    if (this.electionElapsed < this.randomizedElectionTicks || !this.isPromotable()) return;
    // The leader may have requested a longer promise than this member's own timeout.
    if (this.ticks < this.leasePromisedUntil) return;
    this.electionElapsed = 0;
    this.step(makeMessage(MessageType.MsgHup, { from: this.id }));
  }

  private actAsLeader(): void {
    if (this.resting && this.heartbeatElapsed < this.settings.restTicks) return;
    if (this.electionElapsed >= this.trustTicks) {
      this.electionElapsed = 0;
      if (this.settings.checkQuorum) this.step(makeMessage(MessageType.MsgCheckQuorum, { from: this.id }));
      if (this.currentRole === Role.leader && this.transferee !== none) {
        this.emit?.({ kind: "transfer-timed-out", transferee: this.transferee });
        this.transferee = none;
        this.leaveJointIfDue(); // which could not be proposed meanwhile
      }
    }
    if (this.currentRole !== Role.leader || this.heartbeatElapsed < this.settings.heartbeatTicks) return;
    // Carry surplus ticks over to the next interval, or a busy member would send heartbeats less often.
    this.heartbeatElapsed %= this.settings.heartbeatTicks;
    if (this.settings.restTicks > 0 && !this.resting) this.beginRestIfIdle();
    this.step(makeMessage(MessageType.MsgBeat, { from: this.id }));
  }

  /** Steps down unless a quorum was heard since the last check (thesis §6.2). */
  private checkQuorum(): void {
    const active = new Map<NodeId, boolean>();
    for (const [id, progress] of this.membership.progress) {
      if (!progress.isLearner) active.set(id, id === this.id || progress.recentActive);
    }
    const { voters, votersOutgoing } = this.membership.config;
    if (jointVote(voters, votersOutgoing, active) !== VoteResult.won) {
      this.emit?.({ kind: "stepped-down", cause: "quorum-inactive" });
      this.becomeFollower(this.currentTerm, none);
    }
    for (const [id, progress] of this.membership.progress) {
      if (id !== this.id) progress.recentActive = false;
    }
  }

  /** Makes a leader a follower at its present term, without a successor. */
  resign(): void {
    if (this.currentRole !== Role.leader) return;
    this.emit?.({ kind: "stepped-down", cause: "resigned" });
    this.becomeFollower(this.currentTerm, none);
  }

  /** Becomes a follower in the term after `term`, unless that has passed. */
  leaveTerm(term: number): void {
    if (term >= this.currentTerm) this.becomeFollower(term + 1, none);
  }

  private forgetLeader(): Outcome {
    if (this.settings.readMode === "lease") {
      this.emit?.({ kind: "forget-leader-refused" });
      return refuse(
        "lease-reads",
        "with lease reads a member must not vote while its leader may hold a lease",
      );
    }
    if (this.leader !== none) {
      this.emit?.({ kind: "leader-forgotten", lead: this.leader });
      this.leader = none;
    }
    return accepted;
  }

  // --- rest: rare heartbeats while nothing happens. No member campaigns or steps down before it has ended its rest.

  get isResting(): boolean {
    return this.resting;
  }

  /** How long a resting member waits for a message that is due: what the election window allows for links and disks. */
  get restPatienceTicks(): number {
    const { heartbeatTicks, restTicks } = this.settings;
    const allowedTicks = Math.min(this.electionWindow.lowTicks - 2 * heartbeatTicks, restTicks >> 1);
    return Math.max(restPatienceTicksMin, allowedTicks);
  }

  /** Lets this member rest, or ends its rest and withholds its consent. */
  allowRest(isAllowed: boolean): void {
    this.isRestAllowed = isAllowed;
    if (this.resting && !isAllowed) this.endRest();
  }

  private get mayRest(): boolean {
    return this.isRestAllowed && this.log.applied === this.log.lastIndex();
  }

  /** A leader begins a rest when it has been idle for `restTicks`, and every member has its whole log and consents. */
  private beginRestIfIdle(): void {
    const isIdle = this.ticks - this.activeAt >= this.settings.restTicks && this.transferee === none;
    if (!isIdle || !this.mayRest || !this.haveAllConsented()) return;
    for (const { state, match } of this.membership.progress.values())
      if (state !== ProgressState.replicate || match !== this.log.lastIndex()) return;
    this.resting = true;
    this.restEndsAt = unlimited;
  }

  private haveAllConsented(): boolean {
    for (const id of this.membership.progress.keys())
      if (id !== this.id && !this.restConsents.has(id)) return false;
    return true;
  }

  /** Each round of heartbeats needs new consent. At rest it also begins a new interval, so reads take the place of heartbeats. */
  private awaitConsent(): void {
    this.restConsents.clear();
    if (!this.resting) return;
    this.heartbeatElapsed = 0;
    if (!this.haveAllConsented())
      this.restEndsAt = Math.min(this.restEndsAt, this.ticks + this.restPatienceTicks);
  }

  private countConsent({ from, rejectHint }: Message): void {
    if (rejectHint === this.settings.restTicks) this.restConsents.add(from);
    else this.restConsents.delete(from);
    if (this.resting && this.haveAllConsented()) this.restEndsAt = unlimited;
  }

  /** A follower rests from a heartbeat that says so until the next one is overdue. Returns the consent for its response. */
  private followRest({ rejectHint }: Message): number {
    const { restTicks } = this.settings;
    const { mayRest } = this;
    this.resting = mayRest && rejectHint === restTicks;
    this.restEndsAt = this.ticks + restTicks + this.restPatienceTicks;
    return mayRest ? restTicks : 0;
  }

  /** Any input ends a rest, except heartbeats, consent, reads and the storage's reports. */
  private checkRest({ type, term, rejectHint }: Message): void {
    switch (type) {
      case MessageType.MsgBeat:
      case MessageType.MsgHeartbeat:
      case MessageType.MsgReadIndex:
      case MessageType.MsgReadIndexResp:
      case MessageType.MsgStorageAppendResp:
      case MessageType.MsgStorageApplyResp:
        return;
      case MessageType.MsgHeartbeatResp:
        if (rejectHint !== this.settings.restTicks) this.endRest();
        return;
      default:
        // A leader that sends entries is awake, and wakes the others itself.
        if (type === MessageType.MsgApp && term === this.currentTerm) this.resting = false;
        else this.endRest();
    }
  }

  /**
   * Returns to the ordinary timing. A leader's heartbeat is due at once. A follower withdraws its consent from all voters: the leader must
   * send heartbeats again, and if it is gone, the others must become free to vote.
   */
  private endRest(): void {
    this.resting = false;
    if (this.currentRole === Role.leader) {
      this.activeAt = this.ticks;
      this.heartbeatElapsed = this.settings.heartbeatTicks;
      return;
    }
    for (const [id, { isLearner }] of this.membership.progress)
      if (id !== this.id && !isLearner) this.send(MessageType.MsgHeartbeatResp, id, {});
  }

  // --- elections (§5.2, §5.4.1; pre-vote: thesis §9.6)

  /** Campaigns if this member is a voter, is not the leader, and has no pending snapshot or unapplied membership change. */
  private campaignIfAllowed(kind: CampaignKind): void {
    if (this.currentRole === Role.leader) {
      this.emit?.({ kind: "campaign-refused", cause: "already-leader" });
    } else if (!this.isPromotable()) {
      this.emit?.({ kind: "campaign-refused", cause: "not-promotable" });
    } else if (this.hasUnappliedChange()) {
      // The committed configuration is not the one in force here; counting by the old one could elect two leaders.
      this.emit?.({ kind: "campaign-refused", cause: "conf-change-unapplied" });
    } else {
      this.emit?.({ kind: "campaign-started", transfer: kind === "transfer" });
      this.requestVotes(kind);
    }
  }

  /** Whether this member may become leader: a voter that is not waiting for a snapshot. */
  private isPromotable(): boolean {
    const own = this.membership.progress.get(this.id);
    return own !== undefined && !own.isLearner && !this.log.hasPendingSnapshot();
  }

  private hasUnappliedChange(): boolean {
    if (this.log.applied >= this.log.committed) return false;
    return this.log.hasUnappliedChange(
      (entry) => entry.type !== EntryType.normal,
      this.settings.messageBytesMax,
    );
  }

  private requestVotes(kind: CampaignKind): void {
    const isPreVote = kind === "pre-election";
    if (isPreVote) this.becomePreCandidate();
    else this.becomeCandidate();
    const request = isPreVote ? MessageType.MsgPreVote : MessageType.MsgVote;
    const reply = isPreVote ? MessageType.MsgPreVoteResp : MessageType.MsgVoteResp;
    // A pre-vote uses the term that a real campaign would have.
    const atTerm = isPreVote ? this.currentTerm + 1 : this.currentTerm;
    const lastIndex = this.log.lastIndex();
    const lastTerm = this.log.lastTerm();
    const { applied } = this.log;
    const appliedTerm = this.log.term(applied);
    const { voters, votersOutgoing } = this.membership.config;
    for (const id of this.membership.progress.keys()) {
      if (!voters.includes(id) && !votersOutgoing.includes(id)) continue;
      if (id === this.id) {
        // This member's own vote counts once it is durable, like any other.
        this.sendAfterAppend(reply, id, { term: atTerm });
        continue;
      }
      this.emit?.({ kind: "vote-requested", type: request, to: id, atTerm, lastIndex, lastTerm });
      const fields = {
        term: atTerm,
        index: lastIndex,
        logTerm: lastTerm,
        commit: applied,
        rejectHint: typeof appliedTerm === "number" ? appliedTerm : 0,
        context: kind === "transfer" ? transferContext : 0,
      };
      // A grant names only the term. If a crash could take back the term or the log of this request, the next process could campaign for
      // the same term with a shorter log, and count that grant. A pre-vote decides nothing.
      if (isPreVote) this.send(request, id, fields);
      else this.sendAfterAppend(request, id, fields);
    }
  }

  /** Grants or refuses a (pre-)vote. A learner may vote: the candidate may know a newer configuration in which it is a voter. */
  private handleVoteRequest(message: Message): void {
    if (!this.isPromotable()) this.learnCommit(message);
    const refusal = this.voteRefusal(message);
    const isPreVote = message.type === MessageType.MsgPreVote;
    const reply = isPreVote ? MessageType.MsgPreVoteResp : MessageType.MsgVoteResp;
    this.emitVote(message, refusal);
    if (refusal !== VoteRefusal.none) {
      this.sendAfterAppend(reply, message.from, { reject: true, refusal });
      if (this.revealsChange(message)) this.handleCommitNotice(message);
      return;
    }
    // The grant names the request's term, since a pre-candidate's own term is still the old one.
    this.sendAfterAppend(reply, message.from, { term: message.term });
    if (isPreVote) return;
    this.electionElapsed = 0;
    this.votedFor = message.from;
  }

  /**
   * Whether a candidate with a shorter log has applied a membership change that this member has not committed. Otherwise neither may
   * win: the candidate needs this vote, and this member that of a removed one.
   */
  private revealsChange({ index, logTerm, commit, rejectHint }: Message): boolean {
    const { log } = this;
    if (log.isUpToDate(index, logTerm) || commit <= log.committed || !log.matches(commit, rejectHint))
      return false;
    const isChange = (entry: Entry): boolean => entry.type !== EntryType.normal;
    return log.hasUnappliedChange(isChange, this.settings.messageBytesMax, log.committed, commit);
  }

  /** If a learner's log is the longest, only it can be elected, and no leader is left to tell it that its promotion is committed. */
  private learnCommit({ type, term, commit, rejectHint }: Message): void {
    if (commit <= this.log.committed || !this.log.matches(commit, rejectHint)) return;
    // A leader of an earlier term may have other entries there, and would take an acknowledgement for one of its own.
    const candidateTerm = type === MessageType.MsgPreVote ? term - 1 : term;
    if (candidateTerm > this.currentTerm) this.becomeFollower(candidateTerm, none);
    this.log.commitTo(commit);
  }

  /**
   * A pre-vote whose commit index is beyond its log asks for nothing, and only passes that index on. A candidate gives up its election,
   * because the entries may change the voters.
   */
  private handleCommitNotice(message: Message): void {
    const { committed } = this.log;
    if (this.currentRole !== Role.leader) this.learnCommit(message);
    if (this.log.committed > committed && this.currentRole !== Role.follower)
      this.becomeFollower(this.currentTerm, none);
  }

  private voteRefusal(message: Message): VoteRefusal {
    const mayVote =
      this.votedFor === message.from ||
      (this.votedFor === none && this.leader === none) ||
      (message.type === MessageType.MsgPreVote && message.term > this.currentTerm);
    if (!mayVote) return this.votedFor === none ? VoteRefusal.leaderKnown : VoteRefusal.alreadyVoted;
    if (this.log.isUpToDate(message.index, message.logTerm)) return VoteRefusal.none;
    return message.logTerm < this.log.lastTerm() ? VoteRefusal.logTermBehind : VoteRefusal.logShorter;
  }

  /**
   * Counts a reply to the present campaign. However many others grant it, nobody leads before its own vote is durable: with
   * asynchronous writes a crash could take that vote back, and the same voters would elect it once more in the same term,
   * with other entries at the same indexes.
   */
  private countVote(message: Message): void {
    const isPreVote = this.currentRole === Role.preCandidate;
    const expected = isPreVote ? MessageType.MsgPreVoteResp : MessageType.MsgVoteResp;
    if (message.type !== expected) return;
    const granted = !message.reject;
    // A grant carries the requested term: one from an earlier pre-campaign does not count for this one.
    if (granted && isPreVote && message.term !== this.currentTerm + 1) return;
    this.emit?.({
      kind: "vote-received",
      type: message.type,
      from: message.from,
      granted,
      refusal: message.refusal,
    });
    // The requests leave only now, so a slow disk does not use up the time in which the voters must respond.
    if (message.from === this.id && !isPreVote) this.electionElapsed = 0;
    // A member's first vote counts; duplicates are ignored.
    if (!this.votes.has(message.from)) this.votes.set(message.from, granted);
    this.emitTally(message.type);
    const { voters, votersOutgoing } = this.membership.config;
    const result = jointVote(voters, votersOutgoing, this.votes);
    if (result === VoteResult.lost) {
      this.becomeFollower(this.currentTerm, none);
    } else if (result === VoteResult.won) {
      if (isPreVote) this.requestVotes("election");
      else if (this.votes.get(this.id) === true) this.takeLeadership();
    }
  }

  /** Becomes leader and begins the term with an empty entry: only its commit commits what earlier terms left (§5.4.2, §8). */
  private takeLeadership(): void {
    this.becomeLeader();
    const outcome = this.appendAsLeader([{ type: EntryType.normal, data: noData }]);
    invariant(outcome.ok, "the first entry of a term has no payload and cannot be rejected");
    this.broadcastAppend();
  }

  private emitTally(type: MessageType): void {
    if (this.emit === null) return;
    let granted = 0;
    let refused = 0;
    for (const [id, progress] of this.membership.progress) {
      const vote = this.votes.get(id);
      if (vote === undefined || progress.isLearner) continue;
      if (vote) granted++;
      else refused++;
    }
    this.emit({ kind: "votes-tallied", type, granted, refused });
  }

  /** Reports that a (pre-)vote is granted, or why it is refused. */
  private emitVote(message: Message, refusal: VoteRefusal): void {
    const kind = refusal === VoteRefusal.none ? "vote-granted" : "vote-refused";
    this.emitVoteRequest(message, kind, refusal, 0);
  }

  /** Reports that a (pre-)vote request is ignored, and how many ticks of the lease remain. */
  private emitVoteIgnored(message: Message): void {
    const promised = this.leasePromisedUntil - this.ticks;
    const heard = this.leader === none ? 0 : this.trustTicks - this.electionElapsed;
    this.emitVoteRequest(message, "vote-ignored", VoteRefusal.none, Math.max(promised, heard));
  }

  private emitVoteRequest(
    message: Message,
    kind: "vote-granted" | "vote-refused" | "vote-ignored",
    refusal: VoteRefusal,
    leaseTicks: number,
  ): void {
    this.emit?.({
      kind,
      type: message.type,
      candidate: message.from,
      candidateTerm: message.term,
      candidateLastIndex: message.index,
      candidateLastTerm: message.logTerm,
      vote: this.votedFor,
      refusal,
      leaseTicks,
      lastIndex: this.log.lastIndex(),
      lastTerm: this.log.lastTerm(),
    });
  }

  // --- replication: proposals (§5.3)

  private handleProposal(message: Message): Outcome {
    const { entries } = message;
    invariant(entries.length > 0, "a proposal carries at least one entry");
    if (!this.membership.progress.has(this.id)) {
      return this.dropProposal(
        refuse("not-a-member", "this leader was removed from the configuration; propose elsewhere"),
      );
    }
    if (this.transferee !== none) {
      const text = `leadership is being transferred to member ${this.transferee}; try again there`;
      return this.dropProposal(refuse("transferring", text));
    }
    const { pendingConfIndex } = this;
    let result: Outcome = accepted;
    // The replacement for the proposed entries, once one of them is rejected.
    let admitted: NewEntry[] | null = null;
    for (let position = 0; position < entries.length; position++) {
      const entry = entries[position] as Entry;
      const { type, data } = entry;
      const refusal =
        type === EntryType.normal ? null : this.examineChange(type, data, admitted?.length ?? position);
      if (refusal === null) {
        admitted?.push(entry);
        continue;
      }
      result = refusal;
      admitted ??= entries.slice(0, position);
      // A change that cannot work at all is left out. One that only comes at the wrong time leaves an empty entry, so
      // that the indexes a forwarding member may count on stay what they are.
      if (refusal.code !== "conf-change-invalid") admitted.push({ type: EntryType.normal, data: noData });
    }
    const news = admitted ?? entries;
    if (news.length === 0) return result;
    const firstIndex = this.log.lastIndex() + 1;
    const outcome = this.appendAsLeader(news);
    if (!outcome.ok) {
      // Nothing was appended, so nothing more is pending.
      this.pendingConfIndex = pendingConfIndex;
      return outcome;
    }
    if (this.emit !== null) this.emitProposedChanges(news, firstIndex);
    this.broadcastAppend();
    return result;
  }

  private dropProposal(refusal: Refusal): Refusal {
    this.emit?.({
      kind: "proposal-dropped",
      cause: refusal.code,
      lead: this.leader,
      transferee: this.transferee,
    });
    return refusal;
  }

  /** Appends entries to the leader's own log, and acknowledges them to itself once they are durable. */
  private appendAsLeader(news: readonly NewEntry[]): Outcome {
    const firstIndex = this.log.lastIndex() + 1;
    const entries: Entry[] = [];
    for (const { type, data } of news)
      entries.push(makeEntry(type, this.currentTerm, firstIndex + entries.length, data));
    const bytes = payloadBytes(entries);
    const { uncommittedBytesMax } = this.settings;
    // Empty entries always pass (a new leader's first, and the one that leaves a joint configuration), and so does one
    // oversized proposal when nothing else is waiting, or it could never be made.
    if (this.uncommittedBytes > 0 && bytes > 0 && this.uncommittedBytes + bytes > uncommittedBytesMax) {
      return this.dropProposal(
        refuse(
          "too-much-uncommitted",
          `${bytes} more bytes would exceed the ${uncommittedBytesMax} that may be uncommitted (currently ${this.uncommittedBytes}); try again later`,
        ),
      );
    }
    this.uncommittedBytes += bytes;
    this.activeAt = this.ticks;
    this.log.append(entries);
    this.acknowledgeAfterAppend(this.id, firstIndex + entries.length - 1);
    return accepted;
  }

  private forwardProposal(message: Message): Outcome {
    if (this.leader === none) return this.dropProposal(refuse("no-leader", noLeaderText));
    if (this.settings.disableProposalForwarding) {
      const text = `this member does not forward proposals; propose at the leader, member ${this.leader}`;
      return this.dropProposal(refuse("forwarding-disabled", text));
    }
    this.forward(message);
    return accepted;
  }

  /**
   * Forwards a message to the leader. The original sender is kept, so that the response reaches it; the term is unset
   * or this member's own.
   */
  private forward(message: Message): void {
    const hasTerm = message.type !== MessageType.MsgProp && message.type !== MessageType.MsgReadIndex;
    this.queue({
      ...message,
      to: this.leader,
      from: message.from === none ? this.id : message.from,
      term: hasTerm ? this.currentTerm : 0,
    });
  }

  // --- replication: what the leader sends (§5.3; pipelining: thesis §10.2.1)

  /** Sends to every other member what it is owed; an empty append if there is nothing but the commit index. */
  private broadcastAppend(): void {
    for (const [id, progress] of this.membership.progress) {
      if (id !== this.id) this.sendAppend(id, progress, true);
    }
  }

  /**
   * Sends one append, or a snapshot if the log does not reach back far enough. False if nothing was sent: the follower
   * is paused, or there are no entries and `evenIfEmpty` is false.
   */
  private sendAppend(to: NodeId, progress: Progress, evenIfEmpty: boolean): boolean {
    if (progress.isPaused()) return false;
    const { log } = this;
    if (!evenIfEmpty && progress.next === log.lastIndex() + 1) return false;
    const previousIndex = progress.next - 1;
    const previousTerm = log.term(previousIndex);
    if (typeof previousTerm === "string") return this.sendSnapshot(to, progress);
    // With a full window only the empty append goes out, so that lost ones are noticed.
    const isThrottled = progress.state === ProgressState.replicate && progress.inflights.isFull();
    const entries = isThrottled ? noEntries : log.entriesFrom(progress.next, this.settings.messageBytesMax);
    if (entries === "compacted") return this.sendSnapshot(to, progress);
    if (entries.length === 0 && !evenIfEmpty) return false;
    const message = draftMessage(MessageType.MsgApp, to, this.id, this.currentTerm);
    message.index = previousIndex;
    message.logTerm = previousTerm;
    message.entries = entries;
    message.commit = log.committed;
    this.queue(message);
    progress.noteSent(entries.length, entries.length === 0 ? 0 : payloadBytes(entries));
    progress.sentCommit = log.committed;
    return true;
  }

  /**
   * Sends a heartbeat to every other member. Its commit index is cut to what the follower is known to have: it must
   * never commit what it has not got, or has from another leader.
   */
  private broadcastHeartbeat(round: number): void {
    const { readMode, electionTicks, restTicks } = this.settings;
    if (restTicks > 0) this.awaitConsent();
    for (const [id, progress] of this.membership.progress) {
      if (id === this.id) continue;
      const commit = Math.min(progress.match, this.log.committed);
      const message = draftMessage(MessageType.MsgHeartbeat, id, this.id, this.currentTerm);
      message.commit = commit;
      message.context = round;
      if (this.resting) message.rejectHint = restTicks;
      // What the lease relies on; see `hasLease`.
      if (readMode === "lease") message.index = electionTicks;
      this.queue(message);
      progress.sentCommit = commit;
    }
  }

  // --- replication: what a follower does with it (§5.3)

  private hearLeader(message: Message): void {
    this.electionElapsed = 0;
    this.leader = message.from;
  }

  private handleAppend(message: Message): void {
    const { from, index, logTerm, entries, commit } = message;
    const { log } = this;
    if (index < log.committed) {
      const overlap = entries[Math.min(entries.length, log.committed - index) - 1];
      log.assertAgreesAt(overlap?.index ?? index, overlap?.term ?? logTerm);
      // The append is outdated: acknowledge up to the commit index.
      this.acknowledgeAfterAppend(from, log.committed);
      return;
    }
    const lastNew = log.tryAppend(index, logTerm, entries, commit);
    if (lastNew >= 0) {
      // Only what this message verified: entries behind it may come from another term.
      this.acknowledgeAfterAppend(from, lastNew);
      return;
    }
    this.emit?.({ kind: "append-refused", from, index, logTerm, ownTerm: log.termOrZero(index) });
    const hint = log.findAgreement(Math.min(index, log.lastIndex()), logTerm);
    this.sendAfterAppend(MessageType.MsgAppResp, from, {
      index,
      reject: true,
      rejectHint: hint.index,
      logTerm: hint.term,
    });
  }

  private handleHeartbeat(message: Message): void {
    const { log } = this;
    if (message.commit > log.committed && message.commit > log.lastIndex()) {
      this.emit?.({
        kind: "commit-refused",
        from: message.from,
        commit: message.commit,
        lastIndex: log.lastIndex(),
      });
    }
    log.commitTo(message.commit);
    const { readMode, electionTicks } = this.settings;
    // A leader that relies on a lease states its length, because members may be configured differently, at least
    // temporarily.
    const promisedTicks = Math.max(readMode === "lease" ? electionTicks : 0, message.index);
    if (promisedTicks > 0)
      this.leasePromisedUntil = Math.max(this.leasePromisedUntil, this.ticks + promisedTicks);
    const reply = draftMessage(MessageType.MsgHeartbeatResp, message.from, this.id, this.currentTerm);
    reply.context = message.context;
    if (this.settings.restTicks > 0) reply.rejectHint = this.followRest(message);
    // With a lease the response is a promise, which a member that never ran before would not honour after a crash.
    if (promisedTicks === 0 || this.durableTerm === this.currentTerm) this.queue(reply);
    else this.queueAfterAppend(reply);
  }

  // --- replication: what the leader learns from the responses (§5.3)

  private handleRejection(message: Message, progress: Progress): void {
    const { from, index, rejectHint, logTerm } = message;
    this.emit?.({ kind: "append-rejected", from, index, hintIndex: rejectHint, hintTerm: logTerm });
    // The follower skipped all of its entries with terms above the hint's; skip all of ours likewise.
    const hint = logTerm > 0 ? this.log.findAgreement(rejectHint, logTerm).index : rejectHint;
    if (!progress.reject(index, hint)) return;
    this.emit?.({ kind: "progress-decreased", peer: from, progress: progress.view() });
    if (progress.state === ProgressState.replicate) progress.becomeProbe();
    this.sendAppend(from, progress, true);
  }

  private handleAcknowledgement(message: Message, progress: Progress): void {
    const { from, index } = message;
    // A probe's response may contain nothing new, but it still proves that the logs match there.
    const isNews = progress.acknowledge(index);
    if (!isNews && !(progress.match === index && progress.state === ProgressState.probe)) return;
    this.advanceState(message, progress);
    if (this.tryCommit()) {
      this.releaseEarlyReads();
      this.broadcastAppend();
    } else if (from !== this.id && progress.wantsCommit(this.log.committed)) {
      // The acknowledged append carried an older commit index; do not make the follower wait for the next entry.
      this.sendAppend(from, progress, true);
    }
    if (from === this.id) return;
    while (this.sendAppend(from, progress, false)); // until the window is full or nothing is left
    if (from === this.transferee && progress.match === this.log.lastIndex()) this.sendTimeoutNow(from, false);
  }

  private advanceState(message: Message, progress: Progress): void {
    if (progress.state === ProgressState.probe) {
      // A follower that has received two snapshots acknowledges the earlier one first. Going back to it would need a third,
      // and so would each acknowledgement after that.
      const first = this.log.firstIndex();
      if (progress.match + 1 < first && progress.next >= first) return;
      progress.becomeReplicate();
    } else if (progress.state === ProgressState.replicate) {
      progress.inflights.freeUpTo(message.index);
    } else if (progress.match + 1 >= this.log.firstIndex()) {
      // The follower has reached a point that the log continues from, by whichever snapshot; the pending one may never
      // arrive.
      this.emit?.({
        kind: "replication-resumed",
        peer: message.from,
        cause: "caught-up",
        progress: progress.view(),
      });
      progress.becomeProbe();
      progress.becomeReplicate();
    }
  }

  private handleHeartbeatReply(message: Message, progress: Progress): void {
    progress.recentActive = true;
    progress.paused = false;
    if (progress.match < this.log.lastIndex() || progress.state === ProgressState.probe) {
      this.sendAppend(message.from, progress, true);
    }
    if (this.settings.restTicks > 0) this.countConsent(message);
    if (message.context > 0) this.confirmReads(message.from, message.context);
  }

  // --- commitment (§5.4.2)

  /** Commits what a quorum has, if it is of this term. True if the commit index rose. */
  private tryCommit(): boolean {
    const { voters, votersOutgoing } = this.membership.config;
    const index = jointCommitted(voters, votersOutgoing, this);
    if (index <= this.log.committed || !this.log.matches(index, this.currentTerm)) return false;
    this.log.commitTo(index);
    return true;
  }

  /** How far a member's log is known to be durable (matchIndex). */
  ackedIndex(id: NodeId): number {
    const progress = this.membership.progress.get(id);
    return progress === undefined ? 0 : progress.match;
  }

  /** Whether an entry of this leader's term has been committed: only then is its commit index up to date (thesis §6.4). */
  private hasCommittedInTerm(): boolean {
    return this.log.term(this.log.committed) === this.currentTerm;
  }

  // --- membership (§6; thesis §4)

  /** Validates a proposed change that would be appended `position` entries after the current end of the log. */
  private examineChange(type: EntryType, data: Uint8Array, position: number): Refusal | null {
    const change = tryDecodeChange(type, data);
    // A peer may forward what only a newer version understands, or garbage; in the log it would stop every member.
    if (change === null)
      return this.dropProposal(refuse("conf-change-invalid", "the proposed change cannot be decoded"));
    const refusal = this.checkConfChange(change);
    if (refusal !== null) {
      this.emitRefusedChange(change, refusal);
      return refusal;
    }
    this.pendingConfIndex = this.log.lastIndex() + position + 1;
    return null;
  }

  /**
   * Whether the leader may append a change now: one at a time, a joint configuration is left before anything else, and
   * what could not be applied is rejected before it enters the log.
   */
  private checkConfChange(change: ConfChange | ConfChangeV2): Refusal | null {
    if (this.settings.disableConfChangeValidation) return null;
    const wanted = asV2(change);
    if (this.pendingConfIndex > this.log.applied) {
      return refuse(
        "conf-change-pending",
        `possible unapplied conf change at index ${this.pendingConfIndex} (applied to ${this.log.applied})`,
      );
    }
    const inJoint = isJoint(this.membership.config);
    if (inJoint && !isLeaveJoint(wanted)) {
      return refuse("conf-change-joint", "must transition out of joint config first");
    }
    if (!inJoint && isLeaveJoint(wanted)) {
      return refuse("conf-change-not-joint", "not in joint state; refusing empty conf change");
    }
    const next = changeMembership(this.membership, wanted, this.membershipContext());
    return "ok" in next ? next : null;
  }

  /**
   * Puts a committed change into force. A change that cannot be applied (only possible when validation is off) leaves
   * the configuration as it is, on every member alike.
   */
  applyConfChange(change: ConfChange | ConfChangeV2): ConfState {
    // With asynchronous writes an older change may still be applied; the snapshot's configuration includes it.
    if (this.log.hasPendingSnapshot()) return this.membership.config;
    const next = changeMembership(this.membership, asV2(change), this.membershipContext());
    if ("ok" in next) {
      this.emitRefusedChange(change, next);
      return this.membership.config;
    }
    this.switchMembership(next);
    return next.config;
  }

  /** Puts a membership into force, and lets a leader act on it. */
  private switchMembership(membership: Membership): void {
    this.membership = membership;
    const { config, progress } = membership;
    this.emit?.({ kind: "config-switched", config });
    if (this.currentRole !== Role.leader) return;
    const own = progress.get(this.id);
    if (own === undefined || own.isLearner) {
      // Removed or demoted. Unless it steps down, it stays leader, without counting towards the quorum, until another
      // takes over.
      if (this.settings.stepDownOnRemoval) this.becomeFollower(this.currentTerm, none);
      return;
    }
    if (config.voters.length === 0) return;
    if (this.tryCommit()) {
      // The quorum may have become smaller: what had been short of it may now be committed.
      this.releaseEarlyReads();
      this.broadcastAppend();
    } else {
      // New members are probed at once, not at the next heartbeat.
      for (const [id, follower] of progress) {
        if (id !== this.id) this.sendAppend(id, follower, false);
      }
    }
    this.recheckReads();
    const mayTakeOver =
      config.voters.includes(this.transferee) || config.votersOutgoing.includes(this.transferee);
    if (this.transferee !== none && !mayTakeOver) {
      this.emit?.({ kind: "transfer-aborted", transferee: this.transferee, cause: "removed" });
      this.transferee = none;
    }
  }

  /** A leader leaves a joint configuration with `autoLeave` once no change is pending. */
  private leaveJointIfDue(): void {
    const { config } = this.membership;
    if (this.currentRole !== Role.leader || !config.autoLeave) return;
    if (this.log.applied < this.pendingConfIndex) return;
    const entry = makeEntry(EntryType.confChangeV2, 0, 0, encodeConfChangeV2(leaveJointChange));
    const outcome = this.step(makeMessage(MessageType.MsgProp, { from: this.id, entries: [entry] }));
    this.emit?.({ kind: "auto-leave", config, refusal: outcome.ok ? null : outcome.code });
  }

  /** Where the progress of new members starts, and their windows. */
  private membershipContext(): MembershipContext {
    const { inflightMessagesMax, inflightBytesMax } = this.settings;
    return { lastIndex: this.log.lastIndex(), inflightMessagesMax, inflightBytesMax };
  }

  private emitProposedChanges(news: readonly NewEntry[], firstIndex: number): void {
    for (let position = 0; position < news.length; position++) {
      const { type, data } = news[position] as NewEntry;
      const change = type === EntryType.normal ? null : tryDecodeChange(type, data);
      if (change !== null)
        this.emit?.({ kind: "conf-change-proposed", index: firstIndex + position, change });
    }
  }

  private emitRefusedChange(change: ConfChange | ConfChangeV2, refusal: Refusal): void {
    this.emit?.({
      kind: "conf-change-refused",
      change,
      config: this.membership.config,
      cause: refusal.code,
      pendingIndex: this.pendingConfIndex,
      applied: this.log.applied,
    });
  }

  // --- snapshots (§7)

  /** Sends a snapshot instead of entries that are compacted. */
  private sendSnapshot(to: NodeId, progress: Progress): boolean {
    if (!progress.recentActive) {
      // The follower may be down. Snapshots are expensive, so wait until it responds again.
      this.emit?.({ kind: "snapshot-deferred", peer: to, cause: "inactive" });
      return false;
    }
    const snapshot = this.log.snapshot();
    if (snapshot === "snapshot-unavailable") {
      this.emit?.({ kind: "snapshot-deferred", peer: to, cause: "unavailable" });
      return false;
    }
    const { metadata } = snapshot;
    invariant(metadata.index > 0, "the log is compacted, but the storage has only an empty snapshot");
    this.emit?.({
      kind: "snapshot-sent",
      peer: to,
      firstIndex: this.log.firstIndex(),
      commit: this.log.committed,
      snapshot: metadata,
      progress: progress.view(),
    });
    progress.becomeSnapshot(metadata.index);
    this.emit?.({ kind: "replication-paused", peer: to, progress: progress.view() });
    this.send(MessageType.MsgSnap, to, { snapshot });
    return true;
  }

  private handleSnapshotStatus(message: Message, progress: Progress): void {
    if (progress.state !== ProgressState.snapshot) return;
    if (message.reject) progress.pendingSnapshot = 0;
    progress.becomeProbe();
    this.emit?.({
      kind: "replication-resumed",
      peer: message.from,
      cause: message.reject ? "snapshot-failed" : "snapshot-sent",
      progress: progress.view(),
    });
    // After success, the follower's own acknowledgement gives its position; after failure, do not retry at once.
    progress.paused = true;
  }

  private handleSnapshot(message: Message): void {
    const { snapshot } = message;
    invariant(snapshot !== null, "a snapshot message carries a snapshot");
    const isTaken = this.restoreSnapshot(snapshot);
    this.emit?.({
      kind: isTaken ? "snapshot-taken" : "snapshot-ignored",
      commit: this.log.committed,
      snapshot: snapshot.metadata,
    });
    const index = isTaken ? this.log.lastIndex() : this.log.committed;
    this.sendAfterAppend(MessageType.MsgAppResp, message.from, { index });
  }

  /** Replaces log and configuration by a snapshot, if it brings anything. */
  private restoreSnapshot(snapshot: Snapshot): boolean {
    const { metadata } = snapshot;
    const { log } = this;
    if (metadata.index <= log.committed) return false;
    if (this.currentRole !== Role.follower) {
      this.emit?.({ kind: "snapshot-refused", cause: "not-follower", snapshot: metadata });
      this.becomeFollower(this.currentTerm + 1, none);
      return false;
    }
    const { voters, votersOutgoing, learners } = metadata.confState;
    if (!voters.includes(this.id) && !votersOutgoing.includes(this.id) && !learners.includes(this.id)) {
      this.emit?.({ kind: "snapshot-refused", cause: "not-a-member", snapshot: metadata });
      return false;
    }
    if (log.matches(metadata.index, metadata.term)) {
      // The log has all of it: only the news that it is committed is new.
      this.emitSnapshot("log-fast-forwarded", metadata);
      log.commitTo(metadata.index);
      return false;
    }
    log.restore(snapshot);
    const membership = restoreMembership(metadata.confState, this.membershipContext());
    invariant(!("ok" in membership), "a snapshot's configuration is valid");
    this.switchMembership(membership);
    this.emitSnapshot("log-restored", metadata);
    return true;
  }

  /** Reports the end of the log that a snapshot matched or replaced. */
  private emitSnapshot(kind: "log-fast-forwarded" | "log-restored", snapshot: SnapshotMetadata): void {
    this.emit?.({
      kind,
      commit: this.log.committed,
      lastIndex: this.log.lastIndex(),
      lastTerm: this.log.lastTerm(),
      snapshot,
    });
  }

  // --- reads (§8; thesis §6.4)

  /** A request for a read index, to be stepped; `safe` insists on a round of heartbeats, whatever the lease. */
  readRequest(requestId: number, mode: ReadMode | undefined): Message {
    const request = draftMessage(MessageType.MsgReadIndex, none, this.id, 0);
    request.context = requestId;
    request.contextNonce = this.readNonce;
    request.reject = mode === "safe" && this.settings.readMode === "lease";
    return request;
  }

  /**
   * Takes a read request. Until the term's first commit it waits: the leader has every committed entry, but does not
   * know yet which of them are committed.
   */
  private handleReadRequest(message: Message): Outcome {
    const from = message.from === none ? this.id : message.from;
    const read: WaitingRead = {
      from,
      requestId: message.context,
      nonce: message.contextNonce,
      insists: message.reject,
    };
    if (this.hasCommittedInTerm()) this.beginRead(read);
    else this.earlyReads.push(read);
    return accepted;
  }

  /** Starts the reads that waited for the term's first commit. */
  private releaseEarlyReads(): void {
    if (this.earlyReads.length === 0 || !this.hasCommittedInTerm()) return;
    const waiting = this.earlyReads;
    this.earlyReads = [];
    for (const read of waiting) this.beginRead(read);
  }

  private beginRead(read: WaitingRead): void {
    const index = this.log.committed;
    if (this.isOnlyVoter() || (this.holdsLease() && !read.insists)) {
      this.answerRead(read, index);
      return;
    }
    const round = this.reads.add(index, read.from, read.requestId, read.nonce);
    this.broadcastHeartbeat(round);
  }

  /** Whether this member is the only voter. */
  private isOnlyVoter(): boolean {
    const { voters, votersOutgoing } = this.membership.config;
    return voters.length === 1 && voters[0] === this.id && votersOutgoing.length === 0;
  }

  /**
   * Whether the lease holds: the last round that a quorum acknowledged was sent so recently that no voter can have
   * granted a vote since, clock drift included (thesis §6.4.1). A transfer ends it, since the successor need not wait.
   */
  private holdsLease(): boolean {
    const { readMode, electionTicks, leaseMarginTicks } = this.settings;
    if (readMode !== "lease" || this.leaseUnsafe) return false;
    return this.ticks - this.reads.leaseStartTick < electionTicks - leaseMarginTicks;
  }

  /** Whether this member is the leader and its lease holds now. */
  hasLease(): boolean {
    return this.leader === this.id && this.holdsLease();
  }

  /** Ends the lease. The next round begins another. */
  breakLease(): void {
    this.reads.breakLease();
  }

  /** With lease reads every heartbeat is a round; otherwise it repeats the round that still waits, if one does. */
  private heartbeatRound(): number {
    if (this.settings.readMode === "lease") return this.reads.beginLeaseRound(this.ticks);
    return this.reads.latestRound;
  }

  /** Counts a heartbeat response towards the pending reads. */
  private confirmReads(from: NodeId, round: number): void {
    this.releaseReads(this.reads.acknowledge(from, round, this.membership.config));
  }

  /** Recounts the acknowledgements after the configuration changed: the quorum may have become smaller. */
  private recheckReads(): void {
    if (this.reads.pendingReads > 0) this.releaseReads(this.reads.recount(this.membership.config));
  }

  private releaseReads(reads: readonly PendingRead[]): void {
    if (reads.length === 0) return;
    this.emit?.({
      kind: "read-released",
      index: (reads[reads.length - 1] as PendingRead).index,
      reads: reads.length,
    });
    for (const read of reads) this.answerRead(read, read.index);
  }

  private answerRead(read: ReadRequester, index: number): void {
    if (read.from === this.id) {
      // A request that an earlier process of this member had forwarded can come back to it.
      if (read.nonce === this.readNonce) this.readStates.push({ index, requestId: read.requestId });
      return;
    }
    const message = draftMessage(MessageType.MsgReadIndexResp, read.from, this.id, this.currentTerm);
    message.index = index;
    message.context = read.requestId;
    message.contextNonce = read.nonce;
    this.queue(message);
  }

  private forwardRead(message: Message): Outcome {
    if (this.leader === none) return this.dropRead();
    this.forward(message);
    return accepted;
  }

  private dropRead(): Refusal {
    this.emit?.({ kind: "read-dropped", cause: "no-leader", reads: 1 });
    return refuse("no-leader", noLeaderText);
  }

  private takeReadAnswer(message: Message): void {
    // A response to an earlier incarnation of this member could be older than the read that now has the same number.
    if (message.contextNonce !== this.readNonce) return;
    this.readStates.push({ index: message.index, requestId: message.context });
  }

  // --- leadership transfer (thesis §3.10)

  private handleTransfer(message: Message, progress: Progress): Outcome {
    const transferee = message.from;
    if (progress.isLearner) {
      this.emit?.({ kind: "transfer-ignored", transferee, cause: "learner" });
      return refuse("transfer-invalid", `member ${transferee} is a learner; promote it first`);
    }
    if (this.transferee === transferee) {
      this.emit?.({ kind: "transfer-repeated", transferee });
      return accepted;
    }
    if (this.transferee !== none) {
      this.emit?.({ kind: "transfer-aborted", transferee: this.transferee, cause: "replaced" });
      this.transferee = none;
    }
    if (transferee === this.id) {
      this.emit?.({ kind: "transfer-ignored", transferee, cause: "self" });
      this.leaveJointIfDue();
      return accepted;
    }
    this.emit?.({ kind: "transfer-started", transferee });
    // The transfer has one election timeout to succeed.
    this.electionElapsed = 0;
    this.transferee = transferee;
    if (progress.match === this.log.lastIndex()) this.sendTimeoutNow(transferee, true);
    else this.sendAppend(transferee, progress, true);
    return accepted;
  }

  private sendTimeoutNow(transferee: NodeId, atOnce: boolean): void {
    // From here on the successor may win without regard to leases, however late the message arrives.
    this.leaseUnsafe = true;
    this.send(MessageType.MsgTimeoutNow, transferee, {});
    this.emit?.({ kind: "timeout-now-sent", transferee, atOnce });
  }

  private forwardTransfer(message: Message): Outcome {
    if (this.leader === none) {
      this.emit?.({ kind: "transfer-ignored", transferee: message.from, cause: "no-leader" });
      return refuse("no-leader", "no leader is known that could transfer leadership");
    }
    this.forward(message);
    return accepted;
  }

  // --- what is durable and applied (figure 2: lastApplied)

  private entriesApplied(entries: readonly Entry[]): void {
    if (entries.length === 0) return;
    this.appliedTo((entries[entries.length - 1] as Entry).index, entriesBytes(entries));
    this.uncommittedBytes = Math.max(0, this.uncommittedBytes - payloadBytes(entries));
  }

  /** Notes that the storage has the snapshot and the application its state. */
  private snapshotApplied(snapshot: Snapshot): void {
    const { index } = snapshot.metadata;
    this.log.unstable.stableSnapshotTo(index);
    this.appliedTo(index, 0);
  }

  private appliedTo(index: number, bytes: number): void {
    this.log.appliedTo(Math.max(index, this.log.applied), bytes);
    this.leaveJointIfDue();
  }

  // --- effects

  /** Queues a message that may be sent at once. */
  private send(type: Type, to: NodeId, fields: MessageFields): void {
    this.queue(makeMessage(type, { ...fields, to, from: this.id, term: fields.term ?? this.currentTerm }));
  }

  /** Queues a message as it is: one that is forwarded, or carries no term. */
  private queue(message: Message): void {
    if (message.to === this.id) throw broken(`a message of type ${message.type} was addressed to its sender`);
    this.messages.push(message);
    if (this.tellsMessages) this.emitMessage("message-queued", message);
  }

  /**
   * Queues a message that claims a term, a vote or a log. Even a rejection waits: it may rest on a term or vote that is not
   * durable yet. A reply to oneself is stepped when the write is done.
   */
  private sendAfterAppend(type: Type, to: NodeId, fields: MessageFields): void {
    this.queueAfterAppend(
      makeMessage(type, { ...fields, to, from: this.id, term: fields.term ?? this.currentTerm }),
    );
  }

  /** Acknowledges the log up to `index`, to its leader or to itself, once it is durable. */
  private acknowledgeAfterAppend(to: NodeId, index: number): void {
    const reply = draftMessage(MessageType.MsgAppResp, to, this.id, this.currentTerm);
    reply.index = index;
    this.queueAfterAppend(reply);
  }

  private queueAfterAppend(message: Message): void {
    this.messagesAfterAppend.push(message);
    if (this.tellsMessages) this.emitMessage("message-queued", message);
  }

  /** Emits a message event, if enabled: these events outnumber all others together. */
  private emitMessage(kind: "message-queued" | "message-received", message: Message): void {
    this.settings.events?.({ id: this.id, term: this.currentTerm, kind, message });
  }

  /** Whether there are messages or read results to take. */
  hasEffects(): boolean {
    return this.messages.length > 0 || this.messagesAfterAppend.length > 0 || this.readStates.length > 0;
  }

  /** Hands out the messages that may be sent at once. The list is the receiver's. */
  takeMessages(): Message[] {
    const taken = this.messages;
    this.messages = [];
    return taken;
  }

  /** Hands out the messages that wait until everything so far is durable. The list is the receiver's. */
  takeMessagesAfterAppend(): Message[] {
    const taken = this.messagesAfterAppend;
    this.messagesAfterAppend = [];
    return taken;
  }

  /** Returns the read results. The caller owns the list. */
  takeReadStates(): ReadState[] {
    const taken = this.readStates;
    this.readStates = [];
    return taken;
  }

  // --- views

  get term(): number {
    return this.currentTerm;
  }

  get vote(): NodeId {
    return this.votedFor;
  }

  get role(): Role {
    return this.currentRole;
  }

  get lead(): NodeId {
    return this.leader;
  }

  get commit(): number {
    return this.log.committed;
  }

  get applied(): number {
    return this.log.applied;
  }

  get firstIndex(): number {
    return this.log.firstIndex();
  }

  get lastIndex(): number {
    return this.log.lastIndex();
  }

  get config(): ConfState {
    return this.membership.config;
  }

  entries(lo: number, hi: number): readonly Entry[] {
    const { log } = this;
    const end = Math.min(hi, log.lastIndex() + 1);
    const found = log.slice(Math.max(lo, log.firstIndex()), end, unlimited);
    return found === "compacted" ? noEntries : found;
  }

  /** Whether a leader would reject a membership change now, because an earlier one may not be applied yet. */
  get isChangePending(): boolean {
    return this.pendingConfIndex > this.log.applied;
  }

  /** Whether `id` is a member. */
  hasMember(id: NodeId): boolean {
    return this.membership.progress.has(id);
  }

  /** What must be durable. */
  hardState(): HardState {
    return { term: this.currentTerm, vote: this.votedFor, commit: this.log.committed };
  }

  softState(): SoftState {
    return { lead: this.leader, role: this.currentRole };
  }

  /** Everything worth knowing, as a copy. */
  status(): Status {
    const progress = new Map<NodeId, ProgressView>();
    if (this.leader === this.id) {
      for (const [id, known] of this.membership.progress) progress.set(id, known.view());
    }
    return {
      id: this.id,
      term: this.currentTerm,
      vote: this.votedFor,
      commit: this.log.committed,
      lead: this.leader,
      role: this.currentRole,
      applied: this.log.applied,
      lastIndex: this.log.lastIndex(),
      config: this.membership.config,
      transferee: this.transferee,
      progress,
    };
  }
}

/**
 * A read-only view of a running core, for tests and simulators that compare members with each other. It shows the
 * state at the time of each access, and copies nothing.
 */
export type CoreView = {
  readonly id: NodeId;
  readonly term: number;
  readonly role: Role;
  readonly lead: NodeId;
  readonly commit: number;
  /** Highest index that was reported applied. */
  readonly applied: number;
  readonly firstIndex: number;
  readonly lastIndex: number;
  readonly config: ConfState;
  /** Ticks that were counted since this member started. */
  readonly ticks: number;
  /** In how many ticks, at least one, it acts again though nothing comes in: a heartbeat, an election. Infinity: never. */
  ticksToEvent(): number;
  /** Entries of `[lo, hi)`, as far as they are kept and can be read. */
  entries(lo: number, hi: number): readonly Entry[];
};

/** The status of a core, for operators, metrics and tests. Costs one object per member on a leader. */
export type Status = HardState &
  SoftState & {
    readonly id: NodeId;
    readonly applied: number;
    readonly lastIndex: number;
    readonly config: ConfState;
    /** The member to which leadership is being transferred, or 0. */
    readonly transferee: NodeId;
    /** Every member's progress, in ID order; empty unless this member is the leader. */
    readonly progress: ReadonlyMap<NodeId, ProgressView>;
  };
