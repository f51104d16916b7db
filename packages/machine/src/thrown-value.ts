/**
 * Makes what a command or a query has thrown usable after it has ended. An error may hold parts of the state, whose proxies then throw.
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader } from "@quorate/foundation/record-reader";
import { type CopyRules, Encoder, isLeaf, readValue } from "./value-codec.ts";

const copiedBytesMax = 1024 * 1024;

/**
 * Replaces each part of the state in a thrown value with a copy, or with undefined if it is too large or is not plain data. The error keeps
 * its class and its stack. Call it before the transaction of these rules is undone or closed. Never throws.
 */
export function withoutProxies(thrown: unknown, rules: CopyRules): unknown {
  const replacements = new Map<object, unknown>();
  let leftBytes = copiedBytesMax;
  const copy = (part: object): unknown => {
    try {
      const writer = new ByteWriter();
      if (!new Encoder(writer, [["", part]], rules).writeAll(leftBytes)) return undefined;
      leftBytes -= writer.length;
      return readValue(new ByteReader(writer.view()));
    } catch {
      return undefined;
    }
  };
  const replace = (value: unknown): unknown => {
    if (typeof value !== "object" || value === null || isLeaf(value) || ArrayBuffer.isView(value))
      return value;
    if (!replacements.has(value)) {
      const isOfState = (rules.unwrap?.(value) ?? value) !== value;
      replacements.set(value, value);
      replacements.set(value, isOfState ? copy(value) : replaceContents(value, replace));
    }
    return replacements.get(value);
  };
  try {
    return replace(thrown);
  } catch {
    return thrown;
  }
}

/** Changes the object in place, unless it is frozen. */
function replaceContents(object: object, replace: (value: unknown) => unknown): object {
  if (object instanceof Map) for (const [key, value] of object) object.set(key, replace(value));
  if (object instanceof Set && [...object].some((element) => !Object.is(replace(element), element))) {
    const elements = Array.from(object, replace);
    object.clear();
    for (const element of elements) object.add(element);
  }
  const properties: PropertyDescriptorMap = Object.getOwnPropertyDescriptors(object);
  let isFrozen = false;
  for (const [key, property] of Object.entries(properties)) {
    const value = replace(property.value);
    if (Object.is(value, property.value)) continue;
    property.value = value;
    if (!Reflect.defineProperty(object, key, property)) isFrozen = true;
  }
  if (!isFrozen) return object;
  const twin = Array.isArray(object) ? [] : object instanceof Error ? new Error(object.message) : {};
  return Object.defineProperties(
    Object.setPrototypeOf(twin, Reflect.getPrototypeOf(object)) as object,
    properties,
  );
}
