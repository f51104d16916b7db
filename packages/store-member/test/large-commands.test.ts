/** Commands that change very many keys, in a cluster whose event-loop iterations take time. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { MemberError } from "@quorate/member";
import { type Command, deleteRangeRequest, putRequest, rangeRequest, txnRequest } from "@quorate/store";
import { electionTimeoutMs } from "@quorate/testkit/fixtures/member/virtual-cluster";
import { responseOf, StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { bytesOf } from "@quorate/testkit/text";
import type { StoreMember } from "../src/index.ts";

const keys = process.env["QUORATE_LONG_TESTS"] === undefined ? 25_000 : 40_000;
const inOneTxn = 100;
const range = { key: bytesOf("key/"), rangeEnd: bytesOf("key0") };
/** Without `prevKv` it would take only a few iterations. */
const slowDelete = deleteRangeRequest({ ...range, prevKv: true });

async function fill(all: StoreCluster, storeMember: StoreMember, lease: bigint): Promise<void> {
  const txns: Promise<unknown>[] = [];
  for (let from = 0; from < keys; from += inOneTxn) {
    const success = Array.from({ length: inOneTxn }, (_, at) =>
      putRequest({ key: bytesOf(`key/${String(from + at).padStart(6, "0")}`), lease }),
    );
    txns.push(storeMember.execute(txnRequest({ success })).then(responseOf));
  }
  await all.run(Promise.all(txns));
}

async function count(all: StoreCluster, storeMember: StoreMember): Promise<number> {
  const counted = await all.run(
    storeMember.range(rangeRequest({ ...range, countOnly: true }), "serializable"),
  );
  assert.ok(counted.ok);
  return counted.response.count;
}

const large = [
  ["a delete of very many keys", () => slowDelete],
  ["the revocation of a lease with very many keys", (id: bigint): Command => ({ kind: "lease-revoke", id })],
] as const;

for (const [at, [name, makeCommand]] of large.entries()) {
  // Both are applied by the same steps, which the store's own tests look at.
  const skip =
    at > 0 && process.env["QUORATE_LONG_TESTS"] === undefined && "one has to do: npm run test:drills";
  test(`while ${name} is applied the leader stays, and reads see all of the keys or none`, {
    skip,
  }, async () => {
    const all = await StoreCluster.started();
    const leader = await all.leader();
    const lease = await all.grant(leader, 1000);
    await fill(all, leader, lease);
    await all.cluster.advance(1000);
    for (const host of all.cluster.hosts.values()) host.clock.lateByUs = 35_000;
    const { term } = leader;
    const begunAtMs = all.nowMs;
    const seen = new Set<number>();
    let isDone = false;
    const command = leader.execute(makeCommand(lease)).then((outcome) => {
      responseOf(outcome);
      isDone = true;
    });
    while (!isDone) {
      for (const storeMember of [leader, all.follower()]) seen.add(await count(all, storeMember));
      await all.cluster.advance(20);
    }
    await command;
    assert.ok(all.nowMs - begunAtMs > 2 * electionTimeoutMs, "it took longer than an election");
    assert.equal(leader.term, term);
    assert.ok(leader.member.isLeader);
    assert.equal(await count(all, leader), 0);
    for (const number of seen) assert.ok(number === keys || number === 0, `${number} keys were seen`);
    assert.ok(seen.has(keys));
  });
}

test("a slow command and those queued behind it complete, unless the caller's own timeout expires", async () => {
  const all = await StoreCluster.started({ settings: { limits: { requestTimeoutMs: 1000 } } });
  const leader = await all.leader();
  const follower = all.follower();
  await fill(all, leader, 0n);
  await all.cluster.advance(1000);
  for (const host of all.cluster.hosts.values()) host.clock.lateByUs = 35_000;
  const begunAtMs = all.nowMs;
  const deleted = follower.execute(slowDelete);
  await all.cluster.advance(200);
  const behind = Promise.all(
    [leader, follower].flatMap((storeMember) => [
      storeMember.execute(putRequest({ key: bytesOf("behind") })).then(responseOf),
      storeMember.range(rangeRequest(range), "linearizable"),
    ]),
  );
  const hurried = await all.cluster.rejection(
    leader.execute(putRequest({ key: bytesOf("hurried") }), { timeoutMs: 300 }),
  );
  assert.ok(hurried instanceof MemberError);
  assert.deepEqual([hurried.code, hurried.definite], ["timeout", false]);
  assert.equal(await all.get(leader, "behind", "serializable"), null);
  const response = responseOf(await all.run(deleted));
  assert.ok(response.kind === "delete-range" && response.deleted === keys);
  assert.ok(all.nowMs - begunAtMs > 1000, "it took longer than a caller waits");
  await all.run(behind);
});
