/**
 * Creates a one-member cluster from an archive, as the archive's next owner. The claim is the last step, so a restore that fails has
 * changed nothing there.
 */

import { newMemberId, randomIncarnation } from "@quorate/member";
import { joinPath, LogStore } from "@quorate/storage";
import { type StoreHost, writeRegistryBackup } from "@quorate/store-member/node";
import { ArchiveError } from "../archive-error.ts";
import { clusterIdIn, clusterName, type Head } from "../format/head.ts";
import type { Moment } from "../format/records.ts";
import type { Catalog } from "./catalog.ts";
import { type ReplayOptions, replay } from "./replay.ts";

export type RestoreOptions = ReplayOptions &
  Pick<Head, "leaseMs" | "place"> & {
    /** Gets the folder `state`. Neither it nor the log may exist. */
    readonly dataDir: string;
    readonly logDir: string;
    readonly name: string;
    /** The new member's peer addresses, as `host:port`. */
    readonly addresses: readonly string[];
    /** The last step before the claim. */
    readonly beforeClaim?: () => Promise<void>;
  };

/** The restored moment, and the new cluster, which has the ID of the former one and starts at `newRevision`. */
export type Restored = Moment & {
  readonly newRevision: number;
  readonly clusterId: bigint;
  readonly memberId: number;
};

/**
 * After an error, the caller must remove the state and the log.
 * @throws ArchiveError, `conflict` if the head has changed since the catalog was read; DiskError, StorageError, StoreError
 */
export async function restoreCluster(
  host: StoreHost,
  catalog: Catalog,
  options: RestoreOptions,
): Promise<Restored> {
  const { disk, random } = host;
  const { head, objects, ownership } = catalog;
  const { dataDir, logDir, name, addresses, leaseMs, place, signal } = options;
  const stateDir = joinPath(dataDir, "state");
  const path = joinPath(stateDir, "data.mdb");
  const identity = {
    clusterId: clusterIdIn(head.cluster),
    memberId: newMemberId(head.cluster, addresses, random.below(Number.MAX_SAFE_INTEGER)),
  };
  const incarnation = randomIncarnation(random);
  await disk.createDirectory(stateDir);
  const moment = await replay(
    host,
    catalog,
    path,
    options,
    async ({ store, replica, registry, revision, atMs }) => {
      await writeRegistryBackup(disk, dataDir, registry());
      store.leap(head.revisionCeiling - revision);
      await LogStore.initialize(disk, logDir, { ...host.logOptions, identity });
      const log = await LogStore.open(disk, logDir, { ...host.logOptions, identity });
      try {
        await replica.beginCluster(
          log,
          { id: identity.memberId, name, addresses },
          incarnation,
          head.termCeiling,
        );
      } finally {
        await log.close();
      }
      return { revision, atMs };
    },
  );
  const file = await disk.open(path, "write");
  try {
    await file.datasync();
  } finally {
    await file.close();
  }
  for (const directory of [stateDir, dataDir]) await disk.syncDirectory(directory);
  await objects.retrying(() => objects.probe(), signal);
  await options.beforeClaim?.();
  signal.throwIfAborted();
  const cluster = clusterName(identity.clusterId, incarnation);
  const successor = { cluster, members: [], place, leaseMs, keptRevision: moment.revision };
  if (!(await objects.retrying(() => ownership.claim(head, successor), signal))) throw stillWritten(catalog);
  return { ...moment, ...identity, newRevision: head.revisionCeiling };
}

export function stillWritten({ objects }: Catalog): ArchiveError {
  return new ArchiveError(
    "conflict",
    `a cluster is still writing to ${objects.bucket.name}; stop all its members first, or restore with --export, which leaves the archive alone`,
  );
}
