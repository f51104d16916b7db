/** The window of writes in flight, before a log whose proposals the test settles. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Outcome, putRequest } from "@quorate/store";
import { testBudget } from "@quorate/testkit/fixtures/budget";
import { StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { bytesOf } from "@quorate/testkit/text";
import { LongReads } from "../src/long-reads.ts";
import { WriteQueue } from "../src/write-queue.ts";

/** A window of 8 writes. */
async function start() {
  const all = await StoreCluster.started({ names: ["a"], keepsEvents: false });
  const { clock } = all.cluster;
  const budget = testBudget({}, clock);
  const proposals: PromiseWithResolvers<Outcome>[] = [];
  const queue = new WriteQueue((await all.leader()).store, clock, new LongReads(clock), 64 * 1024, () => {
    const proposal = Promise.withResolvers<Outcome>();
    proposals.push(proposal);
    return proposal.promise;
  });
  const write = (peer = "client:1") => {
    const account = budget.open(peer);
    return {
      account,
      ending: queue.run(putRequest({ key: bytesOf("k") }), account, {}).then(String, String),
    };
  };
  const failAll = async (): Promise<void> => {
    for (const { reject } of proposals.splice(0)) reject(new Error("timeout"));
    await clock.advance(0);
  };
  return { clock, proposals, write, failAll };
}

test("a write may wait for its turn for less than 30 s, and is then rejected without effect", async () => {
  const { clock, proposals, write, failAll } = await start();
  for (let at = 0; at < 8; at++) write();
  const late = write();
  await clock.advance(1);
  write();
  await clock.advance(29_999);
  await failAll();
  assert.match(await late.ending, /waited 30 s for its turn and was not proposed/);
  assert.equal(proposals.length, 1);
});

test("the window is whole again after writes that failed, waited too long or were cancelled", async () => {
  const { clock, proposals, write, failAll } = await start();
  for (const waitMs of [0, 30_000, 0]) {
    const writes = Array.from({ length: 60 }, (_, at) => write(`client:${at < 30 ? 0 : at}`));
    assert.equal(proposals.length, 16, "the window, and as many light writes that pass it");
    for (const [at, { account }] of writes.entries()) if (at % 2 === 0) account.close();
    await clock.advance(waitMs);
    while (proposals.length > 0) await failAll();
    await Promise.all(writes.map(({ ending }) => ending));
    assert.deepEqual(new Set(writes.map(({ account }) => account.client.openWrites)), new Set([0]));
  }
});
