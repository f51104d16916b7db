/**
 * Lists the directories in which replicas of `join()` may run on this machine. Every command without `--endpoints` loads this file, so it
 * imports nothing large.
 */

import { readdirSync, readFileSync, statSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** The start of the name of a temporary directory that a restart resumes. */
export const resumablePrefix = "quorate-replica-";
/** The start of a random directory's name. Every release removes such a directory as soon as its owner is gone. */
export const randomPrefix = "quorate-temporary-";

/** Those with a socket in this network namespace come first. Servers too have the socket `init`, and only that one. */
export function findDirectories(socket: "socket" | "init" = "socket"): string[] {
  const temporary = namesIn(tmpdir())
    .filter((name) => name.startsWith(resumablePrefix) || name.startsWith(randomPrefix))
    .map((name) => join(tmpdir(), name));
  return [...new Set([...listeningDirectories(`/share/${socket}`), ...temporary])].filter(isTrusted);
}

/** Empty if the folder cannot be read. */
export function namesIn(folder: string): string[] {
  try {
    return readdirSync(folder);
  } catch {
    return [];
  }
}

/** Linux lists the paths of sockets, which shows replicas with a `dataDir` too. */
function listeningDirectories(socketSuffix: string): string[] {
  try {
    const lines = readFileSync("/proc/net/unix", "utf8").split("\n");
    return lines.flatMap((line) =>
      line.endsWith(socketSuffix) && line.includes(" /")
        ? line.slice(line.indexOf(" /") + 1, -socketSuffix.length)
        : [],
    );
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
