/** Finds the data in a stored value that its reader does not see, and would therefore lose by writing the value back. */

import { isUtf8 } from "node:buffer";
import { isDeepStrictEqual } from "node:util";
import type { KeyValue } from "../keys/key-value.ts";
import type { StandardSchema } from "./standard-schema.ts";

/** No schema can make sense of it. */
const nonsense = Symbol("a test of whether the schema reads this part");

/** Describes the first such part of a valid value, or returns null. `output` is what `schema` has made of the value. */
export async function findUnreadData(
  keyValue: KeyValue,
  schema: StandardSchema<unknown, unknown> | undefined,
  output: unknown,
): Promise<string | null> {
  if (!isUtf8(keyValue.value)) return "is not valid UTF-8";
  if (hasRoundedInteger(keyValue.text())) return "has an integer that JavaScript would round";
  if (schema === undefined) return null;
  for (const path of changedPaths(keyValue.json(), output, [])) {
    // A schema that converts or renames a part depends on it. One that strips it, or has put a fallback in its place, does not.
    const probe = async () => schema["~standard"].validate(withNonsense(keyValue.json(), path));
    const result = await probe().catch(() => null);
    if (result === null || result.issues !== undefined) continue;
    if (isDeepStrictEqual(path.reduce(partOf, result.value), path.reduce(partOf, output)))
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
  if (stored === (output instanceof Date ? output.toJSON() : output)) return;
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
