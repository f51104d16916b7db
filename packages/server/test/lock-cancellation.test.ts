/**
 * Lock and Campaign calls that end before they are granted. They pass through the RPC layer and the memory budget.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { electionService, leaseService, lockService } from "@quorate/etcd-api";
import { MeteredConnection } from "@quorate/testkit/fixtures/server/metered-connection";
import { failureOf, ServerKit, type TestServer } from "@quorate/testkit/fixtures/server/server-kit";
import { bytesOf } from "@quorate/testkit/text";

const { lock } = lockService.methods;
const { campaign } = electionService.methods;
const name = bytesOf("l");

async function start(isHeld: boolean) {
  const kit = await ServerKit.started({ names: ["a", "b", "c"] });
  for (const id of [1n, 2n]) await kit.leader.call(leaseService.methods.leaseGrant, { id, ttl: 1000 });
  if (isHeld) await kit.leader.call(lock, { name, lease: 1n });
  return {
    kit,
    leader: kit.leader,
    follower: kit.followers[0] as TestServer,
    holders: isHeld ? ["l/1"] : [],
  };
}

for (const isHeld of [true, false]) {
  const state = isHeld ? "held" : "free";

  test(`a ${state} lock: a call whose connection closes at any moment before its grant leaves no key`, async () => {
    const { kit, leader, follower, holders } = await start(isHeld);
    const { revision } = leader.core;
    for (const isLock of [true, false])
      for (const lease of [2n, 0n])
        for (let delayMs = 0; delayMs < 20; delayMs++) {
          const connection = new MeteredConnection(follower, "127.0.0.1:5000");
          const call = isLock
            ? connection.begin(lock, { name, lease })
            : connection.begin(campaign, { name, lease });
          await kit.time.advance(delayMs);
          if (call.received.length > 0) for (const key of await leader.keys("l/")) await leader.delete(key);
          connection.close();
          await kit.time.advance(100);
          assert.deepEqual(await leader.keys("l/"), holders, `after ${delayMs} ms`);
        }
    assert.ok(leader.core.revision > revision + 100);
  });

  for (const timeoutMs of [100, 60_000])
    test(`a ${state} lock: a key that is committed after its call has timed out is deleted (deadline ${timeoutMs} ms)`, async () => {
      const { kit, leader, follower, holders } = await start(isHeld);
      const { revision } = leader.core;
      const failure = failureOf(follower.begin(lock, { name, lease: 2n }, { timeoutMs }).response);
      while (leader.core.revision === revision) await kit.time.advance(0.1);
      kit.cutOff(follower);
      assert.match(await kit.time.run(failure), /timed out/);
      kit.heal();
      await kit.until(() => leader.core.revision === revision + 2);
      assert.deepEqual(await leader.keys("l/"), holders);
    });
}

test("a waiter that is cancelled during a long partition leaves the queue afterwards", async () => {
  const { kit, leader, follower } = await start(true);
  const call = follower.begin(lock, { name, lease: 2n });
  await kit.time.advance(100);
  kit.cutOff(follower);
  call.cancel();
  await failureOf(kit.time.run(call.response));
  await kit.time.advance(20_000);
  assert.deepEqual(await leader.keys("l/"), ["l/1", "l/2"]);
  kit.heal();
  await kit.time.advance(10_000);
  assert.deepEqual(await leader.keys("l/"), ["l/1"]);
});

test("a free lock: a retry at another member keeps it when the first call cleans up late", async () => {
  const { kit, leader, follower } = await start(false);
  const failure = failureOf(follower.begin(lock, { name, lease: 2n }).response);
  const { revision } = leader.core;
  while (leader.core.revision === revision) await kit.time.advance(0.1);
  kit.cutOff(follower);
  await kit.time.run(failure);
  await leader.call(lock, { name, lease: 2n });
  kit.heal();
  await kit.time.advance(10_000);
  assert.deepEqual(await leader.keys("l/"), ["l/2"]);
});

test("a free lock: a cancelled call leaves no key while a member has never started", async () => {
  const kit = new ServerKit({ names: ["a", "b", "c"] });
  const peers = { a: "a:2380", b: "b:2380", c: "c:2380" };
  await kit.time.run(Promise.all([kit.start("a", { peers }, [peers.c]), kit.start("b", { peers })]));
  await kit.time.advance(2000);
  await kit.leader.call(leaseService.methods.leaseGrant, { id: 2n, ttl: 1000 });
  for (const server of kit.servers.values()) {
    const { revision } = kit.leader.core;
    const call = server.begin(lock, { name, lease: 2n });
    await kit.time.advance(0.1);
    call.cancel();
    await failureOf(kit.time.run(call.response));
    await kit.until(() => kit.leader.core.revision === revision + 2);
    assert.deepEqual(await kit.leader.keys("l/"), []);
  }
});
