/**
 * How a record with many or long tags is stored and sent.
 *
 * If there are more than 64 tags, or one has more than 512 characters, they are JSON in the attributes `tags.0`, `tags.1`, …, and
 * `tags` is empty.
 */

import type { Registration, RegistryRecord } from "./instance.ts";

type Tagged = Pick<Registration, "tags" | "attributes">;

const plainTagsMax = 64;
const plainTagCharsMax = 512;
/** The longest value of an attribute. */
const pieceCharsMax = 4096;
const prefix = "tags.";

/** Whether tags are too many or too long for the field `tags`. */
export function needsPacking(tags: readonly string[]): boolean {
  return tags.length > plainTagsMax || tags.some(({ length }) => length > plainTagCharsMax);
}

/** An instance with its tags in attributes, if they need that. */
export function packTags<Value extends Tagged>(instance: Value): Value {
  if (!needsPacking(instance.tags)) return instance;
  const text = JSON.stringify(instance.tags);
  const attributes = { ...instance.attributes };
  for (let from = 0, piece = 0; from < text.length; piece++) {
    const whole = text.slice(from, from + pieceCharsMax);
    // A piece must not end in the middle of a surrogate pair.
    const part = whole.isWellFormed() ? whole : whole.slice(0, -1);
    attributes[`${prefix}${piece}`] = part;
    from += part.length;
  }
  return { ...instance, tags: [], attributes };
}

/** A record as it is written to a journal or sent to a peer. `readRecord` restores it. */
export function packRecord(record: RegistryRecord): RegistryRecord {
  return record.kind === "instance" ? packTags(record) : record;
}

/** Reverses {@link packTags}. */
export function unpackTags<Value extends Tagged>(instance: Value): Value {
  if (instance.attributes[`${prefix}0`] === undefined) return instance;
  let text = "";
  for (let piece = 0; `${prefix}${piece}` in instance.attributes; piece++)
    text += instance.attributes[`${prefix}${piece}`];
  const others = Object.entries(instance.attributes).filter(([name]) => !name.startsWith(prefix));
  // Migration: release 0.2.0 stored new tags beside the outdated pieces.
  const tags = instance.tags.length > 0 ? instance.tags : parseTags(text);
  return { ...instance, tags, attributes: Object.fromEntries(others) };
}

/** Damaged pieces yield no tags: rejecting the record would block all others in its message. */
function parseTags(text: string): readonly string[] {
  try {
    const tags: unknown = JSON.parse(text);
    const isTag = (tag: unknown): tag is string => typeof tag === "string" && tag.isWellFormed();
    return Array.isArray(tags) && tags.every(isTag) ? tags : [];
  } catch {
    return [];
  }
}
