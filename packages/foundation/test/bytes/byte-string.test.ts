/** Order and neighbours of byte strings are those of a plain sort. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  compareBytes,
  encodeText,
  equalBytes,
  joinBytes,
  prefixEnd,
  Slab,
  startsWith,
  successorOf,
} from "../../src/bytes/index.ts";
import { anyText } from "./any-text.ts";

/** Short, and of few different bytes, so that they are often equal or prefixes. */
const key = fc
  .array(fc.constantFrom(0, 1, 0xfe, 0xff), { maxLength: 4 })
  .map((bytes) => Uint8Array.from(bytes));

test("byte strings are ordered as the platform orders them", async () => {
  await fc.assert(
    fc.property(key, key, (left, right) => {
      assert.equal(Math.sign(compareBytes(left, right)), Buffer.compare(left, right));
      assert.equal(equalBytes(left, right), Buffer.compare(left, right) === 0);
      assert.equal(startsWith(left, right), equalBytes(left.subarray(0, right.length), right));
      assert.deepEqual(joinBytes(left, right), new Uint8Array(Buffer.concat([left, right])));
    }),
    { numRuns: 1000 },
  );
});

test("no byte string sorts between a byte string and its successor", async () => {
  await fc.assert(
    fc.property(key, key, (bytes, other) => {
      const next = successorOf(bytes);
      assert.ok(compareBytes(bytes, next) < 0);
      assert.ok(compareBytes(other, bytes) <= 0 || compareBytes(other, next) >= 0);
    }),
    { numRuns: 1000 },
  );
});

test("computing a prefix's range end does not mutate a Buffer", () => {
  const prefix = Buffer.from("a/");
  assert.deepEqual(prefixEnd(prefix), new Uint8Array(Buffer.from("a0")));
  assert.equal(prefix.toString(), "a/");
});

test("a prefix's range end separates the keys with that prefix from all later keys", async () => {
  await fc.assert(
    fc.property(key, key, (prefix, other) => {
      const end = prefixEnd(prefix);
      assert.equal(
        end === null,
        prefix.every((byte) => byte === 0xff),
      );
      const isWithin = compareBytes(other, prefix) >= 0 && (end === null || compareBytes(other, end) < 0);
      assert.equal(isWithin, startsWith(other, prefix));
    }),
    { numRuns: 1000 },
  );
});

test("UTF-8 encoding matches the platform's", async () => {
  await fc.assert(
    fc.property(anyText, (text) => {
      assert.deepEqual(encodeText(text), new TextEncoder().encode(text));
    }),
  );
});

test("slab allocations are zeroed, have the requested length, and do not overlap", () => {
  const slab = new Slab();
  const cuts = [1, 64, 65, 4096, 4097, ...Array<number>(40).fill(3000)].map((length) => {
    const cut = slab.cut(length);
    assert.deepEqual(cut, new Uint8Array(length));
    return cut;
  });
  cuts.forEach((cut, at) => cut.fill(at));
  cuts.forEach((cut, at) => assert.ok(cut.every((byte) => byte === at)));
});
