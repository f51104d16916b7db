/**
 * The operations of which a command's effect consists, and how each changes an object of the state.
 */

import { isPrimitive, setProperty } from "./value-codec.ts";

/** Stored in logs: never renumber. Each kind has a key and a value. */
export const ChangeKind = {
  /** In a set, the value is undefined. */
  set: 0,
  delete: 1,
  clear: 2,
  /** The key is an array's new length. */
  length: 3,
  /** Removes elements from an array, or inserts undefined ones. The key is the first index, and the value their number. */
  remove: 4,
  insert: 5,
  /** The value is a date's time. */
  time: 6,
  /** The value is bytes, and the key their offset. */
  bytes: 7,
} as const;

export type ChangeKind = (typeof ChangeKind)[keyof typeof ChangeKind];

/** One operation of a command, on the object behind a view. */
export class Change<View = unknown> {
  /** The journal of the command. */
  readonly owner: object;
  /** The position in that journal. */
  readonly position: number;
  readonly view: View;
  readonly kind: ChangeKind;
  readonly key: unknown;
  value: unknown;
  /** The view of the value, if that was in the state before. */
  stored: View | null = null;
  isInsertion = false;
  /** Whether the same command has replaced or removed the value. */
  isDead = false;
  /** For an overlay: where the key is among those that were inserted; -1 for a key in the container's own order. */
  tailAt = -1;

  constructor(
    owner: { readonly changes: readonly unknown[] },
    view: View,
    kind: ChangeKind,
    key: unknown,
    value?: unknown,
  ) {
    this.owner = owner;
    this.position = owner.changes.length;
    this.view = view;
    this.kind = kind;
    this.key = key;
    this.value = value;
  }

  /** Whether the value is neither a primitive nor from the state. */
  get addsObject(): boolean {
    return this.stored === null && !isPrimitive(this.value);
  }
}

/** Called with an object of the state that is about to change. */
export type BeforeChange = (value: object) => void;

/** The number of a call's arguments is limited. */
const insertedMax = 4096;

export function performChange(target: object, kind: ChangeKind, key: unknown, value: unknown): void {
  switch (kind) {
    case ChangeKind.set:
      if (target instanceof Map) target.set(key, value);
      else if (target instanceof Set) target.add(key);
      else setProperty(target, key as string, value);
      return;
    case ChangeKind.delete:
      if (isCollection(target)) target.delete(key);
      else Reflect.deleteProperty(target, key as string);
      return;
    case ChangeKind.clear:
      return (target as Set<unknown>).clear();
    case ChangeKind.length:
      return void ((target as unknown[]).length = key as number);
    case ChangeKind.remove:
      return void removeElements(target as unknown[], key as number, value as number);
    case ChangeKind.insert:
      return insertElements(target as unknown[], key as number, value as number);
    case ChangeKind.time:
      return void (target as Date).setTime(value as number);
    case ChangeKind.bytes:
      return (target as Uint8Array).set(value as Uint8Array, key as number);
  }
}

/** V8 moves no elements for most calls of `shift`. */
function removeElements(array: unknown[], start: number, count: number): void {
  if (start === 0 && count === 1) array.shift();
  else array.splice(start, count);
}

/** Inserts undefined elements. */
export function insertElements(array: unknown[], start: number, count: number): void {
  for (let left = count; left > 0; left -= insertedMax)
    array.splice(start, 0, ...Array.from({ length: Math.min(left, insertedMax) }));
}

export function isCollection(value: object): value is Map<unknown, unknown> | Set<unknown> {
  return value instanceof Map || value instanceof Set;
}

/** Stands for the value of a key that a container lacks. */
export const absent: unique symbol = Symbol("absent");

/** The value under a key, which is undefined in a set, or {@link absent}. */
export function entryOf(container: object, key: unknown): unknown {
  if (container instanceof Set) return container.has(key) ? undefined : absent;
  if (!(container instanceof Map))
    return Object.hasOwn(container, key as string)
      ? (container as Record<string, unknown>)[key as string]
      : absent;
  const value: unknown = container.get(key);
  return value !== undefined || container.has(key) ? value : absent;
}
