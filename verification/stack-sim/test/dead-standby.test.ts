/** A standby that died before the leader started holds up no handover. All times are virtual. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Deployment } from "../src/operators/orchestrator/deployment.ts";
import type { Pod } from "../src/operators/orchestrator/pod.ts";
import { simulate } from "./simulated-deployment.ts";

/** Returns three voters that have just restarted, beside a standby that has been dead for 15 s. */
async function restartBesideDeadStandby(deployment: Deployment): Promise<readonly Pod[]> {
  await deployment.start(3);
  await deployment.settle();
  const voters = [...deployment.pods];
  await deployment.start(1);
  deployment.beginOutage();
  deployment.kill(deployment.pods.find((pod) => !voters.includes(pod)) ?? assert.fail());
  await deployment.round.sleep(15_000);
  for (const pod of voters) deployment.crash(pod);
  const restarted = voters.map((pod) => deployment.restart(pod, true));
  await deployment.untilReady(restarted);
  assert.equal(restarted[0]?.member?.status().config.learners.length, 1);
  return restarted;
}

test("replicas that close together do not wait for a standby that died before their start", () =>
  simulate(async (deployment) => {
    const pods = await restartBesideDeadStandby(deployment);
    assert.deepEqual(await Promise.all(pods.map((pod) => pod.close())), [null, null, null]);
  }));

test("replicas that exit together keep their votes beside a standby that died before their start", () =>
  simulate(async (deployment) => {
    const pods = await restartBesideDeadStandby(deployment);
    const members = pods.map(({ member }) => member ?? assert.fail());
    await Promise.all(pods.map((pod) => deployment.exit(pod)));
    for (const member of members) assert.equal(member.status().config.voters.length, 3);
  }));
