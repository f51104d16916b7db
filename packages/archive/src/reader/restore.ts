/**
 * Creates a one-member cluster from an archive, as the archive's next owner. The claim is the last step, so a restore that fails has
 * changed nothing there.
 */

import { newMemberId, randomIncarnation } from "@quorate/member";
import { DataPaths } from "@quorate/storage";
import { beginCluster, type StoreHost, withNewLog, writeRegistryBackup } from "@quorate/store-member/node";
import { ArchiveError } from "../archive-error.ts";
import { clusterIdIn, clusterName, forSuccessor, type Head } from "../format/head.ts";
import { type Moment, notBefore } from "../format/records.ts";
import { StreamUpload } from "../format/stream-upload.ts";
import type { Successor } from "../ownership.ts";
import type { Catalog } from "./catalog.ts";
import { type Replayed, type ReplayOptions, replay } from "./replay.ts";

export type RestoreOptions = ReplayOptions &
  Pick<Head, "leaseMs" | "place" | "deployment"> & {
    /** Gets the folder `state`. Neither it nor the log may exist. */
    readonly dataDir: string;
    readonly logDir: string;
    readonly name: string;
    /** The new member's peer addresses, as `host:port`. */
    readonly addresses: readonly string[];
    /** Default: that of the former cluster. */
    readonly clusterId?: bigint | undefined;
    /** Whether to upload the new cluster's state and release the head, so that any node with automatic recovery can continue. */
    readonly handsOver?: boolean;
    /** Whether this is an automatic recovery, before which the batches of counters have waited for the archive. */
    readonly isAutomatic?: boolean;
    /** Called after the download. Resolves when the former owner is known to have stopped. */
    readonly untilStopped?: () => Promise<void>;
  };

/** The restored moment, and the new cluster, which starts at `newRevision`. */
export type Restored = Moment & {
  readonly newRevision: number;
  readonly clusterId: bigint;
  readonly memberId: number;
  /** Whether the next node with automatic recovery continues from this moment. */
  readonly isHandedOver?: boolean;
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
  const { objects, ownership } = catalog;
  const {
    dataDir,
    logDir,
    name,
    addresses,
    leaseMs,
    place,
    deployment = "",
    handsOver = false,
    signal,
  } = options;
  const { stateDir, stateFile } = new DataPaths({ dataDir });
  let { head } = catalog;
  const identity = {
    clusterId: options.clusterId ?? clusterIdIn(head.cluster),
    memberId: newMemberId(head.cluster, addresses, random.below(Number.MAX_SAFE_INTEGER)),
  };
  const incarnation = randomIncarnation(random);
  const cluster = clusterName(identity.clusterId, incarnation);
  const term = head.termCeiling;
  await disk.createDirectory(stateDir);
  const { uploaded, ...moment } = await replay(host, catalog, stateFile, options, async (replayed) => {
    const { store, replica, registry, revision, atMs } = replayed;
    await writeRegistryBackup(disk, dataDir, registry());
    await objects.retrying(() => objects.probe(), signal);
    await options.untilStopped?.();
    const isComplete = head.isReleased && options.target === null && revision === head.tip.revision;
    head = forSuccessor(head, host.wallNow(), isComplete);
    const loss = options.isAutomatic === true ? "recent-writes" : "any-writes";
    // Former members may rejoin after an automatic recovery. A compaction tells their watchers of all lost revisions.
    const keepsHistory = options.isAutomatic !== true && !handsOver;
    beginCluster(store, { ceiling: head.revisionCeiling, keepsHistory }, isComplete ? "nothing" : loss);
    await withNewLog(host, logDir, identity, (log) =>
      replica.writeFirstState(log, { id: identity.memberId, name, addresses }, incarnation, term),
    );
    return {
      revision,
      atMs,
      uploaded: handsOver ? await uploadFirstState(catalog, { cluster, term }, replayed, signal) : {},
    };
  });
  const file = await disk.open(stateFile, "write");
  try {
    await file.datasync();
  } finally {
    await file.close();
  }
  for (const directory of [stateDir, dataDir]) await disk.syncDirectory(directory);
  signal.throwIfAborted();
  const successor = {
    cluster,
    members: [],
    place,
    deployment,
    leaseMs,
    keptRevision: moment.revision,
    ...uploaded,
  };
  if (!(await objects.retrying(() => ownership.claim(head, successor), signal))) throw stillWritten(catalog);
  return {
    ...moment,
    ...identity,
    newRevision: head.revisionCeiling,
    ...(handsOver && { isHandedOver: true }),
  };
}

/** Uploads the records that the new cluster would leave if it started and stopped in order. They count only after the claim. */
async function uploadFirstState(
  { objects, head }: Catalog,
  { cluster, term }: { readonly cluster: string; readonly term: number },
  { store, replica, registry }: Replayed,
  signal: AbortSignal,
): Promise<Partial<Successor>> {
  const moment = {
    revision: store.revision,
    atMs: notBefore(Math.ceil(objects.host.wallNow()), head.tip.atMs),
  };
  const mark = { ...moment, index: replica.applied, digest: store.applyDigest };
  let next: Head = { ...head, cluster, generation: head.generation + 1 };
  const append = async (kind: "snapshot" | "registry", chunks: AsyncIterable<Uint8Array>) => {
    signal.throwIfAborted();
    const upload = new StreamUpload(objects, async () => ({ mark, term, chunks }));
    const abort = (): void => upload.abort();
    signal.addEventListener("abort", abort);
    await upload.ended;
    signal.removeEventListener("abort", abort);
    const { id, uploaded } = upload;
    if (uploaded === null) throw upload.outcome as Error;
    if (uploaded.bytes > 0) next = await objects.retrying(() => upload.record(next, kind, uploaded), signal);
    return { id, bytes: uploaded.bytes };
  };
  const copy = await append("registry", registry());
  const snapshot = await append("snapshot", replica.snapshot());
  return {
    ...{ isReleased: true, last: next.last, hasRegistry: copy.bytes > 0 },
    tip: { ...moment, cluster, index: mark.index, term, fingerprint: null },
    snapshot: {
      ...moment,
      ...snapshot,
      release: "",
      logBytes: 0,
      segments: 0,
      copies: 0,
      secretIds: [objects.secretId],
    },
  };
}

export function stillWritten({ objects }: Catalog): ArchiveError {
  return new ArchiveError(
    "conflict",
    `a cluster is still writing to ${objects.bucket.name}; stop all its members first, or restore with --export, which leaves the archive alone`,
  );
}
