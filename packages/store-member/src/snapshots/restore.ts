/**
 * Restores a snapshot as the state of a new cluster's member that has not run yet.
 *
 * Restoring the same file for every member yields a cluster that continues from it. The members bootstrap like new ones
 * and agree on a cluster incarnation (`member/src/cluster/bootstrap.ts`), which excludes any member that was restored
 * from another file or has run since an earlier restore. A member creates its log at its first start.
 */

import { clusterIdOf, definiteError, memberIdOf } from "@quorate/member";
import { checkFree, makeDirectory } from "@quorate/member/node";
import { DataPaths } from "@quorate/storage";
import { makeNodeStoreHost, type StoreHost } from "../host.ts";
import { writeRegistryBackup } from "../registry-backup.ts";
import { writeRestored } from "./restored-member.ts";
import { SnapshotFile } from "./snapshot-file.ts";
import { makeState, Progress, type ProgressSettings } from "./state-file.ts";

/** Settings of {@link restoreSnapshot}. */
export type RestoreSettings = ProgressSettings & {
  /** A snapshot of Quorate or of etcd. */
  readonly file: string;
  /** The new member's data directory; must be empty or missing. */
  readonly dataDir: string;
  /** The directory of the log, if not in the data directory; must be empty or missing. */
  readonly walDir?: string;
  /** The new member, one of `members`. */
  readonly name: string;
  /** All members of the new cluster. */
  readonly members: readonly { readonly name: string; readonly addresses: readonly string[] }[];
  /** The new cluster's. */
  readonly token: string;
  /** Whether a file is taken whose SHA-256 is missing or differs: a copy of the `db` of an etcd. Default false. */
  readonly skipsDigest?: boolean;
  /** Revisions to leave out; any but 0 compact all history. Default: the first leader skips to its clock, and keeps the history. */
  readonly leap?: number | undefined;
};

/** The result of `restoreSnapshot`. */
export type RestoreReport = {
  readonly kind: SnapshotFile["kind"];
  readonly revision: number;
  readonly id: number;
  readonly clusterId: bigint;
};

/**
 * Creates a data directory from a snapshot, atomically.
 * @throws MemberError `refused`, `invalid`; StorageError `corrupt`, `not-found`, `full`, …; StoreError: nothing is left then
 */
export async function restoreSnapshot(settings: RestoreSettings): Promise<RestoreReport> {
  return restoreSnapshotOn(makeNodeStoreHost(), settings);
}

/** {@link restoreSnapshot} on the given host. */
export async function restoreSnapshotOn(host: StoreHost, settings: RestoreSettings): Promise<RestoreReport> {
  const { dataDir, walDir, token, leap } = settings;
  const { disk } = host;
  const peers = settings.members.map((member) => ({ ...member, id: memberIdOf(token, member.name) }));
  const self = peers.find(({ name }) => name === settings.name);
  if (self === undefined)
    throw definiteError("invalid", `the members of the new cluster do not include ${settings.name}`);
  const snapshot = await SnapshotFile.open(settings.file, disk);
  try {
    if (walDir !== undefined) await checkFree(disk, walDir);
    return await makeDirectory(disk, dataDir, async (draftDir) => {
      const progress = new Progress(settings, snapshot.contentBytes);
      const digest = await snapshot.digest(settings.skipsDigest !== true, (bytes) => progress.add(bytes));
      const { stateDir, stateFile } = new DataPaths({ dataDir: draftDir });
      await disk.createDirectory(stateDir);
      const made = await makeState(host, stateFile, snapshot, leap, progress);
      await writeRegistryBackup(disk, draftDir, snapshot.registry());
      const clusterId = clusterIdOf(token);
      const content = `${Buffer.from(digest).toString("hex")}+${leap ?? "clock"}`;
      const origin = { index: made.index, content };
      await writeRestored(disk, draftDir, { id: self.id, clusterId, peers, origin, join: false });
      return { kind: snapshot.kind, revision: made.revision, id: self.id, clusterId };
    });
  } finally {
    await snapshot.close();
  }
}
