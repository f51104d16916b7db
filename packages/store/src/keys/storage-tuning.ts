/**
 * Sizes of the version log and the key index. They are not part of the format: a state opens with any of them. Tests and the
 * simulator use small ones, so that a few keys cause splits and merges.
 */

import { blockBytesMax } from "../blocks/block.ts";
import { pageRowsMax } from "../blocks/directory.ts";
import { portionKeys, writtenKeys } from "../steps.ts";
import { invariant } from "../store-error.ts";

/** @internal */
export type StorageTuning = {
  /** The size of a full block. */
  readonly blockBytes: number;
  /** Blocks per directory page. */
  readonly pageRows: number;
  /** Cached blocks of the index, which every put reads. The version log has an eighth as many, and links of 24 times as many versions. */
  readonly cachedBlocks: number;
  /** A longer value is stored in a record of its own, except for up to this many bytes that would start another page. */
  readonly inlineValueBytes: number;
  /** A block of the index is merged when this many of the delta's entries belong to it. */
  readonly blockDeltaEntries: number;
  /** The bound of the delta, in versions and in bytes. It also bounds the work of opening a state. */
  readonly deltaEntries: number;
  readonly deltaBytes: number;
  /** One step of rebuilding the delta reads this many versions. */
  readonly replayedVersions: number;
  /** Records per commit of a migration at start-up, when nothing else waits. */
  readonly migratedRecords: number;
  /** Compaction collects this many superseded versions, and then removes them in one pass over the log. */
  readonly compactionBatch: number;
  /** The memory of finished commits that pinned views may keep alive. */
  readonly pinnedBytes: number;
  /** The changes of one command beyond this size wait in a scratch file. */
  readonly draftBytes: number;
  /** Keys that a request reads, or writes, before it yields to the event loop. */
  readonly stepReads: number;
  readonly stepWrites: number;
};

const defaults: StorageTuning = {
  blockBytes: blockBytesMax,
  pageRows: 128,
  cachedBlocks: 8192,
  inlineValueBytes: 1280,
  blockDeltaEntries: 64,
  deltaEntries: 384 * 1024,
  deltaBytes: 32 * 1024 * 1024,
  replayedVersions: 2000,
  migratedRecords: 50_000,
  compactionBatch: 256 * 1024,
  pinnedBytes: 128 * 1024 * 1024,
  draftBytes: Number.POSITIVE_INFINITY,
  stepReads: portionKeys,
  stepWrites: writtenKeys,
};

export function storageTuning(changes: Partial<StorageTuning> = {}): StorageTuning {
  const tuning = { ...defaults, ...changes };
  const isValid = tuning.blockBytes <= blockBytesMax && tuning.pageRows <= pageRowsMax;
  invariant(isValid && Object.values(tuning).every((value) => value > 0), "the storage tuning is invalid");
  return tuning;
}
