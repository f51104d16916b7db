/**
 * Identifies an object by all the data that it reaches. It knows no field of the core, so a new field counts without a change here.
 */

import { hash } from "node:crypto";

/** Marks in the stream of numbers. No field has a fraction. */
const [open, close, repeated] = [0.25, 0.5, 0.75];
/** A number with a fraction for each string, boolean and null. */
const codes = new Map<unknown, number>();
const stream = new Float64Array(1 << 16);

/** A hash of the values of all fields, in their order. Functions do not count, nor do the `omitted` values of a map. */
export function fingerprint(root: object, omitted: readonly unknown[] = []): string {
  let length = 0;
  /** An instance of a class counts once. Plain data count wherever they are, so that equal copies equal a shared one. */
  const instances: object[] = [];
  const visit = (value: unknown): void => {
    if (typeof value === "function") return;
    if (typeof value === "number") stream[length++] = value;
    else if (typeof value !== "object" || value === null)
      stream[length++] = codes.getOrInsert(value, codes.size + 0.125);
    else if (instances.includes(value)) stream[length++] = repeated + instances.indexOf(value);
    else {
      stream[length++] = open;
      for (const part of partsOf(value)) visit(part);
      stream[length++] = close;
    }
  };
  const partsOf = (value: object): readonly unknown[] => {
    if (Array.isArray(value)) return value;
    if (value.constructor === Object) return Object.values(value);
    if (value instanceof Map) return [...value].filter(([, each]) => !omitted.includes(each));
    if (Symbol.iterator in value) return [...(value as Iterable<unknown>)];
    instances.push(value);
    return Object.values(value);
  };
  visit(root);
  if (length > stream.length)
    throw new RangeError(`a state has ${length} values, which is more than a fingerprint covers`);
  return hash("sha256", new Uint8Array(stream.buffer, 0, 8 * length), "base64");
}
