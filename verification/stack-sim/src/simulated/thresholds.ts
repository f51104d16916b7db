/**
 * Shrinks the thresholds of a server that have no flag, so that a few keys make it read in pages, apply in steps and send in chunks.
 */

import type { MemberTuning } from "@quorate/daemon/assembly";
import { drawStorageTuning, type RandomStream } from "@quorate/sim";
import type { StorageTuning } from "@quorate/store";

/** Each threshold keeps its default in half of the draws. */
export function drawThresholds(random: RandomStream): {
  storage: Partial<StorageTuning>;
  member: MemberTuning;
} {
  const some = <Name extends string>(all: Record<Name, number[]>): Partial<Record<Name, number>> =>
    Object.fromEntries(
      Object.entries<number[]>(all).flatMap(([name, values]) =>
        random.chance(500_000) ? [[name, random.pick(values)]] : [],
      ),
    ) as Partial<Record<Name, number>>;
  return {
    storage: { ...drawStorageTuning(random), ...some({ stepReads: [2, 20], stepWrites: [2, 20] }) },
    member: {
      ...some({ rangePageRows: [2, 30], flushEntriesMax: [10, 100] }),
      watchLimits: some({
        bufferEventsMax: [1, 20],
        catchUpRevisionsMax: [1, 10],
        catchUpBytesMax: [1, 2000],
      }),
      limits: some({
        messageBytesMax: [200, 2000],
        inflightMessagesMax: [4, 16],
        flushIntervalMs: [100, 300],
        catchUpBytes: [0],
        laggardBytesMax: [4000],
      }),
      linkLimits: some({ chunkBytes: [1024, 8192] }),
    },
  };
}
