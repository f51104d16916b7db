/**
 * Log retention: how far a member with a durable state machine may compact its log.
 *
 * Every member keeps the last `catchUpEntries` and `catchUpBytes` for slightly lagging followers, because any member
 * may become the leader. A leader also keeps what a responsive follower still needs, and everything after a snapshot
 * that is being made or sent, so that its receiver can continue from it. Every member keeps what its archive lacks. Nothing
 * is kept for an unresponsive follower, and `laggardBytesMax` caps the total.
 *
 * On a small volume, these amounts are shares of the *space*, which is the log and the free room beyond the reserve. Only what a
 * responsive follower needs, up to `catchUpBytes`, is kept even then: it may have no room for a snapshot, so the writes wait for it.
 */

import { type NodeId, ProgressState, type ProgressView, Role } from "@quorate/raft";
import type { Conditions } from "./conditions.ts";
import type { LoopContext } from "./context.ts";

/** The shares of the space that the log keeps in case somebody needs them, and for a member that is known to need them. */
const catchUpShare = 1 / 4;
const laggardShare = 3 / 4;

/** What is known of the followers. */
export type Followers = {
  readonly healthOf: Conditions["health"];
  /** Whether one takes no entries, because its volume is full. */
  waitsForRoom(peer: NodeId): boolean;
};

/** The bounds of one member's log. */
export class LogRetention {
  private readonly loop: LoopContext;
  private readonly followers: Followers;
  private readonly preparedIndex: () => number | null;

  /** `preparedIndex`: of a snapshot that a follower is about to be offered. */
  constructor(loop: LoopContext, followers: Followers, preparedIndex: () => number | null = () => null) {
    this.preparedIndex = preparedIndex;
    this.loop = loop;
    this.followers = followers;
  }

  /**
   * The highest index up to which the log may be compacted, never beyond what is durable in the machine. `keptFrom` is
   * the index of a snapshot that is being taken or sent, or null. With `keepsNothing`, the space counts as none.
   */
  cutIndex(keptFrom: number | null, keepsNothing = false): number {
    const { limits, replica } = this.loop;
    const durable = replica.durablePlace?.index ?? 0;
    const spaceBytes = keepsNothing ? 0 : this.spaceBytes();
    const least = this.leastIndex(spaceBytes);
    const catchUp = Math.min(durable - limits.catchUpEntries, this.indexWithin(limits.catchUpBytes));
    const wanted = Math.min(
      this.areAllUp ? Math.max(catchUp, this.indexWithin(this.unneededBytesMax(spaceBytes))) : catchUp,
      keptFrom ?? Number.POSITIVE_INFINITY,
      this.loop.keptAfterIndex,
    );
    // The usual case. The followers' needs are then irrelevant, and querying them would copy the core's whole status.
    if (wanted <= least) return Math.min(durable, least);
    return Math.min(durable, Math.max(least, Math.min(wanted, ...this.neededIndexes())));
  }

  /** Whether the entries after `index` are within the limit for lagging followers. */
  isWithinBound(index: number): boolean {
    return index >= this.leastIndex(this.spaceBytes());
  }

  /** Whether the log takes more than its share of the volume, and a compaction would remove a file. */
  isUrgent(): boolean {
    if (this.logBytes <= this.unneededBytesMax(this.spaceBytes())) return false;
    return this.loop.log.removableBytes(this.cutIndex(null)) > 0;
  }

  /** The most that is kept in case somebody needs it. */
  private unneededBytesMax(spaceBytes: number): number {
    return Math.min(catchUpShare * spaceBytes, this.loop.limits.unneededLogBytesMax ?? Infinity);
  }

  /** The index up to which the log is compacted, whoever needs it. */
  private leastIndex(spaceBytes: number): number {
    const { catchUpBytes, laggardBytesMax } = this.loop.limits;
    const bytesMax = laggardShare * spaceBytes;
    if (bytesMax >= Math.min(catchUpBytes, laggardBytesMax))
      return this.indexWithin(Math.min(laggardBytesMax, bytesMax));
    const compacted = this.loop.log.storage.firstIndex() - 1;
    const needed = Math.min(...this.neededIndexes().filter((index) => index >= compacted));
    const oldest = this.indexWithin(Math.min(catchUpBytes, laggardBytesMax));
    return Math.min(this.indexWithin(bytesMax), Math.max(oldest, needed));
  }

  /** A member that is down would need a snapshot, which takes more room than the log. */
  private get areAllUp(): boolean {
    const { id: self, replica } = this.loop;
    return replica.roster.list().every(({ id }) => id === self || this.followers.healthOf(id) === "alive");
  }

  private get logBytes(): number {
    const { log } = this.loop;
    return log.bytesFrom(log.storage.firstIndex());
  }

  private spaceBytes(): number {
    const { volume } = this.loop.log;
    if (volume === undefined) return Number.POSITIVE_INFINITY;
    const availableBytes = volume.availableBytes();
    return Math.max(0, this.logBytes + availableBytes - volume.reserveBytes(availableBytes));
  }

  /** Whether a responsive follower is receiving, or has just received, the snapshot at `index`. */
  isAwaited(index: number): boolean {
    return this.answeringFollowers().some(
      ([, { state, pendingSnapshot, next }]) =>
        (state === ProgressState.snapshot && pendingSnapshot === index) ||
        (state === ProgressState.probe && next === index + 1),
    );
  }

  /** Whether the core waits for the result of a transfer of the snapshot at `index`. */
  isBeingSent(index: number): boolean {
    return this.answeringFollowers().some(
      ([, { state, pendingSnapshot }]) => state === ProgressState.snapshot && pendingSnapshot === index,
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
      const isCompacted = progress.next < this.loop.log.storage.firstIndex();
      if (isCompacted) return this.preparedIndex() ?? Math.max(progress.match, progress.next - 1);
      if (progress.state === ProgressState.probe) return Math.max(progress.match, progress.next - 1);
      return progress.match;
    });
  }

  private answeringFollowers(): [NodeId, ProgressView][] {
    const { id, node } = this.loop;
    if (node.role !== Role.leader) return [];
    const { followers } = this;
    return [...node.status().progress].filter(
      ([peer]) => peer !== id && followers.healthOf(peer) !== "failed" && !followers.waitsForRoom(peer),
    );
  }
}
