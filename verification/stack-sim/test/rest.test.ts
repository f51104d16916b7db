/** Replicas of `join()` with its default timing, while the application only holds things. All times are virtual. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { infrastructureOf } from "@quorate/testkit/testbed";
import type { Deployment } from "../src/operators/orchestrator/deployment.ts";
import type { Pod } from "../src/operators/orchestrator/pod.ts";
import { simulate } from "./simulated-deployment.ts";

async function startIdle(deployment: Deployment): Promise<readonly Pod[]> {
  const pods = [1, 2, 3].map(() => deployment.launch());
  await deployment.until("XO3", () => (pods.every(({ isReady }) => isReady) ? null : "a pod is not ready"));
  await deployment.settle();
  return pods;
}

function untilResting(deployment: Deployment): Promise<void> {
  return deployment.until("XO3", () =>
    deployment.pods.every(({ isResting }) => isResting) ? null : "no rest",
  );
}

function rolesOf(pods: readonly Pod[]): { readonly leader: Pod; readonly follower: Pod } {
  const leader = pods.find(({ member }) => member?.isLeader) ?? assert.fail("no leader");
  return { leader, follower: pods.find((pod) => pod !== leader) ?? assert.fail() };
}

test("replicas with a singleton, locks and a map stay at rest, and healthy", () =>
  simulate(async (deployment) => {
    const pods = await startIdle(deployment);
    for (const { client, name } of pods) {
      client.singleton("only", () => undefined);
      await client.map("flags");
      await client.mutex(name, { ttlSeconds: 2 }).acquire();
    }
    await deployment.round.sleep(15_000);
    const kinds = new Set<string>();
    for (const { member } of pods)
      member?.subscribe(({ source, event }) => source === "raft" || kinds.add(event.kind));
    await deployment.round.sleep(120_000);
    // The round trips vary.
    kinds.delete("election-window");
    assert.deepEqual([...kinds], []);
    for (const { isResting, status } of pods) assert.deepEqual([isResting, status?.state], [true, "healthy"]);
  }));

test("a follower keeps its holds of 2 s and more when a resting leader is silently lost", async () => {
  for (let seed = 1; seed <= 14; seed++)
    await simulate(async (deployment) => {
      const { round } = deployment;
      const { leader, follower } = rolesOf(await startIdle(deployment));
      const { client } = follower;
      const holds = await Promise.all([
        client.mutex("default").acquire(),
        client.mutex("short", { ttlSeconds: 2 }).acquire(),
        client.lock("short lock", { ttlSeconds: 2 }),
      ]);
      await round.sleep(2000 + 50 * seed);
      await untilResting(deployment);
      if (seed % 2 === 0) leader.application.pause();
      else deployment.partition([leader]);
      await round.sleep(12_000);
      for (const { signal, held } of holds) {
        assert.equal(signal.aborted, false, `seed ${seed}`);
        assert.equal((await client.txn().if(held).commit()).succeeded, true);
      }
    }, seed);
});

test("the crash of a resting leader is noticed by its closed connections, within an ordinary election timeout", async () => {
  for (let seed = 1; seed <= 4; seed++)
    await simulate(async (deployment) => {
      infrastructureOf(deployment.round.testbed).closeConnectionsAtDeath();
      const pods = await startIdle(deployment);
      await deployment.round.sleep(3000 + 120 * seed);
      await untilResting(deployment);
      let campaigns = 0;
      for (const { member } of pods)
        member?.subscribe(({ event }) => event.kind === "campaign-started" && campaigns++);
      deployment.crash(rolesOf(pods).leader);
      await deployment.round.sleep(260);
      assert.ok(campaigns > 0, `seed ${seed}`);
    }, seed);
});
