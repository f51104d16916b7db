/**
 * Reads what is intact in a damaged log, without changing any file. Where recovery stops at the first damage, this continues, and
 * never mistakes damaged entries for absent ones: each gap ends a fragment, and a gap at the end leaves the last entry unknown.
 */

import { type Entry, emptyHardState, type HardState, makeEntry } from "@quorate/raft";
import { type Disk, type DiskFile, isUnreadable, joinPath } from "../disk/disk.ts";
import { parseSegmentName, sectorBytes, segmentName, viewOf } from "../layout.ts";
import {
  batchBytes,
  decodeBatchHeader,
  findBadRecord,
  type LogStart,
  type RecordVisitor,
  visitIntactRecords,
} from "../log/batch-format.ts";
import {
  decodeSegmentHeader,
  type SegmentHeader,
  segmentHeaderBytes,
  segmentSeed,
} from "../log/segment-header.ts";
import { type FoundState, mergeHardStates, type StateRecord } from "../log/state-files.ts";
import { judgeTail } from "../recovery/tail-verdict.ts";
import { StorageError } from "../storage-error.ts";

/** Consecutive entries that were part of a member's log at some time. @internal */
export type LogFragment = {
  /** The entry before the first one. Its term is 0 if it is unknown. */
  readonly before: LogStart;
  readonly entries: readonly Entry[];
};

/** The intact parts of a log. */
export type Salvaged = {
  /** In the order in which they were written. */
  readonly fragments: readonly LogFragment[];
  /** The last entry that may have been acknowledged; null if damage hides which one that is, or the vote. */
  readonly last: LogStart | null;
  readonly hardState: HardState;
  /** No batch has a higher number. */
  readonly sequence: number;
  /** The state file with the latest durable mark. */
  readonly mark: StateRecord;
  readonly segmentIds: readonly number[];
  /** The names of the segments that have damage. */
  readonly damaged: readonly string[];
  /** Whether recovery would find nothing missing. */
  readonly isWhole: boolean;
};

/** Stands for the bytes of an unreadable sector. Zeros would look like a torn write. */
const unreadableByte = 0xff;

const noMark: StateRecord = { hardState: emptyHardState, sequence: 0, durable: 0 };

/** @throws StorageError `version`; DiskError */
export async function salvage(
  disk: Disk,
  directory: string,
  logSeed: number,
  states: readonly FoundState[],
): Promise<Salvaged> {
  const records = states.flatMap((state) => (state.ok ? [state.record] : []));
  const [mark = noMark] = records.toSorted(
    (one, other) => other.durable - one.durable || Number(other.isClosed ?? 0) - Number(one.isClosed ?? 0),
  );
  const segmentIds = (await disk.list(directory)).map(parseSegmentName).filter((id) => id !== null);
  const scan = new Scan(mark);
  const damaged: string[] = [];
  for (const id of segmentIds) {
    const path = joinPath(directory, segmentName(id));
    const bytes = await readAll(disk, path);
    const gaps = scan.gaps;
    scan.segment(
      bytes,
      id,
      headerOf(path, bytes, id, logSeed),
      segmentSeed(logSeed, id),
      id === segmentIds.at(-1),
    );
    if (scan.gaps > gaps) damaged.push(segmentName(id));
  }
  if (scan.sequence < mark.durable || segmentIds.length === 0) scan.gap();
  // A vote is written to a batch and to one state file, so it is lost only with both.
  let isVoteLost = records.length === 0 || (scan.isHardStateUncertain && records.length < states.length);
  let { hardState } = scan;
  for (const record of records) {
    const commit = record.sequence <= scan.sequence ? record.hardState.commit : 0;
    const merged = mergeHardStates(hardState, { ...record.hardState, commit });
    isVoteLost ||= merged === null;
    hardState = merged ?? hardState;
  }
  const { fragments } = scan;
  const closedAt = mark.isClosed && scan.sequence <= mark.durable ? mark.end?.last : undefined;
  const last = isVoteLost ? null : (scan.last ?? closedAt ?? null);
  const sequence = Math.max(scan.sequence, mark.durable);
  return { fragments, last, hardState, sequence, mark, segmentIds, damaged, isWhole: scan.gaps === 0 };
}

/** Goes through the segments of one log in order. */
class Scan implements RecordVisitor {
  readonly fragments: LogFragment[] = [];
  hardState = emptyHardState;
  sequence = 0;
  gaps = 0;
  /** Whether a batch after the last intact header may have had another term or vote. */
  isHardStateUncertain = false;
  private readonly mark: StateRecord;
  /** The fragment that ends the log as written so far; null after a gap. */
  private current: { readonly before: LogStart; readonly entries: Entry[] } | null = null;

  constructor(mark: StateRecord) {
    this.mark = mark;
  }

  get last(): LogStart | null {
    const last = this.current?.entries.at(-1) ?? this.current?.before;
    return last === undefined ? null : { index: last.index, term: last.term };
  }

  segment(bytes: Uint8Array, id: number, header: SegmentHeader | null, seed: number, isLast: boolean): void {
    const view = viewOf(bytes);
    if (header === null) {
      this.gap();
    } else {
      if (this.sequence !== 0) this.expect(header.firstSequence);
      this.noteBatch(header.firstSequence - 1, header.hardState);
      this.endsWith(header.last);
    }
    const { durable, end } = this.mark;
    const written = bytes.findLastIndex(isWritten) + 1;
    const markedAt = end?.segmentId === id ? end.offset : 0;
    let position = segmentHeaderBytes;
    for (let isInGap = false; position < written || position <= markedAt; ) {
      // Zeros that reach the mark may have wiped out later batches too.
      const isAtMark =
        position === markedAt && bytes.subarray(position - sectorBytes, position).some(isWritten);
      if (isAtMark && end !== undefined && durable >= this.sequence) {
        this.sequence = durable;
        this.endsWith(end.last);
        isInGap = false;
      }
      if (position >= written && position >= markedAt) break;
      const batch = decodeBatchHeader(view, bytes, position, seed);
      const isPlaced = batch !== null && batch.offset === position && batch.sequence > this.sequence;
      const mayBeTorn = isLast && !isInGap && this.sequence >= durable;
      if (mayBeTorn && !(isPlaced && findBadRecord(view, bytes, position, batch) === null)) {
        if (judgeTail(bytes, position, this.sequence + 1, seed, id).kind !== "rot") break;
      }
      isInGap = !isPlaced;
      if (!isPlaced) {
        this.gap();
        position += sectorBytes;
        continue;
      }
      this.expect(batch.sequence);
      visitIntactRecords(view, bytes, position, batch, this, () => this.gap());
      this.noteBatch(batch.sequence, batch.hardState);
      position += batchBytes(batch.bodyBytes);
    }
    if (header?.sizeBytes === bytes.length) return;
    // Unused space after the last batch shows that a truncation has cost no entries.
    if (position < written || bytes.length < position + sectorBytes) this.gap();
    else this.gaps++;
  }

  gap(): void {
    this.gaps++;
    this.current = null;
    this.isHardStateUncertain = true;
  }

  reset(before: LogStart): Entry[] {
    this.current = { before, entries: [] };
    this.fragments.push(this.current);
    return this.current.entries;
  }

  entry(type: Entry["type"], term: number, index: number, data: Uint8Array): void {
    const kept = index - 1 - (this.current?.before.index ?? index);
    const isContinued = this.current !== null && kept >= 0 && kept <= this.current.entries.length;
    if (!isContinued) this.reset({ index: index - 1, term: 0 });
    this.current?.entries.splice(
      Math.max(0, kept),
      Number.POSITIVE_INFINITY,
      makeEntry(type, term, index, data.slice()),
    );
  }

  private expect(sequence: number): void {
    if (sequence !== this.sequence + 1) this.gap();
  }

  private noteBatch(sequence: number, hardState: HardState): void {
    this.sequence = sequence;
    this.hardState = mergeHardStates(this.hardState, hardState) ?? hardState;
    this.isHardStateUncertain = false;
  }

  private endsWith(last: LogStart): void {
    if (this.last?.index !== last.index || this.last.term !== last.term) this.reset(last);
  }
}

function isWritten(byte: number): boolean {
  return byte !== 0;
}

function headerOf(path: string, bytes: Uint8Array, id: number, logSeed: number): SegmentHeader | null {
  try {
    return decodeSegmentHeader(path, bytes.subarray(0, segmentHeaderBytes), id, logSeed);
  } catch (error) {
    if (error instanceof StorageError && error.code === "corrupt") return null;
    throw error;
  }
}

async function readAll(disk: Disk, path: string): Promise<Uint8Array> {
  const file = await disk.open(path, "read");
  try {
    const bytes = new Uint8Array(await file.size());
    await readAround(file, bytes, 0);
    return bytes;
  } finally {
    await file.close();
  }
}

/** Halves an unreadable range until only its bad sectors are left. */
async function readAround(file: DiskFile, bytes: Uint8Array, position: number): Promise<void> {
  try {
    await file.read(bytes, position);
  } catch (error) {
    if (!isUnreadable(error)) throw error;
    const half = Math.floor(bytes.length / sectorBytes / 2) * sectorBytes;
    if (half === 0) {
      bytes.fill(unreadableByte);
      return;
    }
    await readAround(file, bytes.subarray(0, half), position);
    await readAround(file, bytes.subarray(half), position + half);
  }
}
