/**
 * The join record: a small file in the log's directory of a node that has no log yet. It holds what the node has promised while a
 * cluster forms.
 *
 * ```
 *   0 magic, version   8 crc of the rest   12 contents
 * ```
 */

import { crc32 } from "./checksum.ts";
import { type Disk, joinPath } from "./disk/disk.ts";
import { checkFileHeader, fileHeaderBytes, joinRecordName, Magic, putFileHeader, viewOf } from "./layout.ts";
import { readSmallFile } from "./log/state-files.ts";
import { isMissing } from "./recovery/initialization.ts";
import { removeIfThere } from "./snapshots/snapshot-file.ts";
import { StorageError } from "./storage-error.ts";

const contentsOffset = fileHeaderBytes + 4;
const recordBytesMax = 64 * 1024;

/** The join record of one directory. Every method may throw DiskError. @internal */
export type JoinRecord = {
  /** Null if there is none. @throws StorageError `corrupt`, `version` */
  read(): Promise<Uint8Array | null>;
  /** Creates the directory, and locks it until the returned function is called. */
  lock(): Promise<() => Promise<void>>;
  /** Replaces the contents atomically, and resolves when they are durable. */
  write(contents: Uint8Array): Promise<void>;
  /** Resolves when its absence is durable. */
  remove(): Promise<void>;
};

/** The join record in a member's log directory. @internal */
export function joinRecord(disk: Disk, directory: string): JoinRecord {
  const path = joinPath(directory, joinRecordName);
  const draftPath = `${path}-draft`;
  return {
    async read() {
      let bytes: Uint8Array;
      try {
        bytes = await readSmallFile(disk, path, recordBytesMax);
      } catch (error) {
        if (isMissing(error)) return null;
        throw error;
      }
      const view = viewOf(bytes);
      checkFileHeader(path, view, Magic.joinRecord, "a join record");
      if (bytes.length >= contentsOffset && view.getUint32(fileHeaderBytes, true) === checksum(bytes))
        return bytes.subarray(contentsOffset);
      const remedy = "This node has no data yet: remove the file, and it starts with a new ID";
      throw new StorageError("corrupt", { file: path, what: "the join record is damaged", remedy });
    },
    async lock() {
      await disk.createDirectory(directory);
      const lock = await disk.lock(directory);
      return () => lock.release();
    },
    async write(contents) {
      const bytes = new Uint8Array(contentsOffset + contents.length);
      const view = viewOf(bytes);
      putFileHeader(view, Magic.joinRecord);
      bytes.set(contents, contentsOffset);
      view.setUint32(fileHeaderBytes, checksum(bytes), true);
      await removeIfThere(disk, draftPath);
      const draft = await disk.open(draftPath, "create");
      try {
        await draft.write(bytes, 0);
        await draft.datasync();
      } finally {
        await draft.close();
      }
      await disk.rename(draftPath, path);
      await disk.syncDirectory(directory);
    },
    async remove() {
      await removeIfThere(disk, draftPath);
      await removeIfThere(disk, path);
      await disk.syncDirectory(directory);
    },
  };
}

function checksum(bytes: Uint8Array): number {
  return crc32(bytes, contentsOffset, bytes.length, crc32(bytes, 0, fileHeaderBytes, 0));
}
