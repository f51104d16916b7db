/**
 * Batches and their records as bytes; see the drawing in the README.
 *
 * ```
 *  batch    0 magic        4 crc of [8, 64)      8 sequence (8)       16 offset in the segment (4)
 *          20 body bytes  24 records            28 reserved (4)       32 term (8)   40 vote (8)
 *          48 commit (8)  56 segment (8)        64 records …          zeros up to a whole sector
 *  record   0 crc of [4, 28 + length)  4 length (4)   8 kind (1)  9 entry type (1)  10 reserved (2)
 *          12 term (8)                20 index (8)   28 data
 * ```
 *
 * The header's checksum begins with the segment's seed, a record's with its header's checksum: a record is only valid
 * in the batch, and the batch only at the place, for which it was written.
 */

import { type Entry, type EntryType, type HardState, makeEntry } from "@quorate/raft";
import { crc32 } from "../checksum.ts";
import { alignToSector, getNumber, Magic, setNumber, viewOf } from "../layout.ts";

export const batchHeaderBytes = 64;
export const recordHeaderBytes = 28;

/** What a record is. The numbers are stable. */
export const RecordKind = {
  /** A log entry; replaces the stored entries from its index on. */
  entry: 1,
  /** The log is empty and begins behind (index, term). */
  reset: 2,
} as const;

/** The point that a log begins behind: the last index that it does not contain, and that entry's term. */
export type LogStart = { readonly index: number; readonly term: number };

/** What one append puts into a batch: first the reset, then the entries. */
export type BatchPart = { readonly reset: LogStart | null; readonly entries: readonly Entry[] };

/** The header of a batch. */
export type BatchHeader = {
  readonly sequence: number;
  /** The offset that the batch was written for; it is valid only there. */
  readonly offset: number;
  readonly bodyBytes: number;
  readonly records: number;
  readonly hardState: HardState;
  /** Checksum of the header, and seed of its records'. */
  readonly crc: number;
};

/** Bytes of records that a part takes in a batch. */
export function partBytes(part: BatchPart): number {
  let bytes = part.reset === null ? 0 : recordHeaderBytes;
  for (const entry of part.entries) bytes += recordHeaderBytes + entry.data.length;
  return bytes;
}

/** Bytes that a batch takes in the file. */
export function batchBytes(bodyBytes: number): number {
  return alignToSector(batchHeaderBytes + bodyBytes);
}

/** What {@link encodeBatch} needs besides the parts. */
export type BatchFrame = {
  readonly sequence: number;
  readonly segmentId: number;
  readonly segmentSeed: number;
  readonly offset: number;
  readonly hardState: HardState;
};

/**
 * Writes a batch to the beginning of `bytes`, which must have room for {@link batchBytes}, and of which `view` is the view;
 * returns its checksum.
 */
export function encodeBatch(
  bytes: Uint8Array,
  view: DataView,
  frame: BatchFrame,
  parts: readonly BatchPart[],
): number {
  const seed = encodeBatchHeader(bytes, view, frame, parts);
  let position = batchHeaderBytes;
  for (const { reset, entries } of parts) {
    if (reset !== null) {
      putRecordHead(view, position, 0, RecordKind.reset, 0, reset.term, reset.index);
      view.setUint32(position, crc32(bytes, position + 4, position + recordHeaderBytes, seed), true);
      position += recordHeaderBytes;
    }
    for (const entry of entries) {
      const { data } = entry;
      const end = position + recordHeaderBytes + data.length;
      putRecordHead(view, position, data.length, RecordKind.entry, entry.type, entry.term, entry.index);
      bytes.set(data, position + recordHeaderBytes);
      view.setUint32(position, crc32(bytes, position + 4, end, seed), true);
      position = end;
    }
  }
  bytes.fill(0, position, alignToSector(position));
  return seed;
}

/**
 * Yields the same bytes as {@link encodeBatch}, in slices that fit into `room`, for a batch that is too large to
 * assemble. Write each slice before requesting the next. All but the last are as long as `room`, which must be a whole
 * number of sectors. So no sector is written in two parts, and a torn batch looks like any other.
 */
export function* sliceBatch(
  room: Uint8Array,
  frame: BatchFrame,
  parts: readonly BatchPart[],
): Generator<Uint8Array, void> {
  let filled = 0;
  for (const piece of piecesOf(frame, parts)) {
    for (let taken = 0; taken < piece.length;) {
      const end = Math.min(piece.length, taken + room.length - filled);
      room.set(piece.subarray(taken, end), filled);
      filled += end - taken;
      taken = end;
      if (filled < room.length) continue;
      yield room;
      filled = 0;
    }
  }
  if (filled === 0) return;
  const end = alignToSector(filled);
  room.fill(0, filled, end);
  yield room.subarray(0, end);
}

/** Yields record headers and data in order. A header is valid only until the next piece is requested. */
function* piecesOf(frame: BatchFrame, parts: readonly BatchPart[]): Generator<Uint8Array, void> {
  const header = new Uint8Array(batchHeaderBytes);
  const seed = encodeBatchHeader(header, viewOf(header), frame, parts);
  yield header;
  const head = new Uint8Array(recordHeaderBytes);
  const view = viewOf(head);
  for (const { reset, entries } of parts) {
    if (reset !== null) {
      putRecordHead(view, 0, 0, RecordKind.reset, 0, reset.term, reset.index);
      view.setUint32(0, crc32(head, 4, recordHeaderBytes, seed), true);
      yield head;
    }
    for (const { data, type, term, index } of entries) {
      putRecordHead(view, 0, data.length, RecordKind.entry, type, term, index);
      const headCrc = crc32(head, 4, recordHeaderBytes, seed);
      view.setUint32(0, crc32(data, 0, data.length, headCrc), true);
      yield head;
      yield data;
    }
  }
}

/** Writes a batch's header to the beginning of `bytes`; returns its checksum. */
export function encodeBatchHeader(
  bytes: Uint8Array,
  view: DataView,
  frame: BatchFrame,
  parts: readonly BatchPart[],
): number {
  let bodyBytes = 0;
  let records = 0;
  for (const part of parts) {
    bodyBytes += partBytes(part);
    records += part.entries.length + (part.reset === null ? 0 : 1);
  }
  view.setUint32(0, Magic.batch, true);
  setNumber(view, 8, frame.sequence);
  view.setUint32(16, frame.offset, true);
  view.setUint32(20, bodyBytes, true);
  view.setUint32(24, records, true);
  view.setUint32(28, 0, true);
  setNumber(view, 32, frame.hardState.term);
  setNumber(view, 40, frame.hardState.vote);
  setNumber(view, 48, frame.hardState.commit);
  setNumber(view, 56, frame.segmentId);
  const seed = crc32(bytes, 8, batchHeaderBytes, frame.segmentSeed);
  view.setUint32(4, seed, true);
  return seed;
}

function putRecordHead(
  view: DataView,
  position: number,
  length: number,
  kind: number,
  type: number,
  term: number,
  index: number,
): void {
  view.setUint32(position + 4, length, true);
  view.setUint32(position + 8, kind | (type << 8), true);
  setNumber(view, position + 12, term);
  setNumber(view, position + 20, index);
}

/**
 * Decodes a batch header, whatever offset it claims. Returns null for a wrong magic number, a wrong checksum or
 * impossible values.
 */
export function decodeBatchHeader(
  view: DataView,
  bytes: Uint8Array,
  position: number,
  segmentSeed: number,
): BatchHeader | null {
  if (position + batchHeaderBytes > bytes.length) return null;
  if (view.getUint32(position, true) !== Magic.batch) return null;
  const crc = view.getUint32(position + 4, true);
  if (crc !== crc32(bytes, position + 8, position + batchHeaderBytes, segmentSeed)) return null;
  const hardState = {
    term: getNumber(view, position + 32),
    vote: getNumber(view, position + 40),
    commit: getNumber(view, position + 48),
  };
  const sequence = getNumber(view, position + 8);
  if (Number.isNaN(sequence + hardState.term + hardState.vote + hardState.commit)) return null;
  return {
    sequence,
    offset: view.getUint32(position + 16, true),
    bodyBytes: view.getUint32(position + 20, true),
    records: view.getUint32(position + 24, true),
    hardState,
    crc,
  };
}

/** Where a batch's records stop being valid: the first bad one's position, or null if all are good. */
export function findBadRecord(
  view: DataView,
  bytes: Uint8Array,
  position: number,
  header: BatchHeader,
): number | null {
  const end = position + batchHeaderBytes + header.bodyBytes;
  if (end > bytes.length) return position;
  let at = position + batchHeaderBytes;
  for (let count = 0; count < header.records; count++) {
    const recordEnd = recordEndOf(view, at, end);
    if (recordEnd === null || !isRecordValid(view, bytes, at, recordEnd, header.crc)) return at;
    at = recordEnd;
  }
  return at === end ? null : at;
}

/** Where a record ends by its own length; null if that is beyond `limit`. */
export function recordEndOf(view: DataView, position: number, limit: number): number | null {
  if (position + recordHeaderBytes > limit) return null;
  const end = position + recordHeaderBytes + view.getUint32(position + 4, true);
  return end <= limit ? end : null;
}

function isRecordValid(
  view: DataView,
  bytes: Uint8Array,
  position: number,
  end: number,
  seed: number,
): boolean {
  if (view.getUint32(position, true) !== crc32(bytes, position + 4, end, seed)) return false;
  const kind = bytes[position + 8] as number;
  const type = bytes[position + 9] as number;
  if (kind === RecordKind.reset ? type !== 0 : kind !== RecordKind.entry || type > 2) return false;
  return !Number.isNaN(getNumber(view, position + 12) + getNumber(view, position + 20));
}

/** Receives the records of a batch that was found valid. `data` is only lent: copy it. */
export type RecordVisitor = {
  reset(start: LogStart): void;
  entry(type: EntryType, term: number, index: number, data: Uint8Array, position: number): void;
};

/** Goes through a valid batch. */
export function visitRecords(
  view: DataView,
  bytes: Uint8Array,
  position: number,
  header: BatchHeader,
  visitor: RecordVisitor,
): void {
  let at = position + batchHeaderBytes;
  for (let count = 0; count < header.records; count++) at = visitRecord(view, bytes, at, visitor);
}

/** Returns the record's end. */
function visitRecord(view: DataView, bytes: Uint8Array, at: number, visitor: RecordVisitor): number {
  const term = getNumber(view, at + 12);
  const index = getNumber(view, at + 20);
  const end = at + recordHeaderBytes + view.getUint32(at + 4, true);
  if (bytes[at + 8] === RecordKind.reset) visitor.reset({ index, term });
  else
    visitor.entry(bytes[at + 9] as EntryType, term, index, bytes.subarray(at + recordHeaderBytes, end), at);
  return end;
}

/** Goes through the valid records of a damaged batch. `onGap` is called in the place of each stretch that has none. */
export function visitIntactRecords(
  view: DataView,
  bytes: Uint8Array,
  position: number,
  header: BatchHeader,
  visitor: RecordVisitor,
  onGap: () => void,
): void {
  const end = position + batchHeaderBytes + header.bodyBytes;
  const limit = Math.min(end, bytes.length);
  for (let at = position + batchHeaderBytes; at < end;) {
    const recordEnd = recordEndOf(view, at, limit);
    // The kind and the reserved bytes rule out nearly every position before a checksum is computed.
    const isLikely =
      recordEnd !== null && (view.getUint32(at + 8, true) & 0xffff_fcfc) === 0 && bytes[at + 8] !== 0;
    if (isLikely && isRecordValid(view, bytes, at, recordEnd, header.crc)) {
      at = visitRecord(view, bytes, at, visitor);
    } else {
      onGap();
      at++;
    }
  }
}

/**
 * Reads one entry's record at `position`; null unless it is valid and the one expected. The data is copied.
 */
export function decodeEntryRecord(
  bytes: Uint8Array,
  position: number,
  seed: number,
  index: number,
): Entry | null {
  const view = viewOf(bytes);
  const end = recordEndOf(view, position, bytes.length);
  if (end === null || !isRecordValid(view, bytes, position, end, seed)) return null;
  if (bytes[position + 8] !== RecordKind.entry || getNumber(view, position + 20) !== index) return null;
  const data = bytes.slice(position + recordHeaderBytes, end);
  return makeEntry(bytes[position + 9] as EntryType, getNumber(view, position + 12), index, data);
}
