/** The build's changes to source text fail when the text takes a form that they do not know. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { withSystemClock } from "../package/bundled-grpc.ts";
import { withErrorsOfAnyRealm } from "../package/commonjs.ts";

test("gRPC's deferred calls are redirected, and an unknown form fails the build", () => {
  const changed = withSystemClock("a.js", "  /* nextTick */\n  process.nextTick(f);\nsetImmediate(g);");
  assert.match(changed, /^ {2}afterTask\(f\);\nsystemClock\.defer\(g\);$/m);
  for (const line of ["const timer = setImmediate(f);", "const { nextTick } = process;"])
    assert.throws(() => withSystemClock("a.js", `setImmediate(g);\n${line}`), /a\.js would stall/);
});

test("tests for Error accept other realms, and an unknown form fails the build", () => {
  assert.equal(withErrorsOfAnyRealm("e instanceof\nError"), "e instanceof ErrorOfAnyRealm");
  for (const text of ["", "e instanceof Error; e instanceof globalThis.Error"])
    assert.throws(() => withErrorsOfAnyRealm(text), /adapt the rewrite/);
});
