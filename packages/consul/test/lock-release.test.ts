import assert from "node:assert/strict";
import { test } from "node:test";
import { StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { Changes } from "../src/store/changes.ts";
import { LockRelease } from "../src/store/lock-release.ts";

test("the release of a session without locks is forgotten once it has finished", async () => {
  const all = await StoreCluster.started();
  const [storeMember, { clock }] = [all.follower(), all.cluster];
  const report = (text: string) => assert.fail(text);
  const locks = new LockRelease({
    storeMember,
    changes: new Changes(storeMember, clock, report),
    clock,
    report,
  });
  const first = locks.releaseEnded("session");
  await first;
  assert.notEqual(locks.releaseEnded("session"), first);
});
