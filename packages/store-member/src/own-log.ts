/**
 * Rejects a restored or rescued state beside a log that is not its own, which a separate log directory makes possible. The checks come
 * before the life cycle, which would act on that log's identity and verdicts, and they write nothing.
 *
 * A state and its log record the same cluster incarnation. A restored snapshot has none until its first start, which stores it in the
 * state before the log gets its first snapshot. So that start can be interrupted anywhere.
 */

import { definiteError, placeOfState } from "@quorate/member";
import { peekRoster, readIntactIdentity, rosterOf, storedRoster } from "@quorate/member/node";
import { asStorageError, type DataDirectory, DataPaths, type Disk, StorageError } from "@quorate/storage";
import { Store } from "@quorate/store";
import type { StoreHost } from "./host.ts";
import { isDamage } from "./repairable-state.ts";
import { readRestoredOn } from "./snapshots/restored-member.ts";

type Roster = ReturnType<typeof rosterOf>;

/** @throws MemberError `refused`; StorageError, StoreError */
export async function checkOwnLog(host: StoreHost, directory: DataDirectory): Promise<void> {
  try {
    await checkLogOfRestored(host, directory);
    await checkLogLeftBehind(host, directory);
  } catch (error) {
    throw asStorageError(error);
  }
}

/** The part of {@link checkOwnLog} for a restored snapshot whose first start has not finished. */
export async function checkLogOfRestored(host: StoreHost, directory: DataDirectory): Promise<void> {
  const { dataDir, logDir } = directory.paths;
  const restored = await readRestoredOn(host.disk, dataDir);
  if (restored === null || !(await directory.read()).hasLog) return;
  const { content } = restored.origin;
  const isOwn = async (): Promise<boolean> => {
    const identity = await readIntactIdentity(host.disk, logDir);
    if (identity && (identity.clusterId !== restored.clusterId || identity.memberId !== restored.id))
      return false;
    const logged = identity && (await peekRoster(host.disk, logDir, identity));
    if (logged !== null && logged.origin !== content) return false;
    // The same backup may have been restored before. Damage after the first start is for a repair.
    const state = await readStateRoster(host, directory);
    if (state === "damaged") return true;
    if (state?.origin === content) return logged?.continues(state) ?? true;
    if (identity === null || logged !== null) return false;
    return storedRoster(host, logDir, identity).then(
      (roster) => roster === null,
      (error: unknown) => {
        if (error instanceof StorageError && error.code === "corrupt") return false;
        throw error;
      },
    );
  };
  if (await isOwn()) return;
  throw definiteError(
    "refused",
    `${logDir} holds a log from before the restore of ${dataDir}, which would undo that restore; move its contents away, or choose an empty directory for the log`,
  );
}

/** A rescue and a restore from the archive create the log inside the data directory. A copy of it that has stayed there is harmless. */
async function checkLogLeftBehind(host: StoreHost, directory: DataDirectory): Promise<void> {
  const { dataDir, logDir } = directory.paths;
  const innerDir = new DataPaths({ dataDir }).logDir;
  const inner = innerDir === logDir ? null : await readLogRoster(host.disk, innerDir);
  if (inner === null) return;
  const outer = await readLogRoster(host.disk, logDir);
  if (outer?.incarnation === inner.incarnation) return;
  const { hasLog, note } = await directory.read();
  const state = note?.action === "discard" ? null : await readStateRoster(host, directory);
  if (state === null || state === "damaged" || state.incarnation !== inner.incarnation) return;
  // A member that has peers can repair a lost log.
  if (outer?.continues(state) ?? state.list().length > 1) return;
  const [found, first] = hasLog ? ["an earlier log", `empty ${logDir} and then `] : ["no log", ""];
  throw definiteError(
    "refused",
    `${logDir} holds ${found}, and the state in ${dataDir} has its own, as after a rescue or a restore; ${first}move the contents of ${innerDir} there, or start without --wal-dir (the setting walDir)`,
  );
}

async function readLogRoster(disk: Disk, logDir: string): Promise<Roster | null> {
  const identity = await readIntactIdentity(disk, logDir).catch((error: unknown) => {
    // The directory has only files of other programs.
    if (error instanceof StorageError && error.code === "exists") return null;
    throw error;
  });
  return identity && peekRoster(disk, logDir, identity);
}

/** Null if there is no database, or it has no roster. */
async function readStateRoster(
  host: StoreHost,
  directory: DataDirectory,
): Promise<Roster | "damaged" | null> {
  const { stateFile: path } = directory.paths;
  const file = await host.disk.open(path, "read").catch(() => null);
  if (file === null) return null;
  await file.close();
  try {
    return await directory.whileLocked(async () => {
      // An ordinary opening would reset the count of unclean exits.
      const backend = await host.openBackend({ path, isDamaged: true });
      try {
        const place = placeOfState(new Store({ backend, skipsMigration: true }));
        return place && rosterOf(place.roster);
      } finally {
        await backend.close();
      }
    });
  } catch (error) {
    if (error instanceof Error && isDamage(error)) return "damaged";
    throw error;
  }
}
