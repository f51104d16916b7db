/** Leases when the leadership has moved more than once, and in a store that has reached its quota. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { deleteRangeRequest, putRequest, txnRequest } from "@quorate/store";
import { responseOf, StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { bytesOf } from "@quorate/testkit/text";
import type { StoreMember } from "../src/index.ts";

/** As in `join()`. */
const store = {
  promptLeaseExpiry: true,
  quotaBytes: 2 * 1024 * 1024,
  autoCompaction: { mode: "off", onQuota: true },
} as const;
const deleteAll = deleteRangeRequest({ key: bytesOf("key/"), rangeEnd: bytesOf("key0") });

async function moveLeadership(all: StoreCluster, to: StoreMember): Promise<void> {
  await all.run((await all.leader()).member.stepDown({ to: to.member.id }));
  await all.cluster.advance(200);
}

/** Writes until the quota rejects a put, and waits for the alarm. */
async function fill(all: StoreCluster, writer: StoreMember): Promise<void> {
  const put = (key: number) => putRequest({ key: bytesOf(`key/${key}`), value: new Uint8Array(700_000) });
  for (let key = 0; (await all.run(writer.execute(put(key)))).ok; key++) assert.ok(key < 3, "no quota");
  assert.ok(await all.cluster.clock.until(() => writer.store.alarms.length > 0, 5000));
}

test("a member that becomes the leader for the second time expires leases", async () => {
  const all = await StoreCluster.started({ store });
  const first = await all.leader();
  await all.cluster.advance(200);
  await moveLeadership(all, all.follower());
  await moveLeadership(all, first);
  const id = await all.grant(first, 2);
  await all.cluster.advance(3000);
  assert.notEqual(all.removedAtMs(id), null);
});

test("a lease that was renewed after a handover has its whole TTL when the next leader is lost", async () => {
  const all = await StoreCluster.started({ store });
  const first = await all.leader();
  const id = await all.grant(first, 10);
  await all.cluster.advance(7000);
  await all.run(first.checkpointLeases());
  const second = all.follower();
  await moveLeadership(all, second);
  const renewedAtMs = all.nowMs;
  assert.equal((await all.run(second.keepLeaseAlive(id))).ttlSeconds, 10);
  (await all.cluster.leader()).kill();
  await all.cluster.advance(12_000);
  assert.ok((all.removedAtMs(id) ?? 0) >= renewedAtMs + 10_000);
});

test("a full store rejects puts and grants, and serves reads, renewals, releases, expiry and deletes", async () => {
  const all = await StoreCluster.started({ store });
  const member = all.follower();
  const [kept, dead] = [await all.grant(member, 10), await all.grant(member, 2)];
  await all.put(member, "lock", "held", kept);
  await fill(all, member);
  const rejected = { ok: false, code: "no-space" };
  assert.deepEqual(await all.run(member.execute(putRequest({ key: bytesOf("small") }))), rejected);
  assert.deepEqual(await all.run(member.grantLease(0n, 10)), rejected);
  await all.cluster.advance(3000);
  assert.notEqual(all.removedAtMs(dead), null);
  assert.equal(await all.get(member, "lock"), "held");
  assert.equal((await all.run(member.keepLeaseAlive(kept))).ttlSeconds, 10);
  const release = txnRequest({ success: [deleteRangeRequest({ key: bytesOf("lock") })] });
  for (const command of [release, { kind: "lease-revoke", id: kept } as const, deleteAll])
    responseOf(await all.run(member.execute(command)));
  assert.equal(await all.get(member, "lock"), null);
});

test("deletes end the alarm each time that the store is full, even after a partition of its member", async () => {
  const all = await StoreCluster.started({ store });
  const [host = assert.fail()] = all.cluster.followers();
  const member = all.on(host);
  for (let round = 0; round < 2; round++) {
    await fill(all, member);
    all.cluster.cutOff(host);
    await all.cluster.advance(10_000);
    all.cluster.heal();
    await all.cluster.ready();
    responseOf(await all.run((await all.leader()).execute(deleteAll)));
    assert.ok(await all.cluster.clock.until(() => member.store.alarms.length === 0, 10_000));
    await all.put(member, "small", "value");
  }
});
