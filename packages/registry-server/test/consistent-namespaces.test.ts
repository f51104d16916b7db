/** How CP namespaces follow and call the store. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { AlarmAction, AlarmType, deleteRangeRequest, rangeRequest } from "@quorate/store";
import { StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { bytesOf } from "@quorate/testkit/text";
import { asServer } from "../src/consistent/consistent-namespaces.ts";
import { KeyMirror } from "../src/consistent/key-mirror.ts";

test("the registry's mirror drops a key whose deletion a snapshot has skipped", async () => {
  const limits = { snapshotEntries: 20, catchUpEntries: 5, catchUpBytes: 200, laggardBytesMax: 400 };
  const all = await StoreCluster.started({ settings: { limits } });
  const leader = await all.leader();
  const [follower = assert.fail()] = all.cluster.followers();
  await all.put(all.on(follower), "core/gone", "");
  const shown = new Set<string>();
  const show = (name: string, kv: unknown): unknown => (kv === null ? shown.delete(name) : shown.add(name));
  const mirror = new KeyMirror(all.on(follower), follower.clock.attach(follower.gate), "core/", show);
  assert.deepEqual([...shown], ["core/gone"]);
  all.cluster.cutOff(follower);
  await all.run(leader.execute(deleteRangeRequest({ key: bytesOf("core/gone") })));
  for (let count = 0; count < 60; count++) await all.put(leader, "core/added", "");
  await all.run(leader.compact(50, false));
  await all.cluster.advance(1500);
  await all.run(leader.member.snapshot());
  await all.cluster.advance(2000);
  all.cluster.heal();
  await all.cluster.advance(3000);
  await all.run(mirror.caughtUp());
  assert.deepEqual([...shown], ["core/added"]);
});

test("the server's own calls fail with typed errors, also under the CORRUPT alarm", async () => {
  const all = await StoreCluster.started();
  const leader = await all.leader();
  const read = (revision: number) => {
    const request = rangeRequest({ key: bytesOf("key"), revision });
    return all.run(asServer((options) => leader.range(request, "serializable", options)));
  };
  await assert.rejects(read(1000), { name: "MemberError", code: "refused", message: /future-revision/ });
  await all.run(
    leader.execute({ kind: "alarm", action: AlarmAction.activate, memberId: 1n, alarm: AlarmType.corrupt }),
  );
  await assert.rejects(read(0), { name: "StoreError", code: "corrupt" });
});
