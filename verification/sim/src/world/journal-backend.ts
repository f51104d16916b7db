/**
 * The simulator's stand-in for LMDB: a database in one file of the simulated disk, so that it can be copied, renamed and removed,
 * and its commits suffer the disk's latency, errors and power failures.
 *
 * The file is a journal with one record per commit, which is replayed into a MemoryBackend on open. A torn last record is
 * dropped, as LMDB drops a commit whose meta page was not written. The file takes the room that LMDB's would, not that of the journal.
 *
 * ```
 * record: CRC-32 of the rest · length of the changes · changes
 * change: key length · value length + 1, or 0 to delete · key · value     (all numbers: 4 bytes, big-endian)
 * ```
 */

import { crc32, DiskError, type DiskFile, type HostDisk, type MemoryDisk } from "@quorate/storage";
import {
  type BackendSizes,
  type Changes,
  type Cursor,
  MemoryBackend,
  type PinnedView,
  StoreError,
} from "@quorate/store";
import type { BackendFile, OpenBackend } from "@quorate/store-member/node";
import type { ProcessGate } from "@quorate/testkit/process-gate";
import { PageUse } from "./page-use.ts";

/** A process's disk. What LMDB does synchronously goes to `memory` directly, without latency or faults. */
type Medium = { readonly disk: HostDisk; readonly memory: MemoryDisk; readonly gate: ProcessGate };

/** A commit whose record is being written. */
type Flight = { readonly record: Uint8Array; readonly position: number; isDurable: boolean };

/** Picks one of a database's records, and returns its key with a changed value; null to change none. */
export type RecordDamage = (records: readonly KeyAndValue[]) => KeyAndValue | null;
type KeyAndValue = readonly [key: Uint8Array, value: Uint8Array];

const headerBytes = 8;

/** The databases that were opened on each disk and have not been closed, by path. Their process may have died. */
const opened = new WeakMap<MemoryDisk, Map<string, JournalBackend>>();

/** An open database. Its file must keep its name while it is open. */
export class JournalBackend implements OpenBackend {
  readonly isPersistent = true;
  readonly copiesChanges = true;
  private readonly medium: Medium;
  private readonly path: string;
  private readonly isDraft: boolean;
  private readonly tables = new MemoryBackend();
  private readonly pages = new PageUse();
  readonly peek = this.tables.peek.bind(this.tables);
  /** Scratch files stay in memory, and take no room on the disk. */
  readonly openScratch: OpenBackend["openScratch"] = this.tables.openScratch.bind(this.tables);
  readonly spareBytes = this.tables.spareBytes.bind(this.tables);
  private file: DiskFile;
  private journalBytes = 0;
  /** Like LMDB's file, the reported size shrinks only by defragmentation. */
  private peakBytes = 0;
  private flight: Flight | null = null;
  private isCommitting = false;
  private isDefragmenting = false;
  private failure: StoreError | null = null;
  /** Commits, defragmentation and closing run one after another. */
  private queue: Promise<unknown> = Promise.resolve();

  private constructor(medium: Medium, { path, isDraft = false }: BackendFile, file: DiskFile) {
    this.medium = medium;
    this.path = path;
    this.isDraft = isDraft;
    this.file = file;
  }

  /** Opens or creates the file. @throws StoreError `io` */
  static async open(medium: Medium, options: BackendFile): Promise<JournalBackend> {
    const { disk, memory } = medium;
    const { path } = options;
    const file = await disk
      .open(path, "write")
      .catch((error: unknown) => {
        if (error instanceof DiskError && error.code === "not-found") return disk.open(path, "create");
        throw error;
      })
      .catch((error: unknown) => {
        throw ioError(`${path} cannot be opened`, error);
      });
    const backend = new JournalBackend(medium, options, file);
    backend.assertAlive();
    const journal = memory.contents(path);
    for (const record of recordsIn(journal)) {
      backend.apply(record);
      backend.journalBytes += record.length;
    }
    backend.peakBytes = Math.max(backend.peakBytes, memory.allocate(path, 0));
    // LMDB shows only durable commits, but a killed process may have left one in the page cache.
    memory.tamper(path, { size: backend.journalBytes, write: journal.subarray(0, backend.journalBytes) });
    opened.set(memory, (opened.get(memory) ?? new Map<string, JournalBackend>()).set(path, backend));
    return backend;
  }

  /**
   * Changes a record behind the store's back, whether or not the database is open. LMDB has no checksums, so the journal's stay valid.
   * Returns false, and changes nothing, if no record was picked or the database is being written.
   */
  static damage(memory: MemoryDisk, path: string, damage: RecordDamage): boolean {
    const backend = opened.get(memory)?.get(path);
    const open = backend?.medium.gate.isAlive === true ? backend : null;
    if (open !== null && (open.isCommitting || open.isDefragmenting || open.failure !== null)) return false;
    const tables = new MemoryBackend();
    let position = 0;
    for (const record of recordsIn(memory.contents(path))) {
      tables.commitNow(changesIn(record));
      position += record.length;
    }
    const records: KeyAndValue[] = [];
    for (const cursor = tables.cursor(new Uint8Array(0), null, false); cursor.next();)
      records.push([cursor.key, cursor.value]);
    const damaged = damage(records);
    if (damaged === null) return false;
    const changes: Changes = { forEach: (change) => change(...damaged) };
    if (open === null) memory.tamper(path, { size: position, write: encodeRecord(changes), position });
    else open.commitNow(changes);
    return true;
  }

  get(key: Uint8Array): Uint8Array | undefined {
    return this.tables.get(key);
  }

  cursor(low: Uint8Array, high: Uint8Array | null, reverse: boolean): Cursor {
    return this.tables.cursor(low, high, reverse);
  }

  count(low: Uint8Array, high: Uint8Array | null): number {
    return this.tables.count(low, high);
  }

  pin(): PinnedView {
    const view = this.tables.pin();
    const unpin = this.pages.pin();
    return {
      ...view,
      close() {
        unpin();
        view.close();
      },
    };
  }

  sizes(): BackendSizes {
    return { totalBytes: this.peakBytes, inUseBytes: this.tables.sizes().inUseBytes };
  }

  commit(changes: Changes, done: (error: Error | null) => void): void {
    if (this.isCommitting) throw new Error("a commit is already in progress");
    this.isCommitting = true;
    const record = encodeRecord(changes);
    void this.enqueue(async () => {
      const error = this.failure ?? this.makeRoom(record) ?? (await this.append(record));
      if (error === null) this.apply(record);
      this.isCommitting = false;
      done(error);
    });
  }

  commitNow(changes: Changes): void {
    this.assertAlive();
    if (this.isDefragmenting) throw new Error("the file is being defragmented");
    if (this.failure !== null) throw this.failure;
    const { flight, medium, path } = this;
    // LMDB has one writer, so the commit in progress finishes first.
    if (flight !== null) {
      medium.memory.tamper(path, { write: flight.record, position: flight.position });
      flight.isDurable = true;
    }
    const record = encodeRecord(changes);
    const error = this.makeRoom(record);
    if (error !== null) throw error;
    medium.memory.tamper(path, { write: record, position: this.journalBytes });
    this.journalBytes += record.length;
    this.apply(record);
  }

  /** Replaces the file with one that has a single record, in the same steps as the LMDB backend. */
  async defragment(): Promise<void> {
    if (this.isDefragmenting) throw new StoreError("busy", "the file is being defragmented; try again later");
    this.isDefragmenting = true;
    try {
      await this.enqueue(() => this.rewrite());
    } finally {
      this.isDefragmenting = false;
    }
  }

  close(): Promise<void> {
    return this.enqueue(async () => {
      await this.file.close().catch(() => undefined);
      const byPath = opened.get(this.medium.memory);
      if (byPath?.get(this.path) === this) byPath.delete(this.path);
    });
  }

  private async enqueue(task: () => Promise<void>): Promise<void> {
    const result = this.queue.then(task);
    this.queue = result.catch(() => undefined);
    await result;
  }

  /** Grows the file for a commit, and returns the error if the volume has no room. Pages count only on a volume that has a size. */
  private makeRoom(record: Uint8Array): DiskError | null {
    const { memory, gate } = this.medium;
    if (!gate.isAlive || memory.quotaBytes === Number.POSITIVE_INFINITY) return null;
    try {
      const fileBytes = this.pages.fileBytes(this.tables.sizes().inUseBytes, changesIn(record));
      this.peakBytes = memory.allocate(this.path, Math.max(this.peakBytes, fileBytes));
      return null;
    } catch (error) {
      if (error instanceof DiskError) return error;
      throw error;
    }
  }

  /** Returns null when the record is durable, and otherwise the reason why it never will be. */
  private async append(record: Uint8Array): Promise<StoreError | null> {
    const flight: Flight = { record, position: this.journalBytes, isDurable: false };
    this.flight = flight;
    this.journalBytes += record.length;
    try {
      await this.file.write(record, flight.position);
      if (!this.isDraft) await this.file.datasync();
      return null;
    } catch (error) {
      if (flight.isDurable) return null;
      this.journalBytes = flight.position;
      if (this.medium.gate.isAlive) this.medium.memory.tamper(this.path, { size: flight.position });
      return ioError("the commit failed", error);
    } finally {
      this.flight = null;
    }
  }

  private async rewrite(): Promise<void> {
    if (this.failure !== null) throw this.failure;
    const { disk } = this.medium;
    const densePath = `${this.path}-dense`;
    const record = encodeRecord({
      forEach: (change) => {
        const cursor = this.tables.cursor(new Uint8Array(0), null, false);
        while (cursor.next()) change(cursor.key, cursor.value);
      },
    });
    try {
      await disk.removeTree(densePath);
      const dense = await disk.open(densePath, "create");
      this.medium.memory.allocate(densePath, this.tables.sizes().inUseBytes);
      await dense.write(record, 0);
      await dense.datasync();
      await dense.close();
    } catch (error) {
      await disk.removeTree(densePath).catch(() => undefined);
      throw ioError("the file could not be copied", error);
    }
    try {
      await disk.rename(densePath, this.path);
      await disk.syncDirectory(this.path.slice(0, this.path.lastIndexOf("/")));
      await this.file.close();
      this.file = await disk.open(this.path, "write");
    } catch (error) {
      // After a crash either file may have the name, so neither may change.
      this.failure = ioError("the dense copy could not replace the file", error);
      throw this.failure;
    }
    this.journalBytes = record.length;
    this.peakBytes = this.tables.sizes().inUseBytes;
  }

  private apply(record: Uint8Array): void {
    const changes = changesIn(record);
    const beforeBytes = this.tables.sizes().inUseBytes;
    this.tables.commitNow(changes);
    const { inUseBytes } = this.tables.sizes();
    this.pages.noteCommit(changes, inUseBytes - beforeBytes);
    this.peakBytes = Math.max(this.peakBytes, inUseBytes);
  }

  private assertAlive(): void {
    if (!this.medium.gate.isAlive) throw new Error("a dead process used its disk");
  }
}

function encodeRecord(changes: Changes): Uint8Array {
  const list: (readonly [Uint8Array, Uint8Array | null])[] = [];
  let size = headerBytes;
  changes.forEach((key, value) => {
    list.push([key, value]);
    size += 8 + key.length + (value?.length ?? 0);
  });
  const record = new Uint8Array(size);
  const view = viewOf(record);
  let at = headerBytes;
  for (const [key, value] of list) {
    view.setUint32(at, key.length);
    view.setUint32(at + 4, value === null ? 0 : value.length + 1);
    record.set(key, at + 8);
    if (value !== null) record.set(value, at + 8 + key.length);
    at += 8 + key.length + (value?.length ?? 0);
  }
  view.setUint32(4, size - headerBytes);
  view.setUint32(0, crc32(record, 4, size, 0));
  return record;
}

function* recordsIn(journal: Uint8Array): Generator<Uint8Array> {
  for (let position = 0; ;) {
    const record = recordAt(journal, position);
    if (record === null) return;
    yield record;
    position += record.length;
  }
}

/** Null at the end of the journal, and at a torn record. */
function recordAt(journal: Uint8Array, position: number): Uint8Array | null {
  if (position + headerBytes > journal.length) return null;
  const view = viewOf(journal);
  const end = position + headerBytes + view.getUint32(position + 4);
  if (end > journal.length || crc32(journal, position + 4, end, 0) !== view.getUint32(position)) return null;
  return journal.subarray(position, end);
}

function changesIn(record: Uint8Array): Changes {
  const view = viewOf(record);
  return {
    forEach(change) {
      for (let at = headerBytes; at < record.length;) {
        const keyEnd = at + 8 + view.getUint32(at);
        const valueBytes = view.getUint32(at + 4) - 1;
        const end = keyEnd + Math.max(0, valueBytes);
        change(record.subarray(at + 8, keyEnd), valueBytes < 0 ? null : record.subarray(keyEnd, end));
        at = end;
      }
    },
  };
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

function ioError(what: string, cause: unknown): StoreError {
  return new StoreError("io", `${what}: ${String(cause)}`, cause);
}
