/**
 * The names of a server's settings, for detecting misspelled ones. They derive from the schema.
 */

import type { OptionNames } from "@quorate/foundation/options";
import type { ServerSettings } from "@quorate/server";
import type { SchemaRow } from "../config/flag-table.ts";
import { schema } from "../config/schema.ts";

type Head<Path> = Path extends `${infer Name}.${string}` ? Name : Path;
type DeclaredName =
  | Extract<SchemaRow, { readonly option: string }>["option"]
  | Head<Extract<SchemaRow, { readonly feeds: string }>["feeds"]>;

/** The top-level names, without the names inside them. */
export const declaredNames = Object.fromEntries(
  schema
    .flatMap(({ option, feeds }) => option ?? feeds ?? [])
    .map((path) => [path.replace(/\..*/, ""), true]),
) as Readonly<Record<DeclaredName, true>>;

type FedPath = Extract<SchemaRow, { readonly feeds: string }>["feeds"];
type NameIn<Group extends string, Path = FedPath> = Path extends `${Group}.${infer Name}` ? Name : never;

/** The names that the schema declares inside the given settings. */
function namesIn<Group extends keyof ServerSettings>(
  ...groups: readonly Group[]
): Readonly<Record<NameIn<Group>, true>> {
  const entries = schema.flatMap(({ feeds = "" }) => {
    const [group, name] = feeds.split(".");
    return name !== undefined && groups.some((wanted) => wanted === group) ? [[name, true]] : [];
  });
  return Object.fromEntries(entries) as Record<NameIn<Group>, true>;
}

/** Both settings have one type, though some of its names have a flag for only one of them. */
const tlsNames = namesIn("clientTls", "peerTls");

/** The names of {@link ServerSettings}. This does not compile if a setting has no row in the schema. */
export const serverSettingNames: OptionNames<ServerSettings> = {
  ...declaredNames,
  clientTls: tlsNames,
  peerTls: tlsNames,
  auth: namesIn("auth"),
  // One flag, --backup-retention, feeds both limits.
  backups: { ...namesIn("backups"), keptCount: true, keptMs: true },
  autopilot: { ...namesIn("autopilot"), recoverAfterMs: true, startTimeoutMs: true },
  registry: namesIn("registry"),
  encryption: namesIn("encryption"),
};
