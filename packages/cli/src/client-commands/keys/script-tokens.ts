/**
 * Splits the lines of `txn` and `watch -i` scripts into tokens, including quoted strings with escapes.
 *
 * Lines and tokens are byte strings, with one character per byte, so that a script can name any key.
 */

import { badInput } from "../command-failure.ts";

/** A byte string's bytes. */
export function bytesOfByteString(text: string): Uint8Array {
  return Uint8Array.from(Buffer.from(text, "latin1"));
}

/** Formats a byte string for a message. */
export function showByteString(text: string): string {
  return Buffer.from(text, "latin1").toString("utf8");
}

const simpleEscapes: Readonly<Record<string, string>> = {
  a: "\u0007",
  b: "\b",
  f: "\f",
  n: "\n",
  r: "\r",
  t: "\t",
  v: "\v",
  "\\": "\\",
  "'": "'",
  '"': '"',
};

const escape = /^\\(?:([abfnrtv\\'"])|x([0-9a-fA-F]{2})|([0-3][0-7]{2})|u([0-9a-fA-F]{4})|U([0-9a-fA-F]{8}))/;

/** A quoted string, and the position after it. */
export type QuotedText = { readonly text: string; readonly end: number };

/**
 * Reads the string that begins at `start`: in double quotes with Go's escapes, or literally in single or back quotes.
 * Throws a CommandFailure if it is unterminated or has an invalid escape.
 */
export function readQuoted(line: string, start: number): QuotedText {
  const mark = line[start] ?? "";
  let text = "";
  for (let at = start + 1; at < line.length;) {
    const character = line[at] ?? "";
    if (character === mark) return { text, end: at + 1 };
    if (character !== "\\" || mark !== '"') {
      text += character;
      at += 1;
      continue;
    }
    const found = escape.exec(line.slice(at, at + 10));
    if (found === null) throw badInput(`invalid escape sequence ${showByteString(line.slice(at, at + 2))}`);
    text += unescape(found);
    at += found[0].length;
  }
  throw badInput(`the quote ${showByteString(line.slice(start, start + 12))} is not closed`);
}

function unescape([, simple, hex, octal, short, long]: RegExpExecArray): string {
  if (simple !== undefined) return simpleEscapes[simple] ?? "";
  if (hex !== undefined) return String.fromCharCode(Number.parseInt(hex, 16));
  if (octal !== undefined) return String.fromCharCode(Number.parseInt(octal, 8));
  const code = Number.parseInt(short ?? long ?? "", 16);
  if (code > 0x10ffff) throw badInput(`there is no character \\U${long}`);
  return Buffer.from(String.fromCodePoint(code)).toString("latin1");
}

/** Not `\s`, which includes the byte 0xa0, a part of many characters in UTF-8. */
const space = /[ \t-\r]/;

/**
 * Splits a line at spaces; a token that begins with a quote ends at the closing quote. Throws a CommandFailure if a
 * quote is unterminated or is not followed by a space.
 */
export function splitTokens(line: string): string[] {
  const words: string[] = [];
  for (let at = 0; at < line.length;) {
    const character = line[at] ?? "";
    if (space.test(character)) {
      at += 1;
    } else if (character === '"' || character === "'") {
      const { text, end } = readQuoted(line, at);
      const next = line[end];
      if (next !== undefined && !space.test(next)) {
        throw badInput(`a space is missing after ${showByteString(line.slice(at, end))}`);
      }
      words.push(text);
      at = end;
    } else {
      const length = line.slice(at).search(space);
      const end = length < 0 ? line.length : at + length;
      words.push(line.slice(at, end));
      at = end;
    }
  }
  return words;
}
