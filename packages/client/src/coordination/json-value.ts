/**
 * Values of a shared map as JSON, without the silent changes of `JSON.stringify`.
 */

import { ClientError } from "../client-error.ts";

/** Encodes a value. A Date becomes its ISO text. Throws ClientError `invalid` for what JSON would drop or distort. */
export function encodeJson(value: unknown, subject: string): string {
  const reject = (what: string, cause?: unknown): never => {
    const remedy = "use objects, arrays, strings, finite numbers, booleans and null";
    throw new ClientError("invalid", `${subject} cannot be stored as JSON: ${what}`, { remedy, cause });
  };
  if (value === undefined) reject("it is undefined");
  try {
    return JSON.stringify(value, (_, part: unknown) => {
      if (typeof part === "number" && !Number.isFinite(part)) reject(`it has the number ${part}`);
      if (typeof part === "function" || typeof part === "symbol" || typeof part === "bigint")
        reject(`it has a ${typeof part}`);
      if (part instanceof Map || part instanceof Set || part instanceof Promise || ArrayBuffer.isView(part))
        reject(`it has a ${part.constructor.name}`);
      return part;
    });
  } catch (error) {
    if (error instanceof ClientError) throw error;
    return reject(error instanceof Error ? (error.message.split("\n")[0] ?? "") : String(error), error);
  }
}

/** Freezes the plain objects and arrays in a value, so that a reader cannot change the cached copy. */
export function freeze<Value>(value: Value): Value {
  if (typeof value !== "object" || value === null || Object.isFrozen(value)) return value;
  if (!Array.isArray(value) && Object.getPrototypeOf(value) !== Object.prototype) return value;
  Object.freeze(value);
  for (const part of Object.values(value)) freeze(part);
  return value;
}
