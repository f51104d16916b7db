/**
 * Keeps the files that a repair replaces, for analysis, as `damaged-N.NAME` in their own directory.
 */

import { type Disk, joinPath } from "../disk/disk.ts";
import { damagedPrefix } from "../layout.ts";

/** The files of earlier repairs are removed, or they would fill the disk. */
const repairsKept = 4;

/** Renames those of `names` that exist for repair `number`, durably, and returns the new paths. @throws DiskError @internal */
export async function keepDamaged(
  disk: Disk,
  directory: string,
  names: readonly string[],
  number: number,
): Promise<readonly string[]> {
  const kept: string[] = [];
  for (const name of await disk.list(directory)) {
    const path = joinPath(directory, name);
    if (Number(/^damaged-(\d+)\./.exec(name)?.[1]) <= number - repairsKept) await disk.remove(path);
    if (!names.includes(name)) continue;
    const target = joinPath(directory, damagedPrefix(number) + name);
    await disk.rename(path, target);
    kept.push(target);
  }
  await disk.syncDirectory(directory);
  return kept;
}
