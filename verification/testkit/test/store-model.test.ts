/** The store's reference model, checked against etcd's documented and observed behaviour. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import {
  type Command,
  compare,
  deleteRangeRequest,
  type Operation,
  type PutRequest,
  putRequest,
  type RangeRequest,
  rangeRequest,
  txnRequest,
} from "@quorate/store";
import { faultOf } from "../src/models/request-rules.ts";
import { type Due, type ModelResult, StoreModel } from "../src/models/store-model.ts";
import { bytesOf as b } from "../src/text.ts";

const put = (key: string, value = "", more: Partial<PutRequest> = {}): PutRequest =>
  putRequest({ ...more, key: b(key), value: b(value) });
const del = (key: string, rangeEnd = "", prevKv = false): Operation & Command =>
  deleteRangeRequest({ key: b(key), rangeEnd: b(rangeEnd), prevKv });
const get = (key: string, rangeEnd = "", more: Partial<RangeRequest> = {}): RangeRequest =>
  rangeRequest({ ...more, key: b(key), rangeEnd: b(rangeEnd) });

/** A model that has executed these commands. */
function after(...commands: readonly Command[]): StoreModel {
  const model = new StoreModel();
  for (const command of commands) model.apply(command);
  return model;
}

function read(model: StoreModel, request: RangeRequest, revision = model.revision): Due {
  const dues = model.read(request, revision);
  assert.equal(dues.length, 1);
  return dues[0] as Due;
}

type Rows = Extract<ModelResult, { readonly kind: "range" }>;

/** The keys of a range in response order, and whether there are more. */
function keysOf(model: StoreModel, request: RangeRequest): string {
  const { rows, more } = read(model, request) as Rows;
  return `${rows.map(({ key }) => key).join(" ")}${more ? " …" : ""}`;
}

describe("revisions", () => {
  test("start at 1 and rise by one per command that changes keys", () => {
    const model = new StoreModel();
    assert.equal(model.revision, 1);
    assert.deepEqual(model.apply(del("a")), { kind: "delete-range", revision: 1, deleted: 0, before: [] });
    model.apply(txnRequest({ success: [put("a", "1"), put("b", "1")] }));
    assert.equal(model.revision, 2);
    model.apply(txnRequest({ success: [get("a")] }));
    assert.equal(model.revision, 2);
    assert.deepEqual(
      model.groups.map(({ events }) => events.map(({ key }) => key)),
      [["a", "b"]],
    );
  });

  test("a key's version counts from its creation and restarts after a deletion", () => {
    const model = after(put("a", "1"), put("a", "2"), del("a"), put("a", "3"));
    const [row] = (read(model, get("a")) as Rows).rows;
    assert.deepEqual([row?.createRevision, row?.modRevision, row?.version], [5, 5, 1]);
    const [old] = (read(model, get("a", "", { revision: 3 })) as Rows).rows;
    assert.deepEqual([old?.createRevision, old?.modRevision, old?.version, old?.value], [2, 3, 2, "2"]);
  });

  test("the header has the current revision, even for a historical read", () => {
    const model = after(put("a"), put("a"), put("a"));
    assert.equal((read(model, get("a", "", { revision: 2 })) as Rows).revision, 4);
  });

  test("compaction rejects repeated and future revisions, and keeps its own revision readable", () => {
    const model = after(put("a"), put("a"), put("a"));
    assert.equal(model.apply({ kind: "compaction", revision: 5 }), "future-revision");
    assert.deepEqual(model.apply({ kind: "compaction", revision: 3 }), { kind: "compaction", revision: 4 });
    assert.equal(model.apply({ kind: "compaction", revision: 3 }), "compacted");
    // A member that is at revision 4 may have applied the compaction or not.
    assert.equal(model.read(get("a", "", { revision: 2 }), 4).includes("compacted"), true);
    assert.deepEqual(
      new Set(model.read(get("a", "", { revision: 3 }), 4).map((due) => typeof due)),
      new Set(["object"]),
    );
    model.apply(put("b"));
    assert.equal(read(model, get("a", "", { revision: 2 })), "compacted");
    assert.equal(read(model, get("a", "", { revision: 9 })), "future-revision");
  });
});

describe("ranges", () => {
  const model = after(put("a", "3"), put("c", "1"), put("b", "2"), put("a", "3"), put("d", "1"));

  test("select one key, an interval, an open-ended interval, all keys or none", () => {
    assert.equal(keysOf(model, get("b")), "b");
    assert.equal(keysOf(model, get("a", "c")), "a b");
    assert.equal(keysOf(model, get("b", "\0")), "b c d");
    assert.equal(keysOf(model, get("\0", "\0")), "a b c d");
    assert.equal(keysOf(model, get("c", "c")), "");
    assert.equal(keysOf(model, get("d", "a")), "");
  });

  test("a limit truncates the rows and sets more, but does not affect count", () => {
    assert.equal(keysOf(model, get("a", "z", { limit: 2 })), "a b …");
    assert.equal(keysOf(model, get("a", "z", { limit: 4 })), "a b c d");
    assert.equal((read(model, get("a", "z", { limit: 1 })) as Rows).count, 4);
    const { rows, count, more } = read(model, get("a", "z", { limit: 1, countOnly: true })) as Rows;
    assert.deepEqual([rows.length, count, more], [0, 4, false]);
  });

  test("are sorted before the limit applies, with ties ordered by key", () => {
    assert.equal(keysOf(model, get("a", "z", { sortOrder: 2, limit: 1 })), "d …");
    assert.equal(keysOf(model, get("a", "z", { sortOrder: 1, sortTarget: 4 })), "c d b a");
    assert.equal(keysOf(model, get("a", "z", { sortOrder: 2, sortTarget: 4 })), "a b c d");
    assert.equal(keysOf(model, get("a", "z", { sortOrder: 2, sortTarget: 1, limit: 1 })), "a …");
    assert.equal(keysOf(model, get("a", "z", { sortOrder: 1, sortTarget: 3 })), "c b a d");
  });

  test("a sort target without an order sorts only the first limit + 1 rows", () => {
    assert.equal(keysOf(model, get("a", "z", { sortTarget: 4 })), "c d b a");
    assert.equal(keysOf(model, get("a", "z", { sortTarget: 4, limit: 1 })), "b …");
  });

  test("revision filters apply before the limit", () => {
    assert.equal(keysOf(model, get("a", "z", { minModRevision: 4, limit: 1 })), "a …");
    assert.equal(keysOf(model, get("a", "z", { maxModRevision: 4 })), "b c");
    assert.equal(keysOf(model, get("a", "z", { minCreateRevision: 3, maxCreateRevision: 4 })), "b c");
  });
});

describe("puts", () => {
  test("can keep the value or the lease of an existing key", () => {
    const model = after({ kind: "lease-grant", id: 5n, ttlSeconds: 9 }, put("a", "1", { lease: 5n }));
    model.apply(put("a", "", { ignoreValue: true }));
    const [row] = (read(model, get("a")) as Rows).rows;
    assert.deepEqual([row?.value, row?.lease], ["1", 0n]);
    model.apply(put("a", "2", { lease: 5n }));
    model.apply(put("a", "3", { ignoreLease: true }));
    assert.deepEqual(
      model.keys.attached(5n, model.revision).map(({ value }) => value),
      ["3"],
    );
  });

  test("are rejected for missing or contradictory fields", () => {
    const model = new StoreModel();
    assert.equal(model.apply(put("")), "key-empty");
    assert.equal(model.apply(put("a", "1", { ignoreValue: true })), "value-provided");
    assert.equal(model.apply(put("a", "1", { ignoreLease: true, lease: 5n })), "lease-provided");
    assert.equal(model.apply(put("a", "", { ignoreValue: true })), "key-not-found");
    assert.equal(model.apply(put("a", "", { lease: 5n })), "lease-not-found");
  });
});

describe("transactions", () => {
  const txn = (...success: readonly Operation[]) => txnRequest({ success });

  test("reject a key that is put twice, or put and deleted, in any order or nesting", () => {
    assert.equal(faultOf(txn(put("a"), put("a"))), "duplicate-key");
    for (const deletion of [del("a"), del("a", "b"), del("a", "\0"), del("\0", "\0"), del("a", "a\0")]) {
      assert.equal(faultOf(txn(put("a"), deletion)), "duplicate-key");
      assert.equal(faultOf(txn(deletion, put("a"))), "duplicate-key");
      assert.equal(faultOf(txn(txn(deletion), put("a"))), "duplicate-key");
    }
    for (const deletion of [del("b"), del("a\0", "b"), del("b", "a"), del("a", "a")])
      assert.equal(faultOf(txn(put("a"), deletion)), "");
    assert.equal(faultOf(txn(del("a"), del("a", "\0"))), "");
  });

  test("alternative branches may share keys with each other, but not with sibling operations", () => {
    const either = txnRequest({ success: [put("a")], failure: [put("a"), del("b")] });
    assert.equal(faultOf(either), "");
    assert.equal(faultOf(txn(either, put("c"))), "");
    assert.equal(faultOf(txn(either, put("b"))), "duplicate-key");
    assert.equal(faultOf(txn(either, either)), "duplicate-key");
  });

  test("limit the number of operations, and nested transactions share the remainder", () => {
    const many = (count: number) => Array.from({ length: count }, () => get("a"));
    assert.equal(faultOf(txn(...many(128))), "");
    assert.equal(faultOf(txn(...many(129))), "too-many-ops");
    assert.equal(faultOf(txn(txn(...many(127)))), "");
    assert.equal(faultOf(txn(txn(...many(128)))), "too-many-ops");
    assert.equal(faultOf(txn({ kind: "empty" })), "key-not-found");
  });

  test("conditions see the initial state, and operations see earlier operations", () => {
    const model = after(put("a", "1"));
    const inner = txnRequest({ compare: [compare({ key: b("b"), number: 0 })], success: [put("c")] });
    const due = model.apply(txn(put("b", "2"), get("b"), inner, get("\0", "\0")));
    assert.ok(due !== null && typeof due !== "string" && due.kind === "txn");
    const [, second, third, last] = due.answers;
    assert.deepEqual([(second as Rows).rows[0]?.value, (second as Rows).revision], ["2", 3]);
    assert.equal(third?.kind === "txn" && third.succeeded, true);
    assert.equal((last as Rows).count, 3);
  });

  test("a missing key compares as zero, except that value comparisons always fail", () => {
    const model = after(put("a", "1"), put("b", "2"));
    const holds = (fields: Partial<ReturnType<typeof compare>>, key = "x", rangeEnd = ""): boolean => {
      const due = model.apply(
        txnRequest({ compare: [compare({ ...fields, key: b(key), rangeEnd: b(rangeEnd) })] }),
      );
      return due !== null && typeof due !== "string" && due.kind === "txn" && due.succeeded;
    };
    for (const target of [0, 1, 2, 4]) assert.equal(holds({ target }), true);
    for (const result of [0, 1, 2, 3]) assert.equal(holds({ target: 3, result, value: b("") }), false);
    assert.equal(holds({ target: 2, result: 2, number: 3 }, "a", "c"), false);
    assert.equal(holds({ target: 2, result: 2, number: 4 }, "a", "c"), true);
    assert.equal(holds({ target: 0, number: 0 }, "c", "a"), true);
  });

  test("fail as a whole if an operation in the chosen branch would fail", () => {
    const model = after(put("a", "1"));
    assert.equal(model.apply(txn(put("b"), put("c", "", { lease: 9n }))), "lease-not-found");
    assert.equal(model.apply(txn(put("b"), get("a", "", { revision: 3 }))), "future-revision");
    assert.equal(model.revision, 2);
    const other = txnRequest({ success: [put("b")], failure: [put("c", "", { lease: 9n })] });
    assert.equal(typeof model.apply(other), "object");
  });
});

describe("leases and alarms", () => {
  test("a revocation deletes its keys in order, in one revision", () => {
    const model = after(
      { kind: "lease-grant", id: 5n, ttlSeconds: 0 },
      put("b", "1", { lease: 5n }),
      put("a", "1", { lease: 5n }),
      put("c", "1"),
    );
    assert.equal(model.leases.get(5n)?.ttlSeconds, 1);
    assert.equal(model.apply({ kind: "lease-grant", id: 5n, ttlSeconds: 5 }), "lease-exists");
    assert.deepEqual(model.apply({ kind: "lease-revoke", id: 5n }), { kind: "lease-revoke", revision: 5 });
    assert.deepEqual(
      model.groups.at(-1)?.events.map(({ key, type }) => `${type} ${key}`),
      ["delete a", "delete b"],
    );
    assert.equal(model.apply({ kind: "lease-revoke", id: 5n }), "lease-not-found");
  });

  test("under NOSPACE, writes are rejected and deletes succeed", () => {
    const model = after(put("a"), { kind: "alarm", action: 1, memberId: 1n, alarm: 1 });
    assert.equal(model.apply(put("a")), "no-space");
    assert.equal(model.apply(txnRequest({ failure: [put("a")] })), "no-space");
    assert.equal(typeof model.apply(del("a")), "object");
    model.apply({ kind: "alarm", action: 2, memberId: 1n, alarm: 1 });
    assert.equal(typeof model.apply(put("a")), "object");
  });

  test("a denied command changes nothing, and user commands are ignored", () => {
    const model = new StoreModel();
    assert.equal(model.apply(put("a"), "permission-denied"), "permission-denied");
    assert.equal(model.apply(put(""), "permission-denied"), "key-empty");
    assert.equal(model.apply({ kind: "auth-enable" }), null);
    assert.equal(model.revision, 1);
  });
});
