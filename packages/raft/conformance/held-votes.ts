/**
 * The one difference between etcd-io/raft's scripts and this core. With asynchronous writes, etcd sends a vote request at once, and this
 * core when the candidate's term and log are durable. "Messages and crashes" in the core's README gives the reason.
 */

import { basename } from "node:path";
import type { Directive } from "@quorate/testkit/transcript";

/** The published scripts that have an election with asynchronous writes. */
const scripts = new Set(["async_storage_writes.txt", "async_storage_writes_append_aba_race.txt"]);

type Report = {
  readonly directive: Directive;
  readonly actual: string;
  readonly fault: string | null;
  readonly passed: boolean;
};

/** Whether the difference shows in the script at this path. */
export function hasHeldVotes(path: string): boolean {
  return scripts.has(basename(path));
}

/**
 * Runs a script in which a candidate completes its write before anything is delivered. The directives with votes must together print the
 * expected lines, in any order and with any indentation. All others must be equal byte for byte.
 */
export function runWithHeldVotes(
  directives: readonly Directive[],
  run: (adapted: readonly Directive[]) => Report[],
): Report[] {
  const adapted = directives.flatMap((directive, at) =>
    directive.command === "process-ready" && directives[at - 1]?.command === "campaign"
      ? [directive, { ...directive, command: "process-append-thread", expected: "" }]
      : [directive],
  );
  const reports = run(adapted);
  const moved = reports.filter(
    ({ actual, fault, passed }) => !passed && fault === null && actual.includes("MsgVote"),
  );
  const actual = linesOf(moved.map((report) => report.actual));
  // The script completes that write once more.
  actual.delete("no append work to perform");
  const isSame =
    actual.symmetricDifference(linesOf(moved.map(({ directive }) => directive.expected))).size === 0;
  return reports.map((report) => (isSame && moved.includes(report) ? { ...report, passed: true } : report));
}

function linesOf(outputs: readonly string[]): Set<string> {
  return new Set(outputs.flatMap((output) => output.split("\n").map((line) => line.trim())));
}
