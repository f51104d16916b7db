/**
 * The checks of numbers and texts. The dashboard's page runs them too, so this file does not need Node.
 */

import { ClientError } from "./client-error.ts";

/** Throws ClientError `invalid` unless the value is an integer in `[least, most]`. */
export function checkInteger(
  name: string,
  value: number,
  least: number,
  most = Number.MAX_SAFE_INTEGER,
): number {
  if (Number.isSafeInteger(value) && value >= least && value <= most) return value;
  const isOpen =
    most === Number.MAX_SAFE_INTEGER && least >= 0 && !(typeof value === "number" && value > most);
  const range = isOpen ? `of at least ${least}` : `from ${least} to ${most}`;
  throw new ClientError("invalid", `${name} must be an integer ${range}, not ${describe(value)}`);
}

/** Throws ClientError `invalid` unless the value is well-formed text of 1 to `lengthMax` characters. */
export function checkText(name: string, value: string, lengthMax: number): string {
  if (typeof value === "string" && value !== "" && value.length <= lengthMax && value.isWellFormed())
    return value;
  throw new ClientError(
    "invalid",
    `${name} must be a string of 1 to ${lengthMax} Unicode characters, not ${describe(value)}`,
  );
}

/** A rejected value, as an error message shows it. */
export function describe(value: unknown): string {
  if (typeof value === "string") return JSON.stringify(value.length > 40 ? `${value.slice(0, 40)}…` : value);
  if (typeof value === "bigint") return `${value}n`;
  if (Array.isArray(value)) return "an array";
  return typeof value === "object" && value !== null ? "an object" : String(value);
}
