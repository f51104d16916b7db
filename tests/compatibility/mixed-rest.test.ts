/** Members with `--rest-when-idle` beside one of 0.6.0. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { until } from "@quorate/testkit";
import { previousRelease } from "../support/previous-release.ts";
import { makeMembers, restingLeader } from "../support/resting-members.ts";

test("a cluster with a member of 0.6.0 rests, and wakes for a write, under a leader of either release", async (context) => {
  const members = await makeMembers(context);
  const [old = assert.fail(), first = assert.fail(), second = assert.fail()] = members;
  const launcher = join(previousRelease(context), "packages/cli/bin/quorate.js");
  await Promise.all([old.start(launcher), first.start(), second.start()]);
  for (const wanted of [old, first]) {
    const { header } = await wanted.client.maintenance.status();
    await until(async () => {
      for (const { client } of members)
        await client.maintenance.moveLeader(header?.memberId ?? 0n).catch(() => undefined);
      return (await wanted.metric("etcd_server_is_leader")) === 1;
    });
    await restingLeader(members);
    const value = `${header?.memberId}`;
    await second.client.put("woken", value);
    assert.equal((await old.client.get("woken"))?.text(), value);
  }
});
