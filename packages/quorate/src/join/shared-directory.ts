/**
 * One member per data directory. The process that holds the lock in its folder `share` is the *owner*, and runs the member. It listens on
 * a socket in that folder, which only its user can enter. The others connect there as *guests*, and compete for the lock when the socket
 * closes. The kernel releases the lock however the owner ends.
 */

import { createHash } from "node:crypto";
import * as fs from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DataPaths, DiskError, type DiskLock, NodeDisk } from "@quorate/storage";
import { temporaryPrefix } from "./join-options.ts";

/** A socket's path is limited to about this length on every system. */
const socketPathBytesMax = 100;
/** The file that shows that a temporary directory has had an owner. */
const markName = "owned";

export class SharedDirectory {
  private readonly folder: string;
  private lock: DiskLock | null = null;
  private socketPath: string | null = null;
  private closeSocket = (): void => undefined;

  constructor(dataDir: string) {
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
    const server = createServer(onGuest);
    this.closeSocket = () => void server.close();
    return new Promise<Error | null>((resolve) => {
      fs.rmSync(join(this.folder, "socket"), { force: true });
      // Otherwise the primary process of `node:cluster` would own the socket.
      server.on("error", resolve).listen({ path: this.path(), exclusive: true }, () => resolve(null));
    }).catch((error: unknown) => error as Error);
  }

  /** Null if no owner listens. */
  connect(): Promise<Socket | null> {
    return new Promise<Socket | null>((resolve) => {
      const socket = connect(this.path(), () => resolve(socket)).on("error", () => resolve(null));
    }).catch(() => null);
  }

  /** The socket's file is removed first, while it cannot be a successor's. */
  async release(): Promise<void> {
    this.closeSocket();
    await this.lock?.release();
  }

  /** Marks this directory as a temporary one in use, and removes those whose owners were killed. Never rejects. */
  async removeAbandoned(): Promise<void> {
    await fs.promises.writeFile(join(this.folder, markName), "").catch(() => undefined);
    for (const name of await fs.promises.readdir(tmpdir()).catch(() => [])) {
      if (!name.startsWith(temporaryPrefix)) continue;
      const path = join(tmpdir(), name);
      const other = new SharedDirectory(path);
      try {
        const stats = fs.lstatSync(path);
        const isOurs = stats.isDirectory() && stats.uid === (process.getuid?.() ?? stats.uid);
        if (!isOurs || !fs.existsSync(join(other.folder, markName)) || !(await other.tryToOwn())) continue;
        await other.release();
        await fs.promises.rm(path, { recursive: true, force: true });
      } catch {
        // Its owner, or another successor, has just removed it.
      }
    }
  }

  private path(): string {
    this.socketPath ??= this.choosePath();
    return this.socketPath;
  }

  private choosePath(): string {
    const path = join(this.folder, "socket");
    if (process.platform === "win32")
      return `\\\\.\\pipe\\quorate-${createHash("sha256").update(fs.realpathSync.native(this.folder)).digest("hex")}`;
    if (Buffer.byteLength(path) <= socketPathBytesMax) return path;
    // The descriptor is closed with the thread.
    if (process.platform === "linux") return `/proc/self/fd/${fs.openSync(this.folder, "r")}/socket`;
    throw new Error(`${path} is longer than the ${socketPathBytesMax} bytes that a socket allows`);
  }
}
