/**
 * Renames the data of a removed member to `removed-ID.NAME`, so that its machine can join as a new member and nothing is deleted. The
 * files stay in their directories, which may be mount points.
 */

import type { NodeId } from "@quorate/raft";
import { type HostDisk, joinPath } from "./disk/disk.ts";
import { identityName, namesOfLog, setAsidePrefix } from "./layout.ts";

/** Whether {@link setAside} has begun for this member. It must then be repeated, because the rest of the data is useless. @internal */
export async function isSetAside(disk: HostDisk, logDir: string, id: NodeId): Promise<boolean> {
  return (await disk.list(logDir)).some((name) => name.startsWith(setAsidePrefix(id)));
}

/** Files or directories that belong to a member besides its log. @internal */
export type OtherData = { readonly directory: string; readonly names: readonly string[] };

/**
 * Renames the log and the other data, the identity last, and returns patterns of the new paths. An interrupted call may be repeated.
 * @throws DiskError
 * @internal
 */
export async function setAside(
  disk: HostDisk,
  logDir: string,
  id: NodeId,
  other?: OtherData,
): Promise<readonly string[]> {
  const prefix = setAsidePrefix(id);
  const rename = async ({ directory, names }: OtherData): Promise<void> => {
    for (const name of await disk.list(directory))
      if (names.includes(name))
        await disk.rename(joinPath(directory, name), joinPath(directory, prefix + name));
    await disk.syncDirectory(directory);
  };
  const lock = await disk.lock(logDir);
  try {
    const names = namesOfLog(await disk.list(logDir)).filter((name) => name !== identityName);
    await rename({ directory: logDir, names });
    if (other !== undefined) await rename(other);
    await rename({ directory: logDir, names: [identityName] });
  } finally {
    await lock.release();
  }
  return [...(other === undefined ? [] : [other.directory]), logDir].map((directory) =>
    joinPath(directory, `${prefix}*`),
  );
}
