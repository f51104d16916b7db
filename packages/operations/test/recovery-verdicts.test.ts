/**
 * The verdicts of `verifyCluster` and `checkRecovery`.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { compareMetrics } from "../src/recovery/load-metrics.ts";
import { confirmed, judge } from "../src/recovery/state-comparison.ts";

test("a member that differs from a majority is wrong; without a majority there is no verdict", () => {
  const verdicts = (...sums: readonly string[]): readonly string[] =>
    judge(
      sums.map((sha256, at) => ({ id: `${at}`, name: `m${at}`, endpoint: "x", sha256, problem: "" })),
    ).map(({ verdict }) => verdict);
  assert.deepEqual(verdicts("a", "a", "b"), ["same", "same", "differs"]);
  assert.deepEqual(verdicts("a", "b"), ["unknown", "unknown"]);
  assert.deepEqual(verdicts("a", "b", ""), ["unknown", "unknown", "unknown"]);
  assert.deepEqual(verdicts("a", "", ""), ["same", "unknown", "unknown"]);
  assert.deepEqual(verdicts("a", "a", "b", "b", "b"), ["differs", "differs", "same", "same", "same"]);
});

test("a metric regresses if it is worse both by percentage and by an absolute minimum", () => {
  const metrics = {
    writesPerSecond: 1000,
    medianMs: 2,
    p99Ms: 8,
    errors: 0,
    memoryMiB: 100,
    cpuMsPerThousand: 100,
  };
  const worse = (changes: object): readonly string[] =>
    compareMetrics({ ...metrics, ...changes }, metrics, 50)
      .filter(({ isWorse }) => isWorse)
      .map(({ title }) => title);
  assert.deepEqual(worse({}), []);
  assert.deepEqual(worse({ writesPerSecond: 700, medianMs: 2.9, memoryMiB: 140 }), []);
  assert.deepEqual(worse({ writesPerSecond: 600 }), ["writes per second"]);
  assert.deepEqual(worse({ errors: 1 }), ["failed writes"]);
  assert.deepEqual(worse({ writesPerSecond: 0 }), ["writes per second"]);
  // The members served no metrics.
  assert.equal(worse({ memoryMiB: 0, cpuMsPerThousand: 0 }).length, 2);
  const first = compareMetrics({ ...metrics, errors: 3 }, null, 50).filter(({ isWorse }) => isWorse);
  assert.deepEqual(
    first.map(({ title }) => title),
    ["failed writes"],
  );
  const untold = compareMetrics(metrics, { ...metrics, memoryMiB: 0 }, 50);
  assert.equal(
    untold.some(({ isWorse }) => isWorse),
    false,
  );
  assert.deepEqual(worse({ writesPerSecond: 5000, p99Ms: 1, cpuMsPerThousand: 1 }), []);
});

test("the usage of a member without metrics is not shown as zero", () => {
  const known = {
    writesPerSecond: 500,
    medianMs: 2,
    p99Ms: 9,
    errors: 0,
    memoryMiB: 104,
    cpuMsPerThousand: 900,
  };
  const unknown = { ...known, memoryMiB: 0, cpuMsPerThousand: 0 };
  const rows = (...[now, before]: [typeof known, typeof known | null]) =>
    compareMetrics(now, before, 50)
      .slice(3, 5)
      .map((row) => [row.now, row.before, row.isWorse]);
  assert.deepEqual(rows(unknown, null), [
    ["0", "", false],
    ["no metrics", "", false],
  ]);
  assert.deepEqual(rows(unknown, known)[1], ["no metrics", "104 MiB", true]);
  assert.deepEqual(rows(known, unknown)[1], ["104 MiB", "no metrics", false]);
});

test("a checksum mismatch is final only between members with equal re-encryption progress", () => {
  const sums = (...counts: readonly (number | null)[]): readonly string[] => {
    const readings = counts.map((reencryptions, at) => ({
      id: "",
      name: "",
      endpoint: "",
      problem: "",
      sha256: `sum ${at}`,
      reencryptions,
    }));
    return confirmed(readings, readings).map(({ sha256 }) => sha256);
  };
  assert.deepEqual(sums(3, 3), ["sum 0", "sum 1"]);
  assert.deepEqual(sums(3, 2), ["", ""]);
  assert.deepEqual(sums(null, null), ["", ""]);
});
