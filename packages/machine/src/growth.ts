/**
 * Estimates by how many bytes a command has changed the size of the state. In a log of inputs, all replicas must get the same number, so
 * the rules are part of that format.
 */

import { type Contents, contentsOf, isLeaf } from "./value-codec.ts";

/** The keys and values that a command has put into the state, and those that it has replaced or deleted. */
export type Changes = {
  readonly inserted: readonly unknown[];
  readonly removed: readonly unknown[];
  /** Returns the object behind a proxy. */
  readonly unwrap: (value: object) => object;
  /** The contents of an (unwrapped) object that the command has changed. */
  readonly changed: (value: object) => Contents | undefined;
  /** Whether an (unwrapped) object was in the state before. */
  readonly isOld: (value: object) => boolean;
};

/** The size of all that is new. It is an upper bound of the growth, and costs no more than the command has. */
export function addedBytes(changes: Changes): number {
  return sizeOf(changes.inserted, changes, changes.isOld);
}

/** The growth, which may be negative. It visits everything that the inserted and the removed values refer to. */
export function grownBytes(changes: Changes): number {
  return sizeOf(changes.inserted, changes, () => false) - sizeOf(changes.removed, changes, () => false);
}

function sizeOf(roots: readonly unknown[], { unwrap, changed }: Changes, skips: Changes["isOld"]): number {
  let bytes = 0;
  const objects = new Set<object>();
  const visit = (value: unknown): void => {
    bytes += typeof value === "string" ? 2 + value.length : 2;
    if (typeof value === "object" && value !== null && !skips(unwrap(value))) objects.add(unwrap(value));
  };
  for (const value of roots) visit(value);
  // The loop also gets the objects that are added during it.
  for (const object of objects) {
    if (ArrayBuffer.isView(object)) bytes += object.byteLength;
    if (isLeaf(object)) continue;
    const { keys, values } = changed(object) ?? contentsOf(object);
    for (const key of keys ?? []) visit(key);
    for (const value of values) visit(value);
  }
  return bytes;
}
