/**
 * Recovers the exact bytes of this process's arguments. Keys and values are bytes, but Node decodes arguments as UTF-8
 * and substitutes the same replacement character for every invalid byte, so different keys would become equal.
 *
 * In a string, an invalid byte is represented by the lone surrogate U+DC00 + byte, which valid UTF-8 never produces.
 * `bytesOf` converts it back. Text arguments reject it: see {@link isText}.
 */

import { isUtf8 } from "node:buffer";
import { readFileSync } from "node:fs";
import type { Command } from "commander";
import { invalidTextError } from "./command-error.ts";

/** The character that Node substitutes for an invalid UTF-8 byte. */
const replacement = "\ufffd";
/** Represents invalid bytes whose value the platform does not provide. */
const unknownByte = "\udfff";

/** The arguments after the script's path. */
export function rawArguments(): string[] {
  const args = process.argv.slice(2);
  // An argument without a replacement character has lost no bytes.
  if (!args.some((arg) => arg.includes(replacement))) return args;
  const own = restoreArguments(args, readCommandLine());
  // A package manager has already decoded the arguments, so a replacement character that it passes on may stand for any byte.
  const isDecoded = "npm_execpath" in process.env && own.some((arg) => arg.includes(replacement));
  return isDecoded ? restoreArguments(args, null) : own;
}

/**
 * Restores the arguments' bytes from a command line, in which each argument ends with a zero byte and other arguments
 * may come first. The command line is null if it is unknown.
 */
export function restoreArguments(args: readonly string[], raw: Buffer | null): string[] {
  const found = raw === null ? [] : splitAtZeros(raw).slice(-args.length);
  return args.map((arg, at) => {
    if (!arg.includes(replacement)) return arg;
    const bytes = found[at];
    return bytes?.toString("utf8") === arg ? textOfBytes(bytes) : arg.replaceAll(replacement, unknownByte);
  });
}

function readCommandLine(): Buffer | null {
  try {
    return readFileSync("/proc/self/cmdline");
  } catch {
    return null;
  }
}

function splitAtZeros(raw: Buffer): Buffer[] {
  const parts: Buffer[] = [];
  for (let from = 0; from < raw.length;) {
    const end = raw.indexOf(0, from);
    const to = end < 0 ? raw.length : end;
    parts.push(raw.subarray(from, to));
    from = to + 1;
  }
  return parts;
}

/** Converts bytes to a string losslessly. */
export function textOfBytes(bytes: Buffer): string {
  if (isUtf8(bytes)) return bytes.toString("utf8");
  let text = "";
  for (let at = 0; at < bytes.length;) {
    const length = [1, 2, 3, 4].find(
      (size) => at + size <= bytes.length && isUtf8(bytes.subarray(at, at + size)),
    );
    text +=
      length === undefined
        ? String.fromCharCode(0xdc00 + (bytes[at] ?? 0))
        : bytes.toString("utf8", at, at + length);
    at += length ?? 1;
  }
  return text;
}

/** Whether an argument is valid UTF-8. */
export function isText(argument: string): boolean {
  return argument.isWellFormed();
}

/** The bytes of an argument; null if the platform did not provide them. */
export function bytesOfArgument(argument: string): Uint8Array<ArrayBuffer> | null {
  if (argument.includes(unknownByte)) return null;
  if (isText(argument)) return Uint8Array.from(Buffer.from(argument));
  const parts = argument.split(/([\u{dc80}-\u{dcff}])/u);
  return Uint8Array.from(
    Buffer.concat(
      parts.map((part, at) => (at % 2 === 0 ? Buffer.from(part) : Buffer.of(part.charCodeAt(0) - 0xdc00))),
    ),
  );
}

/** Makes commands that take only text, including file names, reject invalid UTF-8 before they run. */
export function rejectInvalidText(commands: readonly Command[]): void {
  for (const command of commands) {
    command.hook("preAction", (_command, action) => {
      const given = [...action.args, ...Object.values(action.opts<Record<string, unknown>>())];
      if (given.every((value) => typeof value !== "string" || isText(value))) return;
      throw invalidTextError(action.name());
    });
  }
}
