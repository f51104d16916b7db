/**
 * What an operator does with an archive: shows it, rebuilds a moment of it, and restores a cluster.
 */

import { pause } from "@quorate/foundation";
import { joinPath } from "@quorate/storage";
import { makeDirectory, type StoreHost } from "@quorate/store-member/node";
import { isPortOpen } from "@quorate/transport";
import { hasCode } from "../archive-error.ts";
import type { Bucket } from "../buckets/bucket.ts";
import { openBucket } from "../buckets/open-bucket.ts";
import { clusterIdIn } from "../format/head.ts";
import { Objects } from "../format/objects.ts";
import type { Moment } from "../format/records.ts";
import { expiryMs } from "../ownership.ts";
import { type ArchiveAccess, completeSettings } from "../settings.ts";
import { type Catalog, findSpan, isComplete, readCatalog, type Target } from "./catalog.ts";
import { type Replayed, type ReplayOptions, replay } from "./replay.ts";
import { type Restored, type RestoreOptions, restoreCluster, stillWritten } from "./restore.ts";

const responseMs = 2000;

/** The contents of an archive. */
export type ArchiveStatus = {
  readonly name: string;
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
    const objects = new Objects(host, bucket ?? openBucket(host, settings, signal), settings.secrets);
    return new ArchiveReader(host, await readCatalog(objects, signal));
  }

  status(): ArchiveStatus {
    const { catalog } = this;
    const { head, headDamage, spans, objects } = catalog;
    return {
      name: objects.bucket.name,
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

  /** The peer addresses of the owner's members at which something responds. */
  async respondingMembers(): Promise<readonly string[]> {
    const { members } = this.catalog.head;
    const isOpen = await Promise.all(
      members.map((address) => isPortOpen(address, responseMs, this.host.sockets)),
    );
    return members.filter((_address, at) => isOpen[at]);
  }

  /**
   * Creates a data directory atomically, and makes its cluster the archive's owner. If the former owner recovers automatically, this
   * waits until its lease is over.
   * @throws ArchiveError; MemberError `refused` if the directory is not empty; DiskError, StorageError, StoreError
   */
  restore(
    options: Omit<RestoreOptions, "logDir" | "leaseMs" | "place" | "beforeClaim"> & {
      readonly onWait?: (doneMs: number, totalMs: number) => void;
    },
  ): Promise<Restored> {
    const { host, catalog } = this;
    const { head, ownership } = catalog;
    const { clock } = host;
    // The claim succeeds only if the head is unchanged, so the time of the download counts.
    const waitMs = expiryMs(head);
    const endMs = clock.now() + waitMs;
    const beforeClaim = async (): Promise<void> => {
      while (clock.now() < endMs && !options.signal.aborted) {
        options.onWait?.(waitMs - (endMs - clock.now()), waitMs);
        await pause(clock, Math.min(1000, endMs - clock.now()), options.signal);
        const found = await catalog.objects
          .retrying(() => ownership.read(), options.signal)
          .catch((error: unknown) => {
            if (catalog.headDamage !== null && hasCode(error, "damaged")) return head;
            throw error;
          });
        if (found?.writeId !== head.writeId) throw stillWritten(catalog);
      }
    };
    return makeDirectory(host.disk, options.dataDir, (draft) =>
      restoreCluster(host, catalog, {
        ...options,
        ...{ dataDir: draft, logDir: joinPath(draft, "log"), leaseMs: 0, place: "", beforeClaim },
      }),
    );
  }
}
