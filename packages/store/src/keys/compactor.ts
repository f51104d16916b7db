/**
 * Physical compaction: removes versions that can no longer be read, a bounded amount at a time.
 *
 * Every version up to the compacted revision names the one that it superseded, which is now invisible. So is a tombstone below that
 * revision. The versions of the compacted revision itself are kept, since a watch may start there; the next compaction visits them
 * again. Versions are removed in ascending order, so after a crash each invisible version that is left still has its successor.
 *
 * Once a compaction lags, writes run up a *debt* of versions that it must process before more is applied. So it is faster
 * than the writes whatever they cost, and a writer pays in proportion to what it writes.
 */

import { noBytes } from "@quorate/foundation/bytes";
import { costOfBytes, Pace, type Steps } from "../steps.ts";
import { isLive } from "./index-entry.ts";
import type { Versions } from "./versions.ts";

/** Rewriting a block costs about as much as examining this many versions. */
const blockCost = 16;
/** What a version pays off in each of the three phases. */
const paid = { merged: 0.25, examined: 0.25, removed: 0.5 } as const;
/** Light writes stay below this debt, which the owner's background steps pay off. */
const debtMin = 1000;
/** One huge command must not delay the next for long. */
const debtMax = 20_000;
/** What a version takes besides its key and value, roughly. */
const versionBytes = 32;
/** The lag that is free of debt, per version of a batch: 64 MiB. */
const lagBytesPerVersion = 256;

/** Cleans one generation up to a revision. */
export class Compactor {
  private readonly versions: Versions;
  private readonly batchSize: number;
  private doneRevision = -1;
  private running: Steps<void> | null = null;
  private readonly pace = new Pace(0);
  private debt = 0;
  /** What was written during the current compaction. */
  private lagBytes = 0;
  private seen: { readonly sequence: number; readonly putBytes: number } | null = null;

  constructor(versions: Versions, batchSize: number) {
    this.versions = versions;
    this.batchSize = batchSize;
  }

  /** Whether writes must wait for a step. `putBytes` is a running count; `roomBytes` is what the quota leaves. */
  isBehind(compactRevision: number, putBytes: number, usedBytes: number, roomBytes: number): boolean {
    const sequence = this.versions.log.nextSequence;
    const before = this.seen ?? { sequence, putBytes };
    this.seen = { sequence, putBytes };
    if (this.doneRevision >= compactRevision) return false;
    const [versions, bytes] = [sequence - before.sequence, putBytes - before.putBytes];
    this.lagBytes += bytes + versions * versionBytes;
    // While there is room, some lag saves work: compactions are joined, and rewrite each block once.
    if (this.lagBytes < Math.min(roomBytes / 8, this.batchSize * lagBytesPerVersion)) return false;
    // Twice as fast as the writes, and from two thirds of the quota on up to 16 times.
    const rate = Math.min(16, Math.max(2, usedBytes / Math.max(1, roomBytes)));
    this.debt = Math.min(debtMax, Math.max(0, this.debt) + rate * (versions + costOfBytes(bytes)));
    return this.debt > Math.min(debtMin, this.batchSize);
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
    while (index.mergedBefore < end) {
      this.debt -= paid.merged;
      if (pace.spend(index.mergeOldest() ? blockCost : 0.1)) yield;
    }
    for (let next = versions.compactedBefore; next < end;) {
      const doomed = new Float64Array(2 * Math.min(this.batchSize, end - next));
      let count = 0;
      while (next < end && count < this.batchSize) {
        const record = log.seek(next);
        next = Math.min(end, (record?.sequence ?? end) + 1);
        if (record === null || record.sequence >= end) break;
        if (record.previousRevision !== 0) doomed[count++] = record.previous;
        if (!isLive(record) && record.modRevision < revision) doomed[count++] = record.sequence;
        this.debt -= paid.examined;
        if (pace.spend(0.25 + costOfBytes(record.valueBytes - record.apartBytes))) yield;
      }
      yield* this.sort(doomed.subarray(0, count));
      yield* this.remove(doomed.subarray(0, count));
      versions.compactedBefore = Math.min(next, firstKept);
    }
    for (let from = index.purge(noBytes, revision); from !== null; from = index.purge(from, revision)) {
      this.debt -= pace.portion;
      yield;
    }
    this.doneRevision = revision;
    [this.debt, this.lagBytes] = [0, 0];
  }

  /** A merge sort in place, because sorting a whole batch at once takes tens of milliseconds. */
  private *sort(numbers: Float64Array): Steps<void> {
    const { length } = numbers;
    if (length <= Math.max(1, this.batchSize / 16)) {
      numbers.sort();
      if (this.pace.spend(length / 16)) yield;
      return;
    }
    const [left, right] = [numbers.slice(0, length >>> 1), numbers.subarray(length >>> 1)];
    yield* this.sort(left);
    yield* this.sort(right);
    mergeInto(numbers, left, right);
    if (this.pace.spend(length / 128)) yield;
  }

  private *remove(doomed: Float64Array): Steps<void> {
    const { pace } = this;
    for (let at = 0; at < doomed.length;) {
      const { next, blocks } = this.versions.log.remove(doomed, at, pace.portion / blockCost);
      this.debt -= paid.removed * (next - at);
      at = next;
      if (pace.spend(1 + blocks * blockCost)) yield;
    }
  }
}

/** `right` is the end of `all`. */
function mergeInto(all: Float64Array, left: Float64Array, right: Float64Array): void {
  for (let [inLeft, inRight] = [0, 0]; inLeft < left.length;) {
    const isRight = inRight < right.length && (right[inRight] as number) < (left[inLeft] as number);
    all[inLeft + inRight] = (isRight ? right[inRight++] : left[inLeft++]) as number;
  }
}
