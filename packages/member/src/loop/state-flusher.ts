/**
 * Decides when a durable state machine commits, and when applying must wait for it.
 *
 * A commit starts once per interval if anything was applied, or as soon as enough is buffered, one at a time. A large
 * backlog that builds up during a commit is split into several. An in-memory machine needs none of this.
 */

import type { DurableState } from "@quorate/foundation/state-machine";
import { nextIteration } from "../clock.ts";
import type { LoopContext } from "./context.ts";

/** Schedules the commits of one state machine. */
export class StateFlusher {
  private readonly loop: LoopContext;
  private readonly durable: DurableState | null;
  private readonly shouldWait: () => boolean;
  private begunAtMs: number | null = null;
  private begunAtIndex: number;
  private nextDueMs = 0;
  private hasFailed = false;
  private isAwaited = false;
  private hasTimer = false;
  private wantedIndex = 0;
  private committing: Promise<void> | null = null;
  private waiting: (() => void)[] = [];

  /** While `shouldWait` is true, only a full buffer or a stop begins a commit. The log keeps the entries meanwhile. */
  constructor(loop: LoopContext, shouldWait: () => boolean) {
    const { replica } = loop;
    this.shouldWait = shouldWait;
    this.loop = loop;
    this.durable = replica.durable;
    this.begunAtIndex = replica.applied;
    replica.onFlushEnded = (error) => this.flushEnded(error);
  }

  /**
   * Whether more may be applied now. If not, the engine is woken when the commit in flight has made room. Without this,
   * memory would grow without limit if the machine's disk were slower than the log's.
   */
  hasRoom(): boolean {
    const { durable } = this;
    if (durable === null || durable.bufferedBytes <= this.loop.limits.bufferedBytesMax) return true;
    this.flush();
    this.isAwaited = durable.isFlushing;
    return !this.isAwaited;
  }

  /** Whether the machine's background work takes the place of the next slice. If so, the engine is woken later. */
  isThrottled(nowMs: number): boolean {
    const delayMs = this.durable?.throttle?.(nowMs) ?? null;
    if (delayMs === null) return false;
    if (delayMs === 0) {
      this.afterApply();
      this.loop.wake();
    } else if (!this.hasTimer) {
      this.hasTimer = true;
      this.loop.clock.setTimer(() => {
        this.hasTimer = false;
        this.loop.wake();
      }, delayMs);
    }
    return true;
  }

  /** Starts a commit if enough was applied since the last one, and returns whether it did. */
  afterApply(): boolean {
    const { durable } = this;
    if (durable === null || !this.mayFlush) return false;
    const { limits, replica } = this.loop;
    const entries = replica.applied - this.begunAtIndex;
    const isDue = entries >= limits.flushEntries || durable.bufferedBytes >= limits.flushBytes;
    if (durable.isCommitFull !== true && (!isDue || this.shouldWait())) return false;
    this.flush();
    return true;
  }

  /** The periodic check, ten times a second. */
  poll(nowMs: number): void {
    const { durable } = this;
    if (durable === null || durable.isFlushing || nowMs < this.nextDueMs) return;
    const hasChanges = durable.pendingRecords > 0 || this.loop.replica.applied > durable.durableIndex;
    if (hasChanges && !this.shouldWait()) this.flush();
  }

  /** Resolves when no commit is in flight. */
  async quiet(): Promise<void> {
    while (this.durable?.isFlushing === true && !this.hasFailed) {
      await new Promise<void>((resolve) => this.waiting.push(resolve));
    }
  }

  /** Resolves when everything applied is durable, so that a restart has nothing to replay. */
  async settle(): Promise<void> {
    const { durable } = this;
    if (durable === null) return;
    for (;;) {
      await this.quiet();
      if (this.hasFailed || this.loop.replica.applied <= durable.durableIndex || !this.mayFlush) return;
      this.flush();
    }
  }

  /** Resolves when all that is applied now is durable, or the member has ended. */
  commit(): Promise<void> {
    this.wantedIndex = this.loop.replica.applied;
    this.committing ??= this.commitWanted().finally(() => (this.committing = null));
    return this.committing;
  }

  private async commitWanted(): Promise<void> {
    const { durable, loop } = this;
    // The caller may be inside an iteration.
    await nextIteration(loop.clock);
    while (durable !== null && durable.durableIndex < this.wantedIndex && loop.isRunning && !this.hasFailed) {
      if (!this.shouldWait()) this.flush();
      // While an entry is applied in parts, or a snapshot is restored, no commit begins.
      if (!durable.isFlushing) return;
      await new Promise<void>((resolve) => this.waiting.push(resolve));
    }
  }

  private get mayFlush(): boolean {
    const { durable, loop } = this;
    return (
      (durable?.isFlushing === false || durable?.isCommitFull === true) &&
      loop.replica.mayBeStored(loop.node.lastIndex)
    );
  }

  private flush(): void {
    const { durable } = this;
    if (durable === null || !this.mayFlush || this.hasFailed) return;
    if (!durable.isFlushing) this.begunAtMs = this.loop.clock.now();
    this.begunAtIndex = this.loop.replica.applied;
    this.nextDueMs = this.loop.clock.now() + (this.loop.limits.flushIntervalMs ?? 0);
    try {
      durable.flush();
    } catch (error) {
      this.fail(error);
    }
  }

  /** The commit may have been started by another user of the same machine. */
  private flushEnded(error: Error | null): void {
    const { loop } = this;
    if (error !== null) {
      this.fail(error);
      return;
    }
    const nowMs = loop.clock.now();
    const durationMs = nowMs - (this.begunAtMs ?? nowMs);
    this.begunAtMs = this.durable?.isFlushing === true ? nowMs : null;
    loop.emit({ kind: "state-flushed", index: this.durable?.durableIndex ?? 0, durationMs });
    for (const resolve of this.waiting.splice(0)) resolve();
    if (!this.isAwaited) return;
    this.isAwaited = false;
    loop.wake();
  }

  /** The disk's contents are now unknown, but every acknowledged write is in the log. */
  private fail(error: unknown): void {
    if (this.hasFailed) return;
    this.hasFailed = true;
    for (const resolve of this.waiting.splice(0)) resolve();
    this.loop.fail("the state could not be written to disk", error);
  }
}
