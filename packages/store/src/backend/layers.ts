/**
 * Changes that are not in the backend yet, as layers above it. The newest layer that contains a key wins.
 */

import { compareBytes, noBytes } from "@quorate/foundation/bytes";
import { portionKeys } from "../steps.ts";
import type { BackendView, Cursor } from "./backend.ts";
import type { ByteArena } from "./byte-arena.ts";
import { type SplitCursor, SplitTree } from "./split-tree.ts";

/** Bits of the filter: at 15,000 entries about 3 % of the look-ups for other keys go to the tree in vain. */
const filterBits = 1 << 19;
/** Entries from which there is a filter: beyond the first leaf of the tree. */
const filteredFrom = 64;

/** In the place of a value's number. */
const deleted = -1;

type Filter = Uint32Array;
type Walk = { readonly arena: ByteArena; readonly cursor: SplitCursor<number> };

/**
 * Changes in key order; null is a deletion. A bitmap filter shows at once that a key is *absent*. Most lookups are for
 * keys that were not written recently, and a tree search for each would cost more than the rest of a put. A small layer
 * is quick to search, so the bitmap, which is large and must be zeroed, is created only once it pays off.
 */
export class Layer {
  readonly arena: ByteArena;
  /** Values by their numbers in the arena. */
  private readonly tree: SplitTree<number>;
  private filter: Filter | null;
  private isCloned = false;

  constructor(arena: ByteArena, tree = new SplitTree<number>(arena), filter: Filter | null = null) {
    this.arena = arena;
    this.tree = tree;
    this.filter = filter;
  }

  get size(): number {
    return this.tree.size;
  }

  /** With `isLent`, the value is a view; see {@link ByteArena.viewOf}. */
  get(key: Uint8Array, isLent = false): Uint8Array | null | undefined {
    if (this.tree.size === 0 || (this.filter !== null && !hasBit(this.filter, key))) return undefined;
    const place = this.tree.get(key);
    if (place === undefined) return undefined;
    if (place === deleted) return null;
    return isLent ? this.arena.viewOf(place) : this.arena.bytesOf(place);
  }

  /** Sets a value; returns the length of the one it replaced (0 of a deletion), or undefined. */
  set(key: Uint8Array, value: Uint8Array | null): number | undefined {
    if (this.filter !== null) setBit(this.filter, key);
    else if (this.tree.size >= filteredFrom) this.filter = this.makeFilter(key);
    const before = this.tree.set(key, value === null ? deleted : this.arena.borrow(value));
    if (before === undefined) return undefined;
    return before === deleted ? 0 : this.arena.lengthOf(before);
  }

  walk(low: Uint8Array, high: Uint8Array | null, reverse: boolean): Walk {
    return { arena: this.arena, cursor: this.tree.cursor(low, high, reverse) };
  }

  /** A copy that stays as it is. Arena and filter are shared: what comes later only makes the filter less sharp. */
  clone(): Layer {
    this.isCloned = true;
    return new Layer(this.arena, this.tree.clone(), this.filter);
  }

  /** Releases the layer: its memory is reused, unless a copy may still need it. */
  end(): void {
    if (!this.isCloned) this.arena.end();
  }

  /** Builds a filter of all keys in the layer, plus `key`. */
  private makeFilter(key: Uint8Array): Filter {
    const filter = this.arena.words(filterBits / 32);
    setBit(filter, key);
    const cursor = this.tree.cursor(noBytes, null);
    while (cursor.next()) setBit(filter, cursor.key);
    return filter;
  }
}

function hasBit(filter: Filter, key: Uint8Array): boolean {
  const bit = filterBit(key);
  return ((filter[bit >>> 5] as number) & (1 << (bit & 31))) !== 0;
}

function setBit(filter: Filter, key: Uint8Array): void {
  const bit = filterBit(key);
  filter[bit >>> 5] = (filter[bit >>> 5] as number) | (1 << (bit & 31));
}

/** A hash (FNV-1a) of a key, folded to a bit of the filter. */
function filterBit(key: Uint8Array): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ (key[at] as number), 0x01000193);
  return (hash ^ (hash >>> 15)) & (filterBits - 1);
}

/** Walks what layers change, the newest first, as if they were one. Deletions are null. */
export class LayersCursor {
  key: Uint8Array = noBytes;
  /** Whether values are views; see {@link ByteArena.viewOf}. */
  isLending = false;
  private arena: ByteArena | null = null;
  private place = deleted;
  /** Each walk is positioned at its next entry. */
  private readonly walks: Walk[] = [];
  private readonly sign: 1 | -1;

  constructor(layers: readonly Layer[], low = noBytes, high: Uint8Array | null = null, reverse = false) {
    this.sign = reverse ? -1 : 1;
    for (const layer of layers) {
      if (layer.size === 0) continue;
      const walk = layer.walk(low, high, reverse);
      if (walk.cursor.next()) this.walks.push(walk);
    }
  }

  get isDeletion(): boolean {
    return this.place === deleted;
  }

  /** A new copy on every access. */
  get value(): Uint8Array | null {
    const { arena, place } = this;
    if (arena === null || place === deleted) return null;
    return this.isLending ? arena.viewOf(place) : arena.bytesOf(place);
  }

  /** Whether nothing is left. */
  get isAtEnd(): boolean {
    return this.walks.length === 0;
  }

  next(): boolean {
    const { walks } = this;
    let nearest = walks[0];
    if (nearest === undefined) return false;
    // For equal keys, the newest layer wins, and it comes first.
    for (let at = 1; at < walks.length; at++) {
      const walk = walks[at] as Walk;
      if (compareBytes(walk.cursor.key, nearest.cursor.key) * this.sign < 0) nearest = walk;
    }
    const { key, value } = nearest.cursor;
    this.key = key;
    this.arena = nearest.arena;
    this.place = value;
    for (let at = walks.length - 1; at >= 0; at--) {
      const { cursor } = walks[at] as Walk;
      const isHere = cursor === nearest.cursor || compareBytes(cursor.key, key) === 0;
      if (isHere && !cursor.next()) walks.splice(at, 1);
    }
    return true;
  }
}

/** A backend seen through layers, the newest first. */
export class LayeredView implements BackendView {
  private readonly layers: readonly Layer[];
  private readonly base: BackendView;

  constructor(layers: readonly Layer[], base: BackendView) {
    this.layers = layers;
    this.base = base;
  }

  get(key: Uint8Array): Uint8Array | undefined {
    const { layers } = this;
    for (let at = 0; at < layers.length; at++) {
      const value = (layers[at] as Layer).get(key);
      if (value !== undefined) return value ?? undefined;
    }
    return this.base.get(key);
  }

  peek(key: Uint8Array): Uint8Array | undefined {
    const { layers } = this;
    for (let at = 0; at < layers.length; at++) {
      const value = (layers[at] as Layer).get(key, true);
      if (value !== undefined) return value ?? undefined;
    }
    return this.base.peek(key);
  }

  cursor(low: Uint8Array, high: Uint8Array | null, reverse: boolean): Cursor {
    const changes = new LayersCursor(this.layers, low, high, reverse);
    const base = this.base.cursor(low, high, reverse);
    return changes.isAtEnd ? base : new MergedCursor(changes, base, reverse);
  }

  count(low: Uint8Array, high: Uint8Array | null): number {
    let count = this.base.count(low, high);
    const changes = new LayersCursor(this.layers, low, high);
    while (changes.next()) {
      if (!changes.isDeletion) count++;
      if (this.base.get(changes.key) !== undefined) count--;
    }
    return count;
  }
}

/** Merges changes with the underlying entries: for equal keys the change wins, and a null there hides the rest. */
class MergedCursor implements Cursor {
  key: Uint8Array = noBytes;
  value: Uint8Array = noBytes;
  private readonly changes: LayersCursor;
  private readonly base: Cursor;
  private readonly sign: 1 | -1;
  private hasChange: boolean;
  /** Whether the base cursor is on an entry not yet returned; null if it must advance first, which reads a value. */
  private hasBase: boolean | null = null;

  constructor(changes: LayersCursor, base: Cursor, reverse: boolean) {
    this.changes = changes;
    this.base = base;
    this.sign = reverse ? -1 : 1;
    this.hasChange = changes.next();
  }

  next(): boolean {
    const { changes } = this;
    while (this.hasChange) {
      const order = this.order();
      if (order < 0) return this.takeBase();
      const { key, value } = changes;
      this.passChange(order);
      if (value === null) continue;
      this.key = key;
      this.value = value;
      return true;
    }
    return this.reachBase() && this.takeBase();
  }

  skipDeleted(): Uint8Array | null {
    const { changes } = this;
    for (let skipped = 0; this.hasChange && changes.isDeletion; skipped++) {
      const order = this.order();
      if (order < 0) break;
      if (skipped === portionKeys) return changes.key;
      this.passChange(order);
    }
    return null;
  }

  close(): void {
    this.base.close();
  }

  /** Which comes next: negative the base's entry, positive the change, zero the change in its place. */
  private order(): number {
    return this.reachBase() ? compareBytes(this.base.key, this.changes.key) * this.sign : 1;
  }

  /** Advances lazily, because the caller counts what each step returns as that step's work. */
  private reachBase(): boolean {
    this.hasBase ??= this.base.next();
    return this.hasBase;
  }

  private passChange(order: number): void {
    this.hasChange = this.changes.next();
    if (order === 0) this.hasBase = null;
  }

  private takeBase(): true {
    this.key = this.base.key;
    this.value = this.base.value;
    this.hasBase = null;
    return true;
  }
}
