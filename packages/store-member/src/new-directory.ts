/**
 * Atomically creates a data directory before its member runs, for a rescue or a snapshot restore.
 *
 * Everything is built in `draft` inside the directory, which may be a mount point, and then moved into place, the log
 * last. A member does not start beside an unfinished draft. The draft is locked, so the second of two concurrent
 * attempts fails.
 */

import { definiteError } from "@quorate/member";
import { DiskError, type HostDisk, joinPath } from "@quorate/storage";

const draftName = "draft";
/** The parts of a data directory, in the order in which they are moved. */
const parts = ["state", "log"] as const;

/**
 * Lets `make` fill a draft with a folder `state`, `log`, or both, and puts them into `dataDir`.
 * @throws MemberError `refused` if there is something already; whatever `make` throws: then nothing is left
 */
export async function makeDirectory<Value>(
  disk: HostDisk,
  dataDir: string,
  make: (draftDir: string) => Promise<Value>,
): Promise<Value> {
  const draftDir = joinPath(dataDir, draftName);
  const existed = (await namesIn(disk, dataDir)) !== null;
  if (!(await isHalfMoved(disk, dataDir))) await checkFree(disk, dataDir);
  // Other users must not read the database, whose own permissions would let them.
  for (const directory of [dataDir, draftDir]) await disk.createDirectory(directory, 0o700);
  const lock = await disk.lock(draftDir).catch((cause: unknown) => {
    if (!(cause instanceof DiskError && cause.code === "locked")) throw cause;
    throw definiteError(
      "refused",
      `another restore or rescue is writing ${dataDir}: wait for it, or choose another directory`,
      { cause },
    );
  });
  const moved: string[] = [];
  try {
    if (await isHalfMoved(disk, dataDir)) await disk.removeTree(joinPath(dataDir, "state"));
    // Another attempt may have finished since the first check.
    await checkFree(disk, dataDir);
    for (const name of await disk.list(draftDir)) await disk.removeTree(joinPath(draftDir, name));
    const made = await make(draftDir);
    const names = await disk.list(draftDir);
    for (const part of parts) {
      if (!names.includes(part)) continue;
      // Neither LMDB nor a file copy syncs the name of the database.
      await disk.syncDirectory(joinPath(draftDir, part));
      await disk.rename(joinPath(draftDir, part), joinPath(dataDir, part));
      moved.push(part);
      await disk.syncDirectory(dataDir);
    }
    return made;
  } catch (error) {
    for (const part of moved.toReversed()) await disk.removeTree(joinPath(dataDir, part));
    throw error;
  } finally {
    const isUnused = !existed && ((await namesIn(disk, dataDir)) ?? []).every((name) => name === draftName);
    const remove = (): Promise<void> => disk.removeTree(isUnused ? dataDir : draftDir);
    // Under the lock, so that it is not the next attempt's draft. Windows removes the lock's file only when it is closed.
    const isRemoved = await remove().then(
      () => true,
      () => false,
    );
    await lock.release();
    if (!isRemoved) await remove();
  }
}

/** Whether an attempt was killed after it had moved the state to its place, and before the log. */
async function isHalfMoved(disk: HostDisk, dataDir: string): Promise<boolean> {
  const names = (await namesIn(disk, dataDir)) ?? [];
  if (!names.includes("state") || names.includes("log")) return false;
  const drafted = (await namesIn(disk, joinPath(dataDir, draftName))) ?? [];
  return drafted.includes("log") && !drafted.includes("state");
}

/**
 * Rejects a directory that is or was in use. It may contain only file system entries and the remains of an interrupted
 * attempt.
 * @throws MemberError `refused`
 */
export async function checkFree(disk: HostDisk, directory: string): Promise<void> {
  const names = (await namesIn(disk, directory)) ?? [];
  if (names.every((name) => name === "lost+found" || name === draftName)) return;
  throw definiteError(
    "refused",
    `${directory} is not empty: the new member needs a directory of its own; choose another, or move its contents away`,
  );
}

/** Null if the directory does not exist. */
async function namesIn(disk: HostDisk, directory: string): Promise<readonly string[] | null> {
  try {
    return await disk.list(directory);
  } catch (error) {
    if (error instanceof DiskError && error.code === "not-found") return null;
    throw error;
  }
}
