/** Generates docs/reference/log-events.md from the tables and docstrings of foundation's log-events.ts. */

import { readFileSync } from "node:fs";
import { failureReasons, lifeCycleReasons, logEvents } from "@quorate/foundation/log-events";

const sourcePath = "packages/foundation/src/log-events.ts";

function reasonTable(reasons: Readonly<Record<string, string>>): string {
  const rows = Object.entries(reasons).map(([reason, meaning]) => `| \`${reason}\` | ${meaning}. |`);
  return ["| `reason` | meaning |", "|---|---|", ...rows].join("\n");
}

/** One table for each `// ---` comment in the source, with the codes that follow it. */
function eventTables(): string {
  const source = readFileSync(new URL(`../../../${sourcePath}`, import.meta.url), "utf8");
  const declarations = new Map<string, readonly string[]>(Object.entries(logEvents));
  const [, ...sections] = source.split("\n  // --- ");
  const tables = sections.map((section) => {
    const entries = section.matchAll(/^ {2}\/\*\* (.+) \*\/\n {2}"?([\w-]+)"?: \[/gm);
    const rows = Array.from(entries, ([, meaning, code = ""]) => {
      const [level, ...fields] = declarations.get(code) ?? [];
      return `| \`${code}\` | ${level} | ${meaning} | ${fields.map((field) => `\`${field}\``).join(", ")} |`;
    });
    const heading = `### ${section.split("\n", 1)[0]}\n`;
    return [heading, "| `event` | level | meaning | fields |", "|---|---|---|---|", ...rows].join("\n");
  });
  return tables.join("\n\n");
}

/** The whole page. `command` runs the test that writes it. */
export function logEventsPage(command: string): string {
  return `# Log events

<!-- Generated from ${sourcePath} by: QUORATE_UPDATE=1 ${command} -->

This page lists the fields and codes of a member's log. [Monitoring](../monitoring.md#logs) shows how to collect and read the log.

## Fields

| field | meaning |
|---|---|
| \`level\` | The severity: \`debug\`, \`info\`, \`warn\`, \`error\` or \`fatal\`. |
| \`ts\` | The time, in UTC. |
| \`service\` | Always \`quorate\`. |
| \`node\` | The member's name. |
| \`term\`, \`index\` | The member's Raft term and commit index. |
| \`event\` | A stable [event code](#event-codes). Match this field in alerts and scripts. |
| \`msg\` | A message for people, which may be reworded in any release. |
| \`peer\` | The other member's name, or its hexadecimal ID while it has no name. In a line about a client, the client's address. |
| \`errorClass\` | Why a connection failed: \`dns\`, \`tls\`, \`rejected\`, \`refused\`, \`no-route\`, \`timeout\`, \`closed\` or \`other\`. |
| \`leftOut\` | The number of lines that rate limiting dropped before this line. |
| \`ongoingMs\` | In a repeated line, the time since the problem was first logged. |
| \`trace_id\`, \`span_id\` | In a line about a [traced](../monitoring.md#traces) call, the IDs of its trace and span. |

A server repeats these events while the problem lasts, so that the end of the log shows them: \`quorum-lost\`, \`peer-silent\`, \`peer-unreachable\`, \`rejected-by-peer\`, \`peer-clock-offset\`, \`disk-stalled\`, \`alarm-raised\` and \`isolated\`.

## Event codes

The last column lists the fields that a line always has. A line may have more fields.

${eventTables()}

## Failures

The events \`start-failed\`, \`member-failing\` and \`member-failed\` have one of the reasons below.

A server that cannot start prints one plain line on standard error, in every log format. A server that fails later prints such a line too, if its log goes elsewhere.

\`\`\`text
quorate: /data/a is in use by another running member; stop that one, or choose another --data-dir (event=start-failed reason=data-locked)
\`\`\`

${reasonTable(failureReasons)}

A process that is killed by a signal logs nothing. The signal may come from the kernel's OOM killer, or be a SIGBUS or SIGSEGV from a damaged database file. When the JavaScript heap is exhausted, Node prints \`FATAL ERROR\` without an event code.

## Life cycle

The events \`join-waiting\`, \`identity-conflict\` and \`data-set-aside\` have a \`reason\` when they report a step of a member's [life cycle](../../ARCHITECTURE.md#the-life-cycle-of-a-member). A replica's \`status()\` and the doctor's findings use the same codes.

${reasonTable(lifeCycleReasons)}
`;
}
