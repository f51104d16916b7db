import assert from "node:assert/strict";
import { test } from "node:test";
import { crc32 as native } from "node:zlib";
import * as fc from "fast-check";
import { crc32, crc32c, encodeText } from "../../src/bytes/index.ts";

test("CRC-32 matches the standard check value", () => {
  assert.equal(crc32(encodeText("123456789")), 0xcbf43926);
});

test("CRC-32 matches the native implementation for any slice and initial value", async () => {
  // Long ones are the native one's; those between are what is compared.
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 300 }), fc.nat(300), fc.nat(0xffff_ffff), (bytes, cut, before) => {
      const from = Math.min(cut, bytes.length);
      assert.equal(crc32(bytes, before, from), native(bytes.subarray(from), before));
      assert.equal(crc32(bytes, before, 0, from), native(bytes.subarray(0, from), before));
    }),
  );
});

test("CRC-32C matches the standard check value and RFC 3720's examples", () => {
  assert.equal(crc32c(encodeText("123456789")), 0xe3069283);
  assert.equal(crc32c(new Uint8Array(32)), 0x8a9136aa);
  assert.equal(crc32c(new Uint8Array(32).fill(0xff)), 0x62a8ab43);
  assert.equal(crc32c(Uint8Array.from({ length: 32 }, (_, at) => at)), 0x46dd794e);
});

test("checksums can be computed incrementally", async () => {
  const long = Uint8Array.from({ length: 200_000 }, (_, at) => (at * 31) & 0xff);
  for (const checksum of [crc32, crc32c]) {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 100 }), fc.nat(100), (bytes, cut) => {
        const at = Math.min(cut, bytes.length);
        assert.equal(checksum(bytes, checksum(bytes, 0, 0, at), at), checksum(bytes));
      }),
    );
    for (const at of [1, 65_536, 131_073]) {
      assert.equal(checksum(long, checksum(long, 0, 0, at), at), checksum(long));
      assert.equal(checksum(long.subarray(at), checksum(long.subarray(0, at))), checksum(long));
    }
  }
});
