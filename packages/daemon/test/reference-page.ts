/**
 * Renders docs/reference/configuration.md from the schema.
 */

import { type Flag, type FlagKind, variableSuffix } from "../src/config/flag.ts";
import { schema } from "../src/config/schema.ts";
import { helpNotes } from "../src/config/serve-help.ts";
import { ignoredFlags, rejectedFlags } from "../src/config/unsupported-flags.ts";

const introduction = `# Configuration

This page lists every setting of a member that you run with \`quorate serve\`. For \`join()\`, see [its options](options.md#join).
\`QUORATE_UPDATE=1 npm test -- packages/daemon/test/help.test.ts\` generates the page from the definitions of the flags.

The flags have etcd's names and defaults, except that \`--cors\` and \`--host-whitelist\` keep [web pages](../security.md#web-pages) out,
and that the history is [compacted near the quota](../operations.md#the-quota-is-reached).
Flags marked † exist only in Quorate. Flags marked ‡ also work with the prefix
\`experimental-\`. An unknown flag stops the start, and the error suggests the closest known name.

## Setting a flag

| source | example | precedence |
|---|---|---|
| YAML file (\`--config-file\`) | \`snapshot-count: 5000\` | if a file is given, the other sources are ignored, except for \`--root-password-file\` |
| command line | \`--snapshot-count 5000\` | overrides the environment |
| environment | \`QUORATE_SNAPSHOT_COUNT=5000\` | overrides the \`ETCD_\` variable |
| environment, etcd's names | \`ETCD_SNAPSHOT_COUNT=5000\` | lowest |

- Separate the items of a list with commas. In YAML, you can also write a sequence.
- Give every duration a unit, as in \`300ms\`, \`5s\` or \`1h30m\`. In YAML, a duration without a unit counts nanoseconds, as in etcd.
- A value that still has quotes around it is rejected. A shell removes quotes, but \`docker run --env-file\` does not.
- The member logs each variable that is unknown or overridden, and starts anyway.
- The YAML file is read as etcd reads it: \`yes\` is true, and \`010\` is 8. The file may have etcd's sections
  \`client-transport-security\` and \`peer-transport-security\`.

## Setting an option in a program

The last column of each table names the option that corresponds to the flag. Pass these options to \`startServer\`, or as \`server\`
to \`join\`. An option that ends in \`Ms\` is a number of milliseconds.

\`startServer\` has the defaults of the tables, except that \`advertiseClientUrls\` defaults to \`listenClientUrls\`.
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
    `## Ignored flags\n\nThese etcd flags are accepted and have no effect. The member logs the ones that you have set.\n\n${reasons(ignoredFlags)}`,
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
