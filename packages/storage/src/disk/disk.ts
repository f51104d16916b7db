/**
 * The Disk seam: the file system operations that the log and the snapshots need, with exactly the guarantees that they
 * rely on. `NodeDisk` implements it over a real file system, and `MemoryDisk` for tests and simulation. Both pass the
 * contract suite in `test/disk-contract.ts`.
 *
 * Paths use `/`. A *name* is a path's last component.
 */

/**
 * Why a disk operation failed:
 *
 * - `not-found`: there is no such file or directory.
 * - `exists`: the file already exists.
 * - `full`: no space (or quota).
 * - `locked`: another process, or another lock in this one, holds the directory.
 * - `closed`: the file was closed.
 * - `io`: everything else; the message contains the system's error.
 */
export type DiskFault = "not-found" | "exists" | "full" | "locked" | "closed" | "io";

/** An operation of a disk that failed. */
export class DiskError extends Error {
  readonly code: DiskFault;
  readonly path: string;
  /** The message without the path. */
  readonly what: string;

  constructor(code: DiskFault, path: string, what: string, cause?: unknown) {
    super(`${path}: ${what}`, cause === undefined ? undefined : { cause });
    this.name = "DiskError";
    this.code = code;
    this.path = path;
    this.what = what;
  }
}

/**
 * The mode in which a file is opened. `create` makes a new file and fails with `exists` if there is one; `write`
 * needs an existing one; both allow reads as well.
 */
export type OpenMode = "read" | "write" | "create";

/** An open file. Buffers belong to the file until the promise of the call is settled. */
export type DiskFile = {
  readonly path: string;
  /** Size in bytes. */
  size(): Promise<number>;
  /**
   * Fills `buffer` from `position`, and returns the number of bytes read. That is less than requested only at the end
   * of the file.
   */
  read(buffer: Uint8Array, position: number): Promise<number>;
  /** The same, at once. For reads that cannot wait; expected to be rare. */
  readSync(buffer: Uint8Array, position: number): number;
  /** Writes all of `bytes` at `position`, or rejects; then any part may be there. Durable only after `datasync()`. */
  write(bytes: Uint8Array, position: number): Promise<void>;
  /** As `write()`, for a few bytes that must not cost a trip to a thread. Absent where that is no faster. @internal */
  writeSync?(bytes: Uint8Array, position: number): void;
  /**
   * As `write()` and then `datasync()`, for these bytes alone and in one system call. The file must still have the name
   * under which it was opened. Absent where it is no faster, or less durable.
   */
  readonly writeDurably?: ((bytes: Uint8Array, position: number) => Promise<void>) | undefined;
  /** Whether `writeDurably` waits in libuv's thread pool, as the other operations do. @internal */
  readonly sharesThreadPool?: boolean;
  /**
   * Extends the file to `bytes` with zeros for which space is really allocated, so that later writes there need none.
   * Existing data is unchanged. Durable only after `datasync()`.
   */
  preallocate(bytes: number): Promise<void>;
  /** Cuts the file to `bytes`. Durable only after `datasync()`. */
  truncate(bytes: number): Promise<void>;
  /**
   * Makes durable the content and size written by calls that resolved before this one. After a rejection, the state of
   * every write since the last success is unknown, even if a later call succeeds.
   */
  datasync(): Promise<void>;
  /** Closes the handle, without any durability guarantee. */
  close(): Promise<void>;
};

/** A held lock. */
export type DiskLock = { release(): Promise<void> };

/** A file system, as far as the log needs one. */
export type Disk = {
  /** Locks an existing directory exclusively, until the lock is released or the process exits. */
  lock(directory: string): Promise<DiskLock>;
  /** Makes a directory, and those above it, durably; fine if it exists. */
  createDirectory(directory: string): Promise<void>;
  /** Names of the files in a directory, in order of their names; without the lock's, and without the operating system's own. */
  list(directory: string): Promise<readonly string[]>;
  /** The part of {@link list} after a name. A large directory does not stall the event loop. @internal */
  listAfter(directory: string, after: string): Promise<readonly string[]>;
  open(path: string, mode: OpenMode): Promise<DiskFile>;
  /** Moves a file in place of whatever has that name. Durable only after `syncDirectory()`. */
  rename(from: string, to: string): Promise<void>;
  /** Removes a file. Durable only after `syncDirectory()`. Open handles stay usable. */
  remove(path: string): Promise<void>;
  /** Makes names durable: files created, renamed, removed in the directory by calls that resolved before this one. */
  syncDirectory(directory: string): Promise<void>;
  /**
   * Writes the start of the synced file `from` durably, renames it durably within its directory, and opens it for writing, all without
   * libuv's thread pool. Resolves to null if the caller must take those steps itself. @internal
   */
  publish(from: string, header: Uint8Array, to: string): Promise<DiskFile | null>;
};

/** A file system on which whole data directories can be managed. Here `list` and `rename` apply to directories too. */
export type HostDisk = Omit<Disk, "createDirectory"> & {
  /** As in {@link Disk}. `mode`: the permissions of a new directory, before the umask. */
  createDirectory(directory: string, mode?: number): Promise<void>;
  /** As `lock`, but leaves the files of crashed holders in place. */
  lockToRead(directory: string): Promise<DiskLock>;
  /** Copies a file to a name that does not exist. The content is durable at once, the name only after `syncDirectory()`. */
  copyFile(from: string, to: string): Promise<void>;
  /** Removes a file, or a directory with its contents. Does nothing if there is none. */
  removeTree(path: string): Promise<void>;
  /**
   * Makes a directory durable with all its contents, whatever their names. No file may be open, because closing a file drops the locks
   * that this process has on it. @internal
   */
  syncTree(directory: string): Promise<void>;
  /**
   * Takes other users' access to a file, or to a directory and its contents. A group that may write keeps its access: that is how
   * Kubernetes's `fsGroup` shares a volume. Skips what is missing or cannot be changed.
   * With `isChosen`, `path` is a directory that keeps its mode, and only the entries with a chosen name are changed.
   */
  makePrivate(path: string, isChosen?: (name: string) => boolean): Promise<void>;
  /** The free space on the volume that holds `path`, in bytes. */
  freeBytes(path: string): number;
  /** The volume that holds `path`, or would hold it. @internal */
  measure(path: string): VolumeSize;
};

/** The size of a volume in bytes, and what tells it from others. @internal */
export type VolumeSize = { readonly device: string; readonly totalBytes: number; readonly freeBytes: number };

/** Name of the lock's file; `list()` leaves it out. */
export const lockName = "lock";

/** Joins a directory and a name. */
export function joinPath(directory: string, name: string): string {
  return `${directory}/${name}`;
}

/** Whether the device could not return stored bytes, as with a bad sector. Unlike a failed write, that leaves nothing unknown. */
export function isUnreadable(error: unknown): error is DiskError {
  if (!(error instanceof DiskError) || !(error.cause instanceof Error)) return false;
  const { code, syscall } = error.cause as { readonly code?: unknown; readonly syscall?: unknown };
  return syscall === "read" && (code === "EIO" || code === "EBADMSG");
}
