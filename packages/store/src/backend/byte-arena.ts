/**
 * Byte strings under numbers. What waits for a commit lives just long enough to be copied twice by the garbage collector, and an
 * array costs it two hundred bytes however short it is. Here a string is no object: it stands in a chunk outside of the heap, behind
 * its length, and an array is made only for whoever looks at it. Nothing is taken out; an arena dies as a whole.
 */

import { heapBytesMax } from "@quorate/bytes";
import type { KeyKeeper } from "./byte-tree.ts";

/** Most arenas get a few records, so chunks begin small. A longer string has a chunk of its own. */
const chunkBytesMin = 1024;
const chunkBytesMax = 65_536;
const wordBytes = 4;
/** In the word with the length: the bytes are elsewhere, and two more words say in which buffer, and where. */
const borrowed = 0x8000_0000;

type Chunk = { readonly buffer: ArrayBuffer; readonly bytes: Uint8Array; readonly words: Uint32Array };

/** Keeps byte strings of less than 2 GiB each. Their numbers are never negative. */
export class ByteArena implements KeyKeeper {
  private readonly chunks: Chunk[] = [];
  private readonly lenders: ArrayBufferLike[] = [];
  /** Of the last chunk. */
  private used = 0;
  private capacity = 0;

  /** Keeps a copy. */
  keep(string: Uint8Array): number {
    const { length } = string;
    const place = this.reserve(wordBytes + length);
    const { bytes, words } = this.chunkOf(place);
    const at = place % chunkBytesMax;
    words[at >>> 2] = length;
    if (length > heapBytesMax) bytes.set(string, at + wordBytes);
    else for (let step = 0; step < length; step++) bytes[at + wordBytes + step] = string[step] as number;
    return place;
  }

  /** Keeps a string that does not change, without a copy if it is long. Not for {@link compare}. */
  borrow(string: Uint8Array): number {
    if (string.length <= heapBytesMax) return this.keep(string);
    const { lenders } = this;
    const { buffer } = string;
    if (lenders.at(-1) !== buffer) lenders.push(buffer);
    const place = this.reserve(3 * wordBytes);
    const { words } = this.chunkOf(place);
    const word = (place % chunkBytesMax) >>> 2;
    words[word] = borrowed + string.length;
    words[word + 1] = lenders.length - 1;
    words[word + 2] = string.byteOffset;
    return place;
  }

  compare(place: number, other: Uint8Array): number {
    const { bytes, words } = this.chunkOf(place);
    const at = place % chunkBytesMax;
    const length = words[at >>> 2] as number;
    const shared = length < other.length ? length : other.length;
    for (let step = 0; step < shared; step++) {
      const difference = (bytes[at + wordBytes + step] as number) - (other[step] as number);
      if (difference !== 0) return difference;
    }
    return length - other.length;
  }

  /** A view, to be read only. */
  bytesOf(place: number): Uint8Array {
    const { buffer, words } = this.chunkOf(place);
    const at = place % chunkBytesMax;
    const word = at >>> 2;
    const length = words[word] as number;
    if (length < borrowed) return new Uint8Array(buffer, at + wordBytes, length);
    const lender = this.lenders[words[word + 1] as number] as ArrayBufferLike;
    return new Uint8Array(lender, words[word + 2], length - borrowed);
  }

  lengthOf(place: number): number {
    return (this.chunkOf(place).words[(place % chunkBytesMax) >>> 2] as number) & ~borrowed;
  }

  private chunkOf(place: number): Chunk {
    return this.chunks[(place / chunkBytesMax) | 0] as Chunk;
  }

  private reserve(length: number): number {
    const needed = (length + wordBytes - 1) & -wordBytes;
    if (this.used + needed > this.capacity) {
      this.capacity = Math.max(needed, chunkBytesMin, Math.min(4 * this.capacity, chunkBytesMax));
      const buffer = new ArrayBuffer(this.capacity);
      this.chunks.push({ buffer, bytes: new Uint8Array(buffer), words: new Uint32Array(buffer) });
      this.used = 0;
    }
    const place = (this.chunks.length - 1) * chunkBytesMax + this.used;
    this.used += needed;
    return place;
  }
}
