/**
 * Migration: reads format 1 of the record of holds, which release 0.5 has left in a temporary directory.
 *
 * The file is `holds.json`, with `format`, `atMs` and `holds`. A hold is `[lease ID in decimal]`, or `[queue key in base64, revision]`.
 * A queue key ends with its lease's ID. A guest has the file in a folder of its own, with a socket that shows whether it still runs.
 */

import * as fs from "node:fs";
import { join } from "node:path";
import { namesIn } from "../directory/replica-directories.ts";
import { SharedDirectory } from "../directory/shared-directory.ts";
import type { EndedRecord } from "./process-record.ts";

const fileName = "holds.json";
const guestPrefix = "guest-";

/** Call as the owner. Returns the records of the earlier owner, and of the guests that have ended. Never rejects. */
export async function findRecordsOfFormat1(dataDir: string): Promise<EndedRecord[]> {
  const own = join(dataDir, fileName);
  const found = fs.existsSync(own) ? [{ path: own, leaseIds: readLeaseIds(own) }] : [];
  for (const name of namesIn(dataDir)) {
    const [path, file] = [join(dataDir, name), join(dataDir, name, fileName)];
    // A guest writes its file only once it listens.
    if (!name.startsWith(guestPrefix) || !fs.existsSync(file)) continue;
    const guest = new SharedDirectory(path);
    if (await guest.isAbandoned()) found.push({ path, leaseIds: readLeaseIds(file) });
    await guest.release();
  }
  return found;
}

/** The file was not synced, so it may be damaged. */
function readLeaseIds(file: string): bigint[] {
  try {
    const { format, holds } = JSON.parse(fs.readFileSync(file, "utf8")) as {
      readonly format: number;
      readonly holds: readonly (readonly [text: string, revision?: number])[];
    };
    return (format === 1 ? holds : []).map(([text, revision]) =>
      BigInt.asIntN(64, BigInt(revision === undefined ? text : `0x${atob(text).split("/").at(-1)}`)),
    );
  } catch {
    return [];
  }
}
