import assert from "node:assert/strict";
import { test } from "node:test";
import { crc32 as native } from "node:zlib";
import * as fc from "fast-check";
import { crc32 } from "../src/index.ts";

test("CRC-32 matches the standard check value", () => {
  const bytes = new TextEncoder().encode("123456789");
  assert.equal(crc32(bytes, 0, bytes.length, 0), 0xcbf43926);
});

test("CRC-32 matches the native implementation for any slice and seed", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 200 }), fc.nat(200), fc.nat(0xffff_ffff), (bytes, cut, seed) => {
      const from = Math.min(cut, bytes.length);
      assert.equal(crc32(bytes, from, bytes.length, seed), native(bytes.subarray(from), seed));
      const middle = Math.floor((from + bytes.length) / 2);
      assert.equal(
        crc32(bytes, middle, bytes.length, crc32(bytes, from, middle, seed)),
        crc32(bytes, from, bytes.length, seed),
      );
    }),
  );
});
