/**
 * Atomic, durable replacement of a whole file.
 */

import { randomBytes } from "node:crypto";
import { type FileHandle, open, realpath, rm, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { renameFile, syncDirectory } from "./node-disk.ts";

/** Options of {@link replaceFile}. */
export type ReplaceFileOptions = {
  /** Permissions of the new file, before the umask. Default: `0o600`. Windows uses the directory's access list instead. */
  readonly mode?: number;
  /**
   * Set it if no other process or call can write this path at the same time. The temporary file then has a fixed name, `PATH.new`,
   * so the next call removes what a crash left behind. Default: false, and each call uses its own `PATH.RANDOM.part`.
   */
  readonly isOnlyWriter?: boolean;
};

/**
 * Creates or replaces the file at `path` with what `write` puts into a temporary file beside it, and returns the result of `write`.
 *
 * A reader, and a restart after a crash, finds either the old file or the whole new one. Of two overlapping calls, the one that
 * finishes last wins. If `path` is a symbolic link to a file, that file is replaced. `write` must not close the handle.
 *
 * @throws whatever `write` throws, or an error of `node:fs` (`EISDIR` or `EINVAL` if `path` is a directory, a device or a pipe).
 * The temporary file is then removed and `path` is unchanged, unless the last step failed, the sync of the directory.
 */
export async function replaceFile<Value>(
  path: string,
  write: (file: FileHandle, temporaryPath: string) => Promise<Value>,
  { mode = 0o600, isOnlyWriter = false }: ReplaceFileOptions = {},
): Promise<Value> {
  const target = await resolveTarget(path);
  const temporaryPath = isOnlyWriter ? `${target}.new` : `${target}.${randomBytes(4).toString("hex")}.part`;
  if (isOnlyWriter) await rm(temporaryPath, { force: true });
  const file = await open(temporaryPath, "wx", mode);
  try {
    const result = await write(file, temporaryPath);
    await file.sync();
    await file.close();
    await renameFile(temporaryPath, target);
    await syncDirectory(dirname(target));
    return result;
  } catch (error) {
    await file.close().catch(() => undefined);
    await rm(temporaryPath, { force: true }).catch(() => undefined);
    throw error;
  }
}

/** A rename would put a regular file in the place of a link, or of `/dev/null`. */
async function resolveTarget(path: string): Promise<string> {
  const existing = await stat(path).catch((error: unknown) => {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return null;
    throw error;
  });
  if (existing === null) return path;
  if (existing.isFile()) return realpath(path);
  const [code, kind] = existing.isDirectory() ? ["EISDIR", "a directory"] : ["EINVAL", "not a regular file"];
  throw Object.assign(new Error(`${code}: ${path} is ${kind}`), { code, syscall: "rename", path });
}
