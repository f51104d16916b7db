/**
 * Removes what temporary replicas leave behind: directories without an owner, and data that were set aside. Protects the rest from other cleaners.
 */

import * as fs from "node:fs";
import { basename, dirname, join } from "node:path";
import { DataPaths, NodeDisk, Volume } from "@quorate/storage";
import { decideFate, type Fate } from "./data-fate.ts";
import { deleteData, leaveDirectory } from "./deletion.ts";
import { namesIn, randomPrefix, resumablePrefix } from "./replica-directories.ts";
import { closedPrefix, isPrivate, vacantName } from "./resumable-directory.ts";
import { SharedDirectory } from "./shared-directory.ts";

/**
 * Removes the abandoned directories beside the own one. The time of a resumable one counts from when it was first found without an
 * owner, because all owners may be about to return after a long outage of the host. Never rejects.
 */
export async function removeAbandoned(own: string): Promise<void> {
  if (basename(own).startsWith(randomPrefix))
    await fs.promises.writeFile(ownedMark(own), "").catch(() => undefined);
  for (const name of await fs.promises.readdir(dirname(own)).catch(() => [])) {
    const path = join(dirname(own), name);
    const vacantMark = join(path, vacantName);
    const isRandom = name.startsWith(randomPrefix);
    const isTemporary = isRandom || name.startsWith(resumablePrefix) || name.startsWith(closedPrefix);
    if (path === own || !isTemporary || !isPrivate(path)) continue;
    const other = new SharedDirectory(path);
    try {
      const judge = (): Fate =>
        decideFate(
          isRandom
            ? { kind: "vacant-random", wasOwned: fs.existsSync(ownedMark(path)) }
            : { kind: "vacant", vacantMs: ageMs(vacantMark, "mtimeMs") },
        );
      const needsMark = !isRandom && !fs.existsSync(vacantMark);
      if ((judge().action === "keep" && !needsMark) || !(await other.tryToOwn())) continue;
      // An owner may have come and gone before the lock was taken.
      const fate = judge();
      if (fate.action === "delete") await leaveDirectory(fate, new NodeDisk(), other);
      else fs.writeFileSync(vacantMark, "");
    } catch {
      // Its owner, or another neighbor, has just removed it.
    } finally {
      await other.release().catch(() => undefined);
    }
  }
}

/** A volume with fewer free bytes than this share of it, and than the bound, is running out of room. */
const shortShare = 1 / 4;
const shortBytesMax = 256 * 1024 * 1024;

/** Call only while the member serves. Never rejects. */
export async function removeSetAside(dataDir: string, which: "all" | "old" | "all-if-short"): Promise<void> {
  if (which === "all-if-short") {
    const { freeBytes, totalBytes } = Volume.of(new NodeDisk(), dataDir).measure();
    if (freeBytes >= Math.min(shortBytesMax, shortShare * totalBytes)) return;
  }
  const paths = [dataDir, new DataPaths({ dataDir }).logDir].flatMap((folder) =>
    namesIn(folder).flatMap((name) => (/^(?:removed|damaged)-/.test(name) ? join(folder, name) : [])),
  );
  for (const path of paths) {
    const fate = decideFate(
      which === "all-if-short"
        ? { kind: "set-aside-without-room" }
        : {
            kind: "set-aside",
            isJustResumed: which === "all",
            ageMs: ageMs(path, "ctimeMs"),
          },
    );
    await deleteData(fate, new NodeDisk(), path).catch(() => undefined);
  }
}

/** Marks the files in use as new, because systemd-tmpfiles and tmpwatch delete old ones, also under a running process. Never rejects. */
export async function touchData(dataDir: string): Promise<void> {
  const now = new Date();
  // The times of these have a meaning.
  for (const name of ["", ...(await fs.promises.readdir(dataDir, { recursive: true }).catch(() => []))])
    if (!/(?:^|[/\\])(?:removed-|damaged-|\._lock\.)/.test(name))
      await fs.promises.lutimes(join(dataDir, name), now, now).catch(() => undefined);
}

/** The file that shows that a random directory has had an owner. */
function ownedMark(dataDir: string): string {
  return join(new DataPaths({ dataDir }).shareDir, "owned");
}

function ageMs(path: string, since: "mtimeMs" | "ctimeMs"): number {
  try {
    return Date.now() - fs.statSync(path)[since];
  } catch {
    return 0;
  }
}
