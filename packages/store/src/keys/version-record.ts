/**
 * An entry of the version log: one put or deletion of a key.
 *
 * ```
 * flags · sequence · revision · previous · previous revision · number of skips · skips · key length · key
 * and for a put: revision − create revision · version · lease (8 bytes, if flagged) · value
 * ```
 *
 * If the start of the value is stored apart, the entry has the value's length and the remaining bytes in its place.
 * Numbers are varints. References to earlier versions and revisions are stored as distances, with 0 for none.
 *
 * The versions of a key form a skip list (Pugh, "Skip Lists", 1990), so a historical read of a key with a million versions follows
 * about a hundred references. A version's level is derived from its sequence number, and one version in sixteen has a higher level
 * than a given one. `skips[n]` is the key's latest earlier version with a level above `n`, for each `n` up to the version's own level.
 */

import { noBytes, varintBytesMax, writeU64be, writeVarint } from "@quorate/foundation/bytes";
import { type Block, copyBytes } from "../blocks/block.ts";
import { ByteReader } from "../store-error.ts";
import type { IndexEntry } from "./index-entry.ts";
import { records } from "./key-layout.ts";

const flagTombstone = 1;
const flagLease = 2;
const flagEncrypted = 4;
const flagApart = 8;

/** The fields of a version besides its key and value. */
export type VersionHead = IndexEntry & {
  /** The sequence number of the key's previous version, which may be a tombstone; 0 if there is none. */
  readonly previous: number;
  /** The revision of that version; 0 unless the key was live. */
  readonly previousRevision: number;
  /** The skips after the first one, which is the anchor. */
  readonly higherSkips: readonly number[];
};

export const noSkips: readonly number[] = [];

export function levelOf(sequence: number): number {
  // The finalizer of MurmurHash3, so that keys that are written at regular intervals get all levels too.
  let hash = Math.imul(sequence ^ (sequence >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return Math.clz32(hash ^ (hash >>> 16)) >> 2;
}

/** An upper bound of an entry's size. `inlineBytes` is the part of the value that is not stored apart. */
export function versionBytesMax(key: Uint8Array, head: VersionHead, inlineBytes: number): number {
  return 2 + (9 + head.higherSkips.length) * varintBytesMax + 8 + key.length + inlineBytes;
}

/** Writes an entry, and returns the position after it. The first `apartBytes` of the value are stored apart. */
export function writeVersion(
  bytes: Uint8Array,
  start: number,
  key: Uint8Array,
  head: VersionHead,
  value: Uint8Array,
  apartBytes: number,
  isEncrypted: boolean,
): number {
  const { sequence, modRevision, previous, previousRevision, anchor, higherSkips, version, lease } = head;
  bytes[start] =
    (version === 0 ? flagTombstone : 0) |
    (lease === 0n ? 0 : flagLease) |
    (isEncrypted ? flagEncrypted : 0) |
    (apartBytes > 0 ? flagApart : 0);
  let at = writeVarint(bytes, start + 1, sequence);
  at = writeVarint(bytes, at, modRevision);
  at = writeVarint(bytes, at, previous === 0 ? 0 : sequence - previous);
  at = writeVarint(bytes, at, previousRevision === 0 ? 0 : modRevision - previousRevision);
  bytes[at++] = anchor === 0 ? 0 : 1 + higherSkips.length;
  if (anchor !== 0) at = writeVarint(bytes, at, sequence - anchor);
  for (const skip of higherSkips) at = writeVarint(bytes, at, sequence - skip);
  at = copyBytes(key, 0, key.length, bytes, writeVarint(bytes, at, key.length));
  if (version === 0) return at;
  at = writeVarint(bytes, at, modRevision - head.createRevision);
  at = writeVarint(bytes, at, version);
  if (lease !== 0n) at = writeU64be(bytes, at, lease);
  if (apartBytes > 0) at = writeVarint(bytes, at, value.length);
  return copyBytes(value, apartBytes, value.length, bytes, at);
}

const reader = new ByteReader();

export function sequenceAt(block: Block, slot: number): number {
  return reader.open(block.bytes, block.start(slot) + 1).varint();
}

export function revisionAt(block: Block, slot: number): number {
  sequenceAt(block, slot);
  return reader.varint();
}

export function isApartAt(block: Block, slot: number): boolean {
  return ((block.bytes[block.start(slot)] as number) & flagApart) !== 0;
}

/** Reads one entry after another without allocating. Its key and value can be read only while the block is valid. */
export class VersionRecord implements VersionHead {
  sequence = 0;
  modRevision = 0;
  previous = 0;
  previousRevision = 0;
  anchor = 0;
  higherSkips: readonly number[] = noSkips;
  createRevision = 0;
  version = 0;
  lease = 0n;
  isEncrypted = false;
  valueBytes = 0;
  /** The length of the value's start that is stored apart. */
  apartBytes = 0;
  private bytes: Uint8Array = noBytes;
  private keyStart = 0;
  private keyEnd = 0;
  private end = 0;

  open(block: Block, slot: number): this {
    const { bytes } = block;
    this.bytes = bytes;
    this.end = block.end(slot);
    const flags = reader.open(bytes, block.start(slot), this.end).u8();
    const sequence = reader.varint();
    const revision = reader.varint();
    this.sequence = sequence;
    this.modRevision = revision;
    this.previous = readBefore(sequence);
    this.previousRevision = readBefore(revision);
    const skips = reader.u8();
    this.anchor = skips === 0 ? 0 : readBefore(sequence);
    this.higherSkips = skips < 2 ? noSkips : Array.from({ length: skips - 1 }, () => readBefore(sequence));
    const keyBytes = reader.varint();
    this.keyStart = reader.position;
    this.keyEnd = this.keyStart + keyBytes;
    reader.open(bytes, this.keyEnd, this.end);
    const isPut = (flags & flagTombstone) === 0;
    this.createRevision = isPut ? revision - reader.varint() : 0;
    this.version = isPut ? reader.varint() : 0;
    this.lease = (flags & flagLease) === 0 ? 0n : reader.i64be();
    this.isEncrypted = (flags & flagEncrypted) !== 0;
    this.valueBytes = (flags & flagApart) === 0 ? reader.remaining : reader.varint();
    this.apartBytes = this.valueBytes - reader.remaining;
    return this;
  }

  get keyBytes(): number {
    return this.keyEnd - this.keyStart;
  }

  /** A copy of the key, in `key` if that is given. */
  key(key: Uint8Array = records.cut(this.keyBytes)): Uint8Array {
    this.copyKey(key, 0);
    return key;
  }

  /** Copies the key, and returns the position after it. */
  copyKey(target: Uint8Array, at: number): number {
    return copyBytes(this.bytes, this.keyStart, this.keyEnd, target, at);
  }

  /** The same for the part of the value that is not stored apart. */
  copyInlineValue(target: Uint8Array, at: number): number {
    return copyBytes(this.bytes, this.end - this.valueBytes + this.apartBytes, this.end, target, at);
  }

  /** A copy of the value. `apart` starts with the part that is stored apart. */
  value(apart: Uint8Array = noBytes): Uint8Array {
    const { valueBytes, apartBytes } = this;
    if (valueBytes === 0) return noBytes;
    const value = records.cut(valueBytes);
    this.copyInlineValue(value, copyBytes(apart, 0, apartBytes, value, 0));
    return value;
  }
}

function readBefore(number: number): number {
  const distance = reader.varint();
  return distance === 0 ? 0 : number - distance;
}
