/**
 * The proof that a process has ended, for the owner of its data directory. Each `join()` call has one entry in the folder `share`.
 * This is format 2 of the record of holds, and all of it is in the entry's name:
 *
 * | name | is | proves the end |
 * |---|---|---|
 * | `holds2.TAG.ended` | an empty file, written by `close()` | always, also in a copy |
 * | `holds2.TAG.PLACE` | in the main thread on Linux, a socket | if the kernel refuses a connection to it |
 * | `holds2.TAG.PLACE.PID` | elsewhere, an empty file | if there is no such process |
 *
 * A worker thread's socket would close with the thread, while the rest of its process still works. So it writes its process ID. On Linux,
 * its PLACE also has the PID namespace, because the ID means nothing in another container.
 *
 * PLACE is the kernel's boot ID, or else the host name, with the entry's own device and inode. An entry with another PLACE proves nothing:
 * it is a copy, or from another machine, and its process may still run. The directory's lock is no proof either, because it belongs to
 * the member's thread, which can end before the application. Nothing is synced, since the holds of a lost entry expire.
 */

import { createHash } from "node:crypto";
import * as fs from "node:fs";
import { connect, createServer, type Server, type Socket } from "node:net";
import { hostname } from "node:os";
import { join } from "node:path";
import { isMainThread } from "node:worker_threads";
import { namesIn } from "../directory/replica-directories.ts";
import type { EndedProcess } from "./free-holds.ts";
import { isTag } from "./process-leases.ts";

/** A record that proves the end of its process. `path` is to be removed when the holds are free. */
export type EndedRecord = EndedProcess & { readonly path: string };

const prefix = "holds2.";
const endedPlace = "ended";
const isLinux = process.platform === "linux";
/** A socket is a proof across containers too. Other systems also refuse a connection when the backlog is full. */
const usesSocket = isLinux && isMainThread;

/** The entry of this process. No method throws: without an entry, the holds expire. */
export class ProcessRecord {
  private readonly tag: number;
  private stem: string | null = null;
  private path: string | null = null;
  private server: Server | null = null;
  private readonly watchers = new Set<Socket>();

  constructor(tag: number) {
    this.tag = tag;
  }

  /** Call in the application's thread, before the first hold. */
  async open(folder: string): Promise<void> {
    const draft = `draft-${this.tag.toString(16)}`;
    this.stem = join(folder, prefix + this.tag.toString(16));
    this.path = join(folder, draft);
    try {
      if (usesSocket) await atShortPath(folder, draft, (path) => this.listen(path));
      else fs.writeFileSync(this.path, "");
      const path = `${this.stem}.${placeOf(this.path)}${usesSocket ? "" : `.${process.pid}`}`;
      fs.renameSync(this.path, path);
      this.path = path;
    } catch {
      this.remove();
    }
  }

  /** Call when the signals of all holds are aborted, and the application will take no more. */
  markEnded(): void {
    try {
      if (this.stem !== null) fs.writeFileSync(`${this.stem}.${endedPlace}`, "", { mode: 0o600 });
      this.remove();
    } catch {
      // The entry proves the end when the process is gone.
    }
  }

  /** Leaves the holds to their TTL. */
  remove(): void {
    try {
      // A closed socket whose file remains would prove the end.
      if (this.path !== null) fs.rmSync(this.path, { force: true });
      this.server?.close();
      for (const socket of this.watchers) socket.destroy();
      [this.path, this.server] = [null, null];
    } catch {
      // The socket stays open.
    }
  }

  private async listen(path: string): Promise<void> {
    // A connection stays open, so that its end shows the end of this process.
    const server = createServer((socket) => {
      this.watchers.add(socket.resume().unref());
      socket.on("error", () => undefined).on("close", () => this.watchers.delete(socket));
    }).unref();
    this.server = server;
    // Without `exclusive`, the primary process of `node:cluster` would own the socket.
    await new Promise<void>((resolve, reject) =>
      server.on("error", reject).listen({ path, exclusive: true }, resolve),
    );
    // Some shared file systems refuse every connection.
    const probe = await tryToConnect(path);
    if (typeof probe === "string") throw new Error("the socket cannot be reached");
    probe.destroy();
  }
}

/** The owner's view of the records in a folder. */
export class RecordWatch {
  private readonly folder: string;
  private readonly onChange: () => void;
  /** The records whose processes are known to run, by name. */
  private readonly watched = new Set<string>();

  /** `onChange` is called when a process that was found running may have ended. */
  constructor(folder: string, onChange: () => void) {
    this.folder = folder;
    this.onChange = onChange;
  }

  /** Returns the records that prove the end of their process, and removes those that never can. Never rejects. */
  async findEnded(): Promise<EndedRecord[]> {
    const found: EndedRecord[] = [];
    for (const name of namesIn(this.folder)) {
      if (!name.startsWith(prefix) || this.watched.has(name)) continue;
      const [, tagText = "", place, pid] = name.split(".");
      const [path, tag] = [join(this.folder, name), Number(`0x${tagText}`)];
      try {
        if (!isTag(tag) || (place !== endedPlace && place !== placeOf(path))) await fs.promises.rm(path);
        else if (place === endedPlace || (await this.isGone(name, pid))) found.push({ tag, path });
      } catch {
        // Its process has just removed it, or nothing can be proven.
      }
    }
    return found;
  }

  private async isGone(name: string, pid: string | undefined): Promise<boolean> {
    if (pid !== undefined) return !isRunning(Number(pid));
    const socket = await atShortPath(this.folder, name, tryToConnect);
    if (typeof socket === "string") return socket === "ECONNREFUSED";
    this.watched.add(name);
    // The end of a connection is no proof, but a reason to look again.
    socket
      .resume()
      .unref()
      .once("close", () => this.watched.delete(name) && this.onChange());
    return false;
  }
}

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== "ESRCH";
  }
}

/** A socket's inode cannot be reused while its process lives. @throws Error */
function placeOf(path: string): string {
  const machine = isLinux ? fs.readFileSync("/proc/sys/kernel/random/boot_id", "latin1") : hostname();
  const entry = fs.lstatSync(path, { bigint: true });
  const namespace = isLinux && !entry.isSocket() ? ` ${fs.readlinkSync("/proc/self/ns/pid")}` : "";
  return createHash("sha256")
    .update(`${machine} ${entry.dev} ${entry.ino}${namespace}`)
    .digest("hex")
    .slice(0, 16);
}

/** Resolves to the connection, or to the error's code. The kernel accepts a connection also for a paused process. */
function tryToConnect(path: string): Promise<Socket | string> {
  return new Promise((resolve) => {
    const socket: Socket = connect(path, () => resolve(socket));
    socket.on("error", ({ code }: NodeJS.ErrnoException) => resolve(String(code)));
  });
}

/** The address of a socket is limited to about 100 bytes. */
async function atShortPath<Result>(
  folder: string,
  name: string,
  use: (path: string) => Promise<Result>,
): Promise<Result> {
  const descriptor = fs.openSync(folder, "r");
  try {
    return await use(`/proc/self/fd/${descriptor}/${name}`);
  } finally {
    fs.closeSync(descriptor);
  }
}
