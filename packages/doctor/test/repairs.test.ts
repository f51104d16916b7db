/**
 * What the doctor reports about the crashes that lead to a repair, and about the first writes after it.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { cluster, examineLogs, found, type QuorateLine } from "./written-logs.ts";

const line = (atSeconds: number, event: string, fields = {}): QuorateLine => [
  atSeconds,
  1,
  event,
  { event, ...fields },
];
const stop = line(10, "stopping");
const start = (atSeconds: number) => line(atSeconds, "starting");
const follow = (atSeconds: number) => line(atSeconds, "leader-changed", { peer: "a" });
const slowWrite = (atSeconds: number) => line(atSeconds, "disk-slow", { level: "warn", durationMs: 885 });
const repair = [start(30), line(30.2, "repaired", { level: "warn" }), follow(30.5)];

for (const [title, logs, others] of [
  ["starts that crash before it", { c: [stop, start(12), start(20), ...repair] }, ["failed: c"]],
  ["one slow write just after it", { c: [stop, ...repair, slowWrite(31.5)] }, []],
  ["the kill of a running member", { c: repair }, ["killed: c"]],
  [
    "a crash before an earlier, successful start",
    { c: [stop, start(12), start(20), follow(21), line(25, "stopping"), ...repair] },
    ["killed: c"],
  ],
  ["a later slow write", { c: [stop, ...repair, slowWrite(60)] }, ["slow-disk: c"]],
  ["a second slow write", { c: [stop, ...repair, ...[31.5, 32.6].map(slowWrite)] }, ["slow-disk: c"]],
  ["another member's slow write", { b: [slowWrite(31.5)], c: [stop, ...repair] }, ["slow-disk: b"]],
  [
    "simultaneous slow writes",
    { b: [slowWrite(31.5)], c: [stop, ...repair, slowWrite(31.5)] },
    ["shared-disk: b c"],
  ],
] as const)
  test(`beside a repair, the doctor reports ${others[0] ?? "nothing"} for ${title}`, () => {
    assert.deepEqual(
      found(examineLogs(cluster(logs))).toSorted(),
      ["damaged-data: c", ...others].map((finding) => `warning ${finding}`),
    );
  });

test("a lost tail is not reported as a repair, and explains neither a crash nor a slow write", () => {
  const loss = [start(30), line(30.2, "tail-lost", { level: "warn" }), follow(30.5)];
  const report = examineLogs(cluster({ c: [stop, start(12), ...loss, slowWrite(31.5)] }));
  assert.deepEqual(
    found(report).toSorted(),
    ["damaged-data", "killed", "slow-disk"].map((rule) => `warning ${rule}: c`),
  );
  assert.doesNotMatch(JSON.stringify(report), /repaired|damaged-N/);
});
