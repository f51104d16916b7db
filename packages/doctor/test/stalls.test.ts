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
  logs[member].push([resumedAt, member === "a" ? 1 : 2, "the process was held up", { pausedMs }], ...more);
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

test("doctor: a partition of the leader comes first although a member had also stalled before it", () => {
  const stall = (at: number, term: number, pausedMs: number): QuorateLine => [
    at,
    term,
    "the process was held up",
    { pausedMs },
  ];
  const diagnosis = partition(30, "c", 27, 3000, [stall(4, 1, 700)]);
  assert.deepEqual(found(diagnosis).slice(0, 2), ["warning cut-off: a", "warning held-up: c"]);
});

test("doctor: a stall of the leader comes before an earlier partition of a follower", () => {
  const cutOff: readonly QuorateLine[] = [
    [3, 1, "c does not answer", { silentMs: 900 }],
    [8, 1, "c answers"],
  ];
  const diagnosis = examineLogs(
    cluster({
      a: [...cutOff, [30, 1, "the process was held up", { pausedMs: 10_000 }], [30.1, 2, "the leader is b"]],
      b: [
        ...cutOff,
        [20.4, 2, "is candidate now", { reason: "heartbeat timeout" }],
        [20.5, 2, "is leader now"],
        [21, 2, "a does not answer", { silentMs: 900 }],
        [30, 2, "a answers"],
      ],
      c: [
        ...["a", "b"].map((peer): QuorateLine => [3, 1, `${peer} does not answer`, { silentMs: 900 }]),
        ...["a", "b"].map((peer): QuorateLine => [8, 1, `${peer} answers`]),
        [20.55, 2, "the leader is b"],
        [21, 2, "a does not answer", { silentMs: 900 }],
        [30, 2, "a answers"],
      ],
    }),
  );
  assert.deepEqual(found(diagnosis).slice(0, 2), ["warning held-up: a", "warning cut-off: c"]);
});
