/**
 * One member per data directory. The process that holds the lock in its folder `share` is the *owner*, and runs the member. It listens on
 * a socket in that folder, which only its user can enter. The others connect there as *guests*, and compete for the lock when the socket
 * closes. The kernel releases the lock however the owner ends.
 */

import { randomBytes } from "node:crypto";
import * as fs from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import { dirname, join } from "node:path";
import { openAddress, type SocketAddress } from "@quorate/daemon/socket-address";
import type { Clock } from "@quorate/foundation";
import { DataPaths, DiskError, type DiskLock, lockName, NodeDisk } from "@quorate/storage";
import { closedPrefix } from "./resumable-directory.ts";

/** A new owner takes longer than this to start. */
const checkEveryMs = 200;

export class SharedDirectory {
  readonly dataDir: string;
  readonly folder: string;
  private lock: DiskLock | null = null;
  private address: SocketAddress | null = null;
  private closeSocket = (): void => undefined;
  private cancelCheck = (): void => undefined;

  constructor(dataDir: string) {
    this.dataDir = dataDir;
    this.folder = new DataPaths({ dataDir }).shareDir;
  }

  /** Whether any process has tried to own it. */
  get exists(): boolean {
    return fs.existsSync(this.folder);
  }

  /** Whether this thread has become the owner. @throws DiskError */
  async tryToOwn(): Promise<boolean> {
    const disk = new NodeDisk();
    try {
      await disk.createDirectory(this.folder, 0o700);
      const lock = await disk.lock(this.folder);
      // The socket shows an owner that has lost its kernel lock, even a paused one in another container.
      const owner = fs.existsSync(join(this.folder, "socket")) ? await this.connect() : null;
      owner?.destroy();
      if (owner === null) this.lock = lock;
      else await lock.release();
      return owner === null;
    } catch (error) {
      if (error instanceof DiskError && error.code === "locked") return false;
      throw error;
    }
  }

  /** Resolves to the error if the file system has no sockets. */
  async listen(onGuest: (socket: Socket) => void): Promise<Error | null> {
    this.closeSocket();
    const server = createServer(onGuest);
    this.closeSocket = () => void server.close();
    return new Promise<Error | null>((resolve) => {
      fs.rmSync(join(this.folder, "socket"), { force: true });
      // Otherwise the primary process of `node:cluster` would own the socket.
      server.on("error", resolve).listen({ path: this.path(), exclusive: true }, () => resolve(null));
    }).catch((error: unknown) => error as Error);
  }

  /**
   * Calls `onReplaced` if the directory was removed and another process has made a new one at its path. A former owner removes its
   * successor's socket when it ends, so a missing socket is opened again.
   */
  watch(timers: Pick<Clock, "setTimer">, onReplaced: () => void, onGuest: (socket: Socket) => void): void {
    // Windows cannot remove a directory that has open files.
    if (process.platform === "win32") return;
    // The lock file stays open, so neither its inode nor the folder's can be reused.
    const [lockPath, socketPath] = [join(this.folder, lockName), join(this.folder, "socket")];
    const [ownLock, ownFolder] = [inodeOf(lockPath), inodeOf(this.folder)];
    if (ownLock === null || ownFolder === null) return;
    let missing = 0;
    const check = (): void => {
      this.cancelCheck = timers.setTimer(check, checkEveryMs);
      const lock = inodeOf(lockPath);
      const folder = lock === ownLock ? ownFolder : inodeOf(this.folder);
      if (lock === null || folder === null) return;
      if (folder !== ownFolder) return onReplaced();
      missing = fs.existsSync(socketPath) ? 0 : missing + 1;
      // At the first check, a removal of the directory may be in progress, which a new file would fail.
      if (missing === 2) void this.listen(onGuest);
    };
    check();
  }

  /** Null if no owner listens. */
  connect(): Promise<Socket | null> {
    return new Promise<Socket | null>((resolve) => {
      const socket = connect(this.path(), () => resolve(socket)).on("error", () => resolve(null));
    }).catch(() => null);
  }

  /** Whether it is certain that nobody listens. Any other failure to connect, such as a full backlog, proves nothing. */
  isAbandoned(): Promise<boolean> {
    return new Promise<boolean>((resolve) => {
      const socket = connect(this.path(), () => {
        socket.destroy();
        resolve(false);
      }).on("error", ({ code }: NodeJS.ErrnoException) =>
        resolve(code === "ECONNREFUSED" || code === "ENOENT"),
      );
    }).catch(() => false);
  }

  /** The socket's file is removed first, while it cannot be a successor's. */
  async release(): Promise<void> {
    const { lock, address } = this;
    this.cancelCheck();
    this.closeSocket();
    [this.lock, this.address] = [null, null];
    address?.close();
    await lock?.release();
  }

  /** Renames a temporary directory under its lock, and releases it. Resolves to the new path. */
  async moveAway(
    path = join(dirname(this.dataDir), closedPrefix + randomBytes(6).toString("hex")),
  ): Promise<string> {
    this.cancelCheck();
    this.closeSocket();
    // Windows cannot rename a directory that has open files.
    if (process.platform === "win32") await this.release();
    fs.renameSync(this.dataDir, path);
    await this.release();
    return path;
  }

  /** The address of the socket. */
  path(): string {
    this.address ??= openAddress(this.folder, "socket");
    return this.address.path();
  }
}

function inodeOf(path: string): bigint | null {
  try {
    return fs.statSync(path, { bigint: true }).ino;
  } catch {
    return null;
  }
}
