/**
 * Measures how full the member's memory is. The budget's charges are estimates, and leave out garbage, so they alone cannot keep a
 * process within its container or within V8's heap limit.
 */

import { getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { isMainThread } from "node:worker_threads";

/** Node itself, the young generation, other threads and the C library's free memory. */
const unmeasuredBytes = 64 * 1024 * 1024;
/** Below this fill, garbage is left to V8. A thread shares the container with its application, so it collects sooner. */
const collectedFillMin = 0.75;
const threadCollectedFillMin = 0.4;
/** The growth that causes another collection. */
const collectedGrowth = 0.1;
/** Without growth, collections take one part in this many of the time. */
const pausesPerCollection = 20;

/**
 * Returns a function for `MemoryPool.measureFill`, for a process that may use `limitBytes`. Near the limit it collects garbage, and
 * reports only what survived, so that no call is rejected because of garbage.
 */
export function memoryGauge(limitBytes: number): (moreBytes: number) => number {
  const bytesMax = Math.max(0.6 * limitBytes, (15 / 16) * limitBytes - unmeasuredBytes);
  const collectedBytesMin = bytesMax * (isMainThread ? collectedFillMin : threadCollectedFillMin);
  // V8 gives up before its limit, which includes the young generation.
  const heapBytesMax = 0.85 * getHeapStatistics().heap_size_limit;
  const fillOf = ({ bytes, heapBytes }: Usage, moreBytes: number): number =>
    Math.max((bytes + moreBytes) / bytesMax, heapBytes / heapBytesMax);
  let live = readUsage();
  let staleAtMs = 0;
  return (moreBytes) => {
    const now = readUsage();
    if (now.bytes < live.bytes) live = now;
    const isHigh = fillOf(now, moreBytes) > collectedFillMin;
    const hasGrown = fillOf(now, 0) > fillOf(live, 0) + collectedGrowth;
    const startMs = performance.now();
    if (isHigh ? hasGrown || startMs > staleAtMs : hasGrown && now.bytes > collectedBytesMin) {
      collectGarbage();
      live = readUsage();
      staleAtMs = startMs + pausesPerCollection * (performance.now() - startMs);
    }
    return fillOf(isHigh ? live : now, moreBytes);
  };
}

/** `bytes` includes the heap and buffers. */
type Usage = { readonly bytes: number; readonly heapBytes: number };

function readUsage(): Usage {
  const heap = getHeapStatistics();
  return { bytes: heap.used_heap_size + heap.external_memory, heapBytes: heap.used_heap_size };
}

let collect = globalThis.gc;

function collectGarbage(): void {
  if (collect === undefined) {
    setFlagsFromString("--expose-gc");
    collect = runInNewContext("globalThis.gc") as typeof collect;
    setFlagsFromString("--no-expose-gc");
  }
  collect?.();
  // V8 frees buffers in the background, and waits for that at its next collection.
  collect?.({ type: "minor" });
}
