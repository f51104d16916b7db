/** A write that returns rows gets the memory for them before it is proposed. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { putRequest, rangeRequest, txnRequest } from "@quorate/store";
import { testBudget } from "@quorate/testkit/fixtures/budget";
import { StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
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
