/**
 * When the leader records the remaining time of leases that nobody renews, such as those of expiring keys and of owners' locks.
 *
 * The leader goes through them in rounds, one log entry at a time. A lease's checkpoint is therefore at most 7 s old, and 2 s older for
 * every 1,000 such leases. Without such leases there is no timer and no entry.
 */

import type { Clock } from "@quorate/foundation";

/** The most leases in one log entry. */
export const checkpointLeasesMax = 1000;
/** Also the wait for a first renewal. Holds with the default TTLs are renewed sooner, and so never need a log entry for that. */
const roundMs = 6000;
const entryGapMs = 1000;
const goldenRatio = (1 + Math.sqrt(5)) / 2;

/** Proposes the checkpoints of leases, and resolves when that has ended in any way. */
type Write = (ids: readonly bigint[]) => Promise<void>;

/** The schedule of one leader's term. */
export class CheckpointSchedule {
  private readonly clock: Clock;
  private readonly write: Write;
  /** Where rounds start, in [0, 1). It differs between terms, so that terms shorter than a round still reach every lease. */
  private readonly phase: number;
  /** The leases that were not renewed in this term, each with the time of its first checkpoint. Those times only rise. */
  private readonly unrenewed = new Map<bigint, number>();
  /** The batches that are left of this round. */
  private batches: BigInt64Array[] = [];
  private nextRoundMs = 0;
  /** Null if neither a timer nor a write is pending. */
  private cancelTimer: (() => void) | null = null;

  constructor(clock: Clock, term: number, write: Write) {
    this.clock = clock;
    this.write = write;
    this.phase = (term * goldenRatio) % 1;
  }

  /** A lease was granted, or inherited from an earlier leader. */
  add(id: bigint): void {
    this.unrenewed.set(id, this.clock.now() + roundMs);
    if (this.cancelTimer === null) this.arm(roundMs);
  }

  /** A lease was renewed or removed. */
  delete(id: bigint): void {
    this.unrenewed.delete(id);
  }

  stop(): void {
    this.unrenewed.clear();
    this.cancelTimer?.();
  }

  private arm(delayMs: number): void {
    this.cancelTimer = this.clock.setTimer(() => void this.writeNext(), delayMs);
  }

  private async writeNext(): Promise<void> {
    const nowMs = this.clock.now();
    if (this.batches.length === 0) this.beginRound(nowMs);
    const ids = [...(this.batches.shift() ?? [])].filter((id) => this.unrenewed.has(id));
    if (ids.length > 0) await this.write(ids);
    if (this.unrenewed.size === 0) {
      this.batches = [];
      this.cancelTimer = null;
      return;
    }
    const nextMs = Math.max(nowMs + entryGapMs, this.batches.length > 0 ? 0 : this.nextRoundMs);
    this.arm(Math.max(0, nextMs - this.clock.now()));
  }

  private beginRound(nowMs: number): void {
    const due: bigint[] = [];
    this.nextRoundMs = nowMs + roundMs;
    for (const [id, firstMs] of this.unrenewed) {
      if (firstMs > nowMs) {
        this.nextRoundMs = firstMs;
        break;
      }
      due.push(id);
    }
    // Leases are stored by ID, so a batch of neighbours changes few pages.
    const ids = new BigInt64Array(due).sort();
    const count = Math.ceil(ids.length / checkpointLeasesMax);
    this.batches = Array.from({ length: count }, (_, at) => {
      const from = ((at + Math.floor(this.phase * count)) % count) * checkpointLeasesMax;
      return ids.subarray(from, from + checkpointLeasesMax);
    });
  }
}
