/**
 * The public interface of `@quorate/storage`. See README.md.
 */

export { crc32 } from "./checksum.ts";
export {
  DataDirectory,
  DataPaths,
  type RecoveryNote,
  type Verdict,
  type Waits,
} from "./directory/data-directory.ts";
export { type IsolationMark, isolationMark } from "./directory/mark.ts";
/** @internal */
export { joinRecord, type RecordFile, replaceSmallFile } from "./directory/record-file.ts";
/** @internal */
export { trackSetAside } from "./directory/set-aside-usage.ts";
export { addressSpaceFor } from "./disk/address-space.ts";
export {
  type Disk,
  DiskError,
  type DiskFault,
  type DiskFile,
  type DiskLock,
  type HostDisk,
  isUnreadable,
  joinPath,
  lockName,
} from "./disk/disk.ts";
export { confirmLocks, holdLock } from "./disk/lock-holder.ts";
export { MemoryDisk } from "./disk/memory-disk.ts";
export type { CrashOptions, DiskOperation, InjectedFault } from "./disk/memory-faults.ts";
export type { Kept, UnsyncedChange } from "./disk/memory-inode.ts";
export { isSystemName, NodeDisk, renameFile, startWriteThread, syncDirectory } from "./disk/node-disk.ts";
export { nodeSha256 } from "./disk/node-sha256.ts";
export { replaceFile } from "./disk/replace-file.ts";
export { openScratchFile } from "./disk/scratch-file.ts";
export { shortenFile } from "./disk/shorten-file.ts";
export type { RecoveryWarning, StorageEvent } from "./event.ts";
export type { Identity } from "./identity.ts";
export { isOwnName } from "./layout.ts";
export type { LogStart } from "./log/batch-format.ts";
export { LogStore, type LogStoreOptions } from "./log-store.ts";
export { readIdentity } from "./recovery/initialization.ts";
export { inspect } from "./recovery/inspect.ts";
export { DamagedLog } from "./repair/damaged-log.ts";
export { type EntryRun, endOfFragment, type StoredFragment } from "./repair/entry-runs.ts";
export { keepDamaged } from "./repair/kept-files.ts";
/** @internal */
export { ContentChecksum } from "./snapshots/content-checksum.ts";
export { type SnapshotDraft, type SnapshotOffer, type SnapshotReader } from "./snapshots/snapshot-store.ts";
export { readNewestSnapshot } from "./snapshots/snapshot-survey.ts";
export { asStorageError, StorageError, type StorageErrorCode } from "./storage-error.ts";
/** @internal */
export { Volume, type VolumeClaim } from "./volume.ts";
