/**
 * What an operator does with an archive: shows it, rebuilds a moment of it, and restores a cluster.
 */

import { pause } from "@quorate/foundation";
import { DataPaths, joinPath } from "@quorate/storage";
import { findPredecessors, makeDirectory, type StoreHost } from "@quorate/store-member/node";
import { hasCode } from "../archive-error.ts";
import type { Bucket } from "../buckets/bucket.ts";
import { openBucket } from "../buckets/open-bucket.ts";
import { clusterIdIn, followsClock, needsPlain } from "../format/head.ts";
import { Objects } from "../format/objects.ts";
import type { Moment } from "../format/records.ts";
import { expiryMs } from "../ownership.ts";
import { type ArchiveAccess, completeSettings, defaultLagMs, defaultOutageLimitMs } from "../settings.ts";
import { type Catalog, findSpan, isComplete, readCatalog, type Target } from "./catalog.ts";
import { hasParts, lacksRegistry } from "./completeness.ts";
import { type Replayed, type ReplayOptions, replay } from "./replay.ts";
import { type Restored, type RestoreOptions, restoreCluster, stillWritten } from "./restore.ts";

/** What an upload may take beyond the permitted lag. */
const uploadMs = 1000;
/** An archive whose last write is older than this is not being written, whatever the time zones of the two clocks. */
const idleMs = 24 * 3_600_000;

type WaitOptions = {
  readonly signal: AbortSignal;
  readonly onWait?: (doneMs: number, totalMs: number) => void;
  /** Whether to wait only for the default lag, if the owner's is longer. */
  readonly ignoresLag?: boolean;
};

/** The contents of an archive. */
export type ArchiveStatus = {
  readonly name: string;
  /** Whether the latest moment is encrypted. Moments from before the archive got its secret stay in plain text until they expire. */
  readonly isEncrypted: boolean;
  readonly clusterId: bigint;
  /** Every moment within a span can be restored. They are in ascending order. Each restore begins a new generation. */
  readonly spans: readonly {
    readonly generation: number;
    readonly from: Moment;
    readonly to: Moment;
    readonly snapshots: number;
    readonly segments: number;
  }[];
  /** The keys of encrypted values that some of these moments need. */
  readonly valueKeys: readonly string[];
  /** What is known to be lost. */
  readonly damage: readonly string[];
};

/** An archive as it was when it was opened. Only {@link restore} writes to it. */
export class ArchiveReader {
  private readonly host: StoreHost;
  private readonly catalog: Catalog;

  private constructor(host: StoreHost, catalog: Catalog) {
    this.host = host;
    this.catalog = catalog;
  }

  /** `bucket` replaces the one that the URL names. @throws ArchiveError */
  static async open(
    host: StoreHost,
    access: string | ArchiveAccess,
    signal: AbortSignal,
    bucket?: Bucket,
  ): Promise<ArchiveReader> {
    const settings = completeSettings(access);
    const { secrets, allowsPlain } = settings;
    const objects = new Objects(host, bucket ?? openBucket(host, settings, signal), secrets, allowsPlain);
    return new ArchiveReader(host, await readCatalog(objects, signal));
  }

  status(): ArchiveStatus {
    const { catalog } = this;
    const { head, headDamage, spans, objects } = catalog;
    return {
      name: objects.bucket.name,
      isEncrypted: objects.secretId !== "" && !needsPlain(head.snapshot),
      clusterId: clusterIdIn(head.cluster),
      spans: spans.map(({ generation, from, to, snapshots, segments }) => ({
        ...{ generation, from, to },
        ...{ snapshots: snapshots.length, segments: segments.length },
      })),
      valueKeys: head.valueKeys
        .filter(([, untilMs]) => (untilMs ?? head.fromMs) >= head.fromMs)
        .map(([id]) => id),
      damage: [
        ...(headDamage === null
          ? []
          : [`${headDamage}; no cluster can write to the archive until it is restored`]),
        ...(isComplete(catalog)
          ? []
          : [`records are missing, so revision ${head.tip.revision} cannot be restored`]),
        ...(hasParts(head, catalog.parts) ? [] : ["parts of the latest snapshot are missing"]),
        ...(lacksRegistry(head, catalog.records)
          ? ["the registry's copy is missing, so a restore lacks instances of AP namespaces"]
          : []),
      ],
    };
  }

  /** @throws ArchiveError `out-of-span`, `damaged` */
  checkTarget(target: Target): void {
    findSpan(this.catalog, target);
  }

  /** Rebuilds the store in a new directory, which is removed when `use` has ended. */
  async withStore<Value>(
    directory: string,
    options: ReplayOptions,
    use: (replayed: Replayed) => Promise<Value>,
  ): Promise<Value> {
    const { host } = this;
    await host.disk.createDirectory(directory, 0o700);
    try {
      return await replay(host, this.catalog, joinPath(directory, "data.mdb"), options, use);
    } finally {
      await host.disk.removeTree(directory);
    }
  }

  /** The peer addresses at which a member of the owner may be running. */
  respondingMembers(): Promise<readonly string[]> {
    const { cluster, members } = this.catalog.head;
    return findPredecessors(this.host, clusterIdIn(cluster), members);
  }

  /** Whether the owner has neither automatic recovery nor temporary founders, so that a restore is useful only in a data directory. */
  get needsDirectory(): boolean {
    const { leaseMs, tip } = this.catalog.head;
    // A restore into a directory removes the lease, so its head does not show that until its member has run.
    return leaseMs === 0 && !this.hasUnusedRestore && !followsClock(tip.revision);
  }

  /** Whether the archive was restored, and that cluster has not written to it. @internal */
  get hasUnusedRestore(): boolean {
    const { tip, cluster } = this.catalog.head;
    return tip.cluster !== cluster;
  }

  /**
   * Creates a data directory atomically, and makes its cluster the archive's owner. `isScratch`: the directory is removed afterwards.
   * Only then is the restored state handed over through the archive, so that it never continues in two places.
   * @throws ArchiveError; MemberError `refused` if the directory is not empty; DiskError, StorageError, StoreError
   */
  async restore(
    options: ReplayOptions &
      Pick<RestoreOptions, "dataDir" | "name" | "addresses"> &
      WaitOptions & { readonly isScratch?: boolean },
  ): Promise<Restored> {
    const { host, catalog } = this;
    const { head } = catalog;
    const { isScratch = false } = options;
    const startMs = host.clock.now();
    const restored = await makeDirectory(host.disk, options.dataDir, (dataDir) =>
      restoreCluster(host, catalog, {
        ...{
          ...options,
          dataDir,
          logDir: new DataPaths({ dataDir }).logDir,
          place: "",
          handsOver: isScratch,
        },
        leaseMs: isScratch ? head.leaseMs || defaultOutageLimitMs : 0,
        // Only the command for a changed secret lets a waiting node of another deployment in.
        deployment: isScratch && options.target === null ? "" : (head.deployment ?? ""),
        untilStopped: () => this.untilStopped(startMs, options),
      }),
    );
    if (isScratch) await host.disk.removeTree(options.dataDir);
    return restored;
  }

  /** Watches the head. The claim succeeds only if that is unchanged, so the time of the download counts. @throws ArchiveError `conflict` */
  private async untilStopped(
    startMs: number,
    { signal, onWait, ignoresLag = false }: WaitOptions,
  ): Promise<void> {
    const { catalog } = this;
    const { head, ownership } = catalog;
    const { clock } = this.host;
    const waitMs = head.leaseMs > 0 ? expiryMs(head) : this.quietMs(ignoresLag);
    for (const endMs = startMs + waitMs; clock.now() < endMs;) {
      onWait?.(clock.now() - startMs, waitMs);
      await pause(clock, Math.min(1000, endMs - clock.now()), signal);
      const found = await catalog.objects
        .retrying(() => ownership.read(), signal)
        .catch((error: unknown) => {
          if (catalog.headDamage !== null && hasCode(error, "damaged")) return null;
          throw error;
        });
      if (found === null && catalog.headDamage !== null) continue;
      if (found?.writeId !== head.writeId) throw stillWritten(catalog);
    }
  }

  /** The time within which an owner without a lease changes the head, if it takes writes. A long lag counts from its last upload. */
  private quietMs(ignoresLag: boolean): number {
    const { lagMs = defaultLagMs, tip } = this.catalog.head;
    const ageMs = Math.max(0, this.host.wallNow() - tip.atMs);
    if (ageMs > idleMs) return 0;
    return uploadMs + Math.max(Math.min(lagMs, defaultLagMs), ignoresLag ? 0 : lagMs - ageMs);
  }
}
