/**
 * Values of a shared map or a schedule as JSON, without the silent changes of `JSON.stringify`.
 */

import { isBoxedPrimitive, isDate } from "node:util/types";
import { warnOnce } from "@quorate/etcd-client/arguments";
import { ClientError } from "@quorate/etcd-client/error";
import { temporalClassOf } from "@quorate/foundation";

/** Classes whose contents JSON leaves out. */
const opaqueClasses = [Map, Set, Promise, Error, RegExp, ArrayBuffer];
/** Classes that hold no readable data. A value that has one as a property is complete without it. */
const accessoryClasses = /^(?:Weak(?:Map|Set)|Abort(?:Signal|Controller)|Intl\.(?:\w+Format|Collator))$/;
const smallBytesMax = 1_024;

/** Encodes a value. A Date or a value of Temporal becomes its ISO text, if it is allowed. Throws ClientError `invalid` for what JSON would drop or distort. */
export function encodeJson(value: unknown, subject: string, { allowsDates = true } = {}): string {
  const reject = (what: string, cause?: unknown): never => {
    const remedy = "use objects, arrays, strings, finite numbers, booleans and null";
    throw new ClientError("invalid", `${subject} cannot be stored as JSON: ${what}`, { remedy, cause });
  };
  try {
    return JSON.stringify(value, function (this: Record<string, unknown>, key, part: unknown) {
      // `part` is the result of `toJSON`.
      const original = this[key];
      if (part === undefined && original === value) reject("it is undefined");
      if (part === undefined && Array.isArray(this)) reject("it has undefined in an array");
      const timeClass = isDate(original) ? "Date" : temporalClassOf(original);
      if (timeClass === "Date" && part === null) reject("it has an invalid Date");
      if (timeClass !== null && !allowsDates)
        reject(
          `it has a ${timeClass}, which would be read as a string; call ${timeClass === "Date" ? "toISOString" : "toString"}(), or give the map a schema that converts it back`,
        );
      if (ArrayBuffer.isView(original)) reject(`it has a ${original.constructor.name}`);
      if (typeof part === "number" && !Number.isFinite(part)) reject(`it has the number ${part}`);
      if (typeof part === "function" || typeof part === "symbol" || typeof part === "bigint")
        reject(`it has a ${typeof part}`);
      const opaque = opaqueClasses.find((kind) => part instanceof kind);
      if (opaque !== undefined) reject(`it has an instance of ${opaque.name}`);
      if (!hasNoProperties(part)) return part;
      const isHidden = hasHiddenContents(part);
      if (!isHidden && !hasPrivateFields(part.constructor)) return part;
      const name = classOf(part);
      if (original === value || (isHidden && !accessoryClasses.test(name)))
        reject(`it has an instance of ${name}, which would become {}`);
      warnOnce(`${subject} has an instance of ${name}, which is stored as {}`, name);
      return part;
    });
  } catch (error) {
    if (error instanceof ClientError) throw error;
    return reject(error instanceof Error ? (error.message.split("\n")[0] ?? "") : String(error), error);
  }
}

/** Encodes a value that each write of a schedule's record repeats. Throws ClientError `invalid` or `too-large`. */
export function encodeSmallJson(value: unknown, subject: string): string {
  const text = encodeJson(value, subject);
  const bytes = Buffer.byteLength(text);
  if (bytes <= smallBytesMax) return text;
  throw new ClientError(
    "too-large",
    `${subject} has ${bytes} bytes as JSON, and the limit is ${smallBytesMax}`,
    {
      remedy: "store the data elsewhere, and use their ID",
    },
  );
}

function hasNoProperties(part: unknown): part is object {
  if (typeof part !== "object" || part === null || Array.isArray(part) || isBoxedPrimitive(part))
    return false;
  return Object.keys(part).length === 0;
}

/** Only the source of a class shows its private fields. They may be data, or the internals of an accessory such as a logger. */
function hasPrivateFields(type: unknown): boolean {
  if (typeof type !== "function") return false;
  return (
    /this\.#\w+\b(?!\()/.test(Function.prototype.toString.call(type)) ||
    hasPrivateFields(Reflect.getPrototypeOf(type))
  );
}

/** Whether an object shows contents through its class: as an iterable, a built-in, or getters. */
function hasHiddenContents(part: object): boolean {
  // Reading an iterator would consume it.
  if (Symbol.iterator in part)
    return "next" in part || (part as Iterable<unknown>)[Symbol.iterator]().next().done !== true;
  return Symbol.asyncIterator in part || tagOf(part) !== "Object" || hasPrivateState(part);
}

/** A getter that only computes from properties also has a result for a blank object of the class. */
function hasPrivateState(part: object): boolean {
  const blank = Object.create(Reflect.getPrototypeOf(part)) as object;
  const read = (from: object, name: string): unknown => {
    try {
      return Reflect.get(from, name);
    } catch {
      return undefined;
    }
  };
  for (let type = Reflect.getPrototypeOf(part); type !== null; type = Reflect.getPrototypeOf(type))
    for (const name of Object.getOwnPropertyNames(type))
      if (read(blank, name) === undefined && read(part, name) !== undefined) return true;
  return false;
}

function tagOf(part: object): string {
  return Object.prototype.toString.call(part).slice("[object ".length, -1);
}

function classOf(part: object): string {
  return tagOf(part) === "Object" ? part.constructor.name : tagOf(part);
}

/** Freezes the plain objects and arrays in a value, so that a reader cannot change the cached copy. */
export function freeze<Value>(value: Value): Value {
  if (typeof value !== "object" || value === null || Object.isFrozen(value)) return value;
  if (!Array.isArray(value) && Object.getPrototypeOf(value) !== Object.prototype) return value;
  Object.freeze(value);
  for (const part of Object.values(value)) freeze(part);
  return value;
}
