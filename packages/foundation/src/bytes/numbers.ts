/**
 * Reads and writes numbers at an offset of a byte array, for records with a fixed layout.
 *
 * A varint is a base-128 number of at most eight bytes (53 bits, the exact range of a `number`), lowest group first, in
 * its shortest form.
 */

/** Bytes that one varint can take. */
export const varintBytesMax = 8;

const twoTo28 = 0x10000000;

/** Bytes of a non-negative safe integer as a varint. */
export function varintLength(value: number): number {
  let length = 1;
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 0x80)) length++;
  return length;
}

/**
 * Writes a varint, for which there must be room; returns the position behind it.
 * @throws RangeError on what has no such form: a negative, fractional or unsafe number
 */
export function writeVarint(target: Uint8Array, position: number, value: number): number {
  let at = position;
  if (!Number.isSafeInteger(value) || value < 0) throw new RangeError(`not encodable: ${value}`);
  let rest = value;
  if (rest >= twoTo28) {
    const high = Math.floor(rest / twoTo28);
    // Exact, as is the division, and several times as fast as the remainder of a division.
    let low = rest - high * twoTo28;
    for (let group = 0; group < 4; group++) {
      target[at++] = (low & 0x7f) | 0x80;
      low >>>= 7;
    }
    rest = high;
  }
  while (rest >= 0x80) {
    target[at++] = (rest & 0x7f) | 0x80;
    rest >>>= 7;
  }
  target[at++] = rest;
  return at;
}

/** Writes an unsigned 32-bit number, big endian; returns the position behind it. */
export function writeU32be(target: Uint8Array, at: number, value: number): number {
  target[at] = value >>> 24;
  target[at + 1] = value >>> 16;
  target[at + 2] = value >>> 8;
  target[at + 3] = value;
  return at + 4;
}

/** Writes the low 64 bits of a number, big endian; returns the position behind them. */
export function writeU64be(target: Uint8Array, at: number, value: bigint): number {
  // Fast path: most keys have no lease.
  if (value === 0n) return writeU32be(target, writeU32be(target, at, 0), 0);
  writeU32be(target, at, Number((value >> 32n) & 0xffffffffn));
  return writeU32be(target, at + 4, Number(value & 0xffffffffn));
}

/** Reads an unsigned 32-bit number, big endian; the caller has checked that it is there. */
export function readU32be(bytes: Uint8Array, at: number): number {
  return (
    (((bytes[at] as number) << 24) |
      ((bytes[at + 1] as number) << 16) |
      ((bytes[at + 2] as number) << 8) |
      (bytes[at + 3] as number)) >>>
    0
  );
}

/** Reads an unsigned 64-bit number, big endian; the caller has checked that it is there. */
export function readU64be(bytes: Uint8Array, at: number): bigint {
  const high = readU32be(bytes, at);
  const low = readU32be(bytes, at + 4);
  if (high === 0 && low === 0) return 0n;
  return (BigInt(high) << 32n) | BigInt(low);
}
