/** The limits of a ledger's IDs, in bytes and in memory. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { ledgerBytesMax } from "../src/command-ledger.ts";
import { defineMachine } from "../src/define-machine.ts";
import {
  ChangeBatch,
  ChangeState,
  CommandLedger,
  decodeChangeEntry,
  decodeOutcomes,
  emptyPlan,
  encodeChangeEntry,
  encodeCommand,
  outcomeLifetimeMs,
} from "../src/index.ts";

type Options = Partial<ConstructorParameters<typeof ChangeBatch>[1]>;

const code = defineMachine({
  initial: { count: 0 },
  commands: {
    pay: (state, length: number) => (state.count++, "x".repeat(length)),
    fail(_, length: number) {
      throw new Error("x".repeat(length));
    },
  },
});
const idSource = {
  batch: "a",
  path: "a/",
  headId: "a",
  sha256: () => assert.fail("no command leaves a task"),
};
const afterFirstMs = outcomeLifetimeMs + 1;

/** The first ID takes 1,000 bytes and expires at `afterFirstMs`. Both leave this much room. */
function fill(ledger: CommandLedger, roomBytes: number): void {
  ledger.record("a", 0, new Uint8Array(1000 - 17));
  ledger.advance(1000);
  ledger.record("b", 0, new Uint8Array(ledgerBytesMax - roomBytes - 1000 - 17));
}

/** Logs an entry of commands with new IDs and outcomes of these lengths. Returns the lengths of those that were accepted. */
function log(state: ChangeState, name: string, lengths: readonly number[], options: Options): number[] {
  const firstIndex = state.ledger.index + 1;
  const batch = new ChangeBatch(state, {
    ...{ code, plan: emptyPlan, ageMs: 1000, nowMs: 1, firstIndex, idSource },
    ...{ idLifetimeMs: outcomeLifetimeMs, isFull: false, roomBytes: 2 ** 30, spareBytes: 0, ...options },
  });
  for (const [at, input] of lengths.entries())
    batch.add(encodeCommand({ name, input, id: `${firstIndex + at}` }));
  const entry = decodeChangeEntry(encodeChangeEntry(batch.entry({ proposer: "a", serial: 1, replica: "a" })));
  state.apply(entry);
  const outcomes = decodeOutcomes(entry.outcomes);
  for (const one of outcomes) if (one.kind === "rejected") assert.equal(one.reason, "ids-full");
  return lengths.filter((_, at) => outcomes[at]?.kind !== "rejected");
}

for (const name of ["pay", "fail"])
  test(`ledger: an expired ID makes room for as many bytes of ${name === "pay" ? "results" : "errors"} as it had`, () => {
    const state = new ChangeState({ count: 0 }, []);
    fill(state.ledger, 0);
    assert.deepEqual(log(state, name, [1], {}), []);
    assert.deepEqual(log(state, name, [400, 400, 400, 400], { ageMs: afterFirstMs }), [400, 400]);
    assert.ok(state.ledger.idUsage.bytes <= ledgerBytesMax);
  });

test("ledger: a result that would pass the limit is rejected with its changes, and a smaller one is accepted", () => {
  const state = new ChangeState({ count: 0 }, []);
  fill(state.ledger, 500_000);
  assert.deepEqual(log(state, "pay", [900_000, 10], {}), [10]);
  assert.deepEqual(state.value, { count: 1 });
});

test("ledger: without memory, an expired ID makes room for as much as it had", () => {
  const state = new ChangeState({ count: 0 }, []);
  assert.deepEqual(log(state, "fail", [900, 900], { ageMs: 0, roomBytes: 0 }), [900]);
  assert.deepEqual(log(state, "fail", [900], { roomBytes: 10_000 }), [900]);
  assert.deepEqual(log(state, "fail", [900, 900, 900], { ageMs: afterFirstMs, roomBytes: 0 }), [900]);
});

test("ledger: one that is beyond its limit has room only once enough IDs have expired", () => {
  const ledger = new CommandLedger();
  fill(ledger, -2000);
  assert.equal(ledger.hasRoom("new", afterFirstMs), false);
  assert.equal(ledger.hasRoom("a", afterFirstMs), false);
  assert.equal(ledger.hasRoom("b", afterFirstMs), true);
  assert.equal(ledger.hasRoom("new", afterFirstMs + 1000), true);
});

test("ledger: commands that are proposed but not applied take room", () => {
  const ledger = new CommandLedger();
  fill(ledger, 1000);
  assert.deepEqual([ledger.hasRoom("new", 1000, 0), ledger.hasRoom("new", 1000, 1)], [true, false]);
});

test("ledger: the oldest IDs are freed whatever their lifetimes, and the others last as long as before", () => {
  const ledger = new CommandLedger();
  for (let at = 0; at < 10; at++) {
    ledger.advance(1000 * at);
    ledger.record(`${at}`, 0, new Uint8Array(100), at === 0 ? 86_400_000 : outcomeLifetimeMs);
  }
  assert.deepEqual(ledger.oldestIds(0.5), { count: 5, bytes: 585, heapBytes: 2585, beforeMs: 4001 });
  ledger.forgetIdsBefore(4001);
  ledger.advance(5000 + outcomeLifetimeMs);
  assert.equal(
    "0123456789"
      .split("")
      .filter((id) => ledger.find(id))
      .join(""),
    "56789",
  );
  ledger.forgetIdsBefore(ledger.oldestIds(1).beforeMs);
  assert.equal(ledger.idUsage.bytes, 0);
});
