import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { crc32c } from "@quorate/foundation/bytes";
import { b } from "@quorate/testkit/fixtures/store/bytes-of";
import * as fc from "fast-check";
import { sha256 } from "../src/state/sha256.ts";

test("CRC-32C matches the standard check value and RFC 3720's examples", () => {
  assert.equal(crc32c(b("123456789")), 0xe3069283);
  assert.equal(crc32c(new Uint8Array(32)), 0x8a9136aa);
  assert.equal(crc32c(new Uint8Array(32).fill(0xff)), 0x62a8ab43);
  assert.equal(crc32c(Uint8Array.from({ length: 32 }, (_, at) => at)), 0x46dd794e);
});

test("CRC-32C can be computed incrementally", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 100 }), fc.nat(100), (bytes, cut) => {
      assert.equal(crc32c(bytes.subarray(cut), crc32c(bytes.subarray(0, cut))), crc32c(bytes));
    }),
  );
});

test("SHA-256 matches Node's, however the input is chunked", async () => {
  await fc.assert(
    fc.property(fc.array(fc.uint8Array({ maxLength: 200 }), { maxLength: 8 }), (parts) => {
      const own = sha256();
      const native = createHash("sha256");
      for (const part of parts) {
        own.update(part);
        native.update(part);
      }
      assert.equal(Buffer.from(own.digest()).toString("hex"), native.digest("hex"));
    }),
  );
});
