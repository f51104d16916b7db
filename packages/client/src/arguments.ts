/**
 * Checks of arguments, for callers without a type checker.
 */

import { isUint8Array } from "node:util/types";
import { describeUnknownOptions, type OptionNames } from "@quorate/foundation/options";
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

/** Throws ClientError `invalid` unless the value is one of the choices. */
export function checkChoice<const Choice extends string>(
  name: string,
  value: Choice,
  choices: readonly Choice[],
): Choice {
  if (choices.includes(value)) return value;
  throw new ClientError(
    "invalid",
    `${name} must be one of ${choices.map(describe).join(", ")}, not ${describe(value)}`,
  );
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

/** Throws ClientError `invalid` unless the value is a function. */
export function checkFunction(name: string, value: unknown): void {
  if (typeof value !== "function")
    throw new ClientError("invalid", `${name} must be a function, not ${describe(value)}`);
}

/** Throws ClientError `invalid` unless the value is an AbortSignal or absent. */
export function checkSignal(value: AbortSignal | undefined): void {
  if (value === undefined || value === null || typeof value.addEventListener === "function") return;
  const remedy = "for an AbortController, pass its signal";
  throw new ClientError("invalid", `signal must be an AbortSignal, not ${describe(value)}`, { remedy });
}

/** Throws ClientError `invalid` unless the value is a string or bytes. */
export function checkBytes(name: string, value: unknown): void {
  if (typeof value === "string" || isUint8Array(value)) return;
  const remedy = "convert it with String() or JSON.stringify()";
  throw new ClientError("invalid", `${name} must be a string or a Uint8Array, not ${describe(value)}`, {
    remedy,
  });
}

const warningsMax = 100;
const warned = new Set<string>();

/** Warns once of each unknown option. Throws ClientError `invalid` unless the options are an object. */
export function checkOptions<Options extends object>(
  method: string,
  options: Partial<Options>,
  names: OptionNames<Options>,
): void {
  if (typeof options !== "object" || options === null)
    throw new ClientError("invalid", `the options of ${method} must be an object, not ${describe(options)}`);
  for (const text of describeUnknownOptions(options, names)) {
    const warning = `${method} ignores the unknown option ${text}`;
    if (warned.size >= warningsMax || warned.has(warning)) continue;
    warned.add(warning);
    process.emitWarning(warning, { code: "QUORATE_UNKNOWN_OPTION" });
  }
}

function describe(value: unknown): string {
  if (typeof value === "string") return JSON.stringify(value.length > 40 ? `${value.slice(0, 40)}…` : value);
  if (typeof value === "bigint") return `${value}n`;
  if (Array.isArray(value)) return "an array";
  return typeof value === "object" && value !== null ? "an object" : String(value);
}
