/**
 * The client's memory budget. Each thing that a program can make a client keep is charged an estimate of its size on the heap.
 *
 * Maps and machines are *data*: all replicas hold the same, so all are full together. Holds, schedules and calls are *work*. They have a
 * reserve that data cannot take, and share the rest.
 */

import { getHeapStatistics } from "node:v8";
import { resourceLimits } from "node:worker_threads";
import { ClientError } from "./client-error.ts";

/** The bytes that the clients of one heap may use, and have used for work and for data. */
export type HeapPool = { readonly limitBytes: number; work: number; data: number };

const mebibyte = 2 ** 20;
/** V8's own choice of a young generation is at most this, and less than a third of the heap. */
const youngBytesMax = 192 * mebibyte;

/** The reserve for work, as a share of the limit. It comes on top while data have taken the limit. */
const reserveShare = 1 / 4;

/** The other half is for the application, and for garbage. */
export const threadPool: HeapPool = { limitBytes: oldGenerationBytes() / 2, work: 0, data: 0 };

/** A simulation must depend neither on the heap of its process nor on the clients of other simulations. */
export function simulatedPool(): HeapPool {
  return { limitBytes: 2048 * mebibyte, work: 0, data: 0 };
}

/** Lasting objects must fit into the old generation. V8 reports only the sum of both: 320 MiB for an old generation of 128. */
function oldGenerationBytes(): number {
  const heapBytes = getHeapStatistics().heap_size_limit;
  const [oldMiB, semiSpaceMiB] = [flagValue("max-old-space-size"), flagValue("max-semi-space-size")];
  if (oldMiB > 0) return Math.min(heapBytes, oldMiB * mebibyte);
  // The young generation has three spaces, and V8 rounds their size up to a power of two.
  const spaceMiB = semiSpaceMiB || (resourceLimits.maxYoungGenerationSizeMb ?? 0) / 3;
  const youngBytes = 3 * 2 ** Math.ceil(Math.log2(spaceMiB)) * mebibyte;
  return (
    heapBytes -
    (youngBytes > 0 && youngBytes < heapBytes ? youngBytes : Math.min(youngBytesMax, heapBytes / 3))
  );
}

/** The value of one of V8's flags, or 0. The last one counts, as in V8. */
function flagValue(name: string): number {
  const flags = [process.env["NODE_OPTIONS"] ?? "", ...process.execArgv].join(" ").replaceAll("_", "-");
  return Number([...flags.matchAll(new RegExp(`--${name}="?(\\d+)`, "g"))].at(-1)?.[1] ?? 0);
}

/** One client's part of a pool, for work or for data. The client's end gives all of it back. */
export class HeapBudget {
  usedBytes = 0;
  private pool: HeapPool;
  private readonly kind: "work" | "data";

  constructor(pool: HeapPool, lifetime: AbortSignal, kind: "work" | "data" = "work") {
    this.pool = pool;
    this.kind = kind;
    lifetime.addEventListener("abort", () => {
      pool[kind] -= this.usedBytes;
      this.pool = { limitBytes: pool.limitBytes, work: 0, data: 0, [kind]: this.usedBytes };
    });
  }

  get limitBytes(): number {
    return this.pool.limitBytes;
  }

  /** Negative in an overdraft. */
  get roomBytes(): number {
    const { limitBytes, work, data } = this.pool;
    const reserveBytes = reserveShare * limitBytes;
    return this.kind === "work"
      ? Math.max(reserveBytes, limitBytes - data) - work
      : limitBytes - data - Math.max(0, work - reserveBytes);
  }

  /** Whether brief work, which is not charged, holds a good part of a heap that is nearly full. */
  isHeapLow(briefBytes: number): boolean {
    return briefBytes > this.limitBytes / 8 && getHeapStatistics().used_heap_size > 1.6 * this.limitBytes;
  }

  hasRoom(bytes: number): boolean {
    return bytes <= this.roomBytes;
  }

  /** Charges the bytes for `what`, such as "a lock". Throws ClientError `busy`, or `code`, if they do not fit. */
  take(bytes: number, what: string, code: "busy" | "too-large" = "busy"): void {
    if (!this.hasRoom(bytes)) {
      const limitMiB = Math.round(this.pool.limitBytes / mebibyte);
      throw new ClientError(code, `the client's memory budget of ${limitMiB} MiB has no room for ${what}`, {
        remedy: "release or close what is no longer needed, or raise Node's --max-old-space-size",
      });
    }
    this.add(bytes);
  }

  /** Charges bytes that cannot be rejected. A negative number gives bytes back. */
  add(bytes: number): void {
    this.usedBytes += bytes;
    this.pool[this.kind] += bytes;
  }

  /** Whether the bytes fit if the pool may exceed its limit by a share of it. */
  hasOverdraft(bytes: number, share: number): boolean {
    return this.hasRoom(bytes - share * this.pool.limitBytes);
  }
}
