/**
 * Returns the free memory of the C library's heap to the system. Buffers live in that heap, which glibc shrinks only from its end. One
 * buffer that is still in use there keeps all the memory that a large response once needed.
 */

import { readFileSync } from "node:fs";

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
  let trim: ((padBytes: number) => unknown) | undefined;
  let isDue = false;
  let earliestMs = 0;
  const trimIfLarge = async (): Promise<void> => {
    const [, kib] = /^RssAnon:\s+(\d+)/m.exec(readFileSync("/proc/self/status", "latin1")) ?? [];
    if (Number(kib) >= anonymousKibMin) {
      trim ??= (await import("koffi")).default.load(null).func("int malloc_trim(size_t pad)");
      trim(0);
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
