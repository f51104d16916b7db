/**
 * A bucket in a directory. A conditional write holds the directory's lock between its check and its rename.
 */

import { lchown, lstat, mkdir } from "node:fs/promises";
import { dirname } from "node:path";
import { type Clock, errorMessage, isNoSpace, pause } from "@quorate/foundation";
import { limitWait } from "@quorate/foundation/time-limit";
import type { Random } from "@quorate/raft";
import { type Disk, DiskError, type DiskLock, joinPath, NodeDisk, nodeSha256 } from "@quorate/storage";
import { ArchiveError } from "../archive-error.ts";
import type { Bucket, StoredObject } from "./bucket.ts";
import { lockInThread } from "./lock-thread.ts";

const lockRetryMs = 10;
const lockWaitMs = 10_000;
/** Includes the wait for earlier operations. */
const operationMsMax = 120_000;
const draftSuffix = ".draft";

type DirectoryHost = { readonly disk: Disk; readonly clock: Clock; readonly random: Random };

/** The first write creates the directory unless it `mustExist`, but never its parent: a missing one may mean that a volume is not mounted. */
export class DirectoryBucket implements Bucket {
  readonly name: string;
  private readonly host: DirectoryHost;
  private readonly required: string;
  /** One operation at a time, so that a hanging network volume cannot occupy the threads that write the member's log. */
  private queue: Promise<unknown> = Promise.resolve();

  constructor(host: DirectoryHost, directory: string, mustExist = false) {
    this.required = mustExist ? directory : parentOf(directory);
    this.host = host;
    this.name = directory;
  }

  get(key: string): Promise<StoredObject | null> {
    return this.inTurn(async () => {
      const bytes = await this.read(key);
      if (bytes === null) await this.checkParent();
      return bytes && { bytes, etag: etagOf(bytes) };
    });
  }

  put(key: string, bytes: Uint8Array, expected?: string | null): Promise<string | null> {
    return this.inTurn(async () => {
      const names = await this.checkParent();
      if (names === null) await this.createFolder(this.name);
      if (key.includes("/") && !names?.includes(parentOf(key)))
        await this.createFolder(joinPath(this.name, parentOf(key)));
      const lock = expected === undefined ? null : await this.lock();
      try {
        if (lock !== null) {
          const current = await this.read(key);
          if ((current && etagOf(current)) !== expected) return null;
        }
        await this.write(joinPath(this.name, key), bytes);
        return etagOf(bytes);
      } finally {
        await lock?.release();
      }
    });
  }

  list(folder: string, after = ""): Promise<readonly string[]> {
    return this.inTurn(async () => {
      const { disk } = this.host;
      const path = joinPath(this.name, folder);
      const names = await unlessMissing(disk.listAfter(path, after.slice(folder.length + 1)));
      if (names === null) await this.checkParent();
      return (names ?? [])
        .map((name) => `${folder}/${name}`)
        .filter((key) => key > after && !key.endsWith(draftSuffix));
    });
  }

  delete(key: string): Promise<void> {
    return this.inTurn(async () => {
      const { disk } = this.host;
      const path = joinPath(this.name, key);
      await unlessMissing(disk.remove(path).then(() => disk.syncDirectory(parentOf(path))));
    });
  }

  /** A file operation cannot be abandoned. */
  limitSilence(): void {}

  /** `Disk.createDirectory` also creates the parents, and so would replace a volume that has just gone away. */
  private async createFolder(path: string): Promise<void> {
    const { disk } = this.host;
    if (!(disk instanceof NodeDisk)) return disk.createDirectory(path);
    try {
      await mkdir(path, path === this.name ? 0o777 : 0o770);
      if (path !== this.name) await disk.makePrivate(path);
    } catch (cause) {
      if ((cause as NodeJS.ErrnoException).code !== "EEXIST")
        throw new DiskError(isNoSpace(cause) ? "full" : "io", path, errorMessage(cause), cause);
    }
    await disk.syncDirectory(dirname(path));
  }

  private async read(key: string): Promise<Uint8Array | null> {
    const file = await unlessMissing(this.host.disk.open(joinPath(this.name, key), "read"));
    if (file === null) return null;
    try {
      const bytes = new Uint8Array(await file.size());
      return bytes.subarray(0, await file.read(bytes, 0));
    } finally {
      await file.close();
    }
  }

  private async write(path: string, bytes: Uint8Array): Promise<void> {
    const { disk, random } = this.host;
    const draft = `${path}.${random.below(2 ** 32).toString(16)}${draftSuffix}`;
    const file = await disk.open(draft, "create");
    try {
      try {
        await file.write(bytes, 0);
        await file.datasync();
      } finally {
        await file.close();
      }
      if (disk instanceof NodeDisk) await this.keepOwner([draft, parentOf(path)]);
      await disk.rename(draft, path);
    } catch (error) {
      await disk.remove(draft).catch(() => undefined);
      throw error;
    }
    await disk.syncDirectory(parentOf(path));
  }

  /** What a restore under sudo writes must stay readable for the members. */
  private async keepOwner(paths: readonly string[]): Promise<void> {
    if (process.geteuid?.() !== 0) return;
    const owner = await lstat(joinPath(this.name, "log")).catch(() => null);
    if (owner === null || owner.uid === 0) return;
    for (const path of paths)
      if (path !== this.name) await lchown(path, owner.uid, owner.gid).catch(() => undefined);
  }

  private async lock(): Promise<DiskLock> {
    const { disk, clock } = this.host;
    for (const endMs = clock.now() + lockWaitMs; ;) {
      try {
        return await (disk instanceof NodeDisk ? lockInThread(this.name) : disk.lock(this.name));
      } catch (error) {
        if (!(error instanceof DiskError && error.code === "locked") || clock.now() > endMs) throw error;
        await pause(clock, lockRetryMs);
      }
    }
  }

  /** Returns the names in the directory, or null if the first write is to create it. */
  private async checkParent(): Promise<readonly string[] | null> {
    const { disk } = this.host;
    const parent = this.required;
    const names = await unlessMissing(disk.list(this.name));
    if (names ?? (await unlessMissing(disk.list(parent)))) return names;
    throw new ArchiveError(
      "no-bucket",
      `${parent} does not exist; create or mount it, or correct the archive's path`,
    );
  }

  /** An operation that has begun when its time is up goes on, and still holds up the others. */
  private inTurn<Value>(work: () => Promise<Value>): Promise<Value> {
    let expiry: ArchiveError | null = null;
    const begin = (): Promise<Value> => (expiry === null ? work() : Promise.reject(expiry));
    const result = this.queue.then(begin).catch((cause: unknown) => {
      if (!(cause instanceof DiskError)) throw cause;
      const message = errorMessage(cause);
      const remedy =
        cause.code === "full"
          ? "free some space on the archive's volume, or raise its disk quota"
          : "check the archive's volume";
      throw /\bE(?:ACCES|PERM|ROFS|NOTDIR|EXIST)\b/.test(message)
        ? new ArchiveError("denied", `${message}; choose a directory that this user can write`, { cause })
        : new ArchiveError("unreachable", `${message}; ${remedy}`, { cause });
    });
    this.queue = result.catch(() => undefined);
    return limitWait(this.host.clock, result, operationMsMax, () => {
      const text = `${this.name}: no response within ${operationMsMax / 1000} s; check the archive's volume`;
      return (expiry = new ArchiveError("unreachable", text));
    });
  }
}

function unlessMissing<Value>(operation: Promise<Value>): Promise<Value | null> {
  return operation.catch((error: unknown) => {
    if (error instanceof DiskError && error.code === "not-found") return null;
    throw error;
  });
}

function parentOf(path: string): string {
  return /^(.+)[\\/][^\\/]+$/.exec(path)?.[1] ?? "/";
}

function etagOf(bytes: Uint8Array): string {
  const hash = nodeSha256();
  hash.update(bytes);
  return Buffer.from(hash.digest()).toString("hex");
}
