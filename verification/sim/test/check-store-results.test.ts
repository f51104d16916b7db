/** Checkers M3, M4, W8 and L3 report responses that differ from the model's, and accept correct ones. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import {
  type Command,
  deleteRangeRequest,
  encodeCommand,
  type KeyValue,
  type Outcome,
  putRequest,
  type RangeRequest,
  type RangeResponse,
  rangeRequest,
  txnRequest,
} from "@quorate/store";
import type { EventSeen, RowSeen } from "@quorate/testkit/models";
import { leaseQueriesChecker } from "../src/invariants/leases.ts";
import { commandResultsChecker, readResultsChecker } from "../src/invariants/store-results.ts";
import { watchEventDetailsChecker } from "../src/invariants/watches.ts";
import { bytes, Stage } from "./check-stage.ts";

const put = (key: string, value: string, lease = 0n) =>
  putRequest({ key: bytes(key), value: bytes(value), lease, prevKv: true });

const kv = (key: string, value: string, modRevision: number, more: Partial<KeyValue> = {}): KeyValue => ({
  ...{
    key: bytes(key),
    value: bytes(value),
    createRevision: modRevision,
    modRevision,
    version: 1,
    lease: 0n,
  },
  ...more,
});

function ask(stage: Stage, call: number, command: Command): string | null {
  return stage.see(1, { kind: "outcome-asked", call, command, data: encodeCommand(command) });
}

const tell = (stage: Stage, call: number, outcome: Outcome | null): string | null =>
  stage.see(1, { kind: "outcome-told", call, outcome });
const done = (revision: number, prevKv: KeyValue | null = null): Outcome => ({
  ok: true,
  response: { kind: "put", revision, prevKv },
});

describe("M3 outcomes of commands", () => {
  test("reports a member whose result differs from the model's, even if it applies later", () => {
    const stage = new Stage(commandResultsChecker);
    assert.equal(stage.apply(1, 2, put("a", "1")), null);
    assert.equal(stage.apply(2, 2, put("a", "1")), null);
    assert.equal(
      stage.apply(3, 2, put("a", "1"), { outcome: done(2, kv("a", "0", 1)) }),
      "entry 2 at 3: the previous version is a = 0 (created 1, modified 1, version 1), not nothing",
    );
    assert.equal(
      stage.apply(1, 3, put("a", "2"), { outcome: done(4, kv("a", "1", 2)) }),
      "entry 3 at 1: revision 4, not 3",
    );
  });

  test("reports a transaction that changes a key twice, or is rejected without cause", () => {
    const stage = new Stage(commandResultsChecker);
    const twice = txnRequest({ success: [deleteRangeRequest({ key: bytes("a") }), put("a", "1")] });
    const responses = [
      { kind: "delete-range", revision: 1, deleted: 0, prevKvs: [] },
      { kind: "put", revision: 2, prevKv: null },
    ] as const;
    const outcome: Outcome = { ok: true, response: { kind: "txn", revision: 2, succeeded: true, responses } };
    assert.equal(
      stage.apply(1, 2, twice, { outcome }),
      "entry 2 at 1: succeeded, but should be rejected with duplicate-key",
    );
    assert.equal(
      stage.apply(1, 3, put("b", "1"), { outcome: { ok: false, code: "lease-not-found" } }),
      "entry 3 at 1: rejected with lease-not-found, not a result at revision 2",
    );
  });

  test("reports a response that differs from its entry's result, or has no entry", () => {
    const stage = new Stage(commandResultsChecker);
    ask(stage, 1, put("a", "1"));
    ask(stage, 2, put("a", "2"));
    stage.apply(1, 2, put("a", "1"));
    assert.equal(tell(stage, 1, done(3)), "call 1 (put): revision 3, not 2");
    assert.equal(tell(stage, 2, done(3)), "call 2 (put): succeeded, but no entry executed it");
  });

  test("accepts identical commands of several clients, early rejections and unfinished calls", () => {
    const stage = new Stage(commandResultsChecker);
    for (const call of [1, 2, 3]) ask(stage, call, put("a", "1"));
    stage.apply(1, 2, put("a", "1"));
    stage.apply(1, 3, put("a", "1"));
    assert.equal(tell(stage, 2, done(3, kv("a", "1", 2))), null);
    assert.equal(tell(stage, 1, done(2)), null);
    assert.equal(tell(stage, 3, null), null);
    ask(stage, 4, put("", "1"));
    assert.equal(tell(stage, 4, { ok: false, code: "key-empty" }), null);
  });
});

describe("M4 read responses", () => {
  /** Revisions: 2 a=1; 3 b=1; 4 a=2. */
  const opened = (): Stage => {
    const stage = new Stage(readResultsChecker);
    for (const [position, command] of [put("a", "1"), put("b", "1"), put("a", "2")].entries())
      stage.apply(1, position + 2, command);
    return stage;
  };
  const range = (fields: Partial<RangeRequest> = {}): RangeRequest =>
    rangeRequest({ key: bytes("a"), rangeEnd: bytes("z"), ...fields });
  const read = (
    stage: Stage,
    request: RangeRequest,
    told: Partial<RangeResponse> | "compacted" | "future-revision",
    [since, until] = [4, 4],
  ): string | null => {
    const result =
      typeof told === "string"
        ? ({ ok: false, code: told } as const)
        : ({
            ok: true,
            response: { kind: "range", revision: 4, kvs: [], more: false, count: 0, ...told },
          } as const);
    return stage.see(1, { kind: "read-told", call: 7, request, result, since, until });
  };
  const latest = [kv("a", "2", 4, { createRevision: 2, version: 2 }), kv("b", "1", 3)];

  test("reports a wrong row, count or more flag", () => {
    const [a, second] = latest as [KeyValue, KeyValue];
    assert.equal(
      read(opened(), range(), { kvs: [a], count: 2 }),
      "read 7 at 1: a = 2 (created 2, modified 4, version 2), not a = 2 (created 2, modified 4, version 2), b = 1 (created 3, modified 3, version 1)",
    );
    assert.equal(read(opened(), range(), { kvs: latest, count: 3 }), "read 7 at 1: a count of 3, not 2");
    assert.equal(
      read(opened(), range({ limit: 1 }), { kvs: [a], count: 2 }),
      "read 7 at 1: more is not set, but keys remain",
    );
    assert.match(read(opened(), range(), { kvs: [a, { ...second, lease: 3n }], count: 2 }) ?? "", /lease 3/);
  });

  test("reports a revision that the member did not have, and an error without cause", () => {
    assert.equal(
      read(opened(), range(), { kvs: latest, count: 2 }, [2, 3]),
      "read 7 at 1 returned revision 4; the member went from 2 to 3",
    );
    assert.match(read(opened(), range({ revision: 3 }), "compacted") ?? "", /rejected with compacted/);
    assert.match(
      read(opened(), range({ revision: 4 }), "future-revision") ?? "",
      /rejected with future-revision/,
    );
  });

  test("accepts correct current and historical reads, also during a compaction", () => {
    const stage = opened();
    const old = [kv("a", "1", 2)];
    assert.equal(read(stage, range(), { kvs: latest, count: 2 }), null);
    assert.equal(read(stage, range({ revision: 2 }), { kvs: old, count: 1 }), null);
    assert.equal(read(stage, range({ revision: 4 }), "future-revision", [3, 4]), null);
    stage.apply(1, 5, { kind: "compaction", revision: 3 });
    assert.equal(read(stage, range({ revision: 2 }), "compacted"), null);
    assert.equal(read(stage, range({ revision: 2 }), { kvs: old, count: 1 }), null);
  });
});

describe("W8 complete watch events", () => {
  const row = (value: string, modRevision: number, version: number): RowSeen => ({
    ...{ key: "a", value, createRevision: 2, modRevision, version, lease: 0n },
  });
  const opened = (prevKv: boolean): Stage => {
    const stage = new Stage(watchEventDetailsChecker);
    for (const [position, value] of ["1", "2"].entries()) stage.apply(1, position + 2, put("a", value));
    stage.see(1, {
      ...{ kind: "watch-opened", watch: 1, key: "a", rangeEnd: "", startRevision: 2 },
      ...{ noPut: false, noDelete: false, prevKv, resumes: 0 },
    });
    return stage;
  };
  const deliver = (stage: Stage, event: Partial<EventSeen>): string | null => {
    const events = [{ type: "put", ...row("2", 3, 2), before: null, ...event }] as const;
    return stage.see(1, {
      ...{ kind: "watch-delivered", watch: 1, groups: [{ revision: 3, events }], throughRevision: 3 },
    });
  };

  test("reports a previous version that is wrong, missing or not requested", () => {
    assert.equal(
      deliver(opened(true), { before: row("0", 2, 1) }),
      "watch 1 of a at 1 delivered a = 2 (version 2) at revision 3 with the previous value a = 0 of revision 2; expected: a = 1 of revision 2",
    );
    assert.match(deliver(opened(true), {}) ?? "", /with the previous value nothing; expected: a = 1/);
    assert.match(deliver(opened(false), { before: row("1", 2, 1) }) ?? "", /expected: nothing/);
    assert.match(deliver(opened(false), { lease: 4n }) ?? "", /with lease 4; expected: 0/);
  });

  test("accepts the correct previous version, and none if it is compacted", () => {
    assert.equal(deliver(opened(true), { before: row("1", 2, 1) }), null);
    assert.equal(deliver(opened(false), {}), null);
    const stage = opened(true);
    stage.apply(1, 4, { kind: "compaction", revision: 3 });
    assert.equal(deliver(stage, {}), null);
  });
});

describe("L3 lease query responses", () => {
  /** Lease 5 for 9 s, with a and b, granted at entry 2; it goes at entry 5 if `ends`. */
  const opened = (ends: boolean): Stage => {
    const stage = new Stage(leaseQueriesChecker);
    stage.apply(1, 2, { kind: "lease-grant", id: 5n, ttlSeconds: 9 });
    stage.apply(1, 3, put("b", "1", 5n));
    stage.apply(1, 4, put("a", "1", 5n));
    if (ends) stage.apply(1, 5, { kind: "lease-revoke", id: 5n });
    return stage;
  };
  const told = (
    stage: Stage,
    ttlSeconds: number,
    keys: readonly string[] | null = null,
    calledAtUs = stage.nowUs,
  ): string | null =>
    stage.see(1, { kind: "lease-told", lease: 5n, calledAtUs, ttlSeconds, revision: 3, keys });

  test("reports a live lease returned as expired, and the reverse", () => {
    assert.match(told(opened(false), 0) ?? "", /reported that it does not exist; it has existed since 1 µs/);
    const stage = opened(true);
    stage.nowUs = 100;
    assert.match(told(stage, 9) ?? "", /reported a TTL of 9 s; granted: it does not exist/);
  });

  test("reports a wrong TTL or wrong keys", () => {
    assert.match(told(opened(false), 8) ?? "", /reported a TTL of 8 s; granted: 9 s/);
    assert.match(told(opened(false), 9, ["a"]) ?? "", /reported the keys a at revision 3; expected: a, b/);
  });

  test("reports a list with a missing or extra lease", () => {
    const list = (stage: Stage, index: number, ...leases: readonly bigint[]): string | null =>
      stage.see(1, { kind: "leases-listed", leases, index });
    assert.equal(list(opened(true), 4), "1 lists the leases none after entry 4; expected: 5");
    assert.equal(list(opened(true), 5, 5n), "1 lists the leases 5 after entry 5; expected: none");
    assert.equal(list(opened(true), 4, 5n), null);
  });

  test("accepts correct responses, and those concurrent with a revocation", () => {
    assert.equal(told(opened(false), 9, ["a", "b"]), null);
    assert.equal(told(opened(true), 0, null, 2), null);
    assert.equal(told(opened(true), 9, null, 2), null);
  });
});
