/**
 * Small files in the log's directory that are replaced as a whole.
 *
 * ```
 *   0 magic, version   8 crc of the rest   12 contents
 * ```
 */

import { crc32 } from "../checksum.ts";
import { type Disk, joinPath } from "../disk/disk.ts";
import {
  checkFileHeader,
  fileHeaderBytes,
  joinRecordName,
  Magic,
  putFileHeader,
  repairRecordName,
  viewOf,
} from "../layout.ts";
import { readSmallFile } from "../log/state-files.ts";
import { isMissing } from "../recovery/initialization.ts";
import { removeIfThere } from "../snapshots/snapshot-file.ts";
import { StorageError } from "../storage-error.ts";

const contentsOffset = fileHeaderBytes + 4;
const recordBytesMax = 64 * 1024;

/** One such file. Every method may throw DiskError. @internal */
export type RecordFile = {
  /** Null if there is none. @throws StorageError `corrupt`, `version` */
  read(): Promise<Uint8Array | null>;
  /** Creates the directory, and locks it until the returned function is called. */
  lock(): Promise<() => Promise<void>>;
  /** Replaces the contents atomically, and resolves when they are durable. */
  write(contents: Uint8Array): Promise<void>;
  /** Resolves when its absence is durable. */
  remove(): Promise<void>;
};

/** What a node without a log has promised while a cluster forms. @internal */
export function joinRecord(disk: Disk, directory: string): RecordFile {
  const remedy = "This node has no data yet: remove the file, and it starts with a new ID";
  return recordFile(disk, directory, {
    name: joinRecordName,
    magic: Magic.joinRecord,
    what: "join record",
    remedy,
  });
}

/** The damage that a member has found, and its earlier repairs. @internal */
export function repairRecord(disk: Disk, directory: string): RecordFile {
  const remedy = "Remove the file";
  return recordFile(disk, directory, {
    name: repairRecordName,
    magic: Magic.repairRecord,
    what: "repair record",
    remedy,
  });
}

type RecordKind = {
  readonly name: string;
  readonly magic: number;
  readonly what: string;
  readonly remedy: string;
};

function recordFile(disk: Disk, directory: string, { name, magic, what, remedy }: RecordKind): RecordFile {
  const path = joinPath(directory, name);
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
      checkFileHeader(path, view, magic, `a ${what}`);
      if (bytes.length >= contentsOffset && view.getUint32(fileHeaderBytes, true) === checksum(bytes))
        return bytes.subarray(contentsOffset);
      throw new StorageError("corrupt", { file: path, what: `the ${what} is damaged`, remedy });
    },
    async lock() {
      await disk.createDirectory(directory);
      const lock = await disk.lock(directory);
      return () => lock.release();
    },
    async write(contents) {
      const bytes = new Uint8Array(contentsOffset + contents.length);
      const view = viewOf(bytes);
      putFileHeader(view, magic);
      bytes.set(contents, contentsOffset);
      view.setUint32(fileHeaderBytes, checksum(bytes), true);
      await replaceSmallFile(disk, directory, name, bytes);
    },
    async remove() {
      await removeIfThere(disk, draftPath);
      await removeIfThere(disk, path);
      await disk.syncDirectory(directory);
    },
  };
}

/** Replaces a file atomically, through `NAME-draft`. */
export async function replaceSmallFile(
  disk: Disk,
  directory: string,
  name: string,
  bytes: Uint8Array,
): Promise<void> {
  const path = joinPath(directory, name);
  const draftPath = `${path}-draft`;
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
}

function checksum(bytes: Uint8Array): number {
  return crc32(bytes, contentsOffset, bytes.length, crc32(bytes, 0, fileHeaderBytes, 0));
}
