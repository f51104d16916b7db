/** What a member may do when it returns from a restart, a move or a partition, in virtual time. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Deployment } from "../src/operators/orchestrator/deployment.ts";
import type { Pod } from "../src/operators/orchestrator/pod.ts";
import { copyData } from "../src/operators/recovery/offline-tools.ts";
import { type SelfFormingCluster, scenario } from "./self-forming-cluster.ts";
import { simulate } from "./simulated-deployment.ts";

const graceMs = 14_000;

const serves = ({ isReady, status }: Pod): boolean => isReady && status?.state !== "unavailable";

function until(deployment: Deployment, holds: () => boolean, limitMs?: number): Promise<void> {
  return deployment.until("XO3", () => (holds() ? null : `not ${holds.toString()}`), limitMs);
}

/** Starts three replicas without a workload. */
async function found(deployment: Deployment): Promise<readonly [Pod, Pod, Pod]> {
  deployment.recoverAfterMs = graceMs;
  const pods = [deployment.launch(), deployment.launch(), deployment.launch()] as const;
  await until(deployment, () => pods.every(serves));
  return pods;
}

test("a majority that has lost a member and the name server resumes when that member is back", () =>
  simulate(async (deployment) => {
    const [a, b, c] = await found(deployment);
    const heal = deployment.partition([c]);
    deployment.dns.respond = () => "failure";
    await deployment.round.sleep(graceMs);
    assert.deepEqual([a, b, c].map(serves), [false, false, false]);
    heal();
    await until(deployment, () => [a, b, c].every(serves), 10_000);
    await a.client.put("probe", "");
  }));

test("a replica that restarts behind a partition does not raise the tokens as after a full stop", () =>
  simulate(async (deployment) => {
    const [a, , c] = await found(deployment);
    const { revision } = await a.client.put("probe", "");
    const next = deployment.restart(c, true);
    const heal = deployment.partition([next]);
    await deployment.round.sleep(5000);
    heal();
    await until(deployment, () => serves(next));
    assert.equal((await next.client.put("probe", "")).revision, revision + 1);
  }));

test("a whole cluster that learns that the name lists only a later one joins that one", () =>
  simulate(async (deployment) => {
    const old = await found(deployment);
    const heal = deployment.partition(old);
    deployment.dns.respond = (pod, records) => (old.includes(pod) ? "failure" : records);
    deployment.unlist(old);
    const [later] = await found(deployment);
    await later.client.put("later", "");
    heal();
    deployment.dns.respond = (_, records) => records;
    await until(
      deployment,
      () => old.every((pod) => serves(pod) && pod.status?.leader === later.status?.leader),
      graceMs,
    );
    for (const { client } of old) assert.ok(await client.get("later"));
  }));

test("a voter that drops recoverAfterMs still gives up its holds if it is cut off before that is recorded", () =>
  simulate(async (deployment) => {
    const pods = await found(deployment);
    let next = pods.find(({ member }) => !member?.isLeader) ?? assert.fail();
    const isRecorded = (): boolean =>
      next.member?.members().find(({ name }) => name === next.name)?.placement?.trustsName === true;
    const restartWith = async (recoverAfterMs: number | undefined): Promise<void> => {
      deployment.recoverAfterMs = recoverAfterMs;
      next = deployment.restart(next, true);
      while (!next.isReady) await deployment.round.sleep(1);
    };
    // The leader may record the change before the replica is cut off. Then the option is set and dropped again.
    for (;;) {
      await restartWith(undefined);
      const heal = deployment.partition([next]);
      await deployment.round.sleep(50);
      if (isRecorded()) break;
      heal();
      await restartWith(graceMs);
      await until(deployment, isRecorded);
    }
    deployment.dns.respond = (pod, records) => (pod === next ? "failure" : records);
    await until(deployment, () => next.status?.holds?.hasLapsed === true, 36_000);
    assert.ok(isRecorded());
  }));

function hasLeader(cluster: SelfFormingCluster, name: string): boolean {
  return cluster.running.some((member) => member.name === name && member.lead !== 0);
}

for (const [listed, waits, behaviour] of [
  ["ab", true, "waits for its original if the name lists both addresses"],
  ["a", false, "does not wait if a stale name lists only its former address"],
] as const)
  scenario(`the only member at a new address ${behaviour}`, async (cluster) => {
    const [original = assert.fail(), moved = assert.fail()] = cluster.machines("ab");
    for (const { flags } of [original, moved]) flags.set("bootstrap-expect", "1");
    cluster.publish("a");
    cluster.start("a");
    await cluster.until(() => cluster.roles === "a+");
    await cluster.stop("a", "gracefully");
    await moved.runTool(({ disk }) => copyData(original, disk, "srv/data"));
    cluster.publish(listed);
    cluster.start("b");
    await cluster.sleep(5000);
    assert.equal(cluster.leader === undefined, waits);
    assert.equal(cluster.logged(/b: join-waiting: this member was at 10.0.0.1:2380/), waits);
  });

/** Founds a cluster of these voters, and forces `c` to be a new one behind a partition. Returns the end of the partition. */
async function forceApart(cluster: SelfFormingCluster, names: string): Promise<() => void> {
  for (const { flags } of cluster.machines(names))
    flags.set("bootstrap-expect", `${names.length}`).set("autopilot-dead-voter-time", "60s");
  cluster.publish(names);
  cluster.start(names);
  await cluster.until(() => cluster.voters === names && cluster.running.length === names.length);
  await cluster.stop("c");
  const heal = cluster.partition("c");
  for (const { flags } of cluster.machines("c")) flags.set("force-new-cluster", "true");
  cluster.start("c");
  await cluster.until(() => Array.from(names).every((name) => hasLeader(cluster, name)));
  return heal;
}

scenario("a member reports without delay that a forced cluster calls it removed", async (cluster) => {
  const heal = await forceApart(cluster, "abc");
  heal();
  await cluster.until(() => cluster.logged(/a: .*reports that this one was removed.*: accused/), 4900);
  await cluster.stop("c");
});

scenario(
  "a member that restarts beside a forced cluster rejoins its own when it reaches the leader",
  async (cluster) => {
    const healForced = await forceApart(cluster, "abcde");
    await cluster.stop("a");
    const heal = cluster.partition("ac");
    healForced();
    cluster.start("a");
    await cluster.until(() => cluster.logged(/a: .*keeps its data and waits/));
    heal();
    await cluster.until(() => hasLeader(cluster, "a"), 10_000);
    await cluster.stop("c");
  },
);
