/**
 * The client's memory budget. Each thing that a program can make a client keep is charged an estimate of its size on the heap.
 */

import { getHeapStatistics } from "node:v8";
import { ClientError } from "./client-error.ts";

/** The bytes that the clients of one heap may use, and have used. */
export type HeapPool = { readonly limitBytes: number; usedBytes: number };

/** The other half is for the application, and for garbage. */
export const threadPool: HeapPool = { limitBytes: getHeapStatistics().heap_size_limit / 2, usedBytes: 0 };

/** One client's part of a pool. The client's end gives all of it back. */
export class HeapBudget {
  usedBytes = 0;
  private pool: HeapPool;

  constructor(pool: HeapPool, lifetime: AbortSignal) {
    this.pool = pool;
    lifetime.addEventListener("abort", () => {
      pool.usedBytes -= this.usedBytes;
      this.pool = { limitBytes: pool.limitBytes, usedBytes: this.usedBytes };
    });
  }

  hasRoom(bytes: number): boolean {
    return this.pool.usedBytes + bytes <= this.pool.limitBytes;
  }

  /** Charges the bytes for `what`, such as "a lock". Throws ClientError `busy`, or `code`, if they do not fit. */
  take(bytes: number, what: string, code: "busy" | "too-large" = "busy"): void {
    if (!this.hasRoom(bytes)) {
      const limitMiB = Math.round(this.pool.limitBytes / 2 ** 20);
      throw new ClientError(code, `the client's memory budget of ${limitMiB} MiB has no room for ${what}`, {
        remedy: "release or close what is no longer needed, or raise Node's --max-old-space-size",
      });
    }
    this.add(bytes);
  }

  /** Charges bytes that cannot be rejected. A negative number gives bytes back. */
  add(bytes: number): void {
    this.usedBytes += bytes;
    this.pool.usedBytes += bytes;
  }
}
