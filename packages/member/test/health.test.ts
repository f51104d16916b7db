/** Members that are reachable but make no progress. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { text } from "@quorate/testkit/fixtures/member/tally";
import { VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import { failureTolerance } from "../src/index.ts";

function tolerances(cluster: VirtualCluster): readonly number[] {
  return cluster.up().map(({ running }) => failureTolerance(running.health()));
}

for (const count of [1, 2]) {
  test(`failure tolerance: is 0 at every member while ${count} of 3 disks stall, and 1 afterwards`, async () => {
    const cluster = await VirtualCluster.started();
    const leader = await cluster.leader();
    const stalled = cluster.followers().slice(0, count);
    for (const host of stalled) host.stallDisk();
    leader.running.propose(text("write")).catch(() => undefined);
    await cluster.advance(3000);
    assert.deepEqual(tolerances(cluster), [0, 0, 0]);
    for (const host of stalled) host.unstallDisk();
    await cluster.advance(1000);
    assert.deepEqual(tolerances(cluster), [1, 1, 1]);
  });
}

test("failure tolerance: is 0 while peers respond to requests but not to Raft, as under repair", async () => {
  const cluster = await VirtualCluster.started();
  cluster.loses = ({ kind }) => kind === "message";
  await cluster.advance(1500);
  const { running } = cluster.host("a");
  assert.ok(await cluster.clock.until(() => running.health().connectedVoters.length === 3, 1000));
  assert.deepEqual(tolerances(cluster), [0, 0, 0]);
});

test("safety checks: do not rely on a voter whose disk stalls", async () => {
  const cluster = await VirtualCluster.started();
  const { running: leader, name } = await cluster.leader();
  const [stalled = assert.fail(), healthy = assert.fail()] = cluster.followers();
  stalled.stallDisk();
  await cluster.propose(name, "write");
  await cluster.advance(3000);
  const unhealthy = { code: "unhealthy" };
  await assert.rejects(cluster.run(leader.removeMember(healthy.id)), unhealthy);
  await assert.rejects(cluster.run(leader.addMember({ id: 99, addresses: ["d:7000"] })), unhealthy);
  await assert.rejects(cluster.run(leader.transferLeadership(stalled.id)), unhealthy);
  await assert.rejects(cluster.run(leader.setStatus(healthy.id, "isolated")), /does not keep up/);
  await assert.rejects(cluster.run(leader.stepDown()), /does not keep up/);
  await cluster.run(leader.removeMember(stalled.id));
});
