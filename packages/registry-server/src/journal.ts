/**
 * The registry's records on disk, so that a member that starts again knows what it looked after.
 *
 * The file `registry/journal` has a line per record that changed, behind its checksum; of several about one instance the last
 * counts. It is written some time after the change, and synced only when it is written anew: the last moments are known to the
 * other members, and to clients that report.
 *
 *     quorate-registry-journal 1
 *     5a0c3f12 {"kind":"time","ms":1767225600000}
 *     91be07d4 {"kind":"instance","namespace":"default","service":"web","id":"web-1",…}
 */

import { createReadStream } from "node:fs";
import { type FileHandle, mkdir, open, truncate } from "node:fs/promises";
import { dirname, join } from "node:path";
import { crc32 } from "node:zlib";
import { renameFile, replaceFile } from "@quorate/member/node";
import { keyOf, type RegistryJournal, type RegistryRecord, readRecord } from "@quorate/registry";

/** Times in milliseconds. */
export type JournalTiming = {
  /** Changes wait for so long to be written together. */
  readonly gatherMs: number;
  /** Between two attempts while the disk refuses. */
  readonly retryMs: number;
  /** So often the time is written at least, as a sign that the member was there. */
  readonly signMs: number;
};

/** What {@link openJournal} is told. */
export type JournalSettings = {
  /** The member's data directory; nobody else may write there. */
  readonly directory: string;
  /** Takes sentences for the log: a damaged file, a disk that refuses (once, until it has worked again). */
  readonly onWarning: (text: string) => void;
  readonly timing?: Partial<JournalTiming>;
};

/** A journal that is open. */
export type OpenJournal = {
  readonly journal: RegistryJournal;
  /** What it held, and when it was written last, in milliseconds since 1970; 0: never. */
  readonly restored: { readonly records: readonly RegistryRecord[]; readonly savedMs: number };
  /** Writes what waits, durably. */
  close(): Promise<void>;
};

const timingDefault: JournalTiming = { gatherMs: 100, retryMs: 30_000, signMs: 600_000 };
const formatName = "quorate-registry-journal";
const formatVersion = "1";
/** No record is longer: beyond it a line has lost its end. */
const lineBytesMax = 1024 * 1024;
/** Read and written at a time, in bytes and in characters: others have their turn in between. */
const portion = 64 * 1024;
/** A shorter file is never written anew. */
const anewBytesMin = 1024 * 1024;
const checksumChars = 8;
const lineFeed = 10;

/** Opens the journal, or makes it. Never fails: without a disk the member goes on, and has forgotten its instances when it starts again. */
export async function openJournal({ directory, onWarning, timing }: JournalSettings): Promise<OpenJournal> {
  const path = join(directory, "registry", "journal");
  const reader = new JournalReader();
  await reader.read(path);
  const records = Array.from(reader.entries.values(), ({ record }) => record);
  const writer = new JournalWriter(path, onWarning, { ...timingDefault, ...timing });
  await writer.begin(reader, records);
  return { journal: writer, restored: { records, savedMs: reader.savedMs }, close: () => writer.close() };
}

/** What a file has, as far as it can be read. */
class JournalReader {
  /** The last of each instance, and the length of its line. */
  readonly entries = new Map<string, { readonly record: RegistryRecord; readonly bytes: number }>();
  savedMs = 0;
  /** Up to the end of the last line that has one: what is behind it was being written when the process ended. */
  bytes = 0;
  /** What is wrong with the file, first of all, as a sentence goes on behind its name; null: nothing. */
  damage: string | null = null;
  private line = 0;
  private isForeign = false;

  /** Never rejects. */
  async read(path: string): Promise<void> {
    let rest = Buffer.alloc(0);
    try {
      for await (const part of createReadStream(path, { highWaterMark: portion }) as AsyncIterable<Buffer>) {
        const bytes = Buffer.concat([rest, part]);
        let from = 0;
        for (let end = bytes.indexOf(lineFeed); end >= 0; end = bytes.indexOf(lineFeed, from)) {
          this.take(bytes.subarray(from, end));
          from = end + 1;
        }
        this.bytes += from;
        rest = bytes.subarray(from);
        if (rest.length > lineBytesMax) throw new Error("a line without an end");
      }
    } catch (error) {
      if (["ENOENT", "ENOTDIR"].includes((error as NodeJS.ErrnoException).code ?? "")) return;
      this.damage ??= `cannot be read behind line ${this.line} (${messageOf(error)})`;
    }
  }

  private take(line: Buffer): void {
    this.line++;
    if (this.isForeign) return;
    try {
      if (this.line === 1) this.takeHead(line.toString("utf8"));
      else this.takeEntry(line);
    } catch (error) {
      this.damage ??= `is damaged in line ${this.line} (${messageOf(error)})`;
    }
  }

  private takeHead(text: string): void {
    const [name, version] = text.split(" ");
    if (name !== formatName || version === undefined) throw new Error("it does not name the format");
    if (version === formatVersion) return;
    this.isForeign = true;
    this.damage = `has format ${version}, which this release does not know`;
  }

  private takeEntry(line: Buffer): void {
    const text = line.subarray(checksumChars + 1);
    if (line.toString("latin1", 0, checksumChars) !== checksumOf(text)) throw new Error("wrong checksum");
    const value = JSON.parse(text.toString("utf8")) as { readonly kind: string; readonly ms: number };
    if (value.kind === "time") {
      // The clock may have been set back since.
      this.savedMs = Math.max(this.savedMs, value.ms);
    } else {
      const record = readRecord(value);
      this.entries.set(keyOf(record), { record, bytes: line.length + 1 });
    }
  }
}

class JournalWriter implements RegistryJournal {
  private readonly path: string;
  private readonly onWarning: (text: string) => void;
  private readonly timing: JournalTiming;
  private readonly signs: NodeJS.Timeout;
  /** Changes that are not written, the last of each instance. */
  private readonly waiting = new Map<string, RegistryRecord>();
  private all: () => Iterable<RegistryRecord> = () => [];
  /** Null: the file must be written anew before anything is added. */
  private file: FileHandle | null = null;
  private bytes = 0;
  /** How long the file was without what is out of date, when that was known last. */
  private heldBytes = 0;
  /** Where a damaged file goes when another takes its place; null: there is none. */
  private aside: string | null = null;
  private isRefused = false;
  private timer: NodeJS.Timeout | null = null;
  private work: Promise<void> | null = null;
  private isClosed = false;

  constructor(path: string, onWarning: (text: string) => void, timing: JournalTiming) {
    this.path = path;
    this.onWarning = onWarning;
    this.timing = timing;
    this.signs = setInterval(() => this.schedule(0), timing.signMs).unref();
  }

  /** Goes on with a file that was read. */
  async begin(found: JournalReader, records: readonly RegistryRecord[]): Promise<void> {
    this.all = () => records;
    if (found.damage !== null) {
      this.aside = `${this.path}.damaged-${new Date().toISOString().replaceAll(":", "-")}`;
      this.onWarning(
        `${this.path} ${found.damage}: it is kept as ${this.aside}. ${records.length} records of it are used, and the other members bring the rest. Look at the disk; then the file can go`,
      );
    } else if (found.bytes > 0) {
      this.bytes = found.bytes;
      for (const { bytes } of found.entries.values()) this.heldBytes += bytes;
      await this.reopen().catch((error: unknown) => this.refuse(error));
    }
    await this.write();
  }

  append(records: readonly RegistryRecord[], all: () => Iterable<RegistryRecord>): void {
    if (this.isClosed) return;
    this.all = all;
    for (const record of records) this.waiting.set(keyOf(record), record);
    this.schedule(this.timing.gatherMs);
  }

  async close(): Promise<void> {
    this.isClosed = true;
    clearInterval(this.signs);
    if (this.timer !== null) clearTimeout(this.timer);
    await this.work;
    await this.write();
    await this.file?.sync().catch((error: unknown) => this.refuse(error));
    await this.file?.close();
    this.file = null;
  }

  private schedule(delayMs: number): void {
    if (this.isClosed || this.timer !== null || this.work !== null) return;
    const waitMs = this.isRefused ? this.timing.retryMs : delayMs;
    this.timer = setTimeout(() => {
      this.timer = null;
      this.work = this.write().then(() => {
        this.work = null;
        if (this.isRefused || this.waiting.size > 0) this.schedule(this.timing.gatherMs);
      });
    }, waitMs).unref();
  }

  /** Never rejects. */
  private async write(): Promise<void> {
    const isLong = this.bytes > anewBytesMin && this.bytes > 2 * this.heldBytes;
    try {
      if (this.file === null || isLong) await this.writeAnew();
      else this.bytes += await this.put(this.file, "", this.waiting.values());
      this.isRefused = false;
    } catch (error) {
      await this.refuse(error);
    }
  }

  private async writeAnew(): Promise<void> {
    // Windows cannot replace a file that is open.
    const former = this.file;
    this.file = null;
    await former?.close();
    await mkdir(dirname(this.path), { recursive: true, mode: 0o700 });
    const write = async (file: FileHandle): Promise<number> => {
      const bytes = await this.put(file, `${formatName} ${formatVersion}\n`, this.all());
      if (this.aside !== null) {
        await file.sync();
        await renameFile(this.path, this.aside);
        this.aside = null;
      }
      return bytes;
    };
    this.bytes = await replaceFile(this.path, write, { isOnlyWriter: true });
    this.heldBytes = this.bytes;
    this.file = await open(this.path, "a");
  }

  /** Cuts off what has no end, and goes on behind the rest. */
  private async reopen(): Promise<void> {
    await truncate(this.path, this.bytes);
    this.file = await open(this.path, "a");
  }

  /** Writes records, as they are at this moment, behind the time; returns how many bytes that were. Nothing waits any more. */
  private async put(file: FileHandle, head: string, records: Iterable<RegistryRecord>): Promise<number> {
    const present = [...records];
    this.waiting.clear();
    let text = head + lineOf({ kind: "time", ms: Date.now() });
    let bytes = 0;
    const flush = async (): Promise<void> => {
      const part = Buffer.from(text);
      text = "";
      bytes += part.length;
      await file.appendFile(part);
    };
    for (const record of present) {
      text += lineOf(record);
      if (text.length >= portion) await flush();
    }
    await flush();
    return bytes;
  }

  private async refuse(cause: unknown): Promise<void> {
    const { file } = this;
    this.file = null;
    await file?.close().catch(() => undefined);
    if (this.isRefused) return;
    this.isRefused = true;
    this.onWarning(
      `${this.path} cannot be written (${messageOf(cause)}). The member goes on; should it start again, it asks the others for its instances. Make room, or allow it to write there: it tries again every ${this.timing.retryMs / 1000} s`,
    );
  }
}

function lineOf(value: object): string {
  const text = JSON.stringify(value);
  return `${checksumOf(text)} ${text}\n`;
}

function checksumOf(text: string | Uint8Array): string {
  return crc32(text).toString(16).padStart(checksumChars, "0");
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
