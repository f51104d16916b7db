/** The request grammar generates its edge cases often, and a cluster under faults handles them correctly. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import type { Operation, RangeRequest, TxnRequest } from "@quorate/store";
import { faultOf } from "@quorate/testkit/models";
import { RandomStreams } from "@quorate/testkit/random";
import { textOf } from "@quorate/testkit/text";
import { runPlan } from "../src/campaign/campaign.ts";
import { Grammar, SharedKnowledge } from "../src/clients/grammar.ts";
import { allCheckers } from "../src/invariants/all-checkers.ts";
import type { Fault, Plan } from "../src/plan/plan.ts";
import { swarmPlan } from "../src/plan/swarm.ts";

/** All that one client draws in a long life. */
function drawn<Item>(count: number, draw: (grammar: Grammar) => Item): readonly Item[] {
  const hearsay = new SharedKnowledge();
  hearsay.revision = 100;
  hearsay.compactRevision = 60;
  for (let lease = 0; lease < 3; lease++) hearsay.noteLease(hearsay.newLease());
  const grammar = new Grammar(new RandomStreams(1).stream("grammar"), hearsay, "g1", 4);
  return Array.from({ length: count }, () => draw(grammar));
}

/** Says how many of a thousand are so. */
function permille<Item>(items: readonly Item[], isSo: (item: Item) => boolean): number {
  return Math.round((1000 * items.filter(isSo).length) / items.length);
}

const isTxn = (operation: { readonly kind: string }): operation is TxnRequest => operation.kind === "txn";
const inside = (operation: Operation): readonly Operation[] =>
  isTxn(operation) ? [...operation.success, ...operation.failure].flatMap(inside) : [operation];

describe("the request grammar", () => {
  const writes = drawn(4000, (grammar) => grammar.write());
  const reads = drawn(4000, (grammar) => grammar.read());

  test("generates nested, successful and duplicate-key transactions, in both orders", () => {
    const txns = writes.filter(isTxn);
    assert.ok(permille(writes, isTxn) > 300);
    assert.ok(permille(txns, ({ success, failure }) => [...success, ...failure].some(isTxn)) > 80);
    const refused = permille(txns, (txn) => faultOf(txn) === "duplicate-key");
    assert.ok(refused > 50 && refused < 500, `${refused}`);
    const kindsOf = ({ success }: TxnRequest): string => success.map(({ kind }) => kind).join();
    for (const order of [/put.*delete-range/, /delete-range.*put/, /put.*range/, /range.*put/])
      assert.ok(permille(txns, (txn) => order.test(kindsOf(txn))) > 40, String(order));
    for (let target = 0; target <= 4; target++)
      assert.ok(permille(txns, ({ compare }) => compare.some((one) => one.target === target)) > 60);
    assert.ok(permille(txns, ({ compare }) => compare.some(({ rangeEnd }) => rangeEnd.length > 0)) > 50);
  });

  test("generates puts that keep the value or lease, have a lease, or are contradictory", () => {
    const puts = writes.flatMap(inside).filter((operation) => operation.kind === "put");
    assert.ok(permille(puts, ({ ignoreValue }) => ignoreValue) > 50);
    assert.ok(permille(puts, ({ ignoreLease }) => ignoreLease) > 50);
    assert.ok(permille(puts, ({ lease }) => lease !== 0n) > 150);
    assert.ok(permille(puts, (put) => faultOf(put) !== "") > 5);
  });

  test("generates ranges of every form, order, limit and revision", () => {
    const is: Readonly<Record<string, (read: RangeRequest) => boolean>> = {
      "one key": ({ rangeEnd }) => rangeEnd.length === 0,
      "from a key on": ({ rangeEnd }) => textOf(rangeEnd) === "\0",
      empty: ({ key, rangeEnd }) => textOf(key) === textOf(rangeEnd),
      reversed: ({ key, rangeEnd }) => textOf(rangeEnd) > "\0" && textOf(rangeEnd) < textOf(key),
      "limit 1": ({ limit }) => limit === 1,
      descending: ({ sortOrder }) => sortOrder === 2,
      "a target without an order": ({ sortOrder, sortTarget }) => sortOrder === 0 && sortTarget > 0,
      "keys only": ({ keysOnly }) => keysOnly,
      "count only": ({ countOnly }) => countOnly,
      bounded: ({ minModRevision, maxCreateRevision }) => minModRevision + maxCreateRevision > 0,
      "of the past": ({ revision }) => revision > 60 && revision < 100,
      compacted: ({ revision }) => revision > 0 && revision < 60,
      "of the future": ({ revision }) => revision > 100,
    };
    for (const [name, isSo] of Object.entries(is)) assert.ok(permille(reads, isSo) >= 10, name);
  });

  test("generates watches from current, past, compacted and future revisions", () => {
    const starts = drawn(2000, (grammar) => grammar.watch().startRevision);
    assert.ok(permille(starts, (start) => start === 0) > 300);
    assert.ok(permille(starts, (start) => start > 60 && start <= 100) > 200);
    assert.ok(permille(starts, (start) => start > 0 && start < 60) > 20);
    assert.ok(permille(starts, (start) => start > 100) > 20);
  });
});

const kill = (number: number): Fault => ({
  ...{ id: `f${number}`, atMs: 1200 * number, durationMs: 500 },
  ...{ selector: { mode: "x-role", value: "leader" }, kind: "pod-kill" },
  ...{ losesPower: true, keepsUnsyncedPercent: 50 },
});

const plan: Plan = {
  ...swarmPlan(3, { hasFaults: false, members: 3, safetyMs: 6000 }),
  topology: "mesh",
  latency: { minUs: 200, meanUs: 500 },
  diskUs: { minUs: 500, meanUs: 1500 },
  settings: { limits: { sessionsMax: 4, snapshotEntries: 40, catchUpEntries: 0 } },
  workload: {
    ...{ kind: "kv", clients: 8, thinkMs: 60, keys: 4 },
    parameters: { grammar: 4, passing: 3, sessionsPercent: 60 },
  },
  faults: [1, 2, 3].map(kill),
};

test("responses match the model across leader crashes, session evictions and compactions", async () => {
  const { verdict, coverage } = await runPlan(plan, { checkers: allCheckers, searches: true });
  assert.deepEqual(verdict, { kind: "pass" });
  for (const kind of ["outcome-told", "read-told", "lease-told", "watch-progress", "compaction-answered"])
    assert.ok((coverage.get(kind) ?? 0) > 0, kind);
});

test("clients use the full request grammar only if the plan enables it", async () => {
  const workload = { ...plan.workload, parameters: {} };
  const { coverage } = await runPlan({ ...plan, workload, safetyMs: 1500 }, { checkers: allCheckers });
  assert.equal(coverage.get("outcome-told"), undefined);
});
