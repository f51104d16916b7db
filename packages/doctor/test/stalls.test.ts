/**
 * A stall explains only what begins after it.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { cluster, examineLogs, found, type QuorateLine } from "./written-logs.ts";

const lost = (peer: string, term: number): QuorateLine => [11, term, "peer-silent", { peer, silentMs: 900 }];

/** The leader a is partitioned from second 10 until `healedAt`, and one member stalls until `resumedAt`. */
function partition(
  healedAt: number,
  member: "a" | "c",
  resumedAt: number,
  pausedMs: number,
  more: readonly QuorateLine[] = [],
) {
  const logs: Record<"a" | "b" | "c", QuorateLine[]> = {
    a: [
      lost("b", 1),
      lost("c", 1),
      [healedAt, 1, "peer-active", { peer: "b" }],
      [healedAt, 1, "peer-active", { peer: "c" }],
      [healedAt + 0.1, 2, "leader-changed", { peer: "b" }],
    ],
    b: [
      lost("a", 1),
      [11.1, 2, "became-candidate", { reason: "heartbeat timeout" }],
      [11.2, 2, "became-leader"],
      [healedAt, 2, "peer-active", { peer: "a" }],
    ],
    c: [
      lost("a", 1),
      [11.15, 2, "vote-granted", { peer: "b", candidateTerm: 2 }],
      [11.25, 2, "leader-changed", { peer: "b" }],
      [healedAt, 2, "peer-active", { peer: "a" }],
    ],
  };
  logs[member].push([resumedAt, member === "a" ? 1 : 2, "process-stalled", { pausedMs }], ...more);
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
  const peer: readonly QuorateLine[] = [lost("c", 1), [13, 1, "peer-active", { peer: "c" }]];
  const diagnosis = examineLogs(
    cluster({ a: peer, b: peer, c: [[13, 1, "process-stalled", { pausedMs: 2850 }]] }),
  );
  assert.deepEqual(found(diagnosis), ["warning held-up: c"]);
  assert.deepEqual(diagnosis.findings[0]?.evidence.map(({ member }) => member).toSorted(), ["a", "b", "c"]);
});

test("doctor: a partition of the leader comes first although a member had also stalled before it", () => {
  const stall = (at: number, term: number, pausedMs: number): QuorateLine => [
    at,
    term,
    "process-stalled",
    { pausedMs },
  ];
  const diagnosis = partition(30, "c", 27, 3000, [stall(4, 1, 700)]);
  assert.deepEqual(found(diagnosis).slice(0, 2), ["warning cut-off: a", "warning held-up: c"]);
});

test("doctor: a stall of the leader comes before an earlier partition of a follower", () => {
  const cutOff: readonly QuorateLine[] = [
    [3, 1, "peer-silent", { peer: "c", silentMs: 900 }],
    [8, 1, "peer-active", { peer: "c" }],
  ];
  const diagnosis = examineLogs(
    cluster({
      a: [
        ...cutOff,
        [30, 1, "process-stalled", { pausedMs: 10_000 }],
        [30.1, 2, "leader-changed", { peer: "b" }],
      ],
      b: [
        ...cutOff,
        [20.4, 2, "became-candidate", { reason: "heartbeat timeout" }],
        [20.5, 2, "became-leader"],
        [21, 2, "peer-silent", { peer: "a", silentMs: 900 }],
        [30, 2, "peer-active", { peer: "a" }],
      ],
      c: [
        ...["a", "b"].map((peer): QuorateLine => [3, 1, "peer-silent", { peer, silentMs: 900 }]),
        ...["a", "b"].map((peer): QuorateLine => [8, 1, "peer-active", { peer }]),
        [20.55, 2, "leader-changed", { peer: "b" }],
        [21, 2, "peer-silent", { peer: "a", silentMs: 900 }],
        [30, 2, "peer-active", { peer: "a" }],
      ],
    }),
  );
  assert.deepEqual(found(diagnosis).slice(0, 2), ["warning held-up: a", "warning cut-off: c"]);
});
