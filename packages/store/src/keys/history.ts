/**
 * Measures the history that no compaction has discarded. A difference of two revisions is no such measure, because restarts, restores and
 * imports skip revisions.
 *
 * The results choose the revision that a member proposes to compact. Commands must not depend on them, because blocks differ between
 * members. Everything here throws `corrupt` if it meets a damaged block.
 */

import { isSkipped, type ReadableKeys } from "./key-space.ts";

/** The versions that {@link History.obsoleteBytes} examines. */
const sampleCount = 64;

export class History {
  private readonly keys: ReadableKeys;

  constructor(keys: ReadableKeys) {
    this.keys = keys;
  }

  /** The stored bytes of the versions above the compacted revision. */
  get bytes(): number {
    return this.keys.reader.log.bytesFrom(this.firstSequence);
  }

  /**
   * Estimates the bytes that a compaction of all history would free: those of replaced and deleted values. A deletion adds little to
   * {@link bytes}, however large its values were. The estimate moves in steps of a 64th of all stored versions.
   */
  get obsoleteBytes(): number {
    const { reader, compactRevision } = this.keys;
    const { log, index } = reader;
    const stepBytes = log.bytesFrom(0) / sampleCount;
    let bytes = 0;
    for (let at = 0.5; at < sampleCount; at++) {
      const record = log.seek(this.sequenceBeforeBytes(at * stepBytes, 0));
      if (record === null) continue;
      const { sequence } = record;
      const entry = index.get(record.key());
      if (entry === null || entry.sequence === sequence) continue;
      // An earlier version is already compacted, and about to be removed.
      if (sequence >= reader.sequenceAt(entry, compactRevision)) bytes += stepBytes;
    }
    return bytes;
  }

  /** The revision that `count` revisions with changes have followed; 0 if the history is shorter. */
  revisionBefore(count: number): number {
    const { reader, revision, compactRevision } = this.keys;
    return reader.log.countBack(revision, count, compactRevision);
  }

  /** The latest revision that at least so many bytes of versions have followed; 0 if the history is shorter. */
  revisionBeforeBytes(bytes: number): number {
    const { log } = this.keys.reader;
    const first = log.seek(this.sequenceBeforeBytes(bytes, this.firstSequence));
    return first === null ? 0 : log.countBack(first.modRevision - 1, 0, this.keys.compactRevision);
  }

  /** The revision itself, unless it was skipped. Then the last one with changes before it, or 0 if that is compacted. */
  issuedUpTo(revision: number): number {
    const { keys } = this;
    return isSkipped(keys, revision)
      ? keys.reader.log.countBack(revision, 0, keys.compactRevision)
      : revision;
  }

  /** The highest sequence number from which on the versions take at least `bytes`, but not below `lowest`. */
  private sequenceBeforeBytes(bytes: number, lowest: number): number {
    const { log } = this.keys.reader;
    let [low, high] = [lowest, log.nextSequence];
    while (high - low > 1) {
      const middle = Math.floor((low + high) / 2);
      if (log.bytesFrom(middle) >= bytes) low = middle;
      else high = middle;
    }
    return low;
  }

  private get firstSequence(): number {
    return this.keys.reader.log.after(this.keys.compactRevision);
  }
}
