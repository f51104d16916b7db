/**
 * The Disk seam over `node:fs`. Writes and syncs run in libuv's pool, off the main thread.
 */

import * as fs from "node:fs";
import { dirname } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { callbackify, promisify } from "node:util";
import { errorMessage, isNoSpace, nodeVersionProblem } from "@quorate/foundation";
import { addressSpaceFor } from "./address-space.ts";
import {
  DiskError,
  type DiskFault,
  type DiskFile,
  type DiskLock,
  type HostDisk,
  joinPath,
  lockName,
  type OpenMode,
  type VolumeSize,
} from "./disk.ts";
import { lockFile } from "./kernel-lock.ts";
import { confirmLocks, holdLock } from "./lock-holder.ts";
import { WriteThread } from "./write-thread.ts";

/**
 * Bytes of zeros per write while preallocating. Linux caches a write in pages of up to its size, and each later write to such a
 * page costs time in proportion to that size.
 */
const fillBytes = 128 * 1024;
/** Bytes of zeros between two syncs, so that the sync of the log next door never waits for a whole segment. */
const fillSyncBytes = 8 * 1024 * 1024;
/** A write of zeros that takes longer has probably waited for a thread of the pool. */
const busyPoolMs = 20;

const openFlags: Record<OpenMode, number> = {
  read: fs.constants.O_RDONLY,
  write: fs.constants.O_RDWR,
  create: fs.constants.O_RDWR | fs.constants.O_CREAT | fs.constants.O_EXCL,
};
const syncingFlags = fs.constants.O_WRONLY | fs.constants.O_DSYNC;
const directoryFlags = fs.constants.O_RDONLY | fs.constants.O_DIRECTORY;

/** @throws Error that names the version to install, if this release of Node cannot run a member */
export function checkNodeVersion(): void {
  const problem = nodeVersionProblem();
  if (problem !== null) throw new Error(problem);
}

let writeThread: WriteThread | null = null;

/** From now on, this thread's appends and votes bypass libuv's pool. Only Linux has such durable writes. @internal */
export function startWriteThread(): void {
  try {
    // A thread reserves over 150 MiB of address space. Under a limit, the database needs that for its map.
    if (process.platform === "linux" && addressSpaceFor(".") === null) writeThread ??= new WriteThread();
  } catch {
    // A process at its limit of threads keeps using the pool.
  }
}

/** What file systems and file managers put into any directory, beside the `._NAME` files of macOS. */
const systemNames = new Set([
  "lost+found",
  ...[".DS_Store", ".fseventsd", ".Spotlight-V100", ".Trashes", ".TemporaryItems"],
  ...["desktop.ini", "Thumbs.db", "System Volume Information", "$RECYCLE.BIN"],
]);

/** Whether the operating system made a directory entry of this name. A directory that has only such entries counts as empty. */
export function isSystemName(name: string): boolean {
  return systemNames.has(name) || name.startsWith("._");
}

/** What Windows returns for an attempt to open or flush a directory. */
const directorySyncUnsupported = new Set(["EPERM", "EISDIR", "EACCES", "EINVAL"]);
/** What Windows returns while another process, such as a virus scanner or an indexer, has the file open. */
const sharingViolations = new Set(["EPERM", "EACCES", "EBUSY"]);
/** Milliseconds between attempts at a file that is open elsewhere: 1.27 s in total. */
const sharingRetryDelaysMs = [10, 20, 40, 80, 160, 320, 640];

/**
 * Makes the names in a directory durable: the files that were created, renamed or removed in it.
 *
 * Node cannot sync a directory on Windows (nodejs/node#3879). There the attempt's failure is ignored, and names are as durable as
 * the file system's journal makes them. On every other platform each failure is thrown.
 * @throws the error of `node:fs`
 */
export async function syncDirectory(directory: string): Promise<void> {
  try {
    const handle = await promisify(fs.open)(directory, directoryFlags);
    try {
      await promisify(fs.fsync)(handle);
    } finally {
      await promisify(fs.close)(handle);
    }
  } catch (error) {
    if (!(process.platform === "win32" && directorySyncUnsupported.has(codeOf(error)))) throw error;
  }
}

/**
 * Renames a file or directory, replacing a file that has the new name. Durable only after {@link syncDirectory}.
 *
 * Windows cannot replace a file that is open, so close it first. If another process has it open, this retries for about a second.
 * @throws the error of `node:fs`
 */
export function renameFile(from: string, to: string): Promise<void> {
  return retryWhileShared(() => promisify(fs.rename)(from, to));
}

async function retryWhileShared(attempt: () => Promise<void>): Promise<void> {
  for (const delayMs of sharingRetryDelaysMs) {
    confirmLocks();
    try {
      return await attempt();
    } catch (error) {
      if (!(process.platform === "win32" && sharingViolations.has(codeOf(error)))) throw error;
    }
    await delay(delayMs);
  }
  return attempt();
}

/** A real file system. It must be local: locks and syncs of network file systems promise less. */
export class NodeDisk implements HostDisk {
  /** False on Windows, where a file that is open cannot be replaced. */
  readonly canReplaceOpenFiles: boolean = process.platform !== "win32";

  /** @throws Error if this release of Node is too old */
  constructor() {
    checkNodeVersion();
  }

  /** Locks the empty file `lock`. Reading or copying the directory does not release the lock, and a crash leaves no stale one. */
  async lock(directory: string): Promise<DiskLock> {
    const path = joinPath(directory, lockName);
    const lock = await holdLock(directory, await lockFile(path));
    // Whoever can read the file can lock it, and so prevent the next start.
    await this.makePrivate(path);
    return lock;
  }

  /** See {@link HostDisk}. @internal */
  async lockToRead(directory: string): Promise<DiskLock> {
    return holdLock(directory, await lockFile(joinPath(directory, lockName)), "read");
  }

  /** `mode`: permissions of the directory itself if it is new, before the umask. By default, other users have no access. */
  async createDirectory(directory: string, mode?: number): Promise<void> {
    if (await isDirectory(directory)) return;
    const parent = dirname(directory);
    if (parent !== directory) await this.createDirectory(parent, 0o777);
    try {
      await settle<void>(directory, (done) => fs.mkdir(directory, mode ?? 0o770, done));
      if (mode === undefined) await this.makePrivate(directory);
    } catch (error) {
      if (!(error instanceof DiskError && error.code === "exists")) throw error;
    }
    await this.syncDirectory(parent);
  }

  /** See {@link HostDisk}. @internal */
  async makePrivate(path: string, isChosen?: (name: string) => boolean): Promise<void> {
    if (process.platform === "win32") return;
    if (isChosen !== undefined) {
      for (const name of await this.list(path).catch(() => []))
        if (isChosen(name)) await this.makePrivate(joinPath(path, name));
      return;
    }
    const stats = await fs.promises.stat(path).catch(() => null);
    if (stats === null) return;
    const excess = stats.mode & ((stats.mode & 0o020) === 0 ? 0o077 : 0o007);
    if (excess !== 0) await fs.promises.chmod(path, stats.mode & 0o7777 & ~excess).catch(() => undefined);
    if (!stats.isDirectory()) return;
    for (const entry of await fs.promises.readdir(path, { withFileTypes: true }).catch(() => []))
      if (entry.isFile() || entry.isDirectory()) await this.makePrivate(joinPath(path, entry.name));
  }

  async list(directory: string): Promise<readonly string[]> {
    return listed(await settle<string[]>(directory, (done) => fs.readdir(directory, done)));
  }

  /** @internal */
  async listAfter(directory: string, after: string): Promise<readonly string[]> {
    return listed(
      await settle<string[]>(directory, (done) => callbackify(namesAfter)(directory, after, done)),
    );
  }

  async open(path: string, mode: OpenMode): Promise<DiskFile> {
    return new NodeFile(
      path,
      await settle<number>(path, (done) => fs.open(path, openFlags[mode], 0o600, done)),
    );
  }

  rename(from: string, to: string): Promise<void> {
    return withDiskError(from, renameFile(from, to));
  }

  remove(path: string): Promise<void> {
    return withDiskError(
      path,
      retryWhileShared(() => promisify(fs.unlink)(path)),
    );
  }

  /** Copies a file durably; where the file system can, the two share their blocks until one is changed. */
  async copyFile(from: string, to: string): Promise<void> {
    const mode = fs.constants.COPYFILE_FICLONE | fs.constants.COPYFILE_EXCL;
    await settle<void>(from, (done) => fs.copyFile(from, to, mode, done));
    await this.makePrivate(to);
    const copy = await this.open(to, "write");
    try {
      await copy.datasync();
    } finally {
      await copy.close();
    }
  }

  /** Removes a directory with everything in it, or a file. A missing path is not an error. */
  removeTree(path: string): Promise<void> {
    return withDiskError(
      path,
      retryWhileShared(() => promisify(fs.rm)(path, { recursive: true, force: true })),
    );
  }

  /** See {@link HostDisk}. @internal */
  async syncTree(directory: string): Promise<void> {
    const entries = await withDiskError(directory, fs.promises.readdir(directory, { withFileTypes: true }));
    for (const entry of entries) {
      const path = joinPath(directory, entry.name);
      if (entry.isDirectory()) await this.syncTree(path);
      else if (entry.isFile()) await withDiskError(path, syncFile(path));
    }
    await this.syncDirectory(directory);
  }

  /** The bytes available to unprivileged users on the volume that holds a file or directory; infinite if it reports no size. */
  freeBytes(path: string): number {
    return sizeOfVolume(path).freeBytes;
  }

  /** See {@link HostDisk}. @internal */
  measure(path: string): VolumeSize {
    const stats = fs.statSync(path, { throwIfNoEntry: false });
    if (stats === undefined && dirname(path) !== path) return this.measure(dirname(path));
    return { device: String(stats?.dev), ...sizeOfVolume(path) };
  }

  syncDirectory(directory: string): Promise<void> {
    return withDiskError(directory, syncDirectory(directory));
  }

  /** See {@link HostDisk}. @internal */
  async publish(from: string, header: Uint8Array, to: string): Promise<DiskFile | null> {
    const thread = writeThread;
    if (thread === null) return null;
    try {
      if (!(await withHandle(from, syncingFlags, (handle) => thread.write(handle, header, 0)))) return null;
      const isDurable =
        (await thread.call("renameSync", from, to)) &&
        (await withHandle(dirname(to), directoryFlags, (handle) => thread.call("fsyncSync", handle)));
      if (!isDurable) throw new Error("the thread for durable writes has ended");
      return new NodeFile(to, fs.openSync(to, openFlags.write));
    } catch (error) {
      throw diskError(from, error);
    }
  }
}

async function syncFile(path: string): Promise<void> {
  const file = await fs.promises.open(path, "r+");
  try {
    await file.sync();
  } finally {
    await file.close();
  }
}

async function withHandle<T>(path: string, flags: number, use: (handle: number) => Promise<T>): Promise<T> {
  const handle = fs.openSync(path, flags);
  try {
    return await use(handle);
  } finally {
    fs.closeSync(handle);
  }
}

class NodeFile implements DiskFile {
  readonly path: string;
  /** Elsewhere O_DSYNC may leave the drive's cache as it is; on macOS, Node's `fdatasync` is `F_FULLFSYNC`, which flushes it. */
  readonly writeDurably = process.platform === "linux" ? this.writeThrough.bind(this) : undefined;
  readonly sharesThreadPool = writeThread === null;
  private handle: number | null;
  /** A second one, through which every write syncs itself; opened when it is first needed. */
  private syncingHandle: number | null = null;
  private opening: Promise<number> | null = null;

  constructor(path: string, handle: number) {
    this.path = path;
    this.handle = handle;
  }

  async size(): Promise<number> {
    const handle = this.opened();
    return (await settle<fs.Stats>(this.path, (done) => fs.fstat(handle, done))).size;
  }

  async read(buffer: Uint8Array, position: number): Promise<number> {
    const handle = this.opened();
    let filled = 0;
    while (filled < buffer.length) {
      const bytes = await settle<number>(this.path, (done) =>
        fs.read(handle, buffer, filled, buffer.length - filled, position + filled, done),
      );
      if (bytes === 0) break;
      filled += bytes;
    }
    return filled;
  }

  readSync(buffer: Uint8Array, position: number): number {
    const handle = this.opened();
    let filled = 0;
    try {
      while (filled < buffer.length) {
        const bytes = fs.readSync(handle, buffer, filled, buffer.length - filled, position + filled);
        if (bytes === 0) break;
        filled += bytes;
      }
    } catch (error) {
      throw diskError(this.path, error);
    }
    return filled;
  }

  writeSync(bytes: Uint8Array, position: number): void {
    const handle = this.opened();
    try {
      for (let done = 0; done < bytes.length;)
        done += fs.writeSync(handle, bytes, done, bytes.length - done, position + done);
    } catch (error) {
      throw diskError(this.path, error);
    }
  }

  async write(bytes: Uint8Array, position: number): Promise<void> {
    await this.writeTo(this.opened(), bytes, position);
  }

  private writeThrough(bytes: Uint8Array, position: number): Promise<void> {
    const handle = this.syncingHandle;
    if (handle !== null && this.handle !== null) return this.writeInThread(handle, bytes, position);
    return this.openSyncing().then((opened) => this.writeInThread(opened, bytes, position));
  }

  private writeInThread(handle: number, bytes: Uint8Array, position: number): Promise<void> {
    if (writeThread === null) return this.writeTo(handle, bytes, position);
    return writeThread.write(handle, bytes, position).then(
      (isWritten) => (isWritten ? undefined : this.writeTo(handle, bytes, position)),
      (error: unknown) => Promise.reject(diskError(this.path, error)),
    );
  }

  private async openSyncing(): Promise<number> {
    this.opened();
    // A write that bypasses the pool must not wait there for its descriptor.
    const open = writeThread === null ? promisify(fs.open) : async () => fs.openSync(this.path, syncingFlags);
    this.opening ??= withDiskError(this.path, open(this.path, syncingFlags));
    this.syncingHandle = await this.opening;
    return this.syncingHandle;
  }

  /** Every entry of the log passes here, so it uses a single promise. */
  private writeTo(handle: number, bytes: Uint8Array, position: number): Promise<void> {
    return new Promise((resolve, reject) => {
      let written = 0;
      const next = (error: Error | null, count: number): void => {
        if (error !== null) return reject(diskError(this.path, error));
        written += count;
        if (written === bytes.length) return resolve();
        confirmLocks();
        fs.write(handle, bytes, written, bytes.length - written, position + written, next);
      };
      next(null, 0);
    });
  }

  async preallocate(bytes: number): Promise<void> {
    const from = await this.size();
    const zeros = new Uint8Array(Math.max(0, Math.min(fillBytes, bytes - from)));
    let isPoolBusy = false;
    for (let position = from; position < bytes; position += zeros.length) {
      const part = zeros.subarray(0, bytes - position);
      const startMs = performance.now();
      await (isPoolBusy ? this.writeInThread(this.opened(), part, position) : this.write(part, position));
      // The thread is for appends, but they would soon wait for a segment whose hundreds of writes each queue in the pool.
      isPoolBusy ||= performance.now() - startMs > busyPoolMs;
      if ((position - from) % fillSyncBytes === 0 && position > from) await this.datasync();
    }
  }

  async truncate(bytes: number): Promise<void> {
    const handle = this.opened();
    await settle<void>(this.path, (done) => fs.ftruncate(handle, bytes, done));
  }

  async datasync(): Promise<void> {
    const handle = this.opened();
    await settle<void>(this.path, (done) => fs.fdatasync(handle, done));
  }

  async close(): Promise<void> {
    const handle = this.opened();
    this.handle = null;
    const syncing = await this.opening?.catch(() => undefined);
    if (syncing !== undefined) await settle<void>(this.path, (done) => fs.close(syncing, done));
    await settle<void>(this.path, (done) => fs.close(handle, done));
  }

  private opened(): number {
    if (this.handle === null) throw new DiskError("closed", this.path, "the file was closed");
    return this.handle;
  }
}

type Done<T> = (error: NodeJS.ErrnoException | null, value?: T) => void;

/** Runs one call of `node:fs` with a callback; cheaper than `fs.promises`, and every error comes out as a DiskError. */
function settle<T>(path: string, start: (done: Done<T>) => void): Promise<T> {
  confirmLocks();
  return new Promise<T>((resolve, reject) => {
    start((error, value) => {
      if (error === null || error === undefined) resolve(value as T);
      else reject(diskError(path, error));
    });
  });
}

function withDiskError<Value>(path: string, operation: Promise<Value>): Promise<Value> {
  return operation.catch((error: unknown) => {
    throw diskError(path, error);
  });
}

const faultOf: Readonly<Record<string, DiskFault>> = {
  ENOENT: "not-found",
  EEXIST: "exists",
};

function diskError(path: string, error: unknown): DiskError {
  const fault = isNoSpace(error) ? "full" : (faultOf[codeOf(error)] ?? "io");
  return new DiskError(fault, path, errorMessage(error), error);
}

function codeOf(error: unknown): string {
  return error instanceof Error && "code" in error ? String(error.code) : "";
}

async function isDirectory(path: string): Promise<boolean> {
  try {
    return (await settle<fs.Stats>(path, (done) => fs.stat(path, done))).isDirectory();
  } catch (error) {
    if (error instanceof DiskError && error.code === "not-found") return false;
    throw error;
  }
}

/** Reads a directory in portions. */
async function namesAfter(directory: string, after: string): Promise<string[]> {
  const names: string[] = [];
  for await (const { name } of await fs.promises.opendir(directory, { bufferSize: 1024 }))
    if (name > after) names.push(name);
  return names;
}

function listed(names: readonly string[]): string[] {
  return names.filter((name) => name !== lockName && !isSystemName(name)).toSorted();
}

/** `FUSE_SUPER_MAGIC` of Linux. */
const fuseType = 0x65735546;

/** @throws DiskError */
function sizeOfVolume(path: string): Omit<VolumeSize, "device"> {
  try {
    const stats: fs.StatsFs & { readonly frsize?: number } = fs.statfsSync(path);
    if (stats.blocks === 0) return { totalBytes: Infinity, freeBytes: Infinity };
    // Blocks are counted in `frsize`, which Node 26.0 does not report. `bsize` is the preferred size of a transfer, and can be 256 times
    // as large on a FUSE mount, as in Docker Desktop.
    const blockBytes = stats.frsize || (stats.type === fuseType ? Math.min(stats.bsize, 4096) : stats.bsize);
    return { totalBytes: stats.blocks * blockBytes, freeBytes: stats.bavail * blockBytes };
  } catch (error) {
    throw diskError(path, error);
  }
}
