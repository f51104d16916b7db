/** A write that returns rows gets the memory for them before it is proposed. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { putRequest, rangeRequest, txnRequest } from "@quorate/store";
import { testBudget } from "@quorate/testkit/fixtures/budget";
import { responseOf, StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { bytesOf } from "@quorate/testkit/text";

test("a follower that is behind rejects a transaction whose lists exceed its budget, without effect", async () => {
  const all = await StoreCluster.started();
  const [leader, follower] = [await all.leader(), all.follower()];
  all.cluster.cutOff(...all.cluster.followers().slice(0, 1));
  const revision = await all.put(leader, "k", "x".repeat(500_000));
  all.cluster.heal();
  assert.ok(follower.store.revision < revision);

  const lists = Array.from({ length: 60 }, () => rangeRequest({ key: bytesOf("k"), rangeEnd: bytesOf("l") }));
  const request = txnRequest({ success: [putRequest({ key: bytesOf("written") }), ...lists] });
  const account = testBudget({}, all.cluster.clock).open("client:1");
  const error = await all.cluster.rejection(follower.execute(request, { account }));
  assert.match(error.message, /for one response/);
  assert.equal(await all.run(leader.confirm()), revision);
});

test("writes keep their order behind one that waits for the member to catch up, and a canceled one has no effect", async () => {
  const all = await StoreCluster.started();
  await all.leader();
  const follower = all.follower();
  const budget = testBudget({}, all.cluster.clock);
  const list = rangeRequest({ key: bytesOf("k"), rangeEnd: bytesOf("l") });
  const put = putRequest({ key: bytesOf("k") });
  const listing = txnRequest({ success: [list, put, list] });
  const account = budget.open("client:1");
  const canceled = assert.rejects(follower.execute(listing, { account }));
  const others = [listing, put].map((command) =>
    follower.execute(command, { account: budget.open("client:1") }),
  );
  account.close();
  assert.deepEqual(
    (await all.run(Promise.all(others))).map((outcome) => responseOf(outcome).revision),
    [2, 3],
  );
  await canceled;
});
