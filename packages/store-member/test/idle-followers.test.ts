/** Followers on which nobody waits receive writes with the next heartbeat. All times are virtual, and a message takes 1 ms. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { VirtualHost } from "@quorate/testkit/fixtures/member/virtual-host";
import { StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { bytesOf } from "@quorate/testkit/text";

const watchOf = (key: string) => ({
  key: bytesOf(key),
  rangeEnd: bytesOf(""),
  startRevision: 0,
  prevKv: false,
  noPut: false,
  noDelete: false,
});

/** Returns a cluster just after a write at the leader, which `spare` has not received. */
async function lagging() {
  const all = await StoreCluster.started();
  const { cluster } = all;
  const lead = await cluster.leader();
  const put = (host = lead) => all.put(all.on(host), "key", "value");
  const isBehind = ({ running }: VirtualHost) => running.counters.lastIndex < lead.running.counters.lastIndex;
  await cluster.advance(1000);
  for (let count = 0; count < 30; count++) {
    await cluster.advance(10);
    await put();
  }
  const spare = cluster.followers().find(isBehind) ?? assert.fail("both followers have the entry");
  const needed = cluster.followers().find((host) => host !== spare) ?? assert.fail();
  const timed = async (work: () => Promise<unknown>): Promise<number> => {
    const fromMs = all.nowMs;
    await work();
    return all.nowMs - fromMs;
  };
  return { all, cluster, lead, spare, needed, put, isBehind, timed };
}

test("an idle follower has applied a write after a heartbeat", async () => {
  const { all, cluster, lead, spare, needed } = await lagging();
  await cluster.advance(60);
  for (const host of [spare, needed]) assert.equal(all.on(host).store.revision, all.on(lead).store.revision);
});

test("a write after a pause reaches every follower at once", async () => {
  const { all, cluster, lead, spare, put } = await lagging();
  for (let count = 0; count < 5; count++) {
    await cluster.advance(57);
    await put();
    await cluster.advance(4);
    assert.equal(all.on(spare).store.revision, all.on(lead).store.revision);
  }
});

test("a watch of settings lets its member lag, but not behind a change of its keys", async () => {
  const { all, cluster, lead, spare, put, isBehind } = await lagging();
  for (const host of cluster.up()) {
    const watch = all.on(host).watch(watchOf("mode"), () => void watch?.poll(), "settings");
  }
  for (let count = 0; count < 5; count++) {
    const revision = await all.put(all.on(lead), "mode", `${count}`);
    await cluster.advance(4);
    assert.equal(all.on(spare).store.revision, revision);
  }
  await put();
  assert.ok(cluster.followers().some(isBehind));
});

test("a follower's write reaches no other follower, and is not delayed", async () => {
  const { cluster, spare, needed, put, timed } = await lagging();
  let appends = 0;
  cluster.onEnvelope = ({ to, lane }) => void (appends += Number(to === needed.id && lane === "bulk"));
  const fromMs = cluster.clock.now();
  for (let count = 0; count < 30; count++) assert.ok((await timed(() => put(spare))) < 8);
  assert.ok(appends <= (cluster.clock.now() - fromMs) / 50 + 2, `${appends} appends`);
});

test("a linearizable read at a lagging follower does not wait for a heartbeat", async () => {
  const { all, lead, spare, timed } = await lagging();
  assert.ok((await timed(() => all.run(all.on(spare).confirm()))) < 8);
  assert.equal(all.on(spare).store.revision, all.on(lead).store.revision);
});

test("a watch ends the lag at once, and for as long as it is open", async () => {
  const { all, cluster, lead, spare, put } = await lagging();
  all.on(spare).watch(watchOf("key"), () => undefined);
  for (let count = 0; count < 40; count++) {
    await cluster.advance(4);
    assert.equal(all.on(spare).store.revision, all.on(lead).store.revision);
    await cluster.advance(13);
    await put();
  }
});

test("a follower that serves serializable reads does not lag", async () => {
  const { all, cluster, lead, spare, put } = await lagging();
  await all.get(all.on(spare), "key", "serializable");
  for (let count = 0; count < 6; count++) {
    await cluster.advance(10);
    await put();
  }
  for (let count = 0; count < 40; count++) {
    await put();
    await cluster.advance(4);
    assert.equal(all.on(spare).store.revision, all.on(lead).store.revision);
    await all.get(all.on(spare), "key", "serializable");
    await cluster.advance(13);
  }
});

test("a follower that renews leases, as its locks do, still lags", async () => {
  const { all, cluster, spare, put, isBehind } = await lagging();
  for (let count = 0; count < 10; count++) {
    await all.run(all.on(spare).renewLeases([1n], {}));
    await cluster.advance(10);
    await put();
  }
  let behind = 0;
  for (let count = 0; count < 10; count++) {
    await cluster.advance(3);
    await put();
    behind += Number(isBehind(spare));
  }
  assert.ok(behind >= 8, `it was behind after ${behind} of 10 writes`);
});

test("a change of permissions reaches a lagging follower at once", async () => {
  const { all, cluster, lead, spare, put } = await lagging();
  for (let count = 0; count < 5; count++) {
    await put();
    await all.run(all.on(lead).execute({ kind: "auth-role-add", name: `role-${count}` }));
    await cluster.advance(4);
    assert.equal(spare.running.appliedIndex, lead.running.appliedIndex);
  }
});

for (const fault of ["paused", "slow"])
  test(`a ${fault} follower of the quorum delays one write, by less than a heartbeat`, async () => {
    const { cluster, needed, put, timed } = await lagging();
    await cluster.advance(10);
    const usualMs = await timed(put);
    if (fault === "paused") needed.pause();
    else cluster.delayMs = ({ from }) => (from === needed.id ? 20 : 1);
    assert.ok((await timed(put)) <= usualMs + 6);
    for (let count = 0; count < 10; count++) {
      await cluster.advance(30);
      assert.ok((await timed(put)) <= usualMs + 1);
    }
  });

test("a leadership transfer to a lagging follower does not wait for a heartbeat", async () => {
  const { all, cluster, lead, spare } = await lagging();
  const done = lead.running.stepDown({ to: spare.id, force: true });
  await cluster.advance(8);
  assert.ok(spare.running.isLeader);
  await all.run(done);
});

test("a write that one follower lacks survives the leader's crash", async () => {
  const { all, cluster, lead, spare } = await lagging();
  const { revision } = all.on(lead).store;
  lead.crash();
  await cluster.leader(lead);
  assert.equal(await all.run(all.on(spare).confirm()), revision);
});
