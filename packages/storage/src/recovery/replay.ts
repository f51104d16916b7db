/**
 * Replay: rebuilds the log from its batches, in order, and checks that they are consistent.
 */

import { emptyHardState, type HardState } from "@quorate/raft";
import { batchBytes, type LogStart, type RecordVisitor, visitRecords } from "../log/batch-format.ts";
import type { LogIndex } from "../log/log-index.ts";
import { type SegmentHeader, segmentHeaderBytes } from "../log/segment-header.ts";
import type { FoundBatch } from "../log/segment-reader.ts";
import { mergeHardStates } from "../log/state-files.ts";
import { corrupt } from "../storage-error.ts";

/** A stretch of the last segment that the repair writes again, or clears. */
export type LastBatch = { readonly offset: number; readonly bytes: Uint8Array };

/** Goes through the batches of one log in order. */
export class Replay {
  sequence: number;
  hardState: HardState;
  endOffset = segmentHeaderBytes;
  /** The last batch of the last segment; null if it has none. The bytes are only lent. */
  lastBatch: LastBatch | null = null;
  private readonly index: LogIndex;
  private readonly snapshots: readonly LogStart[];

  /** `snapshots`: the snapshots after which the log may restart. */
  constructor(index: LogIndex, headers: readonly SegmentHeader[], snapshots: readonly LogStart[]) {
    const first = headers[0] as SegmentHeader;
    this.index = index;
    this.snapshots = snapshots;
    this.sequence = first.firstSequence - 1;
    this.hardState = emptyHardState;
    index.reset(first.last);
  }

  beginSegment(path: string, header: SegmentHeader): void {
    const isEnd = ({ index, term }: LogStart): boolean =>
      index === header.last.index && term === header.last.term;
    // Migration: release 0.1.0 wrote the header of a segment that starts with a reset as if the reset were already applied.
    const isAnew = header.last.index > this.index.last.index && this.snapshots.some(isEnd);
    if (isAnew) this.index.reset(header.last);
    if (header.firstSequence !== this.sequence + 1 || !isEnd(this.index.last)) {
      throw corrupt(
        path,
        0,
        `the segment does not follow the one before it, which ends with batch ${this.sequence}`,
      );
    }
    this.advance(path, 0, header.hardState);
    this.endOffset = segmentHeaderBytes;
    this.lastBatch = null;
  }

  take(path: string, { view, bytes, header: batch }: FoundBatch): void {
    const position = batch.offset;
    const visitor: RecordVisitor = {
      reset: (start) => this.index.reset(start),
      entry: (_type, term, index, data, at) => {
        const location = { segmentId: segmentIdOf(view), offset: position + at, seed: batch.crc };
        this.place(path, location.offset, term, index);
        // A truncation to before the start leaves no preceding entry: this entry becomes the start.
        if (index <= this.index.last.index && index < this.index.firstIndex) {
          this.index.reset({ index, term });
        } else {
          // Most of these entries are never read again, so none is cached.
          this.index.push(term, data.length, location, null);
        }
      },
    };
    visitRecords(view, bytes, 0, batch, visitor);
    this.advance(path, position, batch.hardState);
    this.sequence = batch.sequence;
    this.endOffset = position + batchBytes(batch.bodyBytes);
    this.lastBatch = { offset: position, bytes };
  }

  /** Makes room for an entry, and checks that it belongs here. */
  private place(path: string, at: number, term: number, index: number): void {
    const { last } = this.index;
    if (index > last.index + 1) {
      throw corrupt(path, at, `entry ${index} follows entry ${last.index}: entries are missing between them`);
    }
    if (index <= last.index) this.index.truncateFrom(index);
    const before = this.index.last;
    if (index === before.index + 1 && term < before.term) {
      throw corrupt(path, at, `entry ${index} has term ${term}, and the one before it term ${before.term}`);
    }
  }

  private advance(path: string, at: number, next: HardState): void {
    const merged = mergeHardStates(this.hardState, next);
    if (next.term < this.hardState.term || merged === null) {
      throw corrupt(
        path,
        at,
        `term ${next.term} with a vote for ${next.vote} follows term ${this.hardState.term} with one for ${this.hardState.vote}`,
      );
    }
    this.hardState = merged;
  }
}

function segmentIdOf(view: DataView): number {
  return view.getUint32(60, true) * 0x1_0000_0000 + view.getUint32(56, true);
}
