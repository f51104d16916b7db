/**
 * The only module that deletes a replica's data. Each function takes the result of `decideFate`, and deletes nothing that is to be kept.
 */

import { rmSync } from "node:fs";
import type { HostDisk } from "@quorate/storage";
import type { Fate } from "./data-fate.ts";

/** An empty file, which is all that remains of a replica that has handed its data over. */
export const leftName = "left";

/** @throws DiskError */
export async function deleteData(fate: Fate, disk: HostDisk, path: string): Promise<void> {
  if (fate.action === "delete") await removeTree(disk, path);
}

/** For the application's thread, which loads no `Disk`, and cannot wait in its exit handler. */
export function deleteDataSync(fate: Fate, path: string): void {
  if (fate.action === "delete") rmSync(path, { recursive: true, force: true, maxRetries: 3 });
}

/**
 * Carries out the fate of a whole directory. It is moved away first, so that no later owner finds a part of it. Resolves to the path of
 * what is kept until the exit, or to null.
 * @throws DiskError
 */
export async function leaveDirectory(
  fate: Fate,
  disk: HostDisk,
  directory: { moveAway(): Promise<string> },
): Promise<string | null> {
  if (fate.action === "keep" || fate.action === "keep-unsaved") return null;
  const closedDir = await directory.moveAway();
  await deleteData(fate, disk, closedDir);
  if (fate.action === "mark-until-exit") {
    for (const name of await disk.list(closedDir)) await removeTree(disk, `${closedDir}/${name}`);
    await (await disk.open(`${closedDir}/${leftName}`, "create")).close();
  }
  return fate.action === "delete" ? null : closedDir;
}

/** Tries twice, because another process may add a file meanwhile. */
function removeTree(disk: HostDisk, path: string): Promise<void> {
  return disk.removeTree(path).catch(() => disk.removeTree(path));
}
