/**
 * Reads what {@link file://./byte-writer.ts ByteWriter} wrote. The input is untrusted: every length is checked against
 * the remaining bytes before anything is allocated.
 */

import { noBytes, partOf, viewOf } from "./byte-string.ts";
import { readU32be, readU64be } from "./numbers.ts";
import { decodeText, printableText } from "./text.ts";

/** Creates the error for invalid bytes; the owner of the format decides what they mean. */
export type CorruptError = (message: string) => Error;

/** Where a floating-point number is put together; a view of the bytes themselves would have to be made for each. */
const float = new DataView(new ArrayBuffer(8));

/**
 * Reads `[position, end)` of a byte string sequentially. Missing or malformed input throws the error that `corrupt`
 * creates. Numbers are little endian unless the method's name has `be`.
 *
 * Each package binds its own error once: `const ByteReader = Reader.bind(null, corrupt)`.
 */
export class ByteReader {
  private readonly corrupt: CorruptError;
  private bytes: Uint8Array;
  private at: number;
  private end: number;

  constructor(corrupt: CorruptError, bytes: Uint8Array = noBytes, position = 0, end: number = bytes.length) {
    this.corrupt = corrupt;
    this.bytes = bytes;
    this.at = position;
    this.end = end;
  }

  /** Begins with other bytes; one reader can serve many. */
  open(bytes: Uint8Array, position = 0, end: number = bytes.length): this {
    this.bytes = bytes;
    this.at = position;
    this.end = end;
    return this;
  }

  /** Releases the reference to the input. */
  close(): void {
    this.open(noBytes);
  }

  /** Where the next value begins. */
  get position(): number {
    return this.at;
  }

  get remaining(): number {
    return this.end - this.at;
  }

  u8(): number {
    if (this.at >= this.end) throw this.truncated();
    return this.bytes[this.at++] as number;
  }

  flag(): boolean {
    const value = this.u8();
    if (value > 1) throw this.corrupt(`a boolean must be 0 or 1, not ${value}`);
    return value === 1;
  }

  u16(): number {
    const at = this.take(2);
    return (this.bytes[at] as number) | ((this.bytes[at + 1] as number) << 8);
  }

  u32(): number {
    const low = this.u16();
    return low + this.u16() * 0x10000;
  }

  u64(): bigint {
    const low = this.u32();
    return (BigInt(this.u32()) << 32n) | BigInt(low);
  }

  f64(): number {
    const at = this.take(8);
    for (let offset = 0; offset < 8; offset++) float.setUint8(offset, this.bytes[at + offset] as number);
    return float.getFloat64(0, true);
  }

  u32be(): number {
    return readU32be(this.bytes, this.take(4));
  }

  u64be(): bigint {
    return readU64be(this.bytes, this.take(8));
  }

  i64be(): bigint {
    return BigInt.asIntN(64, this.u64be());
  }

  varint(): number {
    const bytes = this.bytes;
    const end = this.end;
    let at = this.at;
    if (at >= end) throw this.truncated();
    let byte = bytes[at++] as number;
    // Most numbers are small.
    if (byte < 0x80) {
      this.at = at;
      return byte;
    }
    let low = byte & 0x7f;
    let high = 0;
    let shift = 7;
    do {
      if (at >= end) throw this.truncated();
      byte = bytes[at++] as number;
      if (shift < 28) low |= (byte & 0x7f) << shift;
      else high |= (byte & 0x7f) << (shift - 28);
      shift += 7;
    } while (byte >= 0x80 && shift < 56);
    if (byte >= 0x80 || byte === 0 || high >= 0x2000000)
      throw this.corrupt("a varint is not in shortest form or above 2^53");
    this.at = at;
    return high * 0x10000000 + low;
  }

  /** A safe integer of either sign. */
  signed(): number {
    const isNegative = this.flag();
    const value = this.varint();
    return isNegative && value !== 0 ? -value : value;
  }

  /** The next bytes, to be read only: a view, which keeps all that is read here alive. */
  view(length: number): Uint8Array {
    const at = this.take(length);
    return viewOf(this.bytes, at, at + length);
  }

  /** Bytes behind their length, as {@link view}. */
  block(): Uint8Array {
    return this.view(this.varint());
  }

  /**
   * The same for a caller that retains the result: a short block is copied, so that it does not keep the whole input
   * alive.
   */
  keptBlock(): Uint8Array {
    const length = this.varint();
    const at = this.take(length);
    return partOf(this.bytes, at, at + length);
  }

  /**
   * A text for people, behind its length: at most `bytesMax` bytes, and fit for a log line, with a question mark for each
   * control character.
   */
  text(bytesMax: number): string {
    const length = this.varint();
    if (length > bytesMax) throw this.corrupt(`a string of ${length} bytes exceeds ${bytesMax}`);
    return printableText(this.view(length));
  }

  /** A text behind its length, exactly as it was written. */
  exactText(): string {
    const text = decodeText(this.block());
    if (text === null) throw this.corrupt("a string is not UTF-8");
    return text;
  }

  /** Everything that is left, as {@link view}. */
  rest(): Uint8Array {
    return this.view(this.remaining);
  }

  /** Checks that nothing is left. */
  finish(): void {
    if (this.remaining !== 0) throw this.corrupt(`${this.remaining} unexpected trailing bytes`);
  }

  private take(length: number): number {
    const at = this.at;
    if (length > this.end - at) throw this.truncated();
    this.at = at + length;
    return at;
  }

  private truncated(): Error {
    return this.corrupt("unexpected end of input");
  }
}
