/**
 * The pool from which every use of a member's memory budget borrows.
 */

/** The memory of one member that clients can fill. */
export class MemoryPool {
  readonly totalBytes: number;
  /** State that stays until its owner removes it. Waiting does not free it. */
  residentBytes = 0;

  constructor(totalBytes: number) {
    this.totalBytes = totalBytes;
  }
}

/** The part of the pool that one kind of long-lived state has borrowed. */
export class ResidentShare {
  usedBytes = 0;
  private readonly pool: MemoryPool;

  constructor(pool: MemoryPool) {
    this.pool = pool;
  }

  /** What it may hold, beside the other long-lived state. */
  get bytesMax(): number {
    const { totalBytes, residentBytes } = this.pool;
    return Math.max(0, (totalBytes * 7) / 8 - (residentBytes - this.usedBytes));
  }

  /** Whether a client may add this many bytes. It charges nothing. A change that adds none is always admitted. */
  admits(bytes: number): boolean {
    return bytes <= 0 || this.usedBytes + bytes <= this.bytesMax;
  }

  /** Charges bytes, or releases them if negative. It never fails, because stored and replicated state must be loaded. */
  charge(bytes: number): void {
    this.usedBytes += bytes;
    this.pool.residentBytes += bytes;
  }
}
