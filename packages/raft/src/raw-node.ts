/**
 * RawNode: the public interface of the core. Inputs go in and a {@link Ready} comes out; the core does no I/O.
 */

import {
  type ConfChange,
  type ConfChangeV2,
  encodeConfChange,
  encodeConfChangeV2,
  isSingleChange,
} from "./conf-change.ts";
import { type RaftConfig, type ReadMode, resolveConfig } from "./config.ts";
import { type Entry, EntryType, makeEntry } from "./entry.ts";
import {
  draftMessage,
  isLocalMessage,
  isLocalTarget,
  isResponseMessage,
  type Message,
  MessageType,
  makeMessage,
} from "./message.ts";
import { accepted, invariant, type Outcome, RaftError, refuse } from "./outcome.ts";
import { type CoreView, Raft, type Status } from "./raft.ts";
import { type Ready, ReadyBuilder } from "./ready.ts";
import { type ConfState, type NodeId, none } from "./snapshot.ts";
import type { Role } from "./state.ts";

/**
 * One member of a Raft group, without I/O and without a clock. Single-threaded and not re-entrant.
 *
 * ```ts
 * const node = new RawNode({ id: 1, electionTicks: 10, heartbeatTicks: 1, storage, random });
 * // whenever time passes, a message arrives or a client proposes:
 * node.tick(); node.step(message); node.propose(bytes);
 * // then, while there is something to do:
 * while (node.hasReady()) {
 *   const ready = node.ready();
 *   // store (durably if ready.mustSync), send, apply: see Ready
 *   node.advance();
 * }
 * ```
 *
 * After a `storage` rejection, and after any method threw, the member is unusable: stop it and restart from disk.
 */
export class RawNode {
  /** A read-only view of the internal state, for observers. */
  readonly view: CoreView;
  private readonly raft: Raft;
  private readonly isAsync: boolean;
  private readonly builder: ReadyBuilder;
  private isReadyOut = false;
  private failure: RaftError | null = null;

  /**
   * Starts or restarts a member from what its storage holds. A new group's members start from a storage with the same
   * snapshot at index 1 or later, whose configuration names them all.
   * @throws RaftError `config` for settings that contradict each other, `storage` for a log that cannot be.
   */
  constructor(config: RaftConfig) {
    const settings = resolveConfig(config);
    this.isAsync = settings.asyncStorageWrites;
    this.raft = new Raft(settings);
    this.view = this.raft;
    this.builder = new ReadyBuilder(this.raft, this.isAsync);
  }

  // --- inputs

  /** One tick of the application's monotonic clock, or several quiet ones. Ticks must not be made up for after a pause. */
  tick(count = 1): Outcome {
    return this.guard(() => {
      for (let left = count; left > 0; left--) {
        this.raft.elapse(1);
        this.raft.actOnTime();
      }
      return accepted;
    });
  }

  /**
   * Counts elapsed ticks without handling timeouts: {@link actOnTime} does that. For an application whose inputs waited
   * while time passed: count first, then step the inputs, then act. Leases and promises are measured by this count, so
   * it must be current, but whether an election is due may depend on a heartbeat among those inputs.
   */
  elapse(ticks: number): Outcome {
    return this.guard(() => {
      this.raft.elapse(ticks);
      return accepted;
    });
  }

  /** Handles expired timeouts: a heartbeat, a campaign, a check of the quorum. */
  actOnTime(): Outcome {
    return this.guard(() => {
      this.raft.actOnTime();
      return accepted;
    });
  }

  /**
   * In how many ticks, at least one, the next comes that may do more than count: a heartbeat, a campaign, a check of the
   * quorum; infinity: none does. Until then the application need not wake up for time to pass. It must count the *quiet*
   * ticks before it when the next input is there, and before that input: leases and timeouts are counted from them.
   */
  ticksToEvent(): number {
    return this.raft.ticksToEvent();
  }

  /**
   * Handles a message from a peer, or a response from this member's storage threads. Local messages from peers
   * (`local-message`) and responses from unknown members (`unknown-peer`) are rejected.
   */
  step(message: Message): Outcome {
    const isOwn = isLocalTarget(message.from);
    if (isLocalMessage(message.type) && !isOwn) {
      return refuse("local-message", `a peer (member ${message.from}) must not send local messages`);
    }
    if (isResponseMessage(message.type) && !isOwn && !this.raft.hasMember(message.from)) {
      return refuse(
        "unknown-peer",
        `a response came from member ${message.from}, which is not in the configuration`,
      );
    }
    return this.stepOwn(message);
  }

  /**
   * Starts an election now instead of at the timeout. With lease reads, this is rejected (`lease-reads`) while a leader
   * may rely on this member not to take part in another election.
   */
  campaign(): Outcome {
    if (this.raft.isBoundByLease()) {
      return refuse(
        "lease-reads",
        "with lease reads a member must not campaign while its leader may hold a lease",
      );
    }
    return this.stepOwn(makeMessage(MessageType.MsgHup, { from: this.raft.id }));
  }

  /**
   * Proposes bytes for the log; a follower forwards them to its leader. Accepted does not mean committed: a change of
   * leader may lose the entry. To learn the outcome, put an ID into the data and watch the applied entries.
   */
  propose(data: Uint8Array): Outcome {
    return this.proposeEntries([makeEntry(EntryType.normal, 0, 0, data)]);
  }

  /** Proposes several entries at once, in this order; all are taken or none. */
  proposeBatch(batch: readonly Uint8Array[]): Outcome {
    if (batch.length === 0) return accepted;
    return this.proposeEntries(batch.map((data) => makeEntry(EntryType.normal, 0, 0, data)));
  }

  /**
   * Proposes a membership change. One that comes at the wrong time is rejected and leaves an empty entry in the log. A
   * leader that forwards knows the outcome only from what is applied.
   */
  proposeConfChange(change: ConfChange | ConfChangeV2): Outcome {
    const entry = isSingleChange(change)
      ? makeEntry(EntryType.confChange, 0, 0, encodeConfChange(change))
      : makeEntry(EntryType.confChangeV2, 0, 0, encodeConfChangeV2(change));
    return this.proposeEntries([entry]);
  }

  private proposeEntries(entries: readonly Entry[]): Outcome {
    const proposal = draftMessage(MessageType.MsgProp, none, this.raft.id, 0);
    proposal.entries = entries;
    return this.stepOwn(proposal);
  }

  /**
   * Puts a membership change into force. Must be called for every committed membership entry, when it is applied,
   * with the decoded change, or with one that has no changes and the same transition if the application vetoes it.
   * Returns the configuration now in force, to be kept with snapshots.
   * @throws RaftError if the core had failed or fails now.
   */
  applyConfChange(change: ConfChange | ConfChangeV2): ConfState {
    if (this.failure !== null) throw this.failure;
    try {
      return this.raft.applyConfChange(change);
    } catch (error) {
      throw this.fail(error);
    }
  }

  /**
   * Requests a linearizable read index, which a later Ready returns in `readStates` with this ID. The result may never
   * arrive (lost messages, a change of leader): retry with a new ID. IDs must not repeat within one run of this member.
   * With lease reads configured, `safe` still forces a round of heartbeats.
   */
  readIndex(requestId: number, mode?: ReadMode): Outcome {
    return this.stepOwn(this.raft.readRequest(requestId, mode));
  }

  /** Requests a leadership transfer to `transferee`, within an election timeout. Proposals are rejected meanwhile. */
  transferLeadership(transferee: NodeId): Outcome {
    const { id } = this.raft;
    return this.stepOwn(makeMessage(MessageType.MsgTransferLeader, { from: transferee, to: id }));
  }

  /**
   * Makes a leader a follower in its current term, without a successor: the others elect one after a timeout. For an
   * unhealthy leader (such as one whose disk stalls) that has no member to transfer leadership to.
   */
  resign(): Outcome {
    return this.guard(() => {
      this.raft.resign();
      return accepted;
    });
  }

  /**
   * Sets where election timeouts are drawn from, `[lowTicks, lowTicks + spreadTicks)`. A present timeout outside
   * the window is drawn again. Not below the configured `electionTicks`: leases rely on that. A leader gives its quorum,
   * and a successor, `lowTicks` to respond.
   */
  setElectionWindow(lowTicks: number, spreadTicks: number): void {
    const isWindow = Number.isFinite(lowTicks) && Number.isFinite(spreadTicks);
    invariant(isWindow, `an election window needs two numbers, not ${lowTicks} and ${spreadTicks}`);
    this.raft.setElectionWindow(lowTicks, spreadTicks);
  }

  /**
   * With `restTicks`: whether this member may rest, as it may at first. `false` ends a rest of the whole group, and prevents the next.
   * Count the elapsed ticks first.
   */
  allowRest(isAllowed: boolean): void {
    this.raft.allowRest(isAllowed);
  }

  /** Moves on to the term after `term`, so that the leader of `term` steps down at its next contact. @internal */
  leaveTerm(term: number): void {
    this.raft.leaveTerm(term);
  }

  /** Makes a follower forget its leader, which another channel found dead, so that it may vote at once. */
  forgetLeader(): Outcome {
    return this.stepOwn(makeMessage(MessageType.MsgForgetLeader, { from: this.raft.id }));
  }

  /** The last message to `peer` could not be delivered. */
  reportUnreachable(peer: NodeId): Outcome {
    return this.stepOwn(makeMessage(MessageType.MsgUnreachable, { from: peer }));
  }

  /** The snapshot sent to `peer` was delivered, or was not; must be called for each, or `peer` gets nothing more. */
  reportSnapshot(peer: NodeId, isDelivered: boolean): Outcome {
    return this.stepOwn(makeMessage(MessageType.MsgSnapStatus, { from: peer, reject: !isDelivered }));
  }

  /** Ends the lease, because the process was paused: ticks did not count that time. The next round begins another. */
  breakLease(): void {
    this.raft.breakLease();
  }

  /**
   * Sets the present election timeout, in ticks; the next change of role draws another. For tests. With lease reads, not
   * below `electionTicks`.
   */
  setRandomizedElectionTicks(ticks: number): void {
    this.raft.setRandomizedElectionTicks(ticks);
  }

  // --- effects

  /** Whether {@link ready} would have anything to do. */
  hasReady(): boolean {
    return this.builder.hasReady();
  }

  /**
   * Hands out the effects of all inputs since the last call. In synchronous mode `advance()` must come in between.
   * @throws RaftError if the core had failed, or the storage fails now.
   */
  ready(): Ready {
    if (this.failure !== null) throw this.failure;
    invariant(this.isAsync || !this.isReadyOut, "ready() was called again before advance()");
    try {
      const ready = this.builder.take();
      this.isReadyOut = true;
      return ready;
    } catch (error) {
      throw this.fail(error);
    }
  }

  /**
   * Synchronous mode: the last Ready is stored, sent and applied.
   * @throws RaftError if the core fails.
   */
  advance(): void {
    invariant(!this.isAsync, "with asynchronous storage writes there is no advance(): deliver the responses");
    if (this.failure !== null) throw this.failure;
    this.isReadyOut = false;
    try {
      for (const message of this.builder.takeSteps()) this.raft.step(message);
    } catch (error) {
      throw this.fail(error);
    }
  }

  // --- views

  get term(): number {
    return this.raft.term;
  }

  get role(): Role {
    return this.raft.role;
  }

  /** The leader of the term, as far as this member knows; 0 if it knows none. */
  get lead(): NodeId {
    return this.raft.lead;
  }

  get commit(): number {
    return this.raft.commit;
  }

  get lastIndex(): number {
    return this.raft.lastIndex;
  }

  /** Whether this member rests; see `restTicks`. */
  get isResting(): boolean {
    return this.raft.isResting;
  }

  /** How many ticks a resting member waits for a message that is due. @internal */
  get restPatienceTicks(): number {
    return this.raft.restPatienceTicks;
  }

  /** The term of an entry; 0 if the log does not have it. @internal */
  termAt(index: number): number {
    return this.raft.log.termOrZero(index);
  }

  /** Committed entries from `lo` on, within `maxBytes`, at least one; none if the first was compacted. @internal */
  committedEntries(lo: number, maxBytes: number): readonly Entry[] {
    const entries = this.raft.log.slice(lo, this.commit + 1, maxBytes);
    return entries === "compacted" ? [] : entries;
  }

  /** Like {@link committedEntries}, up to the end of the log. @internal */
  appendedEntries(lo: number, maxBytes: number): readonly Entry[] {
    const entries = this.raft.log.slice(lo, this.lastIndex + 1, maxBytes);
    return entries === "compacted" ? [] : entries;
  }

  /** Leader: whether a membership change would be rejected now, because an earlier one may not be applied yet. */
  get isChangePending(): boolean {
    return this.raft.isChangePending;
  }

  /** The configuration in force. */
  get config(): ConfState {
    return this.raft.config;
  }

  /** Everything worth knowing, as a copy. */
  status(): Status {
    return this.raft.status();
  }

  /** Whether this leader's lease holds now; always false without lease reads. */
  hasLease(): boolean {
    return this.raft.hasLease();
  }

  // --- failure

  private stepOwn(message: Message): Outcome {
    if (this.failure !== null) return refuse("storage", this.failure.message);
    try {
      return this.raft.step(message);
    } catch (error) {
      return refuse("storage", this.fail(error).message);
    }
  }

  private guard(input: () => Outcome): Outcome {
    if (this.failure !== null) return refuse("storage", this.failure.message);
    try {
      return input();
    } catch (error) {
      return refuse("storage", this.fail(error).message);
    }
  }

  /** Remembers a failure, so that nothing more is decided on a state that cannot be trusted. */
  private fail(error: unknown): RaftError {
    if (!(error instanceof RaftError)) throw error;
    this.failure = error;
    this.raft.emit?.({ kind: "failed", message: error.message });
    return error;
  }
}
