/** Writes and reads while followers are behind. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { putRequest, rangeRequest, txnRequest } from "@quorate/store";
import { responseOf, StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { bytesOf } from "@quorate/testkit/text";

const patient = { timeoutMs: 20_000 };
const key = bytesOf("key");

/** The follower hears the heartbeats, but gets no entries or responses. */
async function withLaggingFollower() {
  const all = await StoreCluster.started({ settings: { limits: { requestTimeoutMs: 1000 } } });
  const lead = await all.cluster.leader();
  const [follower = assert.fail()] = all.cluster.followers();
  all.cluster.loses = ({ to, kind, lane }) => to === follower.id && (kind !== "message" || lane === "bulk");
  const heal = (): void => void (all.cluster.loses = () => false);
  return { all, leader: all.on(lead), follower, heal };
}

test("a forwarded write whose response is lost is applied once", async () => {
  const { all, leader, follower, heal } = await withLaggingFollower();
  const before = leader.store.revision;
  const write = all.on(follower).execute(putRequest({ key }), patient);
  await all.cluster.advance(3000);
  heal();
  assert.equal(responseOf(await all.run(write)).revision, before + 1);
  assert.equal(await all.run(leader.confirm()), before + 1);
});

test("a restarted member does not acknowledge a write with the result of one from before its restart", async () => {
  const { all, leader, follower, heal } = await withLaggingFollower();
  const putTen = () =>
    Promise.all(Array.from({ length: 10 }, () => all.on(follower).execute(putRequest({ key }), patient)));
  putTen().catch(() => undefined);
  await all.cluster.advance(100);
  const before = leader.store.revision;
  follower.kill();
  follower.start();
  await all.cluster.advance(100);
  const writes = putTen();
  heal();
  assert.deepEqual(
    (await all.run(writes)).map((outcome) => responseOf(outcome).revision - before),
    [1, 2, 3, 4, 5, 6, 7, 8, 9, 10],
  );
});

test("a write is not acknowledged before it is on the disks of a majority", async () => {
  const all = await StoreCluster.started();
  const leader = await all.leader();
  const followers = all.cluster.followers();
  for (const follower of followers) follower.stallDisk();
  let isAcknowledged = false;
  const write = leader.execute(putRequest({ key }), patient).then(() => (isAcknowledged = true));
  await all.cluster.advance(200);
  assert.equal(isAcknowledged, false);
  followers[0]?.unstallDisk();
  await all.run(write);
});

test("a range and a read-only transaction at a member that lags include every acknowledged write", async () => {
  const { all, leader, follower, heal } = await withLaggingFollower();
  await all.put(leader, "key", "value");
  const range = rangeRequest({ key });
  const reads = Promise.all([
    all.on(follower).range(range, "linearizable", patient),
    all
      .on(follower)
      .readTxn(txnRequest({ compare: [], success: [range], failure: [] }), "linearizable", patient),
  ]);
  await all.cluster.advance(100);
  heal();
  for (const result of await all.run(reads))
    assert.equal(result.ok && result.response.revision, leader.store.revision);
});
