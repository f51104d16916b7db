/**
 * Reusable memory for the values of one large response. V8 runs a full garbage collection for every few dozen megabytes of new
 * buffers, which costs more than reading and sending them.
 */

const chunkBytes = 128 * 1024;
/** A response takes a chunk only after this many bytes, so that small ones hold little more than they are charged for. */
const firstBytes = 32 * 1024;
/** A longer value would leave too much of a chunk unused. */
const cutBytesMax = chunkBytes / 8;

/** The chunks of responses that were sent. They are held weakly, so they last no longer than garbage would. */
const free: WeakRef<ArrayBuffer>[] = [];

export class RowMemory {
  private chunks: ArrayBuffer[] = [];
  private chunk: ArrayBuffer | null = null;
  private used = 0;
  private requestedBytes = 0;

  /** Whether it has lent any bytes. */
  get isUsed(): boolean {
    return this.chunk !== null;
  }

  /** Bytes with arbitrary contents, valid until {@link recycle}; null if the caller must allocate them. */
  cut(length: number): Uint8Array | null {
    this.requestedBytes += length;
    if (this.requestedBytes <= firstBytes || length > cutBytesMax) return null;
    if (this.chunk === null || this.used + length > chunkBytes) {
      this.chunk = takeChunk();
      this.chunks.push(this.chunk);
      this.used = 0;
    }
    this.used += length;
    return new Uint8Array(this.chunk, this.used - length, length);
  }

  /** Leaves what it has lent to the garbage collector. */
  forget(): void {
    if (this.chunk !== null) this.chunks = [];
    this.chunk = null;
    this.requestedBytes = 0;
  }

  /** Gives what it has lent to later responses. Nothing may read those bytes afterwards. */
  recycle(): void {
    for (const chunk of this.chunks) free.push(new WeakRef(chunk));
    this.forget();
  }
}

function takeChunk(): ArrayBuffer {
  for (let held = free.pop(); held !== undefined; held = free.pop()) {
    const chunk = held.deref();
    if (chunk !== undefined) return chunk;
  }
  return new ArrayBuffer(chunkBytes);
}
