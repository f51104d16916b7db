/**
 * An entry of the key index: a key, and its newest version without the value.
 *
 * ```
 * flags · key length · key · sequence · revision · distance to the anchor          (numbers are varints)
 * and unless it is a tombstone: revision − create revision · version · value length · lease (8 bytes, if flagged)
 * ```
 */

import { varintBytesMax, writeU64be, writeVarint } from "@quorate/foundation/bytes";
import { type Block, compareParts, copyBytes } from "../blocks/block.ts";
import { ByteReader } from "../store-error.ts";
import { records } from "./key-layout.ts";

/** What the index knows of a key's newest version. */
export type IndexEntry = {
  /** The version's number in the version log. */
  readonly sequence: number;
  readonly modRevision: number;
  /** The sequence number of the key's latest earlier version with a level above 0 (see `version-record.ts`); 0 if none. */
  readonly anchor: number;
  readonly createRevision: number;
  /** 0 for a tombstone. */
  readonly version: number;
  readonly lease: bigint;
  /** Only for estimating costs: re-encryption does not update it. */
  readonly valueBytes: number;
};

const flagTombstone = 1;
const flagLease = 2;

/** Whether there is an entry, and it is not a tombstone. The brand keeps a false result from narrowing the entry to null. */
export function isLive<Entry extends IndexEntry>(
  entry: Entry | null,
): entry is Entry & { readonly brand: "live" } {
  return entry !== null && entry.version > 0;
}

export function entryBytesMax(key: Uint8Array): number {
  return 1 + key.length + 7 * varintBytesMax + 8;
}

/** Writes an entry, and returns the position after it. */
export function writeEntry(bytes: Uint8Array, start: number, key: Uint8Array, entry: IndexEntry): number {
  const { sequence, modRevision, anchor, version, lease } = entry;
  bytes[start] = version === 0 ? flagTombstone : lease === 0n ? 0 : flagLease;
  let at = copyBytes(key, 0, key.length, bytes, writeVarint(bytes, start + 1, key.length));
  at = writeVarint(bytes, at, sequence);
  at = writeVarint(bytes, at, modRevision);
  at = writeVarint(bytes, at, anchor === 0 ? 0 : sequence - anchor);
  if (version === 0) return at;
  at = writeVarint(bytes, at, modRevision - entry.createRevision);
  at = writeVarint(bytes, at, version);
  at = writeVarint(bytes, at, entry.valueBytes);
  return lease === 0n ? at : writeU64be(bytes, at, lease);
}

const reader = new ByteReader();

export function readEntry(bytes: Uint8Array, start: number): IndexEntry {
  const flags = bytes[start] as number;
  reader.open(bytes, keyEnd(bytes, start));
  const sequence = reader.varint();
  const modRevision = reader.varint();
  const distance = reader.varint();
  const anchor = distance === 0 ? 0 : sequence - distance;
  const createRevision = flags === flagTombstone ? 0 : modRevision - reader.varint();
  const version = flags === flagTombstone ? 0 : reader.varint();
  const valueBytes = flags === flagTombstone ? 0 : reader.varint();
  const lease = flags === flagLease ? reader.i64be() : 0n;
  return { sequence, modRevision, anchor, createRevision, version, lease, valueBytes };
}

export function isTombstoneAt(bytes: Uint8Array, start: number): boolean {
  return bytes[start] === flagTombstone;
}

export function keyStart(bytes: Uint8Array, start: number): number {
  let at = start + 1;
  while ((bytes[at] as number) >= 0x80) at++;
  return at + 1;
}

export function keyEnd(bytes: Uint8Array, start: number): number {
  const length = bytes[start + 1] as number;
  if (length < 0x80) return start + 2 + length;
  return reader.open(bytes, start + 1).varint() + reader.position;
}

/** A copy of an entry's key. */
export function readKey(bytes: Uint8Array, start: number): Uint8Array {
  const [from, to] = [keyStart(bytes, start), keyEnd(bytes, start)];
  const key = records.cut(to - from);
  copyBytes(bytes, from, to, key, 0);
  return key;
}

/** Compares an entry's key with `other[from, to)`. */
export function compareKey(
  bytes: Uint8Array,
  start: number,
  other: Uint8Array,
  from = 0,
  to: number = other.length,
): number {
  return compareParts(bytes, keyStart(bytes, start), keyEnd(bytes, start), other, from, to);
}

/** The first slot from `first` on whose key is at least `key[from, to)`. */
export function lowerBound(
  block: Block,
  key: Uint8Array,
  first = 0,
  from = 0,
  to: number = key.length,
): number {
  const { bytes } = block;
  const keyLength = to - from;
  let low = first;
  let high = block.count;
  // The key shares this many bytes with the entry on either side, and so do all entries between them.
  let sharedLow = 0;
  let sharedHigh = 0;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const entry = block.start(middle);
    const start = keyStart(bytes, entry);
    const length = keyEnd(bytes, entry) - start;
    const end = Math.min(length, keyLength);
    let shared = Math.min(sharedLow, sharedHigh);
    while (shared < end && bytes[start + shared] === key[from + shared]) shared++;
    if (
      shared < end ? (bytes[start + shared] as number) < (key[from + shared] as number) : length < keyLength
    ) {
      low = middle + 1;
      sharedLow = shared;
    } else {
      high = middle;
      sharedHigh = shared;
    }
  }
  return low;
}
