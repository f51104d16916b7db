/**
 * Key selections, in the caller's form and in the wire format.
 */

import { isUint8Array } from "node:util/types";
import { encodeText, prefixEnd as endOfPrefix, noBytes } from "@quorate/foundation/bytes";
import { checkBytes, checkOptions } from "../arguments.ts";
import { ClientError } from "../client-error.ts";

/** The smallest key greater than the given one. */
export { successorOf as keyAfter } from "@quorate/foundation/bytes";

/** Bytes, or text that is sent as UTF-8. */
export type Bytes = string | Uint8Array;

/**
 * One key, all keys with a prefix (the empty prefix matches every key), or the range `[from, to)`. Without `to` the
 * range has no upper bound.
 */
export type Selection =
  { readonly key: Bytes } | { readonly prefix: Bytes } | { readonly from: Bytes; readonly to?: Bytes };

/**
 * A selection in the wire format: one key, or `[key, rangeEnd)`. A `rangeEnd` of one zero byte means no upper bound.
 */
export type WireRange = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array };

/** The smallest key. As a range end it means no upper bound. */
export const zeroByte: Uint8Array = new Uint8Array(1);

/** Text as UTF-8; bytes as a copy, so that the caller may reuse them. Throws ClientError `invalid` for anything else, with `name` in its message. */
export function toBytes(bytes: Bytes, name = "a key or value"): Uint8Array {
  if (typeof bytes === "string") return encodeText(bytes);
  checkBytes(name, bytes);
  return new Uint8Array(bytes);
}

/** For a call that reads its arguments later: the same selection or options, with copies of their bytes. */
export function withOwnBytes<Given>(given: Given): Given {
  if (isUint8Array(given)) return new Uint8Array(given) as Given;
  if (typeof given !== "object" || given === null) return given;
  const copies = Object.entries(given).flatMap(([name, value]) =>
    isUint8Array(value) ? [[name, new Uint8Array(value)] as const] : [],
  );
  return copies.length === 0 || Array.isArray(given) ? given : { ...given, ...Object.fromEntries(copies) };
}

/** Converts a selection to the wire format. A bare key selects that key. */
export function toWireRange(selection: Bytes | Selection): WireRange {
  if (!isSelection(selection)) return { key: toBytes(selection, "a key"), rangeEnd: noBytes };
  if ("key" in selection) return { key: toBytes(selection.key), rangeEnd: noBytes };
  if ("prefix" in selection) {
    const prefix = toBytes(selection.prefix);
    return { key: prefix.length === 0 ? zeroByte : prefix, rangeEnd: prefixEnd(prefix) };
  }
  const from = toBytes(selection.from);
  const key = from.length === 0 ? zeroByte : from;
  return { key, rangeEnd: selection.to === undefined ? zeroByte : toBytes(selection.to) };
}

/** The rules of the properties that select keys, of which one kind applies. */
export function selectionRules(selection: Selection): Record<string, true> {
  if ("key" in selection) return { key: true };
  return "prefix" in selection ? { prefix: true } : { from: true, to: true };
}

/** Warns of properties that a selection ignores. Throws ClientError `invalid` if a deletion may lack its end. */
export function checkSelection(method: string, selection: Bytes | Selection): void {
  if (!isSelection(selection)) return;
  const rules = selectionRules(selection);
  const mayBeEnd = ([name, value]: [string, unknown]): boolean =>
    !(name in rules) && typeof (value ?? false) !== "boolean";
  const isEndless = method === "delete" && "from" in rules && (selection as { to?: Bytes }).to === undefined;
  const other = isEndless ? Object.entries(selection).find(mayBeEnd)?.[0] : undefined;
  if (other !== undefined)
    throw new ClientError(
      "invalid",
      `the selection of delete has the unknown property "${other}" and no end`,
      {
        remedy: "the end of a range is called to",
      },
    );
  checkOptions<object>(`the selection of ${method}`, selection, rules);
}

export function isSelection(value: Bytes | Selection): value is Selection {
  return (
    typeof value === "object" && value !== null && ("key" in value || "prefix" in value || "from" in value)
  );
}

/** The smallest key greater than all keys with this prefix; one zero byte (no upper bound) if there is none. */
export function prefixEnd(prefix: Uint8Array): Uint8Array {
  return endOfPrefix(prefix) ?? zeroByte;
}

/** A key as a string for maps. Keys need not be valid UTF-8. */
export function keyId(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString("latin1");
}

/** The inverse of {@link keyId}. */
export function keyOfId(id: string): Uint8Array {
  return Uint8Array.from(id, (character) => character.charCodeAt(0));
}
