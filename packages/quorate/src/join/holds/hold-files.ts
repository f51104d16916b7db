/**
 * What the processes of a resumable directory hold, for their successor. The owner's record is `holds.json`. A guest may outlive the
 * owner, so it has that file in a folder of its own, with a socket that shows whether it still runs.
 *
 * The file is JSON, format 1: `atMs` and `holds`. It only shortens a wait, so it is not synced, and may be missing or damaged.
 */

import { randomBytes } from "node:crypto";
import * as fs from "node:fs";
import { join } from "node:path";
import { DataPaths } from "@quorate/storage";
import { namesIn } from "../directory/replica-directories.ts";
import { SharedDirectory } from "../directory/shared-directory.ts";
import type { LeftHolds } from "../protocol/messages.ts";

type HoldRecord = { readonly atMs: number; readonly holds: LeftHolds };

const fileName = "holds.json";
const guestPrefix = "guest-";

export class HoldFile {
  private guest: { readonly directory: SharedDirectory; readonly isListening: Promise<boolean> } | null =
    null;

  /** Never rejects. */
  async save(dataDir: string, isOwner: boolean, holds: LeftHolds): Promise<void> {
    const text = JSON.stringify({ format: 1, atMs: Date.now(), holds });
    try {
      if (isOwner) return fs.writeFileSync(join(dataDir, fileName), text, { mode: 0o600 });
      this.guest ??= openGuest(dataDir);
      const { directory, isListening } = this.guest;
      if (await isListening) fs.writeFileSync(join(directory.dataDir, fileName), text, { mode: 0o600 });
    } catch {
      // The holds then expire.
    }
  }

  /** `isCrash`: the process exits without having released its holds. Never rejects. */
  async close(isCrash: boolean): Promise<void> {
    if (this.guest === null || isCrash) return;
    await this.guest.directory.release();
    await removeGuest(this.guest.directory.dataDir);
  }
}

/** Call as the new owner. Returns what the earlier owner and the guests that have ended have held, and when they last recorded it. */
export async function readLeftHolds(dataDir: string): Promise<HoldRecord | null> {
  const records = [dataDir, ...(await findEndedGuests(dataDir))].flatMap((folder) => read(folder) ?? []);
  if (records.length === 0) return null;
  return { atMs: Math.max(...records.map(({ atMs }) => atMs)), holds: records.flatMap(({ holds }) => holds) };
}

/** Never rejects. */
export async function removeEndedGuests(dataDir: string): Promise<void> {
  for (const folder of await findEndedGuests(dataDir).catch(() => [])) await removeGuest(folder);
}

/** A guest's folder has none of the member's data. */
function removeGuest(folder: string): Promise<void> {
  return fs.promises.rm(folder, { recursive: true, force: true }).catch(() => undefined);
}

function openGuest(dataDir: string): NonNullable<HoldFile["guest"]> {
  const directory = new SharedDirectory(join(dataDir, guestPrefix + randomBytes(4).toString("hex")));
  // Unlike a recursive call, this does not bring back a directory that its owner has removed.
  for (const path of [directory.dataDir, new DataPaths(directory).shareDir]) fs.mkdirSync(path, 0o700);
  return {
    directory,
    isListening: directory.listen((socket) => socket.destroy()).then((error) => error === null),
  };
}

/** A guest writes its file only once it listens. */
async function findEndedGuests(dataDir: string): Promise<string[]> {
  const ended: string[] = [];
  for (const name of namesIn(dataDir)) {
    const folder = join(dataDir, name);
    if (!name.startsWith(guestPrefix) || !fs.existsSync(join(folder, fileName))) continue;
    const guest = new SharedDirectory(folder);
    if (await guest.isAbandoned()) ended.push(folder);
    await guest.release();
  }
  return ended;
}

function read(folder: string): HoldRecord | null {
  try {
    const { format, atMs, holds } = JSON.parse(fs.readFileSync(join(folder, fileName), "utf8")) as Record<
      string,
      unknown
    >;
    return format === 1 && typeof atMs === "number" && Array.isArray(holds) ? { atMs, holds } : null;
  } catch {
    return null;
  }
}
