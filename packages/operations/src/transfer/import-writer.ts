/**
 * Writes the keys of an import so that it can be interrupted and repeated: keys that are already present are left alone, and
 * concurrent writes by other clients are not lost.
 *
 * Each batch of keys is read at one revision. The differences are written in one transaction, on the condition that nothing changed.
 */

import {
  Compare,
  CompareResult,
  CompareTarget,
  type KeyValue,
  kvService,
  LeaseGrantRequest,
  leaseService,
  PutRequest,
  RequestOp,
  TxnRequest,
} from "@quorate/etcd-api";
import { equalBytes } from "@quorate/foundation/bytes";
import type { RpcClient } from "../operation.ts";
import { OperationError } from "../operation-error.ts";
import { messageOf, quote } from "../text.ts";
import { counterOf, setsBack } from "./coordination-import.ts";
import type { ExportRecord } from "./export-format.ts";
import type { ImportSource } from "./import-source.ts";
import type { PrimitiveFinder } from "./primitive-finder.ts";
import { splitBatches } from "./record-batches.ts";
import { TargetReader } from "./target-reader.ts";

/** What to do with a key that has a lease: grant the same lease in the target, drop the lease, or skip the key. */
export type LeaseMode = "keep" | "drop" | "skip";
/** What to do with a key that exists in the target with a different value. */
export type ConflictMode = "fail" | "overwrite" | "keep";

/** Numbers of keys by outcome, and the number of leases granted. */
export type ImportCounts = {
  read: number;
  written: number;
  unchanged: number;
  /** Skipped because of the lease mode, because their lease had expired, or as keys of a machine's replicas, of a machine that was kept, of shards, or of counters' raises. */
  skipped: number;
  /** Present with a different value, which was kept. A higher counter is kept even by `overwrite`. */
  conflicts: number;
  leases: number;
};

const attemptsMax = 5;
/** Batches in flight at a time. */
const concurrency = 4;

/** Writes what one import reads. */
export class ImportWriter {
  readonly counts: ImportCounts = { read: 0, written: 0, unchanged: 0, skipped: 0, conflicts: 0, leases: 0 };
  /** How many of the written keys are counters. */
  counters = 0;
  /** How many more were marked as counters, but may be an application's own keys. */
  possibleCounters = 0;
  private readonly client: RpcClient;
  private readonly target: TargetReader;
  private readonly source: ImportSource;
  private readonly primitives: PrimitiveFinder;
  private readonly leaseMode: LeaseMode;
  private readonly conflictMode: ConflictMode;
  private readonly granted = new Map<bigint, Promise<void>>();

  constructor(
    client: RpcClient,
    source: ImportSource,
    primitives: PrimitiveFinder,
    leaseMode: LeaseMode,
    conflictMode: ConflictMode,
  ) {
    this.client = client;
    this.target = new TargetReader(client);
    this.source = source;
    this.primitives = primitives;
    this.leaseMode = leaseMode;
    this.conflictMode = conflictMode;
  }

  /** Writes the records to the target. Throws an OperationError on a conflict, if that is the mode. */
  async write(
    records: readonly ExportRecord[],
    isWanted: (record: ExportRecord) => boolean,
    signal: AbortSignal,
  ): Promise<void> {
    this.counts.read += records.length;
    const wanted = await keepWanted(this.source, this.leaseMode, records.filter(isWanted));
    this.counts.skipped += records.length - wanted.length;
    const batches = Array.from(
      splitBatches(wanted, (record) => (counterOf(record, this.primitives) === null ? 1 : 2)),
    );
    for (let at = 0; at < batches.length; at += concurrency) {
      signal.throwIfAborted();
      const writing = batches.slice(at, at + concurrency).map((batch) => this.writeBatch(batch));
      // Nothing is still being written when a failure is reported.
      await Promise.allSettled(writing);
      await Promise.all(writing);
    }
  }

  private async writeBatch(batch: readonly ExportRecord[]): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      const present = await this.target.read(batch);
      const plan = batch.map((record, index) => this.plan(record, present[index] ?? null));
      const writes = plan.filter((each) => each.action === "write");
      if (writes.length === 0 || (await this.commit(writes))) {
        this.counts.written += writes.length;
        const counters = writes.flatMap(({ record }) => counterOf(record, this.primitives) ?? []);
        for (const { isCertain } of counters) this[isCertain ? "counters" : "possibleCounters"] += 1;
        this.counts.unchanged += plan.filter((each) => each.action === "unchanged").length;
        this.counts.conflicts += plan.filter((each) => each.action === "keep").length;
        return;
      }
      if (attempt < attemptsMax) continue;
      const where = quote(batch[0]?.key ?? "");
      const text = `keys from ${where} on are being written by another client; stop it and import again`;
      throw new OperationError("failed", text);
    }
  }

  private plan(record: ExportRecord, present: KeyValue | null): Planned {
    if (present === null) return { action: "write", record, modRevision: 0 };
    const isSame = equalBytes(record.value, present.value);
    const hasLease = this.leaseMode !== "keep" || record.lease === present.lease;
    if (isSame && hasLease) return { action: "unchanged", record, modRevision: 0 };
    if (isSame || (this.conflictMode === "overwrite" && !setsBack(record, present.value, this.primitives))) {
      return { action: "write", record, modRevision: present.modRevision };
    }
    if (this.conflictMode !== "fail") return { action: "keep", record, modRevision: 0 };
    const text = `the key ${quote(record.key)} already exists with a different value`;
    throw new OperationError("conflict", text);
  }

  /** Returns false, and writes nothing, if a key changed since it was read. */
  private async commit(writes: readonly Planned[]): Promise<boolean> {
    const keepsLeases = this.leaseMode === "keep";
    if (keepsLeases) await this.grantAll(writes);
    const request = TxnRequest.create({
      compare: writes.map(({ record, modRevision }) => unchangedSince(record.key, modRevision)),
      success: writes.flatMap(({ record }) => {
        const { key, value, lease } = record;
        const puts = [PutRequest.create({ key, value, lease: keepsLeases ? lease : 0n })];
        const counter = counterOf(record, this.primitives);
        if (counter !== null) puts.push(PutRequest.create({ key: counter.mark }));
        return puts.map((put) => RequestOp.create({ request: { case: "requestPut", value: put } }));
      }),
    });
    try {
      return (await this.client.rpc(kvService.methods.txn, request)).succeeded;
    } catch (error) {
      if (!messageOf(error).includes("requested lease not found")) throw error;
      // A lease expired after it was granted. The retry grants it again.
      for (const { record } of writes) this.granted.delete(record.lease);
      return false;
    }
  }

  private async grantAll(writes: readonly Planned[]): Promise<void> {
    for (const { record } of writes) {
      if (record.lease === 0n) continue;
      const granting = this.granted.getOrInsertComputed(record.lease, () => this.grant(record.lease));
      await granting;
    }
  }

  /** Grants the lease with its original ID, so that its holder can keep it alive in the target. */
  private async grant(id: bigint): Promise<void> {
    const request = LeaseGrantRequest.create({ id, ttl: await this.source.leaseSeconds(id) });
    try {
      await this.client.rpc(leaseService.methods.leaseGrant, request);
      this.counts.leases += 1;
    } catch (error) {
      if (!messageOf(error).includes("lease already exists")) throw error;
    }
  }
}

type Planned = {
  readonly action: "write" | "unchanged" | "keep";
  readonly record: ExportRecord;
  /** The key's revision in the target; 0 if it is absent. */
  readonly modRevision: number;
};

function unchangedSince(key: Uint8Array, modRevision: number): Compare {
  return Compare.create({
    key,
    result: CompareResult.EQUAL,
    target: CompareTarget.MOD,
    targetUnion: { case: "modRevision", value: modRevision },
  });
}

/** Filters out the records that are skipped because of their lease. */
export async function keepWanted(
  source: ImportSource,
  mode: LeaseMode,
  records: readonly ExportRecord[],
): Promise<ExportRecord[]> {
  const wanted: ExportRecord[] = [];
  for (const record of records) {
    const isWanted =
      record.lease === 0n ||
      mode === "drop" ||
      (mode === "keep" && (await source.leaseSeconds(record.lease)) > 0);
    if (isWanted) wanted.push(record);
  }
  return wanted;
}
