/**
 * Atomically creates a data directory before its member runs, for a rescue or a snapshot restore.
 *
 * Everything is built in `draft` inside the directory, which may be a mount point, and then moved into place, the log
 * last. A member does not start beside an unfinished draft. The draft is locked, so the second of two concurrent
 * attempts fails.
 */

import { definiteError } from "@quorate/foundation/member-error";
import { DataPaths, DiskError, type HostDisk, type Identity, joinPath, LogStore } from "@quorate/storage";
import type { Host } from "./host.ts";

/** The parts of a data directory, in the order in which they are moved. */
const parts = ["stateDir", "logDir"] as const;

/** Creates the empty log of a new cluster's member, and opens it for as long as `fill` takes. @internal */
export async function withNewLog<Value>(
  { disk, logOptions }: Host,
  logDir: string,
  identity: Identity,
  fill: (log: LogStore) => Promise<Value>,
): Promise<Value> {
  await LogStore.initialize(disk, logDir, { ...logOptions, identity });
  const log = await LogStore.open(disk, logDir, { ...logOptions, identity });
  try {
    return await fill(log);
  } finally {
    await log.close();
  }
}

/**
 * Lets `make` fill a draft with a folder `state`, `log`, or both, and puts them into `dataDir`.
 * @throws MemberError `refused` if there is something already; whatever `make` throws: then nothing is left
 */
export async function makeDirectory<Value>(
  disk: HostDisk,
  dataDir: string,
  make: (draftDir: string) => Promise<Value>,
): Promise<Value> {
  const paths = new DataPaths({ dataDir });
  const { draftDir } = paths;
  const draft = new DataPaths({ dataDir: draftDir });
  const existed = (await namesIn(disk, dataDir)) !== null;
  if (!(await isHalfMoved(disk, paths, draft))) await checkFree(disk, dataDir);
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
    if (await isHalfMoved(disk, paths, draft)) await disk.removeTree(paths.stateDir);
    // Another attempt may have finished since the first check.
    await checkFree(disk, dataDir);
    for (const name of await disk.list(draftDir)) await disk.removeTree(joinPath(draftDir, name));
    const made = await make(draftDir);
    const drafted = await pathsIn(disk, draftDir);
    for (const part of parts) {
      if (!drafted.includes(draft[part])) continue;
      // Neither LMDB nor a file copy syncs the name of the database.
      await disk.syncDirectory(draft[part]);
      await disk.rename(draft[part], paths[part]);
      moved.push(paths[part]);
      await disk.syncDirectory(dataDir);
    }
    return made;
  } catch (error) {
    for (const path of moved.toReversed()) await disk.removeTree(path);
    throw error;
  } finally {
    const isUnused = !existed && (await pathsIn(disk, dataDir)).every((path) => path === draftDir);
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
async function isHalfMoved(disk: HostDisk, paths: DataPaths, draft: DataPaths): Promise<boolean> {
  const present = await pathsIn(disk, paths.dataDir);
  if (!present.includes(paths.stateDir) || present.includes(paths.logDir)) return false;
  const drafted = await pathsIn(disk, draft.dataDir);
  return drafted.includes(draft.logDir) && !drafted.includes(draft.stateDir);
}

/**
 * Rejects a directory that is or was in use. It may contain only file system entries and the remains of an interrupted
 * attempt.
 * @throws MemberError `refused`
 */
export async function checkFree(disk: HostDisk, directory: string): Promise<void> {
  const allowed = new Set([
    joinPath(directory, "lost+found"),
    new DataPaths({ dataDir: directory }).draftDir,
  ]);
  if ((await pathsIn(disk, directory)).every((path) => allowed.has(path))) return;
  throw definiteError(
    "refused",
    `${directory} is not empty: the new member needs a directory of its own; choose another, or move its contents away`,
  );
}

async function pathsIn(disk: HostDisk, directory: string): Promise<readonly string[]> {
  return ((await namesIn(disk, directory)) ?? []).map((name) => joinPath(directory, name));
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
