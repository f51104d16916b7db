/**
 * The engine: the main loop of one member. The README has a diagram.
 */

import { errorMessage, isCausedBy, toError } from "@quorate/foundation";
import {
  definiteError,
  indeterminateError,
  type MemberError,
  type MemberErrorCode,
} from "@quorate/foundation/member-error";
import {
  appendThread,
  applyThread,
  type Message,
  MessageType,
  makeMessage,
  type NodeId,
  none,
  type Outcome,
  RawNode,
  Role,
  type Status,
} from "@quorate/raft";
import type { Transport } from "@quorate/transport";
import { type MemberClock, nextIteration } from "../clock.ts";
import type { MemberEvent } from "../event.ts";
import { RestartRequest } from "../life-cycle/outcome.ts";
import type { CompleteLog } from "../member-log.ts";
import type { MemberLimits } from "../options.ts";
import type { Replica } from "../replica/replica.ts";
import { describeMember } from "../replica/roster.ts";
import { type TickTiming, tickMs } from "../timing.ts";
import type { MemberTracer } from "../tracer.ts";
import { AppendBatcher } from "./append-batcher.ts";
import { Applier } from "./apply.ts";
import { CommitGate } from "./commit-gate.ts";
import { Conditions } from "./conditions.ts";
import type { EngineDeps, LoopContext } from "./context.ts";
import { coreConfig } from "./core.ts";
import { AppendThrottle } from "./disk-space/append-throttle.ts";
import { DiskSpace } from "./disk-space/disk-space.ts";
import { SpaceGate } from "./disk-space/space-gate.ts";
import { VolumeMonitor } from "./disk-space/volume-monitor.ts";
import { HeartbeatWatch } from "./heartbeat-watch.ts";
import { IncarnationGuard } from "./incarnation-guard.ts";
import { LeadershipWatch } from "./leadership-watch.ts";
import type { LinkErrors } from "./link-errors.ts";
import { LogWriter, type WriteReport } from "./log-writer.ts";
import { PeerLinks } from "./peer-links.ts";
import { ProgressMonitor } from "./progress-monitor.ts";
import { Proposals } from "./proposals.ts";
import { Reads } from "./reads.ts";
import { Recovery } from "./recovery.ts";
import { Rest } from "./rest.ts";
import { Snapshotter } from "./snapshotter.ts";
import { StateFlusher } from "./state-flusher.ts";
import { dropSupersededHeartbeats } from "./superseded-heartbeats.ts";
import { TailGuard } from "./tail-guard.ts";
import { Ticker } from "./ticker.ts";

/** The consistency level of a read. */
export type Consistency = "linearizable" | "lease" | "stale";

/**
 * What the leader's autopilot must know about a member with automatic recovery. `unable`: it cannot use the archive. `needed`: it can,
 * and no leader has for a whole lease.
 * @internal
 */
export type ArchiveRole = "unable" | "needed" | null;

/** One member's loop. The loop's components see only its {@link LoopContext}. */
export class Engine implements LoopContext {
  readonly id: NodeId;
  readonly clock: MemberClock;
  readonly nonce: number;
  readonly transport: Transport;
  readonly log: CompleteLog;
  readonly linkErrors: LinkErrors;
  readonly advertised: readonly string[] | null;
  readonly followsMoves: boolean;
  /** The number of Raft messages so far. */
  receivedMessages = 0;
  /** Called after each iteration with the time of its start, while an execution trace is recorded. */
  onIteration: ((startMs: number) => void) | null = null;
  keptAfterIndex = Number.POSITIVE_INFINITY;
  /** Returns why this member must not serve now, or null; see `LogAccess.setFence`. */
  fence: (() => string | null) | null = null;
  archiveRoleOf: (id: NodeId) => ArchiveRole = () => null;
  readonly replica: Replica<unknown>;
  readonly limits: MemberLimits;
  readonly timing: TickTiming;
  readonly leaseReads: boolean;
  readonly tracer: MemberTracer | null;

  readonly node: RawNode;
  readonly conditions: Conditions;
  readonly progress: ProgressMonitor;
  readonly proposals: Proposals;
  readonly incarnationGuard: IncarnationGuard;
  readonly tailGuard: TailGuard;
  readonly links: PeerLinks;
  readonly diskSpace: DiskSpace;
  readonly rest: Rest;
  readonly spaceGate: SpaceGate;
  readonly volumeMonitor: VolumeMonitor;
  readonly snapshotter: Snapshotter;
  private readonly deps: EngineDeps;
  readonly writer: LogWriter;
  private readonly appendThrottle: AppendThrottle;
  private readonly ticker: Ticker;
  private readonly applier: Applier;
  readonly flusher: StateFlusher;
  private readonly reads: Reads;
  private readonly recovery: Recovery;
  private readonly leadership: LeadershipWatch;
  private readonly heartbeats: HeartbeatWatch;
  private readonly gate: CommitGate;
  private readonly batcher: AppendBatcher;

  private inbox: Message[] = [];
  private finished: Message[] = [];
  private isScheduled = false;
  /** Whether the next start deletes the log, which must then take no entry. */
  private isDiscarded = false;
  private state: "idle" | "running" | "stopping" | "ended" = "idle";
  private endError: MemberError | null = null;
  /** Set once the core has failed to read an entry, because its error does not reach `fail` with a cause. */
  damagedEntry: number | null = null;

  constructor(deps: EngineDeps) {
    this.deps = deps;
    this.id = deps.id;
    this.clock = deps.clock;
    this.nonce = deps.nonce;
    this.transport = deps.transport;
    this.log = deps.log;
    this.linkErrors = deps.linkErrors;
    this.advertised = deps.advertised;
    this.followsMoves = deps.followsMoves;
    this.replica = deps.replica;
    this.limits = deps.limits;
    this.timing = deps.timing;
    this.leaseReads = deps.leaseReads;
    this.tracer = deps.tracer;

    const { replica, log, clock } = deps;
    const incarnation = replica.applied > 0 ? replica.roster.incarnation : deps.incarnation;
    this.incarnationGuard = new IncarnationGuard(incarnation, (peer) => this.noteOtherIncarnation(peer));
    this.snapshotter = new Snapshotter(this, {
      healthOf: (peer) => this.conditions.health(peer),
      waitsForRoom: (peer) =>
        this.diskSpace.levels.of(peer) === "full" && this.progress.stalled().includes(peer),
      stateVolume: () => this.diskSpace.state,
      noteRoom: (hasRoom) => this.diskSpace.noteSnapshot(hasRoom),
      stateQuiet: () => this.flusher.quiet(),
      onRestored: (index) => this.afterRestore(index),
      onDamagedEntry: (index) => (this.damagedEntry = index),
    });
    this.node = new RawNode(coreConfig(deps, this.snapshotter.storage));
    replica.beginReplay(deps.id, this.node.lastIndex);
    this.tailGuard = new TailGuard(this, incarnation, deps.isRestarted);
    this.leadership = new LeadershipWatch(this.node.term);
    this.heartbeats = new HeartbeatWatch(deps.timing.heartbeatTicks * tickMs, (peers, lateMs) =>
      this.emit({ kind: "heartbeat-late", peers, lateMs }),
    );
    this.batcher = new AppendBatcher(clock, this.node, deps.limits.messageBytesMax, (messages) =>
      this.transport.send(messages),
    );
    this.conditions = new Conditions(this, {
      refuse: (error) => this.refuseWaiting(error),
      noteActive: (id) => this.proposals.submit({ kind: "member-active", id }, deps.limits.requestTimeoutMs),
    });
    const { conditions } = this;
    this.progress = new ProgressMonitor(this, conditions);
    conditions.polled.push(this.progress);
    this.ticker = new Ticker(this, conditions);
    this.proposals = new Proposals(this, conditions, this.batcher);
    this.flusher = new StateFlusher(this, () => this.snapshotter.isViewCrowding);
    this.diskSpace = new DiskSpace(this, conditions, {
      untilWritten: () => nextIteration(clock).then(() => this.writer.drained()),
      commit: () => this.flusher.commit(),
      trim: (keepsNothing) => this.snapshotter.trim(keepsNothing),
    });
    this.volumeMonitor = new VolumeMonitor(this, this.diskSpace);
    this.spaceGate = new SpaceGate(this, this.diskSpace);
    this.appendThrottle = new AppendThrottle(this, this.diskSpace, (message) => this.enqueue(message));
    this.links = new PeerLinks(this, conditions);
    const { flusher, links, proposals } = this;
    const gate = new CommitGate(log.storage.initialState().hardState.commit, this.node.lastIndex);
    this.gate = gate;
    this.applier = new Applier(this, { flusher, gate, links, proposals, conditions });
    this.reads = new Reads(this);
    this.recovery = new Recovery(this);
    const activity = {
      hasWrites: () => proposals.hasPending,
      hasReads: () => this.reads.hasPending,
      isBusy: () => this.isBusy,
    };
    this.rest = new Rest(this, activity, deps.restTicks > 0);
    this.writer = new LogWriter(log, gate, () => clock.now(), {
      onDurable: (responses, report) => this.writeFinished(responses, report),
      onSnapshot: (snapshot, hardState) => this.snapshotter.restore(snapshot, hardState),
      onFailure: (error) => this.fail("the log could not be written", error),
    });
  }

  // --- lifecycle

  /** Starts the loop. */
  start(): void {
    this.state = "running";
    this.wake();
  }

  /** Stops the loop: rejects waiting calls and completes the write in flight. */
  async stop(): Promise<void> {
    if (this.state === "ended" || this.state === "stopping") return;
    const wasRunning = this.state === "running";
    this.state = "stopping";
    this.end(() => indeterminateError("stopped", "this member is stopping"));
    this.replica.durable?.stopWaiting?.();
    if (wasRunning) await this.writer.drained();
    await this.snapshotter.idle();
    await this.flusher.settle();
    this.state = "ended";
  }

  /** Stops the member after a fatal error. */
  fail(what: string, cause: unknown): void {
    if (this.state === "ended") return;
    // A write that has waited for disk space was never acknowledged, and the log has all that a commit would have stored.
    if (this.state === "stopping" && isCausedBy(cause, "full")) return;
    this.state = "ended";
    const message = `${what}: ${errorMessage(cause)}`;
    this.emit({ kind: "failed", message, cause });
    this.end(() => indeterminateError("failed", `this member failed: ${message}`));
    this.deps.onFailure(new Error(message, { cause }));
  }

  private end(makeError: () => MemberError): void {
    this.endError = makeError();
    this.ticker.stop();
    this.rest.stop();
    this.diskSpace.stop();
    this.snapshotter.releaseViews();
    this.batcher.reset();
    this.proposals.end(makeError);
    this.reads.rejectAll(makeError);
    this.recovery.rejectAll(makeError);
    this.leadership.tell();
  }

  get isRunning(): boolean {
    return this.state === "running";
  }

  /** Whether the local log has been replayed since the start; see {@link Recovery}. */
  get isRecovered(): boolean {
    return this.recovery.isDone;
  }

  /** Throws while the member cannot accept requests. */
  checkRunning(): void {
    if (this.state === "running") {
      const { isIsolated, isRemoved } = this.conditions;
      if (isRemoved)
        throw definiteError("removed", "this member was removed from the cluster; use another member");
      if (isIsolated) throw definiteError("isolated", "this member was isolated by an administrator");
      return;
    }
    const code: MemberErrorCode = this.endError?.code ?? "stopped";
    throw definiteError(code, this.endError?.message ?? "this member is not running yet");
  }

  /** Throws while the fence is closed. `definite` is false for a command that has already been applied. */
  checkFence(definite = true): void {
    const reason = this.fence?.() ?? null;
    if (reason !== null) throw (definite ? definiteError : indeterminateError)("no-quorum", reason);
  }

  emit(event: MemberEvent): void {
    this.deps.events?.({ source: "member", event });
  }

  // --- requests

  /** Must be called before the core is used outside an iteration for anything that it measures in ticks. */
  catchUp(): void {
    if (this.state === "running") this.ticker.catchUp();
  }

  /**
   * Calls `run` on a state that is recent enough, or rejects on timeout. Without `timeoutMs`, the timeout is
   * `requestTimeoutMs` and excludes time spent applying a long command here, which delays everything after it.
   */
  read<Value>(run: () => Value, consistency: Consistency | "round", timeoutMs?: number): Promise<Value> {
    this.checkRunning();
    const isStale = consistency === "stale";
    if (isStale && this.recovery.isDone) return Promise.resolve(run());
    const refusal = isStale ? null : this.conditions.refusal();
    if (refusal !== null) throw refusal;
    return new Promise((resolve, reject) => {
      const read = {
        deadlineMs: this.clock.now() + (timeoutMs ?? this.limits.requestTimeoutMs),
        isPatient: timeoutMs === undefined,
        run: () => {
          try {
            resolve(run());
          } catch (error) {
            reject(toError(error));
          }
        },
        reject,
      };
      if (isStale) this.recovery.hold(read);
      else
        this.reads.add(
          this.tracer === null ? read : this.tracer.read(read),
          consistency === "linearizable" ? "safe" : consistency,
        );
      this.wake();
    });
  }

  /** Rejects the calls that wait for a leader, because there is no quorum. */
  private refuseWaiting(error: MemberError): void {
    this.proposals.refuseWaiting(error);
    this.reads.rejectAll(() => error);
  }

  /** Calls back whenever leader, role or term change, until the returned function is called. */
  watchLeadership(watcher: () => void): () => void {
    return this.leadership.watch(watcher);
  }

  /** Takes a snapshot now. */
  async snapshotNow(): Promise<void> {
    this.checkRunning();
    const error = await this.snapshotter.take();
    if (error !== null)
      throw indeterminateError("failed", `the snapshot failed: ${error.message}`, { cause: error });
  }

  status(): Status {
    return this.node.status();
  }

  /** Repeats the instruction to campaign, if the core has sent it for the transfer in progress. Raft tolerates the duplicate. */
  remindSuccessor(): void {
    const { transferee: to, progress, lastIndex, term } = this.node.status();
    if (this.isRunning && progress.get(to)?.match === lastIndex)
      this.send([makeMessage(MessageType.MsgTimeoutNow, { to, from: this.id, term })]);
  }

  // --- arrivals

  /** Receives a Raft message from a peer. */
  receive(message: Message): void {
    if (this.state !== "running" || this.isDiscarded) return;
    if (!this.incarnationGuard.admits(message)) {
      this.refuse(message);
      return;
    }
    this.receivedMessages++;
    const { appendThrottle, spaceGate } = this;
    if (message.type !== MessageType.MsgApp || (appendThrottle.isEmpty && spaceGate.isOpen()))
      this.enqueue(message);
    else appendThrottle.add(message);
  }

  private enqueue(message: Message): void {
    // With fewer slots than peers, the fastest response to every heartbeat would be the one that is dropped.
    const { length } = this.inbox;
    if (length >= this.limits.inboxMax && length >= this.transport.peers().length) {
      // Appends depend on each other: without the first, all that are kept would be rejected.
      if (message.type === MessageType.MsgApp) return;
      this.inbox.shift();
    }
    this.inbox.push(message);
    this.wake();
  }

  /** Refuses the vote to a candidate of another cluster incarnation, which thus learns of the mismatch. The candidate ignores the term. */
  private refuse({ type, from }: Message): void {
    if (type !== MessageType.MsgPreVote && type !== MessageType.MsgVote) return;
    const reply = type === MessageType.MsgVote ? MessageType.MsgVoteResp : MessageType.MsgPreVoteResp;
    this.send([makeMessage(reply, { to: from, from: this.id, term: 1, reject: true })]);
  }

  /**
   * A peer appeared with data of another cluster incarnation: either that peer or this member was down when the others bootstrapped
   * again.
   */
  private noteOtherIncarnation(peer: NodeId): void {
    const { replica } = this;
    const nameOf = (id: NodeId): string => describeMember(replica.roster.get(id) ?? { id, name: "" });
    const majority = this.incarnationGuard.majorityElsewhere(this.node.config);
    if (majority.length === 0) {
      const message = `${nameOf(peer)} has data from another bootstrap of this cluster and is ignored; if the cluster does not need that data, move its data directory away and start it again`;
      this.emit({ kind: "membership", step: "other-birth", message, peer });
      return;
    }
    const names = majority.map(nameOf).join(" and ");
    const { markUnused } = this.deps;
    // A founder that has only its first state has nothing to lose. The other founders failed or gave up before storing that state.
    if (this.node.lastIndex === 1 && markUnused !== null) {
      this.isDiscarded = true;
      this.inbox.length = 0;
      const reason = `${names} bootstrapped the cluster again before it had any entries, and its next start joins them`;
      void markUnused().then(
        () => this.fail("this member must restart", new RestartRequest("other-incarnation", reason)),
        (cause: unknown) => this.fail("this member could not mark its data as unused", cause),
      );
      return;
    }
    const text = `${names} bootstrapped the cluster again without this member's data. If their data is the right one, move this member's data directory away and start it again; otherwise stop those members and keep this directory`;
    const error = Object.assign(new Error(text), { code: "other-incarnation" });
    this.fail("this data directory belongs to an earlier cluster with the same token", error);
  }

  private send(outgoing: readonly Message[]): void {
    const messages = this.gate.filter(outgoing);
    if (messages.length === 0) return;
    if (this.tracer !== null) this.tracer.send(messages);
    const marked = this.incarnationGuard.mark(messages, this.transport.deliversClusterIncarnation === true);
    this.heartbeats.note(messages, this.now);
    this.batcher.send(marked);
  }

  private writeFinished(responses: readonly Message[], report: WriteReport): void {
    if (this.tracer !== null) this.tracer.written(report);
    const { waitsForRoom } = this.conditions;
    this.conditions.noteWrite(report, this.clock.now());
    if (!waitsForRoom)
      this.emit({ kind: "disk-write", entries: report.entries, durationMs: report.durationMs });
    for (const response of responses) this.finished.push(response);
    if (this.state === "running") this.wake();
  }

  /** Schedules an iteration. */
  wake(): void {
    if (this.isScheduled || this.state !== "running") return;
    this.isScheduled = true;
    this.clock.defer(this.turn);
  }

  private readonly now = (): number => this.clock.now();

  // --- the iteration

  private readonly turn = (): void => {
    this.isScheduled = false;
    if (this.state !== "running") return;
    const nowMs = this.clock.now();
    const beat = this.ticker.begin(nowMs);
    let hasDuty: boolean;
    try {
      if (beat.isShort) this.node.breakLease();
      if (beat.pausedMs > 0) {
        this.conditions.notePause(nowMs, beat.pausedMs);
        this.emit({ kind: "paused", pausedMs: beat.pausedMs });
      }
      // Time comes first: leases and promises are dated and checked against it, however late this iteration is.
      this.ticker.count(beat.quietTicks + beat.ticks);
      this.rest.beginTurn(beat.pausedMs > 0);
      this.takeFinished();
      this.takeInbox(nowMs);
      this.reads.ask(nowMs);
      this.proposals.send();
      this.ticker.act();
      hasDuty = this.ticker.takesDuty();
      if (hasDuty) this.doDuty(nowMs);
      this.drain(nowMs);
    } catch (error) {
      this.fail("this member cannot continue", error);
      return;
    }
    if (this.isRunning) this.ticker.arm(nowMs);
    this.rest.endTurn(nowMs, hasDuty);
    if (this.onIteration !== null) this.onIteration(nowMs);
  };

  private takeFinished(): void {
    if (this.finished.length === 0) return;
    const { finished } = this;
    this.finished = [];
    this.deliver(finished);
  }

  /** Passes this member's messages to the core, and sends the others. */
  private deliver(responses: readonly Message[]): void {
    const outgoing: Message[] = [];
    for (const message of responses) {
      if (message.to === this.id) this.check(this.node.step(message));
      else outgoing.push(message);
    }
    this.send(outgoing);
  }

  private takeInbox(nowMs: number): void {
    if (this.inbox.length === 0) return;
    const inbox = dropSupersededHeartbeats(this.inbox);
    this.inbox = [];
    const { tracer } = this;
    for (const message of inbox) {
      this.progress.noteMessage(message, nowMs);
      this.batcher.noteMessage(message);
      this.proposals.noteEntries(message.entries);
      if (tracer !== null) tracer.receive(message);
      const admitted = this.tailGuard.filter(message);
      if (admitted !== null) this.check(this.node.step(admitted));
    }
  }

  /** A rejected input is the peer's problem, unless it is fatal for this member. */
  check(outcome: Outcome): void {
    if (!outcome.ok && outcome.code === "storage") throw new Error(outcome.message);
  }

  /** The periodic work: ten times per second, or with each heartbeat at rest. */
  private doDuty(nowMs: number): void {
    // The error may have come from a snapshot transfer rather than a log write, and then only its caller saw it.
    if (this.log.error !== null) throw this.log.error;
    const longWorkMs = this.applier.takeLongWorkMs();
    this.proposals.expire(nowMs, longWorkMs);
    this.reads.poll(nowMs, longWorkMs);
    this.recovery.expire(nowMs);
    this.conditions.poll(nowMs, this.writer.busySinceMs);
    this.tailGuard.poll();
    this.diskSpace.poll(nowMs);
    this.volumeMonitor.poll(nowMs);
    this.flusher.poll(nowMs);
    this.snapshotter.poll(nowMs);
    this.writer.rest(nowMs);
    this.rest.poll(nowMs);
  }

  /** Whether anything needs the periodic work at its ordinary rate. */
  private get isBusy(): boolean {
    const { conditions, ticker, recovery, diskSpace } = this;
    return conditions.isBusy || ticker.isHeld || !recovery.isDone || diskSpace.levels.own !== "enough";
  }

  private drain(nowMs: number): void {
    const outgoing: Message[] = [];
    this.applier.beginTurn(nowMs);
    if (this.node.hasReady()) this.takeReady(outgoing);
    if (this.applier.hasWork && outgoing.length > 0) {
      // The peers and the disk work while this member applies.
      this.startWrite(outgoing);
      this.send(outgoing.splice(0));
    }
    do this.work(outgoing);
    while (this.startWrite(outgoing));
    this.send(outgoing);
    this.reads.release(this.replica.applied);
    this.recovery.release();
    this.snapshotter.serve();
  }

  /** Starts a write to the log. Returns whether any messages were acknowledged without one. */
  private startWrite(outgoing: Message[]): boolean {
    const due = this.writer.kick();
    for (const message of due) {
      if (message.to === this.id) this.check(this.node.step(message));
      else outgoing.push(message);
    }
    return due.length > 0;
  }

  /** Processes the core's output and applies entries, until neither produces more work. */
  private work(outgoing: Message[]): void {
    for (;;) {
      // A Ready is handled before the waiting entries, because it may forbid applying them.
      const hasReady = this.node.hasReady();
      if (hasReady) this.takeReady(outgoing);
      if (!this.applier.run() && !hasReady) return;
    }
  }

  private takeReady(outgoing: Message[]): void {
    const ready = this.node.ready();
    for (const { index, requestId } of ready.readStates) this.reads.confirm(requestId, index);
    for (const message of ready.messages) {
      if (message.to === appendThread) {
        if (message.snapshot !== null) this.applier.hold();
        this.writer.add(message);
      } else if (message.to === applyThread) {
        this.applier.add(message);
      } else {
        outgoing.push(message);
      }
    }
    this.noteLeadership();
  }

  private noteLeadership(): void {
    const { lead, term, role } = this.node;
    const isTermNew = term !== this.leadership.term;
    if (!this.leadership.note(lead, term, role)) return;
    const nowMs = this.clock.now();
    if (isTermNew || lead !== none) this.reads.retryForNewTerm(term);
    this.batcher.reset();
    if (role === Role.leader) this.tailGuard.noteElected();
    this.conditions.noteLead(lead, nowMs);
    this.emit({ kind: "leader-changed", lead, term, role });
    this.leadership.tell();
    this.wake();
  }

  // --- reports

  /** A snapshot of the leader took the place of log and state. */
  private afterRestore(index: number): void {
    this.finished.push(...this.applier.release());
    this.proposals.skipTo(index);
    this.links.follow();
  }

  /** Passes the transport's reports to the core. */
  reportUnreachable(peer: NodeId): void {
    if (this.state !== "running") return;
    this.rest.end();
    this.check(this.node.reportUnreachable(peer));
    this.wake();
  }

  reportSnapshot(peer: NodeId, isDelivered: boolean): void {
    if (this.state !== "running") return;
    this.snapshotter.noteResult(peer, isDelivered);
    this.wake();
  }
}
