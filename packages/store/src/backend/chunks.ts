/**
 * The chunks of an arena: a pool that reuses them, and a scratch file for those of a very large command.
 */

import { errorMessage } from "@quorate/foundation";
import { crc32c } from "@quorate/foundation/bytes";
import { StoreError } from "../store-error.ts";
import type { ScratchFile } from "./backend.ts";

/** A longer string has a chunk of its own. */
export const chunkBytes = 65_536;
/** Chunks that wait to be used again: two commits of a busy member. */
const spareChunksMax = 128;
/** Enough for the chunks that a few searches of a layer's tree pass. */
const cachedBytesMax = 64 * chunkBytes;
/** A commit reads the file twice for each table that the command has changed. */
const passesMax = 16;

export type Chunk = { readonly buffer: ArrayBuffer; readonly bytes: Uint8Array; readonly words: Uint32Array };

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

type Extent = { readonly position: number; readonly length: number; readonly checksum: number };

/** Chunks in a scratch file, by their numbers. */
export class SpilledChunks {
  /** The size of the file. */
  private bytes = 0;
  private readonly file: ScratchFile;
  private readonly pool: ChunkPool;
  private readonly extents = new Map<number, Extent>();
  /** In the order in which they were read. */
  private readonly cached = new Map<number, Chunk>();
  private cachedBytes = 0;
  private readBytes = 0;
  /** Keys that arrive in no order make nearly every comparison a read. The cache then keeps everything. */
  private isThrashing = false;

  constructor(file: ScratchFile, pool: ChunkPool) {
    this.file = file;
    this.pool = pool;
  }

  /** Writes a chunk, and gives its memory to the pool. After an error, nothing more may be added. */
  add(number: number, chunk: Chunk): void {
    const { bytes } = chunk;
    this.file.append(bytes);
    this.extents.set(number, { position: this.bytes, length: bytes.length, checksum: crc32c(bytes) });
    this.bytes += bytes.length;
    this.pool.give(chunk);
  }

  /** A chunk that is valid until another one is requested. Throws `io`. */
  peek(number: number): Chunk {
    let chunk = this.cached.get(number);
    if (chunk !== undefined) return chunk;
    for (const [oldest, evicted] of this.cached) {
      if (this.cachedBytes < cachedBytesMax || this.isThrashing) break;
      this.cached.delete(oldest);
      this.cachedBytes -= evicted.bytes.length;
      this.pool.give(evicted);
    }
    chunk = this.read(number);
    this.readBytes += chunk.bytes.length;
    this.isThrashing ||= this.readBytes > passesMax * this.bytes;
    this.cached.set(number, chunk);
    this.cachedBytes += chunk.bytes.length;
    return chunk;
  }

  /** A chunk that the caller may keep. Throws `io`. */
  read(number: number): Chunk {
    const { position, length, checksum } = this.extents.get(number) as Extent;
    const chunk = this.pool.take(length);
    try {
      this.file.read(chunk.bytes, position);
      if (crc32c(chunk.bytes) !== checksum) throw new Error("its checksum is wrong");
    } catch (error) {
      throw new StoreError(
        "io",
        `cannot read the scratch file of a large command: ${errorMessage(error)}`,
        error,
      );
    }
    return chunk;
  }

  close(): void {
    this.file.close();
  }
}
