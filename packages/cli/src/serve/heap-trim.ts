/**
 * Trims the C library's heap of a server after collections. One buffer that is still in use at the end of that heap
 * otherwise keeps all the memory that a large response once needed.
 */

import { readFileSync } from "node:fs";
import { trimCHeap } from "@quorate/daemon/c-heap";

/** V8 frees the buffers in the background after a collection. */
const delayMs = 1000;
/** A busy member needs the memory again, and pays a page fault for every 4 KiB. */
const intervalMs = 10_000;
/** A smaller member has too little to gain, and does not load koffi. */
const anonymousKibMin = 80 * 1024;

/** Module scope keeps it from being collected. */
let collections: FinalizationRegistry<null> | undefined;

/** Calls malloc_trim(3) after full garbage collections. Does nothing without Linux, glibc or the optional dependency koffi. */
export function trimHeapAfterCollections(): void {
  let isDue = false;
  let earliestMs = 0;
  const trimIfLarge = async (): Promise<void> => {
    const [, kib] = /^RssAnon:\s+(\d+)/m.exec(readFileSync("/proc/self/status", "latin1")) ?? [];
    if (Number(kib) >= anonymousKibMin) {
      await trimCHeap();
      earliestMs = performance.now() + intervalMs;
    }
    isDue = false;
  };
  // Only a full collection reports an object to a registry, so an idle member is never woken for this.
  collections = new FinalizationRegistry(() => {
    collections?.register({}, null);
    if (isDue) return;
    isDue = true;
    const waitMs = Math.max(delayMs, earliestMs - performance.now());
    // After a failure `isDue` stays set, which ends the attempts.
    setTimeout(() => void trimIfLarge().catch(() => undefined), waitMs).unref();
  });
  collections.register({}, null);
}
