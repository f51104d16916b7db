/**
 * An arena of byte strings, addressed by number. Data that waits for a commit survives just long enough to reach the
 * garbage collector's old generation: one array per string would be copied twice, and releasing memory at each commit
 * would trigger a full collection twice a second. So strings are stored length-prefixed in reusable off-heap chunks.
 * Nothing is freed individually; an arena is released as a whole. Readers therefore get copies.
 */

import { heapBytesMax, Slab } from "@quorate/bytes";
import type { KeyStorage } from "./byte-tree.ts";

/** A longer string has a chunk of its own. */
const chunkBytes = 65_536;
/** Values up to this length are copied into an arena; longer ones stay where they are. */
const copiedBytesMax = chunkBytes / 8;
/** Chunks that wait to be used again: two commits of a busy member. */
const spareChunksMax = 128;
const wordBytes = 4;
/** A flag in the length word: the string is stored elsewhere, and the next word is its index. */
const borrowed = 0x8000_0000;

type Chunk = { readonly buffer: ArrayBuffer; readonly bytes: Uint8Array; readonly words: Uint32Array };

const copies = new Slab();

/** The chunks of arenas that have ended. */
export class ChunkPool {
  private readonly spare: Chunk[] = [];

  /** A chunk of at least so many bytes, with anything in it. */
  take(bytesMin: number): Chunk {
    const chunk = bytesMin > chunkBytes ? undefined : this.spare.pop();
    if (chunk !== undefined) return chunk;
    const buffer = new ArrayBuffer(Math.max(bytesMin, chunkBytes));
    return { buffer, bytes: new Uint8Array(buffer), words: new Uint32Array(buffer) };
  }

  give(chunk: Chunk): void {
    if (chunk.bytes.length === chunkBytes && this.spare.length < spareChunksMax) this.spare.push(chunk);
  }
}

/** Keeps byte strings of less than 2 GiB each. Their numbers are never negative. */
export class ByteArena implements KeyStorage {
  private readonly pool: ChunkPool;
  private chunks: Chunk[] = [];
  private readonly lent: Uint8Array[] = [];
  /** The bytes used in the last chunk. */
  private used = 0;
  private capacity = 0;

  constructor(pool = new ChunkPool()) {
    this.pool = pool;
  }

  /** Keeps a copy. */
  keep(string: Uint8Array): number {
    const { length } = string;
    const place = this.reserve(wordBytes + length);
    const { bytes, words } = this.chunkOf(place);
    const at = place % chunkBytes;
    words[at >>> 2] = length;
    if (length > heapBytesMax) bytes.set(string, at + wordBytes);
    else for (let step = 0; step < length; step++) bytes[at + wordBytes + step] = string[step] as number;
    return place;
  }

  /** Keeps a string; one of more than 8 KiB without a copy, so it must not change. Not for {@link compare}. */
  borrow(string: Uint8Array): number {
    if (string.length <= copiedBytesMax) return this.keep(string);
    const place = this.reserve(2 * wordBytes);
    const { words } = this.chunkOf(place);
    const word = (place % chunkBytes) >>> 2;
    words[word] = borrowed + string.length;
    words[word + 1] = this.lent.push(string) - 1;
    return place;
  }

  /** Allocates `count` zeroed words, which are valid for the arena's lifetime. */
  words(count: number): Uint32Array {
    const place = this.reserve(count * wordBytes);
    return new Uint32Array(this.chunkOf(place).buffer, place % chunkBytes, count).fill(0);
  }

  compare(place: number, other: Uint8Array): number {
    const { bytes, words } = this.chunkOf(place);
    const at = place % chunkBytes;
    const length = words[at >>> 2] as number;
    const shared = length < other.length ? length : other.length;
    for (let step = 0; step < shared; step++) {
      const difference = (bytes[at + wordBytes + step] as number) - (other[step] as number);
      if (difference !== 0) return difference;
    }
    return length - other.length;
  }

  /** A string, to be read only. It outlives the arena. */
  bytesOf(place: number): Uint8Array {
    const { bytes, words } = this.chunkOf(place);
    const at = place % chunkBytes;
    const length = words[at >>> 2] as number;
    if (length >= borrowed) return this.viewOf(place);
    const copy = copies.cut(length);
    if (length > heapBytesMax) copy.set(this.viewOf(place));
    else for (let step = 0; step < length; step++) copy[step] = bytes[at + wordBytes + step] as number;
    return copy;
  }

  /** A view of a byte string, which is valid only for the arena's lifetime. */
  viewOf(place: number): Uint8Array {
    const { buffer, words } = this.chunkOf(place);
    const at = place % chunkBytes;
    const length = words[at >>> 2] as number;
    if (length < borrowed) return new Uint8Array(buffer, at + wordBytes, length);
    return this.lent[words[(at >>> 2) + 1] as number] as Uint8Array;
  }

  lengthOf(place: number): number {
    return (this.chunkOf(place).words[(place % chunkBytes) >>> 2] as number) & ~borrowed;
  }

  /** Releases the chunks. Reading a string afterwards throws. */
  end(): void {
    for (const chunk of this.chunks) this.pool.give(chunk);
    this.chunks = [];
  }

  private chunkOf(place: number): Chunk {
    return this.chunks[(place / chunkBytes) | 0] as Chunk;
  }

  private reserve(length: number): number {
    const needed = (length + wordBytes - 1) & -wordBytes;
    if (this.used + needed > this.capacity) {
      const chunk = this.pool.take(needed);
      this.chunks.push(chunk);
      this.capacity = chunk.bytes.length;
      this.used = 0;
    }
    const place = (this.chunks.length - 1) * chunkBytes + this.used;
    this.used += needed;
    return place;
  }
}
