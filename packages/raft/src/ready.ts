/**
 * Ready: the effects of the inputs since the last one, for the application to carry out.
 */

import { type Entry, entriesBytes } from "./entry.ts";
import { appendThread, applyThread, draftMessage, type Message, MessageType } from "./message.ts";
import type { Raft } from "./raft.ts";
import type { ReadState } from "./read-rounds.ts";
import type { Snapshot } from "./snapshot.ts";
import { emptyHardState, type HardState, type SoftState } from "./state.ts";

/**
 * A batch of work for the application: state to store, messages to send and entries to apply.
 *
 * **Synchronous mode** (default). In this order: (1) store `hardState`, `entries` and `snapshot`, and if `mustSync`
 * make them durable; (2) send `messages` (those that need not wait for (1) may go earlier: `MsgApp` of a leader,
 * thesis §10.2.1); (3) apply `snapshot`, then `committedEntries`, calling `applyConfChange` for each membership
 * entry; (4) call `advance()`. The next `ready()` comes after that.
 *
 * **Asynchronous storage writes.** Everything is in `messages`: a `MsgStorageAppend` to the append thread (hard state
 * in term, vote and commit; entries; snapshot) and a `MsgStorageApply` to the apply thread. Each thread works in
 * order and loses nothing; when the work is durable (applied), each of the message's `responses` is delivered, to
 * this member by `step()` or to a peer. They include vote requests. There is no `advance()`. The other fields repeat the contents for logs.
 *
 * The lists belong to the receiver of the Ready, entries and messages are immutable.
 */
export type Ready = {
  /** Role and leader, if one of them changed. */
  readonly softState: SoftState | null;
  /** Term, vote and commit, if one of them changed. */
  readonly hardState: HardState | null;
  readonly readStates: readonly ReadState[];
  /** Entries to store. They may replace a suffix of the stored log. */
  readonly entries: readonly Entry[];
  /** A snapshot received from the leader, to store and apply in place of everything before. */
  readonly snapshot: Snapshot | null;
  /** Entries to apply. */
  readonly committedEntries: readonly Entry[];
  /** Messages to send, in order per receiver. */
  readonly messages: readonly Message[];
  /**
   * Whether hard state and entries must be durable before `messages` are sent: false if only the commit index changed. A
   * snapshot must always be durable before them.
   */
  readonly mustSync: boolean;
};

/** Builds one Ready after another: what has changed in the state machine since the last one, and the work for the storage. */
export class ReadyBuilder {
  private readonly raft: Raft;
  private readonly isAsync: boolean;
  private previousHardState: HardState;
  private previousSoftState: SoftState;
  /** Synchronous mode: what this member acknowledges to itself when the Ready is done. */
  private steps: Message[] = [];

  /** `raft` is as it was stored: nothing has changed yet. */
  constructor(raft: Raft, isAsync: boolean) {
    this.raft = raft;
    this.isAsync = isAsync;
    this.previousHardState = raft.hardState();
    this.previousSoftState = raft.softState();
  }

  /** Whether {@link take} would have anything to hand out. */
  hasReady(): boolean {
    const { raft } = this;
    const { log } = raft;
    return (
      raft.hasEffects() ||
      log.unstable.hasEntriesToWrite() ||
      log.hasEntriesToApply(!this.isAsync) ||
      log.unstable.snapshotToWrite() !== null ||
      this.isSoftStateChanged() ||
      this.isHardStateChanged()
    );
  }

  /** Hands out what has changed; it is the receiver's from now on. */
  take(): Ready {
    const { raft } = this;
    const { log } = raft;
    const entries = log.unstable.entriesToWrite();
    const softState = this.isSoftStateChanged() ? raft.softState() : null;
    const hardState = this.isHardStateChanged() ? raft.hardState() : null;
    const previous = this.previousHardState;
    const mustSync =
      entries.length > 0 ||
      (hardState !== null && (hardState.term !== previous.term || hardState.vote !== previous.vote));
    const snapshot = log.unstable.snapshotToWrite();
    const committedEntries = log.entriesToApply(!this.isAsync);
    const messages = raft.takeMessages();
    const ready: Ready = {
      softState,
      hardState,
      readStates: raft.takeReadStates(),
      entries,
      snapshot,
      committedEntries,
      messages,
      mustSync,
    };
    if (this.isAsync) this.addStorageMessages(ready, messages);
    else this.addDelayedMessages(ready, messages);
    this.accept(ready);
    return ready;
  }

  private accept({ softState, hardState, committedEntries }: Ready): void {
    const { log } = this.raft;
    if (softState !== null) this.previousSoftState = softState;
    if (hardState !== null) this.previousHardState = hardState;
    log.unstable.acceptInProgress();
    if (committedEntries.length > 0) {
      const { index } = committedEntries[committedEntries.length - 1] as Entry;
      log.acceptApplying(index, entriesBytes(committedEntries), !this.isAsync);
    }
  }

  /** Synchronous mode: what goes to others may be sent after storing; what goes to this member waits for advance(). */
  private addDelayedMessages(ready: Ready, messages: Message[]): void {
    const { raft } = this;
    for (const message of raft.takeMessagesAfterAppend()) {
      if (message.to === raft.id) this.steps.push(message);
      else messages.push(message);
    }
    if (this.needsAppendResponse(ready)) this.steps.push(this.appendResponse(ready));
    if (ready.committedEntries.length > 0) this.steps.push(this.applyResponse(ready.committedEntries));
  }

  /** Asynchronous mode: the work for the storage threads, with the responses that wait for it. */
  private addStorageMessages(ready: Ready, messages: Message[]): void {
    const { entries, hardState, snapshot, committedEntries } = ready;
    const responses = this.raft.takeMessagesAfterAppend();
    if (entries.length > 0 || hardState !== null || snapshot !== null || responses.length > 0)
      messages.push(this.appendRequest(ready, responses));
    if (committedEntries.length > 0) messages.push(this.applyRequest(committedEntries));
  }

  private appendRequest(ready: Ready, responses: Message[]): Message {
    if (this.needsAppendResponse(ready)) responses.push(this.appendResponse(ready));
    const { term, vote, commit } = ready.hardState ?? emptyHardState;
    const request = draftMessage(MessageType.MsgStorageAppend, appendThread, this.raft.id, term);
    request.vote = vote;
    request.commit = commit;
    request.entries = ready.entries;
    request.snapshot = ready.snapshot;
    request.responses = responses;
    return request;
  }

  private applyRequest(entries: readonly Entry[]): Message {
    const request = draftMessage(MessageType.MsgStorageApply, applyThread, this.raft.id, 0);
    request.entries = entries;
    request.responses = [this.applyResponse(entries)];
    return request;
  }

  /** The core needs the append thread's progress only while entries or a snapshot are unstable. */
  private needsAppendResponse(ready: Ready): boolean {
    return this.raft.log.unstable.entries.length > 0 || ready.snapshot !== null;
  }

  /**
   * The response stating that the whole current log is durable. Its term shows later whether that is still the same log
   * (a newer leader may have replaced entries), and each response covers the earlier ones.
   */
  private appendResponse(ready: Ready): Message {
    const { raft } = this;
    const { entries } = raft.log.unstable;
    const response = draftMessage(MessageType.MsgStorageAppendResp, raft.id, appendThread, raft.term);
    if (entries.length > 0) {
      const last = entries[entries.length - 1] as Entry;
      response.index = last.index;
      response.logTerm = last.term;
    }
    response.snapshot = ready.snapshot;
    return response;
  }

  private applyResponse(entries: readonly Entry[]): Message {
    const response = draftMessage(MessageType.MsgStorageApplyResp, this.raft.id, applyThread, 0);
    response.entries = entries;
    return response;
  }

  /** Synchronous mode: the messages to step now that the Ready is done. */
  takeSteps(): readonly Message[] {
    const { steps } = this;
    if (steps.length > 0) this.steps = [];
    return steps;
  }

  private isSoftStateChanged(): boolean {
    const { raft, previousSoftState } = this;
    return raft.lead !== previousSoftState.lead || raft.role !== previousSoftState.role;
  }

  private isHardStateChanged(): boolean {
    const { raft, previousHardState } = this;
    return (
      raft.term !== previousHardState.term ||
      raft.vote !== previousHardState.vote ||
      raft.log.committed !== previousHardState.commit
    );
  }
}
