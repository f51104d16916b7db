/**
 * The snapshot format: the whole state as a byte stream, which may be split at any point.
 *
 * ```
 * "QSNP" · format (1 byte) · records · 0 · number of records (varint) · CRC-32C (4 bytes) · SHA-256 (32 bytes)
 * record: key length (varint, ≥ 1) · key · value length (varint) · value
 * ```
 *
 * Keys are stored keys without their generation, in ascending order, the meta record first. Both checksums cover
 * everything before the CRC.
 *
 * Format 1 is *portable*: it has the layout of state formats 1 to 3 (`keys/portable-layout.ts`), and every release reads it. Backups
 * use it. Format 2 is *native*: the records of state format 4 with their checksums, which need no conversion on either side.
 */

import { compareBytes, crc32c, equalBytes, noBytes, readU32be } from "@quorate/foundation/bytes";
import { Table } from "../keys/key-layout.ts";
import { StoreError } from "../store-error.ts";
import { decodePortableMeta } from "./meta.ts";
import type { Hasher } from "./sha256.ts";

/** What a snapshot begins with. */
export const snapshotMagic: Uint8Array = Uint8Array.of(0x51, 0x53, 0x4e, 0x50);
/** The byte behind it. */
export const SnapshotFormat = { portable: 1, native: 2 } as const;
export type SnapshotFormat = (typeof SnapshotFormat)[keyof typeof SnapshotFormat];
const recordBytesMax = 1024 * 1024 * 1024;
/** Room that is taken for a record as soon as its length is known; for a longer one no more than twice what has come. */
const trustedBytes = 32 * 1024 * 1024;

/** A stored key and its value. */
export type SnapshotRecord = { readonly key: Uint8Array; readonly value: Uint8Array };

/** Takes a snapshot's bytes as they come, and gives back records with stored keys. Throws `corrupt` or `format`. */
export class SnapshotParser {
  /** Null until the head has been read. */
  format: SnapshotFormat | null = null;
  private readonly generation: number;
  private readonly hasher: Hasher;
  /** The beginning of a record, a view of what `room` begins with. */
  private unread: Uint8Array = noBytes;
  private room: Uint8Array = noBytes;
  /** Bytes of a record that is longer than what has come; 0 where that is unknown. */
  private neededBytes = 0;
  /** How much of `unread` is in the checksums already. */
  private summedBytes = 0;
  private crcSoFar = 0;
  private records = 0;
  private isFinished = false;
  private recordsRead = false;
  private lastKey: Uint8Array = noBytes;
  private batch: SnapshotRecord[] = [];
  private bytesInBatch = 0;

  /** `generation`: which the keys get. */
  constructor(generation: number, hasher: Hasher) {
    this.generation = generation;
    this.hasher = hasher;
  }

  /** Records that wait to be taken, and their bytes. */
  get batchRecords(): number {
    return this.batch.length;
  }

  get batchBytes(): number {
    return this.bytesInBatch;
  }

  /** The CRC-32C, once the snapshot is finished. */
  get crc(): number {
    return this.crcSoFar;
  }

  /** Hands out the records that were read since the last call. */
  takeBatch(): readonly SnapshotRecord[] {
    const { batch } = this;
    this.batch = [];
    this.bytesInBatch = 0;
    return batch;
  }

  /** Takes the next bytes. */
  write(chunk: Uint8Array): void {
    let rest = chunk;
    if (this.unread.length < this.neededBytes) {
      rest = chunk.subarray(this.neededBytes - this.unread.length);
      this.append(chunk.subarray(0, chunk.length - rest.length));
      if (this.unread.length < this.neededBytes) {
        // A long record is summed up as it comes, not in one go when it is whole.
        this.sumTo(this.unread.length);
        return;
      }
      this.read();
    }
    if (rest.length === 0) return;
    this.append(rest);
    this.read();
  }

  /** Checks that everything came. */
  finish(): void {
    if (this.isFinished) return;
    if (!this.recordsRead) throw damaged("it is truncated");
    const trailer = this.unread;
    const counted = varintAt(trailer, 0);
    if (counted === null || trailer.length !== counted.end + 36) throw damaged("it ends in the wrong place");
    this.sum(trailer.subarray(0, counted.end));
    if (counted.value !== this.records) throw damaged("records are missing");
    if (readU32be(trailer, counted.end) !== this.crcSoFar) throw damaged("its CRC differs");
    if (!equalBytes(trailer.subarray(counted.end + 4), this.hasher.digest()))
      throw damaged("its SHA-256 differs");
    this.isFinished = true;
  }

  /** Copies bytes behind those that are unread. */
  private append(bytes: Uint8Array): void {
    const length = this.unread.length + bytes.length;
    if (length > this.room.length) {
      // A length may be wrong; but each time that the room grows, everything is copied in one go.
      const roomMax = Math.max(trustedBytes, 2 * length);
      this.room = new Uint8Array(Math.max(length, Math.min(this.neededBytes, roomMax)));
      this.room.set(this.unread);
    }
    this.room.set(bytes, this.unread.length);
    this.unread = this.room.subarray(0, length);
  }

  /** Reads the records that are whole. */
  private read(): void {
    this.neededBytes = 0;
    const known = this.batch.length;
    let at = 0;
    if (this.format === null) {
      if (this.unread.length < snapshotMagic.length + 1) return;
      this.readHead();
      at = snapshotMagic.length + 1;
    }
    while (!this.recordsRead) {
      const end = this.readRecord(at);
      if (end === at) break;
      at = end;
    }
    if (at === 0) return;
    this.sumTo(at);
    this.unread = this.unread.subarray(at);
    this.summedBytes = 0;
    // The records stay in it until they are taken, and longer.
    this.room = noBytes;
    this.placeKeys(known);
  }

  private readHead(): void {
    for (let at = 0; at < snapshotMagic.length; at++) {
      if (this.unread[at] !== snapshotMagic[at]) throw damaged("it does not begin like a snapshot");
    }
    const format = this.unread[snapshotMagic.length];
    if (format !== SnapshotFormat.portable && format !== SnapshotFormat.native) {
      throw new StoreError(
        "format",
        `the snapshot has format ${format}, but this version supports ${SnapshotFormat.native}`,
      );
    }
    this.format = format;
  }

  /** Reads a record or the zero behind the last; returns the position behind it, or `at` when bytes are missing. */
  private readRecord(at: number): number {
    const bytes = this.unread;
    const keyLength = varintAt(bytes, at);
    if (keyLength === null) return at;
    if (keyLength.value === 0) {
      this.recordsRead = true;
      return keyLength.end;
    }
    if (keyLength.value > recordBytesMax) throw damaged("a key exceeds the maximum");
    const keyEnd = keyLength.end + keyLength.value;
    const valueLength = keyEnd > bytes.length ? null : varintAt(bytes, keyEnd);
    if (valueLength === null) return at;
    if (valueLength.value > recordBytesMax) throw damaged("a value exceeds the maximum");
    const end = valueLength.end + valueLength.value;
    if (end > bytes.length) {
      this.neededBytes = end - at;
      return at;
    }
    // With the byte before it, the last of its length, which gives its place to the generation.
    this.batch.push({
      key: bytes.subarray(keyLength.end - 1, keyEnd),
      value: bytes.subarray(valueLength.end, end),
    });
    this.records++;
    return end;
  }

  /** Makes stored keys of those from the batch's position `from` on, whose bytes are in the checksums. */
  private placeKeys(from: number): void {
    for (let at = from; at < this.batch.length; at++) {
      const { key, value } = this.batch[at] as SnapshotRecord;
      key[0] = this.generation;
      if (compareBytes(key, this.lastKey) <= 0) {
        this.batch.length = at;
        throw damaged("its keys are out of order");
      }
      this.lastKey = key;
      this.bytesInBatch += key.length + value.length;
    }
  }

  private sumTo(end: number): void {
    this.sum(this.unread.subarray(this.summedBytes, end));
    this.summedBytes = end;
  }

  private sum(bytes: Uint8Array): void {
    this.crcSoFar = crc32c(bytes, this.crcSoFar);
    this.hasher.update(bytes);
  }
}

/** What a snapshot holds. */
export type SnapshotStatistics = {
  readonly revision: number;
  /** Entry of the log that it is as of. */
  readonly appliedIndex: number;
  /** Keys that live. */
  readonly keys: number;
  readonly crc: number;
};

/** Checks a snapshot and counts its contents, without keeping anything. Throws `corrupt` or `format`. */
export class SnapshotSurvey {
  private readonly parser: SnapshotParser;
  private meta: Pick<SnapshotStatistics, "revision" | "appliedIndex"> | null = null;
  private keys = 0;

  constructor(hasher: Hasher) {
    this.parser = new SnapshotParser(0, hasher);
  }

  /** Takes the next bytes. */
  write(chunk: Uint8Array): void {
    this.parser.write(chunk);
    if (this.parser.format === SnapshotFormat.native)
      throw new StoreError(
        "format",
        "this snapshot was made for another member; use one from `snapshot save`",
      );
    for (const { key, value } of this.parser.takeBatch()) {
      if (this.meta === null) {
        if (key[1] !== Table.meta) throw damaged("it does not begin with its metadata record");
        const { counters, appliedIndex } = decodePortableMeta(value);
        this.meta = { revision: counters.revision, appliedIndex };
      }
      if (key[1] === Table.current) this.keys++;
    }
  }

  /** All has come. */
  finish(): SnapshotStatistics {
    this.parser.finish();
    if (this.meta === null) throw damaged("it is empty");
    return { ...this.meta, keys: this.keys, crc: this.parser.crc };
  }
}

function varintAt(bytes: Uint8Array, from: number): { readonly value: number; readonly end: number } | null {
  let value = 0;
  let scale = 1;
  for (let at = from; at < bytes.length; at++) {
    const byte = bytes[at] as number;
    if (at - from >= 8) throw damaged("a length exceeds the maximum");
    value += (byte & 0x7f) * scale;
    if (byte < 0x80) return { value, end: at + 1 };
    scale *= 0x80;
  }
  return null;
}

function damaged(what: string): StoreError {
  return new StoreError("corrupt", `the snapshot is damaged: ${what}`);
}
