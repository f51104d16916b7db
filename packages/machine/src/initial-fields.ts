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

/**
 * The fields that a state has not been given. `{ [randomUUID()]: … }` has another key at each start, which is no new field. So where
 * an object has also lost a key, its new ones are `doubtful`, except for names at the top level.
 */
export function findNewFields(
  fields: readonly Field[],
  given: ReadonlySet<string>,
): { readonly added: readonly Field[]; readonly doubtful: readonly Field[] } {
  const [added, doubtful]: [Field[], Field[]] = [[], []];
  if (fields.every(({ id }) => given.has(id))) return { added, doubtful };
  const parentOf = (path: readonly string[]): string => JSON.stringify(path.slice(0, -1));
  const present = new Set(fields.map(({ id }) => id));
  const shrunk = new Set(
    [...given].filter((id) => !present.has(id)).map((id) => parentOf(JSON.parse(id) as string[])),
  );
  const skipped = new Set<string>();
  for (const field of fields) {
    const { id, path } = field;
    if (given.has(id)) continue;
    const isName = /^[\p{L}_$][\p{L}\d_$]*$/u.test(path.at(-1) ?? "");
    if (skipped.has(parentOf(path))) skipped.add(id);
    else if (!shrunk.has(parentOf(path)) || (isName && path.length === 1)) added.push(field);
    else {
      skipped.add(id);
      if (isName) doubtful.push(field);
    }
  }
  return { added, doubtful };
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
