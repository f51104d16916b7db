/**
 * A digest of the whole map. Equal maps have equal digests, and the buckets locate any difference.
 */

import type { Mark } from "./version.ts";

/** Buckets over which keys are spread. */
export const bucketCount = 256;
/** Numbers of 32 bits in a digest. */
export const digestLength = bucketCount * 2;

/** The bucket of a key. */
export function bucketOf(key: string): number {
  return hashText(key, 0x9e37_79b9) & (bucketCount - 1);
}

/** 64 bits per bucket: the XOR of its records' hashes, so that adding and removing are the same operation. */
export class Digest {
  readonly sums = new Uint32Array(digestLength);

  /** Adds a record, or takes it away again. */
  toggle(key: string, { fence, seq, owner, changedUs, isFinal }: Mark): void {
    const text = `${key}\n${fence} ${seq} ${owner} ${changedUs} ${isFinal}`;
    const at = bucketOf(key) * 2;
    this.sums[at] = (this.sums[at] as number) ^ hashText(text, 0x85eb_ca6b);
    this.sums[at + 1] = (this.sums[at + 1] as number) ^ hashText(text, 0xc2b2_ae35);
  }

  /** Buckets in which another map differs. */
  differences(sums: ArrayLike<number>): number[] {
    const buckets: number[] = [];
    for (let bucket = 0; bucket < bucketCount; bucket++) {
      const at = bucket * 2;
      if (this.sums[at] !== sums[at] || this.sums[at + 1] !== sums[at + 1]) buckets.push(bucket);
    }
    return buckets;
  }
}

/** 32 bits of a text: FNV-1a with another beginning, and the last steps of MurmurHash3, which spread its weak low bits. */
export function hashText(text: string, seed: number): number {
  let hash = seed;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x0100_0193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85eb_ca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2_ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}
