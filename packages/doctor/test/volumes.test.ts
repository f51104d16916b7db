/** Findings about volumes that are full or nearly full. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { describeVolume } from "@quorate/foundation";
import { blankReading, examine, type Reading, readMetrics } from "../src/index.ts";
import { examineLogs, found, type QuorateLine, quorate } from "./written-logs.ts";

const mebibyte = 2 ** 20;

function findingsOf(different: Partial<Reading>) {
  const status = { id: "a1", leader: "a1", term: 3, index: 9, dbBytes: 1, version: "3.7.0", errors: [] };
  const reading = { ...blankReading, name: "a", endpoint: "a:2379", status, readMs: 1, ...different };
  return examine([reading], 1, 0).findings;
}

function metricsOf(sizeMib: number, databaseMib: number, otherMib: number, isFull = false): Partial<Reading> {
  const lines = [
    `quorate_volume_size_bytes{path="/d"} ${sizeMib * mebibyte}`,
    `quorate_volume_free_bytes{path="/d"} ${(sizeMib - databaseMib - otherMib) * mebibyte}`,
    `quorate_volume_used_bytes{path="/d",use="database"} ${databaseMib * mebibyte}`,
    `quorate_volume_used_bytes{path="/d",use="other files"} ${otherMib * mebibyte}`,
    `quorate_volume_full ${Number(isFull)}`,
  ];
  return { metrics: readMetrics(lines.join("\n")) };
}

test("a full volume is critical, and the remedy fits what takes the most room", () => {
  const [own = assert.fail(), ...rest] = findingsOf(metricsOf(64, 50, 11, true));
  assert.deepEqual([own.rule, own.severity, rest], ["disk-full", "critical", []]);
  assert.match(own.cause, /database 50.0 MB, other files 11.0 MB; 3.0 MB of 64.0 MB free at \/d$/);
  assert.match(own.remedy[0] ?? "", /delete the keys/);
  assert.match(findingsOf(metricsOf(64, 11, 50, true))[0]?.remedy[0] ?? "", /other programs' files/);
});

test("a small volume gets a warning well before its reserve, and a large one with gigabytes left gets none", () => {
  const rulesOf = (...sizes: [number, number, number]) =>
    findingsOf(metricsOf(...sizes)).map(({ rule }) => rule);
  assert.deepEqual(rulesOf(64, 54, 0), ["low-resources"]);
  assert.deepEqual(rulesOf(64, 40, 0), []);
  assert.deepEqual(rulesOf(100_000, 1000, 85_000), []);
});

test("logs show a volume that fills, and that it has room again", () => {
  const uses = { log: mebibyte, "other files": 60 * mebibyte };
  const error = describeVolume({ path: "/d", totalBytes: 64 * mebibyte, freeBytes: 3 * mebibyte, uses });
  const fields = { level: "warn", freeBytes: 3 * mebibyte, error };
  const low: QuorateLine = [1, 1, "", { ...fields, event: "disk-space-low" }];
  const full: QuorateLine = [2, 1, "", { ...fields, event: "disk-space-exhausted" }];
  const restored: QuorateLine = [3, 1, "", { event: "disk-space-restored" }];
  const diagnose = (...lines: QuorateLine[]) => examineLogs({ "a.log": quorate("a", lines) });
  assert.deepEqual(found(diagnose(low)), ["warning low-resources: a"]);
  assert.deepEqual(found(diagnose(low, restored)), []);
  assert.deepEqual(found(diagnose(low, full)), ["critical disk-full: a"]);
  assert.deepEqual(found(diagnose(low, full, restored)), ["warning disk-full: a"]);
  const [finding] = diagnose(full).findings;
  assert.match(finding?.title ?? "", /other files 60.0 MB, log 1.0 MB/);
  assert.match(finding?.remedy[0] ?? "", /other programs' files/);
});
