/**
 * Renders docs/reference/api.md: the names of each subpath, with the first sentence of each docstring.
 */

import type { PublishedName, PublishedSubpath } from "./api.ts";
import { toMarkdown } from "./markdown-text.ts";
import { anchorOf } from "./option-sections.ts";

/** The subpaths, in the order of the page, with their purpose. */
const purposes: ReadonlyMap<string, string> = new Map([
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
  ["quorate/storage", "the error of a member's disk"],
  ["quorate/transport", "the error of a member's peer links"],
  ["quorate/etcd-api", "calling the registry's gRPC service directly"],
]);

/** The text of the API reference. */
export function renderReference(subpaths: readonly PublishedSubpath[]): string {
  const ordered = [...purposes.keys()].flatMap((name) =>
    subpaths.filter(({ specifier }) => specifier === name),
  );
  const lines = [
    "# API reference",
    "",
    "This page lists everything that the npm package `quorate` exports. Your editor shows the full docstrings.",
    "A linked name leads to its [options, defaults and members](options.md).",
    "[Stability](../stability.md) describes what may change. `npm run api -- --reference` generates this page from the docstrings.",
    "",
    "| Subpath | Use it for |",
    "|---|---|",
    ...Array.from(purposes, ([name, use]) => `| [\`${name}\`](#${name.replaceAll("/", "")}) | ${use} |`),
    "",
    "Two functions have the name `rescueMember`. That of `quorate/operations` rescues a server's data directory, and that of",
    "`quorate/member/node` rescues a member with your own state machine.",
    ...ordered.flatMap(renderSubpath),
  ];
  return `${lines.join("\n")}\n`;
}

function renderSubpath({ specifier, names }: PublishedSubpath): string[] {
  const { value: values = [], type: types = [] } = Object.groupBy(names, ({ kind }) => kind);
  return [
    "",
    `## ${specifier}`,
    ...renderTable("Function, class or constant", values),
    ...renderTable("Type", types),
  ];
}

function renderTable(heading: string, names: readonly PublishedName[]): string[] {
  if (names.length === 0) return [];
  const rows = names.map(({ name, declaration: { file, doc } }) => {
    // Other packages export other things under the same names.
    const anchor = /^packages\/(?:etcd-client|coordination|client|quorate)\//.test(file)
      ? anchorOf(name)
      : null;
    const label = anchor === null ? `\`${name}\`` : `[\`${name}\`](options.md#${anchor})`;
    return `| ${label} | ${toMarkdown(firstSentence(doc))} |`;
  });
  return ["", `| ${heading} | Description |`, "|---|---|", ...rows];
}

/** A sentence ends at a full stop before a space, unless that is inside code or parentheses. */
function firstSentence(text: string): string {
  const masked = text.replaceAll(/`[^`]*`|\([^()]*\)|\b(?:e\.g|i\.e)\./g, (span) => "x".repeat(span.length));
  const end = masked.indexOf(". ");
  return end === -1 ? text : text.slice(0, end + 1);
}
