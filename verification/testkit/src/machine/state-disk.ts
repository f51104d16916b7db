/**
 * The disk under a member's store: the memory backend with commit latency, which reverts to its last commit when the
 * process dies. It outlives processes, and each process gets its own handle.
 *
 * A power loss has the same effect as a kill: LMDB syncs a commit's data pages before its meta page, and the meta page
 * before it returns. A commit in progress therefore takes effect completely or not at all.
 */

import {
  type Backend,
  type Changes,
  MemoryBackend,
  migrateTuned,
  type StorageTuning,
  Store,
  writeEarlierFormat,
} from "@quorate/store";
import type { ProcessGate } from "../process-gate.ts";

/** Calls back after a commit's usual latency plus `slowByUs`. For an empty commit, LMDB neither writes nor syncs. */
type Later = (callback: () => void, slowByUs: number, isEmpty?: boolean) => void;

function newMedium(): MemoryBackend {
  return new MemoryBackend({ settling: "manual", isPersistent: true });
}

export class StateDisk {
  /** If set, commits fail with this error. */
  failure: Error | null = null;
  /** How much longer commits take; for faults. */
  slowByUs = 0;
  /** Called before each synchronous commit, such as those of a snapshot restore. */
  onCommitNow: () => void = () => undefined;
  private stalls = 0;
  private readonly waiting: (() => void)[] = [];
  private medium = newMedium();
  private readonly later: Later;

  /** By default, commits take no time. */
  constructor(later: Later = (callback) => callback()) {
    this.later = later;
  }

  /** Commits hang until {@link unstall} was called as often. */
  stall(): void {
    this.stalls++;
  }

  unstall(): void {
    this.stalls--;
    if (this.stalls > 0) return;
    for (const retry of this.waiting.splice(0)) retry();
  }

  /**
   * Between two processes: rewrites the state as an earlier release would have stored it, and lets a migration crash after so many
   * commits. Does nothing to an empty disk.
   */
  interruptMigration(tuning: Partial<StorageTuning>, commits: number): void {
    const store = new Store({ backend: this.medium, tuning });
    if (store.appliedIndex === 0) return;
    const medium = newMedium();
    writeEarlierFormat(store.snapshot(), medium);
    const fail = (error: Error | null): void => {
      if (error !== null) throw error;
    };
    migrateTuned(medium, tuning, () => undefined, fail);
    for (let left = commits; left > 0; left--) medium.settle();
    medium.crash();
    this.medium = medium;
  }

  /** A copy of the committed state, as a backup would hold it. */
  copy(): StateDisk {
    const copy = new StateDisk(this.later);
    const cursor = this.medium.cursor(new Uint8Array(0), null, false);
    copy.medium.commitNow({
      forEach: (change) => {
        while (cursor.next()) change(cursor.key, cursor.value);
      },
    });
    return copy;
  }

  /** Opens the disk for one process. `later` overrides the disk's latency. */
  attach(gate: ProcessGate, later = this.later): Backend {
    const { medium } = this;
    const settle = (): void => {
      if (!gate.isAlive) return;
      if (this.stalls > 0) this.waiting.push(() => later(settle, 0));
      else gate.enter("arrivals", () => medium.settle(this.failure));
    };
    const check = (): void => {
      if (!gate.isAlive) throw new Error("a dead process used its disk");
    };
    return {
      isPersistent: true,
      get: (key) => medium.get(key),
      peek: (key) => medium.peek(key),
      cursor: (low, high, reverse) => medium.cursor(low, high, reverse),
      count: (low, high) => medium.count(low, high),
      commit: (changes: Changes, done) => {
        check();
        let isEmpty = true;
        changes.forEach(() => {
          isEmpty = false;
        });
        medium.commit(changes, (error) => {
          if (gate.isAlive) done(error);
        });
        later(settle, this.slowByUs, isEmpty);
      },
      commitNow: (changes) => {
        check();
        this.onCommitNow();
        medium.commitNow(changes);
      },
      pin: () => medium.pin(),
      sizes: () => medium.sizes(),
      spareBytes: () => medium.spareBytes(),
      openScratch: () => medium.openScratch(),
      defragment: () => new Promise((resolve) => later(resolve, this.slowByUs)),
    };
  }

  /** Call when the process dies. `landsCommit` decides whether a commit in progress takes effect. */
  die(landsCommit: boolean): void {
    this.waiting.length = 0;
    if (landsCommit) this.medium.settle();
    else this.medium.crash();
  }
}
