/** A handover that takes longer than its usual limit, in virtual time. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { MachineDisk } from "@quorate/sim";
import type { Deployment } from "../src/operators/orchestrator/deployment.ts";
import type { Pod } from "../src/operators/orchestrator/pod.ts";
import { simulate } from "./simulated-deployment.ts";

test("five voters that close together pass all votes on, although every disk is slow", () =>
  simulate(async (deployment) => {
    const { pods, round } = deployment;
    Object.assign(deployment, { expect: 5, isTemporary: false });
    await deployment.start(5);
    await deployment.start(5);
    deployment.beginOutage();
    for (const { application } of pods)
      (Reflect.get(application, "disk") as MachineDisk).setLatency(140_000, 142_000);
    const beganMs = round.nowMs;
    const failures = await Promise.all(pods.slice(0, 5).map((pod) => pod.close()));
    const tookMs = round.nowMs - beganMs;
    assert.deepEqual(failures, [null, null, null, null, null]);
    assert.ok(tookMs > 7000, `the disks are too fast for this test: ${tookMs} ms`);
  }));

test("a voter hands over to a standby although a client keeps more writes in flight than a promotion allows", () =>
  simulate(async (deployment) => {
    const { pods, round } = deployment;
    await deployment.start(3);
    await deployment.start(1);
    deployment.beginOutage();
    for (const { application } of pods)
      (Reflect.get(application, "disk") as MachineDisk).setLatency(200_000, 202_000);
    const leader = pods.find(({ member }) => member?.isLeader);
    const leaving = pods.find((pod) => pod !== leader);
    assert.ok(leader?.member && leaving);
    Object.assign(leader.member.limits, { promotionLagMax: 10 });
    let isClosed = false;
    const writing = (async () => {
      for (; !isClosed; await round.sleep(5)) leader.client.put("greedy", "v").catch(() => undefined);
    })();
    await round.sleep(1000);
    assert.equal(await leaving.close(), null);
    isClosed = true;
    await writing;
    assert.equal(leader.member.status().config.voters.length, 3);
  }));

test("replicas with disks that close together keep their quorum for one whose work is still ending", () =>
  simulate(async (deployment) => {
    const { pods, round } = deployment;
    deployment.isTemporary = false;
    await deployment.start(3);
    deployment.beginOutage();
    const { client } = pods[0] ?? assert.fail();
    const work = client.semaphore("work", { limit: 1 }).run(async () => {
      await round.sleep(4000);
      await client.put("done", "");
    });
    await round.sleep(1000);
    const beganMs = round.nowMs;
    await Promise.all([work, ...pods.map((pod) => pod.close())]);
    assert.ok(round.nowMs - beganMs < 4500, "they stop when the work has ended");
  }));

for (const isTemporary of [true, false])
  test(`${isTemporary ? "temporary" : "durable"} replicas that close together give a job its whole stop timeout`, () =>
    simulate(async (deployment) => {
      const { pods, round } = deployment;
      deployment.isTemporary = isTemporary;
      await deployment.start(3);
      deployment.beginOutage();
      const started = Promise.withResolvers<void>();
      let finished = 0;
      for (const [at, { client }] of pods.slice(0, 2).entries())
        client.schedule(
          `job-${at}`,
          "* * * * * *",
          async ({ signal }) => {
            started.resolve();
            await round.sleep(20_000 * (at + 1));
            await client.put("done", "", { signal });
            finished++;
          },
          { stopTimeoutMs: 60_000 },
        );
      await started.promise;
      await round.sleep(2000);
      const beganMs = round.nowMs;
      await Promise.all(pods.map((pod) => pod.close()));
      assert.equal(finished, 2);
      assert.ok(round.nowMs - beganMs < 45_000, "they stop when the work has ended");
    }));

for (const [expect, added] of [
  [1, 1],
  [1, 2],
  [3, 3],
] as const)
  test(`a deploy from ${expect} to ${added} temporary replicas keeps the data and the number of voters while the autopilot is paused`, () =>
    simulate(async (deployment) => {
      const { pods } = deployment;
      deployment.expect = expect;
      await deployment.start(expect);
      const former = [...pods];
      await former[0]?.client.put("kept", "yes");
      await former[0]?.member?.setAutopilot({ isPaused: true });
      await deployment.start(added);
      deployment.beginOutage();
      const { client, member } = pods.at(-1) ?? assert.fail();
      for (const pod of former) assert.equal(await pod.close(), null);
      assert.equal((await client.get("kept"))?.text(), "yes");
      assert.deepEqual([member?.status().config.voters.length, member?.members().length], [expect, added]);
    }));

test("a paused autopilot adopts the number of voters that a new release expects only when it resumes", () =>
  simulate(async (deployment) => {
    const { pods, round } = deployment;
    deployment.expect = 1;
    await deployment.start(1);
    await pods[0]?.member?.setAutopilot({ isPaused: true });
    deployment.expect = 3;
    await deployment.start(3);
    deployment.beginOutage();
    assert.equal(await pods[0]?.close(), null);
    const member = pods.at(-1)?.member ?? assert.fail();
    const wantedAndPresent = () => [member.status().autopilot?.voters, member.status().config.voters.length];
    await round.sleep(20_000);
    assert.deepEqual(wantedAndPresent(), [1, 1]);
    await member.setAutopilot({ isPaused: false });
    await round.sleep(20_000);
    assert.deepEqual(wantedAndPresent(), [3, 3]);
  }));

// With a gap, the client is admitted before the voters' departure, and learns of both late.
for (const gapMs of [0, 300])
  test(`voters that exit ${gapMs} ms after the standbys pass their votes to a client that is slow to become a member`, () =>
    simulate(async (deployment) => {
      const { pods, round } = deployment;
      await deployment.start(3);
      await deployment.start(3);
      await deployment.start(1);
      deployment.beginOutage();
      const survivor = pods.at(-1) ?? assert.fail();
      assert.equal(survivor.status?.role, "client");
      await survivor.client.put("kept", "yes");
      (Reflect.get(survivor.application, "disk") as MachineDisk).setLatency(70_000, 72_000);
      await Promise.all(
        pods.slice(0, -1).map(async (pod, index) => {
          if (index < 3 && gapMs > 0) await round.sleep(gapMs);
          await deployment.exit(pod);
        }),
      );
      assert.deepEqual(survivor.member?.status().config.voters, [survivor.member?.id]);
      assert.equal((await survivor.client.get("kept"))?.text(), "yes");
    }));

/** Starts six members, and a client whose job takes 45 s. */
async function startBusyClient(deployment: Deployment) {
  const { pods, round } = deployment;
  for (const count of [3, 3, 1]) await deployment.start(count);
  deployment.beginOutage();
  const busy = pods.at(-1) ?? assert.fail();
  assert.equal(busy.status?.role, "client");
  const job = { isFinished: false };
  await new Promise<void>((onStarted) => {
    busy.client.schedule(
      "job",
      "* * * * * *",
      async ({ signal }) => {
        onStarted();
        await round.sleep(45_000);
        await busy.client.put("done", "", { signal });
        job.isFinished = true;
      },
      { stopTimeoutMs: 60_000 },
    );
  });
  return { busy, job, members: pods.slice(0, -1), beganMs: round.nowMs };
}

test("replicas that close together wait for the job of one that is a client", () =>
  simulate(async (deployment) => {
    const { job, beganMs } = await startBusyClient(deployment);
    const failures = await Promise.all(deployment.pods.map((pod) => pod.close()));
    assert.deepEqual([job.isFinished, new Set(failures)], [true, new Set([null])]);
    assert.ok(deployment.round.nowMs - beganMs < 50_000, "they stop when the work has ended");
  }));

test("closing members do not wait for the job of a closing client if other replicas stay", () =>
  simulate(async (deployment) => {
    const { busy, job, members } = await startBusyClient(deployment);
    await deployment.start(1);
    const closed = busy.close();
    await Promise.all(members.map((pod) => pod.close()));
    assert.ok(!job.isFinished);
    await closed;
    assert.ok(job.isFinished);
  }));

/** Starts a job, which writes at its end under its hold. */
async function startLongJob(
  { round }: Deployment,
  { client }: Pod,
  jobMs: number,
): Promise<{ isFinished: boolean }> {
  const job = { isFinished: false };
  await new Promise<void>((onStarted) => {
    client.schedule(
      "long",
      "* * * * * *",
      async ({ signal }) => {
        onStarted();
        await round.sleep(jobMs);
        await client.put("done", "", { signal });
        job.isFinished = true;
      },
      { stopTimeoutMs: 1_000_000 },
    );
  });
  return job;
}

for (const isTemporary of [true, false])
  test(`${isTemporary ? "temporary" : "durable"} replicas that close together stay for a job of eleven minutes`, () =>
    simulate(async (deployment) => {
      const { pods, round } = deployment;
      deployment.isTemporary = isTemporary;
      await deployment.start(3);
      deployment.beginOutage();
      const job = await startLongJob(deployment, pods[0] ?? assert.fail(), 660_000);
      const beganMs = round.nowMs;
      const failures = await Promise.all(pods.map((pod) => pod.close()));
      assert.deepEqual([job.isFinished, new Set(failures)], [true, new Set([null])]);
      assert.ok(round.nowMs - beganMs < 665_000, "they stop when the work has ended");
    }));

test("a leader passes on its leadership and its vote when its close begins, and its long job keeps its hold", () =>
  simulate(async (deployment) => {
    const { pods, round } = deployment;
    for (const count of [3, 1]) await deployment.start(count);
    deployment.beginOutage();
    const busy = pods.find(({ member }) => member?.isLeader) ?? assert.fail();
    const job = await startLongJob(deployment, busy, 90_000);
    const closed = busy.close();
    await round.sleep(3000);
    assert.deepEqual([busy.member?.isLeader, busy.status?.role], [false, "standby"]);
    assert.deepEqual([await closed, job.isFinished], [null, true]);
  }));

test("the only member stays for the job of a closing client", () =>
  simulate(async (deployment) => {
    deployment.expect = 1;
    const { busy, job, members } = await startBusyClient(deployment);
    const isMember = ({ status }: Pod): boolean => status?.role === "voter";
    await Promise.all(members.filter(({ status }) => status?.role === "client").map((pod) => pod.close()));
    const closed = busy.close();
    await Promise.all(members.filter(({ status }) => status?.role === "standby").map((pod) => pod.close()));
    await Promise.all([closed, ...members.filter(isMember).map((pod) => pod.close())]);
    assert.ok(job.isFinished);
  }));

test("closing members stop waiting for a closing client that falls silent", () =>
  simulate(async (deployment) => {
    const { busy, members, beganMs } = await startBusyClient(deployment);
    void busy.close();
    const closed = Promise.all(members.map((pod) => pod.close()));
    await deployment.round.sleep(5000);
    deployment.partition([busy]);
    await closed;
    assert.ok(deployment.round.nowMs - beganMs < 20_000);
  }));

test("departing voters wait for their successors although the leader's clock is behind", () =>
  simulate(async (deployment) => {
    const { pods, round } = deployment;
    const start = round.startApplication.bind(round);
    let behind: unknown = null;
    round.startApplication = (...given) => {
      const application = start(...given);
      const wallNow = application.host.wallNow.bind(application.host);
      Object.assign(application.host, { wallNow: () => wallNow() - (application === behind ? 3000 : 0) });
      return application;
    };
    for (const count of [3, 3, 3]) await deployment.start(count);
    deployment.beginOutage();
    behind = pods.find(({ member }) => member?.isLeader)?.application;
    const staying = pods.find(({ member }) => !member?.isLeader);
    await deployment.stop(pods.slice(0, 6).filter((pod) => pod !== staying));
    assert.equal(staying?.member?.status().config.voters.length, 3);
  }));

// With these delays, one voter is demoted along with the other while its own request to leave for good waits at the leader.
for (const [doesLeaderStay, diskMs, gapMs] of [
  [false, 80, 30],
  [true, 120, 0],
  [true, 120, 50],
] as const)
  test(`two temporary voters that exit ${gapMs} ms apart stay listed, although a sync takes ${diskMs} ms`, () =>
    simulate(async (deployment) => {
      const { pods, round } = deployment;
      deployment.isTemporary = true;
      await deployment.start(3);
      await deployment.settle();
      deployment.beginOutage();
      for (const { application } of pods)
        (Reflect.get(application, "disk") as MachineDisk).setLatency(diskMs * 1000, diskMs * 1000 + 2000);
      const staying = pods.find(({ member }) => member?.isLeader === doesLeaderStay) ?? assert.fail();
      const exiting = pods.filter((pod) => pod !== staying);
      await Promise.all(
        exiting.map(async (pod, at) => {
          await round.sleep(at * gapMs);
          await deployment.exit(pod);
        }),
      );
      await round.sleep(10_000);
      assert.equal(staying.member?.status().config.learners.length, 2);
    }));
