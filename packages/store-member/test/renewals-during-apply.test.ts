import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryBackend } from "@quorate/store";
import { StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";

/** A leader with lease 7 that cannot apply what the others have applied: its database takes no commit until `resume` is called. */
async function leaderThatCannotApply() {
  const all = new StoreCluster({ store: { limits: { bufferedBytesMax: 10_000 } } });
  const disks = new Map(
    [...all.cluster.hosts.keys()].map((name) => [
      name,
      new MemoryBackend({ isPersistent: true, settling: "manual" }),
    ]),
  );
  let stalled = "";
  const settle = (): void => {
    for (const [name, disk] of disks) if (name !== stalled) disk.settle();
    all.cluster.clock.setTimer(settle, 1);
  };
  for (const [name, disk] of disks) all.backends.set(name, disk);
  settle();
  all.cluster.startAll();
  await all.cluster.ready();
  const leader = await all.leader();
  await all.grant(leader, 60, 7n);
  stalled = leader.member.name;
  const follower = all.follower();
  for (const key of ["fills the buffer", "waits"]) await all.put(follower, key, "v".repeat(20_000));
  return { all, leader, follower, resume: () => (stalled = "") };
}

test("a lease is renewed while the leader cannot apply other clients' writes", async () => {
  const { all, leader, follower } = await leaderThatCannotApply();
  for (const member of [leader, follower])
    assert.equal((await all.run(member.keepLeaseAlive(7n), 100)).ttlSeconds, 60);
  assert.equal((await all.run(leader.keepLeaseAlive(8n), 100)).ttlSeconds, 0);
  assert.ok(leader.member.appliedIndex < leader.member.commitIndex);
});

test("a renewal sees a grant or revocation that a follower acknowledged before the leader applied it", async () => {
  const { all, follower, resume } = await leaderThatCannotApply();
  await all.run(follower.execute({ kind: "lease-revoke", id: 7n }));
  await all.grant(follower, 30, 8n);
  const renewals = Promise.all([follower.keepLeaseAlive(7n), follower.keepLeaseAlive(8n)]);
  await all.cluster.advance(200);
  resume();
  assert.deepEqual(
    (await all.run(renewals)).map(({ ttlSeconds }) => ttlSeconds),
    [0, 30],
  );
});
