/**
 * Lists the directories in which replicas of `join()` may run on this machine. Every command without `--endpoints` loads this file, so it
 * imports nothing large.
 */

import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** The start of the name of a temporary directory that a restart resumes. */
export const resumablePrefix = "quorate-replica-";
/** The start of a random directory's name. Every release removes such a directory as soon as its owner is gone. */
export const randomPrefix = "quorate-temporary-";

/** The address of a socket in a long folder, which does not show that folder. */
const shortenedPath = /^\/proc\/self\/fd\/\d+\/(?:socket|init)$/;
const searchLevelsMax = 3;
const searchFoldersMax = 2000;

/** Those with a socket in this network namespace come first. Servers too have the socket `init`, and only that one. */
export function findDirectories(socket: "socket" | "init" = "socket"): string[] {
  const temporary = namesIn(tmpdir())
    .filter((name) => name.startsWith(resumablePrefix) || name.startsWith(randomPrefix))
    .map((name) => join(tmpdir(), name));
  const paths = socketPaths();
  const suffix = `/share/${socket}`;
  const listed = (paths ?? []).flatMap((path) =>
    path.endsWith(suffix) ? path.slice(0, -suffix.length) : [],
  );
  const isListComplete = paths !== null && !paths.some((path) => shortenedPath.test(path));
  return [...new Set([...listed, ...(isListComplete ? [] : directoriesBelow(socket)), ...temporary])].filter(
    isTrusted,
  );
}

/** Empty if the folder cannot be read. */
export function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}

/** Linux lists the paths of sockets, which shows replicas with a `dataDir` too. Null without that list. */
function socketPaths(): string[] | null {
  try {
    const lines = readFileSync("/proc/net/unix", "utf8").split("\n");
    return lines.flatMap((line) => (line.includes(" /") ? line.slice(line.indexOf(" /") + 1) : []));
  } catch {
    return null;
  }
}

/** The data directories in and below the working directory, the nearest first. */
function directoriesBelow(socket: string): string[] {
  let level = foldersOf(() => [process.cwd()]);
  const all = [...level];
  for (let depth = 0; depth < searchLevelsMax; depth++) {
    level = level
      .flatMap((folder) => foldersOf(() => subfolders(folder)))
      .slice(0, searchFoldersMax - all.length);
    all.push(...level);
  }
  // A named pipe has no file.
  return all.filter((folder) =>
    existsSync(join(folder, "share", process.platform === "win32" ? "" : socket)),
  );
}

function subfolders(folder: string): string[] {
  return readdirSync(folder, { withFileTypes: true })
    .filter((entry) => entry.isDirectory() && entry.name !== "node_modules" && entry.name !== ".git")
    .map(({ name }) => join(folder, name));
}

/** Empty if a folder is gone or cannot be read. */
function foldersOf(list: () => string[]): string[] {
  try {
    return list();
  } catch {
    return [];
  }
}

/** A command must not send values or a password to a socket of another user. Root's shell in a container is the exception. */
function isTrusted(dataDir: string): boolean {
  const uid = process.getuid?.() ?? 0;
  try {
    return uid === 0 || statSync(join(dataDir, "share")).uid === uid;
  } catch {
    return false;
  }
}
