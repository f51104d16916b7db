/**
 * The log writer: one write is in flight, and everything that waits goes into the next (group commit).
 *
 * The core's storage messages are processed and acknowledged in order. A change of only the commit index gets no write
 * of its own and joins the next one, because a lost commit index is learned again from the leader. The exception is
 * the commit of a membership change: see `commit-gate.ts`.
 */

import type { Entry, HardState, Message, Snapshot } from "@quorate/raft";
import type { MemberLog } from "../member-log.ts";
import type { CommitGate } from "./commit-gate.ts";

const noMessages: readonly Message[] = [];
/**
 * After this long without a write, the log records that the last write is durable. Otherwise the next write proves
 * that.
 */
const restAfterMs = 250;
/** A disk that takes so many bytes in a millisecond (16 MB/s) is slow, not stalled: a long write gets the time that it needs. */
const slowBytesPerMs = 16_000;

/** The size, last index and duration of a completed log write. */
export type WriteReport = {
  readonly entries: number;
  /** The index of the last entry; 0 if there are none. */
  readonly lastIndex: number;
  readonly durationMs: number;
};

/** The writer's callbacks to the loop. */
export type WriterHandlers = {
  /** A write is durable, and these responses are now due, in order. Called outside an iteration. */
  onDurable(responses: readonly Message[], report: WriteReport): void;
  /** A snapshot of the leader: resolves when it is durable and the state machine has taken it. */
  onSnapshot(snapshot: Snapshot, hardState: HardState | null): Promise<void>;
  onFailure(error: unknown): void;
};

/** Persists the output of one member's core. */
export class LogWriter {
  private readonly log: MemberLog;
  private readonly gate: CommitGate;
  private readonly now: () => number;
  private readonly handlers: WriterHandlers;
  private queue: Message[] = [];
  private commitOnly: HardState | null = null;
  private readonly written: { term: number; vote: number };
  private startedAtMs: number | null = null;
  /** The extra time allowed for the write in flight. */
  private allowanceMs = 0;
  private idle: (() => void)[] = [];
  private isUnconfirmed = false;
  private endedAtMs = 0;

  constructor(log: MemberLog, gate: CommitGate, now: () => number, handlers: WriterHandlers) {
    this.log = log;
    this.gate = gate;
    this.now = now;
    this.handlers = handlers;
    const { hardState } = log.storage.initialState();
    this.written = { term: hardState.term, vote: hardState.vote };
  }

  /**
   * Since when the write in flight has been outstanding, after the allowance for a slow disk; null if there is none.
   * Installing a snapshot does not count, because its duration depends on the size of the state.
   */
  get busySinceMs(): number | null {
    if (this.startedAtMs === null || this.allowanceMs === Number.POSITIVE_INFINITY) return null;
    return this.startedAtMs + this.allowanceMs;
  }

  /** Takes a storage message of the core. */
  add(message: Message): void {
    this.gate.noteAppend(message);
    this.queue.push(message);
  }

  /**
   * Acknowledges the leading messages that need no write, and starts a write for the rest unless one is in flight.
   * Returns the responses that are due immediately.
   */
  kick(): readonly Message[] {
    if (this.startedAtMs !== null || this.queue.length === 0) return noMessages;
    let count = 0;
    for (const message of this.queue) {
      if (this.needsWrite(message)) break;
      this.noteCommit(message);
      count++;
    }
    const due = count === 0 ? noMessages : responsesOf(this.take(count));
    if (this.queue.length > 0) void this.work();
    return due;
  }

  /** Called now and then: some time after the last write the log notes that it is proven durable. */
  rest(nowMs: number): void {
    if (!this.isUnconfirmed || this.startedAtMs !== null || this.queue.length > 0) return;
    if (nowMs - this.endedAtMs < restAfterMs) return;
    this.isUnconfirmed = false;
    this.log.confirm().catch((error: unknown) => this.handlers.onFailure(error));
  }

  /**
   * Resolves when no write is in flight. Called after the last iteration; the messages that still wait were never
   * acknowledged.
   */
  async drained(): Promise<void> {
    if (this.startedAtMs === null) return;
    await new Promise<void>((resolve) => this.idle.push(resolve));
  }

  private needsWrite(message: Message): boolean {
    if (message.entries.length > 0 || message.snapshot !== null) return true;
    if (message.commit > this.gate.limit) return true;
    return (
      hasHardState(message) && (message.term !== this.written.term || message.vote !== this.written.vote)
    );
  }

  private noteCommit({ term, vote, commit }: Message): void {
    if (term !== 0 || vote !== 0 || commit !== 0) this.commitOnly = { term, vote, commit };
  }

  private async work(): Promise<void> {
    let startedAtMs = this.now();
    this.startedAtMs = startedAtMs;
    try {
      const batch = this.takeBatch();
      const entries = mergeEntries(batch);
      this.allowanceMs = bytesOf(entries) / slowBytesPerMs;
      const hardState = this.mergeHardState(batch);
      const last = batch[batch.length - 1];
      if (last !== undefined && last.snapshot !== null) {
        // Entries after the snapshot, and their commit index, may have arrived in the same iteration.
        const { index } = last.snapshot.metadata;
        const early = hardState === null ? null : { ...hardState, commit: Math.min(hardState.commit, index) };
        this.allowanceMs = Number.POSITIVE_INFINITY;
        await this.handlers.onSnapshot(last.snapshot, early);
        startedAtMs = this.now();
        if (entries.length > 0) await this.log.append({ hardState, entries });
      } else {
        await this.log.append({ hardState, entries, mustSync: true });
      }
      if (hardState !== null) this.gate.noteStored(hardState.commit);
      this.startedAtMs = null;
      this.isUnconfirmed = true;
      this.endedAtMs = this.now();
      const lastIndex = entries.at(-1)?.index ?? 0;
      const report = { entries: entries.length, lastIndex, durationMs: this.endedAtMs - startedAtMs };
      this.handlers.onDurable(responsesOf(batch), report);
    } catch (error) {
      this.startedAtMs = null;
      this.queue = [];
      this.handlers.onFailure(error);
    }
    if (this.startedAtMs !== null) return;
    // A caller of `drained` has stopped the iterations that would start the next write, so the waiting messages are
    // never written.
    if (this.idle.length > 0) for (const resolve of this.idle.splice(0)) resolve();
  }

  /** Takes all waiting messages. A snapshot gets a write of its own, because it replaces what precedes it. */
  private takeBatch(): readonly Message[] {
    let count = 0;
    for (const { snapshot } of this.queue) {
      if (snapshot !== null) break;
      count++;
    }
    return this.take(Math.max(1, count));
  }

  private take(count: number): readonly Message[] {
    const { queue } = this;
    if (count < queue.length) return queue.splice(0, count);
    this.queue = [];
    return queue;
  }

  private mergeHardState(batch: readonly Message[]): HardState | null {
    let hardState = this.commitOnly;
    for (const message of batch) {
      if (hasHardState(message))
        hardState = { term: message.term, vote: message.vote, commit: message.commit };
    }
    this.commitOnly = null;
    if (hardState !== null) {
      this.written.term = hardState.term;
      this.written.vote = hardState.vote;
    }
    return hardState;
  }
}

/** The responses of some messages, in order. */
function responsesOf(messages: readonly Message[]): readonly Message[] {
  if (messages.length === 1) return (messages[0] as Message).responses;
  const responses: Message[] = [];
  for (const message of messages) for (const response of message.responses) responses.push(response);
  return responses;
}

function bytesOf(entries: readonly Entry[]): number {
  let bytes = 0;
  for (const { data } of entries) bytes += data.length;
  return bytes;
}

function hasHardState({ term, vote, commit }: Message): boolean {
  return term !== 0 || vote !== 0 || commit !== 0;
}

/** Later entries replace earlier ones from their first index on, as they would on disk. */
function mergeEntries(batch: readonly Message[]): readonly Entry[] {
  if (batch.length === 1) return (batch[0] as Message).entries;
  const merged: Entry[] = [];
  for (const { entries } of batch) {
    const first = entries[0];
    if (first === undefined) continue;
    while (merged.length > 0 && (merged[merged.length - 1] as Entry).index >= first.index) merged.pop();
    for (const entry of entries) merged.push(entry);
  }
  return merged;
}
