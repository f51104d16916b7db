/** Processes that load the application in pods that the name does not list, in virtual time. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { infrastructureOf } from "@quorate/testkit/testbed";
import type { Deployment } from "../src/operators/orchestrator/deployment.ts";
import type { Pod } from "../src/operators/orchestrator/pod.ts";
import { simulate } from "./simulated-deployment.ts";

const long = { skip: process.env["QUORATE_LONG_TESTS"] === undefined && "expensive: npm run test:drills" };

async function visit(deployment: Deployment, count: number): Promise<readonly Pod[]> {
  const pods = Array.from({ length: count }, () => deployment.launch());
  deployment.unlist(pods);
  await deployment.until("XO3", () => (pods.every(({ isReady }) => isReady) ? null : "a visitor waits"));
  return pods;
}

/** The write must succeed long before a recovery could. */
async function assertHarmless(deployment: Deployment, visitors: readonly Pod[]): Promise<void> {
  for (const pod of visitors) deployment.kill(pod);
  await deployment.round.sleep(3000);
  await deployment.pods[0]?.client.put("after", "", { timeoutMs: 2000 });
  await deployment.settle();
  await deployment.verify();
}

for (const isTemporary of [true, false])
  test(
    `killed visitors ${isTemporary ? "without" : "with"} disks leave a single replica working`,
    isTemporary ? {} : long,
    () =>
      simulate(async (deployment) => {
        await deployment.start(3);
        await deployment.stop(deployment.pods.slice(1));
        deployment.isTemporary = isTemporary;
        const visitors = await visit(deployment, 2);
        await deployment.round.sleep(13_000);
        await assertHarmless(deployment, visitors);
      }),
  );

for (const [staying, count, ageMs] of [
  [1, 1, 0],
  [2, 1, 0],
  [2, 3, 0],
  [1, 3, 46_000],
] as const)
  test(
    `killing ${count} visitors right after scaling down to ${staying} costs no quorum`,
    count === 1 ? {} : long,
    () =>
      simulate(async (deployment) => {
        await deployment.start(3);
        const visitors = await visit(deployment, count);
        await deployment.round.sleep(ageMs);
        await deployment.stop(deployment.pods.slice(staying, 3));
        await assertHarmless(deployment, visitors);
      }),
  );

for (const expect of [1, 3])
  test(`visitors that start with ${expect} founders cost no quorum`, expect === 1 ? {} : long, () =>
    simulate(async (deployment) => {
      deployment.expect = expect;
      const [visitors] = await Promise.all([visit(deployment, 3), deployment.start(expect)]);
      await assertHarmless(deployment, visitors);
    }),
  );

for (const expect of [1, 2])
  test(`a visitor gets no vote from ${expect} replicas with disks that restart`, () =>
    simulate(async (deployment) => {
      deployment.expect = expect;
      deployment.isTemporary = false;
      await deployment.start(expect);
      await deployment.settle();
      const replicas = [...deployment.pods];
      deployment.isTemporary = true;
      const [visitor = assert.fail()] = await visit(deployment, 1);
      await deployment.round.sleep(2000);
      const endOutage = deployment.beginOutage();
      for (const pod of replicas) pod.isClosing = true;
      assert.deepEqual(
        await Promise.all(replicas.map((pod) => pod.close())),
        replicas.map(() => null),
      );
      deployment.kill(visitor);
      await deployment.untilReady(replicas.map((pod) => deployment.restart(pod, true)));
      endOutage();
      await deployment.verify();
    }));

test("replicas that are listed late become voters, although visitors have all places", long, () =>
  simulate(async (deployment) => {
    await deployment.start(3);
    await deployment.stop(deployment.pods.slice(1));
    await visit(deployment, 6);
    deployment.dnsLagMs = 3000;
    await deployment.start(2);
    const isVoter = ({ status }: Pod): boolean => status?.role === "voter";
    await deployment.until("XO3", () =>
      deployment.pods.slice(-2).every(isVoter) ? null : "they have no votes",
    );
  }),
);

test("a visitor keeps the data between two replicas, and passes the only vote on", () =>
  simulate(async (deployment) => {
    deployment.expect = 1;
    await deployment.start(1);
    const visitors = await visit(deployment, 2);
    await deployment.start(1);
    assert.equal(deployment.pods[3]?.status?.role, "client");
    await deployment.stop(deployment.pods.slice(0, 1));
    await deployment.round.sleep(5000);
    await assertHarmless(deployment, visitors);
  }));

test("replicas around a single seed get their votes, and hand them over", () =>
  simulate(async (deployment) => {
    deployment.dns.respond = (_, records) => records.slice(0, 1);
    await deployment.start(3);
    await deployment.stop(deployment.pods.slice(1));
    await deployment.start(1);
    await deployment.settle();
    await deployment.start(2);
    await deployment.stop(deployment.pods.slice(1, 2));
    await deployment.settle();
  }));

test("a deploy keeps three voters while the name lags", () =>
  simulate(async (deployment) => {
    await deployment.start(3);
    const old = [...deployment.pods];
    deployment.dns.respond = () => old.map(({ address }) => address);
    for (const pod of old) {
      await deployment.start(1);
      await deployment.stop([pod]);
      await deployment.round.sleep(1000);
      await deployment.settle();
    }
  }));

test("a killed job that was listed beside a single replica costs a recovery, and no data", long, () =>
  simulate(async (deployment) => {
    await deployment.start(3);
    await deployment.stop(deployment.pods.slice(1));
    await deployment.start(1);
    await deployment.settle();
    deployment.beginOutage();
    infrastructureOf(deployment.round.testbed).closeConnectionsAtDeath();
    deployment.kill(deployment.pods[1] ?? assert.fail());
    await deployment.settle();
    await deployment.verify();
  }),
);

for (const recoverAfterMs of [undefined, 42_000])
  for (const staleMs of [0, 20_000])
    test(`one cluster remains if all replicas are replaced beside a visitor whose DNS lags ${staleMs} ms, with recoverAfterMs ${recoverAfterMs}`, () =>
      simulate(async (deployment) => {
        const { dns, round } = deployment;
        deployment.recoverAfterMs = recoverAfterMs;
        await deployment.start(3);
        await deployment.untilHeld();
        const [visitor = assert.fail()] = await visit(deployment, 1);
        await visitor.client.put("kept", "");
        await round.sleep(3000);
        const permit = await visitor.client.semaphore("migration", { limit: 1, ttlSeconds: 60 }).acquire();
        const [stale, endMs] = [dns.records(), round.nowMs + staleMs];
        dns.respond = (pod, records) => (pod === visitor && round.nowMs < endMs ? stale : records);
        deployment.beginOutage();
        await deployment.stop(deployment.pods.slice(0, 3));
        await deployment.start(3);
        await round.sleep(staleMs + 5000);
        assert.equal(new Set(deployment.pods.map(({ status }) => status?.leader)).size, 1);
        const isKept = Boolean(await deployment.pods[1]?.client.get("kept"));
        assert.deepEqual([isKept, permit.signal.aborted], [staleMs === 0, staleMs > 0]);
      }));

test("a visitor with an outdated name loses its holds before new replicas found a cluster", () =>
  simulate(async (deployment) => {
    const { dns, round } = deployment;
    await deployment.start(3);
    const [visitor = assert.fail()] = await visit(deployment, 1);
    await round.sleep(3000);
    const permit = await visitor.client.semaphore("migration", { limit: 1, ttlSeconds: 60 }).acquire();
    const stale = dns.records();
    dns.respond = (pod, records) => (pod === visitor ? stale : records);
    deployment.beginOutage();
    for (const pod of deployment.pods.slice(0, 3)) deployment.kill(pod);
    await round.sleep(2500);
    assert.equal(permit.signal.aborted, true);
  }));

for (const [ageMs, restartMs] of [
  [3000, 5000],
  [46_000, 15_000],
] as const)
  test(`a visitor of ${ageMs} ms that closes after all replicas have exited takes no write with it`, () =>
    simulate(async (deployment) => {
      const { round } = deployment;
      await deployment.start(3);
      const replicas = deployment.serving;
      const [visitor = assert.fail()] = await visit(deployment, 1);
      await round.sleep(ageMs);
      deployment.beginOutage();
      await Promise.all(replicas.map((pod) => deployment.exit(pod)));
      const written = await round.attempt(visitor.client.put("late", "", { timeoutMs: 1000 }));
      assert.equal(written.kind === "ok", ageMs < 45_000);
      const closing = deployment.stop([visitor]);
      await round.sleep(restartMs);
      const next = replicas.map((pod) => deployment.restart(pod, true));
      await Promise.all([closing, deployment.untilReady(next, ageMs < 45_000 ? 10_000 : 45_000)]);
      if (written.kind === "ok") assert.ok(await next[0]?.client.get("late"));
    }));

test("replicas that the name has dropped give way to new ones that have founded a cluster", () =>
  simulate(async (deployment) => {
    const { dns, round } = deployment;
    deployment.recoverAfterMs = 42_000;
    const old = [1, 2, 3].map(() => deployment.launch());
    await deployment.until("XO3", () => (old.every(({ isReady }) => isReady) ? null : "a replica waits"));
    await round.sleep(3000);
    const [stale, endMs] = [dns.records(), round.nowMs + 10_000];
    dns.respond = (pod, records) => (old.includes(pod) && round.nowMs < endMs ? stale : records);
    deployment.unlist(old);
    await deployment.start(3);
    await round.sleep(25_000);
    assert.equal(new Set(deployment.pods.map(({ status }) => status?.leader)).size, 1);
  }));
