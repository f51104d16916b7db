/**
 * Background maintenance of a store, in small steps between event-loop iterations: commits and physical compaction.
 */

import { definiteError, indeterminateError, type MemberClock, nextIteration } from "@quorate/member";
import { type Store, StoreError } from "@quorate/store";
import { sleep } from "./call-deadline.ts";

/** Interval between commits, unless the volume of changes makes the store commit earlier. */
const flushEveryMs = 100;
/** Pause between compaction steps, which leaves most of the time to requests. */
const compactEveryMs = 5;
const compactionChanges = 1000;
/** Uncommitted heap above which compaction waits. */
const bufferedBytesMax = 16 * 1024 * 1024;
/** The same limit in records: a read must skip all uncommitted deletions without yielding. */
const pendingRecordsMax = 5000;
/** Compaction starts a commit after writing this much. A commit copies its pages, so the file needs room for about two of them. */
const committedBytes = 4 * 1024 * 1024;
const defragmentTries = 10;
const defragmentRetryMs = 100;

/** Maintains one store. */
export class StoreMaintenance {
  private readonly store: Store;
  private readonly clock: MemberClock;
  private isStopped = false;
  private compacting: Promise<void> | null = null;

  constructor(store: Store, clock: MemberClock) {
    this.store = store;
    this.clock = clock;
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
    if (this.compacting !== null) return this.compacting.then(() => this.compact());
    this.compacting = this.compactAll().finally(() => {
      this.compacting = null;
    });
    return this.compacting;
  }

  /** Resolves when everything that the store holds now is in its backend. */
  async settle(): Promise<void> {
    await this.flushed();
    this.store.flush();
    await this.flushed();
  }

  /** Returns free space in the backend's file. @throws MemberError `failed` with the reason; the call may be retried */
  async defragment(): Promise<void> {
    await this.compact();
    await this.settle();
    for (let tries = 1; ; tries++) {
      try {
        return await this.store.defragment();
      } catch (cause) {
        if (!(cause instanceof StoreError)) throw cause;
        if (cause.code !== "busy" || tries === defragmentTries)
          throw indeterminateError("failed", `the state was not defragmented: ${cause.message}`, { cause });
        await sleep(this.clock, defragmentRetryMs);
      }
    }
  }

  private async compactAll(): Promise<void> {
    const { store } = this;
    for (let writtenBytes = 0; ; ) {
      // Pause first, because this may have been called inside apply.
      await sleep(this.clock, compactEveryMs);
      await nextIteration(this.clock);
      this.checkRunning();
      if (writtenBytes > committedBytes && !store.flushing) {
        writtenBytes = 0;
        store.flush();
      }
      const { bufferedBytes, pendingEntries } = store;
      if (bufferedBytes > bufferedBytesMax || pendingEntries > pendingRecordsMax) store.flush();
      else if (store.compactStep(compactionChanges)) return;
      writtenBytes += store.bufferedBytes - bufferedBytes;
    }
  }

  private async flushed(): Promise<void> {
    while (this.store.flushing) await sleep(this.clock, compactEveryMs);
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
