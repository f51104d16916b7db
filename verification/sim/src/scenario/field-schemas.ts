/**
 * The building blocks of the scenario schemas. Each schema's message is a remedy, and {@link parse} adds the path and the value.
 */

import { nearest } from "@quorate/foundation";
import * as v from "valibot";

/** An invalid value in a scenario. */
export class ScenarioError extends Error {
  /** The field, such as `faults[2].selector.mode`; empty for the whole document. */
  readonly path: string;
  readonly value: unknown;
  /** How to correct the value. */
  readonly remedy: string;

  constructor(path: string, value: unknown, remedy: string) {
    const shown = value === undefined ? "missing" : abridged(JSON.stringify(value));
    super(path === "" ? remedy : `${path} is ${shown}: ${remedy}`);
    this.name = "ScenarioError";
    this.path = path;
    this.value = value;
    this.remedy = remedy;
  }
}

const shownMax = 60;

function abridged(text: string): string {
  return text.length <= shownMax ? text : `${text.slice(0, shownMax)}…`;
}

/** A schema that accepts any input and produces an `Output`. */
export type Schema<Output> = v.GenericSchema<unknown, Output>;

/** Validates a value that is at `path` in its document. @throws ScenarioError for the first invalid field */
export function parse<Output>(schema: Schema<Output>, value: unknown, path = ""): Output {
  const result = v.safeParse(schema, value, { abortEarly: true });
  if (result.success) return result.output;
  const [{ path: steps = [], message }] = result.issues;
  const keys = steps.map(({ key }) => (typeof key === "number" ? `[${key}]` : `.${String(key)}`));
  const found = steps.length === 0 ? value : steps.at(-1)?.value;
  throw new ScenarioError(`${path}${keys.join("")}`.replace(/^\./, ""), found, message);
}

/** The longest time in a scenario: one day. */
export const timeMaxMs = 86_400_000;

export const text = v.string("write a string");
export const flag = v.boolean("write true or false");
export const amount = v.message(
  v.pipe(v.number(), v.finite(), v.minValue(0)),
  "write a number of at least 0",
);

/** Adds to a remedy the known name that is nearest to the given one, if any is near. */
export function suggest(remedy: string, given: unknown, known: readonly string[]): string {
  const meant = typeof given === "string" ? nearest(given, known) : null;
  return meant === null ? remedy : `${remedy}; did you mean ${meant}?`;
}

/** Returns a list of names, after the compiler has checked that it has all of `Name`, and no other. */
export function allOf<Name extends string>() {
  return <const Listed extends Name>(
    names: readonly Listed[] & ([Name] extends [Listed] ? unknown : { missing: Exclude<Name, Listed> }),
  ): readonly Name[] => names;
}

/** An integer in [low, high]. */
export function whole(low: number, high: number): Schema<number> {
  const remedy = `write a whole number from ${low} to ${high}`;
  return v.pipe(v.number(remedy), v.safeInteger(remedy), v.minValue(low, remedy), v.maxValue(high, remedy));
}

export function choice<const Choice extends string | number>(choices: readonly Choice[]): Schema<Choice> {
  return v.picklist(choices, ({ input }) =>
    suggest(`write one of ${choices.join(", ")}`, input, choices.map(String)),
  );
}

/** A list, which is empty if it is omitted. */
export function list<Item>(item: Schema<Item>) {
  return v.nullish(v.array(item, "write a list: [ … ]"), []);
}

/** An object whose fields are not validated here. Valibot's own object schemas would also accept a list. */
export function anyObject(remedy = "write an object: { … }") {
  return v.custom<Readonly<Record<string, unknown>>>(
    (value) => typeof value === "object" && value !== null && !Array.isArray(value),
    remedy,
  );
}

/** An object with no fields but these. A field whose value is undefined counts as omitted. */
export function object<const Entries extends v.ObjectEntries>(
  entries: Entries,
): Schema<v.InferOutput<v.StrictObjectSchema<Entries, undefined>>> {
  const remedy = ({ path }: v.StrictObjectIssue): string => {
    const name = String(path?.[0].key);
    const missing = Object.hasOwn(entries, name) ? entries[name] : undefined;
    const message = missing && v.safeParse(missing, undefined).issues?.[0].message;
    const known = Object.keys(entries);
    return message ?? suggest(`no such field here; there are ${known.join(", ")}`, name, known);
  };
  const defined = (fields: object): object =>
    Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined));
  const fields: Schema<v.InferOutput<v.StrictObjectSchema<Entries, undefined>>> = v.strictObject(
    entries,
    remedy,
  );
  // Unknown fields are reported first: a missing field is often a misspelt one.
  const names = v.strictObject(v.entriesFromList(Object.keys(entries), v.optional(v.unknown())), remedy);
  const given = v.pipe(anyObject(), v.transform<Readonly<Record<string, unknown>>, unknown>(defined));
  return v.pipe(given, names as Schema<unknown>, fields);
}

/** A field of a value that has not been validated yet, for schemas that depend on it. */
export function peek(value: unknown, name: string): unknown {
  return v.is(anyObject(), value) ? value[name] : undefined;
}
