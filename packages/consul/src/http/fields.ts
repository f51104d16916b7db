/**
 * Reads the fields of a request body as Consul does: names are case-insensitive and may be in snake_case, a null field counts as
 * absent, and a null among strings as an empty one. Unknown fields are left to `unknown-fields.ts`.
 */

import { parseDurationMs } from "@quorate/foundation";
import { decodeFileText } from "@quorate/foundation/bounded-read";
import * as v from "valibot";
import { parsedToJson, parseJson } from "./json.ts";
import { badRequest } from "./response.ts";

/** Parses a JSON body. Returns null for an empty one. @throws ConsulError 400 */
export function parseBody(body: Uint8Array): unknown {
  if (body.length === 0) return null;
  checkStructure(body);
  try {
    return parseJson(decodeFileText(body));
  } catch (error) {
    throw badRequest(`Request decode failed: ${(error as Error).message}`);
  }
}

/** Far above what a registration or a transaction can use; a body of 2 MiB could have a million values. */
const valuesMax = 20_000;
const depthMax = 64;

/** Counts values and nesting before anything is built from them. Whether the text is JSON is left to the parser. */
function checkStructure(body: Uint8Array): void {
  let [values, depth, isInString] = [0, 0, false];
  for (let at = 0; at < body.length; at++) {
    const char = String.fromCharCode(body[at] as number);
    if (char === '"') isInString = !isInString;
    else if (isInString) at += char === "\\" ? 1 : 0;
    else if (char === "]" || char === "}") depth--;
    else if (char === "," || char === "[" || char === "{") {
      if (++values > valuesMax)
        throw badRequest(`Request decode failed: the body has more than ${valuesMax} values`);
      if (char !== "," && ++depth > depthMax)
        throw badRequest(`Request decode failed: the body is nested deeper than ${depthMax} levels`);
    }
  }
}

const plainObject = v.custom<object>(
  (value) => typeof value === "object" && value !== null && !Array.isArray(value),
);

/** Not `v.record`, which drops keys such as `constructor` that are valid in metadata. */
function dictionary<Item>(item: v.GenericSchema<unknown, Item>) {
  const entries = v.array(v.tuple([v.string(), item]));
  return v.pipe(
    plainObject,
    v.transform((value): unknown => Object.entries(value)),
    entries,
    v.transform((pairs) => Object.fromEntries(pairs)),
  );
}

const integer = v.union([v.bigint(), v.pipe(v.number(), v.safeInteger())]);
const element = v.nullable(v.string(), "");
const schemas = {
  text: v.string(),
  flag: v.boolean(),
  whole: v.pipe(integer, v.toBigint(), v.minValue(0n), v.ltValue(2n ** 64n)),
  list: v.array(v.unknown()),
  texts: v.array(element),
  pairs: dictionary(element),
  lists: dictionary(
    v.pipe(
      v.unknown(),
      v.transform((value) => [value ?? []].flat()),
      v.array(element),
    ),
  ),
};

/** An object in a request body. Each method throws a ConsulError (400) that names the field if it has the wrong type. */
export class Fields {
  private readonly values = new Map<string, unknown>();
  /** The object's path in errors; empty for the whole body. */
  private readonly place: string;

  constructor(value: unknown, place = "") {
    this.place = place;
    if (value === null || value === undefined) return;
    if (!v.is(plainObject, value)) throw this.wrong("", "an object");
    for (const [name, field] of Object.entries(value)) {
      if (field !== null) this.values.set(nameOf(name), field);
    }
  }

  has(name: string): boolean {
    return this.values.has(nameOf(name));
  }

  /** Whether a field has a non-zero value. Clients send `""`, `0`, `false`, `[]` and `{}` for unset fields. */
  isSet(name: string): boolean {
    return isFilled(this.values.get(nameOf(name)));
  }

  /** Whether no field is set. */
  get isEmpty(): boolean {
    return ![...this.values.values()].some(isFilled);
  }

  /** A field as it was sent; null if it is absent. */
  value(name: string): unknown {
    return this.values.get(nameOf(name)) ?? null;
  }

  text(name: string): string | null {
    return this.read(name, "a string", schemas.text);
  }

  flag(name: string): boolean | null {
    return this.read(name, "true or false", schemas.flag);
  }

  /** An unsigned 64-bit integer. */
  whole(name: string): bigint | null {
    return this.read(name, "a whole number", schemas.whole);
  }

  /** A duration in Go's notation or in nanoseconds, converted to milliseconds. An empty string counts as absent. */
  durationMs(name: string): number | null {
    const value = this.values.get(nameOf(name));
    if (value === undefined || value === "") return null;
    const isNumber = typeof value === "number" || typeof value === "bigint";
    const durationMs = isNumber
      ? Number(value) / 1e6
      : typeof value === "string"
        ? parseDurationMs(value)
        : null;
    if (durationMs === null || durationMs < 0)
      throw badRequest(
        `Request decode failed: ${this.nameIn(name)}: invalid duration ${parsedToJson(value)}; write it as in 10s`,
      );
    return durationMs;
  }

  list(name: string): readonly unknown[] | null {
    return this.read(name, "a list", schemas.list);
  }

  texts(name: string): readonly string[] | null {
    return this.read(name, "a list of strings", schemas.texts);
  }

  object(name: string): Fields | null {
    const value = this.values.get(nameOf(name));
    return value === undefined ? null : new Fields(value, this.nameIn(name));
  }

  /** A list of objects. */
  objects(name: string): readonly Fields[] | null {
    const list = this.list(name);
    return list === null ? null : list.map((value, at) => new Fields(value, `${this.nameIn(name)}[${at}]`));
  }

  /** An object of strings. Its keys keep their spelling. */
  pairs(name: string): Readonly<Record<string, string>> | null {
    return this.read(name, "an object of strings", schemas.pairs);
  }

  /** An object of string lists. Its keys keep their spelling, and a single string counts as a list. */
  lists(name: string): Readonly<Record<string, readonly string[]>> | null {
    return this.read(name, "an object of lists of strings", schemas.lists);
  }

  /** An object of objects, each converted by `read`. Its keys keep their spelling. Empty if the field is absent. */
  mapped<Item>(name: string, read: (fields: Fields) => Item): Readonly<Record<string, Item>> {
    const entries = Object.entries(this.read(name, "an object", plainObject) ?? {});
    return Object.fromEntries(
      entries.map(([key, item]) => [key, read(new Fields(item, `${this.nameIn(name)}.${key}`))] as const),
    );
  }

  private read<Value>(name: string, wanted: string, schema: v.GenericSchema<unknown, Value>): Value | null {
    const value = this.values.get(nameOf(name));
    if (value === undefined) return null;
    const result = v.safeParse(schema, value, { abortEarly: true });
    if (!result.success) throw this.wrong(name, wanted);
    return result.output;
  }

  private nameIn(name: string): string {
    return this.place === "" ? name : `${this.place}.${name}`;
  }

  private wrong(name: string, wanted: string): Error {
    const where = name === "" ? this.place || "the body" : this.nameIn(name);
    return badRequest(`Request decode failed: ${where} must be ${wanted}`);
  }
}

/** Normalizes the name of a field. */
export function nameOf(name: string): string {
  return name.replaceAll("_", "").toLowerCase();
}

/** Whether a value is not the zero value of its type. */
export function isFilled(value: unknown): boolean {
  if (typeof value === "object" && value !== null) return Object.keys(value).length > 0;
  return value !== undefined && value !== "" && value !== 0 && value !== false;
}
