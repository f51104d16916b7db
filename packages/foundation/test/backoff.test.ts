import assert from "node:assert/strict";
import { test } from "node:test";
import { backoffMs } from "../src/backoff.ts";

const limits = { firstMs: 50, maxMs: 300 };

test("backoff: the delay doubles from the first failure up to the maximum", () => {
  const delaysMs = [1, 2, 3, 4, 5000].map((failures) => backoffMs(failures, limits));
  assert.deepEqual(delaysMs, [50, 100, 200, 300, 300]);
});

test("backoff: a first delay of 0 stays 0 after any number of failures", () => {
  assert.equal(backoffMs(5000, { firstMs: 0, maxMs: 300 }), 0);
});

test("backoff: jitter makes its share of the delay random", () => {
  const delaysMs = (jitter: number): number[] =>
    [0, 0.5].map((drawn) => backoffMs(3, { ...limits, jitter }, () => drawn));
  assert.deepEqual(delaysMs(0.5), [100, 150]);
  assert.deepEqual(delaysMs(1), [0, 100]);
});

test("backoff: without jitter, no random number is drawn", () => {
  const random = (): number => assert.fail("a number was drawn");
  assert.equal(backoffMs(1, limits, random), 50);
});
