/**
 * Escapes the characters that a terminal would execute. An escape is written `\u001b`, which is also valid in JSON.
 */

/** A pattern for control characters except the tab, line and paragraph separators, and the characters that reorder a line. */
export const unsafePattern = String.raw`[^\P{Cc}\t]|[\u2028-\u202e\u2066-\u2069]`;

const unsafeCharacters = new RegExp(unsafePattern, "gu");

/** The text as a terminal will show it. Newlines are escaped too. Apply colours afterwards. */
export function escapeText(text: string): string {
  return text.replaceAll(unsafeCharacters, (character) => {
    return `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
  });
}

/** The value of a field in a line for people: escaped, and quoted if it could be misread. */
export function valueText(value: unknown): string {
  const text = typeof value === "string" || typeof value === "bigint" ? String(value) : JSON.stringify(value);
  // An ID such as 12e45 is quoted, or a reader would take it for a number.
  return (/^[^\s"=]+$/.test(text) && !/^\d+(?:e\d+)?$/.test(text)) || typeof value !== "string"
    ? escapeText(text)
    : escapeText(JSON.stringify(text));
}
