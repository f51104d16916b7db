/**
 * Declarative flags with typed values: a command's declaration determines the types that its code reads.
 */

import { parseDurationMs } from "@quorate/foundation";
import { InvalidArgumentError, Option } from "commander";

/** One flag; `short` is a letter without its hyphen. */
export type Flag =
  | { readonly kind: "switch"; readonly initial: boolean; readonly short?: string; readonly help: string }
  | {
      readonly kind: "text";
      /** Whether repeated values are joined with commas. */
      readonly adds?: boolean;
      /** Whether the value may contain arbitrary bytes, as keys do. */
      readonly isBytes?: boolean;
      /** An empty value, as from an unset shell variable, is rejected: it would silently choose something else. */
      readonly isNeverEmpty?: boolean;
      readonly initial: string;
      readonly short?: string;
      readonly holder: string;
      readonly help: string;
    }
  | {
      readonly kind: "integer";
      readonly initial: number;
      readonly short?: string;
      readonly holder: string;
      readonly help: string;
    }
  /** In milliseconds once parsed. */
  | {
      readonly kind: "duration";
      readonly initial: number;
      readonly short?: string;
      readonly holder: string;
      readonly help: string;
    };

/** Flags by name, without the leading hyphens. */
export type Flags = Readonly<Record<string, Flag>>;

/** The type of a flag's value. */
export type FlagValue<F extends Flag> = F["kind"] extends "switch"
  ? boolean
  : F["kind"] extends "text"
    ? string
    : number;

/** The values of a command's flags. */
export type FlagValues<F extends Flags> = { readonly [K in keyof F]: FlagValue<F[K]> };

export function toggle(help: string, more: { readonly short?: string; readonly initial?: boolean } = {}) {
  const { initial = false, short } = more;
  return { kind: "switch", help, initial, ...(short === undefined ? {} : { short }) } as const satisfies Flag;
}

export function text(
  holder: string,
  help: string,
  more: {
    readonly short?: string;
    readonly initial?: string;
    readonly adds?: boolean;
    readonly isBytes?: boolean;
    readonly isNeverEmpty?: boolean;
  } = {},
) {
  const { initial = "", short, adds = false, isBytes = false, isNeverEmpty = false } = more;
  return {
    kind: "text",
    help,
    holder,
    initial,
    adds,
    isBytes,
    isNeverEmpty,
    ...(short === undefined ? {} : { short }),
  } as const satisfies Flag;
}

/** With NaN as `initial`, the flag has no default. */
export function integer(holder: string, initial: number, help: string) {
  return { kind: "integer", help, holder, initial } as const satisfies Flag;
}

export function duration(initialMs: number, help: string) {
  return { kind: "duration", help, holder: "duration", initial: initialMs } as const satisfies Flag;
}

/** The name under which the parser stores the flag's value. */
export function attributeOf(name: string): string {
  return plainOption(`--${name}`).attributeName();
}

/** Creates a parser option. As in Go, a name that begins with `no-` is an ordinary name and negates nothing. */
function plainOption(flags: string, help?: string): Option {
  const option = new Option(flags, help);
  option.negate = false;
  return option;
}

/** The flag for the parser. */
export function toOption(name: string, flag: Flag): Option {
  const short = flag.short === undefined ? "" : `-${flag.short}, `;
  if (flag.kind === "switch")
    return plainOption(`${short}--${name}`, flag.initial ? `${flag.help} (default: true)` : flag.help);
  const option = plainOption(`${short}--${name} <${flag.holder}>`, flag.help + initialText(flag));
  return option.argParser((value: string, previous: unknown) => {
    const parsed = parseFlagValue(flag, value);
    if (parsed === null) throw new InvalidArgumentError(`Expected ${wantedOf(flag)}.`);
    const isAdded = flag.kind === "text" && flag.adds === true && typeof previous === "string";
    return isAdded ? `${previous},${value}` : parsed;
  });
}

/** Parses a flag's value; null if it is invalid. */
export function parseFlagValue(flag: Flag, value: string): string | number | boolean | null {
  switch (flag.kind) {
    case "text":
      return value === "" && flag.isNeverEmpty === true ? null : value;
    case "switch":
      return parseSwitch(value);
    case "duration":
      return parseDurationMs(value);
    case "integer": {
      const number = /^[+-]?[0-9]+$/.test(value) ? Number(value) : Number.NaN;
      return Number.isSafeInteger(number) ? number : null;
    }
  }
}

/** What a value of the flag must be, for messages. */
export function wantedOf(flag: Flag): string {
  if (flag.kind === "switch") return "true or false";
  if (flag.kind === "duration") return "a duration with its unit, as in 5s or 250ms";
  return flag.kind === "integer" ? "a whole number" : "a value that is not empty";
}

/** Parses a boolean as Go does; null if it is invalid. */
function parseSwitch(value: string): boolean | null {
  if (/^(?:1|t|T|true|TRUE|True)$/.test(value)) return true;
  return /^(?:0|f|F|false|FALSE|False)$/.test(value) ? false : null;
}

function initialText(flag: Flag): string {
  if (flag.initial === "" || flag.initial === 0 || Number.isNaN(flag.initial)) return "";
  const shown = flag.kind === "duration" ? `${flag.initial / 1000}s` : String(flag.initial);
  return ` (default: ${shown})`;
}
