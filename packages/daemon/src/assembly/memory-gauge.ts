/**
 * Measures how full the member's memory is. The budget's charges are estimates, and leave out garbage, so they alone cannot keep a
 * process within its container or within V8's heap limit.
 */

import { constants, PerformanceObserver } from "node:perf_hooks";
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
/** So does the release of this much, which would otherwise still count. */
const collectedRelease = 0.05;
/** Without growth, collections take one part in this many of the time. */
const pausesPerCollection = 20;
/** Collecting at once stalls the member for 1 to 3 ms per MiB of heap, so a larger heap could cost an election. */
const stalledHeapBytesMax = 40 * 1024 * 1024;
/** The most fill that is taken for garbage while a collection runs. */
const presumedGarbage = 0.15;
/**
 * V8's limit applies to the heap's pages, and only two strings of 90 kB fit into a page of 256 KiB. Pages therefore count too, except
 * for the part that any heap leaves free. A heap with even more holes than such strings leave has room in them.
 */
const countedPageFraction = 0.9;
const pageBytesPerUsedByteMax = 1.5;

/**
 * Returns a function for `MemoryPool.measureFill`, for a process that may use `limitBytes`. Near the limit it collects garbage, and
 * reports only what survived, so that garbage does not cause rejections. A large heap is collected in the background. Until that ends,
 * the change in `chargedBytes` stands for the change in what survives.
 */
export function memoryGauge(
  limitBytes: number,
  chargedBytes: () => number = () => 0,
): (moreBytes: number) => number {
  const bytesMax = Math.max(0.6 * limitBytes, (15 / 16) * limitBytes - unmeasuredBytes);
  const collectedBytesMin = bytesMax * (isMainThread ? collectedFillMin : threadCollectedFillMin);
  // V8 gives up before its limit, which includes the young generation.
  const heapBytesMax = 0.85 * getHeapStatistics().heap_size_limit;
  const fillOf = ({ bytes, heapBytes }: Usage, moreBytes: number): number =>
    Math.max((bytes + moreBytes) / bytesMax, heapBytes / heapBytesMax);
  let live = readUsage();
  let liveChargedBytes = 0;
  let staleAtMs = 0;
  let isCollecting = false;
  const noteLive = (usage: Usage): void => {
    live = usage;
    liveChargedBytes = chargedBytes();
  };
  const collect = (): void => {
    const startMs = performance.now();
    isCollecting = true;
    collectGarbage(() => {
      isCollecting = false;
      noteLive(readUsage());
      staleAtMs = startMs + pausesPerCollection * (performance.now() - startMs);
    });
  };
  return (moreBytes) => {
    const now = readUsage();
    if (now.bytes < live.bytes) noteLive(now);
    const isHigh = fillOf(now, moreBytes) > collectedFillMin;
    const hasGrown = fillOf(now, 0) > fillOf(live, 0) + collectedGrowth;
    const hasReleased = liveChargedBytes - chargedBytes() > collectedRelease * bytesMax;
    const isDue = isHigh
      ? hasGrown || hasReleased || performance.now() > staleAtMs
      : hasGrown && now.bytes > collectedBytesMin;
    if (isDue && !isCollecting) collect();
    if (!isHigh) return fillOf(now, moreBytes);
    const change = chargedBytes() - liveChargedBytes;
    // The heap's limit is too close to wait for the next collection.
    const grownHeapBytes = Math.min(now.heapBytes, live.heapBytes + change);
    if (!isCollecting) return Math.max(fillOf(live, moreBytes), grownHeapBytes / heapBytesMax);
    const expected = { bytes: Math.min(now.bytes, live.bytes + change), heapBytes: grownHeapBytes };
    return Math.max(fillOf(expected, moreBytes), fillOf(now, 0) - presumedGarbage);
  };
}

/** `bytes` includes the heap and buffers. `heapBytes` is what counts against the heap's limit. */
type Usage = { readonly bytes: number; readonly heapBytes: number };

function readUsage(): Usage {
  const { used_heap_size: used, total_heap_size: pages, external_memory: buffers } = getHeapStatistics();
  const pageBytes = Math.min(pages, pageBytesPerUsedByteMax * used);
  return { bytes: used + buffers, heapBytes: Math.max(used, countedPageFraction * pageBytes) };
}

let gc = globalThis.gc;

/** The function that collects this thread's garbage; undefined if V8 does not offer it. */
export function garbageCollector(): typeof gc {
  if (gc === undefined) {
    setFlagsFromString("--expose-gc");
    gc = runInNewContext("globalThis.gc") as typeof gc;
    setFlagsFromString("--no-expose-gc");
  }
  return gc;
}

/** Collects a small heap at once, and a large one incrementally. */
export function collectGarbage(onCollected: () => void): void {
  const collect = garbageCollector();
  const finish = (): void => {
    // V8 frees buffers in the background, and waits for that at its next collection.
    collect?.({ type: "minor" });
    onCollected();
  };
  const isSmall = (): boolean => getHeapStatistics().used_heap_size <= stalledHeapBytesMax;
  if (!isSmall()) collect?.({ type: "minor" });
  if (isSmall()) {
    collect?.();
    finish();
    return;
  }
  const observer = new PerformanceObserver((list) => {
    const entries = list.getEntries() as { readonly detail?: { readonly kind: number } }[];
    if (!entries.some(({ detail }) => detail?.kind === constants.NODE_PERFORMANCE_GC_MAJOR)) return;
    observer.disconnect();
    finish();
  });
  observer.observe({ type: "gc" });
  // Node has no call that starts incremental marking. With this flag, V8 starts it after a minor collection.
  setFlagsFromString("--stress-incremental-marking");
  collect?.({ type: "minor" });
  setFlagsFromString("--no-stress-incremental-marking");
}
