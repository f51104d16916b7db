/**
 * Background maintenance of a store, in small steps between event-loop iterations: commits and physical compaction.
 * Under heavy writes, apply does further steps of the compaction itself (`Store.throttle`).
 */

import { pause } from "@quorate/foundation";
import { definiteError, indeterminateError, type MemberClock, type MemberLimits } from "@quorate/member";
import { DiskError, type Volume } from "@quorate/storage";
import { type Store, StoreError } from "@quorate/store";

/** Interval between commits, unless the volume of changes makes the store commit earlier. */
const flushEveryMs = 100;
/** Pause between compaction steps, which leaves most of the time to requests. */
const compactEveryMs = 5;
const compactionChanges = 1000;
/** Compaction starts a commit after writing this many records: a scan must skip the uncommitted deletions. */
const committedRecords = 5000;
/** Each record copies a page, which is free again two commits later. On a nearly full volume, that limits the commits. */
const roomBytesPerRecord = 6 * 4096;
const committedRecordsMin = 16;
const defragmentTries = 10;
const defragmentRetryMs = 100;

/** Maintains one store. */
export class StoreMaintenance {
  private readonly store: Store;
  private readonly clock: MemberClock;
  /** The same limit in bytes. A commit copies its pages, so the file needs room for about two of them. */
  private readonly committedBytes: number;
  private readonly roomBytes: () => number;
  private isStopped = false;
  private compacting: Promise<void> | null = null;

  /** `roomBytes` gives the room that is left for commits. */
  constructor(store: Store, clock: MemberClock, limits: MemberLimits, roomBytes = (): number => Infinity) {
    this.roomBytes = roomBytes;
    this.store = store;
    this.clock = clock;
    this.committedBytes = Math.min(limits.flushBytes, limits.bufferedBytesMax) / 4;
    // The member commits a persistent store. An in-memory store only needs its write buffer emptied periodically.
    if (!store.isPersistent) this.armFlush();
    // Resume a compaction that an earlier process left unfinished.
    this.compact().catch(() => undefined);
  }

  stop(): void {
    this.isStopped = true;
  }

  /** Deletes the versions that the compacted revision made unreachable. Resolves when done. */
  compact(): Promise<void> {
    this.compacting ??= this.compactAll();
    return this.compacting;
  }

  /** Resolves when everything that the store holds now is in its backend. */
  async settle(): Promise<void> {
    const { appliedIndex } = this.store;
    await this.flushed(appliedIndex);
    this.store.flush();
    await this.flushed(appliedIndex);
  }

  /**
   * Returns free space in the backend's file. `shrink` makes room on the file's volume until its argument returns true.
   * @throws MemberError `failed` with the reason; the call may be retried
   */
  async defragment(volume?: Volume, shrink?: (hasEnough: () => boolean) => Promise<unknown>): Promise<void> {
    const neededBytes = (): number => this.store.sizes().inUseBytes;
    const hasEnough = (): boolean => volume === undefined || volume.availableBytes() >= neededBytes();
    try {
      await this.unlessAwaited(volume, async () => {
        await this.compact();
        await this.settle();
        if (!hasEnough()) await shrink?.(hasEnough).then(() => this.settle());
      });
      // Commits wait during the copy, so they need no reserve. The free space shows its progress, so the claim is not held.
      volume?.claim("a dense copy", neededBytes(), "borrow").release();
    } catch (cause) {
      if (!(cause instanceof DiskError)) throw cause;
      throw indeterminateError("failed", `the state was not defragmented: the disk is full: ${cause.what}`, {
        cause,
      });
    }
    for (let tries = 1; ; tries++) {
      try {
        return await this.store.defragment();
      } catch (cause) {
        if (!(cause instanceof StoreError)) throw cause;
        if (cause.code !== "busy" || tries === defragmentTries)
          throw indeterminateError("failed", `the state was not defragmented: ${cause.message}`, { cause });
        await pause(this.clock, defragmentRetryMs);
      }
    }
  }

  /** Waits for `work`, but not for a commit that waits for room. @throws DiskError `full` */
  private async unlessAwaited(volume: Volume | undefined, work: () => Promise<void>): Promise<void> {
    const ended = work().then(() => true);
    while (!(await Promise.race([ended, pause(this.clock, defragmentRetryMs).then(() => false)]))) {
      if (volume?.isAwaited !== true) continue;
      const sizes = `the volume has ${Math.floor(volume.measure().freeBytes / 1024)} KiB free, and earlier writes wait for room`;
      throw new DiskError("full", volume.path, `${sizes}; free some space, or enlarge the volume`);
    }
  }

  /** Only its own writes make it wait for the disk, so that those of clients cannot starve it. */
  private async compactAll(): Promise<void> {
    const { store } = this;
    try {
      for (let [bytes, records] = [0, 0]; ;) {
        // Pause first, because this may have been called inside apply.
        await pause(this.clock, compactEveryMs);
        this.checkRunning();
        const { bufferedBytes, pendingEntries } = store;
        const fitting = Math.max(committedRecordsMin, Math.floor(this.roomBytes() / roomBytesPerRecord));
        if (store.compactStep(Math.min(compactionChanges, fitting))) return;
        bytes += store.bufferedBytes - bufferedBytes;
        records += store.pendingEntries - pendingEntries;
        if (bytes <= this.committedBytes && records <= Math.min(committedRecords, fitting)) continue;
        [bytes, records] = [0, 0];
        await this.flushed(store.durableIndex());
        this.checkRunning();
        store.flush();
      }
    } finally {
      this.compacting = null;
    }
  }

  /** Resolves when no commit is in progress or, since under load one always is, when an entry after `index` is durable. */
  private async flushed(index: number): Promise<void> {
    const { store } = this;
    while (store.flushing && store.durableIndex() <= index) await pause(this.clock, compactEveryMs);
  }

  private armFlush(): void {
    this.clock.setTimer(() => {
      if (this.isStopped) return;
      try {
        this.store.flush();
      } catch {
        // An earlier commit failed. The next applied entry stops the member with the cause.
        return;
      }
      this.armFlush();
    }, flushEveryMs);
  }

  private checkRunning(): void {
    if (this.isStopped) throw definiteError("stopped", "this member is stopping");
  }
}
