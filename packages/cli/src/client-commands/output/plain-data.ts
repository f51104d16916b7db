/**
 * Prints the data of a state machine whole: primitives, plain objects, arrays, Map, Set, Date and Uint8Array, with shared references and
 * cycles. `util.inspect` and `JSON.stringify` give up on a large or deeply nested value. docs/monitoring.md specifies the JSON form.
 */

import { encodeLines } from "@quorate/terminal/terminal-text";
import type { Output } from "./output.ts";

/** `text` is indented, and `line` is the same on one line. */
export type DataFormat = "json" | "text" | "line";

/** The output for one value: texts, and the values nested between them. */
type Pieces = Iterable<string | { readonly value: unknown }>;

const inlineLengthMax = 80;
/** A linked list would otherwise need quadratic space. */
const indentLevelsMax = 40;
const chunkLength = 64 * 1024;

/** Writes a value and a newline, with control characters escaped. */
export async function printData(output: Output, value: unknown, format: DataFormat): Promise<void> {
  let chunk = "";
  for (const piece of dataPieces(value, format)) {
    chunk += piece;
    if (chunk.length < chunkLength) continue;
    output.raw(encodeLines(chunk, true));
    chunk = "";
    await output.drained();
  }
  output.raw(encodeLines(`${chunk}\n`, true));
}

/** A value on one line, shortened to a length. */
export function dataExcerpt(value: unknown, lengthMax: number): string {
  let text = "";
  for (const piece of dataPieces(value, "line")) {
    text += piece;
    if (text.length > lengthMax) return `${text.slice(0, lengthMax - 1).toWellFormed()}…`;
  }
  return text;
}

function* dataPieces(root: unknown, format: DataFormat): Generator<string, void, undefined> {
  const shared = findShared(root);
  const ids = new Map<unknown, number>();
  const isJson = format === "json";
  function* piecesOf(value: unknown, depth: number): Pieces {
    const known = ids.get(value);
    if (known !== undefined) {
      yield isJson ? `{"$ref":${known}}` : `<same as #${known}>`;
      return;
    }
    const id = shared.has(value) ? ids.set(value, ids.size + 1).size : null;
    if (id !== null) yield isJson ? `{"$id":${id},"$value":` : `#${id} `;
    if (!isContainer(value)) yield isJson ? leafJson(value) : leafText(value);
    else if (isJson) yield* containerJson(value);
    else yield* containerText(value, format === "line" || isShort(value) ? null : depth);
    if (id !== null && isJson) yield "}";
  }
  const stack = [piecesOf(root, 0)[Symbol.iterator]()];
  for (let top = stack.at(-1); top !== undefined; top = stack.at(-1)) {
    const step = top.next();
    if (step.done === true) stack.pop();
    else if (typeof step.value === "string") yield step.value;
    else stack.push(piecesOf(step.value.value, stack.length)[Symbol.iterator]());
  }
}

/** The objects that occur more than once. */
function findShared(root: unknown): ReadonlySet<unknown> {
  const [seen, shared] = [new Set([root]), new Set<unknown>()];
  for (const value of seen)
    if (isContainer(value))
      for (const [, child] of entriesOf(value))
        if (typeof child === "object" && child !== null) (seen.has(child) ? shared : seen).add(child);
  return shared;
}

function isContainer(value: unknown): value is object {
  return (
    typeof value === "object" && value !== null && !(value instanceof Date || value instanceof Uint8Array)
  );
}

function leafJson(value: unknown): string {
  if (value === undefined) return '{"$undefined":true}';
  if (typeof value === "bigint") return `{"$bigint":"${value}"}`;
  if (typeof value === "number" && (!Number.isFinite(value) || Object.is(value, -0)))
    return `{"$number":"${leafText(value)}"}`;
  if (value instanceof Date) return `{"$date":${JSON.stringify(value)}}`;
  if (value instanceof Uint8Array) return `{"$bytes":"${value.toBase64()}"}`;
  return JSON.stringify(value);
}

function* containerJson(container: object): Pieces {
  const [open, close] =
    container instanceof Map
      ? ['{"$map":[', "]}"]
      : container instanceof Set
        ? ['{"$set":[', "]}"]
        : Array.isArray(container)
          ? ["[", "]"]
          : ["{", "}"];
  yield open;
  let comma = "";
  for (const [key, value] of entriesOf(container)) {
    if (container instanceof Map) yield* [`${comma}[${leafJson(key)},`, { value }, "]"];
    else if (open === "{") yield* [`${comma}${JSON.stringify(key).replace(/^"\$/, '"$$$$')}:`, { value }];
    else yield* [comma, { value }];
    comma = ",";
  }
  yield close;
}

function leafText(value: unknown): string {
  if (typeof value === "string") return JSON.stringify(value);
  if (typeof value === "bigint") return `${value}n`;
  if (value instanceof Date) return `Date(${value.toJSON() ?? "invalid"})`;
  if (value instanceof Uint8Array) return `Bytes(${value.toHex()})`;
  return Object.is(value, -0) ? "-0" : String(value);
}

/** With a depth, each element has its own line. */
function* containerText(container: object, depth: number | null): Pieces {
  const isArray = Array.isArray(container);
  const isCollection = container instanceof Map || container instanceof Set;
  const space = (level: number): string =>
    depth === null ? (isArray ? "" : " ") : `\n${"  ".repeat(Math.min(indentLevelsMax, depth + level))}`;
  if (isCollection) yield `${container instanceof Map ? "Map" : "Set"}(${container.size}) `;
  yield isArray ? "[" : "{";
  let isFirst = true;
  for (const [key, value] of entriesOf(container)) {
    yield isFirst ? space(1) : `,${space(1) || " "}`;
    if (container instanceof Map) yield `${leafText(key)} => `;
    else if (!isArray && !isCollection)
      yield `${/^[A-Za-z_$][\w$]*$/.test(String(key)) ? String(key) : leafText(key)}: `;
    yield { value };
    isFirst = false;
  }
  yield `${isFirst ? "" : space(0)}${isArray ? "]" : "}"}`;
}

/** Whether a container has only a few short leaves. */
function isShort(container: object): boolean {
  let length = 0;
  for (const [key, value] of entriesOf(container)) {
    if (isContainer(value)) return false;
    length += leafText(key).length + leafText(value).length + 2;
    if (length > inlineLengthMax) return false;
  }
  return true;
}

/** A Map's keys are primitives. */
function entriesOf(container: object): Iterable<readonly [unknown, unknown]> {
  const isKeyed = container instanceof Map || container instanceof Set || Array.isArray(container);
  return isKeyed ? container.entries() : Object.entries(container);
}
