/**
 * Keeps the primitives' writes from filling a store unnoticed.
 *
 * etcd's data model keeps every version of a key until a compaction, which affects all users of the store. So a client
 * compacts only if `keepRevisions` tells it to, and otherwise warns when the store approaches its quota.
 */

import {
  CompactionRequest,
  keptRevisionsMetadata,
  kvService,
  maintenanceService,
  StatusRequest,
} from "@quorate/etcd-api";
import type { Caller } from "@quorate/etcd-client/caller";
import { toClientError } from "@quorate/etcd-client/error";
import { emitWarning } from "@quorate/etcd-client/warning";

/** An iterator may keep this many times the usual history. One that is older may have been abandoned. */
const iteratorFactor = 20;
/** The store's size is read after so many writes of this client, or at the first write after so much time. */
const sizeEveryWrites = 100;
const sizeEveryMs = 60_000;
/** The share of the quota from which the client warns. Quorate compacts by itself at three quarters. */
const warningShare = { etcd: 0.5, quorate: 0.9 };
/** etcd reports no quota before 3.6. */
const etcdDefaultQuotaBytes = 2 * 1024 ** 3;

/** Observes the primitives' writes. A check that fails is made up for by the next. */
export class HistoryLimit {
  private readonly caller: Caller;
  private readonly keepRevisions: number | null;
  /** The revision at which the history was last compacted; 0 before the first write. */
  private compactedAt = 0;
  /** For how many revisions each iterator has held compactions back. */
  private readonly iteratorAges = new WeakMap<object, number>();
  private sizeDue = { writes: 0, atMs: 0 };
  private latestRevision = 0;
  private hasWarned = false;

  constructor(caller: Caller, keepRevisions: number | null) {
    this.keepRevisions = keepRevisions;
    this.caller = caller;
  }

  /** Records a write. The first one is checked too, for the sake of short-lived processes. */
  noteWrite(revision: number): void {
    if (this.hasWarned) return;
    if (this.keepRevisions === null) this.checkSizeIfDue(revision);
    else this.compactIfDue(revision, this.keepRevisions);
  }

  private compactIfDue(revision: number, keepRevisions: number): void {
    // A restore can lower the revision.
    const distance = Math.abs(revision - this.compactedAt);
    if (this.compactedAt !== 0 && distance < keepRevisions / 2) return;
    this.compactedAt = revision;
    // A greater distance may consist of skipped revisions.
    const spared = this.ageIterators(Math.min(distance, keepRevisions), iteratorFactor * keepRevisions);
    const target = Math.min(revision - keepRevisions, spared);
    if (target <= 0) return;
    const metadata = { [keptRevisionsMetadata]: `${keepRevisions}` };
    this.caller
      .unary(kvService.methods.compact, CompactionRequest.create({ revision: target }), { metadata })
      .catch((error: unknown) => {
        if (toClientError(error).code === "permission-denied")
          this.warn("coordination.keepRevisions needs a user that may compact the store");
      });
  }

  /** Returns the lowest revision of the iterators that are still spared. */
  private ageIterators(revisions: number, ageMax: number): number {
    const { iterators } = this.caller;
    let lowest = Number.POSITIVE_INFINITY;
    for (const one of iterators) {
      const age = (this.iteratorAges.get(one) ?? 0) + revisions;
      this.iteratorAges.set(one, age);
      if (age > ageMax) iterators.delete(one);
      else lowest = Math.min(lowest, one.revision);
    }
    return lowest;
  }

  private checkSizeIfDue(revision: number): void {
    // The writes of a batch count as one, and a new store has no history yet.
    if (revision === this.latestRevision || revision < sizeEveryWrites) return;
    this.latestRevision = revision;
    const nowMs = this.caller.settings.clock.now();
    if (--this.sizeDue.writes > 0 && nowMs < this.sizeDue.atMs) return;
    this.sizeDue = { writes: sizeEveryWrites, atMs: nowMs + sizeEveryMs };
    this.checkSize().catch(() => undefined);
  }

  private async checkSize(): Promise<void> {
    const status = await this.caller.unary(maintenanceService.methods.status, StatusRequest.create(), {});
    const isEtcd = status.clusterTimeMs === 0;
    const quotaBytes = status.dbSizeQuota || (isEtcd ? etcdDefaultQuotaBytes : 0);
    if (quotaBytes <= 0 || status.dbSizeInUse < quotaBytes * warningShare[isEtcd ? "etcd" : "quorate"])
      return;
    const quota = status.dbSizeQuota === 0 ? "etcd's default quota" : "its quota";
    this.warn(
      `the store uses ${Math.round((100 * status.dbSizeInUse) / quotaBytes)} % of ${quota}, and rejects writes when it is full; if nothing compacts its history, start its members with --auto-compaction-retention 1h, or set the client option coordination.keepRevisions; otherwise delete keys, or raise --quota-backend-bytes`,
    );
  }

  private warn(text: string): void {
    if (!this.hasWarned) emitWarning(text, { code: "QUORATE_HISTORY_GROWS" });
    this.hasWarned = true;
  }
}
