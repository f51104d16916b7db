/**
 * The index of the retained entries: the location of each on disk, and the newest ones in memory. The core reads from
 * it synchronously.
 *
 * ```
 *   start      first                                     last
 *     │ compacted │  on disk only  │  on disk and in memory │
 *                 slot 0 …         ^ cache.firstIndex  … count − 1
 * ```
 */

import { type Entry, entryBytes, noEntries, type StorageFault } from "@quorate/raft";
import { decodeEntryRecord, type LogStart, recordHeaderBytes } from "./batch-format.ts";
import { EntryCache } from "./entry-cache.ts";

/** The location of an entry's record. */
export type EntryLocation = { readonly segmentId: number; readonly offset: number; readonly seed: number };

/** Reads from a segment, at once; returns how much there was, or the fault. */
export type SegmentReader = (
  segmentId: number,
  buffer: Uint8Array,
  position: number,
) => number | StorageFault;

/** Bytes read at once for entries that are not in memory. */
const readBytesMax = 1024 * 1024;

/** The cache exceeds this size only with entries that are not committed, since only a member that lags reads the others. */
const committedCacheBytes = 8 * 1024 * 1024;

/** Where the entries of one log are, and the latest of them in memory. */
export class LogIndex {
  private readonly readSegment: SegmentReader;
  private readonly cache: EntryCache;
  private start: LogStart = { index: 0, term: 0 };
  private count = 0;
  private head = 0;
  private terms = new Float64Array(64);
  private segmentIds = new Float64Array(64);
  private offsets = new Uint32Array(64);
  private lengths = new Uint32Array(64);
  private seeds = new Uint32Array(64);

  /**
   * Entries are kept in memory up to `cacheBytesMax`, in bytes of data plus a flat 96 each, and up to `cacheEntriesMax`; at
   * least the newest is.
   */
  constructor(readSegment: SegmentReader, cacheBytesMax: number, cacheEntriesMax: number) {
    this.readSegment = readSegment;
    this.cache = new EntryCache(cacheBytesMax, cacheEntriesMax);
  }

  get firstIndex(): number {
    return this.start.index + 1;
  }

  get lastIndex(): number {
    return this.start.index + this.count;
  }

  /** Index and term of the last entry, or of the start if there is none. */
  get last(): LogStart {
    if (this.count === 0) return this.start;
    return { index: this.lastIndex, term: this.terms[this.head + this.count - 1] as number };
  }

  /** Term at an index, from the start's on. */
  term(index: number): number | StorageFault {
    if (index < this.start.index) return "compacted";
    if (index === this.start.index) return this.start.term;
    if (index > this.lastIndex) return "unavailable";
    return this.terms[this.slot(index)] as number;
  }

  /** Bytes of log from the entry at `index` to the end, given the size of the segments in `[from, to)`; compacted entries do not count. */
  bytesFrom(index: number, bytesOf: (from: number, to: number) => number): number {
    const firstIndex = Math.max(index, this.firstIndex);
    if (firstIndex > this.lastIndex) return 0;
    const first = this.slot(firstIndex);
    const last = this.slot(this.lastIndex);
    const segmentBytes = bytesOf(this.segmentIds[first] as number, this.segmentIds[last] as number);
    return segmentBytes + this.recordEnd(last) - (this.offsets[first] as number);
  }

  /** Entries in `[lo, hi)`, as many as fit into `bytesMax`, at least one. */
  entries(lo: number, hi: number, bytesMax: number): readonly Entry[] | StorageFault {
    if (lo <= this.start.index) return "compacted";
    if (hi > this.lastIndex + 1) return "unavailable";
    if (lo >= hi) return noEntries;
    const result: Entry[] = [];
    let bytes = 0;
    let index = lo;
    while (index < hi) {
      const cached = this.cache.get(index);
      if (cached !== null) {
        bytes += entryBytes(cached);
        if (bytes > bytesMax && result.length > 0) return result;
        result.push(cached);
        index++;
        continue;
      }
      const batch = this.readFrom(index, hi, bytesMax - bytes);
      if (typeof batch === "string") return batch;
      for (const entry of batch) {
        bytes += entryBytes(entry);
        if (bytes > bytesMax && result.length > 0) return result;
        result.push(entry);
        index++;
      }
    }
    return result;
  }

  /** Adds the entry behind the last. `entry` null leaves it on disk only. */
  push(term: number, length: number, location: EntryLocation, entry: Entry | null): void {
    const slot = this.head + this.count;
    if (slot === this.terms.length) {
      this.makeRoom();
      this.push(term, length, location, entry);
      return;
    }
    this.terms[slot] = term;
    this.lengths[slot] = length;
    this.segmentIds[slot] = location.segmentId;
    this.offsets[slot] = location.offset;
    this.seeds[slot] = location.seed;
    this.count++;
    if (entry === null) this.cache.dropBefore(Number.POSITIVE_INFINITY);
    else this.cache.push(entry);
  }

  /** Lets the cache evict the entries up to a commit index. */
  releaseTo(commit: number): void {
    this.cache.shrink(committedCacheBytes, commit + 1);
  }

  /** Drops the entries from `index` on, because others take their place. */
  truncateFrom(index: number): void {
    this.count = Math.max(0, Math.min(this.count, index - this.firstIndex));
    this.cache.dropFrom(index);
  }

  /** Forgets the entries up to and including `index`, which must be here. */
  compactTo(index: number): void {
    const term = this.term(index);
    if (typeof term !== "number" || index <= this.start.index) return;
    const dropped = index - this.start.index;
    this.cache.dropBefore(index + 1);
    this.start = { index, term };
    this.head += dropped;
    this.count -= dropped;
  }

  /** Forgets everything; the log begins behind `start`. */
  reset(start: LogStart): void {
    this.truncateFrom(0);
    this.start = start;
    this.head = 0;
  }

  private slot(index: number): number {
    return this.head + (index - this.start.index - 1);
  }

  /** Reads entries that are not in memory, from `index` on, within one segment and as many as make sense at once. */
  private readFrom(index: number, hi: number, bytesMax: number): readonly Entry[] | StorageFault {
    const first = this.slot(index);
    const segmentId = this.segmentIds[first] as number;
    const begin = this.offsets[first] as number;
    let end = this.recordEnd(first);
    let next = index + 1;
    for (; next < hi; next++) {
      const slot = this.slot(next);
      const slotEnd = this.recordEnd(slot);
      if (this.cache.has(next) || this.segmentIds[slot] !== segmentId) break;
      if (
        slotEnd < end ||
        slotEnd - begin > Math.min(readBytesMax, Math.max(0, bytesMax) + recordHeaderBytes)
      )
        break;
      end = slotEnd;
    }
    const buffer = new Uint8Array(end - begin);
    const bytes = this.readSegment(segmentId, buffer, begin);
    if (typeof bytes === "string") return bytes;
    if (bytes < buffer.length) return "corrupt";
    const entries: Entry[] = [];
    for (let at = index; at < next; at++) {
      const slot = this.slot(at);
      const entry = decodeEntryRecord(
        buffer,
        (this.offsets[slot] as number) - begin,
        this.seeds[slot] as number,
        at,
      );
      if (entry === null || entry.term !== this.terms[slot]) return "corrupt";
      entries.push(entry);
    }
    return entries;
  }

  private recordEnd(slot: number): number {
    return (this.offsets[slot] as number) + recordHeaderBytes + (this.lengths[slot] as number);
  }

  /** Moves everything to the front, into arrays twice as long if they are more than half full. */
  private makeRoom(): void {
    const capacity = this.count * 2 > this.terms.length ? this.terms.length * 2 : this.terms.length;
    const move = <T extends Float64Array | Uint32Array>(from: T, to: T): T => {
      to.set(from.subarray(this.head, this.head + this.count));
      return to;
    };
    this.terms = move(this.terms, new Float64Array(capacity));
    this.segmentIds = move(this.segmentIds, new Float64Array(capacity));
    this.offsets = move(this.offsets, new Uint32Array(capacity));
    this.lengths = move(this.lengths, new Uint32Array(capacity));
    this.seeds = move(this.seeds, new Uint32Array(capacity));
    this.head = 0;
  }
}
