/**
 * Formats keys and errors for messages.
 */

import { isUtf8 } from "node:buffer";
import { errorMessage } from "@quorate/foundation";

const named: Readonly<Record<number, string>> = {
  7: "\\a",
  8: "\\b",
  9: "\\t",
  10: "\\n",
  11: "\\v",
  12: "\\f",
  13: "\\r",
  34: '\\"',
  92: "\\\\",
};

const printable = /[\p{L}\p{M}\p{N}\p{P}\p{S}]/u;

/** Quotes like Go's `%q`: invalid UTF-8 becomes `\x..`, and unprintable characters become `\u....`. */
export function quote(text: string | Uint8Array): string {
  const bytes =
    typeof text === "string" ? Buffer.from(text) : Buffer.from(text.buffer, text.byteOffset, text.length);
  const quoted = isUtf8(bytes) ? quoteCharacters(bytes.toString("utf8")) : quoteBroken(bytes);
  return `"${quoted}"`;
}

function quoteCharacters(text: string): string {
  let out = "";
  for (const character of text) out += quoteCharacter(character);
  return out;
}

function quoteCharacter(character: string): string {
  const code = character.codePointAt(0) ?? 0;
  const known = named[code];
  if (known !== undefined) return known;
  if (code < 0x20 || code === 0x7f) return `\\x${code.toString(16).padStart(2, "0")}`;
  if (code === 0x20 || printable.test(character)) return character;
  const digits = code.toString(16);
  return code > 0xffff ? `\\U${digits.padStart(8, "0")}` : `\\u${digits.padStart(4, "0")}`;
}

/** Quotes character by character, and escapes each byte that starts no valid character. */
function quoteBroken(bytes: Buffer): string {
  let out = "";
  for (let at = 0; at < bytes.length;) {
    const length = [1, 2, 3, 4].find(
      (size) => at + size <= bytes.length && isUtf8(bytes.subarray(at, at + size)),
    );
    if (length === undefined) out += `\\x${bytes.toString("hex", at, at + 1)}`;
    else out += quoteCharacter(bytes.toString("utf8", at, at + length));
    at += length ?? 1;
  }
  return out;
}

/** The message of a thrown value, on one line. */
export function messageOf(cause: unknown): string {
  const text = errorMessage(cause);
  return text.trim().replaceAll(/(?<!\s)[^\S\n]*\n\s*/g, "; ");
}
