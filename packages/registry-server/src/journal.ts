/**
 * The records of AP namespaces on disk, in the file `registry/journal`. See journal-format.ts for its format.
 *
 * Changes are written in batches, one at a time, each with one sync (group commit). A caller that waits starts a batch at once;
 * changes that nobody waits for, such as health and records from peers, are collected for a moment first. The file is rewritten
 * when more than half of it is out of date.
 */

import { type CancelTimer, type Clock, toError } from "@quorate/foundation";
import { keyOf, packRecord, type RegistryJournal, type RegistryRecord } from "@quorate/registry";
import { DataPaths, type Disk, DiskError, type DiskFile, type Volume } from "@quorate/storage";
import { chunkBytes, headLine, JournalReader, lineOf } from "./journal-format.ts";

/** Times in milliseconds. */
export type JournalTiming = {
  /** How long changes are collected when no caller waits for them. */
  readonly gatherMs: number;
  /** Between two attempts while the disk rejects writes. */
  readonly retryMs: number;
  /** The time is written at least this often, so that a restart can tell how long the member was down. */
  readonly signMs: number;
};

/** Options of {@link openJournal}. */
export type JournalSettings = {
  /** The member's data directory. No other process may write there. */
  readonly directory: string;
  readonly disk: Disk;
  /** The account of its volume. Default: none. @internal */
  readonly volume?: Volume | undefined;
  readonly clock: Clock;
  /** Milliseconds since 1970. */
  readonly wallNow: () => number;
  /** Receives log messages: a damaged file, a disk that rejects writes (once, until it has worked again), or records omitted from a restore. */
  readonly onWarning: (text: string, kind: "damaged" | "unwritable" | "omitted") => void;
  /** Called once when a sync fails. Nothing is known about the file then, and the member must stop. */
  readonly onFailure: (error: Error) => void;
  readonly timing?: Partial<JournalTiming>;
};

/** An open journal. */
export type OpenJournal = {
  readonly journal: RegistryJournal;
  /** What it held, and when it was last written, in milliseconds since 1970; 0: never. */
  readonly restored: {
    readonly records: readonly RegistryRecord[];
    readonly savedMs: number;
    readonly reservedIndex: number;
  };
  /** The journal's current contents, including pending records. */
  contents(): OpenJournal["restored"];
  /** The number of times that records were appended. @internal */
  changes(): number;
  /** Writes and syncs pending records, and closes the file. */
  close(): Promise<void>;
};

const timingDefault: JournalTiming = { gatherMs: 100, retryMs: 5000, signMs: 600_000 };
/** A shorter file is never rewritten. */
const rewriteBytesMin = 1024 * 1024;

/** Opens or creates the journal. Never rejects: while the disk rejects writes, the member serves reads and `sync` rejects. */
export async function openJournal(settings: JournalSettings): Promise<OpenJournal> {
  const writer = new JournalWriter(settings);
  const reader = new JournalReader();
  await reader.read(settings.disk, writer.path);
  const records = Array.from(reader.entries.values(), ({ record }) => record);
  await writer.begin(reader, records);
  return {
    journal: writer,
    restored: { records, savedMs: reader.savedMs, reservedIndex: reader.reservedIndex },
    contents: () => writer.contents(),
    changes: () => writer.changes,
    close: () => writer.close(),
  };
}

class JournalWriter implements RegistryJournal {
  readonly path: string;
  changes = 0;
  private readonly folder: string;
  private readonly settings: JournalSettings;
  private readonly timing: JournalTiming;
  /** Changes that are not written yet, the last of each instance. */
  private readonly pending = new Map<string, RegistryRecord>();
  private all: () => Iterable<RegistryRecord> = () => [];
  /** Null: the file must be rewritten before anything is appended. */
  private file: DiskFile | null = null;
  private bytes = 0;
  /** The length of each instance's last line, and their sum. */
  private readonly lineBytes = new Map<string, number>();
  private liveBytes = 0;
  /** Where a damaged file is moved when another replaces it; null: there is none. */
  private asidePath: string | null = null;
  /** Why the last batch failed; null: it is durable. */
  private error: Error | null = null;
  /** The batch that is being written, and the one after it if a caller waits for that. Neither rejects. */
  private running: Promise<Error | null> | null = null;
  private next: Promise<Error | null> | null = null;
  private cancelBatch: CancelTimer | null = null;
  private cancelSign: CancelTimer | null = null;
  private reservedIndex = 0;
  /** The reservation has risen since the last batch began. */
  private isReserving = false;
  private isClosed = false;
  private hasFailed = false;

  constructor(settings: JournalSettings) {
    this.settings = settings;
    this.timing = { ...timingDefault, ...settings.timing };
    const paths = new DataPaths({ dataDir: settings.directory });
    this.folder = paths.registryDir;
    this.path = paths.registryJournalFile;
  }

  /** Continues a file that was read. */
  async begin(found: JournalReader, records: readonly RegistryRecord[]): Promise<void> {
    const { wallNow, onWarning } = this.settings;
    this.all = () => records;
    this.reservedIndex = found.reservedIndex;
    if (found.damage !== null) {
      this.asidePath = `${this.path}.damaged-${Math.round(wallNow())}`;
      onWarning(
        `${this.path} ${found.damage}: it is kept as ${this.asidePath}. ${records.length} records of it are used, and the other members supply the rest. Check the disk; then the file can be deleted`,
        "damaged",
      );
    } else if (found.bytes > 0) {
      for (const [key, { bytes }] of found.entries) this.count(key, bytes);
      await this.reopen(found.bytes).catch((error: unknown) => this.noteError(error));
    }
    await this.startBatch();
    this.sign();
  }

  append(records: readonly RegistryRecord[], all: () => Iterable<RegistryRecord>): void {
    if (this.isClosed) return;
    this.all = all;
    if (records.length > 0) this.changes++;
    for (const record of records) this.pending.set(keyOf(record), record);
    this.schedule();
  }

  contents(): OpenJournal["restored"] {
    const { reservedIndex, settings } = this;
    return { records: [...this.all()], savedMs: Math.round(settings.wallNow()), reservedIndex };
  }

  reserveIndex(index: number): void {
    if (index <= this.reservedIndex) return;
    this.reservedIndex = index;
    this.isReserving = true;
    this.schedule();
  }

  async sync(): Promise<void> {
    if (this.isClosed) throw new Error("the member is stopping");
    // After an error only the timer tries again, because each attempt rewrites the whole file.
    const isNeeded = this.error === null && this.pending.size > 0;
    const error = await (isNeeded ? this.nextBatch() : (this.error ?? this.running));
    if (error !== null) throw error;
  }

  async close(): Promise<void> {
    this.isClosed = true;
    this.cancelSign?.();
    await this.nextBatch();
    await this.closeFile();
  }

  private sign(): void {
    this.cancelSign = this.settings.clock.setTimer(() => {
      this.schedule();
      this.sign();
    }, this.timing.signMs);
  }

  private schedule(): void {
    if (this.isClosed || this.hasFailed || this.running !== null) return;
    const { gatherMs, retryMs } = this.timing;
    this.cancelBatch ??= this.settings.clock.setTimer(
      () => void this.nextBatch(),
      this.error === null ? gatherMs : retryMs,
    );
  }

  /** A batch that starts after this call. */
  private nextBatch(): Promise<Error | null> {
    if (this.next !== null) return this.next;
    if (this.running === null) return this.startBatch();
    this.next = this.running.then(() => {
      this.next = null;
      return this.startBatch();
    });
    return this.next;
  }

  private startBatch(): Promise<Error | null> {
    this.cancelBatch?.();
    this.cancelBatch = null;
    this.running = this.writeBatch().then(() => {
      this.running = null;
      if (this.error !== null || this.pending.size > 0 || this.isReserving) this.schedule();
      return this.error;
    });
    return this.running;
  }

  private async writeBatch(): Promise<void> {
    if (this.hasFailed) return;
    const isLong = this.bytes > rewriteBytesMin && this.bytes > 2 * this.liveBytes;
    // Without room for a copy, a long file grows a little more.
    const isDue = isLong && (this.settings.volume?.availableBytes() ?? Infinity) > this.liveBytes;
    try {
      if (this.file === null || isDue) await this.rewrite();
      else await this.write(this.file, "", this.pending.values());
      this.error = null;
    } catch (error) {
      await this.noteError(error);
    }
  }

  /** Replaces the file by one that holds only the present records. */
  private async rewrite(): Promise<void> {
    const { disk } = this.settings;
    const draftPath = `${this.path}.new`;
    this.settings.volume?.claim("a copy of the journal", this.liveBytes, "borrow").release();
    // Windows cannot replace a file that is open.
    await this.closeFile();
    await disk.createDirectory(this.folder);
    if ((await disk.list(this.folder)).includes("journal.new")) await disk.remove(draftPath);
    this.file = await disk.open(draftPath, "create");
    this.bytes = 0;
    this.lineBytes.clear();
    this.liveBytes = 0;
    try {
      await this.write(this.file, headLine, this.all());
    } catch (error) {
      // A draft that filled the disk must not keep it full.
      await this.closeFile();
      await disk.remove(draftPath).catch(() => undefined);
      throw error;
    }
    await this.closeFile();
    if (this.asidePath !== null) await disk.rename(this.path, this.asidePath);
    this.asidePath = null;
    await disk.rename(draftPath, this.path);
    await this.mustSync(disk.syncDirectory(this.folder));
    this.file = await disk.open(this.path, "write");
  }

  /** Truncates an incomplete last line. The name is synced because the process may have stopped just after a rewrite. */
  private async reopen(bytes: number): Promise<void> {
    const { disk } = this.settings;
    this.file = await disk.open(this.path, "write");
    await this.file.truncate(bytes);
    await this.mustSync(this.file.datasync());
    await this.mustSync(disk.syncDirectory(this.folder));
    this.bytes = bytes;
  }

  /** Appends the time and the records as they are now, and syncs. */
  private async write(file: DiskFile, head: string, records: Iterable<RegistryRecord>): Promise<void> {
    const present = [...records];
    const startBytes = this.bytes;
    this.pending.clear();
    this.isReserving = false;
    const { reservedIndex } = this;
    let text = head + lineOf({ kind: "time", ms: Math.round(this.settings.wallNow()), reservedIndex });
    for (const record of present) {
      if (text.length >= chunkBytes) {
        await this.put(file, text);
        text = "";
      }
      const line = lineOf(packRecord(record));
      this.count(keyOf(record), Buffer.byteLength(line));
      text += line;
    }
    if (this.bytes === startBytes && file.writeDurably !== undefined) {
      // One system call instead of two. Only a full disk proves that the write failed, rather than the sync.
      const bytes = Buffer.from(text);
      await file.writeDurably(bytes, this.bytes).catch((error: unknown) => {
        if (!(error instanceof DiskError && error.code === "full")) this.fail(error);
        throw error;
      });
      this.bytes += bytes.length;
    } else {
      await this.put(file, text);
      await this.mustSync(file.datasync());
    }
  }

  private async put(file: DiskFile, text: string): Promise<void> {
    const bytes = Buffer.from(text);
    await file.write(bytes, this.bytes);
    this.bytes += bytes.length;
  }

  private count(key: string, bytes: number): void {
    this.liveBytes += bytes - (this.lineBytes.get(key) ?? 0);
    this.lineBytes.set(key, bytes);
  }

  private async mustSync(syncing: Promise<void>): Promise<void> {
    try {
      await syncing;
    } catch (error) {
      this.fail(error);
      throw error;
    }
  }

  private fail(error: unknown): void {
    this.hasFailed = true;
    this.settings.onFailure(toError(error));
  }

  private async closeFile(): Promise<void> {
    const { file } = this;
    this.file = null;
    await file?.close().catch(() => undefined);
  }

  private async noteError(cause: unknown): Promise<void> {
    const isFirst = this.error === null;
    const reason = cause instanceof DiskError ? cause.what : toError(cause).message;
    this.error = new Error(`${this.path} cannot be written (${reason})`, { cause });
    await this.closeFile();
    if (!isFirst || this.hasFailed) return;
    this.settings.onWarning(
      `${this.error.message}. Until it can, this member acknowledges no change to an AP namespace. Free disk space or fix the permissions; the member retries every ${this.timing.retryMs / 1000} s`,
      "unwritable",
    );
  }
}
