/**
 * Checks of arguments, for callers without a type checker. A value that would be misread is rejected. One that is outside the
 * types but has the intended effect causes a warning.
 */

import { isTypedArray, isUint8Array } from "node:util/types";
import { describeUnknownOptions } from "@quorate/foundation/options";
import { ClientError } from "./client-error.ts";
import { checkInteger, checkText, describe } from "./value-checks.ts";
import { emitWarning } from "./warning.ts";

export { checkInteger, checkText };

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
  const isByte = (each: unknown): boolean =>
    Number.isInteger(each) && Number(each) >= -128 && Number(each) < 256;
  if ((Array.isArray(value) || isTypedArray(value)) && [...(value as unknown[])].every(isByte))
    return warnOfValue(name, value, "a Uint8Array");
  const remedy = "convert it with String() or JSON.stringify()";
  throw new ClientError("invalid", `${name} must be a string or a Uint8Array, not ${describe(value)}`, {
    remedy,
  });
}

/** Checks an option's value, which is neither undefined nor null. Throws ClientError `invalid`. */
export type Rule = (name: string, value: never) => unknown;

/** The rule of each option; `true` if the method checks it itself. */
export type Rules<Options> = { readonly [Name in keyof Options]-?: true | Rule };

const noPattern = /^(?:false|0|no?|off|null|undefined)$/i;

/** The common rules. */
export const rule = {
  /** Counts as set if it is truthy, which would misread "false". */
  flag: (name: string, value: unknown): void => checkFlag(name, value, noPattern.test(wordOf(value))),
  /** Counts as set only if it is `true`, which would misread "yes". */
  exactFlag: (name: string, value: unknown): void =>
    checkFlag(name, value, value !== "" && !noPattern.test(wordOf(value))),
  /** May be fractional or infinite. */
  number: (name: string, value: unknown): void => {
    if (typeof value !== "number" || Number.isNaN(value))
      throw new ClientError("invalid", `${name} must be a number, not ${describe(value)}`);
  },
  /** A number or its text, for a method that converts it. */
  numeric: (name: string, value: unknown): void => {
    if (typeof value === "string" && value.trim() !== "" && !Number.isNaN(Number(value)))
      warnOfValue(name, value, "a number");
    else rule.number(name, value);
  },
  /** Also allows NaN, which `Number` makes of an unset variable. */
  orNaN:
    (check: Rule): Rule =>
    (name, value) =>
      Number.isNaN(value) ? warnOfValue(name, value, "a number") : check(name, value),
  /** Also allows what an empty variable or `condition && value` gives, for a method that reads it as no value. */
  orFalsy:
    (check: Rule): Rule =>
    (name, value) =>
      (value as unknown) ? check(name, value) : value === "" || warnOfValue(name, value, "undefined"),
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
  /** The method reads any other value as the first choice, which is right for the `synonyms` of that choice. */
  choice:
    (choices: readonly string[], synonyms: RegExp) =>
    (name: string, value: string): void => {
      if (!choices.includes(value) && synonyms.test(wordOf(value)))
        warnOfValue(name, value, describe(choices[0]));
      else checkChoice(name, value, choices);
    },
};

/** Converts a value that has passed `rule.numeric`. */
export function toNumber(value: number | string): number {
  return Number(value);
}

function checkFlag(name: string, value: unknown, isMisread: boolean): void {
  if (typeof value === "boolean" || typeof value === "number" || value === "true") return;
  if (isMisread) throw new ClientError("invalid", `${name} must be true or false, not ${describe(value)}`);
  warnOfValue(name, value, "true or false");
}

function wordOf(value: unknown): string {
  if (Array.isArray(value)) return value.map(wordOf).join();
  return typeof value === "string" ? value.trim() : describe(value);
}

/** A bare value in place of their options is meant as a revision, a TTL or a lease. */
const methodsWithoutBareValue = new Set([
  "get",
  "put",
  "op.put",
  "a map's set",
  "a map's update",
  "a lock or an election",
]);
/** These only copy their options, so null does no harm. */
const methodsWithNull = new Set(["revoke", "revokeLease", "leader"]);
const warningsMax = 100;
const warned = new Set<string>();

/** Applies the rules, and warns once of each unknown option. Throws ClientError `invalid`. */
export function checkOptions<Options extends object>(
  method: string,
  options: Partial<Options>,
  rules: Rules<Options>,
): void {
  if (typeof options !== "object" || options === null) {
    const given: unknown = options;
    if (
      (given === null && !methodsWithNull.has(method)) ||
      given === undefined ||
      (given && methodsWithoutBareValue.has(method))
    )
      throw new ClientError("invalid", `the options of ${method} must be an object, not ${describe(given)}`);
    // A method that is used as a callback gets an array's index or a signal's name.
    return warnOnce(`${method} ignores options that are not an object`);
  }
  for (const name of Object.keys(options)) {
    const value = options[name as keyof Options];
    if (value === undefined || value === null) continue;
    const check: true | Rule | null = Object.hasOwn(rules, name) ? rules[name as keyof Options] : null;
    if (check === null) warnOfOption(method, name, Object.keys(rules));
    else if (check === checkFunction && !value)
      warnOfValue(`the option ${name} of ${method}`, value, "a function");
    else if (check !== true) check(`the option ${name} of ${method}`, value as never);
  }
}

/** Warns once of a value that works, but is not of the declared type. */
export function warnOfValue(name: string, value: unknown, expected: string): void {
  warnOnce(`${name} should be ${expected}, not ${describe(value)}`, name);
}

/** Emits the process warning `QUORATE_ARGUMENT`, once for each ID. */
export function warnOnce(text: string, id = text): void {
  if (isFirstWarning(id)) emitWarning(text, { code: "QUORATE_ARGUMENT" });
}

function isFirstWarning(id: string): boolean {
  if (warned.size >= warningsMax || warned.has(id)) return false;
  warned.add(id);
  return true;
}

function warnOfOption(method: string, name: string, known: readonly string[]): void {
  if (!isFirstWarning(`${method} ${name}`)) return;
  const names = Object.fromEntries(known.map((each) => [each, true] as const));
  const [text] = describeUnknownOptions({ [name]: true }, names);
  emitWarning(`${method} ignores the unknown option ${text}`, { code: "QUORATE_UNKNOWN_OPTION" });
}
