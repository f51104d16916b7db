import assert from "node:assert/strict";
import { test } from "node:test";
import { compareBytes } from "@quorate/foundation/bytes";
import { property } from "@quorate/testkit/fixtures/store/property-options";
import * as fc from "fast-check";
import { ByteArena } from "../src/backend/byte-arena.ts";

/** Around the lengths at which strings leave the heap, and chunks end. */
const length = fc.oneof(
  fc.nat(70),
  fc.integer({ min: 1010, max: 1030 }),
  fc.integer({ min: 65_520, max: 65_545 }),
);
const string = fc
  .tuple(length, fc.nat(3))
  .map(([bytes, from]) => new Uint8Array(from + bytes).map((_, at) => at).subarray(from));

test("byte arena: returns the stored bytes and compares them in byte order", async () => {
  const holds = (strings: Uint8Array[], other: Uint8Array): void => {
    const arena = new ByteArena();
    const places = strings.map((given) => ({ given, kept: arena.keep(given), lent: arena.borrow(given) }));
    for (const { given, kept, lent } of places) {
      for (const place of [kept, lent]) {
        assert.equal(compareBytes(arena.bytesOf(place), given), 0);
        assert.equal(arena.lengthOf(place), given.length);
      }
      assert.equal(arena.compare(kept, other), compareBytes(given, other));
    }
  };
  await fc.assert(fc.property(fc.array(string, { maxLength: 20 }), string, holds), property(60));
});
