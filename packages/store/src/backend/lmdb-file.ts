/**
 * One open LMDB file: its transactions, its pinned views, and the interpretation of its errors.
 */

import { errorMessage, isNoSpace, platformCauseOf, toError } from "@quorate/foundation";
import { readU32be } from "@quorate/foundation/bytes";
import { open, type RootDatabase } from "lmdb";
import { StoreError } from "../store-error.ts";
import {
  type BackendSizes,
  type Changes,
  changesOf,
  listOf,
  type PinnedView,
  pinnedView,
} from "./backend.ts";
import { walkingOptions } from "./lmdb-codec.ts";
import { fallbackMap, type LmdbMap } from "./lmdb-map.ts";
import { LongKeyWriter, segmentBytes, type Table, type Tables, TableView } from "./lmdb-tables.ts";

/** A name that no table has. */
const passingKey = Uint8Array.of(1);

/**
 * The page size of a new file; an existing file keeps its own. The store's blocks fill such a page. LMDB's default, the page size of
 * the machine, is 16 KiB on Apple silicon, where the same data would take nearly twice the space.
 */
const newPageBytes = 4096;
/** ENOMEM. */
const mapRefusedCode = 12;
/** For branch pages and the list of free pages. */
const mapSlackBytes = 2 * 1024 * 1024;
/** The least and the most that a commit is expected to write besides its records, for the same purposes. */
const slackBytesMin = 64 * 1024;
const slackBytesMax = 512 * 1024;
/** No commit is this large. */
const ampleBytes = 2 * 1024 * 1024 * 1024;

/** What a file needs to write to a volume that may be full. No function throws. */
export type FileVolume = {
  /** Infinite if unknown. */
  freeBytes(): number;
  /** Truncates the file if it is longer. */
  shorten(bytes: number): void;
  /** Calls back in a later event-loop iteration. */
  later(task: () => void): void;
};

/** An open file; it is closed once, and not used afterwards. */
export class LmdbFile {
  readonly path: string;
  readonly view: TableView;
  private readonly explain: (error: unknown) => string;
  /** Smaller than the requested map if the system refused that. */
  readonly map: LmdbMap;
  private readonly root: RootDatabase;
  private readonly tables: Tables;
  private readonly pageBytes: number;
  private nextSpace: number;
  private measured: BackendSizes | null = null;
  private pins = 0;
  private whenUnpinned: (() => void) | null = null;
  private readonly volume: FileVolume;
  /** The free bytes with which a commit has failed; null if pages may have become reusable since. */
  private lackingBytes: number | null = null;
  /** Resolves when the commit in progress has ended. */
  private committing: Promise<void> | null = null;

  /** Opens or creates the file; `explain` puts LMDB's errors into words. Throws `io`. */
  constructor(
    path: string,
    map: LmdbMap,
    isDraft: boolean,
    explain: (error: unknown) => string,
    volume: FileVolume,
  ) {
    this.path = path;
    this.volume = volume;
    this.explain = explain;
    try {
      [this.root, this.map] = openMapped(path, map, isDraft);
      const table = (name: string): Table =>
        this.root.openDB<Uint8Array, Uint8Array>({
          name,
          keyEncoding: "binary",
          encoding: "binary",
          cache: false,
        });
      const state = table("state");
      const walked = this.root.openDB<Uint8Array, Uint8Array>({ name: "state", ...walkingOptions });
      this.tables = { state, walked, long: table("long"), mayHaveLongKeys: false };
    } catch (error) {
      throw new StoreError("io", platformCauseOf(error) ?? `cannot open ${path}: ${explain(error)}`, error);
    }
    this.pageBytes = (this.root.getStats() as PageStats).pageSize;
    const [last] = this.tables.long.getKeys({ reverse: true, limit: 1 });
    this.nextSpace = last === undefined ? 1 : readU32be(last, 0) + 1;
    this.tables.mayHaveLongKeys = this.tables.long.getKeysCount({ start: Uint8Array.of(0), limit: 1 }) > 0;
    this.view = new TableView(this.tables, null);
  }

  /**
   * Gives the list of free pages its first entry, where it has none: in a compacted copy. LMDB (as lmdb 3.5 carries it)
   * reads beyond that empty list when the first commit frees more pages than fit into one, and the process dies; it would
   * die again at each start, when the log repeats the commit. After any smaller commit the list is never empty again.
   */
  async seedFreeList(): Promise<void> {
    if (this.hasFreeList()) return;
    await this.root.batch(() => this.touch());
  }

  /** {@link seedFreeList}, done on return. Throws `io`. */
  seedFreeListNow(): void {
    if (this.hasFreeList()) return;
    try {
      this.root.transactionSync(() => this.touch());
    } catch (error) {
      throw new StoreError("io", `cannot write: ${this.explain(error)}`, error);
    }
  }

  /** Commits in one transaction, on LMDB's own thread unless it may not fit; `done` is called once. */
  commit(changes: Changes, done: (error: Error | null) => void): void {
    const report = (error: unknown): void =>
      done(error === null ? null : new Error(this.explain(error), { cause: error }));
    const freeBytes = this.volume.freeBytes();
    const prospect = this.prospect(changes, freeBytes);
    const refusal = this.mayOverflow(changes)
      ? mapFull()
      : prospect === "full"
        ? volumeFull(freeBytes)
        : null;
    if (refusal !== null) {
      queueMicrotask(() => report(refusal));
      return;
    }
    const { writtenBytes } = this.sizes();
    // lmdb prints every failure of its own thread, and only throws those of this one.
    const batch = prospect === "fits" ? this.root.batch(() => this.write(changes)) : null;
    const { promise, resolve } = Promise.withResolvers<void>();
    this.committing = promise;
    const end = (outcome: () => unknown): void => {
      if (this.committing !== promise) return;
      this.committing = null;
      resolve();
      report(outcome());
    };
    if (batch === null) {
      const taken = changesOf(listOf(changes));
      this.volume.later(() => end(() => this.transactNow(taken, freeBytes)));
      return;
    }
    const ended = (error: Error | null): void => end(() => this.afterCommit(error, writtenBytes, freeBytes));
    batch.then(
      (committed) => ended(committed ? null : new Error("LMDB rejected the transaction")),
      (error: unknown) => reportFailure(error, ended),
    );
  }

  /** Commits at once. Throws `io`. */
  commitNow(changes: Changes): void {
    try {
      if (this.mayOverflow(changes)) throw mapFull();
      const freeBytes = this.volume.freeBytes();
      if (this.prospect(changes, freeBytes) === "full") throw volumeFull(freeBytes);
      const error = this.transactNow(changes, freeBytes);
      if (error !== null) throw toError(error);
    } catch (error) {
      throw new StoreError("io", `the backend could not commit: ${this.explain(error)}`, error);
    }
  }

  get isPinned(): boolean {
    return this.pins > 0;
  }

  pin(): PinnedView {
    const transaction = this.root.useReadTransaction();
    this.pins++;
    let isOpen = true;
    return pinnedView(new TableView(this.tables, transaction), () => {
      if (!isOpen) return;
      isOpen = false;
      transaction.done();
      this.lackingBytes = null;
      if (--this.pins === 0) this.whenUnpinned?.();
    });
  }

  /** The size of the file, and of the pages that hold data, in bytes. Refreshed after each commit. */
  sizes(): BackendSizes {
    this.measured ??= measure(this.root, this.tables);
    return this.measured;
  }

  copyCompacted(path: string): Promise<void> {
    return this.root.backup(path, true);
  }

  /** Waits for the commit in progress, and closes the file. */
  async close(): Promise<void> {
    if (this.committing !== null) await this.committing;
    await this.root.close();
  }

  /** Closes the file as soon as no view is pinned any more; until then they can be read. */
  async retire(): Promise<void> {
    if (this.pins > 0) {
      await new Promise<void>((resolve) => {
        this.whenUnpinned = resolve;
      });
    }
    await this.close();
  }

  /** LMDB grows a full map by mapping the file once more, and crashes the process if the system refuses that. */
  private mayOverflow(changes: Changes): boolean {
    if (!this.map.isFixed) return false;
    return this.sizes().totalBytes + this.estimate(changes).mostBytes + mapSlackBytes > this.map.bytes;
  }

  /** The bounds of what a commit writes to pages that were free or new. */
  private estimate(changes: Changes): { readonly leastBytes: number; readonly mostBytes: number } {
    let [records, bytes, valueBytes] = [0, 0, 0];
    changes.forEach((key, value) => {
      records++;
      bytes += key.length + (value?.length ?? 0);
      valueBytes += value?.length ?? 0;
    });
    // Pages may be half full, and each record may cause an existing page to be copied.
    const copiedBytes = Math.min(this.sizes().totalBytes, records * this.pageBytes);
    return { leastBytes: valueBytes, mostBytes: 2 * bytes + copiedBytes };
  }

  /** LMDB prints some of its failed writes, and fills the volume for a moment, so a commit that is bound to fail is not tried. */
  private prospect(changes: Changes, freeBytes: number): "fits" | "may-fit" | "full" {
    const { lackingBytes } = this;
    // After a failure despite the room, a disk quota is likely.
    const withRoom = lackingBytes !== null && lackingBytes > nothingFreeBytes ? "may-fit" : "fits";
    if (freeBytes > ampleBytes) return withRoom;
    const { leastBytes, mostBytes } = this.estimate(changes);
    if (freeBytes >= mostBytes + slackBytesMax) return withRoom;
    const { totalBytes, inUseBytes } = this.sizes();
    if (freeBytes + totalBytes - inUseBytes < leastBytes + slackBytesMin) return "full";
    return lackingBytes === null || freeBytes >= 1.25 * lackingBytes + slackBytesMin ? "may-fit" : "full";
  }

  /** Returns the failure, or null. */
  private transactNow(changes: Changes, freeBytes: number): unknown {
    const { writtenBytes } = this.sizes();
    try {
      this.root.transactionSync(() => this.write(changes));
      return this.afterCommit(null, writtenBytes, freeBytes);
    } catch (error) {
      return this.afterCommit(error, writtenBytes, freeBytes);
    }
  }

  /** Turns a write that found no room into a `full` error, and gives back the room that it took. The numbers are from before the commit. */
  private afterCommit(error: unknown, writtenBytes: number | undefined, freeBytes: number): unknown {
    this.measured = null;
    this.lackingBytes = null;
    // The free space proves nothing about a short write: it does not show a disk quota.
    if (error === null || !isLackOfRoom(error, () => 0)) return error;
    try {
      // LMDB reports a short write and a failed sync alike. It counts the pages between the last write and the sync.
      if (this.sizes().writtenBytes !== writtenBytes) return error;
    } catch {
      return error;
    }
    this.lackingBytes = freeBytes;
    // LMDB's own thread may be writing behind the last page.
    if (this.committing === null) this.volume.shorten(this.sizes().totalBytes);
    return volumeFull(freeBytes, error);
  }

  private hasFreeList(): boolean {
    return (this.root.getStats() as { readonly free: { readonly entryCount: number } }).free.entryCount > 0;
  }

  /** Rewrites the main table unchanged, which frees a page. */
  private touch(): void {
    const writes = new Observed();
    writes.add(this.root.put(passingKey, passingKey));
    writes.add(this.root.remove(passingKey));
  }

  private write(changes: Changes): void {
    const { state, long } = this.tables;
    const writes = new Observed();
    let longKeys: LongKeyWriter | null = null;
    changes.forEach((key, value) => {
      if (key.length > segmentBytes) {
        longKeys ??= new LongKeyWriter(state, long, () => this.nextSpace++);
        longKeys.set(key, value);
      } else if (value === null) {
        writes.add(state.remove(key));
      } else {
        writes.add(state.put(key, value));
      }
    });
    this.writeLong(longKeys, writes);
  }

  private writeLong(longKeys: LongKeyWriter | null, writes: Observed): void {
    if (longKeys === null) return;
    for (const { table, key, value } of longKeys.finish()) {
      writes.add(value === null ? table.remove(key) : table.put(key, value));
    }
    this.tables.mayHaveLongKeys ||= longKeys.created > 0;
  }
}

function openMapped(path: string, wanted: LmdbMap, isDraft: boolean): [RootDatabase, LmdbMap] {
  const openWith = (mapSize: number): RootDatabase =>
    open({
      path,
      noSubdir: true,
      overlappingSync: false,
      noSync: isDraft,
      // Commits are batched explicitly here; lmdb's automatic batching would add a promise that cannot be observed.
      eventTurnBatching: false,
      // For `pagesWritten`. lmdb's types leave the option out.
      ...{ trackMetrics: true },
      mapSize,
      pageSize: newPageBytes,
      maxDbs: 4,
      keyEncoding: "binary",
      encoding: "binary",
    });
  const openUnlessRefused = (mapBytes: number): RootDatabase | null => {
    try {
      return openWith(mapBytes);
    } catch (error) {
      if (error instanceof Error && "code" in error && error.code === mapRefusedCode) return null;
      throw error;
    }
  };
  const root = openUnlessRefused(wanted.bytes);
  if (root !== null) return [root, wanted];
  const map = fallbackMap(wanted.bytes, (mapBytes) => {
    const probe = openUnlessRefused(mapBytes);
    if (probe === null) return null;
    const { lastPageNumber, pageSize } = probe.getStats() as FileStats;
    // Without pending writes, the file is unmapped before this call returns.
    probe.close().catch(ignore);
    return (lastPageNumber + 1) * pageSize;
  });
  return [openWith(map.bytes), map];
}

/**
 * The promises that lmdb returns for single writes. They add nothing to the batch's result, but if a commit fails,
 * their unhandled rejections would crash the process. Most writes of a batch share one.
 */
class Observed {
  private last: Promise<boolean> | null = null;

  add(write: Promise<boolean>): void {
    if (write === this.last) return;
    this.last = write;
    write.catch(ignore);
  }
}

function ignore(): void {}

/**
 * Reports why a commit failed: lmdb's error names a promise that is rejected with the cause, in the same event-loop
 * iteration.
 */
function reportFailure(failure: unknown, end: (error: Error) => void): void {
  const general = toError(failure);
  const cause = (general as Error & { readonly commitError?: Promise<unknown> }).commitError;
  cause?.catch((specific: unknown) => {
    end(specific instanceof Error ? specific : general);
  });
  queueMicrotask(() => queueMicrotask(() => end(general)));
}

type PageStats = {
  readonly pageSize: number;
  readonly treeBranchPageCount: number;
  readonly treeLeafPageCount: number;
  readonly overflowPages: number;
};

type FileStats = PageStats & { readonly lastPageNumber: number; readonly pagesWritten?: number };

function usedPages(stats: PageStats): number {
  return stats.treeBranchPageCount + stats.treeLeafPageCount + stats.overflowPages;
}

function measure(root: RootDatabase, tables: Tables): BackendSizes {
  const whole = root.getStats() as FileStats;
  const used =
    usedPages(whole) +
    usedPages(tables.state.getStats() as PageStats) +
    usedPages(tables.long.getStats() as PageStats);
  return {
    totalBytes: (whole.lastPageNumber + 1) * whole.pageSize,
    inUseBytes: used * whole.pageSize,
    writtenBytes: (whole.pagesWritten ?? 0) * whole.pageSize,
  };
}

/** LMDB's MDB_MAP_FULL. */
const mapFullCode = -30792;

function mapFull(): Error {
  return Object.assign(new Error("MDB_MAP_FULL"), { code: mapFullCode });
}

function volumeFull(freeBytes: number, cause?: unknown): Error {
  return Object.assign(new Error("no space left", { cause }), { code: "full", freeBytes });
}

/** EIO: also what LMDB makes of a write that was cut short, which is how a disk that becomes full shows itself first. */
const shortWriteCodes: ReadonlySet<unknown> = new Set<unknown>(["EIO", 5]);
/** Less room than this after a short write: that was the reason. The log may have given up a segment meanwhile. */
const nothingFreeBytes = 128 * 1024 * 1024;

/** What one needs to know to explain a failure. */
export type FailedFile = {
  readonly path: string;
  /** The free bytes on the file's volume, if available. */
  readonly freeBytes: (() => number) | null;
};

/** Explains an LMDB failure; `whenFull` is the remedy if the disk is full. */
export function explainLmdbFailure(error: unknown, file: FailedFile, whenFull: string): string {
  const code = error instanceof Error && "code" in error ? error.code : undefined;
  const text = errorMessage(error);
  if (code === mapFullCode) {
    return `${file.path} has outgrown the address space of this process: raise its limit (ulimit -v) or, if it has none, add memory; then start the member again`;
  }
  const free =
    error instanceof Error && "freeBytes" in error ? Math.floor(Number(error.freeBytes) / 1024) : null;
  const sizes = free === null ? "" : ` (a commit needs more than the ${free} KiB that are free)`;
  return isLackOfRoom(error, file.freeBytes)
    ? `the disk is full: no room is left on the volume of ${file.path}${sizes}; ${whenFull}`
    : `${file.path}: ${text}`;
}

function isLackOfRoom(error: unknown, freeBytes: FailedFile["freeBytes"]): boolean {
  const code = error instanceof Error && "code" in error ? error.code : undefined;
  const text = errorMessage(error);
  // LMDB adds these words if the system call itself has failed.
  const mayBeShort = shortWriteCodes.has(code) && !text.includes("Attempting to write page");
  return (
    code === "full" ||
    isNoSpace(error) ||
    text.startsWith("No space left") ||
    (mayBeShort && hasNoRoom(freeBytes))
  );
}

function hasNoRoom(freeBytes: FailedFile["freeBytes"]): boolean {
  if (freeBytes === null) return false;
  try {
    return freeBytes() < nothingFreeBytes;
  } catch {
    // The volume cannot even be queried, so the problem is not a full disk.
    return false;
  }
}
