/**
 * Parses the values of the benchmarks' options.
 */

import { resolve } from "node:path";

/** A mistake on the command line, which is printed without a stack trace. */
export class UsageError extends Error {}

/** Whether `error` is a `UsageError` or comes from Node's `parseArgs`. */
export function isUsageError(error: unknown): error is Error {
  if (error instanceof UsageError) return true;
  return error instanceof Error && "code" in error && String(error.code).startsWith("ERR_PARSE_ARGS");
}

/** Parses an integer of at least `lowest`. @throws UsageError */
export function readNumber(option: string, text: string, lowest: number): number {
  const value = Number(text);
  if (text.trim() !== "" && Number.isSafeInteger(value) && value >= lowest) return value;
  throw new UsageError(`${option} must be an integer of at least ${lowest}, not "${text}"`);
}

/** Resolves a path against the directory in which npm was called, because npm runs scripts in the repository's root. */
export function readPath(path: string | undefined): string | null {
  return path === undefined ? null : resolve(process.env["INIT_CWD"] ?? process.cwd(), path);
}
