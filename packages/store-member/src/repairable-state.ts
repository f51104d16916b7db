/**
 * The store's database file, as a repair sees it.
 */

import { nextIteration, placeOfState, type RepairableState } from "@quorate/member";
import { DataDirectory, DataPaths, joinPath, keepDamaged } from "@quorate/storage";
import { Store, StoreError } from "@quorate/store";
import type { StoreMemberSettings } from "./assemble.ts";
import { noKeys } from "./encryption/value-encryption.ts";
import type { StoreHost } from "./host.ts";
import { openStoreReconstructor } from "./store-reconstructor.ts";

const reconstructedName = "reconstructed.mdb";
/** MDB_PAGE_NOTFOUND, MDB_CORRUPTED and MDB_INVALID. */
const lmdbDamageCodes = new Set<unknown>([-30797, -30796, -30793]);

/** The database of the member in `dataDir`. It must not be open while a method runs. */
export function repairableState(
  host: StoreHost,
  dataDir: string,
  { encryption }: Pick<StoreMemberSettings, "encryption">,
): RepairableState {
  const { disk } = host;
  const { stateDir, stateFile: path } = new DataPaths({ dataDir });
  const databaseName = path.slice(stateDir.length + 1);
  const exists = async (): Promise<boolean> => {
    await disk.createDirectory(stateDir);
    return (await disk.list(stateDir)).includes(databaseName);
  };
  return {
    isDamage,
    owner: () => new DataDirectory(disk, { dataDir }).readStateOwner(),
    async place() {
      if (!(await exists())) return null;
      const backend = await host.openBackend({ path, isDamaged: true });
      try {
        const store = new Store({ backend, valueKeys: encryption?.keys ?? noKeys });
        // The repair drops the entries that this state covers, which may be the last good copy of a record.
        for (const scan = store.scrub(); scan.next().done !== true;) await nextIteration(host.clock);
        return placeOfState(store);
      } finally {
        await backend.close();
      }
    },
    async openReconstructor() {
      if (!(await exists())) return null;
      return openStoreReconstructor(host, path, joinPath(stateDir, reconstructedName)).catch(
        (error: unknown) => {
          if (error instanceof Error && isDamage(error)) return null;
          throw error;
        },
      );
    },
    removeExpired: async (number) => void (await keepDamaged(disk, stateDir, [], number)),
    async replace(number, by) {
      const kept = (await exists()) ? await keepDamaged(disk, stateDir, [databaseName], number) : [];
      if (by === "reconstructed") await disk.rename(joinPath(stateDir, reconstructedName), path);
      else await disk.removeTree(joinPath(stateDir, reconstructedName));
      await disk.syncDirectory(stateDir);
      return kept;
    },
  };
}

/** Whether an error means that the database is damaged. */
export function isDamage(error: Error): boolean {
  return error instanceof StoreError
    ? error.code === "corrupt" || (error.cause instanceof Error && isLmdbDamage(error.cause))
    : isLmdbDamage(error);
}

function isLmdbDamage(error: Error): boolean {
  return "code" in error && lmdbDamageCodes.has(error.code);
}
