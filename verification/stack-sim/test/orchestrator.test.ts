/** Restarts and a long life of deploys, in virtual time. Default campaigns cover the kinds of deploys and their faults. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Deployment } from "../src/operators/orchestrator/deployment.ts";
import type { Pod } from "../src/operators/orchestrator/pod.ts";
import { simulate } from "./simulated-deployment.ts";

const skip = process.env["QUORATE_LONG_TESTS"] === undefined && "takes minutes: npm run test:drills";

/** What the leader keeps. */
async function measure({ pods, round }: Deployment) {
  const { member, client } = pods.find((pod) => pod.member?.isLeader) ?? assert.fail("no leader");
  const { roster } = member?.["engine"].replica ?? assert.fail();
  return {
    members: roster.list().length,
    configurations: roster.history().length,
    removedIds: roster.removed().length,
    kibibytes: Math.round(roster.encode().length / 1024),
    keys: (await round.insist(() => client.getAll(""))).filter((one) => !one.keyText().startsWith("k/"))
      .length,
    leases: (await round.insist(() => client.leaseIds())).length,
  };
}

test("the state after 1,000 replacements is as large as after 500", { skip, timeout: 1_800_000 }, (context) =>
  simulate(async (deployment) => {
    await deployment.start(3);
    const sizes = [];
    for (let count = 1; count <= 1000; count++) {
      await deployment.start(1);
      await deployment.stop(deployment.serving.slice(0, 1));
      if (count % 20 === 0) await deployment.verify();
      if (count % 500 !== 0) continue;
      await deployment.settle();
      await deployment.untilHeld();
      sizes.push(await measure(deployment));
    }
    context.diagnostic(JSON.stringify({ sizes, longestWriteMs: deployment.longestWriteMs }));
    const [half = assert.fail(), end = assert.fail()] = sizes;
    assert.deepEqual(end, { ...half, members: 3, kibibytes: end.kibibytes });
    // Names and indexes gain a digit.
    assert.ok(end.kibibytes <= 1.02 * half.kibibytes);
  }),
);

test("pods that all crash and keep their directories lose nothing", () =>
  simulate(async (deployment) => {
    await deployment.start(3);
    await deployment.untilHeld();
    await deployment.untilReady(
      deployment.serving.map((pod) => deployment.restart(pod, true)),
      10_000,
    );
    await deployment.verify();
  }));

test("a pod that is removed before it learns of its admission joins with a new ID", () =>
  simulate(async (deployment) => {
    deployment.recoverAfterMs = 14_000;
    await deployment.start(3);
    await deployment.settle();
    deployment.beginOutage();
    const leader = deployment.pods.find(({ member }) => member?.isLeader) ?? assert.fail();
    // The admission stays in the leader's log without a majority, and its successor removes every other member.
    for (const pod of deployment.serving) if (pod !== leader) deployment.kill(pod);
    deployment.launch();
    await deployment.untilWorking();
  }));

test("a pod that has left the cluster, and has kept its directory, does not hold up an empty start", () =>
  simulate(async (deployment) => {
    await deployment.start(3);
    await deployment.settle();
    const [left = assert.fail(), ...others] = deployment.pods;
    // Its process ends before `close()` has deleted the directory.
    await left.close();
    deployment.crash(left);
    for (const pod of others) await deployment.stop([pod]);
    deployment.forgetWrites();
    const restarted = [deployment.restart(left, true), deployment.launch(), deployment.launch()];
    await deployment.untilReady(restarted, 10_000);
  }));

function sendsSnapshot({ member }: Pod): boolean {
  const progress = [...(member?.["engine"].status().progress.values() ?? [])];
  return progress.some(({ pendingSnapshot }) => pendingSnapshot > 0);
}

test("a standby that has heard the lost leader, and has no data yet, does not hold up the survivor", () =>
  simulate(async (deployment) => {
    Object.assign(deployment, { expect: 1, recoverAfterMs: 14_000, areDeletedSilent: true });
    await deployment.start(2);
    deployment.beginOutage();
    const leader = deployment.pods.find(({ member }) => member?.isLeader) ?? assert.fail();
    deployment.launch();
    while (!sendsSnapshot(leader)) await deployment.round.sleep(0.1);
    deployment.kill(leader);
    await deployment.untilWorking();
  }));

test("a recovery from the archive keeps the number of voters that an operator has set", () =>
  simulate(async (deployment) => {
    deployment.hasArchive = true;
    await deployment.start(3);
    await deployment.serving[0]?.member?.setAutopilot({ voters: 5 });
    await deployment.stopAll();
    await deployment.start(3);
    assert.equal(deployment.serving[0]?.member?.status().autopilot?.voters, 5);
  }));

for (const survivors of [0, 1])
  test(`a standby without data follows a recovery from the archive, with ${survivors} survivors`, () =>
    simulate(async (deployment) => {
      Object.assign(deployment, { expect: 1, hasArchive: true });
      await deployment.start(1 + survivors);
      deployment.beginOutage();
      const leader = deployment.pods.find(({ member }) => member?.isLeader) ?? assert.fail();
      deployment.launch();
      while (!sendsSnapshot(leader)) await deployment.round.sleep(0.1);
      deployment.kill(leader);
      await deployment.untilWorking();
    }));

test("clients that have lost the race to restore the archive are served by the winner", () =>
  simulate(async (deployment) => {
    Object.assign(deployment, { expect: 1, hasArchive: true });
    await deployment.start(12);
    deployment.beginOutage();
    for (const pod of deployment.serving) if (pod.status?.role !== "client") deployment.kill(pod);
    assert.equal(deployment.pods.length, 9);
    await deployment.untilWorking();
  }));

test("new pods that have seen only a standby without data found a cluster when that has given up", () =>
  simulate(async (deployment) => {
    deployment.recoverAfterMs = 14_000;
    await deployment.start(3);
    deployment.beginOutage();
    const old = deployment.serving;
    const leader = old.find(({ member }) => member?.isLeader) ?? assert.fail();
    deployment.launch();
    while (!sendsSnapshot(leader)) await deployment.round.sleep(0.1);
    for (const pod of old) deployment.kill(pod);
    deployment.launch();
    deployment.launch();
    await deployment.untilWorking();
  }));
