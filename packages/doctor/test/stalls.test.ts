/**
 * A stall explains only what begins after it.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { cluster, examineLogs, found, type QuorateLine } from "./written-logs.ts";

const lost = (peer: string, term: number): QuorateLine => [
  11,
  term,
  `${peer} does not answer`,
  { silentMs: 900 },
];

/** The leader a is partitioned from second 10 until `healedAt`, and one member stalls until `resumedAt`. */
function partition(healedAt: number, member: "a" | "c", resumedAt: number, pausedMs: number) {
  const logs: Record<"a" | "b" | "c", QuorateLine[]> = {
    a: [
      lost("b", 1),
      lost("c", 1),
      [healedAt, 1, "b answers"],
      [healedAt, 1, "c answers"],
      [healedAt + 0.1, 2, "the leader is b"],
    ],
    b: [
      lost("a", 1),
      [11.1, 2, "is candidate now", { reason: "heartbeat timeout" }],
      [11.2, 2, "is leader now"],
      [healedAt, 2, "a answers"],
    ],
    c: [
      lost("a", 1),
      [11.15, 2, "votes for b", { candidateTerm: 2 }],
      [11.25, 2, "the leader is b"],
      [healedAt, 2, "a answers"],
    ],
  };
  logs[member].push([resumedAt, member === "a" ? 1 : 2, "the process was held up", { pausedMs }]);
  logs[member].sort(([one], [other]) => one - other);
  return examineLogs(cluster(logs));
}

for (const [what, diagnose, stalled] of [
  ["another member stalls briefly near its end", () => partition(30, "c", 27, 800), null],
  ["the former leader stalls briefly just after the election", () => partition(18, "a", 12.6, 800), null],
  ["another member stalls for long near its end", () => partition(30, "c", 27, 3000), "c"],
  ["the former leader stalls for long soon after the election", () => partition(18, "a", 15.5, 3000), "a"],
] as const)
  test(`doctor: a partition is the first finding, with its own evidence, if ${what}`, () => {
    const diagnosis = diagnose();
    assert.deepEqual(
      found(diagnosis).filter((one) => !one.startsWith("info")),
      ["warning cut-off: a", ...(stalled === null ? [] : [`warning held-up: ${stalled}`])],
    );
    if (stalled !== null) assert.equal(diagnosis.findings[1]?.evidence.length, 1);
  });

test("doctor: a stall is the only finding, and cites the peers, if they have lost contact during it", () => {
  const peer: readonly QuorateLine[] = [lost("c", 1), [13, 1, "c answers"]];
  const diagnosis = examineLogs(
    cluster({ a: peer, b: peer, c: [[13, 1, "the process was held up", { pausedMs: 2850 }]] }),
  );
  assert.deepEqual(found(diagnosis), ["warning held-up: c"]);
  assert.deepEqual(diagnosis.findings[0]?.evidence.map(({ member }) => member).toSorted(), ["a", "b", "c"]);
});
