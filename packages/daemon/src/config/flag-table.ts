/**
 * Looks up the flags of the schema by name or by environment variable.
 */

import { nearest } from "@quorate/foundation";
import { type Flag, variableSuffix } from "./flag.ts";
import { schema } from "./schema.ts";
import { ignoredFlags, rejectedFlags } from "./unsupported-flags.ts";

const rows = [...schema, ...ignoredFlags, ...rejectedFlags] as const;

/** Any row of the schema, with its literal types. */
export type SchemaRow = (typeof schema)[number];

/** The name of a flag. */
export type FlagName = (typeof rows)[number]["name"];

/** A row of the table. */
export type KnownFlag = Flag & { readonly name: FlagName };

/** Every flag. */
export const flagTable: readonly KnownFlag[] = rows;

const experimental = "experimental-";

const byName: ReadonlyMap<string, KnownFlag> = new Map(
  flagTable.flatMap((flag): [string, KnownFlag][] => [
    [flag.name, flag],
    ...(flag.wasExperimental ? ([[`${experimental}${flag.name}`, flag]] as [string, KnownFlag][]) : []),
  ]),
);

const byVariable: ReadonlyMap<string, KnownFlag> = new Map(
  [...byName].map(([name, flag]) => [variableSuffix(name), flag]),
);

/** The flag with this current or experimental name. */
export function findFlag(name: string): KnownFlag | undefined {
  return byName.get(name);
}

/** The flag for the part of a variable's name after `ETCD_` or `QUORATE_`. */
export function findVariable(suffix: string): KnownFlag | undefined {
  return byVariable.get(suffix);
}

/** The row of a known flag. */
export function flagNamed(name: FlagName): KnownFlag {
  const flag = byName.get(name);
  if (flag === undefined) throw new Error(`there is no flag ${name}`);
  return flag;
}

/** The known name that is closest to a misspelled one; null if none is close. */
export function suggestFlag(name: string): string | null {
  return nearest(name, [...byName.keys()]);
}
