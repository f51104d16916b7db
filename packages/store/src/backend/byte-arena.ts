/**
 * An arena of byte strings, addressed by number. Data that waits for a commit survives just long enough to reach the
 * garbage collector's old generation: one array per string would be copied twice, and releasing memory at each commit
 * would trigger a full collection twice a second. So strings are stored length-prefixed in reusable off-heap chunks.
 * Nothing is freed individually; an arena is released as a whole. Readers therefore get copies.
 */

import { heapBytesMax, Slab } from "@quorate/foundation/bytes";
import type { Backend } from "./backend.ts";
import type { KeyStorage } from "./byte-tree.ts";
import { type Chunk, ChunkPool, chunkBytes, SpilledChunks } from "./chunks.ts";

export { ChunkPool };

/** Values up to this length are copied into an arena; longer ones stay where they are. */
const copiedBytesMax = chunkBytes / 8;
const wordBytes = 4;
/** A flag in the length word: the string is stored elsewhere, and the next word is its index. */
const borrowed = 0x8000_0000;

const copies = new Slab();

/** Keeps byte strings of less than 2 GiB each. Their numbers are never negative. */
export class ByteArena implements KeyStorage {
  private readonly pool: ChunkPool;
  /** Null: the chunk is in the scratch file. */
  private chunks: (Chunk | null)[] = [];
  private spilled: SpilledChunks | null = null;
  /** The chunks beyond `residentBytesMax` that are still in memory. */
  private readonly excess: number[] = [];
  private residentBytesMax: number;
  private bytes = 0;
  private readonly lent: Uint8Array[] = [];
  /** The bytes used in the last chunk. */
  private used = 0;
  private capacity = 0;

  /** {@link spill} leaves the first `residentBytesMax` in memory. */
  constructor(pool = new ChunkPool(), residentBytesMax = Number.POSITIVE_INFINITY) {
    this.pool = pool;
    this.residentBytesMax = residentBytesMax;
  }

  get isSpilled(): boolean {
    return this.spilled !== null;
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
    if (string.length <= copiedBytesMax || this.bytes > this.residentBytesMax) return this.keep(string);
    this.bytes += string.length;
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
    // The caller changes them, so their chunk stays in memory.
    if (this.excess.at(-1) === this.chunks.length - 1) this.excess.pop();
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
    const { buffer, bytes, words } = this.chunkOf(place);
    const at = place % chunkBytes;
    const length = words[at >>> 2] as number;
    if (length >= borrowed) return this.viewOf(place);
    const copy = copies.cut(length);
    if (length > heapBytesMax) copy.set(new Uint8Array(buffer, at + wordBytes, length));
    else for (let step = 0; step < length; step++) copy[step] = bytes[at + wordBytes + step] as number;
    return copy;
  }

  /** A view of a byte string, which is valid only for the arena's lifetime; if that is spilled, until it is used again. */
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

  /**
   * Moves the full chunks beyond the resident bytes to a scratch file. Earlier views become invalid. If the volume lacks the room,
   * everything returns to memory and stays there, because the commit needs that room for its journal and its pages. Throws `io`.
   */
  spill(backend: Backend): void {
    const { chunks, excess } = this;
    if (excess.length < 2 || this.trySpill(backend)) return;
    const { spilled } = this;
    if (spilled !== null) this.chunks = chunks.map((chunk, number) => chunk ?? spilled.read(number));
    this.closeScratch();
    this.stopSpilling();
  }

  /** What is in memory stays there, and long strings are borrowed again. */
  stopSpilling(): void {
    this.residentBytesMax = Number.POSITIVE_INFINITY;
    this.excess.length = 0;
  }

  private trySpill(backend: Backend): boolean {
    if (backend.spareBytes() < 2 * this.bytes) return false;
    try {
      this.spilled ??= new SpilledChunks(backend.openScratch(), this.pool);
      for (const number of this.excess.splice(0, this.excess.length - 1)) {
        this.spilled.add(number, this.chunks[number] as Chunk);
        this.chunks[number] = null;
      }
      return true;
    } catch {
      return false;
    }
  }

  /** Reading a spilled string afterwards throws. */
  closeScratch(): void {
    this.spilled?.close();
    this.spilled = null;
  }

  /** Releases the chunks. Reading a string afterwards throws. */
  end(): void {
    for (const chunk of this.chunks) if (chunk !== null) this.pool.give(chunk);
    this.chunks = [];
  }

  private chunkOf(place: number): Chunk {
    const number = (place / chunkBytes) | 0;
    return (this.chunks[number] ?? this.spilled?.peek(number)) as Chunk;
  }

  private reserve(length: number): number {
    const needed = (length + wordBytes - 1) & -wordBytes;
    if (this.used + needed > this.capacity) {
      const chunk = this.pool.take(needed);
      if (this.bytes > this.residentBytesMax) this.excess.push(this.chunks.length);
      this.chunks.push(chunk);
      this.bytes += chunk.bytes.length;
      this.capacity = chunk.bytes.length;
      this.used = 0;
    }
    const place = (this.chunks.length - 1) * chunkBytes + this.used;
    this.used += needed;
    return place;
  }
}
