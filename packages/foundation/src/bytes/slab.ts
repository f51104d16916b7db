/**
 * A slab allocator for small byte strings. A separate array above 64 bytes costs an off-heap allocation and a
 * finalizer; a view into a slab costs neither. A slab is freed only when all of its views are, so use one slab for data
 * with similar lifetimes.
 */

import { heapBytesMax } from "./byte-string.ts";

const cutBytesMax = 4 * 1024;

/** A place to cut from. */
export class Slab {
  private bytes = new ArrayBuffer(0);
  private used = 0;
  private readonly slabBytes: number;

  /** `slabBytes` must be at least 4 KiB. */
  constructor(slabBytes: number = 64 * 1024) {
    this.slabBytes = slabBytes;
  }

  /** Allocates zeroed bytes that no other allocation overlaps. */
  cut(length: number): Uint8Array {
    if (length <= heapBytesMax || length > cutBytesMax) return new Uint8Array(length);
    if (this.used + length > this.bytes.byteLength) {
      this.bytes = new ArrayBuffer(this.slabBytes);
      this.used = 0;
    }
    const cut = new Uint8Array(this.bytes, this.used, length);
    this.used += length;
    return cut;
  }
}
