/**
 * Converts the shares of a memory budget to the limits of a member and its store. With a large budget, they are the defaults.
 */

import { type MemoryShares, workUnitBytes } from "@quorate/budget";
import { type MemberLimits, memberLimitsDefault } from "@quorate/member";
import type { StorageTuning } from "@quorate/store";

const cachedBlockBytes = 4096;

export function limitsWithin({ proposalBytes, writeBufferBytes }: MemoryShares): Partial<MemberLimits> {
  const { inflightBytesMax, messageBytesMax, flushBytes } = memberLimitsDefault;
  return {
    proposalBytesMax: proposalBytes,
    inflightBytesMax: Math.max(messageBytesMax, Math.min(inflightBytesMax, Math.floor(proposalBytes / 2))),
    bufferedBytesMax: writeBufferBytes,
    flushBytes: Math.min(flushBytes, Math.floor(writeBufferBytes / 4)),
  };
}

export function tuningWithin(memory: MemoryShares | undefined): Partial<StorageTuning> {
  if (memory === undefined) return {};
  return {
    cachedBlocks: Math.ceil(memory.indexCacheBytes / cachedBlockBytes),
    deltaBytes: memory.indexDeltaBytes,
    draftBytes: memory.totalBytes / 8,
    stepReads: Math.min(1000, Math.ceil(memory.stepBytes / workUnitBytes)),
  };
}
