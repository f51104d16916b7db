/**
 * The registry's ledger accepts the lists that a history allows, and no others.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Change, type Effect, Ledger, type Mark } from "../src/workloads/registry/ledger.ts";

type History = Partial<Record<Change, Effect>>;

/** `shown` is null if the instance is not listed. */
function violated(
  history: History,
  shown: readonly Mark[] | null,
  wiped: readonly string[] = [],
): string | undefined {
  const ledger = new Ledger<string>();
  for (const [change, effect] of Object.entries(history)) ledger.record("a", change as Change, effect, "m1");
  return ledger.check(new Map(shown === null ? [] : [["a", shown]]), new Set(wiped))?.invariant;
}

test("an acknowledged change must be visible, unless its member was wiped", () => {
  assert.equal(violated({ register: "done" }, []), undefined);
  assert.equal(violated({ register: "done" }, null), "XG1");
  assert.equal(violated({ register: "done", drain: "done" }, []), "XG1");
  assert.equal(violated({ register: "done", deregister: "done" }, []), "XG2");
  assert.equal(violated({ register: "done" }, null, ["m2"]), "XG1");
  assert.equal(violated({ register: "done" }, null, ["m1"]), undefined);
});

test("a change that was not accepted must not be visible", () => {
  assert.equal(violated({}, []), "XG2");
  assert.equal(violated({ register: "none" }, []), "XG2");
  assert.equal(violated({ register: "done", update: "none" }, ["update"]), "XG2");
});

test("a change with an unknown outcome may be visible or not", () => {
  for (const shown of [null, []]) {
    assert.equal(violated({ register: "maybe" }, shown), undefined);
    assert.equal(violated({ register: "done", deregister: "maybe" }, shown), undefined);
  }
});
