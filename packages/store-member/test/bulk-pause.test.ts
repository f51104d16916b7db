/** A light client's writes pass a backlog, and bulk work pauses for them without starving. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { putRequest, rangeRequest, txnRequest } from "@quorate/store";
import { testBudget } from "@quorate/testkit/fixtures/budget";
import { responseOf, StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { bytesOf } from "@quorate/testkit/text";
import { BulkPause, pauseMsMax } from "../src/bulk-pause.ts";

const keys = { key: bytesOf("k"), rangeEnd: bytesOf("l") };
const put = (key: string, bytes = 1) => putRequest({ key: bytesOf(key), value: new Uint8Array(bytes) });

/** A leader with 1 MB of keys, whose window of writes is full. */
async function withBacklog() {
  const all = await StoreCluster.started();
  const leader = await all.leader();
  const success = Array.from({ length: 100 }, (_, at) => put(`k${at}`, 10_000));
  await all.run(leader.execute(txnRequest({ success })));
  all.cluster.delayMs = () => 20;
  const budget = testBudget({}, all.cluster.clock);
  const by = (peer: string) => ({ account: budget.open(peer) });
  const write = async (peer: string, bytes = 1) =>
    responseOf(await leader.execute(put("written", bytes), by(peer))).revision;
  const backlog = Promise.all(Array.from({ length: 6 }, () => write("heavy:1", 1_000_000)));
  return { all, leader, by, write, backlog };
}

for (const hasLightWrite of [false, true])
  test(`a large read and a lagging watch ${hasLightWrite ? "wait for a light write" : "do not wait for heavy writes"}`, async () => {
    const { all, leader, by, write, backlog } = await withBacklog();
    const order = new Set<string>();
    const written = (hasLightWrite ? write("light:1") : backlog).then(() => order.add("write"));
    const read = Promise.resolve(leader.range(rangeRequest(keys), "serializable", by("reader:1"))).then(() =>
      order.add("read"),
    );
    const request = { ...keys, startRevision: 1, prevKv: false, noPut: false, noDelete: false };
    const watch = leader.watch(request, () => {
      if (watch?.poll()) order.add("watch");
    });
    await all.run(Promise.all([written, read, backlog]));
    assert.equal(order.size, 3);
    assert.equal([...order].at(hasLightWrite ? 0 : -1), "write");
  });

test("a connection's writes keep their order when only some pass the queue", async () => {
  const { all, write, backlog } = await withBacklog();
  const revisions = await all.run(Promise.all([1, 1, 100_000, 1].map((bytes) => write("light:1", bytes))));
  assert.deepEqual(
    revisions,
    revisions.toSorted((one, other) => one - other),
  );
  await all.run(backlog);
});

test("endless light writes pause bulk work for half of the time", async () => {
  const { cluster } = await StoreCluster.started();
  const pause = new BulkPause(cluster.clock);
  pause.setWanted(true);
  let pausedMs = 0;
  for (let elapsedMs = 0; elapsedMs < 3000; elapsedMs += 10) {
    if (pause.wait() !== null) pausedMs += 10;
    await cluster.advance(10);
  }
  assert.ok(Math.abs(pausedMs - 1500) <= pauseMsMax, `${pausedMs} ms`);
});
