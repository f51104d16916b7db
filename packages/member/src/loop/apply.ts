/**
 * Applies committed entries to the replica in order, a slice at a time. Membership changes take effect here, and
 * callers get their results.
 *
 * Five things can delay entries: the event-loop iteration has used its time (heartbeats and votes must not wait, so a
 * single slow command is applied in parts); the machine's disk is behind and its buffer is full; its compaction is behind; the commit of a
 * membership change is not on disk yet; or the leader's snapshot is about to replace the state. The core limits the
 * entries that are not yet reported as applied, so the queue is bounded by `messageBytesMax`.
 */

import {
  asV2,
  type ConfState,
  decodeConfChange,
  decodeConfChangeV2,
  type Entry,
  EntryType,
  type Message,
} from "@quorate/raft";
import { decodeChangeContext } from "../replica/roster.ts";
import type { CommitGate } from "./commit-gate.ts";
import type { Conditions } from "./conditions.ts";
import type { LoopContext } from "./context.ts";
import type { PeerLinks } from "./peer-links.ts";
import type { Proposals } from "./proposals.ts";
import type { StateFlusher } from "./state-flusher.ts";

/** The number of entries applied between two clock reads. */
const sliceEntries = 256;
/**
 * No further slice is applied after an iteration has lasted this long, a fraction of the heartbeat interval. The first
 * slice is always applied.
 */
const turnBudgetMs = 20;
/** A longer gap between two parts of a command is caused by a stalled disk or process, not by work. */
const partMsMax = 1000;

/** The callbacks that receive results and control backpressure. */
export type ApplierDeps = {
  readonly flusher: Pick<StateFlusher, "hasRoom" | "isThrottled" | "afterApply">;
  readonly gate: Pick<CommitGate, "limit">;
  readonly proposals: Pick<Proposals, "settle">;
  readonly conditions: Pick<Conditions, "noteMembership">;
  readonly links: Pick<PeerLinks, "follow">;
};

/** Applies one member's committed entries. */
export class Applier {
  private readonly loop: LoopContext;
  private readonly around: ApplierDeps;
  private messages: Message[] = [];
  /** Entries of the first message that are applied. */
  private done = 0;
  private isHeld = false;
  private turnEndMs = 0;
  private isFirstSlice = true;
  /** When the last part of the command was applied that is not done yet. */
  private partAtMs: number | null = null;
  private longWorkMs = 0;
  /** When the last iteration stopped in the middle of a slice. */
  private pausedAtMs: number | null = null;

  constructor(loop: LoopContext, around: ApplierDeps) {
    this.loop = loop;
    this.around = around;
  }

  /** Takes an apply message of the core. */
  add(message: Message): void {
    this.messages.push(message);
  }

  /**
   * Starts an iteration that began at `nowMs`. Its other work counts against the time budget. Every write waits for an
   * unfinished command, so that gets as much time as the rest of the event loop has had since its last part.
   */
  beginTurn(nowMs: number): void {
    const { pausedAtMs } = this;
    const budgetMs = pausedAtMs === null ? turnBudgetMs : Math.min(turnBudgetMs, nowMs - pausedAtMs);
    this.turnEndMs = nowMs + budgetMs;
    this.pausedAtMs = null;
    this.isFirstSlice = true;
  }

  /** Whether entries wait to be applied. */
  get hasWork(): boolean {
    return this.messages.length > 0;
  }

  /** Applies as much as is allowed now and reports it to the core. Returns whether anything was applied. */
  run(): boolean {
    const { loop } = this;
    const { flusher, gate } = this.around;
    let hasApplied = false;
    for (let first = this.messages[0]; first !== undefined && !this.isHeld; first = this.messages[0]) {
      const nowMs = loop.clock.now();
      if (nowMs >= this.turnEndMs && !this.isFirstSlice) {
        loop.wake();
        return hasApplied;
      }
      if (!flusher.hasRoom()) return hasApplied;
      const { entries } = first;
      const allowed = gate.limit - (entries[0]?.index ?? 0) + 1;
      if (allowed <= this.done) return hasApplied;
      this.isFirstSlice = false;
      if (flusher.isThrottled(nowMs)) {
        this.turnEndMs = nowMs;
        return hasApplied;
      }
      const end = Math.min(this.done + sliceEntries, entries.length, allowed);
      const isWhole = this.done === 0 && end === entries.length;
      const done = this.apply(isWhole ? entries : entries.slice(this.done, end));
      this.done += done;
      this.noteWork(done === 0, nowMs);
      hasApplied ||= done > 0;
      // To hand a commit to the disk takes as long as a slice.
      if (flusher.afterApply()) this.turnEndMs = nowMs;
      this.pausedAtMs = this.done < end ? loop.clock.now() : null;
      // A clock that stands still would never end the iteration.
      if (this.pausedAtMs === nowMs) this.turnEndMs = nowMs;
      if (this.done < entries.length) continue;
      // There is nearly always one message, and V8's shift is slow on an almost empty array.
      if (this.messages.length === 1) this.messages = [];
      else this.messages.shift();
      this.done = 0;
      for (const response of first.responses) loop.check(loop.node.step(response));
    }
    return hasApplied;
  }

  /** The milliseconds spent since the last call on commands that are applied in parts. */
  takeLongWorkMs(): number {
    const { longWorkMs } = this;
    this.longWorkMs = 0;
    return longWorkMs;
  }

  private noteWork(isPart: boolean, nowMs: number): void {
    if (this.partAtMs !== null) this.longWorkMs += Math.min(nowMs - this.partAtMs, partMsMax);
    this.partAtMs = isPart ? nowMs : null;
  }

  /**
   * Stops applying, because the leader's snapshot is about to be installed. Its configuration is already in effect in
   * the core, and an older membership change must not be applied on top of it.
   */
  hold(): void {
    this.isHeld = true;
  }

  /** Drops the waiting entries, which the snapshot has replaced. Returns the messages for the core. */
  release(): readonly Message[] {
    this.isHeld = false;
    this.done = 0;
    this.partAtMs = null;
    return this.messages.splice(0).flatMap(({ responses }) => responses);
  }

  /** Applies entries in order, as many as the machine handles in one iteration. Returns their number. */
  private apply(entries: readonly Entry[]): number {
    let start = 0;
    for (let position = 0; position < entries.length; position++) {
      const entry = entries[position] as Entry;
      if (entry.type === EntryType.normal) continue;
      start += this.applyNormal(entries.slice(start, position));
      if (start < position) return start;
      this.applyChange(entry);
      start = position + 1;
    }
    return start + this.applyNormal(start === 0 ? entries : entries.slice(start));
  }

  private applyNormal(entries: readonly Entry[]): number {
    if (entries.length === 0) return 0;
    const done = this.loop.replica.applySome(entries);
    for (const applied of done) this.around.proposals.settle(applied);
    return done.length;
  }

  private applyChange(entry: Entry): void {
    const { id, node, replica } = this.loop;
    const { conditions, links, proposals } = this.around;
    replica.apply([entry]);
    const change = asV2(
      entry.type === EntryType.confChange ? decodeConfChange(entry.data) : decodeConfChangeV2(entry.data),
    );
    const context = decodeChangeContext(change.context);
    const config = node.applyConfChange(change);
    replica.noteChange(config, context);
    this.loop.emit({ kind: "membership", step: "in-force", message: describeConfig(config) });
    conditions.noteMembership(replica.roster.get(id) !== undefined);
    links.follow();
    const { index, term } = entry;
    proposals.settle({ index, term, origin: context?.origin ?? null, result: config, error: null });
  }
}

function describeConfig({ voters, votersOutgoing, learners }: ConfState): string {
  const outgoing = votersOutgoing.length === 0 ? "" : `, leaving ${votersOutgoing.join(" ")}`;
  return `voters ${voters.join(" ")}${outgoing}${learners.length === 0 ? "" : `, learners ${learners.join(" ")}`}`;
}
