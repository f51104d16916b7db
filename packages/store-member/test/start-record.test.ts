/** The start record of a cluster whose first state marks it as due, under crashes and with founders that differ. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { MemoryBackend, Store } from "@quorate/store";
import { StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { beginCluster, clockFloor } from "../src/begin-cluster.ts";

/** Starts three founders, of which the first `replicas` mark the record as due. */
function found(replicas: number): StoreCluster {
  const all = new StoreCluster();
  for (const host of [...all.cluster.hosts.values()].slice(0, replicas)) {
    const { program } = host;
    assert.ok(program);
    const replica = { isReplica: true };
    host.program = (settings, seams) => program(settings, { ...seams, ...replica });
  }
  all.cluster.startAll();
  return all;
}

async function assertOneRecord(all: StoreCluster): Promise<void> {
  const members = [...all.cluster.hosts.values()].map((host) => all.on(host));
  for (const member of members) assert.equal(await all.get(member, "key"), null);
  await all.cluster.advance(500);
  const [record, ...others] = members.map(({ store }) => store.startRecord);
  assert.ok(record?.due === null && record.atMs > 0);
  assert.deepEqual(others, [record, record]);
  for (const member of members) assert.ok((await all.put(member, "key", "value")) > record.atMs * 1000);
}

test("start record: a static cluster has none, and begins at revision 1", async () => {
  const all = await StoreCluster.started();
  const leader = await all.leader();
  assert.deepEqual([await all.put(leader, "key", "value"), leader.store.startRecord.atMs], [2, 0]);
});

test("start record: all members get the same one, whenever the first leader crashes", async () => {
  for (let delayMs = 0; delayMs < 12; delayMs++) {
    const all = found(3);
    const leader = () => [...all.cluster.hosts.values()].find(({ member }) => member?.isLeader === true);
    while (leader() === undefined) await all.cluster.advance(1);
    const first = leader() ?? assert.fail();
    await all.cluster.advance(delayMs);
    first.crash();
    await all.cluster.advance(3000);
    first.start();
    await all.cluster.ready();
    await assertOneRecord(all);
  }
});

test("start record: a write that arrives before the election gets a revision after the skip", async () => {
  const all = found(3);
  const hosts = [...all.cluster.hosts.values()];
  while (hosts.some(({ member }) => member === null)) await all.cluster.advance(1);
  const early = all.on(hosts[0] ?? assert.fail());
  assert.notEqual(early.store.startRecord.due, null);
  const revision = await all.put(early, "key", "value");
  assert.equal(revision, early.store.startRecord.atMs * 1000 + 1);
});

test("start record: one founder with the mark writes it, even if the leader has no mark", async () => {
  const all = found(1);
  const [marked = assert.fail(), ...others] = all.cluster.hosts.values();
  while ([marked, ...others].some(({ member }) => member === null)) await all.cluster.advance(1);
  marked.crash();
  await all.cluster.advance(3000);
  marked.start();
  await all.cluster.ready();
  await assertOneRecord(all);
});

test("start record: an automatic recovery keeps an earlier block of counters, and an orderly restart the whole record", () => {
  const store = new Store({ backend: new MemoryBackend() });
  const record = { atMs: 5, lostRevision: 1, due: null };
  store.setStartRecord(record);
  beginCluster(store, { ceiling: 100 }, "nothing");
  assert.deepEqual({ ...store.startRecord }, record);
  beginCluster(store, { ceiling: 200 }, "recent-writes");
  assert.deepEqual({ ...store.startRecord }, { ...record, due: { skipsFrom: 0 } });
  beginCluster(store, { ceiling: 300 });
  assert.equal(store.startRecord.lostRevision, 200);
});

test("start record: the skip ends at the clock, or a billion above the data if the clock is behind them", () => {
  assert.deepEqual([clockFloor(2e15, 2e12 + 1), clockFloor(2e15, 1e12)], [2e15 + 1000, 2e15 + 1e9]);
});
