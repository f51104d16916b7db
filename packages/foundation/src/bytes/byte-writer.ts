/**
 * Writes records of any length as a sequence of numbers, byte strings and text.
 */

import { heapBytesMax } from "./byte-string.ts";
import { varintBytesMax, writeU32be, writeU64be, writeVarint } from "./numbers.ts";
import { encodeText } from "./text.ts";

/** Bytes from this length on are lent instead of copied, by a writer that may lend. */
export const lentBytesMin: number = 1 << 16;
/** A buffer that grew beyond this for one large record is given back by `reset`. */
const capacityKept = 1 << 20;
/** What units that are handed over share: an array of its own for each would cost more than writing it. */
const capacityShared = 1 << 16;
/** Up to this length, a loop encodes a text faster than `TextEncoder`. */
const asciiLengthMax = 256;
/** Where a floating-point number becomes bytes: a view of each buffer would cost more. */
const float = new DataView(new ArrayBuffer(8));
const floatBytes = new Uint8Array(float.buffer);

/** Options of a `ByteWriter`. */
export type ByteWriterOptions = {
  /** The initial capacity. Growing copies the buffer. Default 64, the largest size that V8 keeps on the heap. */
  readonly capacityBytes?: number;
  /** Long byte strings are not copied but referred to; then only {@link ByteWriter.takePieces} has everything. Default false. */
  readonly mayLend?: boolean;
};

/** Borrowed bytes, and their position in the buffer. */
type Lent = { readonly at: number; readonly bytes: Uint8Array };

/**
 * A growable buffer. Numbers are little endian unless the method's name has `be`. A value that does not fit its
 * encoding (a negative, fractional or unsafe number) is a programming error and throws RangeError.
 */
export class ByteWriter {
  /** The buffer; only `[0, length)` is written. Replaced when it grows. */
  bytes: Uint8Array<ArrayBuffer>;
  /** Bytes written so far, excluding borrowed bytes. */
  length = 0;
  private readonly capacityBytes: number;
  private readonly mayLend: boolean;
  private lent: Lent[] | null = null;
  private lentBytes = 0;
  /** Where the unit begins that `handOver` hands over. */
  private unitStart = 0;

  constructor({ capacityBytes = heapBytesMax, mayLend = false }: ByteWriterOptions = {}) {
    this.bytes = new Uint8Array(capacityBytes);
    this.capacityBytes = capacityBytes;
    this.mayLend = mayLend;
  }

  /** Bytes written so far, including borrowed bytes. */
  get totalBytes(): number {
    return this.length + this.lentBytes;
  }

  /** Starts again from nothing, so that one writer can serve many records. */
  reset(): this {
    this.length = 0;
    this.lent = null;
    this.lentBytes = 0;
    if (this.bytes.length > capacityKept && this.capacityBytes <= capacityKept)
      this.bytes = new Uint8Array(this.capacityBytes);
    return this;
  }

  /** Makes room for `count` more bytes. */
  reserve(count: number): void {
    const needed = this.length + count;
    if (needed > this.bytes.length) this.grow(needed);
  }

  u8(value: number): this {
    this.reserve(1);
    this.bytes[this.length++] = value;
    return this;
  }

  /** A truth value as 1 or 0. */
  flag(value: boolean): this {
    return this.u8(value ? 1 : 0);
  }

  u16(value: number): this {
    this.reserve(2);
    this.bytes[this.length] = value;
    this.bytes[this.length + 1] = value >>> 8;
    this.length += 2;
    return this;
  }

  u32(value: number): this {
    this.reserve(4);
    this.setU32(this.length, value);
    this.length += 4;
    return this;
  }

  /** Overwrites four bytes already written. */
  setU32(position: number, value: number): void {
    const bytes = this.bytes;
    bytes[position] = value;
    bytes[position + 1] = value >>> 8;
    bytes[position + 2] = value >>> 16;
    bytes[position + 3] = value >>> 24;
  }

  /** The low 64 bits. */
  u64(value: bigint): this {
    return this.u32(Number(value & 0xffffffffn)).u32(Number((value >> 32n) & 0xffffffffn));
  }

  f64(value: number): this {
    float.setFloat64(0, value, true);
    return this.raw(floatBytes);
  }

  u32be(value: number): this {
    this.reserve(4);
    this.length = writeU32be(this.bytes, this.length, value);
    return this;
  }

  /** The low 64 bits: signed and unsigned numbers keep all that they have. */
  u64be(value: bigint): this {
    this.reserve(8);
    this.length = writeU64be(this.bytes, this.length, value);
    return this;
  }

  /** A non-negative safe integer in 1 to 8 bytes. */
  varint(value: number): this {
    this.reserve(varintBytesMax);
    this.varintReserved(value);
    return this;
  }

  /** A varint for which room was made before. */
  varintReserved(value: number): void {
    // Most numbers are small.
    if (value >= 0 && value < 0x80 && Number.isInteger(value)) this.bytes[this.length++] = value;
    else this.length = writeVarint(this.bytes, this.length, value);
  }

  /** A safe integer of either sign: a flag, then what it is without the sign. */
  signed(value: number): this {
    return this.flag(value < 0).varint(Math.abs(value));
  }

  /** The bytes of `[from, to)` as they are. */
  raw(bytes: Uint8Array, from = 0, to: number = bytes.length): this {
    const count = to - from;
    if (this.mayLend && count >= lentBytesMin) {
      this.lent ??= [];
      this.lent.push({ at: this.length, bytes: count === bytes.length ? bytes : bytes.subarray(from, to) });
      this.lentBytes += count;
      return this;
    }
    this.reserve(count);
    copyBytes(bytes, from, count, this.bytes, this.length);
    this.length += count;
    return this;
  }

  /** The same behind their length, a varint. */
  block(bytes: Uint8Array, from = 0, to: number = bytes.length): this {
    return this.varint(to - from).raw(bytes, from, to);
  }

  /** A text as UTF-8 behind its length. */
  text(text: string): this {
    return this.writeAscii(text) ? this : this.block(encodeText(text));
  }

  /** What was written, as a copy of its own. */
  copy(): Uint8Array<ArrayBuffer> {
    const copy = new Uint8Array(this.length);
    copyBytes(this.bytes, 0, this.length, copy, 0);
    return copy;
  }

  /** Copies what was written to the beginning of `target`, which must be large enough; returns it. */
  copyTo<Target extends Uint8Array>(target: Target): Target {
    copyBytes(this.bytes, 0, this.length, target, 0);
    return target;
  }

  /** What was written, without a copy: whatever is written next may change it. */
  view(): Uint8Array<ArrayBuffer> {
    return this.bytes.subarray(0, this.length);
  }

  /** Hands over what was written without copying it, and starts with a new buffer. */
  detach(): Uint8Array<ArrayBuffer> {
    const bytes = this.view();
    this.length = 0;
    this.bytes = new Uint8Array(this.capacityBytes);
    return bytes;
  }

  /** Returns all pieces in order, without copying borrowed ones, and starts a new buffer. */
  takePieces(): readonly Uint8Array[] {
    const lent = this.lent ?? [];
    this.lent = null;
    this.lentBytes = 0;
    const own = this.detach();
    const pieces: Uint8Array[] = [];
    let from = 0;
    for (const { at, bytes } of lent) {
      if (at > from) pieces.push(own.subarray(from, at));
      pieces.push(bytes);
      from = at;
    }
    if (own.length > from) pieces.push(own.subarray(from));
    return pieces;
  }

  /** Starts a unit for `handOver`, behind those before it, with room for `bytesMax`. No `reset` from then on. */
  begin(bytesMax: number): void {
    if (this.length + bytesMax > this.bytes.length) {
      this.bytes = new Uint8Array(Math.max(capacityShared, bytesMax));
      this.length = 0;
    }
    this.unitStart = this.length;
  }

  /** Hands over the unit without copying it. Nothing is written over it, but others share its buffer. */
  handOver(): Uint8Array<ArrayBuffer> {
    return this.bytes.subarray(this.unitStart, this.length);
  }

  /** Writes a short ASCII text in place, because an array for its bytes would cost more than the loop. Returns false for any other. */
  private writeAscii(text: string): boolean {
    const { length } = text;
    if (length > asciiLengthMax) return false;
    const start = this.length;
    this.varint(length).reserve(length);
    const { bytes, length: at } = this;
    let allBits = 0;
    for (let offset = 0; offset < length; offset++) allBits |= bytes[at + offset] = text.charCodeAt(offset);
    this.length = allBits < 0x80 ? at + length : start;
    return allBits < 0x80;
  }

  private grow(needed: number): void {
    const grown = new Uint8Array(Math.max(needed, this.bytes.length * 2));
    copyBytes(this.bytes, 0, this.length, grown, 0);
    this.bytes = grown;
  }
}

/** Up to this size, copying in a loop is faster than creating a view and calling `set`. */
const loopBytesMax = 24;

function copyBytes(source: Uint8Array, from: number, count: number, target: Uint8Array, to: number): void {
  if (count > loopBytesMax) {
    target.set(count === source.length ? source : source.subarray(from, from + count), to);
    return;
  }
  for (let offset = 0; offset < count; offset++) target[to + offset] = source[from + offset] as number;
}
