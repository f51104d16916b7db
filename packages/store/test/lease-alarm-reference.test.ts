/**
 * etcd's behaviour for leases, alarms, HashKV and the quota, one rule per test.
 * Sources: https://etcd.io/docs/v3.4/learning/api and, where that is silent, https://github.com/etcd-io/etcd.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { b, text } from "@quorate/testkit/fixtures/store/bytes-of";
import { commandCostBytes } from "../src/commands/quota.ts";
import { AlarmAction, AlarmType, putRequest, rangeRequest, txnRequest } from "../src/commands/request.ts";
import { clampLeaseTtl } from "../src/keys/lessor.ts";
import type { StoreEvent } from "../src/store-event.ts";
import { Driver, del, get, put } from "./driver.ts";

test("the TTL is raised to ceil(1.5 × election timeout) before the proposal", () => {
  assert.equal(clampLeaseTtl(1, 1000), 2);
  assert.equal(clampLeaseTtl(0, 300), 1);
  assert.equal(clampLeaseTtl(60, 1000), 60);
});

test("grant: rejects an existing ID, a missing ID and a TTL above 9,000,000,000", () => {
  const driver = new Driver();
  assert.deepEqual(driver.grant(5n, 60), { kind: "lease-grant", revision: 1, id: 5n, ttlSeconds: 60 });
  assert.deepEqual(driver.grant(5n), { code: "lease-exists" });
  assert.deepEqual(driver.grant(0n), { code: "lease-not-found" });
  assert.deepEqual(driver.grant(6n, 9_000_000_001), { code: "lease-ttl-too-large" });
  assert.equal(driver.grant(6n, 9_000_000_000)["ttlSeconds"], 9_000_000_000);
});

test("lease IDs keep all 64 bits, even those that are equal as doubles", () => {
  const driver = new Driver();
  const ids = [9007199254740992n, 9007199254740993n, -1n];
  for (const id of ids) driver.grant(id);
  ids.forEach((id, at) => driver.put(`k${at}`, "", id));
  assert.deepEqual(
    driver.store.leases.leases().map(({ id }) => id),
    [-1n, ...ids.slice(0, 2)],
  );
  driver.apply({ kind: "lease-revoke", id: ids[0] as bigint });
  assert.deepEqual(driver.keys("k", "l"), ["k1", "k2"]);
  driver.apply({ kind: "lease-revoke", id: -1n });
  assert.deepEqual(driver.keys("k", "l"), ["k1"]);
});

test("revoke deletes its keys sorted, in one revision; an unknown lease is not found", () => {
  const driver = new Driver();
  driver.grant(5n);
  for (const key of ["c", "a", "b"]) driver.put(key, "", 5n);
  driver.put("other");
  const watcher = driver.watch("\0", { rangeEnd: b("\0") });
  assert.deepEqual(driver.apply({ kind: "lease-revoke", id: 5n }), { kind: "lease-revoke", revision: 6 });
  assert.deepEqual(driver.drain(watcher), ["6:delete a=", "6:delete b=", "6:delete c="]);
  assert.deepEqual(driver.apply({ kind: "lease-revoke", id: 5n }), { code: "lease-not-found" });
  driver.grant(6n);
  assert.equal(driver.apply({ kind: "lease-revoke", id: 6n })["revision"], 6, "no keys, no revision");
});

test("a put replaces or clears a key's lease, and a delete detaches the key", () => {
  const driver = new Driver();
  driver.grant(1n);
  driver.grant(2n);
  const keysOf = (id: bigint): string[] => driver.store.leases.leaseKeys(id).map(text);
  driver.put("a", "", 1n);
  driver.put("b", "", 1n);
  driver.put("c", "", 1n);
  driver.put("a", "", 2n);
  driver.put("b", "");
  driver.delete("c");
  assert.deepEqual([keysOf(1n), keysOf(2n)], [[], ["a"]]);
  driver.apply({ kind: "lease-revoke", id: 1n });
  assert.deepEqual(driver.keys("\0", "\0"), ["a", "b"]);
});

test("checkpoints survive for the next leader; unknown leases are skipped", () => {
  const events: StoreEvent[] = [];
  const driver = new Driver({ sink: (event) => events.push(event) });
  driver.grant(1n, 100);
  driver.apply({
    kind: "lease-checkpoint",
    checkpoints: [
      { id: 1n, remainingTtlSeconds: 40 },
      { id: 9n, remainingTtlSeconds: 1 },
    ],
  });
  assert.deepEqual(driver.store.leases.lease(1n), { id: 1n, ttlSeconds: 100, remainingTtlSeconds: 40 });
  assert.deepEqual(
    events.map(({ kind }) => kind),
    ["lease-changed", "lease-changed"],
  );
});

test("NOSPACE: put, txn that needs space and grant are rejected; deletes, reads and compaction work", () => {
  const driver = new Driver();
  driver.put("k");
  driver.grant(1n);
  const raise = {
    kind: "alarm",
    action: AlarmAction.activate,
    memberId: 3n,
    alarm: AlarmType.noSpace,
  } as const;
  assert.deepEqual(driver.apply(raise)["alarms"], [{ memberId: 3n, alarm: 1 }]);
  driver.apply(raise);
  assert.deepEqual(driver.store.alarms, [{ memberId: 3n, alarm: 1 }]);
  const full = { code: "no-space" };
  assert.deepEqual(driver.put("a"), full);
  assert.deepEqual(driver.grant(2n), full);
  assert.deepEqual(driver.txn({ failure: [put("a")] }), full);
  assert.equal(driver.txn({ success: [get("k"), del("x")] })["succeeded"], true);
  assert.equal(driver.delete("k")["deleted"], 1);
  assert.equal(driver.compact(3)["kind"], "compaction");
  assert.equal(driver.apply({ kind: "lease-revoke", id: 1n })["kind"], "lease-revoke");
  const disarm = { ...raise, action: AlarmAction.deactivate } as const;
  assert.deepEqual(driver.apply(disarm)["alarms"], [{ memberId: 3n, alarm: 1 }]);
  assert.deepEqual(driver.apply(disarm)["alarms"], []);
  assert.equal(driver.put("a")["kind"], "put");
});

test("CORRUPT: all KV, grant, revoke and compact are rejected, until it is disarmed explicitly", () => {
  const driver = new Driver();
  driver.put("k");
  driver.grant(1n);
  const alarm = { kind: "alarm", memberId: 0n, alarm: AlarmType.corrupt } as const;
  driver.apply({ ...alarm, action: AlarmAction.activate });
  const corrupt = { code: "corrupt" };
  assert.deepEqual(driver.put("k"), corrupt);
  assert.deepEqual(driver.delete("k"), corrupt);
  assert.deepEqual(driver.range("k"), corrupt);
  assert.deepEqual(driver.txn({ success: [get("k")] }), corrupt);
  assert.deepEqual(driver.compact(2), corrupt);
  assert.deepEqual(driver.grant(2n), corrupt);
  assert.deepEqual(driver.apply({ kind: "lease-revoke", id: 1n }), corrupt);
  assert.deepEqual(driver.store.readTxn(txnRequest({ success: [rangeRequest({ key: b("k") })] })), {
    ok: false,
    code: "corrupt",
  });
  assert.deepEqual(driver.apply({ ...alarm, action: AlarmAction.get, alarm: 0 })["alarms"], [
    { memberId: 0n, alarm: 2 },
  ]);
  driver.apply({ ...alarm, action: AlarmAction.deactivate });
  assert.deepEqual(driver.keys("k"), ["k"]);
});

test("HashKV returns the compact and the hash revision, and rejects unreadable revisions", () => {
  const driver = new Driver();
  driver.put("k", "1");
  const first = driver.store.hashKv(0);
  assert.ok(first.ok);
  assert.deepEqual([first.response.compactRevision, first.response.hashRevision], [-1, 2]);
  driver.put("k", "2");
  driver.put("k", "3");
  assert.deepEqual(driver.store.hashKv(2), first, "a hash at a revision does not change with later ones");
  driver.compact(3);
  assert.deepEqual(driver.store.hashKv(2), { ok: false, code: "compacted" });
  assert.deepEqual(driver.store.hashKv(9), { ok: false, code: "future-revision" });
  const at = driver.store.hashKv(3);
  assert.ok(at.ok);
  assert.deepEqual([at.response.compactRevision, at.response.hashRevision], [3, 3]);
});

test("HashKV of a revision stays the same when it is compacted, and differs from an empty store's", () => {
  const driver = new Driver();
  const hashAt = (revision: number): number => {
    const hash = driver.store.hashKv(revision);
    assert.ok(hash.ok);
    return hash.response.hash;
  };
  assert.notEqual(hashAt(0), 0);
  for (const key of ["a", "b", "a", "c", "a"]) driver.put(key, `${key} ${driver.store.revision}`);
  driver.delete("b");
  driver.put("d");
  const before = [4, 5, 6, 7, 8].map(hashAt);
  assert.equal(new Set(before).size, 5);
  driver.compact(4);
  assert.deepEqual([4, 5, 6, 7, 8].map(hashAt), before);
  while (!driver.store.compactStep());
  assert.deepEqual([4, 5, 6, 7, 8].map(hashAt), before);
  driver.compact(7);
  while (!driver.store.compactStep());
  assert.deepEqual([7, 8].map(hashAt), before.slice(3));
});

test("the hash that members compare is that of earlier versions of the program, history included", () => {
  const driver = new Driver();
  const hashes = (): unknown[] =>
    [0, 4].map((revision) => {
      const hash = driver.store.hashKv(revision);
      assert.ok(hash.ok);
      return hash.response.historyHash;
    });
  driver.put("a", "1");
  driver.put("b", "1");
  driver.put("a", "2");
  driver.delete("b");
  driver.put("c", "3");
  assert.deepEqual(hashes(), [1503823549, 704574511]);
  driver.compact(4);
  assert.deepEqual(hashes(), [2143366266, 3464927580]);
});

test("quota: 256 + key + value per put, 64 per lease, the more expensive branch of a txn", () => {
  const dear = putRequest({ key: b("key"), value: b("value") });
  assert.equal(commandCostBytes(dear), 264);
  assert.equal(commandCostBytes({ kind: "lease-grant", id: 1n, ttlSeconds: 1 }), 64);
  const nested = txnRequest({ success: [dear, dear], failure: [dear] });
  assert.equal(
    commandCostBytes(txnRequest({ success: [put("a")], failure: [nested, put("b")] })),
    2 * 264 + 257,
  );
  assert.equal(commandCostBytes({ kind: "compaction", revision: 1 }), 0);
});

test("quota: a proposal that would exceed it is rejected, and compaction frees space", () => {
  const driver = new Driver({ quotaBytes: 20_000, flushEntriesMax: 1 });
  const big = putRequest({ key: b("k"), value: new Uint8Array(3000) });
  let count = 0;
  while (driver.store.quotaRefusal(big) === null) {
    driver.apply(big);
    count++;
  }
  assert.ok(count >= 3 && count <= 6, `${count} puts of 3 kB in 20 kB`);
  assert.equal(driver.store.quotaRefusal({ kind: "compaction", revision: 1 }), null);
  driver.compact(driver.store.revision);
  driver.compactFully();
  driver.store.flush();
  assert.equal(driver.store.quotaRefusal(big), null);
  assert.equal(new Driver({ quotaBytes: 0 }).store.quotaRefusal(big), null);
});

test("alarms are listed by member and then by type, in whatever order they were raised", () => {
  const driver = new Driver();
  const alarms = [1n, 2n].flatMap((memberId) =>
    [AlarmType.noSpace, AlarmType.corrupt].map((alarm) => ({ memberId, alarm })),
  );
  for (const alarm of alarms.toReversed())
    driver.apply({ kind: "alarm", action: AlarmAction.activate, ...alarm });
  assert.deepEqual(driver.store.alarms, alarms);
});
