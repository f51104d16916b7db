/**
 * The format of the registry's journal, and its reader.
 *
 * The first line names the format. Every other line is a CRC-32 and a JSON value: a record that changed, or the time of a write.
 * The time comes with an upper bound of the indexes in use. Of several records about one instance, the last counts.
 * A reader ignores fields that it does not know.
 *
 *     quorate-registry-journal 1
 *     5a0c3f12 {"kind":"time","ms":1767225600000,"reservedIndex":1002}
 *     91be07d4 {"kind":"instance","namespace":"default","service":"web","id":"web-1",…}
 */

import { crc32 } from "node:zlib";
import { errorMessage } from "@quorate/foundation";
import { keyOf, type RegistryRecord, readRecord } from "@quorate/registry";
import { type Disk, DiskError, type DiskFile } from "@quorate/storage";

const formatName = "quorate-registry-journal";
const formatVersion = "1";
/** No record is longer: beyond this a line has lost its end. */
const lineBytesMax = 1024 * 1024;
/** Bytes that are read or written at a time, so that other work runs in between. */
export const chunkBytes = 64 * 1024;
const checksumChars = 8;
const lineFeed = 10;

/** The first line of a journal. */
export const headLine = `${formatName} ${formatVersion}\n`;

/** Encodes a record or a time as a line. */
export function lineOf(value: object): string {
  const text = JSON.stringify(value);
  return `${checksumOf(text)} ${text}\n`;
}

/** The content of a journal, as far as it can be read. */
export class JournalReader {
  /** The last record of each instance, and the length of its line in bytes. */
  readonly entries = new Map<string, { readonly record: RegistryRecord; readonly bytes: number }>();
  /** The latest time of a write, in milliseconds since 1970; 0: none. */
  savedMs = 0;
  /** The greatest index that was reserved; 0: none. */
  reservedIndex = 0;
  /** Length of the complete lines. What follows was being written when the process stopped, and was never acknowledged. */
  bytes = 0;
  /** The first thing that is wrong with the file, worded to follow its name; null: nothing. */
  damage: string | null = null;
  private line = 0;
  private isForeign = false;

  /** Never rejects. A file that does not exist is empty. The journal begins at byte `offset`. */
  async read(disk: Disk, path: string, offset = 0): Promise<void> {
    this.bytes = offset;
    let file: DiskFile | null = null;
    try {
      file = await disk.open(path, "read");
      await this.readLines(file);
    } catch (error) {
      if (isMissing(error)) return;
      const reason = error instanceof DiskError ? error.what : errorMessage(error);
      this.damage ??= `cannot be read after line ${this.line} (${reason})`;
    } finally {
      await file?.close().catch(() => undefined);
    }
  }

  private async readLines(file: DiskFile): Promise<void> {
    const chunk = Buffer.alloc(chunkBytes);
    let rest = Buffer.alloc(0);
    for (;;) {
      const count = await file.read(chunk, this.bytes + rest.length);
      const bytes = Buffer.concat([rest, chunk.subarray(0, count)]);
      let from = 0;
      for (let end = bytes.indexOf(lineFeed); end >= 0; end = bytes.indexOf(lineFeed, from)) {
        this.take(bytes.subarray(from, end));
        from = end + 1;
      }
      this.bytes += from;
      rest = bytes.subarray(from);
      if (rest.length > lineBytesMax) throw new Error("an unterminated line");
      if (count < chunk.length) return;
    }
  }

  private take(line: Buffer): void {
    this.line++;
    if (this.isForeign) return;
    try {
      if (this.line === 1) this.takeHead(line.toString("utf8"));
      else this.takeEntry(line);
    } catch (error) {
      this.damage ??= `is damaged in line ${this.line} (${errorMessage(error)})`;
    }
  }

  private takeHead(text: string): void {
    const [name, version] = text.split(" ");
    if (name !== formatName || version === undefined) throw new Error("it does not name the format");
    if (version === formatVersion) return;
    this.isForeign = true;
    this.damage = `has format ${version}, which this release does not support`;
  }

  private takeEntry(line: Buffer): void {
    const text = line.subarray(checksumChars + 1);
    if (line.toString("latin1", 0, checksumChars) !== checksumOf(text)) throw new Error("wrong checksum");
    const value = JSON.parse(text.toString("utf8")) as {
      readonly kind: string;
      readonly ms: number;
      readonly reservedIndex?: number;
    };
    if (value.kind === "time") {
      // The clock may have been set back since.
      this.savedMs = Math.max(this.savedMs, value.ms);
      this.reservedIndex = Math.max(this.reservedIndex, value.reservedIndex ?? 0);
    } else {
      const record = readRecord(value);
      this.entries.set(keyOf(record), { record, bytes: line.length + 1 });
    }
  }
}

function isMissing(error: unknown): boolean {
  if (!(error instanceof DiskError)) return false;
  return error.code === "not-found" || (error.cause as NodeJS.ErrnoException | undefined)?.code === "ENOTDIR";
}

function checksumOf(text: string | Uint8Array): string {
  return crc32(text).toString(16).padStart(checksumChars, "0");
}
