/** Members with `--rest-when-idle` beside one of a release that cannot rest. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { until } from "@quorate/testkit";
import { previousRelease } from "../support/previous-release.ts";
import { makeMembers, restingLeader } from "../support/resting-members.ts";

test("a cluster does not rest with a member of 0.5.0, and rests once that is upgraded", async (context) => {
  const members = await makeMembers(context);
  const [old = assert.fail(), first = assert.fail(), second = assert.fail()] = members;
  const launcher = join(previousRelease(context, "c01f57cd"), "packages/cli/bin/quorate.js");
  await Promise.all([old.start(launcher), first.start(), second.start()]);
  // Each link is sampled once a second, so this many samples span several idle intervals.
  const samples = (): Promise<number> => first.metric("etcd_network_peer_round_trip_time_seconds_count");
  for (const wanted of [old, first]) {
    const { header } = await wanted.client.maintenance.status();
    await until(async () => {
      for (const { client } of members)
        await client.maintenance.moveLeader(header?.memberId ?? 0n).catch(() => undefined);
      return (await wanted.metric("etcd_server_is_leader")) === 1;
    });
    const before = await samples();
    await until(async () => (await samples()) >= before + 6);
  }
  assert.deepEqual([first.count("rest started"), second.count("rest started")], [0, 0]);
  await old.process().stop("SIGTERM");
  await old.start();
  await restingLeader(members);
});
