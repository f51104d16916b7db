/**
 * Linearizable reads: one ReadIndex request (thesis §6.4) serves all reads that arrived before it was sent. Reads that
 * may rely on the leader's lease use separate requests from those that may not. So do confirmations of leadership, which wait neither
 * for apply nor for other reads, and have their own limit.
 *
 * A request without a response may be lost or merely slow, so it is repeated and also stays open. The first response
 * serves the reads.
 */

import { definiteError, type MemberError } from "@quorate/foundation/member-error";
import { none } from "@quorate/raft";
import { tickMs } from "../timing.ts";
import type { LoopContext } from "./context.ts";
import { toMemberError } from "./core.ts";
import type { PendingRead } from "./waiters.ts";

/** How a read is confirmed. `round` is like `safe`, but runs without waiting for its index to be applied. */
export type ReadMode = "safe" | "lease" | "round";
const modes: readonly ReadMode[] = ["round", "safe", "lease"];

/** How long reads run before yielding to heartbeats and sockets. */
const sliceMs = 10;
/** Most reads take less time than reading the clock does. */
const readsPerClockCheck = 8;
/** New reads wait this long for the response to an earlier request, so that under load more of them share a round of heartbeats. */
const gatherMs = 5;

type Batch = {
  readonly requestId: number;
  readonly mode: ReadMode;
  readonly term: number;
  askedAtMs: number;
  reads: PendingRead[];
  /** The index that must be applied; 0 until the leader has responded. */
  index: number;
};

/** The reads that wait at one member. */
export class Reads {
  private readonly loop: LoopContext;
  /** Reads for which no request has been sent yet. */
  private readonly waiting: Record<ReadMode, PendingRead[]> = { safe: [], lease: [], round: [] };
  private batches: Batch[] = [];
  /** Whether a request must be repeated, even if no other read is waiting. */
  private readonly isRepeatDue: Record<ReadMode, boolean> = { safe: false, lease: false, round: false };
  private requests = 0;
  private isWakeDue = false;

  constructor(loop: LoopContext) {
    this.loop = loop;
  }

  /** Whether any read waits. */
  get hasPending(): boolean {
    const { safe, lease, round } = this.waiting;
    return this.batches.length + safe.length + lease.length + round.length > 0;
  }

  private get size(): number {
    return this.count(false) + this.count(true);
  }

  /** The number of confirmations of leadership, or of the other reads. */
  private count(isRound: boolean): number {
    const { safe, lease, round } = this.waiting;
    let count = isRound ? round.length : safe.length + lease.length;
    for (const { mode, reads } of this.batches) if ((mode === "round") === isRound) count += reads.length;
    return count;
  }

  /** Adds a read. @throws MemberError `too-many-requests` at the bound. */
  add(read: PendingRead, mode: ReadMode): void {
    const count = this.count(mode === "round");
    const { leaseReads, limits } = this.loop;
    if (count >= limits.readsMax) {
      throw definiteError(
        "too-many-requests",
        `${count} reads are already pending, and the limit is ${limits.readsMax}; try again later`,
      );
    }
    this.waiting[mode === "lease" && !leaseReads ? "safe" : mode].push(read);
  }

  /** Sends the leader one request per mode for the waiting reads. */
  ask(nowMs: number): void {
    const { node } = this.loop;
    for (const mode of modes) {
      const reads = this.waiting[mode];
      if ((reads.length === 0 && !this.isRepeatDue[mode]) || node.lead === none) continue;
      if (mode === "safe" && this.waitsForRound(nowMs)) continue;
      this.waiting[mode] = [];
      this.isRepeatDue[mode] = false;
      const batch = {
        // The request ID outlives the batch, so it must encode the mode.
        requestId: modes.length * ++this.requests + modes.indexOf(mode),
        mode,
        term: node.term,
        askedAtMs: nowMs,
        reads,
        index: 0,
      };
      this.batches.push(batch);
      this.loop.rest.noteRead();
      const outcome = node.readIndex(batch.requestId, mode === "round" ? "safe" : mode);
      this.loop.check(outcome);
      if (!outcome.ok) this.refuse(batch, toMemberError(outcome));
    }
  }

  private waitsForRound(nowMs: number): boolean {
    const last = this.batches.at(-1);
    if (last?.mode !== "safe" || last.index !== 0 || this.isRepeatDue.safe) return false;
    const leftMs = last.askedAtMs + gatherMs - nowMs;
    if (leftMs <= 0) return false;
    if (!this.isWakeDue)
      this.loop.clock.setTimer(() => {
        this.isWakeDue = false;
        if (this.waiting.safe.length > 0) this.loop.wake();
      }, leftMs);
    this.isWakeDue = true;
    return true;
  }

  private refuse(batch: Batch, error: MemberError): void {
    this.noteFailed(batch.reads.length, error.code);
    for (const read of batch.reads) read.reject(error);
    batch.reads = [];
    this.dropEmpty();
  }

  /**
   * Handles the leader's response. It also confirms all earlier requests of its mode, whose reads began before it was
   * sent.
   */
  confirm(requestId: number, index: number): void {
    const mode = modes[requestId % modes.length];
    for (const batch of this.batches)
      if (batch.index === 0 && batch.mode === mode && batch.requestId <= requestId) batch.index = index;
    if (this.waiting.safe.length > 0) this.loop.wake();
  }

  /** Runs the reads whose index is applied, for a slice of time. The rest run in the next iteration, on a state that is no older. */
  release(applied: number): void {
    const { clock } = this.loop;
    let count = 0;
    let endMs = 0;
    for (const batch of this.batches) {
      if (batch.mode !== "round" || batch.index === 0) continue;
      for (const read of batch.reads.splice(0)) read.run();
      this.dropEmpty();
    }
    for (const batch of this.batches) {
      if (batch.index === 0 || batch.index > applied) continue;
      const { reads } = batch;
      batch.reads = [];
      for (let at = 0; at < reads.length; at++) {
        (reads[at] as PendingRead).run();
        if (++count % readsPerClockCheck !== 0) continue;
        if (count === readsPerClockCheck) endMs = clock.now() + sliceMs;
        else if (clock.now() >= endMs) {
          batch.reads = reads.slice(at + 1);
          this.dropEmpty();
          this.loop.wake();
          return;
        }
      }
    }
    if (count > 0) this.dropEmpty();
  }

  /** Requeues, at the front, the reads that were requested in another term. */
  retryForNewTerm(term: number): void {
    let isDropping = false;
    for (const batch of this.batches) {
      if (batch.index !== 0 || batch.term === term) continue;
      this.waiting[batch.mode] = batch.reads.concat(this.waiting[batch.mode]);
      batch.reads = [];
      isDropping = true;
    }
    if (isDropping) this.dropEmpty();
  }

  /**
   * Rejects overdue reads and repeats requests without a response. `longWorkMs` is the time spent on long commands
   * since the last call.
   */
  poll(nowMs: number, longWorkMs: number): void {
    if (this.batches.length === 0 && this.size === 0) return;
    let overdue = 0;
    const isAlive = (read: PendingRead): boolean => {
      if (read.isPatient) read.deadlineMs += longWorkMs;
      if (read.deadlineMs > nowMs) return true;
      overdue++;
      read.reject(
        definiteError("timeout", "no quorum confirmed the read in time; try again, or use a stale read"),
      );
      return false;
    };
    for (const mode of modes) this.waiting[mode] = this.waiting[mode].filter(isAlive);
    for (const batch of this.batches) batch.reads = batch.reads.filter(isAlive);
    this.noteFailed(overdue, "timeout");
    this.dropEmpty();
    const { node, timing } = this.loop;
    const afterMs = timing.electionTicks * tickMs;
    this.retryForNewTerm(node.term);
    for (const batch of this.batches) {
      const waitedMs = nowMs - batch.askedAtMs;
      if (batch.index !== 0 || waitedMs < afterMs) continue;
      this.loop.emit({ kind: "read-index-slow", reads: batch.reads.length, afterMs: waitedMs });
      batch.askedAtMs = nowMs;
      this.isRepeatDue[batch.mode] = true;
    }
  }

  private noteFailed(reads: number, cause: string): void {
    if (reads > 0) this.loop.emit({ kind: "read-index-failed", reads, cause });
  }

  /** Rejects all reads. */
  rejectAll(makeError: () => MemberError): void {
    this.noteFailed(this.size, makeError().code);
    for (const mode of modes) {
      for (const read of this.waiting[mode].splice(0)) read.reject(makeError());
    }
    for (const batch of this.batches) for (const read of batch.reads) read.reject(makeError());
    this.batches = [];
  }

  private dropEmpty(): void {
    // There is nearly always one batch.
    if (this.batches.length === 1 && this.batches[0]?.reads.length === 0) this.batches = [];
    else this.batches = this.batches.filter((batch) => batch.reads.length > 0);
  }
}
