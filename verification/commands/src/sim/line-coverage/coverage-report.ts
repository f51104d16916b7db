/**
 * Formats line coverage: a table of packages, and a listing of the lines that were not executed.
 */

import { alignColumns } from "@quorate/terminal/table";
import { adapters } from "./adapters.ts";
import { type LineCoverage, LineState } from "./source-lines.ts";

/** The packages between a user's call and Raft, which whole-stack runs are meant to cover. */
const stackPackages = new Set([
  ...["client", "coordination", "etcd-client", "discovery", "member", "registry"],
  ...["registry-server", "server", "store", "store-member"],
]);
const excludedFiles = new Set(Object.values(adapters).flat());

type SourceFile = readonly [path: string, states: Uint8Array];

/** The table, unless no worker reported its lines, and a warning if any did not. */
export function coverageReport(coverage: LineCoverage, missingWorkers: number): readonly string[] {
  const table = coverage.size === 0 ? ["production lines executed: not counted"] : coverageTable(coverage);
  if (missingWorkers === 0) return table;
  const who = missingWorkers === 1 ? "1 worker process" : `${missingWorkers} worker processes`;
  return [...table, `line coverage is incomplete: ${who} ended before reporting the executed lines`];
}

/** The table, with its legend. */
export function coverageTable(coverage: LineCoverage): readonly string[] {
  const files = sorted(coverage);
  const packageOf = ([path]: SourceFile): string => path.slice(0, path.indexOf("/"));
  const rows = [
    ["package", "lines", "executed", "share", "by loading only", "share of the rest", "excluded"],
    ...[...Map.groupBy(files, packageOf)].map(([name, own]) =>
      rowOf(stackPackages.has(name) ? `${name} *` : name, own),
    ),
    rowOf(
      "all with *",
      files.filter((file) => stackPackages.has(packageOf(file))),
    ),
    rowOf("all", files),
  ];
  return [
    "production lines executed:",
    ...alignColumns(rows, [false, true, true, true, true, true, true]),
    "Types, comments, imports, bare punctuation and generated code do not count as lines.",
    "A line is executed if its first word is. Declarations and constants are executed by loading only.",
    ...Object.entries(adapters).map(([kind, paths]) => `excluded (${kind}): ${paths.join(", ")}`),
  ];
}

function rowOf(name: string, files: readonly SourceFile[]): string[] {
  const counted = files.filter(([path]) => !excludedFiles.has(path));
  const lines = countFrom(LineState.missed, counted);
  const executed = countFrom(LineState.loadedOnly, counted);
  const loaded = executed - countFrom(LineState.executed, counted);
  const excluded = countFrom(LineState.missed, files) - lines;
  const rest = share(executed - loaded, lines - loaded);
  return [name, lines, executed, share(executed, lines), loaded, rest, excluded].map(String);
}

/** One line for each file that has unexecuted lines: its path, their number and their ranges. */
export function uncoveredListing(coverage: LineCoverage): readonly string[] {
  return sorted(coverage).flatMap((file) => {
    const [path, states] = file;
    const lines = countFrom(LineState.missed, [file]);
    const missed = lines - countFrom(LineState.loadedOnly, [file]);
    if (missed === 0 || excludedFiles.has(path)) return [];
    return [`packages/${path}: ${missed} of ${lines} not executed: ${missedRanges(states).join(" ")}`];
  });
}

/** A range continues across lines that do not count. */
function missedRanges(states: Uint8Array): readonly string[] {
  const ranges: { readonly first: number; last: number }[] = [];
  let open: (typeof ranges)[number] | null = null;
  for (const [index, state] of states.entries()) {
    if (state > LineState.missed) open = null;
    if (state !== LineState.missed) continue;
    if (open === null) {
      open = { first: index + 1, last: 0 };
      ranges.push(open);
    }
    open.last = index + 1;
  }
  return ranges.map(({ first, last }) => (first === last ? `${first}` : `${first}-${last}`));
}

/** The number of lines in this state or a higher one. */
function countFrom(lowest: number, files: readonly SourceFile[]): number {
  return files.reduce((sum, [, states]) => sum + states.filter((state) => state >= lowest).length, 0);
}

function share(part: number, whole: number): string {
  return whole === 0 ? "-" : `${(Math.floor((1000 * part) / whole) / 10).toFixed(1)} %`;
}

function sorted(coverage: LineCoverage): readonly SourceFile[] {
  return [...coverage].sort(([one], [other]) => (one < other ? -1 : 1));
}
