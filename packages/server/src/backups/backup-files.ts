/**
 * The file seam of scheduled backups, and its implementation on Node's file system.
 */

import { open, readdir, rm, stat } from "node:fs/promises";
import { NodeDisk, renameFile, syncDirectory } from "@quorate/member/node";
import { SnapshotFile } from "@quorate/store-member/node";

/** A backup file that is being written. */
export type BackupDraft = {
  append(bytes: Uint8Array): Promise<void>;
  datasync(): Promise<void>;
  close(): Promise<void>;
};

/** The file operations that backups need. */
export type BackupFiles = {
  /** Creates a directory and its parents, unless it exists. */
  createDirectory(dir: string): Promise<void>;
  list(dir: string): Promise<readonly string[]>;
  /** Creates an empty file, replacing any file of that name. */
  create(path: string): Promise<BackupDraft>;
  openSnapshot(path: string): Promise<SnapshotFile>;
  rename(from: string, to: string): Promise<void>;
  remove(path: string): Promise<void>;
  syncDirectory(dir: string): Promise<void>;
  /** In bytes. */
  size(path: string): Promise<number>;
};

/** Node's file system. Only the owner may read the files. */
export const nodeBackupFiles: BackupFiles = {
  createDirectory: (dir) => new NodeDisk().createDirectory(dir, 0o700),
  list: (dir) => readdir(dir),
  async create(path) {
    const file = await open(path, "w", 0o600);
    return {
      append: (bytes) => file.writeFile(bytes),
      datasync: () => file.datasync(),
      close: () => file.close(),
    };
  },
  openSnapshot: (path) => SnapshotFile.open(path),
  rename: renameFile,
  remove: (path) => rm(path),
  syncDirectory,
  size: async (path) => (await stat(path)).size,
};
