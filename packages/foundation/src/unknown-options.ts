/**
 * Reports options that a function would otherwise ignore.
 */

import { nearest } from "./nearest.ts";

/** Every option of a type by name: `true`, or the names of the options inside it where those are checked too. */
export type OptionNames<Options> = {
  readonly [Name in keyof Options]-?: true | OptionNames<NonNullable<Options[Name]>>;
};

type AnyNames = { readonly [name: string]: true | AnyNames };

/**
 * Emits a process warning with the code `QUORATE_UNKNOWN_OPTION` for each own property of `options` that is not in `names` and not
 * undefined. `caller` is the function that the user called. Values never appear in the text, since they may be secrets.
 */
export function warnOfUnknownOptions<Options extends object>(
  caller: string,
  options: Partial<Options>,
  names: OptionNames<Options>,
): void {
  for (const text of describeUnknownOptions(options, names))
    process.emitWarning(`${caller} ignores the unknown option ${text}`, { code: "QUORATE_UNKNOWN_OPTION" });
}

/** The quoted name of each unknown option, followed by a suggestion, for a caller that rejects them. */
export function describeUnknownOptions<Options extends object>(
  options: Partial<Options>,
  names: OptionNames<Options>,
): readonly string[] {
  return [...findUnknown(options, names, "")];
}

/**
 * Describes the first of `names` that `options` has with the value undefined, or returns null. Such a value usually comes from an unset
 * environment variable, and the option's default would put the process into another cluster, or its data into another place.
 */
export function describeUnsetOption<Options extends object>(
  options: Options,
  names: readonly (keyof Options & string)[],
  path = "",
): string | null {
  const name = names.find((each) => each in options && options[each] === undefined);
  return name === undefined
    ? null
    : `${path}${name} is named but undefined, as if an environment variable were unset; give it a value, or leave it out`;
}

function* findUnknown(options: object, names: AnyNames, path: string): Generator<string> {
  for (const [name, value] of Object.entries(options) as [string, unknown][]) {
    if (value === undefined) continue;
    const inner = Object.hasOwn(names, name) ? names[name] : undefined;
    if (inner === undefined) yield `"${path}${name}".${suggest(name, Object.keys(names), path)}`;
    else if (inner !== true && typeof value === "object" && value !== null)
      yield* findUnknown(value, inner, `${path}${name}.`);
  }
}

function suggest(name: string, known: readonly string[], path: string): string {
  const near = nearest(name, known);
  // A word by itself is far from its compounds: `tls` from `clientTls` and `peerTls`.
  const meant =
    near === null ? known.filter((each) => each.toLowerCase().includes(name.toLowerCase())) : [near];
  if (meant.length === 0) return ` Valid options are ${known.join(", ")}.`;
  return ` Did you mean ${meant.map((each) => `"${path}${each}"`).join(" or ")}?`;
}
