/**
 * Log retention: how far a member with a durable state machine may compact its log.
 *
 * Every member keeps the last `catchUpEntries` and `catchUpBytes` for slightly lagging followers, because any member
 * may become the leader. A leader also keeps what a responsive follower still needs, and everything after a snapshot
 * that is being made or sent, so that its receiver can continue from it. Every member keeps what its archive lacks. Nothing
 * is kept for an unresponsive follower, and `laggardBytesMax` caps the total.
 *
 * On a volume that is short of space, `catchUpEntries` no longer applies. Only on a nearly full one does the log drop what a
 * follower or the archive needs. It always keeps `catchUpBytes`.
 */

import { type NodeId, ProgressState, type ProgressView, Role } from "@quorate/raft";
import type { Conditions } from "./conditions.ts";
import type { LoopContext } from "./context.ts";

const mebibyte = 1024 * 1024;
/** Room for the next segment, and for what log and state grow by until a compaction takes effect. */
const shortFreeBytes = 256 * mebibyte;
/** Room for the next segment and a commit of the state. */
const freeBytesMin = 96 * mebibyte;
/** A smaller gain is not worth the syncs of a light snapshot. */
const gainBytesMin = 8 * mebibyte;

/** The bounds of one member's log. */
export class LogRetention {
  private readonly loop: LoopContext;
  private readonly healthOf: Conditions["health"];

  constructor(loop: LoopContext, healthOf: Conditions["health"]) {
    this.loop = loop;
    this.healthOf = healthOf;
  }

  /**
   * The highest index up to which the log may be compacted, never beyond what is durable in the machine. `keptFrom` is
   * the index of a snapshot that is being taken or sent, or null.
   */
  cutIndex(keptFrom: number | null): number {
    const { limits, replica } = this.loop;
    const durable = replica.durablePlace?.index ?? 0;
    const freeBytes = this.freeBytes();
    const least = this.indexWithin(this.bytesMax(freeBytes));
    const wanted = Math.min(
      this.isShort(freeBytes) ? durable : durable - limits.catchUpEntries,
      this.indexWithin(limits.catchUpBytes),
      keptFrom ?? Number.POSITIVE_INFINITY,
      this.loop.keptAfterIndex,
    );
    // The usual case. The followers' needs are then irrelevant, and querying them would copy the core's whole status.
    if (wanted <= least) return Math.min(durable, least);
    return Math.min(durable, Math.max(least, Math.min(wanted, ...this.neededIndexes())));
  }

  /** Whether the entries after `index` are within the limit for lagging followers. */
  isWithinBound(index: number): boolean {
    return this.loop.log.bytesFrom(index + 1) <= this.bytesMax(this.freeBytes());
  }

  /** Whether the volume is short of space, and a compaction would help. */
  isUrgent(): boolean {
    if (!this.isShort(this.freeBytes())) return false;
    return this.logBytes - this.loop.log.bytesFrom(this.cutIndex(null) + 1) >= gainBytesMin;
  }

  /** A member that is down would need a snapshot, which takes more room than the log, so for it the volume may become nearly full. */
  private isShort(freeBytes: number): boolean {
    if (freeBytes >= shortFreeBytes) return false;
    const { id: self, replica } = this.loop;
    const isUp = (id: NodeId): boolean => id === self || this.healthOf(id) === "alive";
    return freeBytes < freeBytesMin || replica.roster.list().every(({ id }) => isUp(id));
  }

  private get logBytes(): number {
    const { log } = this.loop;
    return log.bytesFrom(log.storage.firstIndex());
  }

  /** The volume is not measured while the log has nothing to give up. */
  private freeBytes(): number {
    const { limits, log } = this.loop;
    if (this.logBytes < limits.catchUpBytes + gainBytesMin) return Number.POSITIVE_INFINITY;
    return log.freeBytes?.() ?? Number.POSITIVE_INFINITY;
  }

  private bytesMax(freeBytes: number): number {
    const { catchUpBytes, laggardBytesMax } = this.loop.limits;
    return Math.min(laggardBytesMax, Math.max(catchUpBytes, this.logBytes + freeBytes - freeBytesMin));
  }

  /** Whether a responsive follower is receiving, or has just received, the snapshot at `index`. */
  isAwaited(index: number): boolean {
    return this.answeringFollowers().some(
      ([, { state, pendingSnapshot, next }]) =>
        (state === ProgressState.snapshot && pendingSnapshot === index) ||
        (state === ProgressState.probe && next === index + 1),
    );
  }

  /** The lowest index after which the log has at most `bytesMax`. */
  private indexWithin(bytesMax: number): number {
    const { log } = this.loop;
    let low = log.storage.firstIndex() - 1;
    let high = log.storage.lastIndex();
    if (log.bytesFrom(low + 1) <= bytesMax) return low;
    while (low < high) {
      const middle = Math.floor((low + high) / 2);
      if (log.bytesFrom(middle + 1) <= bytesMax) high = middle;
      else low = middle + 1;
    }
    return low;
  }

  /** For each responsive follower, the last index that it no longer needs. */
  private neededIndexes(): number[] {
    return this.answeringFollowers().map(([, progress]) => {
      if (progress.state === ProgressState.snapshot)
        return Math.max(progress.match, progress.pendingSnapshot);
      if (progress.state === ProgressState.probe) return Math.max(progress.match, progress.next - 1);
      return progress.match;
    });
  }

  private answeringFollowers(): [NodeId, ProgressView][] {
    const { id, node } = this.loop;
    if (node.role !== Role.leader) return [];
    return [...node.status().progress].filter(([peer]) => peer !== id && this.healthOf(peer) !== "failed");
  }
}
