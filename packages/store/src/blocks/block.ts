/**
 * A block: many entries in one record of the backend, sized to fill one LMDB page. The tables define what an entry contains.
 *
 * ```
 * entries · their offsets, the last one first (2 bytes each) · number of entries (2 bytes) · checksum (4 bytes)
 * ```
 *
 * An entry that exceeds the size of a block is the only one in its block.
 */

import { noBytes } from "@quorate/foundation/bytes";
import { checksumBytes } from "../backend/checked-records.ts";

/** What LMDB takes of a large record's first page. */
export const pageHeaderBytes = 32;
/** The largest block with several entries. */
export const blockBytesMax: number = 4096 - pageHeaderBytes;
export const offsetBytes = 2;
/** The size of a block without entries. */
export const emptyBlockBytes: number = 2 + checksumBytes;

/** Reads a stored block, or builds one. */
export class Block {
  bytes: Uint8Array = noBytes;
  count = 0;
  /** Where the entries end. */
  used = 0;
  /** Where the block starts in `bytes`, and where its offsets end. */
  private base = 0;
  private offsetsEnd = 0;
  /** The memory for building, kept while an oversized entry needs more. */
  private room: Uint8Array = noBytes;

  /** Reads `length` bytes from `base` on, whose checksum has been verified. */
  open(bytes: Uint8Array, length: number, base = 0): this {
    this.bytes = bytes;
    this.base = base;
    this.offsetsEnd = base + length - emptyBlockBytes;
    this.count = readU16(bytes, this.offsetsEnd);
    this.used = this.offsetsEnd - this.count * offsetBytes;
    return this;
  }

  /** Starts to build an empty block. */
  clear(): this {
    if (this.room.length === 0) this.room = new Uint8Array(blockBytesMax);
    this.bytes = this.room;
    this.base = 0;
    this.offsetsEnd = blockBytesMax;
    this.count = 0;
    this.used = 0;
    return this;
  }

  /** The size of its record. */
  get size(): number {
    return this.used - this.base + this.count * offsetBytes + emptyBlockBytes;
  }

  start(slot: number): number {
    return this.base + readU16(this.bytes, this.offsetsEnd - (slot + 1) * offsetBytes);
  }

  end(slot: number): number {
    return slot + 1 === this.count ? this.used : this.start(slot + 1);
  }

  /** Whether another entry keeps the block within a size. An empty block takes any entry. */
  fits(entryBytes: number, sizeMax: number): boolean {
    return this.count === 0 || this.size + entryBytes + offsetBytes <= sizeMax;
  }

  /** Adds an entry of at most `bytesMax` bytes, which must fit. The caller writes it at `used`, and moves `used` to its end. */
  begin(bytesMax: number): void {
    if (this.count === 0 && bytesMax + offsetBytes > this.bytes.length) {
      this.bytes = new Uint8Array(bytesMax + offsetBytes);
      this.offsetsEnd = this.bytes.length;
    }
    writeU16(this.bytes, this.offsetsEnd - ++this.count * offsetBytes, this.used);
  }

  /** Adds a copy of an entry, which must fit. */
  add(source: Uint8Array, from: number, to: number): void {
    this.begin(to - from);
    this.used = copyBytes(source, from, to, this.bytes, this.used);
  }

  /** Adds copies of the entries `[from, to)` of another block as far as they fit, and returns the first that does not. */
  addRun(source: Block, from: number, to: number, sizeMax: number): number {
    if (from === to) return to;
    const first = source.start(from);
    const target = this.used;
    let slot = from;
    for (let start = first; slot < to; slot++) {
      const end = source.end(slot);
      if (!this.fits(end - start, sizeMax)) break;
      this.begin(end - start);
      this.used += end - start;
      start = end;
    }
    copyBytes(source.bytes, first, first + this.used - target, this.bytes, target);
    return slot;
  }

  /** Writes the block into a record of {@link size} bytes, except for the checksum. */
  copyTo(record: Uint8Array): Uint8Array {
    const { bytes, used, count, offsetsEnd } = this;
    copyBytes(bytes, 0, used, record, 0);
    writeU16(record, copyBytes(bytes, offsetsEnd - count * offsetBytes, offsetsEnd, record, used), count);
    return record;
  }

  /** A copy to which entries can be added. */
  clone(): Block {
    const copy = new Block().clear();
    copy.addRun(this, 0, this.count, Number.POSITIVE_INFINITY);
    return copy;
  }
}

/** Fills one block after another. */
export class BlockPacker {
  private static readonly block = new Block();
  private readonly block = BlockPacker.block.clear();
  private readonly sizeMax: number;
  private readonly take: (block: Block) => void;

  /** `take` receives each block, which is overwritten afterwards. All packers share it, so use one at a time. */
  constructor(sizeMax: number, take: (block: Block) => void) {
    this.sizeMax = sizeMax;
    this.take = take;
  }

  /** Whether all entries of a block of this size fit into the unfinished one. */
  hasRoomFor(size: number): boolean {
    return this.block.count > 0 && this.block.size + size - emptyBlockBytes <= this.sizeMax;
  }

  add(source: Uint8Array, from: number, to: number): void {
    if (!this.block.fits(to - from, this.sizeMax)) this.finish();
    this.block.add(source, from, to);
  }

  addRun(source: Block, from: number, to: number): void {
    for (let slot = from; ; this.finish()) {
      slot = this.block.addRun(source, slot, to, this.sizeMax);
      if (slot === to) return;
    }
  }

  /** Passes on the unfinished block, unless it is empty. */
  finish(): void {
    if (this.block.count > 0) this.take(this.block);
    this.block.clear();
  }
}

/** A loop copies this many bytes faster than a call that needs a view. */
const loopBytesMax = 64;

/** Copies `[from, to)`, and returns the position after the copy. */
export function copyBytes(
  source: Uint8Array,
  from: number,
  to: number,
  target: Uint8Array,
  at: number,
): number {
  const length = to - from;
  if (length === source.length && length > 16) target.set(source, at);
  else if (length > loopBytesMax)
    target.set(new Uint8Array(source.buffer, source.byteOffset + from, length), at);
  else for (let step = 0; step < length; step++) target[at + step] = source[from + step] as number;
  return at + length;
}

/** Compares `left[from, to)` with `right[rightFrom, rightTo)` as `compareBytes` does. */
export function compareParts(
  left: Uint8Array,
  from: number,
  to: number,
  right: Uint8Array,
  rightFrom = 0,
  rightTo: number = right.length,
): number {
  const shared = Math.min(to - from, rightTo - rightFrom);
  for (let at = 0; at < shared; at++) {
    const difference = (left[from + at] as number) - (right[rightFrom + at] as number);
    if (difference !== 0) return difference;
  }
  return to - from - (rightTo - rightFrom);
}

function readU16(bytes: Uint8Array, at: number): number {
  return (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
}

function writeU16(bytes: Uint8Array, at: number, value: number): void {
  bytes[at] = value;
  bytes[at + 1] = value >>> 8;
}
