/**
 * A container of the state as commands have changed it. The container itself stays as it is, because JavaScript can put a deleted key
 * back in its place only by rebuilding the container. A *cell* is the change that has set a value. Each change of an overlay returns the
 * function that undoes it, at the same cost.
 */

import { absent, Change, entryOf, insertElements, isCollection } from "./change.ts";
import type { Contents } from "./value-codec.ts";

export type Undo = () => void;

/** The value of what an overlay's `get` returns. */
export function valueOf(entry: unknown): unknown {
  return entry instanceof Change ? entry.value : entry;
}

/** A map, a set or a plain object. Its keys are those of the container that are not hidden, followed by a tail of insertions. */
export class KeyedOverlay {
  private readonly base: object;
  /** Null hides a key. A command may change one property each of very many objects, so a single cell needs no table. */
  private cells: Map<unknown, Change | null> | Change | null = null;
  private isCleared = false;
  private addedCount = 0;
  private tail: unknown[] | null = null;
  /** The container's keys as far as any iteration has got, and the others. */
  private known: { readonly keys: unknown[]; readonly rest: Iterator<unknown, undefined> } | null = null;
  /** All keys before these positions are gone, so a command that keeps removing the first key does not scan them again. */
  private firstKnown = 0;
  private firstTail = 0;

  constructor(base: object) {
    this.base = base;
  }

  /** Of a map or a set. */
  get size(): number {
    return (this.base as Set<unknown>).size + this.addedCount;
  }

  get isChanged(): boolean {
    return this.cells !== null || this.isCleared;
  }

  /** The keys that were set or deleted. */
  changedKeys(): Iterable<unknown> {
    const { cells } = this;
    if (cells === null) return [];
    return cells instanceof Map ? cells.keys() : [cells.key];
  }

  /** A value of the container, a {@link Change}, or `absent`. */
  get(key: unknown): unknown {
    const cell = this.cellOf(key);
    if (cell !== undefined) return cell ?? absent;
    return this.isCleared ? absent : entryOf(this.base, key);
  }

  /** `before` is what `get` returns for the key. */
  set(key: unknown, cell: Change, before: unknown): Undo {
    // A map stores -0 as 0.
    const stored = key === 0 ? 0 : key;
    if (before === absent) cell.tailAt = (this.tail?.push(stored) ?? (this.tail = [stored]).length) - 1;
    else if (before instanceof Change) cell.tailAt = before.tailAt;
    return this.replace(key, cell, before === absent ? 1 : 0);
  }

  /** The key must exist. */
  delete(key: unknown): Undo {
    return this.replace(key, null, -1);
  }

  /** Empties a map or a set. `onCell` gets each cell that it has had. */
  clear(onCell: (cell: Change) => void): Undo {
    const { cells, isCleared, addedCount } = this;
    for (const cell of cells instanceof Map ? cells.values() : [cells]) if (cell !== null) onCell(cell);
    this.addedCount -= this.size;
    this.cells = null;
    this.isCleared = true;
    return () => {
      [this.cells, this.isCleared, this.addedCount] = [cells, isCleared, addedCount];
      this.firstKnown = this.firstTail = 0;
    };
  }

  /** Like the iterator of a map, it follows changes. It skips so many of the container's own keys. */
  *keys(skipped = 0): Generator<unknown, undefined, undefined> {
    const { base } = this;
    this.known ??= { keys: [], rest: isCollection(base) ? base.keys() : Object.keys(base).values() };
    const { keys, rest } = this.known;
    while (keys.length < skipped) keys.push(rest.next().value);
    for (let at = Math.max(skipped, this.firstKnown); !this.isCleared; at++) {
      if (at === keys.length) {
        const next = rest.next();
        if (next.done === true) break;
        keys.push(next.value);
      }
      const cell = this.cellOf(keys[at]);
      if (cell === undefined || cell?.tailAt === -1) yield keys[at];
      else if (at === this.firstKnown) this.firstKnown++;
    }
    for (let at = this.firstTail; at < (this.tail?.length ?? 0); at++) {
      const key = this.tail?.[at];
      if (this.cellOf(key)?.tailAt === at) yield key;
      else if (at === this.firstTail) this.firstTail++;
    }
  }

  /** All keys. A plain object lists those that are integers first. */
  listKeys(): unknown[] {
    const keys = [...this.keys()];
    if (isCollection(this.base) || this.tail === null) return keys;
    return Object.keys(Object.fromEntries(keys.map((key) => [key, 0])) as object);
  }

  contents(): Contents {
    const keys = this.listKeys();
    return this.base instanceof Set
      ? { keys: null, values: keys }
      : { keys, values: keys.map((key) => valueOf(this.get(key))) };
  }

  private cellOf(key: unknown): Change | null | undefined {
    const { cells } = this;
    if (cells === null) return undefined;
    if (cells instanceof Map) return cells.get(key);
    return cells.key === key || Object.is(cells.key, key) ? cells : undefined;
  }

  private table(): Map<unknown, Change | null> {
    const { cells } = this;
    if (cells instanceof Map) return cells;
    return (this.cells = new Map<unknown, Change | null>(cells === null ? [] : [[cells.key, cells]]));
  }

  private replace(key: unknown, cell: Change | null, added: number): Undo {
    const former = this.cellOf(key);
    if (this.cells === null && cell !== null) this.cells = cell;
    else this.table().set(key, cell);
    this.addedCount += added;
    return () => {
      if (former === undefined) this.table().delete(key);
      else this.table().set(key, former);
      this.addedCount -= added;
      this.firstKnown = this.firstTail = 0;
    };
  }
}

/** An array. Its start is the array's own, except for single cells. The rest is a copy, from the first element that has moved. */
export class ArrayOverlay {
  /** The array methods make holes and fill them again. None may be left when a command ends. */
  holes = 0;
  private readonly base: readonly unknown[];
  private keptLength: number;
  private readonly cells = new Map<number, unknown>();
  private rest: unknown[] = [];

  constructor(base: readonly unknown[]) {
    this.base = base;
    this.keptLength = base.length;
  }

  get length(): number {
    return this.keptLength + this.rest.length;
  }

  get firstHole(): number {
    return this.keptLength + this.rest.findIndex((_, at) => !(at in this.rest));
  }

  /** A value of the array, a {@link Change}, or `absent`. */
  get(index: number): unknown {
    if (index < this.keptLength) return this.cells.get(index) ?? this.base[index];
    const at = index - this.keptLength;
    return at in this.rest ? this.rest[at] : absent;
  }

  /** `before` is what `get` returns for the index. `absent` as the entry makes a hole. */
  set(index: number, entry: unknown, before: unknown): Undo {
    const { length, holes } = this;
    if (entry === absent) this.copyFrom(index);
    if (index >= length) this.holes += index - length;
    else this.holes += Number(entry === absent) - Number(before === absent);
    this.write(index, entry);
    return () => {
      if (index >= length) this.rest.length = length - this.keptLength;
      else this.write(index, before);
      this.holes = holes;
    };
  }

  /** Appends holes. */
  extend(newLength: number): Undo {
    const { length, holes } = this;
    this.rest.length = newLength - this.keptLength;
    this.holes += newLength - length;
    return () => {
      this.rest.length = length - this.keptLength;
      this.holes = holes;
    };
  }

  /** Removes elements that exist. `onEntry` gets each that is no hole. */
  remove(start: number, count: number, onEntry: (entry: unknown) => void): Undo {
    const { holes } = this;
    this.copyFrom(start);
    const at = start - this.keptLength;
    const removed =
      at === 0 && count === 1 && holes === 0 ? [this.rest.shift()] : this.rest.splice(at, count);
    this.holes -= count;
    removed.forEach((entry) => {
      this.holes++;
      onEntry(entry);
    });
    return () => {
      const end = start - this.keptLength;
      if (end < this.rest.length) this.rest = this.rest.slice(0, end).concat(removed, this.rest.slice(end));
      else {
        this.rest.length += count;
        removed.forEach((entry, offset) => this.write(start + offset, entry));
      }
      this.holes = holes;
    };
  }

  /** Inserts undefined elements. */
  insert(start: number, count: number): Undo {
    this.copyFrom(start);
    insertElements(this.rest, start - this.keptLength, count);
    return () => void this.rest.splice(start - this.keptLength, count);
  }

  contents(): Contents {
    const entries = this.base.slice(0, this.keptLength).concat(this.rest);
    for (const [index, entry] of this.cells) entries[index] = entry;
    return { keys: null, values: entries.map(valueOf) };
  }

  private write(index: number, entry: unknown): void {
    if (index < this.keptLength) this.cells.set(index, entry);
    else if (entry === absent) Reflect.deleteProperty(this.rest, index - this.keptLength);
    else this.rest[index - this.keptLength] = entry;
  }

  /** Changes only how the elements are kept, so it is never undone. */
  private copyFrom(start: number): void {
    if (start >= this.keptLength) return;
    const copy = this.base.slice(start, this.keptLength);
    const indexes = this.cells.size < copy.length ? this.cells.keys() : copy.map((_, at) => start + at);
    for (const index of indexes) {
      if (index < start || !this.cells.has(index)) continue;
      copy[index - start] = this.cells.get(index);
      this.cells.delete(index);
    }
    this.rest = this.rest.length === 0 ? copy : copy.concat(this.rest);
    this.keptLength = start;
  }
}
