import assert from "node:assert/strict";
import { test } from "node:test";
import { WriteLedger } from "../src/operators/recovery/write-ledger.ts";

test("write ledger: accepts the keys expected at a revision, and reports any other", () => {
  const ledger = new WriteLedger("k/");
  ledger.notePut("k/a", "a", 2);
  ledger.notePut("k/b", "b", 3);
  ledger.noteDelete("k/a", 4);
  ledger.notePut("k/unknown", "unknown");
  const key = (name: string, modRevision: number, value = name) => ({ key: `k/${name}`, value, modRevision });
  const [a, b] = [key("a", 2), key("b", 3)];

  assert.equal(ledger.differenceTo([a, b], 3), null);
  assert.equal(ledger.differenceTo([b, key("unknown", 5)], 5), null);
  assert.equal(ledger.differenceTo([a], 3, 2), null, "revision 3 may be another, uncommitted write");
  for (const [keys, revision, expected] of [
    [[a], 3, /k\/b.* is missing/],
    [[a, b], 2, /put only at revision 3/],
    [[a, b], 4, /deleted at revision 4/],
    [[key("a", 2, "other")], 2, /wrong value/],
    [[key("a", 1)], 2, /has revision 1/],
    [[a, key("c", 1)], 2, /never put/],
  ] as const)
    assert.match(ledger.differenceTo(keys, revision) ?? "", expected);
});
