/**
 * File arguments, where `-` means standard input or standard output.
 */

import type { Readable, Writable } from "node:stream";
import type { FileInput } from "@quorate/operations";
import { writeOutput } from "@quorate/operations/files";

/** Whether a path means standard input. */
export function isStandardInput(path: string): boolean {
  return path === "-" || path === "/dev/stdin" || path === "/dev/fd/0";
}

/** Whether a path means standard output. */
export function isStandardOutput(path: string): boolean {
  return path === "-" || path === "/dev/stdout" || path === "/dev/fd/1";
}

/** The input that an argument names. Standard input is opened only if it is named. */
export function inputOf(path: string, io: { readonly stdin: Readable }): FileInput {
  return isStandardInput(path) ? { name: "standard input", stream: io.stdin } : path;
}

/** The output that an argument names. */
export function outputOf(path: string, io: { readonly stdout: Writable }): string | Writable {
  return isStandardOutput(path) ? io.stdout : path;
}

/** Writes a text to standard output, or replaces a file with it atomically. */
export function writeText(path: string, text: string): Promise<void> {
  return writeOutput(outputOf(path, process), {}, (write) => write(text));
}
