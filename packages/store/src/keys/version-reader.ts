/**
 * Reads keys at any revision, and the changes since one. Works on the current state and on pinned copies alike. Every read throws
 * `corrupt` if it meets a damaged record.
 */

import { equalBytes, noBytes, successorOf } from "@quorate/foundation/bytes";
import {
  costOfBytes,
  finish,
  Pace,
  portionKeys,
  type Steps,
  unbroken,
  type ValueMemory,
  writtenKeys,
} from "../steps.ts";
import type { CountCache, KnownCount } from "./count-cache.ts";
import { IndexCursor } from "./index-cursor.ts";
import { type IndexEntry, isLive } from "./index-entry.ts";
import type { KeyIndex } from "./key-index.ts";
import { isEmptyRange, type KeyRange, rangeHolds } from "./key-range.ts";
import type { KeyValue } from "./key-value.ts";
import type { VersionLog } from "./version-log.ts";
import type { VersionRecord } from "./version-record.ts";
import type { Versions } from "./versions.ts";

/** Stands for the current revision: read what is newest. */
export const newest: number = Number.MAX_SAFE_INTEGER;

/** What it costs to count a key by its entry in the index, in keys that are read. */
const countedKeyCost = 0.25;

/** A live key and its entry in the index. */
export type LiveSlot = { readonly key: Uint8Array; readonly entry: IndexEntry };

/** Consecutive live keys, as many as are written in one portion. */
export type SlotRun = {
  readonly slots: readonly LiveSlot[];
  /** What they cost, in keys. */
  readonly cost: number;
  /** Where to continue; null if there are no more. */
  readonly next: Uint8Array | null;
};

export class VersionReader {
  readonly log: VersionLog;
  readonly index: KeyIndex;
  private readonly counts: CountCache;
  /** The last result of `log.after`. Later versions have later revisions, so it stays valid. */
  private boundary = { revision: -1, sequence: 0 };

  constructor({ log, index }: Versions, counts: CountCache) {
    this.counts = counts;
    this.log = log;
    this.index = index;
  }

  /** The newest version of a live key. */
  current(key: Uint8Array): KeyValue | null {
    return this.at(key, newest);
  }

  /** The version of a key at a revision. Without `withValue`, its value is left empty. */
  at(key: Uint8Array, revision: number, withValue = true): KeyValue | null {
    const entry = this.index.get(key);
    if (entry === null) return null;
    if (!withValue && entry.modRevision <= revision) return withoutValue(new Uint8Array(key), entry);
    const record = this.liveRecord(entry, revision);
    if (!withValue) return withoutValue(new Uint8Array(key), record);
    return record === null ? null : this.log.keyValue(record, record.key());
  }

  /** The version with a sequence number. */
  version(sequence: number, key: Uint8Array): KeyValue {
    return this.log.keyValue(this.log.read(sequence), key);
  }

  /** {@link slots} of one key, which needs no cursor. */
  slot(key: Uint8Array): SlotRun {
    const entry = this.index.get(key);
    if (!isLive(entry)) return { slots: [], cost: 0, next: null };
    const cost = 1 + costOfBytes(key.length + entry.valueBytes);
    return { slots: [{ key: new Uint8Array(key), entry }], cost, next: null };
  }

  /** The first live keys of a range, for a caller that is about to delete them. */
  slots(range: KeyRange): SlotRun {
    const slots: LiveSlot[] = [];
    const cursor = new IndexCursor(this.index, range, false, false);
    let cost = 0;
    while (cursor.next()) {
      const { key, entry } = cursor;
      slots.push({ key, entry });
      cost += 1 + costOfBytes(key.length + entry.valueBytes);
      if (cost >= writtenKeys) return { slots, cost, next: successorOf(key) };
    }
    return { slots, cost, next: null };
  }

  /**
   * The sequence number of a key's last version up to a revision, or 0. That may be a tombstone, and compaction may have removed
   * it in that case.
   */
  sequenceAt(entry: IndexEntry, revision: number): number {
    if (entry.modRevision <= revision) return entry.sequence;
    if (this.boundary.revision !== revision) this.boundary = { revision, sequence: this.log.after(revision) };
    return this.log.lastBefore(entry.sequence, this.boundary.sequence);
  }

  /** The sequence number of the put of a key at exactly this revision; 0 if there is none, or it is no longer visible. */
  sequenceOf(key: Uint8Array, modRevision: number, compactRevision: number): number {
    const entry = this.index.get(key);
    const record = entry === null ? null : this.liveRecord(entry, Math.max(modRevision, compactRevision));
    return record?.modRevision === modRevision ? record.sequence : 0;
  }

  /** The version that an entry's key had at a revision, valid until the next read; null if the key did not exist. */
  liveRecord(entry: IndexEntry, revision: number): VersionRecord | null {
    if (entry.modRevision <= revision) return isLive(entry) ? this.log.read(entry.sequence) : null;
    const record = this.log.find(this.sequenceAt(entry, revision));
    return isLive(record) ? record : null;
  }

  /** Walks the live keys of a range at a revision. The state must not change meanwhile, unless it is pinned. */
  walk(range: KeyRange, revision: number, reverse = false, withValues = true): VersionWalk {
    return new VersionWalk(this, range, revision, reverse, withValues);
  }

  /**
   * Shows the live keys of a range at a revision to `take`, until that returns false. Between two portions the state may
   * change only behind what was shown, unless it is pinned. Without `withValues`, values may be left empty.
   */
  *visit(
    range: KeyRange,
    revision: number,
    reverse: boolean,
    pace: Pace,
    take: (kv: KeyValue) => boolean,
    withValues = true,
    memory?: ValueMemory,
  ): Steps<void> {
    const costMax = Math.min(portionKeys, pace.portion);
    for (let rest = range, isOver = false; !isOver;) {
      let cost = 0;
      const walk = new VersionWalk(this, rest, revision, reverse, withValues, memory);
      while (cost < costMax && !isOver) {
        const spent = walk.step();
        cost += spent;
        isOver = spent === 0 || (walk.kv !== null && !take(walk.kv));
      }
      if (!isOver) rest = restBehind(rest, walk.key, reverse);
      // The last part counts, too: a transaction may have thousands of short ranges.
      if (pace.spend(cost)) yield;
    }
  }

  /** The number of live keys in a range at a revision. */
  count(range: KeyRange, revision: number): number {
    if (revision === newest) return IndexCursor.count(this.index, range);
    return finish(this.countInSteps(range, revision, unbroken));
  }

  /**
   * The number of live keys in a range at a revision. For an older revision up to three methods run, and the first to finish
   * wins: subtracting from the count for a list's previous page, adjusting the current count by the keys created and deleted
   * since, and scanning the range as it was.
   */
  *countInSteps(range: KeyRange, revision: number, pace: Pace): Steps<number> {
    if (revision === newest || isEmptyRange(range)) return this.count(range, newest);
    const portion = new Pace(portionKeys);
    const known = this.counts.around(range, revision);
    const ways = [this.countBack(range, revision, portion), this.countThen(range, revision, portion)];
    if (known !== null) ways.unshift(this.countRest(known, range, portion));
    for (;;) {
      for (const way of ways) {
        const step = way.next();
        if (step.done === true) {
          this.counts.add(range, revision, step.value, known);
          return step.value;
        }
        if (pace.spend(portionKeys)) yield;
      }
    }
  }

  private *countRest(known: KnownCount, { low, high }: KeyRange, pace: Pace): Steps<number> {
    const isDescending = high !== null && equalBytes(known.low, low);
    const passed = isDescending ? { low: high, high: known.high } : { low: known.low, high: low };
    return known.count - (yield* this.countThen(passed, known.revision, pace));
  }

  private *countThen(range: KeyRange, revision: number, pace: Pace): Steps<number> {
    const { log } = this;
    let count = 0;
    for (let cursor = new IndexCursor(this.index, range, false, true); cursor.nextEntry();) {
      const { entry } = cursor;
      const costBefore = log.searchCost;
      const isKnown = entry.modRevision <= revision || (isLive(entry) && entry.createRevision <= revision);
      if (isLive(isKnown ? entry : this.liveRecord(entry, revision))) count++;
      if (
        !pace.spend(
          (isKnown ? countedKeyCost : 1) + log.searchCost - costBefore + costOfBytes(cursor.keyBytes),
        )
      )
        continue;
      const rest = restBehind(range, cursor.readKey(), false);
      yield;
      cursor = new IndexCursor(this.index, rest, false, true);
    }
    return count;
  }

  private *countBack(range: KeyRange, revision: number, pace: Pace): Steps<number> {
    const { log } = this;
    let count = this.count(range, newest);
    for (let sequence = log.after(revision); ;) {
      const record = log.seek(sequence);
      if (record === null) return count;
      sequence = record.sequence + 1;
      const key = record.key();
      if (rangeHolds(range, key)) count += (record.previousRevision === 0 ? 0 : 1) - (isLive(record) ? 1 : 0);
      if (pace.spend(1 + costOfBytes(key.length))) yield;
    }
  }
}

/** The part of a range that remains after a scan has passed a key. */
function restBehind({ low, high }: KeyRange, key: Uint8Array, reverse: boolean): KeyRange {
  return reverse ? { low, high: key } : { low: successorOf(key), high };
}

/** Walks the keys of a range as they were at a revision. */
export class VersionWalk {
  /** The key that the last step reached, and its version; null if the key did not exist at the revision. */
  key: Uint8Array = noBytes;
  kv: KeyValue | null = null;
  private readonly reader: VersionReader;
  private readonly cursor: IndexCursor;
  private readonly revision: number;
  private readonly withValues: boolean;
  private readonly memory: ValueMemory | undefined;

  constructor(
    reader: VersionReader,
    range: KeyRange,
    revision: number,
    reverse: boolean,
    withValues: boolean,
    memory?: ValueMemory,
  ) {
    this.memory = memory;
    this.reader = reader;
    this.cursor = new IndexCursor(reader.index, range, reverse, revision !== newest);
    this.revision = revision;
    this.withValues = withValues;
  }

  /** Goes to the next key of the index. Returns what that cost, in keys, or 0 at the end. */
  step(): number {
    const { cursor, reader, revision, withValues } = this;
    if (!cursor.next()) return 0;
    const { key, entry } = cursor;
    const costBefore = reader.log.searchCost;
    this.key = key;
    if (!withValues && entry.modRevision <= revision) this.kv = withoutValue(key, entry);
    else {
      const record = reader.liveRecord(entry, revision);
      this.kv =
        record !== null && withValues
          ? reader.log.keyValue(record, key, this.memory)
          : withoutValue(key, record);
    }
    return 1 + reader.log.searchCost - costBefore + costOfBytes(key.length + (this.kv?.value.length ?? 0));
  }
}

/** The version of a live key with an empty value; null for any other. */
export function withoutValue(key: Uint8Array, entry: IndexEntry | null): KeyValue | null {
  if (!isLive(entry)) return null;
  const { createRevision, modRevision, version, lease } = entry;
  return { key, value: noBytes, createRevision, modRevision, version, lease };
}
