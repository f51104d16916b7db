/**
 * The Backend seam, which stores the state: an ordered map of byte strings with one writer and atomic commits.
 *
 * Two implementations: memory (tests, simulation, browser) and LMDB (production, `@quorate/store/lmdb`). Both pass the
 * contract suite in test/backend-contract.ts.
 */

/** A position in an iteration over keys. `key` and `value` hold after `next()` returned true. */
export type Cursor = {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** Goes to the next entry; false at the end. */
  next(): boolean;
  /**
   * Skips a bounded number of upcoming entries that were deleted but are still in the backend; `key` and `value` stay. Returns
   * the key of the next such entry, or null if there is none: then `next()` is quick.
   */
  skipDeleted(): Uint8Array | null;
  /** Ends the iteration early. May be called more than once. */
  close(): void;
};

/** Read access to a backend. Neither the backend nor the reader ever changes a returned byte string. */
export type BackendView = {
  get(key: Uint8Array): Uint8Array | undefined;
  /** Like `get`, but the result may be overwritten by the next call to this view. It saves an allocation. */
  peek(key: Uint8Array): Uint8Array | undefined;
  /** Walks `[low, high)` up, or down when `reverse`. Null as `high` has no upper end. */
  cursor(low: Uint8Array, high: Uint8Array | null, reverse: boolean): Cursor;
  /** Number of entries in `[low, high)`. */
  count(low: Uint8Array, high: Uint8Array | null): number;
};

/** A view that later commits do not change. Must be closed: it may hold back the reuse of space. */
export type PinnedView = BackendView & { close(): void };

/** What `view` shows, until `close` is called. */
export function pinnedView(view: BackendView, close: () => void): PinnedView {
  return {
    get: (key) => view.get(key),
    peek: (key) => view.peek(key),
    cursor: (low, high, reverse) => view.cursor(low, high, reverse),
    count: (low, high) => view.count(low, high),
    close,
  };
}

/** The changes of a commit in ascending key order; a null value deletes. */
export type Changes = {
  /** Calls back for each change. */
  forEach(change: (key: Uint8Array, value: Uint8Array | null) => void): void;
};

/** One change of a commit. */
export type Change = { readonly key: Uint8Array; readonly value: Uint8Array | null };

/** Wraps a list of changes that is sorted by key. */
export function changesOf(list: readonly Change[]): Changes {
  return {
    forEach: (change) => {
      for (const { key, value } of list) change(key, value);
    },
  };
}

/** Copies changes into a list, for a backend that writes them later. */
export function listOf(changes: Changes): readonly Change[] {
  const list: Change[] = [];
  changes.forEach((key, value) => {
    list.push({ key, value });
  });
  return list;
}

/** Bytes on the disk (or in memory). */
export type BackendSizes = {
  /** What the backend occupies. */
  readonly totalBytes: number;
  /** The part of `totalBytes` that holds data; the rest is free for reuse. */
  readonly inUseBytes: number;
  /** A running count of the bytes that commits wrote, with the pages that they copied. Left out if the backend copies none. */
  readonly writtenBytes?: number;
};

/** A temporary file. `append` and `read` may throw. @internal */
export type ScratchFile = {
  append(bytes: Uint8Array): void;
  /** Fills `bytes` with what one call of `append` wrote at `position`. */
  read(bytes: Uint8Array, position: number): void;
  close(): void;
};

/**
 * The ordered key-value storage that holds the store's state. Keys are 1 byte to 3 MiB long, values 0 bytes to 1 GiB.
 * Reads see everything that was committed and reported; they may see a commit that was not reported yet, whole, but
 * only between event-loop iterations.
 */
export type Backend = BackendView & {
  /** Whether what was committed outlives the process. */
  readonly isPersistent: boolean;
  /** The size that `sizes().totalBytes` cannot exceed. Left out where only the disk bounds it. */
  readonly capacityBytes?: number | undefined;
  /** True if the backend needs a commit's byte strings only until it calls `done`. The caller may then overwrite them. */
  readonly copiesChanges?: boolean;
  /**
   * Commits changes in one transaction. `done` is called once: with null when they are durable and visible, with an
   * error when they are not and never will be. It may be called before `commit` returns, or much later. The backend
   * takes the changes before it returns; it must not be given a second commit before `done` (assertion).
   *
   * If the error or one of its causes has the code `full`, the volume had no room, nothing has changed, and the commit may be
   * repeated. A failed sync never has that code.
   */
  commit(changes: Changes, done: (error: Error | null) => void): void;
  /**
   * Commits synchronously: the changes are durable and visible on return, or it throws. Keys must not overlap those of
   * a commit in progress, since the order of the two is undefined. Used to restore snapshots.
   */
  commitNow(changes: Changes): void;
  /** Pins the current committed state. */
  pin(): PinnedView;
  sizes(): BackendSizes;
  /** The free bytes of the volume that scratch files and their commits may take; infinite if they are unknown. @internal */
  spareBytes(): number;
  /** Creates a temporary file on that volume, or throws. It is closed with the backend at the latest. @internal */
  openScratch(): ScratchFile;
  /**
   * Returns free space to the file system. Waits for the commit in progress; commits requested meanwhile wait until it
   * finishes. Reads continue, and pinned views stay valid.
   */
  defragment(): Promise<void>;
};
