/** With default settings, crashes and elections neither restart the time of a lease that nobody renews, nor shorten any lease. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { electionTimeoutMs } from "@quorate/testkit/fixtures/member/virtual-cluster";
import { StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import type { StoreMember } from "../src/index.ts";

/** What the guarantees allow a crash to add, besides the time without a leader. */
const addedMsMax = 10_000 + electionTimeoutMs;

/** Crashes the leader, starts it again, and returns for how long there was no leader. */
async function crashLeader(all: StoreCluster): Promise<number> {
  const leader = await all.cluster.leader();
  const crashedAtMs = all.nowMs;
  leader.crash();
  leader.start();
  await all.cluster.ready();
  return all.nowMs - crashedAtMs;
}

async function grantMany(all: StoreCluster, count: number, ttlSeconds: number): Promise<void> {
  const leader = await all.leader();
  await all.run(Promise.all(Array.from({ length: count }, () => leader.grantLease(0n, ttlSeconds))));
}

async function countEntries(all: StoreCluster, durationMs: number): Promise<number> {
  const { member } = await all.leader();
  const before = member.commitIndex;
  await all.cluster.advance(durationMs);
  return member.commitIndex - before;
}

function checkpointOf({ store }: StoreMember, id: bigint): number | undefined {
  return store.leases.lease(id)?.remainingTtlSeconds;
}

for (const names of [["a"], ["a", "b", "c"]])
  for (const promptLeaseExpiry of [false, true])
    test(`a lease ends on time although its leader crashes every minute (${names.length} members, prompt: ${promptLeaseExpiry})`, async () => {
      const all = await StoreCluster.started({ names, store: { promptLeaseExpiry } });
      const earliestMs = all.nowMs + 200_000;
      const id = await all.grant(await all.leader(), 200);
      let latestMs = all.nowMs + 200_000 + 1000;
      for (let crashes = 0; crashes < 3; crashes++) {
        await all.cluster.advance(59_900);
        latestMs += (await crashLeader(all)) + addedMsMax;
      }
      await all.cluster.advance(latestMs - all.nowMs);
      const removedAtMs = all.removedAtMs(id) ?? assert.fail("the lease still exists");
      assert.ok(removedAtMs >= earliestMs);
    });

test("a lease that is first renewed after a checkpoint has its whole TTL after a crash", async () => {
  const all = await StoreCluster.started();
  const id = await all.grant(all.follower(), 60);
  await all.cluster.advance(40_000);
  assert.notEqual(checkpointOf(all.follower(), id), 0);
  assert.equal((await all.run(all.follower().keepLeaseAlive(id))).ttlSeconds, 60);
  await all.cluster.advance(20_000);
  await crashLeader(all);
  await all.cluster.advance(59_000);
  assert.equal(all.removedAtMs(id), null);
});

test("leases that are renewed cause no log entries", async () => {
  const all = await StoreCluster.started();
  const leader = await all.leader();
  await all.cluster.advance(1000);
  const id = await all.grant(leader, 15);
  for (let round = 0; round < 6; round++) {
    assert.equal(await countEntries(all, 5000), 0);
    await all.run(leader.keepLeaseAlive(id));
  }
});

test("a few leases share one log entry in 6 s, which stops when they have ended", async () => {
  const all = await StoreCluster.started();
  for (let count = 0; count < 10; count++) {
    await all.grant(all.follower(), 90);
    await all.cluster.advance(700);
  }
  await all.cluster.advance(10_000);
  assert.equal(await countEntries(all, 60_000), 10);
  await all.cluster.advance(30_000);
  assert.equal(await countEntries(all, 30_000), 0);
});

test("many leases cause one log entry a second, and terms shorter than a round reach them all", async () => {
  const all = await StoreCluster.started({ names: ["a"] });
  await grantMany(all, 8000, 3600);
  for (let term = 0; term < 6; term++) {
    await crashLeader(all);
    await all.cluster.advance(5500);
    assert.equal(await countEntries(all, 3000), 3);
  }
  const leases = (await all.leader()).store.leases.leases();
  assert.equal(leases.filter(({ remainingTtlSeconds }) => remainingTtlSeconds === 0).length, 0);
});

test("a renewal that waits for the log does not delay the others of its batch", async () => {
  const all = await StoreCluster.started();
  const lead = await all.cluster.leader();
  const leader = all.on(lead);
  const long = await all.grant(leader, 60);
  await all.cluster.advance(10_000);
  const short = await all.grant(leader, 2);
  // Appends reach nobody: heartbeats still confirm the leader, but nothing is committed.
  all.cluster.loses = ({ from, lane }) => from === lead.id && lane === "bulk";
  assert.deepEqual(await all.run(leader.renewLeases([long, short], { timeoutMs: 1000 })), [-1, 2]);
  all.cluster.loses = () => false;
  assert.equal((await all.run(leader.keepLeaseAlive(long))).ttlSeconds, 60);
  assert.equal(checkpointOf(leader, long), 0);
});

test("a lease that reuses an ID does not keep the checkpoint of its predecessor", async () => {
  const all = await StoreCluster.started();
  const lead = await all.cluster.leader();
  const leader = all.on(lead);
  const id = await all.grant(leader, 10);
  await all.cluster.advance(5900);
  all.cluster.loses = ({ from, lane }) => from === lead.id && lane === "bulk";
  const replaced = Promise.all([leader.execute({ kind: "lease-revoke", id }), leader.grantLease(id, 600)]);
  await all.cluster.advance(200);
  all.cluster.loses = () => false;
  assert.ok((await all.run(replaced)).every(({ ok }) => ok));
  await all.cluster.advance(500);
  await crashLeader(all);
  assert.ok((await all.run((await all.leader()).leaseTime(id, false))).remainingSeconds > 590);
});
