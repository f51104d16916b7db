/**
 * The entry point `@quorate/store-member/node`: store members on Node, with LMDB and real disks, sockets and time.
 */

import { warnOfUnknownOptions } from "@quorate/foundation/options";
import { closeLinks, namesToJoin } from "@quorate/member";
import { lostMajority } from "@quorate/member/lost-majority";
import {
  checkPeerCredentials,
  checkPlaces,
  exitWith,
  type NodeSettings,
  nodeSettingNames,
  recordChosenPort,
  type StartHooks,
  startFromDirectory,
} from "@quorate/member/node";
import {
  asStorageError,
  DataDirectory,
  type DataPaths,
  nodeSha256,
  trackSetAside,
  Volume,
} from "@quorate/storage";
import { assembleStoreMember, type StoreMemberSeams, type StoreMemberSettings } from "./assemble.ts";
import { makeNodeStoreHost, type OpenBackend, type StoreHost } from "./host.ts";
import { limitsWithin } from "./memory-limits.ts";
import { checkOwnLog } from "./own-log.ts";
import { repairableState } from "./repairable-state.ts";
import { continueAsSurvivor } from "./rescue.ts";
import { readRestoredOn } from "./snapshots/restored-member.ts";
import type { StoreMember } from "./store-member.ts";

export { makeDirectory, withNewLog } from "@quorate/member/node";
export { beginCluster } from "./begin-cluster.ts";
export { type BackendFile, makeNodeStoreHost, type OpenBackend, type StoreHost } from "./host.ts";
export { writeRegistryBackup } from "./registry-backup.ts";
export {
  allowNewCluster,
  allowNewClusterOn,
  answeringMembersOn,
  continueAlone,
  type FoundSurvivor,
  findPredecessors,
  forceNewCluster,
  forceNewClusterOn,
  type NewClusterSettings,
  rescueStoreMember,
  rescueStoreMemberOn,
  rescueSurvivors,
  rescueSurvivorsOn,
  type StoreRescueReport,
  type StoreSurvey,
  type SurvivorPlace,
  surveyStoreMember,
  surveyStoreMemberOn,
} from "./rescue.ts";
export { convertToEtcd, writeEtcdSnapshotOn } from "./snapshots/convert.ts";
export { type RestoreReport, restoreSnapshot, restoreSnapshotOn } from "./snapshots/restore.ts";
export { readRestoredOn } from "./snapshots/restored-member.ts";
export { SnapshotFile, type SnapshotSummary, snapshotBlobs } from "./snapshots/snapshot-file.ts";

export type { ProgressSettings } from "./snapshots/state-file.ts";

/** A comparison reads every member's whole state, in the background. */
const corruptCheckMs = 3_600_000;

/** Settings of {@link startStoreMember}. */
export type StartStoreSettings = StoreMemberSettings &
  NodeSettings & {
    /** The log's directory; default: `log` in the data directory. A dedicated disk keeps writes fast. */
    readonly walDir?: string;
  };

/**
 * Starts a store member of a new or running cluster, or restarts one from its data. The data directory holds the state
 * in `state` and, unless `walDir` is set, the log in `log`. A directory restored from a snapshot records its member's
 * identity and peers.
 * @throws MemberError, StoreError, StorageError, TransportError; nothing is left running
 */
export async function startStoreMember(given: StartStoreSettings): Promise<StoreMember> {
  checkPlaces(given);
  checkPeerCredentials(given);
  return startStoreMemberOn(makeNodeStoreHost(), given);
}

/** {@link startStoreMember} on the given host. */
export async function startStoreMemberOn(
  givenHost: StoreHost,
  given: StartStoreSettings,
  hooks: StartHooks = {},
): Promise<StoreMember> {
  warnOfUnknownOptions<StartStoreSettings>("startStoreMember", given, {
    ...nodeSettingNames,
    walDir: true,
    quotaBytes: true,
    flushEntriesMax: true,
    memory: true,
    watchLimits: true,
    rangePageRows: true,
    autoCompaction: true,
    corruptCheckMs: true,
    compactHashCheck: true,
    initialCorruptCheck: true,
    leaseCheckpointMs: true,
    promptLeaseExpiry: true,
    encryption: true,
    sha256: true,
    onWork: true,
    onStoreEvent: true,
  });
  const { dataDir, memory } = given;
  const logOptions = { ...(memory && { cacheBytesMax: memory.logCacheBytes }), ...givenHost.logOptions };
  const host = { ...givenHost, logOptions };
  const directory = new DataDirectory(host.disk, given);
  const settings = { ...given, limits: { ...(memory && limitsWithin(memory)), ...given.limits } };
  await checkOwnLog(host, directory);
  const storeMember = await startFromDirectory(host, settings, {
    ...hooks,
    directory,
    state: repairableState(host, dataDir, settings),
    lostMajority,
    continueAlone: (goneMs) => continueAsSurvivor(host, given, goneMs),
    async identify() {
      const names = namesToJoin(given.join);
      return {
        ...(await (hooks.identify?.() ?? readRestoredOn(host.disk, dataDir))),
        ...(names !== null && { join: names }),
      };
    },
    async open(identified, seams) {
      // LMDB's own lock is lost if a running member's process reads its file. Opening the database would then reset that member's readers.
      const backend = await directory
        .whileLocked(() => openState(host, directory.paths))
        .catch(async (error: unknown) => {
          await closeLinks(seams);
          throw asStorageError(error);
        });
      const untracks = await Promise.all(
        [...new Set([dataDir, directory.paths.logDir, directory.paths.stateDir])].map((folder) =>
          trackSetAside(host.disk, folder, () => host.clock.now()),
        ),
      );
      const opened: StoreMemberSeams = {
        ...seams,
        backend,
        isReplica: given.replica !== undefined,
        volume: Volume.of(host.disk, directory.paths.stateDir),
        closeBackend() {
          for (const untrack of untracks) untrack();
          return backend.close();
        },
      };
      const started = await assembleStoreMember(
        { sha256: nodeSha256, corruptCheckMs, ...identified },
        host.observeSeams?.(opened) ?? opened,
      );
      // The log now holds this information, so a file that cannot be removed is harmless.
      if (identified.origin !== undefined)
        await host.disk.removeTree(directory.paths.restoredFile).catch(() => undefined);
      // The name of a self-forming member is its host's, and may change.
      if (seams.forming !== undefined && seams.forming.placement.isTemporary !== true)
        await directory.writeStateOwner(started.member.id).catch((error: unknown) => {
          started.member.fail("this member could not record its ID", asStorageError(error));
        });
      return started;
    },
  });
  if (settings.exitOnFailure ?? true) exitWith(storeMember.member);
  await recordChosenPort(storeMember.member, storeMember);
  return storeMember;
}

/**
 * Opens or creates the state file, and syncs its directory entry before the log is compacted. LMDB does not, and a
 * process that was killed during defragmentation may not have.
 */
async function openState(
  { disk, openBackend }: StoreHost,
  { dataDir, stateDir, stateFile }: DataPaths,
): Promise<OpenBackend> {
  await disk.createDirectory(stateDir);
  const backend = await openBackend({ path: stateFile });
  try {
    await Promise.all([stateDir, dataDir].map((directory) => disk.syncDirectory(directory)));
  } catch (error) {
    await backend.close();
    throw error;
  }
  return backend;
}
