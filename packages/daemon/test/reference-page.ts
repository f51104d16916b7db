/**
 * Renders docs/reference/configuration.md from the schema.
 */

import { type Flag, type FlagKind, variableSuffix } from "../src/config/flag.ts";
import { schema } from "../src/config/schema.ts";
import { helpNotes } from "../src/config/serve-help.ts";
import { ignoredFlags, rejectedFlags } from "../src/config/unsupported-flags.ts";

const introduction = `# Configuration

<!-- Generated from packages/daemon/src/config/schema.ts by: QUORATE_UPDATE=1 npm test -- packages/daemon/test/help.test.ts -->

\`quorate serve\` takes etcd's flags, with etcd's names and defaults. Flags marked † exist only in Quorate. Flags marked ‡ also work
with the prefix \`experimental-\`.

| source | example | precedence |
|---|---|---|
| YAML file (\`--config-file\`) | \`snapshot-count: 5000\` | if a file is given, the other sources are ignored |
| command line | \`--snapshot-count 5000\` | overrides the environment |
| environment | \`QUORATE_SNAPSHOT_COUNT=5000\` | overrides the \`ETCD_\` variable |
| environment, etcd's names | \`ETCD_SNAPSHOT_COUNT=5000\` | lowest |

Lists are separated by commas, and may be sequences in YAML. A bare number for a duration in YAML counts nanoseconds, as in etcd.
The file may use etcd's sections \`client-transport-security\` and \`peer-transport-security\`.

A program that embeds a member passes the options in the last column to \`startServer\` from \`quorate\`. Options that end in \`Ms\` are
numbers of milliseconds. An omitted option has the value that \`quorate serve\` uses without flags, except that
\`advertiseClientUrls\` defaults to \`listenClientUrls\`.
`;

const kindNames: Readonly<Record<FlagKind, string>> = {
  switch: "boolean",
  text: "string",
  path: "path",
  choice: "choice",
  whole: "integer",
  milliseconds: "milliseconds",
  seconds: "seconds",
  duration: "duration",
  urls: "list of URLs",
  list: "list",
  members: "list of NAME=URL",
};

/** The whole page. */
export function referencePage(): string {
  const sections = [...Map.groupBy(schema, (flag) => flag.section)].map(([heading, flags]) => {
    const columns = ["flag and variable", "type", "default", "description", "`startServer` option"];
    return `## ${heading}\n\n${table(columns, flags.map(cells))}`;
  });
  return [
    introduction,
    ...sections,
    `## Ignored flags\n\nThese etcd flags are accepted and have no effect. The log names those that are set.\n\n${reasons(ignoredFlags)}`,
    `## Unsupported flags\n\nThe member does not start if one of these etcd flags is enabled.\n\n${reasons(rejectedFlags)}`,
    `## Notes on timing, signals and exit codes\n\n\`\`\`text\n${helpNotes}\`\`\`\n`,
  ].join("\n");
}

function cells(flag: Flag): readonly string[] {
  const names = `${markedName(flag)}<br>${code(`QUORATE_${variableSuffix(flag.name)}`)}`;
  return [names, typeOf(flag), code(flag.default), prose(flag.help), code(flag.option ?? flag.feeds ?? "")];
}

function typeOf({ kind, choices, unit, min, max }: Flag): string {
  if (kind === "choice") return choices.map(code).join(", ");
  return [
    unit === undefined ? kindNames[kind] : `${kindNames[kind]} (${unit})`,
    ...(min > 0 ? [`at least ${min}${kind === "duration" ? " ms" : ""}`] : []),
    ...(max < Number.MAX_SAFE_INTEGER ? [`at most ${max}`] : []),
  ].join(", ");
}

function reasons(flags: readonly Flag[]): string {
  const rows = [...Map.groupBy(flags, ({ help }) => help)];
  return table(
    ["flags", "reason"],
    rows.map(([help, group]) => [group.map(markedName).join(", "), prose(help)]),
  );
}

function markedName({ name, support, wasExperimental }: Flag): string {
  return `${code(`--${name}`)}${support === "quorate" ? " †" : ""}${wasExperimental ? " ‡" : ""}`;
}

function prose(help: string): string {
  return help.replaceAll(/--[a-z][\w-]*/g, code).replaceAll("*", String.raw`\*`);
}

function code(text: string): string {
  return text === "" ? "" : `\`${text}\``;
}

function table(columns: readonly string[], rows: readonly (readonly string[])[]): string {
  return [columns, columns.map(() => "---"), ...rows].map((row) => `| ${row.join(" | ")} |\n`).join("");
}
