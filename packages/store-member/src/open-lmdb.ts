/**
 * Opens an LMDB file so that a damaged page cannot kill the process at every start.
 *
 * The size of the file `NAME-unclosed` counts how often the database was opened since it was last closed or checked. It needs no sync,
 * because it only has to outlive the process.
 */

import {
  addressSpaceFor,
  confirmLocks,
  DiskError,
  type DiskFile,
  type HostDisk,
  openScratchFile,
  shortenFile,
} from "@quorate/storage";
import { StoreError } from "@quorate/store";
import {
  checkLmdbPages,
  LmdbBackend,
  type LmdbBackendOptions,
  type LmdbDisk,
  type LmdbUse,
} from "@quorate/store/lmdb";

/** One unclean exit is an ordinary crash, and its restart must be fast. */
const checkedAfterExits = 2;
/** LMDB extends the file to the size that it needs, and writes only to its start. */
const lockFileBytes = 4096;

/** @throws StoreError `corrupt`, `io` */
export async function openLmdb(
  disk: HostDisk,
  file: { readonly path: string; readonly isDraft?: boolean; readonly isDamaged?: boolean },
  later: (task: () => void) => void = queueMicrotask,
): Promise<LmdbBackend> {
  const { path, isDraft = false, isDamaged = false } = file;
  const open = async (more: Pick<LmdbBackendOptions, "afterClose">): Promise<LmdbBackend> => {
    await allocateLockFile(disk, `${path}-lock`);
    const backend = new LmdbBackend({
      path,
      isDraft,
      disk: forDefragmentation(disk),
      addressSpace: addressSpaceFor,
      openScratch: openScratchFile,
      shorten: shortenFile,
      later,
      beforeCommit: confirmLocks,
      ...more,
    });
    await makePrivate(disk, path);
    return backend;
  };
  if (isDamaged) await checkPages(disk, path, "read");
  if (isDraft || isDamaged) return open({});
  // The copy of an interrupted defragmentation may be what has filled the disk.
  for (const copy of ["dense-1", "dense-2"]) await disk.remove(`${path}-${copy}`).catch(() => undefined);
  const markerPath = `${path}-unclosed`;
  // A full disk must not keep the member from starting.
  const marker = await disk
    .open(markerPath, "create")
    .catch(() => disk.open(markerPath, "write"))
    .catch(() => null);
  try {
    const exits = (await marker?.size()) ?? 0;
    await checkPages(disk, path, exits >= checkedAfterExits ? "write" : "open");
    await marker?.truncate(exits >= checkedAfterExits ? 1 : exits + 1).catch(() => undefined);
  } finally {
    await marker?.close();
  }
  return open({ afterClose: () => disk.remove(markerPath).catch(() => undefined) });
}

/** LMDB would create a sparse file and write to its map, which kills the process on a full volume. @throws StoreError `io` */
async function allocateLockFile(disk: HostDisk, path: string): Promise<void> {
  const file = await disk.open(path, "create").catch(() => null);
  try {
    await file?.write(new Uint8Array(lockFileBytes), 0);
  } catch (error) {
    await disk.remove(path).catch(() => undefined);
    throw new StoreError("io", `cannot create ${path}: ${String(error)}`, error);
  } finally {
    await file?.close();
  }
}

/** LMDB creates its files with modes that let every user read them. Until this call, only their folder protects them. */
async function makePrivate(disk: HostDisk, path: string): Promise<void> {
  for (const file of [path, `${path}-lock`]) await disk.makePrivate(file);
}

/** Makes the defragmented copy private before it replaces the database. */
function forDefragmentation(disk: HostDisk & Pick<LmdbDisk, "canReplaceOpenFiles">): LmdbDisk {
  return {
    canReplaceOpenFiles: disk.canReplaceOpenFiles ?? true,
    open: (path, mode) => disk.open(path, mode),
    rename: (from, to) => makePrivate(disk, from).then(() => disk.rename(from, to)),
    remove: (path) => disk.remove(path),
    syncDirectory: (directory) => disk.syncDirectory(directory),
    freeBytes: (path) => disk.freeBytes(path),
  };
}

async function checkPages(disk: HostDisk, path: string, use: LmdbUse): Promise<void> {
  let file: DiskFile;
  try {
    file = await disk.open(path, "read");
  } catch (error) {
    if (error instanceof DiskError && error.code === "not-found") return;
    throw new StoreError("io", `cannot open ${path}: ${String(error)}`, error);
  }
  try {
    const check = checkLmdbPages(await file.size(), use);
    for (let step = check.next(); step.done !== true;) {
      const { length, room } = step.value;
      const bytes = room?.subarray(0, length) ?? new Uint8Array(length);
      // Through the map, an unreadable sector would be a SIGBUS.
      await file.read(bytes, step.value.position).catch((error: unknown) => {
        throw new StoreError("corrupt", `the state on disk is damaged: ${String(error)}`, error);
      });
      step = check.next(bytes);
    }
  } finally {
    await file.close();
  }
}
