/**
 * What docs/guarantees.md promises about the loss of a majority, of all replicas and of DNS, in virtual time. On a deployment,
 * two holders of the singleton, or a revision that falls, fail the test. The rest is in packages/archive/test/outages.test.ts.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { infrastructureOf } from "@quorate/testkit/testbed";
import type { Deployment } from "../src/operators/orchestrator/deployment.ts";
import type { Pod } from "../src/operators/orchestrator/pod.ts";
import type { SimulatedTestbed } from "../src/simulated/simulated-testbed.ts";
import { SelfFormingCluster } from "./self-forming-cluster.ts";
import { simulate } from "./simulated-deployment.ts";

type Founders = readonly [Pod, Pod, Pod];

const disks = { isTemporary: false };
const archive = { hasArchive: true };
const temporary = {};
/** The shortest time that an application may set. */
const recoverAfterMs = 14_000;
const trustingDns = { recoverAfterMs };

/** Starts three pods that have stored the key `kept`. A killed process closes its connections. */
function deploy(
  profile: Partial<Deployment>,
  run: (deployment: Deployment, founders: Founders) => Promise<void>,
): Promise<void> {
  return simulate(async (deployment) => {
    Object.assign(deployment, profile);
    infrastructureOf(deployment.round.testbed).closeConnectionsAtDeath();
    await deployment.start(3);
    const founders = deployment.serving as [Pod, Pod, Pod];
    await founders[0].client.put("kept", "");
    await deployment.untilHeld();
    deployment.beginOutage();
    await run(deployment, founders);
  });
}

const isServing = ({ isReady, status }: Pod): boolean => isReady && status?.state !== "unavailable";

/** Resolves to the time until these pods serve as a successor, in milliseconds. */
async function untilSuccessor(deployment: Deployment, pods: readonly Pod[]): Promise<number> {
  const startMs = deployment.round.nowMs;
  await deployment.until("XO3", () => {
    const pod = pods.find((one) => !isServing(one) || one.status?.origin?.kind !== "survivor");
    return pod === undefined ? null : `${pod.name} reports ${JSON.stringify(pod.status)}`;
  });
  return deployment.round.nowMs - startMs;
}

// --- a majority that returns

/** Two pods crash, and leave the name. They return with their directories after `awayMs`, which is longer than a lock's TTL. */
async function returnAfter(awayMs: number, deployment: Deployment, [a, b, c]: Founders): Promise<void> {
  const { round } = deployment;
  const map = await c.client.map<number>("settings");
  await map.set("limit", 1);
  const lock = await c.client.lock("lock", { ttlSeconds: 10 });
  const counter = c.client.counter("counter");
  for (const pod of [a, b]) deployment.crash(pod);
  const relist = deployment.unlist([a, b]);
  await Promise.all([assert.rejects(counter.add(1), { code: "no-quorum" }), round.sleep(awayMs)]);
  assert.deepEqual([isServing(c), lock.signal.aborted, map.get("limit")], [false, true, 1]);
  await assert.rejects(counter.add(1), { code: "no-quorum" });
  relist();
  for (const pod of [a, b]) deployment.restart(pod, true);
  await deployment.untilWorking();
  await deployment.verify();
  assert.notEqual(c.status?.origin?.kind, "survivor");
}

test("disks: the survivor is unavailable until the majority returns, and no write is lost", () =>
  deploy(disks, (deployment, pods) => returnAfter(45_000, deployment, pods)));

test("archive: a majority that returns before the recovery loses no write", () =>
  deploy(archive, (deployment, pods) => returnAfter(11_000, deployment, pods)));

test("temporary: a majority that returns before the recovery loses no write", () =>
  deploy(temporary, (deployment, pods) => returnAfter(15_000, deployment, pods)));

// --- who decides

test("disks: a temporary standby does not give up voters that have disks", () =>
  deploy({ ...disks, ...trustingDns }, async (deployment, old) => {
    deployment.isTemporary = true;
    await deployment.start(1);
    for (const pod of old) deployment.kill(pod);
    await deployment.round.sleep(2 * recoverAfterMs);
    assert.deepEqual(deployment.pods.map(isServing), [false]);
  }));

test("disks: empty replicas that have seen the cluster start no other when its last member is gone", () =>
  deploy({ ...disks, ...trustingDns }, async (deployment, [a, b, c]) => {
    for (const pod of [a, b]) deployment.restart(pod, false);
    await deployment.round.sleep(3000);
    deployment.restart(c, false);
    await deployment.round.sleep(3 * recoverAfterMs);
    assert.deepEqual(deployment.pods.map(isServing), [false, false, false]);
  }));

test("disks: a forced start recovers the survivor once, although its flag stays in place", () =>
  new SelfFormingCluster(1).run(async (cluster) => {
    await cluster.form("abc");
    await cluster.wipe("bc");
    cluster.start("bc");
    await cluster.stop("a", "gracefully");
    cluster.machines("a")[0]?.flags.set("force-new-cluster", "true");
    cluster.start("a");
    await cluster.until(() => cluster.running.length === 3 && cluster.roles === "abc+");
    await cluster.stop("a");
    const heal = cluster.partition("a");
    cluster.start("a");
    await cluster.sleep(20_000);
    assert.equal(cluster.running.filter(({ isLeader }) => isLeader).length, 1);
    heal();
    await cluster.until(() => cluster.running.length === 3);
  }));

test("temporary: the survivor continues after 42 s, and the majority joins it when it returns", () =>
  deploy(temporary, async (deployment, [a, b, c]) => {
    for (const pod of [a, b]) deployment.crash(pod);
    const relist = deployment.unlist([a, b]);
    const waitedMs = await untilSuccessor(deployment, [c]);
    assert.ok(waitedMs >= 42_000 && waitedMs < 47_000, `${waitedMs} ms`);
    await deployment.untilWorking([c]);
    await c.client.put("later", "");
    relist();
    const returned = [deployment.restart(a, true), deployment.restart(b, true)] as const;
    await untilSuccessor(deployment, returned);
    for (const key of ["kept", "later"]) assert.ok(await returned[0].client.get(key));
  }));

test("temporary: by default, a partitioned replica does not continue on its own view of DNS", () =>
  deploy(temporary, async (deployment, [a, b, c]) => {
    deployment.partition([c]);
    deployment.dns.respond = (pod, records) => (pod === c ? [c.address] : records);
    await deployment.round.sleep(45_000);
    assert.deepEqual([a, b, c].map(isServing), [true, true, false]);
  }));

test("temporary: a partitioned replica does not continue while DNS lists the others", () =>
  deploy(trustingDns, async (deployment, [a, b, c]) => {
    deployment.partition([c]);
    await deployment.round.sleep(recoverAfterMs + 10_000);
    assert.deepEqual([a, b, c].map(isServing), [true, true, false]);
  }));

test("temporary: a majority that DNS has dropped stops before the survivor continues, with higher tokens", () =>
  deploy(trustingDns, async (deployment, [a, b, c]) => {
    deployment.partition([a, b]);
    await deployment.round.sleep(2000);
    const lost = await a.client.lock("lock", { ttlSeconds: 600 });
    deployment.unlist([a, b]);
    deployment.dns.respond = (pod, records) => (pod === c ? records : "failure");
    await untilSuccessor(deployment, [c]);
    assert.deepEqual([isServing(a), isServing(b), lost.signal.aborted], [false, false, true]);
    assert.ok((await c.client.lock("lock")).fencingToken > lost.fencingToken);
  }));

test("temporary: by default, a reset of the links does not show that voters are gone, even if they have once crashed", () =>
  deploy(temporary, async (deployment, [a, b, c]) => {
    const { round } = deployment;
    for (const pod of [a, b]) await deployment.untilReady([deployment.restart(pod, true)]);
    await deployment.settle();
    deployment.partition([c]);
    (round.testbed as SimulatedTestbed).tcp.reset((ip) => ip === c.application.ip);
    deployment.dns.respond = (pod, records) => (pod === c ? [c.address] : records);
    await round.sleep(45_000);
    assert.deepEqual(deployment.pods.map(isServing), [true, true, false]);
  }));

test("temporary: crashed voters that DNS lists are not given up, and may restart behind a partition", () =>
  deploy(trustingDns, async (deployment, [a, b, c]) => {
    for (const pod of [a, b]) deployment.crash(pod);
    await deployment.round.sleep(recoverAfterMs + 10_000);
    assert.equal(isServing(c), false);
    deployment.partition([c]);
    const returned = [deployment.restart(a, true), deployment.restart(b, true)] as const;
    await deployment.untilWorking([...returned]);
    assert.ok(await returned[0].client.get("kept"));
  }));

test("temporary: voters that were given up, and restart behind a partition, never serve beside the successor", () =>
  deploy(trustingDns, async (deployment, [a, b, c]) => {
    for (const pod of [a, b]) deployment.crash(pod);
    const relist = deployment.unlist([a, b]);
    await untilSuccessor(deployment, [c]);
    deployment.partition([c]);
    relist();
    const returned = [deployment.restart(a, true), deployment.restart(b, true)];
    await deployment.until("XO3", () => (returned.some(isServing) ? null : "the voters do not resume"));
    assert.equal(isServing(c), false);
  }));

test("temporary: of two survivors with the same data, only one begins a successor", () =>
  deploy(trustingDns, async (deployment, voters) => {
    await deployment.start(2);
    const standbys = deployment.serving.slice(3);
    const { round } = deployment;
    deployment.partition(voters);
    deployment.unlist(voters);
    await round.sleep(100);
    assert.equal(new Set(standbys.map(({ member }) => member?.logAccess.lastIndex())).size, 1);
    // After a common pause, they notice the loss and poll at the same times.
    const resumes = standbys.map(({ application }) => application.pause());
    await round.sleep(6000);
    for (const resume of resumes) resume();
    // A member restarts to begin a successor. Two successors that meet would merge before either is seen.
    const members = standbys.map(({ member }) => member ?? assert.fail());
    const restarts = (): number => members.filter(({ isRunning }) => !isRunning).length;
    await deployment.until("XO3", () => (restarts() > 0 ? null : "no standby continues"));
    const heal = deployment.partition(standbys.slice(1));
    await round.sleep(3000);
    assert.equal(restarts(), 1);
    heal();
    await untilSuccessor(deployment, standbys);
  }));

test("temporary: a standby with a disk continues above the tokens of the lost voters", () =>
  deploy(trustingDns, async (deployment, voters) => {
    deployment.isTemporary = false;
    const standby = deployment.launch();
    await deployment.untilReady([standby]);
    deployment.partition([standby]);
    await deployment.round.sleep(3000);
    const lost = await voters[0].client.lock("lock");
    for (const pod of voters) deployment.kill(pod);
    await untilSuccessor(deployment, [standby]);
    assert.ok((await standby.client.lock("lock")).fencingToken > lost.fencingToken);
  }));

// --- DNS and the bucket

/** The name server fails, and is still down when all pods must work. */
async function loseDns(deployment: Deployment, pod: Pod, forMs: number): Promise<void> {
  const lock = await pod.client.lock("lock");
  deployment.dns.respond = () => "failure";
  await deployment.round.sleep(forMs);
  await deployment.untilWorking();
  assert.equal(lock.signal.aborted, false);
}

test("disks: replicas keep their locks and write while DNS is down", () =>
  deploy({ ...disks, ...trustingDns }, (deployment, [a]) => loseDns(deployment, a, recoverAfterMs)));

test("archive: replicas keep their locks and write while DNS is down", () =>
  deploy(archive, (deployment, [a]) => loseDns(deployment, a, 31_000)));

test("temporary: with recoverAfterMs, replicas keep their locks and write while DNS is down", () =>
  deploy(trustingDns, (deployment, [a]) => loseDns(deployment, a, recoverAfterMs)));

test("temporary: by default, a majority keeps its locks and writes while DNS is down", () =>
  deploy(temporary, async (deployment, [a, , c]) => {
    deployment.kill(c);
    await loseDns(deployment, a, 35_000);
  }));

test("archive: without the bucket, calls fail with no-quorum and locks are lost, until it is back", () =>
  deploy(archive, async (deployment, [a]) => {
    const lock = await a.client.lock("lock", { ttlSeconds: 10 });
    const unblock = infrastructureOf(deployment.round.testbed).blockBuckets();
    // These pods have an outage limit of 15 s.
    await deployment.round.sleep(15_000 + 10_000);
    assert.deepEqual([lock.signal.aborted, deployment.pods.some(isServing)], [true, false]);
    await assert.rejects(a.client.counter("counter").add(1), { code: "no-quorum" });
    unblock();
    await deployment.untilWorking();
    await deployment.verify();
  }));

// --- all replicas

/** No pod waits for a lease or a recovery, which all take longer. */
const restartMsMax = 8000;

test("disks: replicas that all close and start again have every write", () =>
  deploy(disks, async (deployment, pods) => {
    await Promise.all(pods.map((pod) => pod.close()));
    await deployment.untilReady(
      pods.map((pod) => deployment.restart(pod, true)),
      restartMsMax,
    );
    await deployment.verify();
    await deployment.untilWorking();
  }));

test("archive: new replicas continue at once after all have closed, and have every write", () =>
  deploy(archive, async (deployment, [a]) => {
    // One that has exited earlier is still listed as a member.
    await deployment.exit(a);
    deployment.kill(a);
    await deployment.round.sleep(2000);
    await deployment.stopAll();
    await deployment.untilReady(
      [deployment.launch(), deployment.launch(), deployment.launch()],
      restartMsMax,
    );
    await deployment.verify();
    await deployment.untilWorking();
  }));

test("temporary: new replicas start empty after all have closed, with higher tokens", () =>
  deploy(temporary, async (deployment, [a, b, c]) => {
    // A restart of all raises the tokens to the clock.
    const resumed = [
      deployment.restart(a, true),
      deployment.restart(b, true),
      deployment.restart(c, true),
    ] as const;
    await deployment.untilReady(resumed);
    const { fencingToken } = await resumed[0].client.lock("lock");
    await deployment.stopAll();
    const next = [deployment.launch(), deployment.launch(), deployment.launch()] as const;
    await deployment.untilReady(next, restartMsMax);
    assert.equal(await next[0].client.get("kept"), null);
    assert.ok((await next[0].client.lock("lock")).fencingToken > fencingToken);
  }));

test("temporary: replicas that lose their data one after another start empty, with higher tokens", () =>
  deploy(temporary, async (deployment, [a, b, c]) => {
    const { fencingToken } = await c.client.lock("lock");
    for (const pod of [a, b]) deployment.restart(pod, false);
    await deployment.round.sleep(3000);
    const { client } = deployment.restart(c, false);
    await deployment.untilWorking();
    assert.equal(await client.get("kept"), null);
    assert.ok((await client.lock("lock")).fencingToken > fencingToken);
  }));
