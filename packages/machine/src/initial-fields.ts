/**
 * Gives a state the fields that a deploy has added to `initial`. A field is a property of the state, or of a plain object in it that only
 * such properties lead to. The log lists the fields that the state has ever been given, so one that a command has deleted stays deleted.
 */

import { classOf } from "./define-machine.ts";
import { copyValue } from "./value-codec.ts";

/** `id` is the path as JSON. */
export type Field = { readonly id: string; readonly path: readonly string[]; readonly value: unknown };

/** A longer path is a chain of data, whose IDs would take quadratic space. */
const depthMax = 16;

/** The fields of an initial state, parents first. */
export function fieldsOf(initial: object): readonly Field[] {
  const fields: Field[] = [{ id: "", path: [], value: initial }];
  const seen = new Set<unknown>();
  // The loop also gets the fields that are added during it.
  for (const { path, value: parent } of fields) {
    if (classOf(parent) !== "Object" || seen.has(parent) || path.length === depthMax) continue;
    seen.add(parent);
    for (const [key, value] of Object.entries(parent as object))
      fields.push({ id: JSON.stringify([...path, key]), path: [...path, key], value });
  }
  return fields.slice(1);
}

/** Sets those of the fields that the state lacks, where it has their parents. */
export function fillFields(state: object, fields: readonly Field[]): void {
  for (const { path, value } of fields) {
    let parent: unknown = state;
    for (const key of path.slice(0, -1))
      parent = hasField(parent, key) ? Reflect.get(parent as object, key) : null;
    const key = path.at(-1) as string;
    if (isPlain(parent) && !hasField(parent, key))
      Reflect.set(parent as object, key, copyValue("initial", value));
  }
}

function isPlain(value: unknown): boolean {
  return classOf(value) === "Object";
}

function hasField(value: unknown, key: string): boolean {
  return isPlain(value) && Object.hasOwn(value as object, key);
}
