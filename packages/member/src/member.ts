/**
 * Member: the public API of one running member.
 */

import type { Clock } from "@quorate/foundation";
import { definiteError, indeterminateError } from "@quorate/foundation/member-error";
import { type ConfState, type CoreView, EntryType, type NodeId, none, Role, roleName } from "@quorate/raft";
import type { Handover } from "./autopilot/handover.ts";
import type { ApplicationHandler } from "./cluster/application-requests.ts";
import { CommandCalls } from "./cluster/command-calls.ts";
import { type Leadership, runWhileLeader } from "./cluster/leadership.ts";
import {
  awaitsFormerVote,
  describeHealth,
  describeLinks,
  describeStatus,
  hasDeparted,
  isPermanentLearner,
  type LinkStatus,
  type MemberHealth,
  type MemberStatus,
} from "./cluster/member-status.ts";
import type { MembershipRequest } from "./cluster/membership-change.ts";
import type { AddedAs } from "./cluster/membership-checks.ts";
import type { PeerServer } from "./cluster/peer-server.ts";
import type { Instant, Preconditions } from "./cluster/preconditions.ts";
import { waitUntilReady } from "./cluster/readiness.ts";
import { Session } from "./cluster/session.ts";
import { type StepDownOptions, type StepDownPlan, transferLeadership } from "./cluster/step-down.ts";
import { type Damage, DamageError } from "./damage.ts";
import type { SourcedEvent } from "./event.ts";
import type { LifeCycle } from "./life-cycle/life-cycle.ts";
import type { MemberOutcome } from "./life-cycle/outcome.ts";
import { LogAccess } from "./log-access.ts";
import type { DiskSpaceStatus, StateVolume } from "./loop/disk-space/disk-space.ts";
import type { Consistency, Engine } from "./loop/engine.ts";
import type { CommandResolver } from "./loop/proposals.ts";
import type { MemberLimits } from "./options.ts";
import type { DamageWatch } from "./repair/damage-watch.ts";
import { decodeEnvelope } from "./replica/envelope.ts";
import type { AutopilotState, ConfigVersion, MemberInfo, NewMember } from "./replica/roster.ts";
import type { TickTiming } from "./timing.ts";

/** Options of a call. */
export type CallOptions = {
  /**
   * Timeout of the call. Default `requestTimeoutMs`, which excludes the time that this member spends applying a command
   * in parts.
   */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignal;
};

/** Options of a read. */
export type ReadOptions = CallOptions & {
  /** Default `linearizable`. */
  readonly consistency?: Consistency;
};

/** Options of {@link Member.ready}. */
export type ReadyOptions = {
  /** How long to wait without any response from a leader, in milliseconds. Default `quorumLossMs`. */
  readonly quorumWaitMs?: number;
};

/** Options of a membership change. */
export type ChangeOptions = {
  /** The requester, recorded in the history; default: this member's name. */
  readonly by?: string;
  /** Timeout of the change; default `changeTimeoutMs`. */
  readonly timeoutMs?: number;
  /** From {@link Member.admitAction}; only for a change of one step. @internal */
  readonly preconditions?: Preconditions | undefined;
};

/** Options of {@link Member.setStatus}. */
export type SetStatusOptions = {
  /** Isolates the member even if the others lose their quorum without it. */
  readonly force?: boolean;
  /** The requester, for logs; default: this member's name. */
  readonly by?: string;
  /** From {@link Member.admitAction}. @internal */
  readonly preconditions?: Preconditions;
};

/** Options of {@link Member.addMember}. */
export type AddOptions = ChangeOptions & {
  /** Default `voter`. */
  readonly as?: AddedAs;
  /** With `learner`: fails with `too-many-learners` if this many learners without automatic promotion already exist. */
  readonly learnersMax?: number;
};

/** The dependencies of a {@link Member}; see `assemble.ts`. */
export type MemberDeps = {
  readonly name: string;
  readonly engine: Engine;
  readonly server: PeerServer;
  readonly damage: DamageWatch;
  readonly listeners: Set<(event: SourcedEvent) => void>;
  /** Closes the links and the log after the engine has stopped. */
  readonly close: () => Promise<void>;
  /** Resolves with the cause if the member fails; never rejects. */
  readonly failed: Promise<Error>;
  readonly outcome: Promise<MemberOutcome>;
  readonly life: LifeCycle | null;
  readonly needsPortRecorded: boolean;
};

/** One running member, created by `startMember()`. */
export class Member<Result> {
  readonly id: NodeId;
  readonly name: string;
  /** Resolves with the cause if this member stops because of a failure. */
  readonly failed: Promise<Error>;
  /** Resolves if this member ends by itself. @internal */
  readonly outcome: Promise<MemberOutcome>;
  /** Null without a data directory. @internal */
  readonly life: LifeCycle | null;
  /** @internal */
  readonly logAccess: LogAccess;
  /** What {@link ready} waits for, which the owner may extend. Throws MemberError if it takes longer than the timeout. @internal */
  confirmReady = (timeoutMs: number): Promise<unknown> =>
    this.engine.read(() => undefined, "linearizable", timeoutMs);
  /** @internal */
  readonly calls = new CommandCalls();
  /** Whether {@link stop} waits for commands in flight. A server drains its clients itself. @internal */
  finishesCommands = false;
  /** What {@link stop} awaits after the commands in flight. It must not reject. @internal */
  beforeStop: (() => Promise<void>) | null = null;
  private readonly deps: MemberDeps;
  private readonly engine: Engine;
  private stopping: Promise<void> | null = null;

  constructor(deps: MemberDeps) {
    this.deps = deps;
    this.engine = deps.engine;
    this.id = deps.engine.id;
    this.name = deps.name;
    this.failed = deps.failed;
    this.outcome = deps.outcome;
    this.life = deps.life;
    this.logAccess = new LogAccess(deps.engine);
  }

  /**
   * Waits until this member may serve clients after its start. Resolves to true when it has applied everything that was
   * committed before the call, however long that takes while the leader responds. Resolves to false when no leader has
   * responded for `quorumWaitMs` and the local log is replayed, so that only stale reads work; a joining member that
   * has no data yet keeps waiting. Also false when the member is isolated, removed or stopped.
   */
  ready({ quorumWaitMs = this.limits.quorumLossMs }: ReadyOptions = {}): Promise<boolean> {
    return waitUntilReady(this.engine, this.deps.server, quorumWaitMs, this.confirmReady);
  }

  // --- data

  /**
   * Proposes a command. Resolves with the result that this member's state machine returned when applying it.
   * @throws MemberError, whose `definite` field shows whether the command is safe to retry.
   */
  propose(command: Uint8Array, options: CallOptions = {}): Promise<Result> {
    return this.calls.run(() => this.proposeFor(undefined, command, options));
  }

  /** Like {@link propose}. This member's state machine gets `recipient` with the command. @internal */
  proposeFor(recipient: object | undefined, command: Uint8Array, options: CallOptions): Promise<Result> {
    const call = (): Promise<unknown> =>
      this.engine.proposals.submit({ kind: "command", payload: command }, options.timeoutMs, recipient);
    return untilAborted(this.fenced(call), options.signal) as Promise<Result>;
  }

  /** Lets `resolver` replace the commands that this member appends as the leader. @internal */
  resolveCommands(resolver: CommandResolver): void {
    this.engine.proposals.resolver = resolver;
  }

  /** The fence is checked again at the end, because the process may have been paused in between. */
  private fenced<Value>(call: () => Promise<Value>): () => Promise<Value> {
    const { engine } = this;
    if (engine.fence === null) return call;
    return async () => {
      engine.checkFence();
      const value = await call();
      engine.checkFence(false);
      return value;
    };
  }

  /**
   * Proposes a command that only the leader of `term` may propose. Fails with a definite error if this member is not
   * that leader; the command is never forwarded.
   */
  proposeInTerm(command: Uint8Array, term: number, options: CallOptions = {}): Promise<Result> {
    const call = (): Promise<{ result: unknown }> =>
      this.engine.proposals.submitInTerm({ kind: "command", payload: command }, term, options.timeoutMs);
    return this.calls.run(
      async () => (await untilAborted(this.fenced(call), options.signal)).result as Result,
    );
  }

  /** Proposes a command that readiness depends on, and which so cannot wait for the fence. With a term, as {@link proposeInTerm}. @internal */
  async proposeUnfenced(command: Uint8Array, term: number | null): Promise<Result> {
    const { proposals } = this.engine;
    const body = { kind: "command", payload: command } as const;
    return (
      term === null ? await proposals.submit(body) : (await proposals.submitInTerm(body, term)).result
    ) as Result;
  }

  /** Proposes an entry of the machine's own, also while the member stops. A leader has room for it under any load. @internal */
  proposeOwn(payload: Uint8Array, timeoutMs: number): Promise<unknown> {
    const { proposals } = this.engine;
    const body = { kind: "command", payload } as const;
    return this.isLeader
      ? proposals.submitInTerm(body, this.term, timeoutMs)
      : proposals.submit(body, timeoutMs);
  }

  /**
   * Runs `query` when the state machine is as recent as the consistency level requires. `query` must be synchronous and
   * must not change the state.
   *
   * A `lease` read is as recent as a linearizable one if no two clocks drift apart by more than the margin, 10 % by default,
   * during one election timeout.
   * After a start, a `stale` read waits until the committed entries of the local log are applied; at a joining member, until
   * its own addition is applied. The commit index reaches the disk a moment after an acknowledgement. So after a crash of all
   * members, a stale read may lack the last writes until a leader is elected.
   */
  read<Value>(query: () => Value, options: ReadOptions = {}): Promise<Value> {
    return this.readAt(options.consistency ?? "linearizable", query, options);
  }

  /** Like {@link read}, for a caller that would otherwise copy its options. @internal */
  readAt<Value>(consistency: Consistency, query: () => Value, options: CallOptions): Promise<Value> {
    const { signal, timeoutMs } = options;
    return signal === undefined
      ? this.beginRead(consistency, query, timeoutMs)
      : untilAborted(() => this.beginRead(consistency, query, timeoutMs), signal);
  }

  /** Not an async function, whose promise would follow the read's by three more microtasks. */
  private beginRead<Value>(consistency: Consistency, query: () => Value, timeoutMs?: number): Promise<Value> {
    const { engine } = this;
    const fenced = (): Value => {
      engine.checkFence();
      return query();
    };
    try {
      return engine.read(
        engine.fence === null || consistency === "stale" ? query : fenced,
        consistency,
        timeoutMs,
      );
    } catch (error) {
      // oxlint-disable-next-line typescript/prefer-promise-reject-errors -- whatever `query` throws
      return Promise.reject(error);
    }
  }

  /**
   * Like a linearizable {@link read}, but waits neither for apply nor for other reads. On a leader, everything that was committed
   * before the call is then applied, or among {@link unappliedCommands}.
   * @internal
   */
  async confirmWithoutApply(timeoutMs: number): Promise<void> {
    await this.engine.read(() => this.engine.checkFence(), "round", timeoutMs);
  }

  /** The committed commands, or all appended ones, after an index that are not completely applied here. @internal */
  *unappliedCommands(
    afterIndex: number,
    extent: "committed" | "appended" = "committed",
  ): Generator<{ readonly index: number; readonly data: Uint8Array }> {
    const { node, replica, limits } = this.engine;
    const isAll = extent === "appended";
    for (
      let next = Math.max(afterIndex, replica.applied) + 1;
      next <= (isAll ? node.lastIndex : node.commit);
    ) {
      const entries = node[isAll ? "appendedEntries" : "committedEntries"](next, limits.messageBytesMax);
      // Only a follower can lack them, while it installs a snapshot.
      if (entries.length === 0) return;
      for (const { type, data, index } of entries) {
        const envelope = type === EntryType.normal && data.length > 0 ? decodeEnvelope(data) : null;
        if (envelope !== null && "payload" in envelope) yield { index, data: envelope.payload };
      }
      next += entries.length;
    }
  }

  /**
   * Opens a session, whose commands take effect exactly once. It lasts at most as long as this member object. An unused session is
   * evicted by log position, not by time, so all members drop it at the same entry. Every commit rewrites a session table that has
   * changed, so thousands of busy sessions with large results slow commits down.
   */
  async openSession(options: CallOptions = {}): Promise<Session<Result>> {
    const timeoutMs = options.timeoutMs ?? this.engine.limits.requestTimeoutMs;
    const result = await untilAborted(
      () => this.engine.proposals.submit({ kind: "open-session" }, timeoutMs),
      options.signal,
    );
    return new Session(this.engine, this.calls, result as number, timeoutMs);
  }

  // --- views

  /**
   * The full status, for operators and metrics. `peers[].trouble` explains why a peer is unreachable. The call allocates, so use the
   * getters for single values on a hot path.
   */
  status(): MemberStatus {
    return describeStatus(this.engine, this.name);
  }

  /** The wall clocks of the other voters, as the pings have measured them; null for one that has never responded. @internal */
  voterClocksMs(): (number | null)[] {
    const voters = this.history().at(-1)?.config.voters ?? [];
    return voters.filter((id) => id !== this.id).map((id) => this.engine.transport.stats(id)?.wallMs ?? null);
  }

  /** The summary that readiness checks and dashboards use. */
  health(): MemberHealth {
    return describeHealth(this.engine);
  }

  /** `health().isLearner`, cheap enough for every request. @internal */
  get isLearner(): boolean {
    return isPermanentLearner(this.engine);
  }

  /** Whether this member replaces a voter that lost its data, and the cluster still counts that one. @internal */
  get awaitsFormerVote(): boolean {
    return awaitsFormerVote(this.engine);
  }

  /** Measurements of the links to the other members. */
  links(): readonly LinkStatus[] {
    return describeLinks(this.engine);
  }

  /** Where peers reach this member, `host:port`, with the port that the system chose in place of port 0. */
  get addresses(): readonly string[] {
    return this.engine.advertised ?? this.engine.replica.roster.get(this.id)?.addresses ?? [];
  }

  /** This member's current term. */
  get term(): number {
    return this.engine.node.term;
  }

  /** The leader's ID; 0 while this member knows no leader or is isolated. */
  get lead(): NodeId {
    const { conditions, node } = this.engine;
    return conditions.isIsolated ? 0 : node.lead;
  }

  /** @internal */
  get diskSpace(): DiskSpaceStatus {
    return this.engine.diskSpace;
  }

  /** @internal */
  get spaceGate(): Omit<Engine["spaceGate"], "passProposals"> {
    return this.engine.spaceGate;
  }

  /** Call once, for a state machine that has a database. @internal */
  addStateVolume(state: StateVolume): void {
    this.engine.diskSpace.addState(state);
  }

  /** The volumes whose size is known, the one with the fewest free bytes first. It costs system calls. @internal */
  volumeReports(): ReturnType<Engine["volumeMonitor"]["reports"]> {
    return this.engine.volumeMonitor.reports();
  }

  /** False once this member is stopping or has failed. @internal */
  get isRunning(): boolean {
    return this.engine.isRunning;
  }

  /** Whether a write to the log is in flight. @internal */
  get isWritingLog(): boolean {
    return this.engine.writer.busySinceMs !== null;
  }

  /** Whether an operator has isolated this member. */
  get isIsolated(): boolean {
    return this.engine.conditions.isIsolated;
  }

  /** Highest index that this member knows to be committed. */
  get commitIndex(): number {
    return this.engine.node.commit;
  }

  /** Highest index applied to the local state machine. It trails {@link commitIndex} by the entries being applied. */
  get appliedIndex(): number {
    return this.engine.replica.applied;
  }

  /** The effective limits and intervals. */
  get limits(): MemberLimits {
    return this.engine.limits;
  }

  /** The effective timing, in ticks of `tickMs` milliseconds. */
  get timing(): TickTiming {
    return this.engine.timing;
  }

  /**
   * Timers for periodic work that may be up to 250 ms early or 850 ms late. They fire with the member's own periodic
   * work, and cost no wake-up. They also fire after the member has stopped.
   * @internal
   */
  get periodicTimers(): Pick<Clock, "setTimer"> {
    return this.engine.rest;
  }

  /** Resolves when no commit of the state is in flight. It needs no timer, and also works after the member has stopped. @internal */
  untilCommitted(): Promise<void> {
    return this.engine.flusher.quiet();
  }

  get role(): MemberStatus["role"] {
    return roleName(this.engine.node.role);
  }

  /** Whether this member believes it is the leader. For decisions, use {@link runWhileLeader} and its fencing token. */
  get isLeader(): boolean {
    return this.engine.node.role === Role.leader;
  }

  /** The members of the current configuration. */
  members(): readonly MemberInfo[] {
    return this.engine.replica.roster.list();
  }

  /** Whether the member with this ID was removed from the cluster, as far as this member has applied the log. */
  isRemovedMember(id: NodeId): boolean {
    return this.engine.replica.roster.isRemoved(id);
  }

  /** Whether a member is a standby that has stopped in order, so that its silence is no problem. @internal */
  hasDeparted(id: NodeId): boolean {
    return hasDeparted(this.engine, id);
  }

  /** Whether a member has announced its stop, or was removed. @internal */
  isLeaving(id: NodeId): boolean {
    const { roster } = this.engine.replica;
    return roster.get(id)?.placement?.departure !== undefined || roster.isRemoved(id);
  }

  /** Milliseconds since the last message from a member; null if there was none, or for this member itself. */
  heardAgoMs(peer: NodeId): number | null {
    const heardAtMs = this.engine.transport.stats(peer)?.lastHeardAtMs ?? null;
    return heardAtMs === null ? null : this.engine.clock.now() - heardAtMs;
  }

  /** Every configuration that has been in effect, oldest first. */
  history(): readonly ConfigVersion[] {
    return this.engine.replica.roster.history();
  }

  /** A fingerprint of the replicated state at the applied index; null if the state machine has no digest. */
  digest(): { readonly applied: number; readonly digest: string } | null {
    const digest = this.engine.replica.digest();
    return digest === null ? null : { applied: this.engine.replica.applied, digest };
  }

  /** A view of the Raft core, for observers. Its `applied` may lag behind {@link appliedIndex}. */
  inspect(): CoreView {
    return this.engine.node.view;
  }

  /** Calls back on every event, until the returned function is called. */
  subscribe(listener: (event: SourcedEvent) => void): () => void {
    this.deps.listeners.add(listener);
    return () => this.deps.listeners.delete(listener);
  }

  /** Sets the one function that is called after each loop iteration, with the time of its start. It must not throw. @internal */
  observeIterations(observer: ((startMs: number) => void) | null): void {
    this.engine.onIteration = observer;
  }

  /** The Raft messages received so far, and the last and the applied index. @internal */
  get counters(): { readonly messages: number; readonly lastIndex: number; readonly applied: number } {
    const { receivedMessages, node, replica } = this.engine;
    return { messages: receivedMessages, lastIndex: node.lastIndex, applied: replica.applied };
  }

  // --- leadership

  /**
   * Runs `work` whenever this member is the leader; see `Leadership`. Resolves when `signal` is aborted or the member
   * stops. The work is aborted before another leader can be elected, if clocks drift by less than 10 %. After a leadership
   * transfer, it may overlap with the next leader's work by one message delay.
   */
  runWhileLeader(work: (leadership: Leadership) => Promise<void>, signal: AbortSignal): Promise<void> {
    return runWhileLeader(this.engine, work, signal);
  }

  /** A dry run of {@link stepDown}: returns the plan and any objections. For `to`, see `StepDownOptions`. */
  async planStepDown(to?: NodeId): Promise<StepDownPlan> {
    const request = { kind: "plan-step-down", ...(to === undefined ? {} : { to }) } as const;
    return (await this.deps.server.adminAfterElection(request, 10_000)) as StepDownPlan;
  }

  /**
   * Makes the current leader, whichever member that is, transfer leadership after safety checks. Resolves with the new
   * leader.
   */
  stepDown(options: StepDownOptions = {}): Promise<NodeId> {
    return this.stepDownIf(undefined, options);
  }

  /** {@link stepDown} with the result of {@link admitAction}. @internal */
  async stepDownIf(preconditions: Preconditions | undefined, options: StepDownOptions): Promise<NodeId> {
    const request = { kind: "step-down", options, preconditions } as const;
    return (await this.deps.server.adminAfterElection(request, 10_000)) as NodeId;
  }

  /**
   * Transfers leadership to the given member, which is the leader when this resolves. Unlike {@link stepDown}, it works
   * only on the leader and checks only the two members involved.
   * @throws MemberError `not-leader`; `bad-transferee` (not a member, or a learner); `unhealthy` (the target does not
   * respond); `timeout` (the target did not take over in time)
   */
  transferLeadership(to: NodeId): Promise<NodeId> {
    return transferLeadership(this.engine, to);
  }

  // --- requests between members

  /**
   * Sets the handler for {@link request} calls from any member, including this one. May be called once. A MemberError
   * thrown by the handler reaches the caller unchanged; any other error arrives as an indeterminate `failed`.
   */
  onRequest(handler: ApplicationHandler): void {
    this.deps.server.application.serve(handler);
  }

  /**
   * Sends an application request to a member; a request to this member is handled locally. A member serves at most 256
   * concurrent requests per peer (`requestsServedMax`), so batch them if you have more.
   * @throws MemberError from the peer's handler; `unreachable`, `timeout`, `failed`, `member-not-found`, `too-large`;
   * `isolated`, `stopped` or `removed` from either member
   */
  request(peer: NodeId, bytes: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    return this.deps.server.application.ask(peer, bytes, timeoutMs);
  }

  /** Stops this member because a related component has failed, such as a file whose sync failed; see {@link failed}. */
  fail(what: string, cause: unknown): void {
    this.engine.fail(what, cause);
  }

  // --- membership

  /**
   * Adds a member as a learner and, unless `as` says otherwise, promotes it to a voter when it has caught up. With `strictReconfig`,
   * the started, reachable voters must be a quorum of the new size, in which pending promotions count; one member may always grow
   * to two.
   *
   * The member must advertise exactly the addresses given here, because they are compared as text. If its name is taken, it runs
   * without one, reports that once, and keeps trying. The roster records that it has taken part up to 100 ms after its first
   * acknowledgement. If it loses its disk in that moment and the leader crashes too, it could be admitted again without data.
   */
  addMember(member: NewMember, options: AddOptions = {}): Promise<ConfState> {
    const { as = "voter", learnersMax } = options;
    return this.change({ kind: "add", member, as, learnersMax }, options);
  }

  /** Promotes a learner to a voter. */
  promoteMember(id: NodeId, options: ChangeOptions = {}): Promise<ConfState> {
    return this.change({ kind: "promote", id }, options);
  }

  /**
   * Removes a member, if the remaining members keep a quorum. The removed member stops accepting requests and emits a `membership`
   * event with the step `removed`; its application must stop it.
   */
  removeMember(id: NodeId, options: ChangeOptions = {}): Promise<ConfState> {
    return this.change({ kind: "remove", id }, options);
  }

  /** Replaces a member, running or not, with a new one. */
  replaceMember(old: NodeId, member: NewMember, options: ChangeOptions = {}): Promise<ConfState> {
    return this.change({ kind: "replace", old, member }, options);
  }

  /** Promotes a learner that has caught up in place of another member, running or not, which is removed. */
  swapMember(old: NodeId, id: NodeId, options: ChangeOptions = {}): Promise<ConfState> {
    return this.change({ kind: "swap", old, id }, options);
  }

  /**
   * Changes a member's addresses. Until that member restarts with the new ones, its handshakes carry the old ones, which only
   * members that do not know it yet use.
   */
  updateMember(
    { id, addresses }: Pick<MemberInfo, "id" | "addresses">,
    options: ChangeOptions = {},
  ): Promise<ConfState> {
    return this.change({ kind: "update", id, addresses }, options);
  }

  /**
   * Pauses or resumes the autopilot, or sets the wanted number of voters, from 1 to 9.
   * @throws MemberError `refused` in a static cluster; `invalid`, `no-leader`, `change-pending`, `timeout`
   */
  async setAutopilot(change: Partial<AutopilotState>, options: ChangeOptions = {}): Promise<void> {
    const { by = this.name, timeoutMs = 10_000 } = options;
    await this.deps.server.adminAfterElection({ kind: "set-autopilot", change, by }, timeoutMs);
  }

  private async change(request: MembershipRequest, options: ChangeOptions): Promise<ConfState> {
    const timeoutMs = options.timeoutMs ?? this.engine.limits.changeTimeoutMs;
    const { by = this.name, preconditions } = options;
    const admin = { kind: "membership", request, by, timeoutMs, preconditions } as const;
    const ask = (carried: string | null): Promise<unknown> =>
      this.deps.server.admin(carried === null ? admin : { ...admin, carried }, timeoutMs * 2 + 10_000);
    const { tracer } = this.engine;
    return (await (tracer === null ? ask(null) : tracer.change(request.kind, null, ask))) as ConfState;
  }

  // --- operation

  /** The deadline of an operator's action that is requested now. @internal */
  newDeadline(): Instant {
    return this.deps.server.checker.newDeadline();
  }

  /** Checks the preconditions of an operator's action, and returns them for this member's calls. @throws MemberError @internal */
  admitAction(preconditions: Preconditions): Promise<Preconditions> {
    return this.deps.server.admitAction(preconditions);
  }

  /**
   * Disconnects this member from clients and peers, or reconnects it. Takes effect immediately and lasts until a
   * restart.
   */
  isolate(on: boolean): void {
    this.engine.conditions.isolate(on);
  }

  /**
   * Isolates or reactivates any member of the cluster. Unlike {@link isolate}, the status survives a restart, a leader
   * transfers leadership first, and the call is rejected if the others would lose their quorum. A request that has not reached
   * the member within 10 s expires.
   * @throws MemberError `refused`, with reasons; `member-not-found`, `unreachable`, `change-pending`, `timeout`
   */
  setStatus(id: NodeId, status: "active" | "isolated", options: SetStatusOptions = {}): Promise<void> {
    const { force = false, by = this.name } = options;
    const { server } = this.deps;
    const deadline = options.preconditions?.deadline ?? this.newDeadline();
    return status === "isolated"
      ? server.isolate({ id, force, by, preconditions: { ...options.preconditions, deadline } })
      : server.isolation.reinstate(id, by, deadline);
  }

  /** The objections to isolating or stopping a member now; empty if the others can continue without it. */
  planIsolation(id: NodeId): Promise<readonly string[]> {
    return this.deps.server.planIsolation(id);
  }

  /** How many entries each member lags behind, according to the leader; null where unknown. @throws MemberError */
  async lags(timeoutMs = 1000): Promise<ReadonlyMap<NodeId, number | null>> {
    const lags = (await this.deps.server.admin({ kind: "lags" }, timeoutMs)) as Record<string, number | null>;
    return new Map(Object.entries(lags).map(([id, lag]) => [Number(id), lag]));
  }

  /** Rejects if the leader would not promote this learner now. @throws MemberError @internal */
  async checkLearner(id: NodeId): Promise<void> {
    await this.deps.server.admin({ kind: "lags", learner: id }, this.limits.requestTimeoutMs);
  }

  /** Takes a snapshot now. */
  snapshot(): Promise<void> {
    return this.engine.snapshotNow();
  }

  /**
   * Stops the member. It rejects new commands, and waits up to `requestTimeoutMs` for those in flight. Then a leader transfers leadership
   * if it can do so immediately, and a voter gives its vote to a standby. Safe to call twice. If the state machine has a disk of its
   * own, close that disk afterwards.
   */
  stop(): Promise<void> {
    this.stopping ??= this.stopOnce();
    return this.stopping;
  }

  /** Calls {@link stop}, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** Whether the system chose this member's peer port, and no autopilot records the port. @internal */
  get needsPortRecorded(): boolean {
    return this.deps.needsPortRecorded;
  }

  /** The total number of times that this member has repaired its data. */
  get repairCount(): number {
    return this.deps.damage.repairCount;
  }

  /** Whether this member has found damage, and is about to fail for a repair. @internal */
  get isStoppingForRepair(): boolean {
    return this.deps.damage.isStopping;
  }

  /** Fails the member if its next start would repair this damage, and returns whether it does. @internal */
  stopForRepair(damage: Damage): boolean {
    return this.deps.damage.stopFor(new DamageError(damage));
  }

  /** The handover with which {@link stop} begins, for an owner that has more to do in between. Null for a static member. @internal */
  get handover(): Pick<Handover, "begin" | "exit" | "complete"> | null {
    return this.deps.server.management.handover;
  }

  /** Whether a replica that acts as a client would be admitted as a member now. @internal */
  hasRoom(): boolean {
    return this.deps.server.management.hasRoom();
  }

  /** While this member has no quorum: what the member waits for, and the remedy. Null if unknown. @internal */
  describeOutage(): string | null {
    return this.deps.server.management.describeOutage();
  }

  /** The first step of {@link stop}. @internal */
  finishCommands(): Promise<void> {
    return this.calls.finish(this.engine.clock, this.limits.requestTimeoutMs);
  }

  private async stopOnce(): Promise<void> {
    if (this.finishesCommands) await this.finishCommands();
    if (this.beforeStop !== null) await this.beforeStop();
    const { handover } = this.deps.server.management;
    await handover?.complete();
    const hasLeft = (await handover?.leave()) === true;
    // The next start may find no peer that knows of the removal. A leaving member with a disk stops at once,
    // so that a new cluster can still be forced from its data.
    const isRemoved = (hasLeft && this.life?.settings.isTemporary === true) || this.isRemovedMember(this.id);
    if (isRemoved && this.life?.settings.isStatic === false)
      await this.life.noteVerdict("removed").catch(() => undefined);
    if (this.isLeader && this.engine.isRunning && this.engine.conditions.bestSuccessor() !== none) {
      // Best effort: without it, the other members notice after an election timeout.
      await this.stepDown({ force: true }).catch(() => undefined);
    }
    await this.engine.stop();
    await this.deps.close();
  }
}

/** Rejects when the signal is aborted. The call's outcome is then unknown, unless it had not started. */
export function untilAborted<Value>(
  call: () => Promise<Value>,
  signal: AbortSignal | undefined,
): Promise<Value> {
  if (signal === undefined) return call();
  if (signal.aborted)
    return Promise.reject(definiteError("aborted", "the signal was aborted before the call"));
  return new Promise((resolve, reject) => {
    const abort = (): void =>
      reject(indeterminateError("aborted", "the signal was aborted; the call may still take effect"));
    signal.addEventListener("abort", abort, { once: true });
    call()
      .then(resolve, reject)
      .finally(() => signal.removeEventListener("abort", abort));
  });
}
