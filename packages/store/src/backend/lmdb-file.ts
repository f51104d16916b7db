/**
 * One open LMDB file: its transactions, its pinned views, and the interpretation of its errors.
 */

import { readU32be } from "@quorate/bytes";
import { errorMessage, toError } from "@quorate/foundation";
import { open, type RootDatabase } from "lmdb";
import { StoreError } from "../store-error.ts";
import { type BackendSizes, type Changes, type PinnedView, pinnedView } from "./backend.ts";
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

  /** Opens or creates the file; `explain` puts LMDB's errors into words. Throws `io`. */
  constructor(path: string, map: LmdbMap, isDraft: boolean, explain: (error: unknown) => string) {
    this.path = path;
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
      throw new StoreError("io", `cannot open ${path}: ${explain(error)}`, error);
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

  /** Commits in one transaction on LMDB's own thread; `done` is called once. */
  commit(changes: Changes, done: (error: Error | null) => void): void {
    let isOver = false;
    const end = (error: Error | null): void => {
      if (isOver) return;
      isOver = true;
      this.measured = null;
      done(error === null ? null : new Error(this.explain(error), { cause: error }));
    };
    if (this.mayOverflow(changes)) {
      queueMicrotask(() => end(mapFull()));
      return;
    }
    this.root
      .batch(() => this.write(changes))
      .then(
        (committed) => end(committed ? null : new Error("LMDB rejected the transaction")),
        (error: unknown) => reportFailure(error, end),
      );
  }

  /** Commits at once. Throws `io`. */
  commitNow(changes: Changes): void {
    try {
      if (this.mayOverflow(changes)) throw mapFull();
      this.root.transactionSync(() => this.write(changes));
    } catch (error) {
      throw new StoreError("io", `the backend could not commit: ${this.explain(error)}`, error);
    }
    this.measured = null;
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
    let [records, bytes] = [0, 0];
    changes.forEach((key, value) => {
      records++;
      bytes += key.length + (value?.length ?? 0);
    });
    // Pages may be half full, and each record may cause an existing page to be copied.
    const { totalBytes } = this.sizes();
    const copiedBytes = Math.min(totalBytes, records * this.pageBytes);
    return totalBytes + 2 * bytes + copiedBytes + mapSlackBytes > this.map.bytes;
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

const noSpaceCodes: ReadonlySet<unknown> = new Set<unknown>(["full", "ENOSPC", 28, "EDQUOT", 122]);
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
  const isFull =
    noSpaceCodes.has(code) ||
    text.startsWith("No space left") ||
    (shortWriteCodes.has(code) && hasNoRoom(file.freeBytes));
  return isFull
    ? `the disk is full: no room is left on the volume of ${file.path}; ${whenFull}`
    : `${file.path}: ${text}`;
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
