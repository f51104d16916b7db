/**
 * The checksum of all storage formats: CRC-32, seeded with the position of the data that it covers.
 */

import { crc32 as checksum } from "@quorate/foundation/bytes";

/**
 * Checksum of `bytes[from, to)`, continuing from `seed`: the checksum of the preceding bytes, or any number that the
 * bytes are to be bound to. Returns an unsigned 32-bit integer.
 */
export function crc32(bytes: Uint8Array, from: number, to: number, seed: number): number {
  return checksum(bytes, seed, from, to);
}

/** Where a number becomes bytes. */
const scratch = new Uint8Array(8);

/** Binds a seed to a number below 2^53, so that equal bytes in different places have different checksums. */
export function seedWith(seed: number, value: number): number {
  let low = value >>> 0;
  let high = Math.floor(value / 0x1_0000_0000);
  for (let at = 0; at < 4; at++) {
    scratch[at] = low;
    scratch[at + 4] = high;
    low >>>= 8;
    high >>>= 8;
  }
  return crc32(scratch, 0, 8, seed);
}
