/** Checkers K1 and D2 for custom state machines, fed with violations that production code never produces. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { MakeChecker } from "@quorate/sim";
import { makeK1OfCalls } from "../src/invariants/commands.ts";
import { wholeMachineSnapshotsChecker } from "../src/invariants/state-machine.ts";
import { Ghost } from "../src/observe/ghost.ts";
import type { Seen } from "../src/observe/observation.ts";

const data = Uint8Array.of(1, 2, 3);
const called = (call: number): Seen => ({ kind: "command-called", call, data });
const applied = (index: number, result = "1"): Seen => ({
  kind: "machine-result",
  index,
  data,
  result,
  output: Number(result),
});
const answered = (call: number, result = "1"): readonly Seen[] => [
  { kind: "machine-answered", call, result },
  { kind: "command-answered", call, fate: "answered", revision: 1 },
];
const refused = (call: number): Seen => ({ kind: "command-answered", call, fate: "refused", revision: 0 });
const unknown = (call: number): Seen => ({ kind: "command-answered", call, fate: "unknown", revision: 0 });

/** What a checker first says of observations at member 1. */
function first(make: MakeChecker, seen: readonly Seen[]): string | null {
  const checker = make();
  const ghost = new Ghost(() => null);
  for (const one of seen) {
    const text = checker.see({ ...one, atUs: 0, node: 1 }, ghost);
    if (text !== null) return text;
  }
  return null;
}

test("K1: a command takes effect at most as often as it was proposed", () => {
  const k1 = (...seen: readonly Seen[]): string | null => first(makeK1OfCalls, seen);
  assert.equal(k1(called(1), applied(4), ...answered(1)), null);
  assert.equal(k1(called(1), unknown(1), applied(4)), null);
  // Another member gets to the same entry.
  assert.equal(k1(called(1), applied(4), applied(4)), null);
  // Equal bytes are counted.
  assert.equal(
    k1(called(1), called(2), applied(4), applied(5, "2"), ...answered(2), ...answered(1, "2")),
    null,
  );
  assert.equal(
    k1(called(1), applied(4), applied(5)),
    "a command took effect 2 times by entry 5; it was sent once and rejected 0 times",
  );
  assert.match(
    k1(called(1), refused(1), applied(4)) ?? "",
    /took effect once by entry 4; it was sent once and rejected once/,
  );
  assert.match(k1(called(1), applied(4), refused(1)) ?? "", /although call 1 failed with a definite error/);
  assert.equal(k1(called(1), ...answered(1)), "call 1 returned 1, but no entry produced that result");
  assert.equal(
    k1(called(1), applied(4), ...answered(1, "2")),
    "call 1 returned 2, but no entry produced that result",
  );
  assert.equal(
    k1(called(1), called(2), applied(4), ...answered(1), ...answered(2)),
    "call 2 returned 1, but no entry produced that result",
  );
  assert.equal(k1(applied(4)), "entry 4 carries a command that no client sent");
});

test("D2: a member restored from a snapshot must have the snapshot's state", () => {
  const entry = (index: number) => ({ index, term: 1, data, outcome: null });
  const states: readonly Seen[] = [
    { kind: "applied", entry: entry(3), digest: "aa" },
    { kind: "applied", entry: entry(5), digest: "bb" },
  ];
  const restored = (index: number, digest: string): Seen => ({
    kind: "replicated",
    index,
    digest,
    by: "restored",
  });
  assert.equal(first(wholeMachineSnapshotsChecker, [...states, restored(3, "aa.x.y")]), null);
  assert.equal(first(wholeMachineSnapshotsChecker, [...states, restored(4, "aa.x.y")]), null);
  assert.match(
    first(wholeMachineSnapshotsChecker, [...states, restored(4, "bb.x.y")]) ?? "",
    /^member 1 restored the snapshot at index 4 and has digest bb; members that applied the commands had aa: the snapshot was modified/,
  );
});
