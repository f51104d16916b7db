/**
 * Keeps the primitives' writes from filling a store unnoticed.
 *
 * etcd's data model keeps every version of a key until a compaction, which affects all users of the store. So a client
 * compacts only if `keepRevisions` tells it to, and otherwise warns when nothing else does.
 */

import type { Caller } from "@quorate/etcd-client/caller";
import { toClientError } from "@quorate/etcd-client/error";
import { compact, get } from "@quorate/etcd-client/kv";
import { emitWarning } from "@quorate/etcd-client/warning";

/** About 100 MB of the primitives' writes. */
const revisionsBeforeWarning = 1_000_000;
/** An iterator may keep this many times the usual history. One that is older may have been abandoned. */
const iteratorFactor = 20;

/** Observes the revisions of the primitives' writes. */
export class HistoryLimit {
  private readonly caller: Caller;
  private readonly keepRevisions: number | null;
  /** The revision at which the history was last compacted or checked; 0 before the first write. */
  private checkedRevision = 0;
  private hasWarned = false;

  constructor(caller: Caller, keepRevisions: number | null) {
    this.keepRevisions = keepRevisions;
    this.caller = caller;
  }

  /** Records a write of `key`. */
  noteWrite(key: string, revision: number): void {
    const { keepRevisions } = this;
    // A short-lived process checks too. A restore can lower the revision.
    if (
      this.checkedRevision === 0 ||
      Math.abs(revision - this.checkedRevision) >= (keepRevisions ?? revisionsBeforeWarning) / 2
    ) {
      this.checkedRevision = revision;
      // `compacted` is the good result, and any other failure is retried at the next check.
      this.check(key, revision, keepRevisions).catch(() => undefined);
    }
  }

  private async check(key: string, revision: number, keepRevisions: number | null): Promise<void> {
    const oldest = revision - (keepRevisions ?? revisionsBeforeWarning);
    if (oldest <= 0 || this.hasWarned) return;
    if (keepRevisions !== null) {
      const { iterators } = this.caller;
      let target = oldest;
      for (const one of iterators)
        if (revision - one.revision > iteratorFactor * keepRevisions) iterators.delete(one);
        else target = Math.min(target, one.revision);
      await compact(this.caller, target, {}).catch((error: unknown) => {
        if (toClientError(error).code === "permission-denied")
          this.warn("coordination.keepRevisions needs a user that may compact the store");
      });
      return;
    }
    await get(this.caller, key, { revision: oldest, serializable: true });
    this.warn(
      `the store keeps more than ${revisionsBeforeWarning} revisions of history, and grows until it is compacted; start its members with --auto-compaction-retention 1h, or set the client option coordination.keepRevisions`,
    );
  }

  private warn(text: string): void {
    this.hasWarned = true;
    emitWarning(text, { code: "QUORATE_HISTORY_GROWS" });
  }
}
