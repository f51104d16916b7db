/**
 * Opens the two logs of a rescue on Node.
 */

import { isAbsolute, relative, sep } from "node:path";
import { definiteError } from "@quorate/foundation/member-error";
import { type Identity, isOwnName, joinPath, LogStore, type NodeDisk } from "@quorate/storage";

/**
 * Runs `work` on a copy of the survivor's log, because opening a log repairs it, and on a new log. If `work` fails, the new log is deleted,
 * so that the call can be repeated.
 * @throws MemberError `invalid`; StorageError
 */
export async function withRescueLogs<Result>(
  disk: NodeDisk,
  { dataDir, newDataDir }: { readonly dataDir: string; readonly newDataDir: string },
  former: Identity,
  identity: Identity,
  work: (source: LogStore, target: LogStore) => Promise<Result>,
): Promise<Result> {
  const path = relative(dataDir, newDataDir);
  if (path.split(sep)[0] !== ".." && !isAbsolute(path))
    throw definiteError("invalid", "newDataDir must be outside dataDir, which a rescue does not change");
  await LogStore.initialize(disk, newDataDir, { identity });
  const copyDir = joinPath(newDataDir, "survivor-copy");
  const withLog = async (directory: string, owner: Identity, use: (log: LogStore) => Promise<Result>) => {
    const log = await LogStore.open(disk, directory, { identity: owner });
    try {
      return await use(log);
    } finally {
      await log.close();
    }
  };
  try {
    await disk.createDirectory(copyDir);
    const lock = await disk.lockToRead(dataDir);
    try {
      for (const name of (await disk.list(dataDir)).filter(isOwnName))
        await disk.copyFile(joinPath(dataDir, name), joinPath(copyDir, name));
    } finally {
      await lock.release();
    }
    return await withLog(copyDir, former, (source) =>
      withLog(newDataDir, identity, (target) => work(source, target)),
    );
  } catch (error) {
    for (const name of (await disk.list(newDataDir)).filter(isOwnName))
      await disk.remove(joinPath(newDataDir, name));
    throw error;
  } finally {
    await disk.removeTree(copyDir);
  }
}
