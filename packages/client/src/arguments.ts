/**
 * Checks of arguments, for callers without a type checker.
 */

import { isUint8Array } from "node:util/types";
import { describeUnknownOptions } from "@quorate/foundation/options";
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

/** Checks an option's value, which is neither undefined nor null. Throws ClientError `invalid`. */
export type Rule = (name: string, value: never) => unknown;

/** The rule of each option; `true` if the method checks it itself. */
export type Rules<Options> = { readonly [Name in keyof Options]-?: true | Rule };

/** The common rules. */
export const rule = {
  /** Numbers and "true" mean what they say, but "false" would not. */
  flag: (name: string, value: unknown): void => {
    if (typeof value !== "boolean" && typeof value !== "number" && value !== "true")
      throw new ClientError("invalid", `${name} must be true or false, not ${describe(value)}`);
  },
  /** May be fractional or infinite. */
  number: (name: string, value: unknown): void => {
    if (typeof value !== "number" || Number.isNaN(value))
      throw new ClientError("invalid", `${name} must be a number, not ${describe(value)}`);
  },
  integer: (name: string, value: unknown): void => {
    if (!Number.isSafeInteger(value))
      throw new ClientError("invalid", `${name} must be an integer, not ${describe(value)}`);
  },
  text: (name: string, value: unknown): void => {
    if (typeof value !== "string")
      throw new ClientError("invalid", `${name} must be a string, not ${describe(value)}`);
  },
  /** The ID of a lease or a member. */
  id: (name: string, value: unknown): void => {
    if (typeof value !== "bigint")
      throw new ClientError("invalid", `${name} must be a bigint, not ${describe(value)}`);
  },
  texts: (name: string, value: unknown): void => {
    if (!Array.isArray(value))
      throw new ClientError("invalid", `${name} must be an array of strings, not ${describe(value)}`);
    for (const each of value) rule.text(`each of ${name}`, each);
  },
  signal: (_: string, value: AbortSignal): void => checkSignal(value),
  function: checkFunction,
  choice:
    (...choices: readonly string[]): Rule =>
    (name, value) =>
      checkChoice(name, value, choices),
};

const warningsMax = 100;
const warned = new Set<string>();

/** Applies the rules, and warns once of each unknown option. Throws ClientError `invalid`. */
export function checkOptions<Options extends object>(
  method: string,
  options: Partial<Options>,
  rules: Rules<Options>,
): void {
  if (typeof options !== "object" || options === null)
    throw new ClientError("invalid", `the options of ${method} must be an object, not ${describe(options)}`);
  for (const name of Object.keys(options)) {
    const value = options[name as keyof Options];
    if (value === undefined || value === null) continue;
    const check: true | Rule | null = Object.hasOwn(rules, name) ? rules[name as keyof Options] : null;
    if (check === null) warnOfOption(method, name, Object.keys(rules));
    else if (check !== true) check(`the option ${name} of ${method}`, value as never);
  }
}

function warnOfOption(method: string, name: string, known: readonly string[]): void {
  const id = `${method} ${name}`;
  if (warned.size >= warningsMax || warned.has(id)) return;
  warned.add(id);
  const names = Object.fromEntries(known.map((each) => [each, true] as const));
  const [text] = describeUnknownOptions({ [name]: true }, names);
  process.emitWarning(`${method} ignores the unknown option ${text}`, { code: "QUORATE_UNKNOWN_OPTION" });
}

function describe(value: unknown): string {
  if (typeof value === "string") return JSON.stringify(value.length > 40 ? `${value.slice(0, 40)}…` : value);
  if (typeof value === "bigint") return `${value}n`;
  if (Array.isArray(value)) return "an array";
  return typeof value === "object" && value !== null ? "an object" : String(value);
}
