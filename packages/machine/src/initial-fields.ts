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
 * What the log must note for these fields. `{ [randomUUID()]: … }` has another key at each start, which is no new field. So where an
 * object gains one key and loses another at once, the new one is `doubtful`, except for a name at the top level. A loss alone is noted as
 * a field without a path, whose ID starts with a minus.
 */
export function findNewFields(
  fields: readonly Field[],
  given: ReadonlySet<string>,
): { readonly added: readonly Field[]; readonly doubtful: readonly Field[] } {
  const [added, doubtful]: [Field[], Field[]] = [[], []];
  const parentOf = (id: string): string => JSON.stringify((JSON.parse(id) as string[]).slice(0, -1));
  const present = new Set(fields.map(({ id }) => id));
  const lost = [...given].filter((id) => !present.has(id) && !id.startsWith("-") && !given.has(`-${id}`));
  const shrunk = new Set(lost.map(parentOf));
  const skipped = new Set<string>();
  for (const field of fields) {
    const { id, path } = field;
    if (given.has(id)) continue;
    const isTopName = path.length === 1 && /^[\p{L}_$][\p{L}\d_$]*$/u.test(path[0] ?? "");
    if (skipped.has(parentOf(id))) skipped.add(id);
    else if (isTopName || !shrunk.has(parentOf(id))) added.push(field);
    else {
      skipped.add(id);
      doubtful.push(field);
    }
  }
  const swapping = new Set(doubtful.map(({ id }) => parentOf(id)));
  for (const id of lost)
    if (!swapping.has(parentOf(id))) added.push({ id: `-${id}`, path: [], value: undefined });
  return { added, doubtful };
}

/** Sets those of the fields that the state lacks, where it has their parents. */
export function fillFields(state: object, fields: readonly Field[]): void {
  for (const { path, value } of fields) {
    if (path.length === 0) continue;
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
