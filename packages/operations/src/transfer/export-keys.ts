/**
 * Exports the keys and values of one revision to a file or stream.
 */

import { createHash } from "node:crypto";
import type { Writable } from "node:stream";
import { type Bytes, toBytes, toWireRange } from "@quorate/client";
import { LeaseTimeToLiveRequest, leaseService } from "@quorate/etcd-api";
import type { WriteOutput } from "../files/output-file.ts";
import { abortable, checkInteger, type OperationOptions, type RpcClient } from "../operation.ts";
import { OperationError } from "../operation-error.ts";
import { type HostOption, hostOf } from "../operation-host.ts";
import { messageOf } from "../text.ts";
import { encryptedPrefixes, encryptRecords } from "./encrypted-records.ts";
import { type ExportLine, type ExportRecord, formatLine } from "./export-format.ts";
import { type KeyPage, readKeyPages } from "./key-pages.ts";
import { formatProblem, MachineFinder } from "./machine-finder.ts";

/** Options of {@link exportKeys}. Progress has the phase `export` and counts keys. */
export type ExportOptions = OperationOptions & {
  /** Export only keys with this prefix. Default: all keys. */
  readonly prefix?: Bytes;
  /** The revision to export. Default 0: the latest. */
  readonly revision?: number;
  /** Read one member's local state, which needs no leader and may be stale. Leases then get 600 s if no leader responds. */
  readonly serializable?: boolean;
  /** Write values that the cluster encrypts as plaintext. Default false. */
  readonly plaintext?: boolean;
  /** Called for each state machine that an import of the file would reject. */
  readonly onWarning?: (message: string) => void;
};

/** What was exported. */
export type ExportResult = { readonly keys: number; readonly revision: number };

/**
 * Writes keys, values and leases as JSON Lines, all at one revision. A file gets mode 0600 and appears only when it is complete.
 * A stream is not ended.
 * @throws OperationError `aborted`, `io`, `no-leader`, `concurrent-compaction`, `invalid-argument`, `failed`; ClientError
 */
export function exportKeys(
  client: RpcClient,
  target: string | Writable,
  options: ExportOptions & HostOption = {},
): Promise<ExportResult> {
  return abortable(options, "interrupted; nothing was saved", async (signal) => {
    checkInteger("revision", options.revision ?? 0, 0);
    try {
      return await hostOf(options).writeOutput(target, { mode: 0o600, signal }, (write) =>
        writeLines(client, write, options),
      );
    } catch (cause) {
      if (!(cause instanceof Error && "syscall" in cause)) throw cause;
      const name = typeof target === "string" ? target : "-";
      throw new OperationError("io", `the export could not be saved to ${name}: ${messageOf(cause)}`, {
        cause,
      });
    }
  });
}

async function writeLines(
  client: RpcClient,
  write: WriteOutput,
  options: ExportOptions,
): Promise<ExportResult> {
  const { serializable = false, revision = 0 } = options;
  const prefix = toBytes(options.prefix ?? "");
  const prefixes = options.plaintext === true ? [] : await encryptedPrefixes(client);
  const secondsOf = serializable ? staleLeaseSeconds(client) : (id: bigint) => grantedSeconds(client, id);
  async function* pages(): ExportSource["pages"] {
    for await (const page of readKeyPages(client, toWireRange({ prefix }), revision, serializable))
      yield { ...page, records: await encryptRecords(client, prefixes, page.kvs) };
  }
  try {
    return await writeExport(
      { pages: pages(), hasEncrypted: prefixes.length > 0, secondsOf },
      prefix,
      write,
      options,
    );
  } catch (cause) {
    if (serializable || !isWithoutLeader(cause)) throw cause;
    throw new OperationError("no-leader", messageOf(cause), { cause });
  }
}

/** The keys of one revision. */
export type ExportSource = {
  /** At least one, which may be empty. */
  readonly pages: AsyncGenerator<
    Omit<KeyPage, "kvs"> & { readonly records: readonly ExportRecord[] },
    void,
    undefined
  >;
  readonly hasEncrypted: boolean;
  /** The granted TTL of a lease; 0 if it has expired. */
  readonly secondsOf: (lease: bigint) => Promise<number>;
};

/** Writes a whole export. */
export async function writeExport(
  { pages, hasEncrypted, secondsOf }: ExportSource,
  prefix: Uint8Array,
  write: WriteOutput,
  { signal, onProgress, onWarning }: Pick<ExportOptions, "signal" | "onProgress" | "onWarning">,
): Promise<ExportResult> {
  const hash = createHash("sha256");
  const seenLeases = new Set<bigint>();
  const finder = new MachineFinder();
  let keys = 0;
  let revision: number | null = null;
  for await (const page of pages) {
    signal?.throwIfAborted();
    const lines: ExportLine[] = [];
    if (revision === null) {
      revision = page.revision;
      lines.push({
        kind: "header",
        header: { revision, clusterId: page.clusterId, prefix, keys: page.count, hasEncrypted },
      });
    }
    for (const record of page.records) {
      if (record.lease !== 0n && !seenLeases.has(record.lease)) {
        seenLeases.add(record.lease);
        lines.push({ kind: "lease", id: record.lease, ttlSeconds: await secondsOf(record.lease) });
      }
      lines.push({ kind: "record", record });
      finder.note(record);
    }
    keys += page.records.length;
    const text = lines.map(formatLine).join("");
    hash.update(text);
    await write(text);
    onProgress?.({ phase: "export", unit: "keys", done: keys, total: page.count });
  }
  await write(formatLine({ kind: "end", keys, sha256: hash.digest("hex") }));
  for (const machine of finder.machines()) if (machine.needsRevisions) onWarning?.(formatProblem(machine));
  return { keys, revision: revision ?? 0 };
}

function isWithoutLeader(cause: unknown): boolean {
  return (
    cause instanceof Error && "code" in cause && (cause.code === "no-leader" || cause.code === "timeout")
  );
}

/** The TTL that is exported for a lease when no leader can report the real one. */
const unknownLeaseSeconds = 600;
const leaderTimeoutMs = 1000;

/** Like {@link grantedSeconds}, but sends no more requests after one has found no leader. */
function staleLeaseSeconds(client: RpcClient): (id: bigint) => Promise<number> {
  let hasLeader = true;
  return async (id) => {
    if (!hasLeader) return unknownLeaseSeconds;
    try {
      return await grantedSeconds(client, id, leaderTimeoutMs);
    } catch (cause) {
      if (!isWithoutLeader(cause)) throw cause;
      hasLeader = false;
      return unknownLeaseSeconds;
    }
  };
}

/** The granted TTL of a lease, in seconds; 0 if it has expired. */
export async function grantedSeconds(client: RpcClient, id: bigint, timeoutMs?: number): Promise<number> {
  const request = LeaseTimeToLiveRequest.create({ id });
  const limits = timeoutMs === undefined ? {} : { timeoutMs };
  const { ttl, grantedTTL } = await client.rpc(leaseService.methods.leaseTimeToLive, request, limits);
  return ttl < 0 ? 0 : grantedTTL;
}
