/** Keys through a store member: validation before proposal, and what reads return. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { AlarmType, putRequest, type RangeResponse, rangeRequest, txnRequest } from "@quorate/store";
import { responseOf, StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { bytesOf, textOf } from "@quorate/testkit/text";
import type { StoreMember } from "../src/index.ts";
import { LongReads } from "../src/long-reads.ts";
import { RangePages } from "../src/range-pages.ts";

test("a write at any member is readable at every member", async () => {
  const all = await StoreCluster.started();
  for (const writer of all.cluster.hosts.values()) {
    await all.put(all.on(writer), writer.name, `by ${writer.name}`);
    for (const reader of all.cluster.hosts.values()) {
      assert.equal(await all.get(all.on(reader), writer.name), `by ${writer.name}`);
    }
  }
});

test("a serializable read works without a quorum, a linearizable one does not", async () => {
  const all = await StoreCluster.started();
  const follower = all.follower();
  await all.put(follower, "key", "value");
  const [host] = all.cluster.followers();
  assert.ok(host);
  all.cluster.cutOff(host);
  assert.equal(await all.get(follower, "key", "serializable"), "value");
  const read = follower.range(rangeRequest({ key: bytesOf("key") }), "linearizable", { timeoutMs: 500 });
  const error = await all.cluster.rejection(read);
  assert.match(error.message, /quorum|leader|time/);
});

test("an invalid request is rejected even without a quorum", async () => {
  const all = await StoreCluster.started();
  const follower = all.follower();
  const [host] = all.cluster.followers();
  assert.ok(host);
  all.cluster.cutOff(host);
  await all.cluster.advance(100);
  const put = await all.run(follower.execute(putRequest({ key: bytesOf("") })));
  assert.deepEqual(put, { ok: false, code: "key-empty" });
  const range = await all.run(follower.range(rangeRequest({ key: bytesOf("") }), "linearizable"));
  assert.deepEqual(range, { ok: false, code: "key-empty" });
  const lease = await all.run(follower.grantLease(0n, 9_000_000_001));
  assert.deepEqual(lease, { ok: false, code: "lease-ttl-too-large" });
});

test("a very large range reads one consistent revision and yields to other work", async () => {
  const all = await StoreCluster.started({ names: ["a"], store: { rangePageRows: 100 } });
  const storeMember = all.on(all.cluster.host("a"));
  await fillRange(all, storeMember, 256);
  const request = rangeRequest({ key: bytesOf("k"), rangeEnd: bytesOf("l") });
  for (const limit of [0, 200, 256, 300]) {
    const whole = storeMember.store.range({ ...request, limit });
    const call = storeMember.range({ ...request, limit }, "serializable");
    const write = storeMember.execute(putRequest({ key: bytesOf("k") }));
    await all.run(write);
    const paged = await all.run(call);
    assert.ok(whole.ok && paged.ok);
    assert.deepEqual(rowsOf(paged.response), rowsOf(whole.response));
  }
});

test("large values are read in batches", async () => {
  const all = await StoreCluster.started({ names: ["a"] });
  const storeMember = all.on(all.cluster.host("a"));
  const value = new Uint8Array(1_000_000).fill(1);
  for (let at = 0; at < 10; at++) {
    responseOf(await all.run(storeMember.execute(putRequest({ key: bytesOf(`k${at}`), value }))));
  }
  const request = rangeRequest({ key: bytesOf("k"), rangeEnd: bytesOf("l") });
  const pages = new RangePages(storeMember.store, 100, new LongReads(all.cluster.clock));
  const first = pages.first(request, {});
  assert.ok(first.ok && "kvs" in first.response);
  assert.ok(first.response.kvs.length < 6, `${first.response.kvs.length} values in one turn`);
  const whole = await all.run(Promise.resolve(pages.rest(request, first)));
  assert.deepEqual(whole, storeMember.store.range(request));
});

test("a range read restarts if its revision is compacted meanwhile, unless it named that revision", async () => {
  const all = await StoreCluster.started({ names: ["a"] });
  const storeMember = all.on(all.cluster.host("a"));
  const { store } = storeMember;
  await fillRange(all, storeMember, 150);
  const pages = new RangePages(store, 100, new LongReads(all.cluster.clock));
  const newest = rangeRequest({ key: bytesOf("k"), rangeEnd: bytesOf("l") });
  const older = { ...newest, revision: store.revision };
  const calls = [newest, older].map((request) => {
    const first = pages.first(request, {});
    return () => all.run(Promise.resolve(pages.rest(request, first)));
  });
  await all.put(storeMember, "k", "value");
  await all.run(storeMember.compact(store.revision, false));
  const [again, late] = await Promise.all(calls.map((call) => call()));
  assert.ok(again?.ok && again.response.kvs.length === 151);
  assert.equal(late?.ok, false);
});

/** What a test compares of a range. */
function rowsOf({ revision, more, count, kvs }: RangeResponse): readonly unknown[] {
  const rows = kvs.map((kv) => `${textOf(kv.key)} ${kv.modRevision}`).join();
  return [revision, more, count, rows];
}

async function fillRange(all: StoreCluster, storeMember: StoreMember, keys: number): Promise<void> {
  const name = (at: number): string => `key ${at.toString().padStart(6, "0")}`;
  for (let from = 0; from < keys; from += 128) {
    const success = Array.from({ length: Math.min(128, keys - from) }, (_, at) =>
      putRequest({ key: bytesOf(name(from + at)) }),
    );
    await all.run(storeMember.execute(txnRequest({ success })));
  }
}

test("a read-only transaction appends nothing to the log", async () => {
  const all = await StoreCluster.started();
  const leader = await all.leader();
  await all.put(leader, "key", "value");
  const before = leader.member.commitIndex;
  const request = txnRequest({ success: [rangeRequest({ key: bytesOf("key") })] });
  const result = await all.run(leader.readTxn(request, "linearizable"));
  assert.ok(result.ok && result.response.succeeded);
  assert.equal(leader.member.commitIndex, before);
});

test("a put over the quota is rejected and raises the alarm of this member, once", async () => {
  const all = await StoreCluster.started({ store: { quotaBytes: 4096 } });
  const follower = all.follower();
  const big = putRequest({ key: bytesOf("key"), value: new Uint8Array(8192) });
  const outcomes = await all.run(Promise.all([1, 2, 3].map(() => follower.execute(big))));
  for (const outcome of outcomes) assert.deepEqual(outcome, { ok: false, code: "no-space" });
  await all.cluster.advance(100);
  const alarm = { memberId: BigInt(follower.member.id), alarm: AlarmType.noSpace };
  for (const host of all.cluster.hosts.values()) assert.deepEqual(all.on(host).status().alarms, [alarm]);
  const before = follower.member.commitIndex;
  await all.run(follower.execute(big));
  await all.cluster.advance(100);
  assert.equal(follower.member.commitIndex, before);
});

test("an oversized command gets a definite error", async () => {
  const all = await StoreCluster.started({ store: { limits: { commandBytesMax: 1000 } } });
  const put = all.follower().execute(putRequest({ key: bytesOf("key"), value: new Uint8Array(1000) }));
  const error = await all.cluster.rejection(put);
  assert.equal("code" in error && error.code, "too-large");
});

test("confirm resolves with a revision that holds everything acknowledged before", async () => {
  const all = await StoreCluster.started();
  const revision = await all.put(await all.leader(), "key", "value");
  for (const host of all.cluster.hosts.values()) {
    assert.ok((await all.run(all.on(host).confirm())) >= revision);
  }
});
