/**
 * Imports keys from a running cluster or an export, and verifies the result.
 */

import { type Bytes, toBytes, toWireRange } from "@quorate/client";
import { clusterService, kvService, MemberListRequest, RangeRequest } from "@quorate/etcd-api";
import { equalBytes } from "@quorate/foundation/bytes";
import type { FileInput } from "../files/input-file.ts";
import { abortable, checkChoice, type OperationOptions, type RpcClient } from "../operation.ts";
import { OperationError } from "../operation-error.ts";
import { type HostOption, hostOf } from "../operation-host.ts";
import { messageOf, quote } from "../text.ts";
import { isCounterGuard } from "./coordination-import.ts";
import { decryptRecords } from "./encrypted-records.ts";
import type { ExportRecord } from "./export-format.ts";
import { type ImportSource, openClusterSource, openFileSource } from "./import-source.ts";
import {
  type ConflictMode,
  type ImportCounts,
  ImportWriter,
  keepWanted,
  type LeaseMode,
} from "./import-writer.ts";
import { planMachines } from "./machine-import.ts";
import { splitBatches } from "./record-batches.ts";
import { isShardRecord } from "./shard-import.ts";
import { succeedSource, unsafeImportError } from "./succession.ts";
import { TargetReader } from "./target-reader.ts";

/** Options of {@link importKeys}. Progress has the phases `import` and `verify`, and counts keys. */
export type ImportOptions = OperationOptions & {
  /** Import only keys with this prefix. Default: all keys. */
  readonly prefix?: Bytes;
  /** Default `keep`. A kept lease has its original ID and starts with its full TTL. */
  readonly leases?: LeaseMode;
  /** Default `fail`. */
  readonly onConflict?: ConflictMode;
  /** Compare the target with the source after writing. Default true. */
  readonly verify?: boolean;
  /**
   * Import primitives even if the target's revision cannot be raised: in etcd, in an earlier release, or by another user than root. Fencing
   * tokens can then fall, and at-most-once slots can run again. Default false.
   */
  readonly allowRepeats?: boolean;
};

/** How the target compares with the source after an import, in numbers of keys. */
export type ImportVerification = {
  /** False if keys are missing or differ, other than the conflicts that were kept. */
  readonly isComplete: boolean;
  readonly equal: number;
  readonly missing: number;
  readonly different: number;
  /** Missing, but attached to a lease that may have expired since. */
  readonly expired: number;
  /** In the target under the prefix, but not in the source. That includes the marks of imported counters. */
  readonly surplus: number;
  /** Up to five of the missing or different keys, quoted. */
  readonly examples: readonly string[];
};

/** What was imported. */
export type ImportResult = {
  /** The revision that was read, and the ID of its cluster. */
  readonly revision: number;
  readonly clusterId: bigint;
  readonly counts: Readonly<ImportCounts>;
  /**
   * How many counters were created or changed, for the command's warning.
   * @internal
   */
  readonly counters: number;
  /**
   * How many more keys were marked as counters, but may be an application's own.
   * @internal
   */
  readonly possibleCounters: number;
  /**
   * Why the target's revision was not raised; null if it was.
   * @internal
   */
  readonly obstacle: string | null;
  /** Null if `verify` was false. */
  readonly verification: ImportVerification | null;
};

type ImportSettings = Required<Omit<ImportOptions, "prefix" | "onProgress">> &
  Pick<ImportOptions, "onProgress"> & { readonly prefix: Uint8Array };

const examplesMax = 5;

/**
 * Copies keys into the cluster of `target`, from another cluster (etcd or Quorate) or from a file of {@link exportKeys}. A file
 * is validated before anything is written. Keys written before a failure stay, and repeating the import continues it. A failed
 * verification does not throw: check `verification.isComplete`. A state machine is copied whole or not at all: one that the target has
 * in another state is never overwritten, and one in the format of release 0.7.0 is rejected.
 *
 * As after a restore, the target's revision skips to the time in microseconds, so that fencing tokens keep rising, and at-most-once slots
 * from before the import are skipped. If the target cannot do that, a source with primitives is `rejected`; see `allowRepeats`. A schedule
 * that the target has is kept. If the import creates or changes a counter, its `next` rejects until its `raise` is called. The keys of
 * `cluster.shards` are not copied.
 * @throws OperationError `aborted`, `conflict`, `rejected`, `same-cluster`, `invalid-input`, `not-an-export`, `io`, `concurrent-compaction`,
 * `invalid-argument`, `failed`; ClientError
 */
export function importKeys(
  target: RpcClient,
  from: { readonly client: RpcClient } | { readonly file: FileInput },
  options: ImportOptions & HostOption = {},
): Promise<ImportResult> {
  return abortable(options, "interrupted; the import is not complete", async (signal) => {
    const prefix = toBytes(options.prefix ?? "");
    const settings: ImportSettings = {
      ...options,
      prefix,
      signal,
      leases: checkChoice("leases", options.leases ?? "keep", ["keep", "drop", "skip"]),
      onConflict: checkChoice("onConflict", options.onConflict ?? "fail", ["fail", "overwrite", "keep"]),
      verify: options.verify ?? true,
      allowRepeats: options.allowRepeats === true,
    };
    if ("client" in from) return copy(target, await openClusterSource(from.client, prefix), settings);
    const { withRegularFile, openInput } = hostOf(options);
    return withRegularFile(from.file, signal, async (path) => {
      const source = await openFileSource(path, prefix, signal, openInput);
      try {
        return await copy(target, decrypted(target, source), settings);
      } finally {
        await source.close();
      }
    });
  });
}

/** The source, with its encrypted values decrypted by the target cluster. */
function decrypted(target: RpcClient, source: ImportSource): ImportSource {
  return {
    ...source,
    async *pages() {
      for await (const page of source.pages()) yield await decryptRecords(target, page);
    },
  };
}

async function copy(
  target: RpcClient,
  source: ImportSource,
  settings: ImportSettings,
): Promise<ImportResult> {
  await rejectSameCluster(target, source);
  const { machines, primitives } = await source.survey(settings.signal);
  const isCopied = await planMachines(target, machines, settings.onConflict);
  // Before any write, because a running replica may use a key at once, and the import may be interrupted.
  const obstacle = await succeedSource(target, source, primitives);
  if (obstacle !== null && primitives.example !== null && !settings.allowRepeats)
    throw unsafeImportError(obstacle, primitives.example);
  const isWanted = (record: ExportRecord): boolean =>
    isCopied(record) && !isCounterGuard(record) && !isShardRecord(record);
  const writer = new ImportWriter(target, source, primitives, settings.leases, settings.onConflict);
  const { counts } = writer;
  try {
    for await (const page of source.pages()) {
      await writer.write(page, isWanted, settings.signal);
      settings.onProgress?.({ phase: "import", unit: "keys", done: counts.read, total: source.keys });
    }
    // The source may have run more slots meanwhile.
    if (obstacle === null) await succeedSource(target, source, primitives);
  } catch (cause) {
    if (counts.written === 0) throw cause;
    const details = [
      `At least ${counts.written} of ${source.keys} keys were written and remain. Run the import again to continue.`,
    ];
    if (writer.counters > 0)
      details.push("Then raise each imported counter that gives IDs: quorate counter raise NAME NUMBER");
    const code = cause instanceof OperationError ? cause.code : "failed";
    throw new OperationError(code, messageOf(cause), { cause, details });
  }
  const verification = settings.verify
    ? await verifyImport(target, source, settings, counts.conflicts, isWanted)
    : null;
  return {
    revision: source.revision,
    clusterId: source.clusterId,
    counts,
    counters: writer.counters,
    possibleCounters: writer.possibleCounters,
    obstacle: obstacle?.cause ?? null,
    verification,
  };
}

/**
 * Importing a cluster into itself would change nothing and still report success. The cluster ID alone cannot detect it, because
 * clusters with the same token share one.
 */
async function rejectSameCluster(client: RpcClient, source: ImportSource): Promise<void> {
  if (source.client === null) return;
  const request = RangeRequest.create({ key: Uint8Array.of(0), countOnly: true });
  const { header } = await client.rpc(kvService.methods.range, request);
  if (header?.clusterId !== source.clusterId) return;
  const [here, there] = await Promise.all(
    [client, source.client].map(async (each) => {
      const { members } = await each.rpc(clusterService.methods.memberList, MemberListRequest.create());
      const described = members.map(({ id, peerURLs, clientURLs }) =>
        [id, ...peerURLs, ...clientURLs].join(),
      );
      return described.toSorted().join(" ");
    }),
  );
  if (here !== there) return;
  const id = source.clusterId.toString(16);
  throw new OperationError("same-cluster", `the source and the target are the same cluster ${id}`, {
    data: { clusterId: id },
  });
}

/** Reads the source and the target again, and compares them. */
async function verifyImport(
  client: RpcClient,
  source: ImportSource,
  { prefix, leases: leaseMode, signal, onProgress }: ImportSettings,
  keptConflicts: number,
  isWanted: (record: ExportRecord) => boolean,
): Promise<ImportVerification> {
  const target = new TargetReader(client);
  let done = 0;
  const counts = { equal: 0, missing: 0, different: 0, expired: 0 };
  const examples: string[] = [];
  for await (const page of source.pages()) {
    for (const batch of splitBatches(await keepWanted(source, leaseMode, page.filter(isWanted)))) {
      signal.throwIfAborted();
      const present = await target.read(batch);
      for (const [index, record] of batch.entries()) {
        const found = present[index] ?? null;
        const isLeased = leaseMode === "keep" && record.lease !== 0n;
        if (found !== null && equalBytes(found.value, record.value)) counts.equal += 1;
        else if (found === null && isLeased) counts.expired += 1;
        else {
          counts[found === null ? "missing" : "different"] += 1;
          if (examples.length < examplesMax) examples.push(quote(record.key));
        }
      }
    }
    done += page.length;
    onProgress?.({ phase: "verify", unit: "keys", done, total: source.keys });
  }
  const request = RangeRequest.create({ ...toWireRange({ prefix }), countOnly: true });
  const { count } = await client.rpc(kvService.methods.range, request);
  const isComplete = counts.missing === 0 && counts.different <= keptConflicts;
  return { ...counts, isComplete, surplus: Math.max(0, count - counts.equal - counts.different), examples };
}
