/**
 * The records of a snapshot, in ascending key order, for both formats. Each source yields after a record, and after work that produced
 * none, so that the reader can pause. Checksums are verified, so damage is never passed on: the sources throw `corrupt`.
 */

import {
  ByteWriter,
  equalBytes,
  noBytes,
  varintBytesMax,
  varintLength,
  writeVarint,
} from "@quorate/foundation/bytes";
import type { BackendView, Cursor } from "../backend/backend.ts";
import { verify, verifyOrder } from "../backend/checked-records.ts";
import { EventType } from "../keys/change.ts";
import { IndexCursor } from "../keys/index-cursor.ts";
import { type IndexEntry, isLive } from "../keys/index-entry.ts";
import { Table } from "../keys/key-layout.ts";
import type { ReadableKeys } from "../keys/key-space.ts";
import {
  changeKeyBytes,
  historyKey,
  recordHeadBytes,
  tombstone,
  writeChangeKey,
  writeRecordHead,
} from "../keys/portable-layout.ts";
import { scanRows } from "../keys/row-tables.ts";
import type { VersionLog } from "../keys/version-log.ts";
import type { VersionRecord } from "../keys/version-record.ts";
import { VisibleVersions } from "../keys/visible-versions.ts";
import { portionKeys, type Steps } from "../steps.ts";
import { metaKey } from "./meta.ts";

/** A longer value is not copied into a chunk, so that no read blocks for long. */
export const partBytesMax: number = 1024 * 1024;

/** Writes records into the chunk that is being made. Keys are written without their generation. */
export class RecordWriter {
  chunk: ByteWriter = new ByteWriter();
  count = 0;
  /** The end of the last record, if it is long. It must follow the chunk. */
  rest: Uint8Array = noBytes;

  add(key: Uint8Array, value: Uint8Array): void {
    this.count++;
    this.chunk.block(key, 1).varint(value.length);
    if (value.length > partBytesMax) this.rest = value;
    else this.chunk.raw(value);
  }

  /** Adds the version that was just read to the table of current versions. */
  addCurrent(record: VersionRecord, log: VersionLog): void {
    const bytes = this.roomFor(record);
    const at = writeVarint(bytes, this.chunk.length, 1 + record.keyBytes);
    bytes[at] = Table.current;
    this.chunk.length = record.copyKey(bytes, at + 1);
    this.addVersion(record, log);
  }

  /** The same for the history. */
  addEarlier(record: VersionRecord, log: VersionLog): void {
    const key = historyKey(0, record.key(), record.modRevision);
    if (record.version === 0) {
      this.add(key, tombstone);
      return;
    }
    this.chunk.block(key, 1);
    this.addVersion(record, log);
  }

  /** `number` counts the changes of a revision from 0. */
  addChange(record: VersionRecord, number: number, previousRevision: number): void {
    const bytes = this.roomFor(record);
    let at = writeVarint(bytes, this.chunk.length, changeKeyBytes - 1);
    at = writeChangeKey(bytes, at, record.modRevision, number);
    at = writeVarint(bytes, at, 1 + varintLength(previousRevision) + record.keyBytes);
    bytes[at] = record.version === 0 ? EventType.delete : EventType.put;
    this.chunk.length = record.copyKey(bytes, writeVarint(bytes, at + 1, previousRevision));
    this.count++;
  }

  private addVersion(record: VersionRecord, log: VersionLog): void {
    const { chunk } = this;
    const isLong = record.valueBytes > partBytesMax;
    const headBytes = recordHeadBytes(record);
    chunk.reserve(varintBytesMax + headBytes + (isLong ? 0 : record.valueBytes));
    const start = writeVarint(chunk.bytes, chunk.length, headBytes + record.valueBytes);
    chunk.length = writeRecordHead(chunk.bytes, start, record, record.isEncrypted);
    if (isLong) this.rest = log.keyValue(record, noBytes).value;
    else chunk.length = log.copyValue(record, chunk.bytes, chunk.length);
    this.count++;
  }

  /** Makes room for a version's key and the numbers around it. */
  private roomFor({ keyBytes }: VersionRecord): Uint8Array {
    this.chunk.reserve(keyBytes + changeKeyBytes + 3 * varintBytesMax);
    return this.chunk.bytes;
  }
}

/** Format 2: the stored records as they are. `meta` is the encoded meta record. */
export function* nativeRecords(
  out: RecordWriter,
  view: BackendView,
  generation: number,
  meta: Uint8Array,
): Steps<void> {
  const first = metaKey(generation);
  out.add(first, meta);
  yield;
  yield* scan(view.cursor(Uint8Array.of(generation), Uint8Array.of(generation + 1), false), (key, value) => {
    verify(key, value);
    if (!equalBytes(key, first)) out.add(key, value);
  });
}

/** Format 1: the visible state in the layout that every release reads. `meta` is the meta record in that layout. */
export function* portableRecords(
  out: RecordWriter,
  view: BackendView,
  generation: number,
  meta: Uint8Array,
  keys: ReadableKeys,
): Steps<void> {
  out.add(metaKey(generation), meta);
  yield;
  yield* history(out, keys, yield* current(out, keys));
  yield* changes(out, keys);
  yield* scan(scanRows(view, generation), (key, value) => out.add(key, value));
}

/** Returns a bit for each live key, which is set if the key has earlier versions. */
function* current(out: RecordWriter, { reader: { index, log } }: ReadableKeys): Steps<Uint8Array> {
  const hasEarlier = new Uint8Array(Math.ceil(index.liveKeys / 8));
  const cursor = new IndexCursor(index, { low: noBytes, high: null }, false, false);
  for (let number = 0; cursor.nextEntry(); number++) {
    const record = log.read(cursor.entry.sequence);
    if (record.previous !== 0)
      hasEarlier[number >>> 3] = (hasEarlier[number >>> 3] as number) | (1 << (number & 7));
    out.addCurrent(record, log);
    yield;
  }
  return hasEarlier;
}

function* history(
  out: RecordWriter,
  { reader, revision, compactRevision }: ReadableKeys,
  hasEarlier: Uint8Array,
): Steps<void> {
  let number = 0;
  const isWanted = (entry: IndexEntry): boolean =>
    !isLive(entry) || ((hasEarlier[number >>> 3] as number) & (1 << (number++ & 7))) !== 0;
  const versions = new VisibleVersions(reader, revision, compactRevision, isWanted);
  while (versions.step()) {
    if (versions.sequence !== 0 && !versions.isCurrent) out.addEarlier(versions.read(), reader.log);
    yield;
  }
}

function* changes(out: RecordWriter, { reader: { log }, compactRevision }: ReadableKeys): Steps<void> {
  let [revision, number] = [0, 0];
  for (let next = log.after(compactRevision - 1); ;) {
    const record = log.seek(next);
    if (record === null) return;
    next = record.sequence + 1;
    number = record.modRevision === revision ? number + 1 : 0;
    revision = record.modRevision;
    // What the compacted revision superseded is not visible.
    out.addChange(record, number, revision > compactRevision ? record.previousRevision : 0);
    yield;
  }
}

function* scan(cursor: Cursor, take: (key: Uint8Array, value: Uint8Array) => void): Steps<void> {
  try {
    for (let previous: Uint8Array | null = null; ; previous = cursor.key) {
      while (cursor.skipDeleted()) for (let skipped = 0; skipped < portionKeys; skipped++) yield;
      if (!cursor.next()) return;
      verifyOrder(previous, cursor.key);
      take(cursor.key, cursor.value);
      yield;
    }
  } finally {
    cursor.close();
  }
}
