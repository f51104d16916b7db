/**
 * The default backend: LMDB, a memory-mapped B+ tree with one writer. The state is stored outside the JavaScript heap,
 * and opening it reads nothing.
 *
 * Commits run on LMDB's own thread, one transaction and one fdatasync each. Durable means: LMDB wrote the pages, synced
 * them, and then wrote the meta page through a descriptor that syncs; `overlappingSync` is off, because with it a
 * transaction is reported before it is on the disk.
 */

import { invariant, StoreError } from "../store-error.ts";
import {
  type Backend,
  type BackendSizes,
  type Change,
  type Changes,
  type Cursor,
  changesOf,
  listOf,
  type PinnedView,
  type ScratchFile,
} from "./backend.ts";
import { explainLmdbFailure, LmdbFile } from "./lmdb-file.ts";
import { type AddressSpace, checkMapFits, chooseMap, type LmdbMap } from "./lmdb-map.ts";

/** @internal */
export { checkLmdbPages, type LmdbUse } from "./lmdb-pages.ts";

/**
 * The file system operations that defragmentation needs; the log's disk (`NodeDisk` of `@quorate/storage`) provides
 * them.
 */
export type LmdbDisk = {
  /** False where `rename` cannot replace a file that is open, which rules out defragmenting. Default: true. */
  readonly canReplaceOpenFiles?: boolean;
  open(path: string, mode: "write"): Promise<{ datasync(): Promise<void>; close(): Promise<void> }>;
  /** Moves a file in place of whatever has that name. */
  rename(from: string, to: string): Promise<void>;
  remove(path: string): Promise<void>;
  /** Makes names durable. */
  syncDirectory(directory: string): Promise<void>;
  /** The free bytes on a file's volume, used to distinguish a full disk from a broken one. */
  freeBytes(path: string): number;
};

/** Settings of an {@link LmdbBackend}. */
export type LmdbBackendOptions = {
  /** File to keep the state in; a second file with `-lock` behind its name appears beside it. Its folder must exist. */
  readonly path: string;
  /**
   * Address space to reserve, in bytes: the largest size that the state can reach without remapping. Default 64 GiB;
   * costs neither memory nor disk. If the system refuses it, a smaller map is used, which does not grow.
   */
  readonly mapBytes?: number;
  /**
   * Reports the address space that is left for a file, or null if the process has no limit on it (`addressSpaceFor` of
   * `@quorate/storage`). Under a limit the map is made to fit, and does not grow. Default: no limit is assumed.
   */
  readonly addressSpace?: (path: string) => AddressSpace | null;
  /**
   * Whether this is a file in the making: commits are not synced, which takes most of the time when very much is written. It counts
   * only after its maker has synced it whole. Default false.
   */
  readonly isDraft?: boolean;
  /** Required for {@link LmdbBackend.defragment}. */
  readonly disk?: LmdbDisk;
  /** Creates a temporary file (`openScratchFile` of `@quorate/storage`). @internal */
  readonly openScratch?: (path: string) => ScratchFile;
  /** Truncates a file after a commit without room (`shortenFile` of `@quorate/storage`). @internal */
  readonly shorten?: (path: string, bytes: number) => void;
  /** Calls back in a later event-loop iteration. Default: in a microtask. @internal */
  readonly later?: (task: () => void) => void;
  /** Called before each commit. @internal */
  readonly beforeCommit?: () => void;
  /** Called when the file has been closed. @internal */
  readonly afterClose?: () => Promise<void>;
};

type Held = { readonly changes: readonly Change[]; readonly done: (error: Error | null) => void };

const defaultMapBytes = 64 * 1024 * 1024 * 1024;
/** What a scratch file leaves free besides the room for its commit, on a volume without an account. */
const freeBytesMin = 64 * 1024 * 1024;

/** Keeps the state in one LMDB file. One process may have it open. */
export class LmdbBackend implements Backend {
  readonly isPersistent = true;
  readonly copiesChanges = true;
  private readonly path: string;
  private readonly addressSpace: (path: string) => AddressSpace | null;
  private readonly isDraft: boolean;
  private readonly disk: LmdbDisk | null;
  private readonly afterClose: (() => Promise<void>) | null;
  private readonly beforeCommit: (() => void) | null;
  private readonly createScratch: ((path: string) => ScratchFile) | null;
  private readonly shorten: ((path: string, bytes: number) => void) | null;
  private readonly later: (task: () => void) => void;
  private readonly scratchFiles = new Set<ScratchFile>();
  private file: LmdbFile;
  private committing = false;
  private isDefragmenting = false;
  /** A commit that waits for the end of a defragmentation. */
  private held: Held | null = null;
  private whenIdle: (() => void) | null = null;
  private failure: StoreError | null = null;
  /** The former file, until it is closed. */
  private retiring: { readonly file: LmdbFile; readonly closed: Promise<void> } | null = null;

  /** Opens or creates the file. Throws `io`. */
  constructor(options: LmdbBackendOptions) {
    this.path = options.path;
    this.addressSpace = options.addressSpace ?? (() => null);
    const map = chooseMap(this.path, options.mapBytes ?? defaultMapBytes, this.addressSpace(this.path));
    this.isDraft = options.isDraft ?? false;
    this.disk = options.disk ?? null;
    this.beforeCommit = options.beforeCommit ?? null;
    this.createScratch = options.openScratch ?? null;
    this.shorten = options.shorten ?? null;
    this.later = options.later ?? ((task) => queueMicrotask(task));
    this.afterClose = options.afterClose ?? null;
    this.file = this.open(this.path, map);
    this.file.seedFreeListNow();
  }

  get capacityBytes(): number | undefined {
    const { map } = this.file;
    return map.isFixed ? map.bytes : undefined;
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.file.view.get(key);
  }

  peek(key: Uint8Array): Uint8Array | undefined {
    return this.file.view.peek(key);
  }

  cursor(low: Uint8Array, high: Uint8Array | null, reverse: boolean): Cursor {
    return this.file.view.cursor(low, high, reverse);
  }

  count(low: Uint8Array, high: Uint8Array | null): number {
    return this.file.view.count(low, high);
  }

  commit(changes: Changes, done: (error: Error | null) => void): void {
    invariant(!this.committing, "a commit is already in progress");
    this.beforeCommit?.();
    this.committing = true;
    const end = (error: Error | null): void => {
      this.committing = false;
      done(error);
      this.whenIdle?.();
    };
    if (this.isDefragmenting) {
      this.held = { changes: listOf(changes), done: end };
    } else if (this.failure !== null) {
      const failure = this.failure;
      queueMicrotask(() => end(failure));
    } else {
      this.file.commit(changes, end);
    }
  }

  commitNow(changes: Changes): void {
    invariant(!this.isDefragmenting, "the file is being defragmented");
    if (this.failure !== null) throw this.failure;
    this.beforeCommit?.();
    this.file.commitNow(changes);
  }

  pin(): PinnedView {
    return this.file.pin();
  }

  sizes(): BackendSizes {
    return this.file.sizes();
  }

  private freeBytes(): number {
    try {
      return this.disk?.freeBytes(folderOf(this.path)) ?? Number.POSITIVE_INFINITY;
    } catch {
      return Number.POSITIVE_INFINITY;
    }
  }

  /** @internal */
  spareBytes(): number {
    return this.freeBytes() - freeBytesMin;
  }

  /** @internal */
  openScratch(): ScratchFile {
    const { scratchFiles } = this;
    const file = this.createScratch?.(`${this.path}-scratch`);
    if (file === undefined) throw new StoreError("io", "the backend needs the `openScratch` option");
    scratchFiles.add(file);
    // After a close, the descriptor may belong to another file.
    const opened = (): ScratchFile => {
      invariant(scratchFiles.has(file), "the scratch file is closed");
      return file;
    };
    return {
      append: (bytes) => opened().append(bytes),
      read: (bytes, position) => opened().read(bytes, position),
      close: () => {
        if (scratchFiles.delete(file)) file.close();
      },
    };
  }

  /** Writes a dense copy to another file, while this one stays in use. */
  copyCompacted(path: string): Promise<void> {
    return this.file.copyCompacted(path);
  }

  /**
   * Replaces the file with a compacted copy. A crash at any moment leaves one of the two under the file's name, with
   * the same contents: commits wait from before the copy starts until its name is durable.
   *
   * Reads use the old file until then, and views pinned on it even longer. The copy is opened under its own name before
   * it is renamed, so that the two never share a lock file.
   */
  async defragment(): Promise<void> {
    const disk = this.disk;
    if (disk === null) throw new StoreError("io", "to defragment, the backend needs the `disk` option");
    if (disk.canReplaceOpenFiles === false) {
      throw new StoreError(
        "io",
        "Windows cannot replace the database file while it is open; free pages are still reused. To shrink the file, replace this member with a new one",
      );
    }
    if (this.isDefragmenting || this.retiring?.file.isPinned === true) {
      const what = this.isDefragmenting
        ? "it is already being defragmented"
        : "the previous file is still being read";
      throw new StoreError("busy", `the file cannot be defragmented now: ${what}; try again later`);
    }
    this.isDefragmenting = true;
    try {
      await this.idle();
      await this.retiring?.closed;
      if (this.failure !== null) throw this.failure;
      await this.exchange(disk);
    } finally {
      this.isDefragmenting = false;
      this.release();
    }
  }

  /** Waits for the commit in progress, and closes the file. */
  async close(): Promise<void> {
    await this.file.close();
    for (const file of this.scratchFiles) file.close();
    this.scratchFiles.clear();
    await this.afterClose?.();
  }

  /** Resolves when the commit in progress has finished. */
  private idle(): Promise<void> {
    if (!this.committing) return Promise.resolve();
    return new Promise((resolve) => {
      this.whenIdle = resolve;
    });
  }

  private open(path: string, map: LmdbMap): LmdbFile {
    const explain = (error: unknown): string =>
      this.explain(error, "free some space, then start the member again");
    return new LmdbFile(path, map, this.isDraft, explain, {
      freeBytes: () => this.freeBytes(),
      later: this.later,
      // A dense copy has been renamed by then.
      shorten: (bytes) => this.shorten?.(this.path, bytes),
    });
  }

  private explain(error: unknown, whenFull: string): string {
    const disk = this.disk;
    const freeBytes = disk === null ? null : () => disk.freeBytes(folderOf(this.path));
    return explainLmdbFailure(error, { path: this.path, freeBytes }, whenFull);
  }

  private async exchange(disk: LmdbDisk): Promise<void> {
    const old = this.file;
    const path = `${this.path}-${old.path.endsWith("-dense-1") ? "dense-2" : "dense-1"}`;
    let dense: LmdbFile;
    // The last close of an unlinked file blocks until its space is freed. That must not be LMDB's close, on the event
    // loop.
    let holder: Awaited<ReturnType<LmdbDisk["open"]>>;
    try {
      checkMapFits(path, old.map.bytes, this.addressSpace(path));
      await removeFile(disk, path);
      await old.copyCompacted(path);
      const copy = await disk.open(path, "write");
      try {
        await copy.datasync();
      } finally {
        await copy.close();
      }
      dense = this.open(path, old.map);
      await dense.seedFreeList();
      holder = await disk.open(this.path, "write");
    } catch (error) {
      // While the copy is still there: without it there may be room again.
      const why = this.explain(
        error,
        "the file is unchanged; free as much space as its data needs, and try again",
      );
      await removeFile(disk, path).catch(() => undefined);
      throw new StoreError("io", `the file could not be copied: ${why}`, error);
    }
    try {
      await disk.rename(path, this.path);
      await disk.syncDirectory(folderOf(this.path));
    } catch (error) {
      // Which of the two has the name after a crash is unknown: nothing may be added to either.
      this.failure = new StoreError(
        "io",
        `the defragmented copy could not replace the file: ${String(error)}`,
        error,
      );
      await holder.close().catch(() => undefined);
      throw this.failure;
    }
    this.file = dense;
    const closed = old.retire().then(async () => {
      await holder.close();
      if (old.path !== this.path) await removeFile(disk, `${old.path}-lock`);
    });
    // What could not be tidied away does no harm, and the next attempt meets it again.
    this.retiring = { file: old, closed: closed.catch(() => undefined) };
  }

  private release(): void {
    const held = this.held;
    this.held = null;
    if (held === null) return;
    if (this.failure !== null) {
      held.done(this.failure);
      return;
    }
    this.file.commit(changesOf(held.changes), held.done);
  }
}

async function removeFile(disk: LmdbDisk, path: string): Promise<void> {
  try {
    await disk.remove(path);
  } catch (error) {
    if (!(error instanceof Error && "code" in error && error.code === "not-found")) throw error;
  }
}

function folderOf(path: string): string {
  const end = path.lastIndexOf("/");
  return end < 0 ? "." : path.slice(0, Math.max(1, end));
}
