/**
 * The checker of lock holders rejects overlapping holders and falling tokens.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Holders } from "../src/workloads/locks/holders.ts";

function setUp() {
  const failed: string[] = [];
  const memory = new Map<string, unknown>();
  const fail = (invariant: string): void => void failed.push(invariant);
  const round = {
    nowMs: 0,
    reissuesRevisions: false,
    fail,
    failUnlessRolledBack: fail,
    remember: <Value>(name: string, make: () => Value): Value =>
      memory.set(name, memory.get(name) ?? make()).get(name) as Value,
  };
  return { failed, round, begin: () => new Holders(round, { exclusion: "exclusion", fencing: "fencing" }) };
}

test("a lock holder may overlap the next one only by the clock drift", () => {
  const { failed, round, begin } = setUp();
  const holders = begin();
  const first = holders.request("job", "a")(5, 2);
  const second = holders.request("job", "b")(6, 2);
  round.nowMs = 101;
  first.confirm(100);
  second.confirm();
  assert.deepEqual(failed, []);
  first.confirm();
  assert.deepEqual(failed, ["exclusion"]);
});

test("two lock grants must not share a fencing token", () => {
  const { failed, begin } = setUp();
  const holders = begin();
  for (const granted of [holders.request("job", "a"), holders.request("job", "b")]) granted(5, 2);
  assert.deepEqual(failed, ["exclusion"]);
});

test("fencing tokens must increase across rounds, unless revisions were reissued", () => {
  for (const reissuesRevisions of [false, true]) {
    const { failed, round, begin } = setUp();
    const holders = begin();
    holders.request("job", "a")(9, 2);
    round.reissuesRevisions = reissuesRevisions;
    holders.finish();
    round.reissuesRevisions = false;
    begin().request("job", "b")(8, 2);
    assert.deepEqual(failed, reissuesRevisions ? [] : ["fencing"]);
  }
});
