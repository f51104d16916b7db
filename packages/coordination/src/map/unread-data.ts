/** Finds the data in a stored value that its reader does not see, and would therefore lose by writing the value back. */

import { isUtf8 } from "node:buffer";
import { isDeepStrictEqual } from "node:util";
import type { KeyValue } from "@quorate/etcd-client/key-value";
import { temporalClassOf } from "@quorate/foundation";
import type { StandardSchema } from "./standard-schema.ts";

/** No schema can make sense of it. */
const nonsense = Symbol("a test of whether the schema reads this part");
/** A fallback that picks one of two values at random passes for a conversion once in 2 ** 33 times. */
const repetitions = 32;

/** Describes the first such part of a valid value, or returns null. `output` is what `schema` has made of the value. */
export async function findUnreadData(
  keyValue: Pick<KeyValue, "value" | "text">,
  schema: StandardSchema<unknown, unknown> | undefined,
  output: unknown,
): Promise<string | null> {
  if (!isUtf8(keyValue.value)) return "is not valid UTF-8";
  if (hasRoundedInteger(keyValue.text())) return "has an integer that JavaScript would round";
  return findDroppedData(keyValue.text(), schema, output);
}

/** The part of {@link findUnreadData} that depends on the schema, for a JSON text. */
export async function findDroppedData(
  text: string,
  schema: StandardSchema<unknown, unknown> | undefined,
  output: unknown,
): Promise<string | null> {
  if (schema === undefined) return null;
  for (const path of changedPaths(JSON.parse(text), output, [])) {
    /** Whether a value gives the same output at this path; null if the schema rejects it. */
    const givesSame = async (value: unknown): Promise<boolean | null> => {
      const validate = async () => schema["~standard"].validate(value);
      const result = await validate().catch(() => null);
      if (result === null || result.issues !== undefined) return null;
      return isDeepStrictEqual(path.reduce(partOf, result.value), path.reduce(partOf, output));
    };
    // A schema that converts or renames a part depends on it. One that strips it, or has put a fallback in its place, does not.
    let isDropped = await givesSame(withNonsense(JSON.parse(text), path));
    // The difference may come from a fallback that varies, such as a random ID. A conversion repeats its result.
    for (let count = 0; isDropped === false && count < repetitions; count++)
      isDropped = (await givesSame(JSON.parse(text))) !== true;
    if (isDropped === true)
      return `has data that the schema drops or replaces${path.length > 0 ? `, at ${path.join(".")}` : ""}`;
  }
  return null;
}

function hasRoundedInteger(text: string): boolean {
  let isRounded = false;
  if (/\d{16}/.test(text))
    JSON.parse(text, (_, value: unknown, { source = "" }: { source?: string } = {}) => {
      isRounded ||= /^-?\d{16,}$/.test(source) && String(value) !== source;
    });
  return isRounded;
}

/** The paths at which the output lacks the stored part, or has another one. What the output adds is no loss. */
function* changedPaths(
  stored: unknown,
  output: unknown,
  path: readonly string[],
): Generator<readonly string[]> {
  const isTime = output instanceof Date || temporalClassOf(output) !== null;
  if (stored === (isTime ? (output as { toJSON(): string }).toJSON() : output)) return;
  if (!isContainer(stored) || !isContainer(output) || Array.isArray(stored) !== Array.isArray(output))
    yield path;
  if (!isContainer(stored)) return;
  for (const [name, part] of Object.entries(stored))
    yield* changedPaths(part, partOf(output, name), [...path, name]);
}

function withNonsense(value: unknown, [name, ...rest]: readonly string[]): unknown {
  if (name === undefined || !isContainer(value)) return nonsense;
  value[name] = withNonsense(value[name], rest);
  return value;
}

function partOf(value: unknown, name: string): unknown {
  if (value instanceof Map) return value.get(name);
  if (value instanceof Set) return [...value][Number(name)];
  return isContainer(value) && Object.hasOwn(value, name) ? value[name] : undefined;
}

function isContainer(value: unknown): value is Record<string, unknown> {
  return typeof value === "object" && value !== null;
}
