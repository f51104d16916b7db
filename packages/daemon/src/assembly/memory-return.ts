/**
 * Shrinks a member's JavaScript heap after a burst.
 *
 * A resting member allocates almost nothing, so V8 would keep its garbage and its empty pages indefinitely. The collection that frees
 * them pauses the thread for a tenth of a second or more, so it waits for a long rest, and runs between two of its heartbeats.
 *
 * The C library's heap is not trimmed. The application shares it, so `malloc_trim` would stall the application's thread too.
 */

import { getHeapStatistics } from "node:v8";
import type { CancelTimer, Clock } from "@quorate/foundation";
import { collectGarbage, garbageCollector } from "./memory-gauge.ts";

/** A shorter rest is a gap between requests. */
const restMsMin = 5_000;
/** The heartbeat and its responses pass first. */
const afterHeartbeatMs = 20;
/** A smaller growth is not worth a pause, and the compiled code that the collection discards. */
const growthBytesMin = 24 * 1024 * 1024;
/** The pause for a larger heap could cost an election. */
const heapBytesMax = 96 * 1024 * 1024;

/**
 * Returns the function to call when this thread's member begins or ends a rest. Growth counts from this call. `periodicTimers` are the member's.
 */
export function returnMemoryAtRest(
  clock: Clock,
  periodicTimers: Pick<Clock, "setTimer">,
): (isResting: boolean) => void {
  let settledBytes = heldBytes();
  let isDue = false;
  let cancel: CancelTimer | null = null;
  /** What has survived the latest incremental collection. */
  let liveBytes = 0;
  let isAtRest = false;
  const collectLater = (): void => {
    cancel?.();
    if (isAtRest && isDue)
      cancel = periodicTimers.setTimer(() => (cancel = clock.setTimer(collect, afterHeartbeatMs)), restMsMin);
  };
  const collect = (): void => {
    const usedBytes = getHeapStatistics().used_heap_size;
    if (usedBytes > heapBytesMax) {
      // After a large burst most of it is garbage, which an incremental collection removes without a long pause.
      if (usedBytes - liveBytes < growthBytesMin) return;
      liveBytes = Number.POSITIVE_INFINITY;
      return collectGarbage(() => {
        liveBytes = getHeapStatistics().used_heap_size;
        collectLater();
      });
    }
    liveBytes = 0;
    isDue = false;
    const gc = garbageCollector();
    gc?.({ type: "major", flavor: "last-resort" });
    // V8 frees buffers in the background, and waits for that at its next collection.
    gc?.({ type: "minor" });
    settledBytes = heldBytes();
  };
  return (isResting) => {
    isAtRest = isResting;
    isDue ||= isResting && heldBytes() - settledBytes >= growthBytesMin;
    collectLater();
  };
}

function heldBytes(): number {
  const { total_heap_size: heapBytes, external_memory: bufferBytes } = getHeapStatistics();
  return heapBytes + bufferBytes;
}
