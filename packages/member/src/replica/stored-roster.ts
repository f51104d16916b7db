/**
 * Reads the roster of a member that is not running from its latest snapshot.
 */

import { type Identity, LogStore } from "@quorate/storage";
import type { Host } from "../host.ts";
import { Roster } from "./roster.ts";
import { latestSnapshot, readHead } from "./state-loading.ts";

/** Null if the member has received nothing from its cluster. @internal */
export async function storedRoster(host: Host, logDir: string, identity: Identity): Promise<Roster | null> {
  const log = await LogStore.open(host.disk, logDir, { ...host.logOptions, identity });
  try {
    const snapshot = latestSnapshot(log);
    if (snapshot.metadata.index === 0) return null;
    const roster = new Roster();
    roster.decode((await readHead(log, snapshot)).roster);
    return roster;
  } finally {
    await log.close();
  }
}
