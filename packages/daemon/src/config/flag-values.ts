/**
 * Parses and checks the value of each flag. Checks across flags are in `../settings`.
 */

import { findMiswriting, parseDaysMs } from "@quorate/foundation";
import { configError } from "../daemon-error.ts";
import type { Assignment, Assignments } from "./assignment.ts";
import { isEffective } from "./flag.ts";
import { type FlagName, flagNamed, flagTable, type KnownFlag, type SchemaRow } from "./flag-table.ts";

type ChoiceOf<Name extends FlagName> = Extract<SchemaRow, { readonly name: Name }>["choices"][number];

/** The type that `FlagValues.typed` returns for a row. */
type ValueOf<Row extends SchemaRow> = {
  switch: boolean;
  text: string;
  path: string;
  members: string;
  choice: Row["choices"][number];
  whole: number;
  milliseconds: number;
  seconds: number;
  duration: number;
  urls: readonly string[];
  list: readonly string[];
}[Row["kind"]];

/** Derived from the schema, so that the compiler rejects a row whose kind does not fit its option. */
type DirectOptions = {
  readonly [Row in Extract<SchemaRow, { readonly option: string }> as Row["option"]]: ValueOf<Row>;
};

/** The typed values of all flags. Each reader throws a DaemonError for an invalid value. */
export class FlagValues {
  private readonly assignments: Assignments;

  constructor(assignments: Assignments) {
    this.assignments = assignments;
  }

  /** Whether the flag was set, even to its default. */
  has(name: FlagName): boolean {
    return this.assignments.has(name);
  }

  /** The flag and its value for messages: `--name a`, `ETCD_NAME=a`. */
  shown(name: FlagName): string {
    const assignment = this.assignments.get(name);
    if (assignment === undefined) return `--${name} ${flagNamed(name).default}`.trimEnd();
    return describe(assignment);
  }

  text(name: FlagName): string {
    return this.read(name, (text) => text);
  }

  isOn(name: FlagName): boolean {
    return this.read(name, (text) => parseSwitch(text) ?? rejectValue("true or false"));
  }

  number(name: FlagName): number {
    return this.read(name, (text, flag) => {
      const value = parseWhole(text);
      if (!Number.isSafeInteger(value)) return rejectValue(unitOf(flag));
      if (value < flag.min) return rejectValue(`${unitOf(flag)}, at least ${flag.min}`);
      if (value > flag.max) return rejectValue(`${unitOf(flag)}, at most ${flag.max}`);
      return value;
    });
  }

  durationMs(name: FlagName): number {
    return this.read(name, (text, flag) => {
      const value = parseDaysMs(text);
      if (value === null) return rejectValue("a duration with its unit, as in 300ms, 5s or 1h30m");
      if (value < flag.min) return rejectValue(`a duration of at least ${flag.min}ms`);
      return value;
    });
  }

  /** One of the flag's choices, spelled as in the schema. */
  choice<Name extends FlagName>(name: Name): ChoiceOf<Name> {
    return this.read(name, (text, { choices }) => {
      const found = choices.find((choice) => choice.toLowerCase() === text.toLowerCase());
      return (found ?? rejectValue(orList(choices))) as ChoiceOf<Name>;
    });
  }

  /** The options of `startServer` that the schema maps directly from flags. A number without a default is there only if it was set. */
  options(): DirectOptions {
    const entries = flagTable.flatMap((flag) =>
      flag.option === undefined || (flag.kind === "whole" && flag.default === "" && !this.has(flag.name))
        ? []
        : [[flag.option, this.typed(flag)]],
    );
    return Object.fromEntries(entries) as DirectOptions;
  }

  /** The comma-separated items, trimmed. */
  list(name: FlagName): readonly string[] {
    return this.read(name, splitList);
  }

  /** Rejects the value; `wanted` describes a valid one. */
  reject(name: FlagName, wanted: string): never {
    return this.read(name, () => rejectValue(wanted));
  }

  private typed({ name, kind }: KnownFlag): ValueOf<SchemaRow> {
    if (kind === "switch") return this.isOn(name);
    if (kind === "choice") return this.choice(name);
    if (kind === "duration") return this.durationMs(name);
    if (kind === "whole" || kind === "milliseconds" || kind === "seconds") return this.number(name);
    return kind === "list" || kind === "urls" ? this.list(name) : this.text(name);
  }

  private read<Value>(name: FlagName, parse: (text: string, flag: KnownFlag) => Value): Value {
    const assignment = this.assignments.get(name);
    const flag = assignment?.flag ?? flagNamed(name);
    try {
      return parse(assignment?.text ?? flag.default, flag);
    } catch (error) {
      if (!(error instanceof InvalidValue)) throw error;
      throw configError(`${this.shown(name)}: the value must be ${error.wanted}`);
    }
  }
}

/** A whole number as Go reads it: `0x10`, `0o17` or `017`, `0b11`, `1_000`. NaN if the text is invalid. */
function parseWhole(text: string): number {
  const [, sign = "", digits = ""] = /^([+-]?)([0-9][0-9a-zA-Z]*(?:_[0-9a-zA-Z]+)*)$/.exec(text) ?? [];
  const plain = digits.replaceAll("_", "");
  const value = plain === "" ? Number.NaN : Number(/^0[0-9]/.test(plain) ? `0o${plain}` : plain);
  return /[.e]/i.test(plain) && !/^0x/i.test(plain) ? Number.NaN : Number(`${sign}1`) * value;
}

/** Rejects values that are still quoted, or contain a line break. @throws DaemonError */
export function checkWriting(assignments: Assignments): void {
  for (const assignment of assignments.values()) {
    if (assignment.flag.support === "ignored") continue;
    const found = findMiswriting(assignment.text);
    if (found === null) continue;
    throw configError(
      found.unquoted === null
        ? `${assignment.spelling} ${JSON.stringify(assignment.text)}: ${found.problem}`
        : `${describe(assignment)}: ${found.problem}: ${describe({ ...assignment, text: found.unquoted })}`,
    );
  }
}

/** Rejects an invalid choice, even of a flag that nothing reads in this configuration. @throws DaemonError */
export function checkChoices(assignments: Assignments): void {
  const values = new FlagValues(assignments);
  for (const { flag, text } of assignments.values())
    if (flag.kind === "choice" && isEffective(flag) && text !== flag.default) values.choice(flag.name);
}

/** Parses a boolean as Go does; null if it is invalid. */
export function parseSwitch(text: string): boolean | null {
  if (/^(?:1|t|T|true|TRUE|True)$/.test(text)) return true;
  return /^(?:0|f|F|false|FALSE|False)$/.test(text) ? false : null;
}

/** Items between commas. */
export function splitList(text: string): readonly string[] {
  return text
    .split(",")
    .map((item) => item.trim())
    .filter((item) => item !== "");
}

/** An assignment in the syntax of its source. */
export function describe({ spelling, text }: Assignment): string {
  if (spelling.startsWith("--")) return `${spelling} ${text === "" ? '""' : text}`;
  return spelling.includes(" in ") ? spelling.replace(" in ", `: ${text} in `) : `${spelling}=${text}`;
}

class InvalidValue extends Error {
  readonly wanted: string;

  constructor(wanted: string) {
    super(wanted);
    this.wanted = wanted;
  }
}

function rejectValue(wanted: string): never {
  throw new InvalidValue(wanted);
}

/** `a, b or c`. */
function orList(texts: readonly string[]): string {
  return texts.length < 2 ? texts.join("") : `${texts.slice(0, -1).join(", ")} or ${texts.at(-1)}`;
}

function unitOf({ kind }: KnownFlag): string {
  if (kind === "milliseconds") return "a whole number of milliseconds, without a unit";
  return kind === "seconds" ? "a whole number of seconds, without a unit" : "a whole number";
}
