/** A lookup of the system's resolver that does not return. */

import assert from "node:assert/strict";
import type { LookupAddress } from "node:dns";
import dns from "node:dns/promises";
import { syncBuiltinESMExports } from "node:module";
import { test } from "node:test";
import { TestClock } from "@quorate/testkit/clock";
import { resolveName } from "../src/names.ts";

test("resolveName: fails when the resolver hangs, and then waits for the same lookup", {
  timeout: 5000,
}, async (context) => {
  const result = Promise.withResolvers<LookupAddress[]>();
  const lookup = context.mock.method(dns, "lookup", () => result.promise);
  syncBuiltinESMExports();
  context.after(() => {
    lookup.mock.restore();
    syncBuiltinESMExports();
  });
  const clock = new TestClock();
  const resolve = () => resolveName("localhost:1", 2, clock);
  await assert.rejects(clock.run(resolve(), 61_000), /cannot be resolved \(ETIMEOUT\)/);
  const second = resolve();
  result.resolve([{ address: "127.0.0.2", family: 4 }]);
  assert.deepEqual(await second, ["127.0.0.2:1"]);
  assert.equal(lookup.mock.callCount(), 1);
  await resolve();
  assert.equal(lookup.mock.callCount(), 2);
});
