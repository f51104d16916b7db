/** When the `close()` of a replica with a disk waits for another voter, and when it does not, in virtual time. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Deployment } from "../src/operators/orchestrator/deployment.ts";
import type { Pod } from "../src/operators/orchestrator/pod.ts";
import { simulate } from "./simulated-deployment.ts";

const quickMs = 3000;

async function startWithDisks(deployment: Deployment, voters = 3): Promise<[Pod, Pod, Pod]> {
  deployment.isTemporary = false;
  deployment.expect = voters;
  await deployment.start(voters);
  await deployment.settle();
  const [first = assert.fail(), second = first, third = second] = deployment.pods;
  return [first, second, third];
}

async function durationOf({ round }: Deployment, run: () => Promise<unknown>): Promise<number> {
  const beganMs = round.nowMs;
  await run();
  return round.nowMs - beganMs;
}

test("a voter that the majority needs releases its holds, and stops when the replaced voter is back", () =>
  simulate(async (deployment) => {
    const [staying, replaced, needed] = await startWithDisks(deployment);
    const hold = ({ client }: Pod) => new Promise((resolve) => client.singleton("work", resolve));
    await hold(needed);
    await deployment.terminate(replaced);
    const closing = deployment.terminate(needed);
    assert.ok((await durationOf(deployment, () => hold(staying))) < quickMs);
    await deployment.round.sleep(60_000);
    assert.ok(needed.application.isAlive());
    deployment.restart(replaced, true, true);
    assert.ok((await durationOf(deployment, () => closing)) < 2 * quickMs);
    await deployment.untilWorking([staying]);
    await deployment.verify();
  }));

test("of two voters that close at the same time, one stops and the other waits for it", () =>
  simulate(async (deployment) => {
    const [staying, ...closing] = await startWithDisks(deployment);
    await Promise.all(closing.map((pod) => deployment.replace(pod, 5000)));
    await deployment.untilWorking([staying]);
  }));

test("replicas that stop one by one: the second waits for 90 s, and the last not at all", () =>
  simulate(async (deployment) => {
    const pods = await startWithDisks(deployment);
    deployment.beginOutage();
    const seconds = [];
    for (const pod of pods)
      seconds.push((await durationOf(deployment, () => deployment.terminate(pod))) / 1000);
    const [first = 0, second = 0, last = 0] = seconds;
    assert.ok(first < 3 && second >= 90 && second < 92 && last < 10, seconds.join());
  }));

for (const apartMs of [0, 100, 2000])
  test(`replicas that all close ${apartMs} ms apart stop as soon as the last one closes`, () =>
    simulate(async (deployment) => {
      const pods = await startWithDisks(deployment);
      deployment.beginOutage();
      const closeAll = (): Promise<unknown> =>
        Promise.all(
          pods.map((pod, at) => deployment.round.sleep(at * apartMs).then(() => deployment.terminate(pod))),
        );
      assert.ok((await durationOf(deployment, closeAll)) < 2 * apartMs + quickMs);
    }));

test("a voter does not wait for one that has crashed", () =>
  simulate(async (deployment) => {
    const [, crashed, closing] = await startWithDisks(deployment);
    deployment.crash(crashed);
    deployment.beginOutage();
    await deployment.round.sleep(2000);
    assert.ok((await durationOf(deployment, () => deployment.terminate(closing))) < quickMs);
  }));

test("the wait ends when the majority is lost anyway, or the process exits", async () => {
  for (const ending of ["crash of the other", "exit"])
    await simulate(async (deployment) => {
      const [staying, replaced, needed] = await startWithDisks(deployment);
      await deployment.terminate(replaced);
      deployment.beginOutage();
      const closing = needed.close();
      await deployment.round.sleep(5000);
      if (ending === "exit") await needed.exit();
      else deployment.crash(staying);
      assert.ok((await durationOf(deployment, () => closing)) < quickMs, ending);
    });
});

for (const voters of [1, 2])
  test(`with ${voters} voters, a replica does not wait`, () =>
    simulate(async (deployment) => {
      const [pod] = await startWithDisks(deployment, voters);
      deployment.beginOutage();
      assert.ok((await durationOf(deployment, () => deployment.terminate(pod))) < quickMs);
    }));

test("a voter that has waited also waits for a standby that returns with the replaced voter", async () => {
  for (const laterMs of [0, 25, 50, 100])
    await simulate(async (deployment) => {
      deployment.isTemporary = false;
      deployment.expect = 3;
      await deployment.start(3);
      await deployment.start(1);
      await deployment.settle();
      // The standby takes the first one's vote, so that one returns as a standby.
      const [first = assert.fail(), second = assert.fail(), needed = assert.fail()] = deployment.pods;
      await deployment.terminate(first);
      await deployment.terminate(second);
      const closing = deployment.terminate(needed);
      await deployment.round.sleep(2000);
      deployment.restart(first, true, true);
      await deployment.round.sleep(laterMs);
      deployment.restart(second, true, true);
      await closing;
      assert.equal(needed.application.isAlive(), false);
      await deployment.verify();
    });
});
