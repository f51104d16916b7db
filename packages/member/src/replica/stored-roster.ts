/**
 * Reads the roster of a member that is not running from its latest snapshot.
 */

import { type Disk, type Identity, LogStore, readNewestSnapshot, StorageError } from "@quorate/storage";
import type { Host } from "../host.ts";
import { HeadSplitter } from "./replica-head.ts";
import { type Roster, rosterOf } from "./roster.ts";
import { latestSnapshot, readHead } from "./state-loading.ts";

/** Null if the member has received nothing from its cluster. @internal */
export async function storedRoster(host: Host, logDir: string, identity: Identity): Promise<Roster | null> {
  const log = await LogStore.open(host.disk, logDir, { ...host.logOptions, identity });
  try {
    const snapshot = latestSnapshot(log);
    if (snapshot.metadata.index === 0) return null;
    return rosterOf((await readHead(log, snapshot)).roster);
  } finally {
    await log.close();
  }
}

/** Like {@link storedRoster}, but does not open the log, which would write to it. Null for a damaged snapshot too. @internal */
export async function peekRoster(disk: Disk, logDir: string, identity: Identity): Promise<Roster | null> {
  const splitter = new HeadSplitter();
  try {
    for await (const chunk of readNewestSnapshot(disk, logDir, identity)) {
      splitter.take(chunk);
      if (splitter.head !== null) return rosterOf(splitter.head.roster);
    }
  } catch (error) {
    if (!(error instanceof StorageError && error.code === "corrupt")) throw error;
  }
  return null;
}
