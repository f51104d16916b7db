/**
 * Changes containers in place, and can undo the changes. An undo also restores the order of keys, which commands can observe.
 */

import { setProperty } from "./value-codec.ts";

/** The position of each key in its container. It is created at the first deletion, so that later ones need no scan. */
type KeyOrder = { readonly ranks: Map<unknown, number>; next: number };

const keyOrders = new WeakMap<object, KeyOrder>();

/** Called with an object of the state that is about to change. */
export type BeforeChange = (value: object) => void;

/** The changes of one command to arrays, plain objects, maps and sets. */
export class UndoLog {
  /** The keys and values that have entered and left the state. */
  readonly inserted: unknown[] = [];
  readonly removed: unknown[] = [];
  private readonly steps: (() => void)[] = [];
  private readonly reordered: object[] = [];
  private readonly beforeChange: BeforeChange;

  constructor(beforeChange: BeforeChange) {
    this.beforeChange = beforeChange;
  }

  set(container: object, key: unknown, value: unknown): void {
    this.beforeChange(container);
    if (hasEntry(container, key)) {
      const before = getEntry(container, key);
      this.steps.push(() => setEntry(container, key, before));
      this.removed.push(before);
    } else {
      if (!Array.isArray(container)) this.inserted.push(key);
      const order = keyOrders.get(container);
      order?.ranks.set(key, order.next++);
      if (Array.isArray(container)) this.keepLength(container);
      this.steps.push(() => deleteEntry(container, key));
    }
    this.inserted.push(value);
    setEntry(container, key, value);
  }

  /** Returns whether the key was there. */
  delete(container: object, key: unknown): boolean {
    if (!hasEntry(container, key)) return false;
    this.beforeChange(container);
    const before = getEntry(container, key);
    const ranks = Array.isArray(container) ? null : keyOrderOf(container).ranks;
    const rank = ranks?.get(key) ?? 0;
    this.removed.push(before);
    if (ranks !== null) this.removed.push(key);
    deleteEntry(container, key);
    this.steps.push(() => {
      setEntry(container, key, before);
      ranks?.set(key, rank);
      if (ranks !== null) this.reordered.push(container);
    });
    return true;
  }

  /** @throws RangeError for an invalid length */
  setLength(array: unknown[], length: number): void {
    this.beforeChange(array);
    // Unlike a loop over the indexes, this skips holes quickly.
    const removed = Object.entries(array.slice(length));
    this.keepLength(array);
    array.length = length;
    for (const [, value] of removed) this.removed.push(value);
    this.steps.push(() => {
      for (const [offset, value] of removed) array[length + Number(offset)] = value;
    });
  }

  /** Replaces `count` elements of an array without holes by `room` undefined ones, and returns them. */
  splice(array: unknown[], start: number, count: number, room: number): unknown[] {
    this.beforeChange(array);
    const removed = array.splice(start, count, ...Array.from({ length: room }));
    this.steps.push(() => array.splice(start, room, ...removed));
    this.removed.push(...removed);
    this.inserted.push(...array.slice(start, start + room));
    return removed;
  }

  /** Records the contents of a value whose changes cannot be intercepted. */
  keep(value: Date | Uint8Array): void {
    this.beforeChange(value);
    if (value instanceof Uint8Array) {
      const before = value.slice();
      this.steps.push(() => value.set(before));
    } else {
      const before = value.getTime();
      this.steps.push(() => value.setTime(before));
    }
  }

  undo(): void {
    for (const step of this.steps.toReversed()) step();
    for (const container of new Set(this.reordered)) restoreOrder(container);
  }

  private keepLength(array: unknown[]): void {
    const { length } = array;
    this.steps.push(() => {
      array.length = length;
    });
  }
}

function keyOrderOf(container: object): KeyOrder {
  let order = keyOrders.get(container);
  if (order === undefined) {
    const keys = keysOf(container);
    order = { ranks: new Map(keys.map((key, rank) => [key, rank])), next: keys.length };
    keyOrders.set(container, order);
  }
  return order;
}

function restoreOrder(container: object): void {
  const sorted = [...keyOrderOf(container).ranks].sort(([, one], [, other]) => one - other);
  keyOrders.delete(container);
  for (const [key] of sorted) {
    const value = getEntry(container, key);
    deleteEntry(container, key);
    setEntry(container, key, value);
  }
}

export function keysOf(container: object): readonly unknown[] {
  return container instanceof Map || container instanceof Set
    ? [...container.keys()]
    : Object.keys(container);
}

function hasEntry(container: object, key: unknown): boolean {
  return container instanceof Map || container instanceof Set
    ? container.has(key)
    : Object.hasOwn(container, key as string);
}

/** The value under a key; undefined if there is none, and in a set. */
export function getEntry(container: object, key: unknown): unknown {
  if (container instanceof Map) return container.get(key);
  return Object.hasOwn(container, key as string) ? Reflect.get(container, key as string) : undefined;
}

/** Sets a value without a record. */
export function setEntry(container: object, key: unknown, value: unknown): void {
  if (container instanceof Map) container.set(key, value);
  else if (container instanceof Set) container.add(key);
  else setProperty(container, key as string, value);
}

function deleteEntry(container: object, key: unknown): void {
  keyOrders.get(container)?.ranks.delete(key);
  if (container instanceof Map || container instanceof Set) container.delete(key);
  else Reflect.deleteProperty(container, key as string);
}
