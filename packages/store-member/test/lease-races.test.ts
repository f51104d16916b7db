/** A renewal that was acknowledged holds for its whole TTL, whatever it has raced with. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";

test("a lease that is renewed while its expiry is being confirmed lasts for its whole TTL", async () => {
  const all = await StoreCluster.started({ store: { promptLeaseExpiry: true } });
  const leader = await all.leader();
  const ids = Array.from({ length: 20 }, (_, at) => BigInt(at + 1));
  await all.run(Promise.all(ids.map((id) => leader.grantLease(id, 2))));
  all.cluster.delayMs = () => 30;
  await all.cluster.advance(1900);
  const renewals = [];
  for (const id of ids) {
    renewals.push(leader.keepLeaseAlive(id));
    await all.cluster.advance(15);
  }
  const isRenewed = (await all.run(Promise.all(renewals))).map(({ ttlSeconds }) => ttlSeconds > 0);
  assert.deepEqual([isRenewed[0], isRenewed.at(-1)], [true, false], "the renewals span the expiry");
  await all.cluster.advance(1000);
  assert.deepEqual(
    ids.map((id) => all.removedAtMs(id) === null),
    isRenewed,
  );
});

test("a lease whose revocation has timed out is not renewed, because that may still be committed", async () => {
  const all = await StoreCluster.started({ settings: { limits: { requestTimeoutMs: 1000 } } });
  const lead = await all.cluster.leader();
  const id = await all.grant(all.on(lead), 2);
  // Appends reach nobody: heartbeats still confirm the leader, but nothing is committed.
  all.cluster.loses = ({ from, lane }) => from === lead.id && lane === "bulk";
  await all.cluster.advance(2600);
  const renewal = all.on(lead).keepLeaseAlive(id, { timeoutMs: 20_000 });
  await all.cluster.advance(2000);
  all.cluster.loses = () => false;
  assert.equal((await all.run(renewal)).ttlSeconds, 0);
});

test("a renewal clears the checkpoint of an earlier leader, so that the next one grants the whole TTL", async () => {
  const all = await StoreCluster.started();
  const first = await all.cluster.leader();
  const id = await all.grant(all.on(first), 20);
  await all.cluster.advance(15_000);
  await all.run(all.on(first).checkpointLeases());
  const [second = assert.fail()] = all.cluster.followers();
  await all.run(first.running.transferLeadership(second.id));
  const sentMs = all.nowMs;
  assert.equal((await all.run(all.on(second).keepLeaseAlive(id))).ttlSeconds, 20);
  second.kill();
  await all.cluster.advance(25_000);
  assert.ok((all.removedAtMs(id) ?? 0) >= sentMs + 20_000);
});

test("a checkpoint of a lease does not shorten the next lease with its ID, although the leader crashes", async () => {
  const all = await StoreCluster.started();
  const lead = await all.cluster.leader();
  const leader = all.on(lead);
  const id = await all.grant(leader, 5);
  // The followers store the entries, but the leader does not learn that.
  all.cluster.loses = ({ to }) => to === lead.id;
  const calls: Promise<unknown>[] = [leader.execute({ kind: "lease-revoke", id }), leader.grantLease(id, 60)];
  await all.cluster.advance(20);
  calls.push(leader.checkpointLeases());
  void Promise.allSettled(calls);
  await all.cluster.advance(50);
  const [next = assert.fail()] = all.cluster.followers();
  lead.kill();
  await all.cluster.advance(30_000);
  assert.equal(all.on(next).store.leases.lease(id)?.ttlSeconds, 60);
});
