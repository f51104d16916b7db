/**
 * The one place where text is made safe for a terminal.
 *
 * Names, URLs, log lines and error messages come from other people and programs, and a terminal executes the control characters
 * in them. Commands therefore escape nothing themselves: every string that they print passes through {@link encodeLine} or
 * {@link encodeLines}, also into a pipe, which often ends at a terminal too. Keys and values are bytes, and are escaped on a
 * terminal only: see {@link escapeBytes}.
 *
 * An escape is written `\u001b`. That is also JSON's notation, so escaped JSON still parses to the original text.
 */

import { escapeText, unsafePattern } from "@quorate/daemon/escape-text";
import { bytesOfArgument, textOfBytes } from "./raw-arguments.ts";

export { escapeText };

/** Starts a colour sequence of this program. It is random so that foreign text cannot imitate it; it is never printed. */
const ownEscape = `\u001b${Math.random().toString(36).slice(2)}${Math.random().toString(36).slice(2)};`;

const unsafeOrOwn = new RegExp(`${ownEscape}|${unsafePattern}`, "gu");

/** The text in a colour (an SGR code), in a form that {@link encodeLine} lets through. */
export function colour(text: string, code: number): string {
  return `${ownEscape}[${code}m${text}${ownEscape}[0m`;
}

/** The bytes to write for one line. A newline in it is escaped, so that foreign text cannot add a line of its own. */
export function encodeLine(text: string, isTerminal: boolean): Uint8Array {
  const safe = text.replaceAll(unsafeOrOwn, (found) => (found === ownEscape ? "\u001b" : escapeText(found)));
  // A pipe gets an argument that is not UTF-8 back as it was typed.
  return (isTerminal ? null : bytesOfArgument(safe)) ?? Buffer.from(escapeInvalidBytes(safe));
}

/** The bytes to write for a message, which may have several lines. */
export function encodeLines(text: string, isTerminal: boolean): Uint8Array {
  const lines = text.split("\n").map((line) => encodeLine(line, isTerminal));
  return Buffer.concat(lines.flatMap((line, at) => (at === 0 ? [line] : [Buffer.from("\n"), line])));
}

/** Writes a message to this process's standard error, for commands that have no `CommandIo`. */
export function writeError(text: string): void {
  process.stderr.write(encodeLines(text, process.stderr.isTTY));
}

/** A key or value for a terminal: its lines stay lines, and a byte that is not UTF-8 becomes `\xff`. */
export function escapeBytes(bytes: Uint8Array): Uint8Array {
  return encodeLines(textOfBytes(Buffer.from(bytes)).replaceAll("\r\n", "\n"), true);
}

function escapeInvalidBytes(text: string): string {
  return text.replaceAll(
    /[\u{dc80}-\u{dcff}]/gu,
    (byte) => `\\x${(byte.charCodeAt(0) - 0xdc00).toString(16)}`,
  );
}
