/**
 * Estimates the memory that values of a state take on V8's heap, with what a checkpoint and a query need for each object.
 * `tests/limits/full-data.test.ts` fills a small heap with several shapes.
 */

/** An object's place in the tables of an encoder or a decoder, and its fields for `object-table.ts`. */
const tableBytes = 40;
/** V8 keeps a plain object with more properties as a hash table, with its own keys. */
const sharedKeysMax = 16;

/** Without the contents. An array that has grown has room for 17 elements. */
export const objectHeapBytes = {
  plain: tableBytes + 56,
  bare: tableBytes + 200,
  array: tableBytes + 176,
  map: tableBytes + 184,
  set: tableBytes + 152,
  date: tableBytes + 112,
  bytes: tableBytes + 216,
} as const;

/** Of a value that may be a primitive, besides the word that refers to it. */
export function primitiveHeapBytes(value: unknown): number {
  // V8 shares the texts of one Latin-1 character.
  if (typeof value === "string" && value.length === 1 && value <= "\xff") return 0;
  if (typeof value === "string")
    // oxlint-disable-next-line no-control-regex -- V8 needs two bytes for each unit of a text with any other character
    return 24 + value.length * (/[^\0-\xff]/.test(value) ? 2 : 1);
  if (typeof value === "bigint") return 24 + (value.toString(16).length >> 1);
  return typeof value === "number" && (value | 0) !== value ? 16 : 0;
}

/** Of an entry without its value, in a container that has so many. A table is between half full and full. */
export function entryHeapBytes(container: object, key: unknown, count = Number.POSITIVE_INFINITY): number {
  if (Array.isArray(container)) return 12;
  if (container instanceof Map) return 56 + primitiveHeapBytes(key);
  if (container instanceof Set) return 40 + primitiveHeapBytes(key);
  if (count > sharedKeysMax) return 72 + primitiveHeapBytes(key);
  return looksLikeData(String(key)) ? 176 + primitiveHeapBytes(key) : 12;
}

/** Objects share a layout only if they have the same keys. A number or an ID as a key costs a table or a layout of its own. */
function looksLikeData(key: string): boolean {
  return key.length > 24 || isDigit(key, 0) || isDigit(key, key.length - 1) || isDigit(key, key.length >> 1);
}

export function isDigit(text: string, at: number): boolean {
  return text.charCodeAt(at) >= 48 && text.charCodeAt(at) <= 57;
}
