/**
 * 32-bit checksums: CRC-32 (IEEE 802.3) for the log, its files and peer links, and CRC-32C (Castagnoli; RFC 3720 §B.4)
 * for etcd's HashKV and the store's snapshots. They detect accidental corruption, not tampering.
 *
 * The portable implementation is slicing-by-8: eight tables process eight bytes per step. Up to a few hundred bytes it
 * is as fast as Node's native function, because of that function's call overhead. Longer inputs use the native CRC-32
 * where it exists.
 */

/** Continues a checksum over bytes. */
type Checksum = (bytes: Uint8Array, before: number) => number;

/** From so many bytes on the native function is faster. */
const nativeBytesMin = 256;

/** A call goes over so many bytes: code that is compiled while its only call runs stays half as fast. */
const callBytesMax = 64 * 1024;

/** From so many bytes on it pays to copy them to where they can be read by the word. */
const copiedBytesMin = 96;
const copied = new Uint8Array(callBytesMax);
const words = new DataView(copied.buffer);

const ieee = makeTables(0xedb88320);
const castagnoli = makeTables(0x82f63b78);
const native = findNative();

/** Null outside Node. */
function findNative(): Checksum | null {
  const { process } = globalThis as {
    process?: { getBuiltinModule?: (name: string) => { crc32?: Checksum } | undefined };
  };
  return process?.getBuiltinModule?.("zlib")?.crc32 ?? null;
}

/** Table `n` of eight advances a byte by `n` further zero bytes. `polynomial` is reflected. */
function makeTables(polynomial: number): Int32Array {
  const made = new Int32Array(8 * 256);
  for (let byte = 0; byte < 256; byte++) {
    let remainder = byte;
    for (let bit = 0; bit < 8; bit++)
      remainder = remainder & 1 ? (remainder >>> 1) ^ polynomial : remainder >>> 1;
    made[byte] = remainder;
  }
  for (let at = 256; at < made.length; at++) {
    const before = made[at - 256] as number;
    made[at] = (made[before & 0xff] as number) ^ (before >>> 8);
  }
  return made;
}

/**
 * CRC-32 of `bytes[from, to)`, continuing from `before`: the checksum of the preceding bytes, or any number that the
 * bytes are to be bound to. Returns an unsigned number.
 */
export function crc32(bytes: Uint8Array, before = 0, from = 0, to: number = bytes.length): number {
  if (native === null || to - from < nativeBytesMin) return checksum(ieee, bytes, before, from, to);
  return native(to - from === bytes.length ? bytes : bytes.subarray(from, to), before);
}

/** CRC-32C, otherwise as {@link crc32}. */
export function crc32c(bytes: Uint8Array, before = 0, from = 0, to: number = bytes.length): number {
  return checksum(castagnoli, bytes, before, from, to);
}

function checksum(table: Int32Array, bytes: Uint8Array, before: number, from: number, to: number): number {
  let crc = before;
  let at = from;
  for (; to - at > callBytesMax; at += callBytesMax) crc = goOn(table, bytes, crc, at, at + callBytesMax);
  return goOn(table, bytes, crc, at, to);
}

function goOn(table: Int32Array, bytes: Uint8Array, before: number, from: number, to: number): number {
  let crc = ~before;
  let at = from;
  if (to - from >= copiedBytesMin) {
    const length = (to - from) & ~7;
    copied.set(to - from === bytes.length ? bytes : bytes.subarray(from, to));
    for (let word = 0; word < length; word += 8)
      crc = advance(table, crc ^ words.getInt32(word, true), words.getInt32(word + 4, true));
    at += length;
  }
  for (; at + 8 <= to; at += 8) crc = advance(table, crc ^ wordAt(bytes, at), wordAt(bytes, at + 4));
  for (; at < to; at++) crc = (table[(crc ^ (bytes[at] as number)) & 0xff] as number) ^ (crc >>> 8);
  return ~crc >>> 0;
}

function wordAt(bytes: Uint8Array, at: number): number {
  const low = (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
  return low | ((bytes[at + 2] as number) << 16) | ((bytes[at + 3] as number) << 24);
}

/** One step over eight bytes. The casts cost nothing: the table has every index that 8 bits can make. */
function advance(table: Int32Array, low: number, high: number): number {
  return (
    (table[0x300 | (high & 0xff)] as number) ^
    (table[0x200 | ((high >>> 8) & 0xff)] as number) ^
    (table[0x100 | ((high >>> 16) & 0xff)] as number) ^
    (table[high >>> 24] as number) ^
    ((table[0x700 | (low & 0xff)] as number) ^ (table[0x600 | ((low >>> 8) & 0xff)] as number)) ^
    ((table[0x500 | ((low >>> 16) & 0xff)] as number) ^ (table[0x400 | (low >>> 24)] as number))
  );
}
