/**
 * Decides when the shards that leave this process begin to drain.
 *
 * A key pauses from its drain until its successor's claim. So shards leave in small batches, and each batch waits until the successors have
 * claimed the last: a shard that waits here is still served, and one that waits for a busy successor is not.
 */

import type { HeldShard } from "./held-shard.ts";
import type { Host } from "./host.ts";

/** What the next batch depends on. */
export type DrainState = {
  readonly isClosing: boolean;
  /** Whether another process can take shards. */
  readonly hasSuccessor: boolean;
  /** Whether the store has yet to release shards that have ended. */
  readonly isReleasing: boolean;
};

const batchSizeMin = 16;
/** A close with many shards has larger batches. */
const closingBatchesMax = 24;
/** How long a batch waits for slow work or a slow successor. */
const batchMs = 200;
/** A close must not wait long for those or for the store, so it drains all that is left after this time. */
const closingMs = 2_000;
/** How long a release waits for the rest of its batch, which would otherwise wait for a transaction of its own. */
const gatherMs = 5;

/** The shards that wait for their drain, and those that are on their way. */
export class DrainBatches {
  /** In the order in which they drain. */
  readonly waiting = new Set<HeldShard>();
  private readonly host: Host;
  private readonly onDue: () => void;
  private readonly draining = new Set<HeldShard>();
  /** The shards of the latest batch that have not moved yet. */
  private batch: HeldShard[] = [];
  private closing: { readonly endMs: number; readonly batchSize: number } | null = null;
  private cancelBatch: (() => void) | null = null;
  private cancelGather: (() => void) | null = null;

  /** `onDue` is called when a wait has ended. */
  constructor(host: Host, onDue: () => void) {
    this.host = host;
    this.onDue = onDue;
  }

  /** Whether releases should wait for shards that are about to end. */
  get isGathering(): boolean {
    return this.cancelGather !== null;
  }

  /** Begins the next batch if it is due. */
  advance({ isClosing, hasSuccessor, isReleasing }: DrainState): void {
    const { waiting, draining } = this;
    const { clock } = this.host.coordinator;
    this.batch = this.batch.filter((shard) => this.isMoving(shard, hasSuccessor));
    if (this.batch.length > 0 && waiting.size > 0 && (hasSuccessor || !isClosing)) return;
    this.cancelBatch?.();
    this.cancelBatch = null;
    this.batch = [];
    if (waiting.size === 0 || (isReleasing && !isClosing)) return;
    const size = isClosing ? this.closingBatchSize(hasSuccessor) : batchSizeMin - draining.size;
    for (const shard of waiting) {
      if (this.batch.length >= size) break;
      this.batch.push(shard);
      waiting.delete(shard);
      draining.add(shard);
    }
    if (this.batch.length > 0 && waiting.size > 0)
      this.cancelBatch = clock.setTimer(() => {
        this.batch = [];
        this.onDue();
      }, batchMs);
    for (const shard of this.batch) shard.drain();
  }

  /** Call it when a shard has ended, or its drain is blocked. */
  forget(shard: HeldShard): void {
    this.waiting.delete(shard);
    if (!this.draining.delete(shard)) return;
    if (this.draining.size === 0) {
      this.cancelGather?.();
      this.cancelGather = null;
    } else
      this.cancelGather ??= this.host.coordinator.clock.setTimer(() => {
        this.cancelGather = null;
        this.onDue();
      }, gatherMs);
  }

  private closingBatchSize(hasSuccessor: boolean): number {
    const nowMs = this.host.coordinator.clock.now();
    const { size } = this.waiting;
    const { endMs, batchSize } = (this.closing ??= {
      endMs: nowMs + closingMs,
      batchSize: Math.max(batchSizeMin, Math.ceil(size / closingBatchesMax)),
    });
    return hasSuccessor && nowMs < endMs ? batchSize : size;
  }

  private isMoving({ id, token }: HeldShard, hasSuccessor: boolean): boolean {
    const { view } = this.host;
    const stored = view.holds.get(id);
    if (stored !== undefined) return stored.token === token;
    return hasSuccessor && !view.isUnlisted(id.slice(id.indexOf("/") + 1));
  }
}
