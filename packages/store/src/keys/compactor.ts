/**
 * Physical compaction: removes versions that can no longer be read, a bounded amount at a time.
 *
 * Every version up to the compacted revision names the one that it superseded, which is now invisible. So is a tombstone below that
 * revision. The versions of the compacted revision itself are kept, since a watch may start there; the next compaction visits them
 * again. Versions are removed in ascending order, so after a crash each invisible version that is left still has its successor.
 */

import { noBytes } from "@quorate/bytes";
import { costOfBytes, Pace, type Steps } from "../steps.ts";
import { isLive } from "./index-entry.ts";
import type { Versions } from "./versions.ts";

/** Rewriting a block costs about as much as examining this many versions. */
const blockCost = 16;

/** Cleans one generation up to a revision. */
export class Compactor {
  private readonly versions: Versions;
  private readonly batchSize: number;
  private doneRevision = -1;
  private running: Steps<void> | null = null;
  private readonly pace = new Pace(0);

  constructor(versions: Versions, batchSize: number) {
    this.versions = versions;
    this.batchSize = batchSize;
  }

  /** Does about as much work as for `versionsMax` versions; true when nothing is left up to `compactRevision`. */
  step(compactRevision: number, versionsMax: number): boolean {
    if (this.doneRevision >= compactRevision) return true;
    this.pace.portion = versionsMax;
    this.running ??= this.compact(compactRevision);
    const { running } = this;
    // After an error, the next step starts again.
    this.running = null;
    if (running.next().done !== true) this.running = running;
    return this.doneRevision >= compactRevision;
  }

  private *compact(revision: number): Steps<void> {
    const { versions, pace } = this;
    const { log, index } = versions;
    const [firstKept, end] = [log.after(revision - 1), log.after(revision)];
    // Opening a state replays the versions that are not merged, so none of those may be removed.
    while (index.mergedBefore < end) if (pace.spend(index.mergeOldest() ? blockCost : 0.1)) yield;
    for (let next = versions.compactedBefore; next < end; ) {
      const doomed = new Float64Array(2 * Math.min(this.batchSize, end - next));
      let count = 0;
      while (next < end && count < this.batchSize) {
        const record = log.seek(next);
        next = Math.min(end, (record?.sequence ?? end) + 1);
        if (record === null || record.sequence >= end) break;
        if (record.previousRevision !== 0) doomed[count++] = record.previous;
        if (!isLive(record) && record.modRevision < revision) doomed[count++] = record.sequence;
        if (pace.spend(0.25 + costOfBytes(record.valueBytes - record.apartBytes))) yield;
      }
      yield* this.remove(doomed.subarray(0, count).sort());
      versions.compactedBefore = Math.min(next, firstKept);
    }
    for (let from = index.purge(noBytes, revision); from !== null; from = index.purge(from, revision)) yield;
    this.doneRevision = revision;
  }

  private *remove(doomed: Float64Array): Steps<void> {
    const { pace } = this;
    for (let at = 0; at < doomed.length; ) {
      const { next, blocks } = this.versions.log.remove(doomed, at, pace.portion / blockCost);
      at = next;
      if (pace.spend(1 + blocks * blockCost)) yield;
    }
  }
}
