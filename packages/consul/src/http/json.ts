/**
 * JSON with 64-bit integers. The flags of keys need them: those that mark locks exceed the precision of a `number`.
 */

/** Both are in Node since version 21, and not in the types yet. */
type ExactJson = {
  rawJSON(text: string): object;
  parse(
    text: string,
    revive: (this: unknown, name: string, value: unknown, context: { readonly source?: string }) => unknown,
  ): unknown;
};
const exact = JSON as unknown as ExactJson;

/** Consul's indentation. */
const indentation = "    ";

/** A whole number for `toJson`, exactly. */
export function jsonNumber(value: bigint): unknown {
  return value <= BigInt(Number.MAX_SAFE_INTEGER) ? Number(value) : exact.rawJSON(String(value));
}

/** A value as text. */
export function toJson(value: unknown, isPretty: boolean): string {
  return isPretty ? `${JSON.stringify(value, null, indentation)}\n` : JSON.stringify(value);
}

/** The length up to which a text is built whole. */
export const pieceChars = 32 * 1024;

/** The text of {@link toJson} in pieces. An object with `toJSON` is one piece. */
export function* jsonPieces(value: unknown, isPretty: boolean): Generator<string> {
  yield* piecesOf(value, isPretty ? "\n" : "");
  if (isPretty) yield "\n";
}

/** `newline` includes the indentation of the value, and is empty for compact JSON. */
function* piecesOf(value: unknown, newline: string): Generator<string> {
  if (typeof value !== "object" || value === null || "toJSON" in value || estimateChars(value) < pieceChars) {
    yield newline === ""
      ? JSON.stringify(value)
      : JSON.stringify(value, null, indentation).replaceAll("\n", newline);
    return;
  }
  const isList = Array.isArray(value);
  const inner = newline && newline + indentation;
  let separator = "";
  yield isList ? "[" : "{";
  for (const name of isList ? value.keys() : Object.keys(value)) {
    const part = (value as Record<string, unknown>)[name];
    if (part === undefined && !isList) continue;
    yield separator + inner + (isList ? "" : `${JSON.stringify(name)}:${newline && " "}`);
    yield* piecesOf(part ?? null, inner);
    separator = ",";
  }
  yield newline + (isList ? "]" : "}");
}

/** Estimates the length of a value as JSON, and stops at `pieceChars`. */
function estimateChars(value: unknown): number {
  if (typeof value === "string") return value.length;
  if (typeof value !== "object" || value === null) return 0;
  if ("toJSON" in value) return pieceChars;
  const nameChars = 16;
  let chars = 0;
  for (const part of Array.isArray(value) ? value : Object.values(value)) {
    chars += nameChars + estimateChars(part);
    if (chars >= pieceChars) break;
  }
  return chars;
}

/** A value that came from {@link parseJson} as text again. */
export function parsedToJson(value: unknown): string {
  return JSON.stringify(value, (_name, part: unknown) =>
    typeof part === "bigint" ? exact.rawJSON(String(part)) : part,
  );
}

/** Parses JSON. Integers that do not fit into a `number` become `bigint`. @throws SyntaxError */
export function parseJson(text: string): unknown {
  // Most texts have no long numbers, and need no second pass over their values.
  if (!/\d{16}/.test(text)) return JSON.parse(text) as unknown;
  return exact.parse(text, (_name, value, { source = "" }) =>
    typeof value === "number" && !Number.isSafeInteger(value) && /^-?\d{1,20}$/.test(source)
      ? BigInt(source)
      : value,
  );
}
