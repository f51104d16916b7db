/**
 * The in-memory backend, for tests, the simulator and the browser. It has the same contract as LMDB, and can simulate a
 * crash by reverting to the last commit that was reported durable.
 */

import { invariant } from "../store-error.ts";
import {
  type Backend,
  type BackendSizes,
  type Change,
  type Changes,
  type Cursor,
  listOf,
  type PinnedView,
  type ScratchFile,
} from "./backend.ts";
import { SplitTree } from "./split-tree.ts";

/** An entry's approximate overhead in a tree, besides its key and value. */
const entryOverheadBytes = 64;

/** Settings of a {@link MemoryBackend}. */
export type MemoryBackendOptions = {
  /**
   * `at-once` (default): a commit is durable when `commit` returns. `manual`: when `settle()` is called, as if the disk
   * took its time; reads see it no earlier.
   */
  readonly settling?: "at-once" | "manual";
  /**
   * Whether this object outlives the process that uses it, as a disk would: for simulated machines. Default false: its
   * contents are lost at the next start.
   */
  readonly isPersistent?: boolean;
};

type Pending = { readonly changes: readonly Change[]; readonly done: (error: Error | null) => void };

/** An ordered map in memory behind the {@link Backend} seam. */
export class MemoryBackend implements Backend {
  private tree = new SplitTree<Uint8Array>();
  private bytes = 0;
  private pending: Pending | null = null;
  private readonly manual: boolean;
  readonly isPersistent: boolean;

  constructor(options: MemoryBackendOptions = {}) {
    this.isPersistent = options.isPersistent ?? false;
    this.manual = options.settling === "manual";
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.tree.get(key);
  }

  peek(key: Uint8Array): Uint8Array | undefined {
    return this.tree.get(key);
  }

  cursor(low: Uint8Array, high: Uint8Array | null, reverse: boolean): Cursor {
    return this.tree.cursor(low, high, reverse);
  }

  count(low: Uint8Array, high: Uint8Array | null): number {
    return this.tree.count(low, high);
  }

  commit(changes: Changes, done: (error: Error | null) => void): void {
    invariant(this.pending === null, "a commit is already in progress");
    const taken = listOf(changes);
    if (this.manual) {
      this.pending = { changes: taken, done };
      return;
    }
    this.write(taken);
    done(null);
  }

  commitNow(changes: Changes): void {
    this.write(listOf(changes));
  }

  pin(): PinnedView {
    const tree = this.tree.clone();
    return {
      get: (key) => tree.get(key),
      peek: (key) => tree.get(key),
      cursor: (low, high, reverse) => tree.cursor(low, high, reverse),
      count: (low, high) => tree.count(low, high),
      close: () => {},
    };
  }

  sizes(): BackendSizes {
    const bytes = this.bytes + this.tree.size * entryOverheadBytes;
    return { totalBytes: bytes, inUseBytes: bytes };
  }

  /** @internal */
  spareBytes(): number {
    return Number.POSITIVE_INFINITY;
  }

  /** @internal */
  openScratch(): ScratchFile {
    const parts = new Map<number, Uint8Array>();
    let size = 0;
    return {
      append(bytes) {
        parts.set(size, new Uint8Array(bytes));
        size += bytes.length;
      },
      read: (bytes, position) => bytes.set(parts.get(position) as Uint8Array),
      close: () => parts.clear(),
    };
  }

  defragment(): Promise<void> {
    return Promise.resolve();
  }

  /** Whether a commit waits for {@link settle}. */
  get unsettled(): boolean {
    return this.pending !== null;
  }

  /** Completes the commit in progress, or fails it with `error`. */
  settle(error: Error | null = null): void {
    const pending = this.pending;
    if (pending === null) return;
    this.pending = null;
    if (error === null) this.write(pending.changes);
    pending.done(error);
  }

  /** Silently drops the commit in progress, as a crash does. Open a new store on the backend afterwards. */
  crash(): void {
    this.pending = null;
  }

  private write(changes: readonly Change[]): void {
    for (const { key, value } of changes) {
      const before = value === null ? this.tree.get(key) : this.tree.set(key, value);
      if (before !== undefined) this.bytes -= key.length + before.length;
      if (value !== null) this.bytes += key.length + value.length;
      else if (before !== undefined) this.tree.delete(key);
    }
  }
}
