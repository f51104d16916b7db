/**
 * Reads what is intact in a damaged log, without changing any file. Where recovery stops at the first damage, this continues, and
 * never mistakes damaged entries for absent ones: each gap ends a fragment, and a gap at the end leaves the last entry unknown.
 */

import { type Entry, emptyHardState, type HardState } from "@quorate/raft";
import { type Disk, joinPath } from "../disk/disk.ts";
import { parseSegmentName, sectorBytes, segmentName } from "../layout.ts";
import {
  batchBytes,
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
import { SegmentReader } from "../log/segment-reader.ts";
import { type FoundState, mergeHardStates, type StateRecord } from "../log/state-files.ts";
import { judgeTail } from "../recovery/tail-verdict.ts";
import { StorageError } from "../storage-error.ts";
import {
  addToRuns,
  type EntryRun,
  type Extent,
  endOfFragment,
  readAround,
  type StoredFragment,
} from "./entry-runs.ts";

/** The intact parts of a log. */
export type Salvaged = {
  /** In the order in which they were written. */
  readonly fragments: readonly StoredFragment[];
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

/** An extent ends with the first batch that makes it so long. */
const extentBytesMin = 1024 * 1024;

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
    const gaps = scan.gaps;
    const file = await disk.open(path, "read");
    try {
      await scan.segment(
        path,
        await SegmentReader.open(file, readAround),
        id,
        logSeed,
        id === segmentIds.at(-1),
      );
    } finally {
      await file.close();
    }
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
  readonly fragments: StoredFragment[] = [];
  hardState = emptyHardState;
  sequence = 0;
  gaps = 0;
  /** Whether a batch after the last intact header may have had another term or vote. */
  isHardStateUncertain = false;
  private readonly mark: StateRecord;
  /** The fragment that ends the log as written so far; null after a gap. */
  private current: { readonly before: LogStart; readonly runs: EntryRun[] } | null = null;
  /** Ends with the batch that is being visited. */
  private extent: Extent = { path: "", seed: 0, from: 0, to: 0 };

  constructor(mark: StateRecord) {
    this.mark = mark;
  }

  get last(): LogStart | null {
    return this.current && endOfFragment(this.current);
  }

  async segment(
    path: string,
    reader: SegmentReader,
    id: number,
    logSeed: number,
    isLast: boolean,
  ): Promise<void> {
    const header = headerOf(path, await reader.read(0, segmentHeaderBytes), id, logSeed);
    const seed = segmentSeed(logSeed, id);
    if (header === null) {
      this.gap();
    } else {
      if (this.sequence !== 0) this.expect(header.firstSequence);
      this.noteBatch(header.firstSequence - 1, header.hardState);
      this.endsWith(header.last);
    }
    const { durable, end } = this.mark;
    const { written, size } = reader;
    const markedAt = end?.segmentId === id ? end.offset : 0;
    let position = segmentHeaderBytes;
    for (let isInGap = false; position < written || position <= markedAt;) {
      // Zeros that reach the mark may have wiped out later batches too.
      const isAtMark =
        position === markedAt && (await reader.read(position - sectorBytes, sectorBytes)).some(isWritten);
      if (isAtMark && end !== undefined && durable >= this.sequence) {
        this.sequence = durable;
        this.endsWith(end.last);
        isInGap = false;
      }
      if (position >= written && position >= markedAt) break;
      const batch = await reader.batch(position, seed);
      const isPlaced =
        batch !== null && batch.header.offset === position && batch.header.sequence > this.sequence;
      const mayBeTorn = isLast && !isInGap && this.sequence >= durable;
      if (mayBeTorn && !(isPlaced && findBadRecord(batch.view, batch.bytes, 0, batch.header) === null)) {
        if ((await judgeTail(reader, position, this.sequence + 1, seed, id)).kind !== "rot") break;
      }
      isInGap = !isPlaced;
      if (!isPlaced) {
        this.gap();
        position += sectorBytes;
        continue;
      }
      const { sequence, hardState, bodyBytes } = batch.header;
      const { extent } = this;
      if (extent.path !== path || extent.to !== position || extent.to - extent.from >= extentBytesMin)
        this.extent = { path, seed, from: position, to: position };
      this.expect(sequence);
      visitIntactRecords(batch.view, batch.bytes, 0, batch.header, this, () => this.gap());
      this.noteBatch(sequence, hardState);
      position += batchBytes(bodyBytes);
      this.extent.to = position;
    }
    if (header?.sizeBytes === size) return;
    // Unused space after the last batch shows that a truncation has cost no entries.
    if (position < written || size < position + sectorBytes) this.gap();
    else this.gaps++;
  }

  gap(): void {
    this.gaps++;
    this.current = null;
    this.isHardStateUncertain = true;
  }

  reset(before: LogStart): void {
    this.current = { before, runs: [] };
    this.fragments.push(this.current);
  }

  entry(_type: Entry["type"], term: number, index: number): void {
    const { current } = this;
    const isContinued =
      current !== null && index > current.before.index && index <= endOfFragment(current).index + 1;
    if (!isContinued) this.reset({ index: index - 1, term: 0 });
    addToRuns(this.current?.runs ?? [], term, index, this.extent);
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
    return decodeSegmentHeader(path, bytes, id, logSeed);
  } catch (error) {
    if (error instanceof StorageError && error.code === "corrupt") return null;
    throw error;
  }
}
