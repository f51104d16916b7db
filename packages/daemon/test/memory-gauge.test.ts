import assert from "node:assert/strict";
import { test } from "node:test";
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
