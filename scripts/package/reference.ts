/**
 * Renders docs/reference/api.md: the public and deprecated names of the main subpaths, with the first sentence of each docstring, and a
 * short list of the other subpaths.
 */

import type { PublishedName, PublishedSubpath } from "./api.ts";
import { toMarkdown } from "./markdown-text.ts";
import { anchorOf } from "./option-sections.ts";

/** The subpaths that applications need, in the order of the page, with their purpose. */
const mainSubpaths: ReadonlyMap<string, string> = new Map([
  ["quorate", "`join()`, `connect()`, and starting a member or a server"],
  ["quorate/client", "keys, transactions, watches, leases, locks and the coordination primitives"],
  ["quorate/discovery", "registering, finding and calling services"],
  ["quorate/discovery/grpc", "service discovery for gRPC clients"],
  ["quorate/nestjs", "the NestJS module"],
  ["quorate/node-cron", "node-cron tasks that run on one replica"],
  ["quorate/express-rate-limit", "a cluster-wide store for express-rate-limit"],
  ["quorate/member", "replicating your own state machine"],
  ["quorate/member/node", "starting and rescuing such a member"],
  ["quorate/operations", "snapshots, import, export and repair"],
  ["quorate/sim", "testing under simulated faults"],
  ["quorate/raft", "the Raft core, without I/O"],
]);

/** Subpaths that were renamed, and their current names. */
const formerSubpaths: ReadonlyMap<string, string> = new Map([
  ["quorate/member/store", "quorate/store-member"],
  ["quorate/member/store-node", "quorate/store-member/node"],
]);

const ambiguousNames = [
  "| `startServer` | `quorate`: every setting has a default | `quorate/server`: takes complete settings |",
  "| `compare` | `quorate/client`: builds the conditions of `client.txn()` | `quorate/store`: builds a condition of a store command |",
  "| `rescueMember` | `quorate/operations`: rescues a server's data directory | `quorate/member/node`: rescues a member with your own state machine |",
  "| `restoreSnapshot` | `quorate/operations`: does what `quorate snapshot restore` does | `quorate/store-member/node`: its inner step, which writes the data directory |",
];

/** The text of the API reference. Internal names are omitted. */
export function renderReference(subpaths: readonly PublishedSubpath[]): string {
  const main = [...mainSubpaths.keys()].flatMap((name) =>
    subpaths.filter(({ specifier }) => specifier === name),
  );
  const lines = [
    "# API reference",
    "",
    "This page lists the public names in the main subpaths of the npm package `quorate`. Your editor shows the full docstrings.",
    "A linked name leads to its [options, defaults and members](options.md).",
    "[Stability](../stability.md) describes what may change. `npm run api -- --reference` generates this page from the docstrings.",
    "",
    "| Subpath | Use it for |",
    "|---|---|",
    ...Array.from(mainSubpaths, ([name, use]) => `| [\`${name}\`](#${name.replaceAll("/", "")}) | ${use} |`),
    "",
    "Most applications need no [other subpath](#other-subpaths). Take care with automatic imports of these names:",
    "",
    "| Name | Usual meaning | Other meaning |",
    "|---|---|---|",
    ...ambiguousNames,
    ...main.flatMap(renderSubpath),
    "",
    "## Other subpaths",
    "",
    "These are Quorate's internal components, and former names. They stay importable. Each link lists the exported names.",
    "",
    ...subpaths.filter(({ specifier }) => !mainSubpaths.has(specifier)).map(renderOther),
  ];
  return `${lines.join("\n")}\n`;
}

function renderOther({ specifier, file }: PublishedSubpath): string {
  const current = formerSubpaths.get(specifier);
  return `- [\`${specifier}\`](../../${file})${current === undefined ? "" : `: the former name of \`${current}\``}`;
}

function renderSubpath({ specifier, names }: PublishedSubpath): string[] {
  const { public: current = [], deprecated = [] } = Object.groupBy(names, ({ status }) => status);
  const { value: values = [], type: types = [] } = Object.groupBy(current, ({ kind }) => kind);
  return [
    "",
    `## ${specifier}`,
    ...renderTable("Function, class or constant", values),
    ...renderTable("Type", types),
    ...renderTable("Deprecated", deprecated),
  ];
}

function renderTable(heading: string, names: readonly PublishedName[]): string[] {
  if (names.length === 0) return [];
  const rows = names.map(({ name, declaration: { file, doc, deprecation } }) => {
    // Other packages export other things under the same names.
    const anchor = /^packages\/(?:client|quorate)\//.test(file) ? anchorOf(name) : null;
    const label = anchor === null ? `\`${name}\`` : `[\`${name}\`](options.md#${anchor})`;
    return `| ${label} | ${toMarkdown(firstSentence(deprecation ?? doc))} |`;
  });
  return ["", `| ${heading} | Description |`, "|---|---|", ...rows];
}

/** A sentence ends at a full stop before a space, unless that is inside code or parentheses. */
function firstSentence(text: string): string {
  const masked = text.replaceAll(/`[^`]*`|\([^()]*\)|\b(?:e\.g|i\.e)\./g, (span) => "x".repeat(span.length));
  const end = masked.indexOf(". ");
  return end === -1 ? text : text.slice(0, end + 1);
}
