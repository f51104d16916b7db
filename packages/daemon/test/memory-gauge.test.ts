import assert from "node:assert/strict";
import { test } from "node:test";
import { setImmediate as nextIteration } from "node:timers/promises";
import { getHeapStatistics } from "node:v8";
import { memoryGauge } from "../src/assembly/memory-gauge.ts";

const mebibyte = 1024 * 1024;

test("the memory gauge counts buffers that are held or announced, but no garbage", () => {
  const measureFill = memoryGauge(1024 * mebibyte);
  // Their pages are never touched.
  const held = [new ArrayBuffer(900 * mebibyte)];
  assert.ok(measureFill(0) > 1);
  held[0] = new ArrayBuffer(200 * mebibyte);
  assert.ok(measureFill(0) < 0.75);
  assert.ok(measureFill(700 * mebibyte) > 1);
  assert.equal(held.length, 1);
});

test("the memory gauge collects a large heap in the background, and follows the charges meanwhile", {
  timeout: 30_000,
}, async ({ signal }) => {
  let chargedBytes = 0;
  const numbers = Array.from({ length: mebibyte / 8 }, () => 0.5);
  const heap = Array.from({ length: 128 }, () => numbers.slice());
  const measureFill = memoryGauge(1024 * mebibyte, () => chargedBytes);
  // Other tests share this heap. With all of it, the usable 896 MiB are exceeded by 40.
  const { used_heap_size, external_memory } = getHeapStatistics();
  const measure = (): number => measureFill(936 * mebibyte - used_heap_size - external_memory);
  heap.length = 48;
  const withGarbage = measure();
  assert.ok(withGarbage > 1, "it has not stalled to collect");
  chargedBytes = -80 * mebibyte;
  assert.ok(measure() < withGarbage - 0.08);
  chargedBytes = 0;
  while (measure() > 1) await nextIteration(undefined, { signal });
  assert.equal(heap.length, 48);
});
