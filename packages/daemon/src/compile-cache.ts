/**
 * Enables Node's compile cache in a private folder. Node's default folder belongs to whichever user has created it, and that user could
 * replace the code in it. The command's launcher loads this file before all others, so it imports none.
 */

const fs = process.getBuiltinModule("node:fs");
const modules = process.getBuiltinModule("node:module");
const path = process.getBuiltinModule("node:path");

/** Applies to this thread, and to what it loads afterwards. Without a private folder there is no cache. Node's variables take precedence. */
export function enablePrivateCompileCache(): void {
  const { NODE_COMPILE_CACHE, NODE_DISABLE_COMPILE_CACHE } = process.env;
  if (NODE_DISABLE_COMPILE_CACHE !== undefined) return;
  const user = process.geteuid?.();
  // On Windows, each user has a temporary directory.
  if (NODE_COMPILE_CACHE || user === undefined) return void modules.enableCompileCache?.();
  const folder =
    privateFolder(user, ["node-compile-cache", `user-${user}`]) ??
    privateFolder(user, [`node-compile-cache-${user}`]);
  if (folder !== null) modules.enableCompileCache?.(folder);
}

/** Creates a folder in the temporary directory. Null if another user could enter it, or replace it or a folder above it. */
function privateFolder(user: number, names: readonly string[]): string | null {
  try {
    let folder = fs.realpathSync(process.getBuiltinModule("node:os").tmpdir());
    for (const name of names) {
      if (!isProtected(user, folder)) return null;
      folder = path.join(folder, name);
      fs.mkdirSync(folder, { recursive: true, mode: name === names.at(-1) ? 0o700 : 0o755 });
    }
    const stats = fs.lstatSync(folder);
    return stats.isDirectory() && stats.uid === user && (stats.mode & 0o077) === 0 ? folder : null;
  } catch {
    return null;
  }
}

/** Whether only this user and root can rename this user's entries in a folder, and the folders that lead to it. */
function isProtected(user: number, folder: string): boolean {
  const stats = fs.lstatSync(folder);
  const isShared = (stats.mode & 0o022) !== 0;
  const isSticky = (stats.mode & 0o1000) !== 0;
  if (!stats.isDirectory() || ![0, user].includes(stats.uid) || (isShared && !isSticky)) return false;
  return path.dirname(folder) === folder || isProtected(user, path.dirname(folder));
}
