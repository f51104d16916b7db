/**
 * The two tables of an LMDB file, presented as one ordered map that supports keys longer than LMDB's limit.
 *
 * A key is split into segments of {@link segmentBytes}. Its first segment, followed by a zero byte, names a *space* in
 * the first table; the rest of the key is stored in that space, in the second table, and split again if necessary. The
 * name sorts directly after the segment itself as a key, and before everything else, so a scan that descends into each
 * space at its name visits all keys in order. Keys in the first table are at most one segment long and names are one
 * byte longer, so the two cannot collide.
 */

import {
  compareBytes,
  joinBytes,
  noBytes,
  readU32be,
  startsWith,
  writeU32be,
} from "@quorate/foundation/bytes";
import type { Database, RangeIterable, Transaction } from "lmdb";
import { invariant, StoreError } from "../store-error.ts";
import type { BackendView, Cursor } from "./backend.ts";
import { damagedState } from "./checked-records.ts";

/** Longest key that is kept whole. LMDB's own bound is 1978 bytes; a space's number and the zero take five. */
export const segmentBytes = 1900;

export type Table = Database<Uint8Array, Uint8Array>;

/** The tables of a file; `walked` is `state` once more, for walks between two bounds. */
export type Tables = {
  readonly state: Table;
  readonly walked: Table;
  readonly long: Table;
  /** It stays set when they are deleted, because a pinned view may still have them. */
  mayHaveLongKeys: boolean;
};

/** Whether an entry's key (in its space) is the name of a space. */
function isSpaceName(local: Uint8Array): boolean {
  return local.length === segmentBytes + 1;
}

/** Key in the second table of something in a space. */
function spaceKey(space: number, local: Uint8Array): Uint8Array {
  const key = new Uint8Array(4 + local.length);
  writeU32be(key, 0, space);
  key.set(local, 4);
  return key;
}

/** The name under which the rest of a long key is found. */
function spaceName(key: Uint8Array): Uint8Array {
  const name = new Uint8Array(segmentBytes + 1);
  name.set(key.subarray(0, segmentBytes));
  return name;
}

/** Number of the space that a name's value gives. */
function spaceNumber(value: Uint8Array): number {
  if (value.length !== 4) throw new StoreError("corrupt", "a space of long keys has no number");
  return readU32be(value, 0);
}

/** The lower bound for a scan within a space. It includes the name of the nested space that contains a long bound. */
function localLow(low: Uint8Array): Uint8Array {
  return low.length > segmentBytes ? spaceName(low) : low;
}

/** Upper bound for a walk within a space. */
function localHigh(high: Uint8Array | null): Uint8Array | null {
  if (high === null || high.length <= segmentBytes) return high;
  const behind = spaceName(high);
  behind[segmentBytes] = 1;
  return behind;
}

/** What is left of a bound inside the space named by `prefix` (all segments so far): null when it does not reach there. */
function boundWithin(bound: Uint8Array | null, prefix: Uint8Array): Uint8Array | null {
  if (bound === null || bound.length <= prefix.length || !startsWith(bound, prefix)) return null;
  return bound.subarray(prefix.length);
}

/** How one commit reaches the tables: plain puts and removals, gathered by {@link LongKeyWriter}. */
type RawWrite = { readonly table: Table; readonly key: Uint8Array; readonly value: Uint8Array | null };

/** Turns changes of long keys into writes of the two tables. One per commit. */
export class LongKeyWriter {
  private readonly first: Table;
  private readonly second: Table;
  private readonly nextSpace: () => number;
  /** Writes so far by space (0: the first table) and key; other keys are in the tables. */
  private readonly writes = new Map<number, Map<string, RawWrite>>();
  /** Where something was removed: the space, and where its name is. */
  private readonly shrunk = new Map<number, { readonly parent: number; readonly name: Uint8Array }>();
  /** Spaces that this commit made. */
  created = 0;

  constructor(first: Table, second: Table, nextSpace: () => number) {
    this.first = first;
    this.second = second;
    this.nextSpace = nextSpace;
  }

  set(key: Uint8Array, value: Uint8Array | null): void {
    let space = 0;
    let rest = key;
    while (rest.length > segmentBytes) {
      const name = spaceName(rest);
      const found = this.get(space, name);
      if (found === undefined && value === null) return;
      const inner = found === undefined ? this.create(space, name) : spaceNumber(found);
      if (value === null) {
        this.shrunk.delete(inner);
        this.shrunk.set(inner, { parent: space, name });
      }
      space = inner;
      rest = rest.subarray(segmentBytes);
    }
    this.put(space, rest, value);
  }

  /** All writes of the commit. Spaces that became empty are removed with their names, the innermost first. */
  *finish(): Iterable<RawWrite> {
    for (const [space, { parent, name }] of [...this.shrunk].toReversed()) {
      if (!this.isEmpty(space)) continue;
      this.put(parent, name, null);
      this.put(space, noBytes, null);
    }
    for (const writes of this.writes.values()) yield* writes.values();
  }

  private create(parent: number, name: Uint8Array): number {
    const space = this.nextSpace();
    const number = new Uint8Array(4);
    writeU32be(number, 0, space);
    this.put(parent, name, number);
    this.put(space, noBytes, noBytes);
    this.created++;
    return space;
  }

  /** Whether nothing but the marker is left in a space. */
  private isEmpty(space: number): boolean {
    const written = this.writes.get(space);
    for (const { key, value } of written?.values() ?? []) if (key.length > 4 && value !== null) return false;
    const prefix = spaceKey(space, noBytes);
    for (const key of this.second.getKeys({ start: prefix })) {
      if (!startsWith(key, prefix)) break;
      if (key.length > 4 && written?.get(nameOf(key))?.value !== null) return false;
    }
    return true;
  }

  private get(space: number, local: Uint8Array): Uint8Array | undefined {
    const key = space === 0 ? local : spaceKey(space, local);
    const written = this.writes.get(space)?.get(nameOf(key));
    if (written !== undefined) return written.value ?? undefined;
    return (space === 0 ? this.first : this.second).get(key);
  }

  private put(space: number, local: Uint8Array, value: Uint8Array | null): void {
    const key = space === 0 ? local : spaceKey(space, local);
    const writes = this.writes.get(space) ?? new Map<string, RawWrite>();
    this.writes.set(space, writes);
    writes.set(nameOf(key), { table: space === 0 ? this.first : this.second, key, value });
  }
}

/** A key of at most two thousand bytes as a string, byte by byte. */
function nameOf(key: Uint8Array): string {
  return String.fromCharCode(...key);
}

/** Reads the value of a long key. */
function readLong(
  read: (second: boolean, key: Uint8Array) => Uint8Array | undefined,
  key: Uint8Array,
): Uint8Array | undefined {
  let name = spaceName(key);
  let rest = key.subarray(segmentBytes);
  for (let second = false; ; second = true) {
    const found = read(second, name);
    if (found === undefined) return undefined;
    const space = spaceNumber(found);
    if (rest.length <= segmentBytes) return read(true, spaceKey(space, rest));
    name = spaceKey(space, spaceName(rest));
    rest = rest.subarray(segmentBytes);
  }
}

/** Whether a bound excludes everything. */
function isVoid(low: Uint8Array, high: Uint8Array | null): boolean {
  return high !== null && compareBytes(low, high) >= 0;
}

/** Joins the segments of a name to the path so far. */
function deeper(path: Uint8Array, local: Uint8Array): Uint8Array {
  return joinBytes(path, local.subarray(0, segmentBytes));
}

/** MDB_PAGE_NOTFOUND and MDB_CORRUPTED become `corrupt`; other errors stay as they are. */
function asDamage(error: unknown): unknown {
  const isDamage =
    error instanceof Error && "code" in error && (error.code === -30797 || error.code === -30796);
  return isDamage ? damagedState(`a page of the database is invalid (${error.message})`) : error;
}

/** Reads the tables, as they are or as a read transaction pinned them. */
export class TableView implements BackendView {
  private readonly tables: Tables;
  private readonly options: { transaction: Transaction } | undefined;

  constructor(tables: Tables, transaction: Transaction | null) {
    this.tables = tables;
    this.options = transaction === null ? undefined : { transaction };
  }

  get(key: Uint8Array): Uint8Array | undefined {
    try {
      if (key.length <= segmentBytes) return this.tables.state.get(key, this.options);
      return readLong(
        (second, part) => (second ? this.tables.long : this.tables.state).get(part, this.options),
        key,
      );
    } catch (error) {
      throw asDamage(error);
    }
  }

  peek(key: Uint8Array): Uint8Array | undefined {
    if (key.length > segmentBytes) return this.get(key);
    // lmdb's types leave out the options, and it overrides the `length` of the buffer that it reuses.
    const table: { getBinaryFast(key: Uint8Array, options?: object): Uint8Array | undefined } =
      this.tables.state;
    try {
      const shared = table.getBinaryFast(key, this.options);
      return shared && new Uint8Array(shared.buffer, shared.byteOffset, shared.length);
    } catch (error) {
      throw asDamage(error);
    }
  }

  cursor(low: Uint8Array, high: Uint8Array | null, reverse: boolean): Cursor {
    return new LmdbCursor(this.tables, this.options, low, high, reverse);
  }

  count(low: Uint8Array, high: Uint8Array | null): number {
    if (isVoid(low, high)) return 0;
    if (
      !this.tables.mayHaveLongKeys &&
      low.length <= segmentBytes &&
      (high === null || high.length <= segmentBytes)
    ) {
      return this.tables.state.getKeysCount({ ...bounds(low, high, false), ...this.options });
    }
    const cursor = this.cursor(low, high, false);
    let count = 0;
    while (cursor.next()) count++;
    return count;
  }
}

type Entry = { key: Uint8Array; value: Uint8Array };

/** A walk within one space. */
type Level = { readonly iterator: Iterator<Entry>; readonly path: Uint8Array; readonly keyOffset: number };

/** Walks the first table, and each space of long keys at the position of its name. */
class LmdbCursor implements Cursor {
  key: Uint8Array = noBytes;
  value: Uint8Array = noBytes;
  private readonly tables: Tables;
  private readonly options: { transaction: Transaction } | undefined;
  private readonly low: Uint8Array;
  private readonly high: Uint8Array | null;
  private readonly reverse: boolean;
  private readonly levels: Level[] = [];

  constructor(
    tables: Tables,
    options: { transaction: Transaction } | undefined,
    low: Uint8Array,
    high: Uint8Array | null,
    reverse: boolean,
  ) {
    this.tables = tables;
    this.options = options;
    this.low = low;
    this.high = high;
    this.reverse = reverse;
    if (!isVoid(low, high)) {
      const range = bounds(localLow(low), localHigh(high), reverse);
      this.levels.push({
        iterator: iterate(tables.walked.getRange({ ...range, ...options })),
        path: noBytes,
        keyOffset: 0,
      });
    }
  }

  next(): boolean {
    try {
      return this.advance();
    } catch (error) {
      throw asDamage(error);
    }
  }

  private advance(): boolean {
    for (;;) {
      const level = this.levels.at(-1);
      if (level === undefined) return false;
      const step = level.iterator.next();
      if (step.done === true) {
        this.levels.pop();
        continue;
      }
      const { key, value } = step.value;
      if (key.length === segmentBytes + 1 + level.keyOffset) {
        this.enter(level, level.keyOffset === 0 ? key : key.subarray(level.keyOffset), value);
        continue;
      }
      if (level.keyOffset > 0 && key.length === level.keyOffset) continue;
      this.key = level.keyOffset === 0 ? key : joinBytes(level.path, key.subarray(level.keyOffset));
      this.value = value;
      return true;
    }
  }

  skipDeleted(): null {
    return null;
  }

  close(): void {
    for (const { iterator } of this.levels) iterator.return?.();
    this.levels.length = 0;
  }

  /** Goes into the space that an entry names. */
  private enter(level: Level, local: Uint8Array, value: Uint8Array): void {
    invariant(isSpaceName(local), "not the name of a space");
    const space = spaceNumber(value);
    const path = deeper(level.path, local);
    const low = spaceKey(space, localLow(boundWithin(this.low, path) ?? noBytes));
    const within = boundWithin(this.high, path);
    const high =
      within === null ? spaceKey(space + 1, noBytes) : spaceKey(space, localHigh(within) ?? noBytes);
    if (isVoid(low, high)) return;
    const range = bounds(low, high, this.reverse);
    this.levels.push({
      iterator: iterate(this.tables.long.getRange({ ...range, ...this.options })),
      path,
      keyOffset: 4,
    });
  }
}

function iterate(range: RangeIterable<Entry>): Iterator<Entry> {
  return range[Symbol.iterator]();
}

type Bounds = {
  start?: Uint8Array;
  end?: Uint8Array;
  reverse?: boolean;
  exclusiveStart?: boolean;
  inclusiveEnd?: boolean;
};

/** `[low, high)` in lmdb's terms: a reverse range starts at its upper end. */
function bounds(low: Uint8Array, high: Uint8Array | null, reverse: boolean): Bounds {
  const start = low.length === 0 ? Uint8Array.of(0) : low;
  if (!reverse) return high === null ? { start } : { start, end: high };
  const down: Bounds = { reverse: true, end: start, inclusiveEnd: true };
  return high === null ? down : { ...down, start: high, exclusiveStart: true };
}
