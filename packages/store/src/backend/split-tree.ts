/**
 * An ordered map with byte string keys that uses a separate tree for each two-byte prefix. A small, frequently used
 * table thus keeps a small tree, however large the other tables are.
 */

import { noBytes } from "@quorate/foundation/bytes";
import { asGiven, ByteTree, type KeyStorage, type TreeCursor } from "./byte-tree.ts";

type Part<V> = { readonly prefix: number; readonly tree: ByteTree<V> };

/** A position in a walk. `key` and `value` hold after `next()` returned true. */
export type SplitCursor<V> = {
  readonly key: Uint8Array;
  readonly value: V;
  next(): boolean;
  skipDeleted(): null;
  close(): void;
};

/** The first two bytes of a key as a number that orders as they do; 0 for the empty string. */
function prefixOf(key: Uint8Array): number {
  if (key.length === 0) return 0;
  return 1 + (key[0] as number) * 257 + (key.length === 1 ? 0 : 1 + (key[1] as number));
}

/** The map keeps keys and values by reference, so they must not change. */
export class SplitTree<V> {
  /** In order. */
  private readonly parts: Part<V>[] = [];
  private readonly byPrefix = new Map<number, ByteTree<V>>();
  private entries = 0;
  private readonly keyStorage: KeyStorage;

  constructor(keyStorage: KeyStorage = asGiven) {
    this.keyStorage = keyStorage;
  }

  /** Number of entries. */
  get size(): number {
    return this.entries;
  }

  get(key: Uint8Array): V | undefined {
    return this.byPrefix.get(prefixOf(key))?.get(key);
  }

  /** Sets a value; returns the one it replaced, or undefined. */
  set(key: Uint8Array, value: V): V | undefined {
    const prefix = prefixOf(key);
    const tree = this.byPrefix.get(prefix) ?? this.add(prefix);
    const sizeBefore = tree.size;
    const before = tree.set(key, value);
    this.entries += tree.size - sizeBefore;
    return before;
  }

  /** Removes an entry, and returns whether it existed. */
  delete(key: Uint8Array): boolean {
    const isGone = this.byPrefix.get(prefixOf(key))?.delete(key) ?? false;
    if (isGone) this.entries--;
    return isGone;
  }

  /** A copy with its own future. Costs no copying of entries. */
  clone(): SplitTree<V> {
    const copy = new SplitTree<V>(this.keyStorage);
    for (const { prefix, tree } of this.parts) copy.take(prefix, tree.clone());
    copy.entries = this.entries;
    return copy;
  }

  /** Walks `[low, high)`, as {@link ByteTree.cursor}. */
  cursor(low: Uint8Array, high: Uint8Array | null, reverse = false): SplitCursor<V> {
    const first = prefixOf(low);
    // An end of two bytes or less is not behind any key that begins with it.
    const end =
      high === null ? Number.POSITIVE_INFINITY : high.length > 2 ? prefixOf(high) + 1 : prefixOf(high);
    const cursors: TreeCursor<V>[] = [];
    for (const { prefix, tree } of this.parts)
      if (prefix >= first && prefix < end) cursors.push(tree.cursor(low, high, reverse));
    const [only] = cursors;
    if (only !== undefined && cursors.length === 1) return only;
    return new ChainedCursor(reverse ? cursors.toReversed() : cursors);
  }

  /** Number of entries in `[low, high)`, by walking over them. */
  count(low: Uint8Array, high: Uint8Array | null): number {
    const cursor = this.cursor(low, high);
    let count = 0;
    while (cursor.next()) count++;
    return count;
  }

  private add(prefix: number): ByteTree<V> {
    const tree = new ByteTree<V>(this.keyStorage);
    this.take(prefix, tree);
    this.parts.sort((one, other) => one.prefix - other.prefix);
    return tree;
  }

  private take(prefix: number, tree: ByteTree<V>): void {
    this.parts.push({ prefix, tree });
    this.byPrefix.set(prefix, tree);
  }
}

/** Iterates over several cursors in sequence. */
class ChainedCursor<V> implements SplitCursor<V> {
  key: Uint8Array = noBytes;
  value!: V;
  private readonly cursors: readonly TreeCursor<V>[];
  private at = 0;

  constructor(cursors: readonly TreeCursor<V>[]) {
    this.cursors = cursors;
  }

  next(): boolean {
    for (; this.at < this.cursors.length; this.at++) {
      const cursor = this.cursors[this.at] as TreeCursor<V>;
      if (!cursor.next()) continue;
      this.key = cursor.key;
      this.value = cursor.value;
      return true;
    }
    return false;
  }

  skipDeleted(): null {
    return null;
  }

  /** The cursor holds no resources. */
  close(): void {}
}
