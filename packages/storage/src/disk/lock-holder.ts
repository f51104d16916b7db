/**
 * Keeps a directory locked although a process loses its POSIX lock on a file whenever any of its threads closes that file, as a backup does.
 *
 * The holder takes the kernel lock again at intervals. In between, an empty *holder file*, which it keeps open, stands in for the lock.
 * Whoever gets the kernel lock and finds such a file checks whether its holder is alive:
 *
 * 1. The name gives the holder's descriptor. If `/proc` shows it, the holder is alive, even if it is paused.
 * 2. If `/proc` would show it and does not, or the name is for another directory, the file is left over from a crash or a copy.
 * 3. Otherwise the contender keeps the kernel lock for a second. A holder that cannot take it again responds by touching its file.
 *    One that was stalled for all that time exits when it resumes, before it writes again.
 *
 * A socket would need no waiting, but `fs.cp` fails on a directory that contains one.
 */

import { randomBytes } from "node:crypto";
import * as fs from "node:fs";
import { resolve } from "node:path";
import { promisify } from "node:util";
import { sharedTimers } from "@quorate/foundation/shared-timers";
import { systemClock } from "@quorate/foundation/system-clock";
import { DiskError, type DiskLock, joinPath, lockName } from "./disk.ts";

/** `renew` takes the lock again without releasing it, and returns false if another process has it. @internal */
export type KernelLock = DiskLock & { readonly renew?: () => boolean };

/** The name is `._lock.THREAD.INODE.SCOPE.TASK.DESCRIPTOR`, with the directory's inode. `Disk.list` omits names that begin with `._`. */
const prefix = "._lock.";
/** While a member rests, the interval is that of its heartbeats, and at most 600 ms. */
const renewEveryMs = 200;
const responseWaitMs = 1000;
const pollMs = 20;

type LockUse = "read" | "write";

type Self = {
  readonly thread: string;
  /** Processes of one scope see each other's descriptors in `/proc`. Empty if unknown. */
  readonly scope: string;
  /** The thread's folder in `/proc`, with `-` for `/`. Under Bun, its process keeps the descriptors of a terminated thread. */
  readonly task: string;
};

let self: Self | null = null;
/** The last thread that did not respond. A start that takes several of its locks waits only once. */
let deadThread = "";
/** For each lock of this thread, a function that renews it if that is overdue. */
const confirmations = new Set<() => void>();

/** Call before a write. After a stall, other work can run before the timer that would notice a lost directory. @internal */
export function confirmLocks(): void {
  for (const confirm of confirmations) confirm();
}

/**
 * Takes ownership of the kernel lock on a directory, and returns a lock that survives reading the directory.
 * @throws DiskError `locked`; the kernel lock is then released
 * @internal
 */
export async function holdLock(
  directory: string,
  kernel: KernelLock,
  use: LockUse = "write",
): Promise<DiskLock> {
  // There a lock belongs to its handle.
  if (process.platform === "win32") return kernel;
  self ??= { thread: randomBytes(6).toString("hex"), ...findInProc() };
  const holder = new Holder(resolve(directory), kernel, self);
  // The kernel lock alone must do where the file cannot be created, as on a full volume.
  if (await holder.acquire(use).catch(() => true)) return holder.keep();
  await holder.release();
  throw new DiskError("locked", joinPath(directory, lockName), "in use by another process");
}

class Holder {
  private readonly directory: string;
  private readonly kernel: KernelLock;
  private readonly self: Self;
  private file: { path: string; readonly descriptor: number } | null = null;
  private touching: Promise<unknown> | null = null;
  private cancelRenewal = (): void => undefined;

  constructor(directory: string, kernel: KernelLock, own: Self) {
    this.directory = directory;
    this.kernel = kernel;
    this.self = own;
  }

  /** False if another holder is alive. */
  async acquire(use: LockUse): Promise<boolean> {
    const inode = String((await fs.promises.stat(this.directory, { bigint: true })).ino);
    if (await this.hasRival(inode, use)) return false;
    const draft = joinPath(this.directory, prefix + this.self.thread);
    this.file = { path: draft, descriptor: await promisify(fs.open)(draft, "wx", 0o600) };
    const path = [draft, inode, this.self.scope, this.self.task, this.file.descriptor].join(".");
    await fs.promises.rename(draft, path);
    this.file.path = path;
    // The kernel lock may have been lost before the file existed.
    return !(await this.hasRival(inode, use));
  }

  keep(): DiskLock {
    const lockInode = this.lockInode();
    let renewedAtMs = systemClock.now();
    const isOverdue = (): boolean => systemClock.now() - renewedAtMs > responseWaitMs / 2;
    const confirm = (): void => {
      if (isOverdue()) renew();
    };
    const renew = (): void => {
      const isRenewed = this.kernel.renew?.();
      // During a stall, a contender may have come and gone.
      if (isRenewed === false || (isRenewed === true && isOverdue())) this.exitIfDisplaced(lockInode);
      if (isRenewed !== true) this.touch();
      renewedAtMs = systemClock.now();
      cancelTimer();
      cancelTimer = sharedTimers.setTimer(renew, renewEveryMs);
    };
    let cancelTimer = sharedTimers.setTimer(renew, renewEveryMs);
    confirmations.add(confirm);
    this.cancelRenewal = () => {
      confirmations.delete(confirm);
      cancelTimer();
    };
    let released: Promise<void> | null = null;
    return { release: () => (released ??= this.release()) };
  }

  async release(): Promise<void> {
    this.cancelRenewal();
    await this.touching;
    if (this.file !== null) {
      await promisify(fs.close)(this.file.descriptor).catch(() => undefined);
      await fs.promises.unlink(this.file.path).catch(() => undefined);
    }
    await this.kernel.release();
  }

  /** A contender has taken this holder for dead, and removed its file. Any further write could destroy that one's data. */
  private exitIfDisplaced(lockInode: bigint | null): void {
    if (this.file === null || fs.fstatSync(this.file.descriptor).nlink > 0) return;
    // The whole directory was removed.
    if (lockInode === null || this.lockInode() !== lockInode) return;
    fs.writeSync(
      2,
      `quorate: another process has taken ${this.directory} while this one was stalled; give each its own data directory\n`,
    );
    process.exit(70);
  }

  private lockInode(): bigint | null {
    try {
      return fs.statSync(joinPath(this.directory, lockName), { bigint: true }).ino;
    } catch {
      return null;
    }
  }

  /** The time is random, because a clock may be too coarse to show a change, or be frozen by a test. */
  private touch(): void {
    if (this.file === null) return;
    const seconds = 1e9 + randomBytes(3).readUIntLE(0, 3);
    this.touching ??= promisify(fs.futimes)(this.file.descriptor, seconds, seconds)
      .catch(() => undefined)
      .then(() => (this.touching = null));
  }

  /** A writer removes the files of dead holders on the way. */
  private async hasRival(inode: string, use: LockUse): Promise<boolean> {
    for (const name of await fs.promises.readdir(this.directory)) {
      const path = joinPath(this.directory, name);
      if (!name.startsWith(prefix) || path === this.file?.path) continue;
      if (await this.isAlive(path, name.slice(prefix.length).split("."), inode)) return true;
      if (use === "write") await fs.promises.unlink(path).catch(() => undefined);
    }
    return false;
  }

  private async isAlive(path: string, fields: readonly string[], inode: string): Promise<boolean> {
    const [thread = "", heldInode, scope, task = "", descriptor] = fields;
    const file = await statOrCode(path);
    if (heldInode !== inode || typeof file === "string") return false;
    const open = await statOrCode(`/proc/${task.replaceAll("-", "/")}/fd/${descriptor}`);
    if (typeof open !== "string" && open.dev === file.dev && open.ino === file.ino) return true;
    const isVisible =
      scope !== "" && scope === this.self.scope && (typeof open !== "string" || open === "ENOENT");
    if (isVisible || thread === deadThread) return false;
    for (let waitedMs = 0; waitedMs < responseWaitMs; waitedMs += pollMs) {
      await new Promise<void>((done) => systemClock.setTimer(done, pollMs));
      const now = await statOrCode(path);
      if (typeof now === "string") return false;
      if (now.mtimeNs !== file.mtimeNs) return true;
      this.kernel.renew?.();
    }
    // This process may have read the directory too, and lost the kernel lock to the holder.
    if (this.kernel.renew?.() === false) return true;
    deadThread = thread;
    return false;
  }
}

function statOrCode(path: string): Promise<fs.BigIntStats | string> {
  return fs.promises
    .stat(path, { bigint: true })
    .catch((error: unknown) => String((error as NodeJS.ErrnoException).code));
}

/** The scope consists of the boot, the PID namespace and the user. */
function findInProc(): Pick<Self, "scope" | "task"> {
  try {
    const task = fs.readlinkSync("/proc/thread-self").replaceAll("/", "-");
    if (!task.startsWith(`${process.pid}-`)) return { scope: "", task };
    const boot = fs.readFileSync("/proc/sys/kernel/random/boot_id", "latin1").slice(0, 8);
    return { scope: [boot, fs.statSync("/proc/self/ns/pid").ino, process.geteuid?.()].join("-"), task };
  } catch {
    return { scope: "", task: String(process.pid) };
  }
}
