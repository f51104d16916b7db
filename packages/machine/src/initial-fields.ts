/**
 * The fields of `initial`. A field is a property of the state, or of a plain object in it that only such properties lead to.
 * `field-table.ts` has what the log says about them, and `field-plan.ts` the rule by which code gets them.
 */

import { crc32, encodeText } from "@quorate/foundation/bytes";
import { absent, entryOf } from "./change.ts";
import { classOf } from "./define-machine.ts";
import { type KeyedOverlay, valueOf } from "./overlay.ts";
import { draftOf } from "./transaction.ts";
import { copyValue } from "./value-codec.ts";
import type { Draft } from "./view.ts";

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
    if (!isPlain(parent) || seen.has(parent) || path.length === depthMax) continue;
    seen.add(parent);
    for (const [key, value] of Object.entries(parent))
      fields.push({ id: JSON.stringify([...path, key]), path: [...path, key], value });
  }
  return fields.slice(1);
}

/** Replicas compare their fields by these hashes, so they must not change. */
export function hashOfField(id: string): string {
  return crc32(encodeText(id)).toString(36);
}

/** The plain object that has the field with this path, or lacks it; null if there is none. */
export function parentOf(draft: Draft, path: readonly string[]): object | null {
  let parent: unknown = draft.state;
  for (let at = 0; isPlain(parent); at++) {
    if (at === path.length - 1) return parent;
    parent = valueIn(draft, parent, path[at] as string);
  }
  return null;
}

/** Only a field whose parent exists can be `missing`. */
export function presenceOf(draft: Draft, path: readonly string[]): "present" | "missing" | "no-parent" {
  const parent = parentOf(draft, path);
  if (parent === null) return "no-parent";
  return valueIn(draft, parent, path.at(-1) as string) === absent ? "missing" : "present";
}

/** Sets those of the fields that are missing. */
export function fillFields(state: object, fields: readonly Field[]): void {
  const draft = draftOf(state);
  for (const { path, value } of fields)
    if (presenceOf(draft, path) === "missing")
      Reflect.set(parentOf(draft, path) as object, path.at(-1) as string, copyValue("initial", value));
}

function valueIn({ overlays }: Draft, parent: object, key: string): unknown {
  const overlay = overlays.get(parent) as KeyedOverlay | undefined;
  return overlay === undefined ? entryOf(parent, key) : valueOf(overlay.get(key));
}

function isPlain(value: unknown): value is object {
  return classOf(value) === "Object";
}
