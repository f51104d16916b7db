/**
 * The index delta: index entries that have not been merged into their blocks yet. There is one for each recent version, addressed
 * by its sequence number and kept in typed arrays. The entries of one block form a list, the newest first.
 *
 * Following a list costs a cache miss per entry, so a lookup first consults a table of the newest sequence number for each hash.
 * Entries are only appended, and the table's numbers only rise, so a copy of the delta shares its memory.
 */

import { compareParts } from "../blocks/block.ts";
import {
  compareKey,
  entryBytesMax,
  type IndexEntry,
  keyEnd,
  keyStart,
  readEntry,
  readKey,
  writeEntry,
} from "./index-entry.ts";
import type { KeyRange } from "./key-range.ts";

const segmentEntries = 1024;

/** The words of an entry: the distance to the next one of its list (0: none), its key's hash, and its position in `bytes`. */
const Word = { distance: 0, hash: 1, start: 2, end: 3 } as const;
const entryWords = 4;

/** `Word.end` is negated once an entry has been merged, and 0 if it was merged before the state was opened. */
type Segment = { readonly words: Int32Array; bytes: Uint8Array; used: number };

/** An encoded entry, and the position of its key. */
export type DeltaEntry = {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
  readonly keyStart: number;
  readonly keyEnd: number;
};

export class IndexDelta {
  /** All earlier versions have been merged. */
  oldest: number;
  /** The size of the entries from `oldest` on. */
  bytes = 0;
  private segments: Segment[] = [];
  /** The sequence number at which the first segment starts. */
  private base: number;
  /** The low 32 bits of the newest sequence number, by hash. */
  private newest = new Int32Array(256);

  constructor(oldest: number) {
    this.oldest = oldest;
    this.base = oldest;
  }

  clone(): IndexDelta {
    const copy = new IndexDelta(this.oldest);
    copy.bytes = this.bytes;
    copy.segments = this.segments.slice();
    copy.base = this.base;
    copy.newest = this.newest;
    return copy;
  }

  /** Sizes an empty delta's table for so many entries. */
  reserve(entries: number): void {
    let length = this.newest.length;
    while (entries > length / 4 + 1) length *= 2;
    this.newest = new Int32Array(length).fill(this.oldest - 1);
  }

  /** Adds the entry of a new version in front of the list that starts at `head`. */
  add(key: Uint8Array, hash: number, entry: IndexEntry, head: number): void {
    const { sequence } = entry;
    while (sequence - this.base >= this.segments.length * segmentEntries) {
      const bytes = new Uint8Array(Math.min(256 * 1024, 1024 + (this.segments.at(-1)?.used ?? 0)));
      this.segments.push({ words: new Int32Array(segmentEntries * entryWords), bytes, used: 0 });
    }
    const segment = this.segmentOf(sequence);
    const { words, used } = segment;
    if (used + entryBytesMax(key) > segment.bytes.length) {
      const grown = new Uint8Array(2 * used + entryBytesMax(key));
      grown.set(segment.bytes.subarray(0, used));
      segment.bytes = grown;
    }
    segment.used = writeEntry(segment.bytes, used, key, entry);
    const at = this.wordOf(sequence);
    words[at + Word.distance] = head === 0 ? 0 : sequence - head;
    words[at + Word.hash] = hash;
    words[at + Word.start] = used;
    words[at + Word.end] = segment.used;
    this.bytes += segment.used - used;
    this.newest[hash & (this.newest.length - 1)] = sequence;
    if (sequence - this.oldest > this.newest.length / 4 + 1) this.growTable(sequence);
  }

  /** The newest entry of a key in a list, which has no entries before `first`. */
  find(head: number, first: number, key: Uint8Array, hash: number): IndexEntry | null {
    const from = Math.max(first, this.oldest);
    const distance = ((this.newest[hash & (this.newest.length - 1)] as number) - from) | 0;
    if (distance < 0) return null;
    let entry = from + distance <= head ? this.entryOf(from + distance, hash, key) : null;
    for (let sequence = head; entry === null && sequence !== 0; sequence = this.after(sequence))
      entry = this.entryOf(sequence, hash, key);
    return entry;
  }

  /** The newest entry of each key in a list, in key order. Without a range the caller merges them, and they are marked as merged. */
  sorted(head: number, range: KeyRange | null): DeltaEntry[] {
    const entries: DeltaEntry[] = [];
    // The length of the prefix that all keys so far have in common.
    let shared = 2 ** 29;
    const prefixBytes = range === null ? 0 : prefixBytesOf(range);
    for (let sequence = head; sequence !== 0; sequence = this.after(sequence)) {
      const { words, bytes } = this.segmentOf(sequence);
      const at = this.wordOf(sequence);
      const start = words[at + Word.start] as number;
      const end = Math.abs(words[at + Word.end] as number);
      if (range === null) words[at + Word.end] = -end;
      const isWanted =
        range === null ||
        (mayHavePrefix(bytes, start, range.low, prefixBytes) &&
          compareKey(bytes, start, range.low) >= 0 &&
          (range.high === null || compareKey(bytes, start, range.high) < 0));
      if (!isWanted) continue;
      const entry = { bytes, start, end, keyStart: keyStart(bytes, start), keyEnd: keyEnd(bytes, start) };
      shared = sharedPrefix(entries[0] ?? entry, entry, shared);
      insert(entries, entry, shared);
    }
    return entries.toReversed();
  }

  /** The key of the oldest entry if that is still waiting for its merge, otherwise null. */
  oldestKey(): Uint8Array | null {
    const segment = this.segments[0];
    const at = this.wordOf(this.oldest);
    if (segment === undefined || (segment.words[at + Word.end] as number) <= 0) return null;
    return readKey(segment.bytes, segment.words[at + Word.start] as number);
  }

  /** Forgets the oldest entry, which has been merged. */
  dropOldest(): void {
    const words = this.segments[0]?.words;
    const at = this.wordOf(this.oldest);
    this.bytes -= Math.abs(words?.[at + Word.end] ?? 0) - (words?.[at + Word.start] ?? 0);
    if (++this.oldest - this.base < segmentEntries) return;
    this.segments.shift();
    this.base = this.oldest;
  }

  /** The next entry of a list; 0 at its end. */
  private after(sequence: number): number {
    const distance = this.segmentOf(sequence).words[this.wordOf(sequence) + Word.distance] as number;
    return distance === 0 ? 0 : sequence - distance;
  }

  /** Null if the entry has another key. */
  private entryOf(sequence: number, hash: number, key: Uint8Array): IndexEntry | null {
    const { words, bytes } = this.segmentOf(sequence);
    const at = this.wordOf(sequence);
    if (words[at + Word.hash] !== hash || words[at + Word.end] === 0) return null;
    const start = words[at + Word.start] as number;
    return compareKey(bytes, start, key) === 0 ? readEntry(bytes, start) : null;
  }

  private growTable(last: number): void {
    const newest = new Int32Array(this.newest.length * 2).fill(this.oldest - 1);
    for (let sequence = this.oldest; sequence <= last; sequence++) {
      const hash = this.segmentOf(sequence).words[this.wordOf(sequence) + Word.hash] as number;
      newest[hash & (newest.length - 1)] = sequence;
    }
    this.newest = newest;
  }

  private segmentOf(sequence: number): Segment {
    return this.segments[((sequence - this.base) / segmentEntries) | 0] as Segment;
  }

  private wordOf(sequence: number): number {
    return ((sequence - this.base) & (segmentEntries - 1)) * entryWords;
  }
}

/** All keys of a range begin with this many bytes of its lower end. */
function prefixBytesOf({ low, high }: KeyRange): number {
  let length = 0;
  while (length < low.length && low[length] === high?.[length]) length++;
  return length;
}

/** Compares only the end of the prefix, which is where neighbouring keys differ. */
function mayHavePrefix(bytes: Uint8Array, start: number, prefix: Uint8Array, length: number): boolean {
  const from = keyStart(bytes, start);
  for (let at = length - 1; at >= 0 && at >= length - 8; at--)
    if (bytes[from + at] !== prefix[at]) return false;
  return true;
}

/** The length of the common prefix of two keys, up to `lengthMax`. */
function sharedPrefix(one: DeltaEntry, other: DeltaEntry, lengthMax: number): number {
  const end = Math.min(lengthMax, one.keyEnd - one.keyStart, other.keyEnd - other.keyStart);
  let length = 0;
  while (length < end && one.bytes[one.keyStart + length] === other.bytes[other.keyStart + length]) length++;
  return length;
}

/**
 * Inserts into entries in descending key order, unless they have the key. Keys that were written in order arrive in that order. All
 * keys are equal in their first `shared` bytes.
 */
function insert(entries: DeltaEntry[], entry: DeltaEntry, shared: number): void {
  let low = 0;
  let high = entries.length;
  for (let middle = high - 1; low < high; middle = (low + high) >>> 1) {
    const other = entries[middle] as DeltaEntry;
    const order = compareParts(
      other.bytes,
      other.keyStart + shared,
      other.keyEnd,
      entry.bytes,
      entry.keyStart + shared,
      entry.keyEnd,
    );
    if (order === 0) return;
    if (order > 0) low = middle + 1;
    else high = middle;
  }
  for (let to = entries.push(entry) - 1; to > low; to--) entries[to] = entries[to - 1] as DeltaEntry;
  entries[low] = entry;
}

/** FNV-1a, with its high bits folded into the low ones. */
export function hashOf(key: Uint8Array): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ (key[at] as number), 0x01000193);
  return hash ^ (hash >>> 15);
}
