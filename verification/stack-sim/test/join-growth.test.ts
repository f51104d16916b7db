/** What one more replica with a disk costs a cluster, by counts that do not depend on the machine. All times are virtual. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Deployment } from "../src/operators/orchestrator/deployment.ts";
import type { SimulatedTestbed } from "../src/simulated/simulated-testbed.ts";
import { simulate } from "./simulated-deployment.ts";

/** Longer than a join and the activity after it. All windows end before the members' first routine poll. */
const windowMs = 3000;

/** Starts replicas at once. They run no application, whose work would hide the cost of a join. */
async function growTo(deployment: Deployment, size: number): Promise<void> {
  while (deployment.pods.length < size) deployment.launch();
  await deployment.until("XO3", () => {
    const late = deployment.pods.find(
      ({ isReady, status }) =>
        !isReady || status?.members.filter(({ state }) => state === "running").length !== size,
    );
    return late === undefined ? null : `${late.name} does not hear all others`;
  });
}

/** The dials, socket writes and log entries of a window in which the cluster grows to `size`. */
async function count(deployment: Deployment, size: number) {
  const { round, pods } = deployment;
  const { tcp } = round.testbed as SimulatedTestbed;
  const commit = (): number => pods[0]?.member?.status().commit ?? assert.fail();
  const [dials, writes, entries] = [tcp.dials, tcp.writes, commit()];
  await Promise.all([growTo(deployment, size), round.sleep(windowMs)]);
  return { dials: tcp.dials - dials, writes: tcp.writes - writes, entries: commit() - entries };
}

/** Starts all but one replica at once, and checks what the last one's join costs. */
async function checkLastJoin(deployment: Deployment, size: number): Promise<void> {
  deployment.isTemporary = false;
  await growTo(deployment, 3);
  await growTo(deployment, size - 1);
  await deployment.round.sleep(windowMs);
  const idle = await count(deployment, size - 1);
  const join = await count(deployment, size);
  const [dials, writes] = [join.dials / (size - 1), (join.writes - idle.writes) / (size - 1)];
  assert.ok(dials <= 12, `${dials} dials for each replica`);
  assert.ok(writes <= 180, `${writes} writes for each replica`);
  assert.equal(join.entries, 2);
}

test("the 10th replica's join costs a fixed amount for each of the others", () =>
  simulate((deployment) => checkLastJoin(deployment, 10)));

test("the 32nd replica's join costs the same for each of the others, and the 33rd acts as a client", () =>
  simulate(async (deployment) => {
    await checkLastJoin(deployment, 32);
    const further = deployment.launch();
    await deployment.until("XO3", () => (further.isReady ? null : "the 33rd replica is not ready"));
    await further.client.put("key", "value");
    assert.deepEqual([further.status?.role, further.status?.members.length], ["client", 32]);
  }));

test("a standby that pings another one seldom still notices its pause, and its return", () =>
  simulate(async (deployment) => {
    deployment.isTemporary = false;
    await growTo(deployment, 3);
    await growTo(deployment, 5);
    const { round, pods } = deployment;
    const [writer = assert.fail(), , , one = assert.fail(), other = assert.fail()] = pods;
    const isHealthy = (): boolean | undefined =>
      one.member?.status().peers.find(({ name }) => name === other.name)?.isHealthy;
    // Writes prevent a rest.
    const writeFor = async (forMs: number, check = (): void => undefined): Promise<void> => {
      for (const endMs = round.nowMs + forMs; round.nowMs < endMs; await round.sleep(100)) {
        await writer.client.put("key", "value");
        check();
      }
    };
    await writeFor(5000, () => assert.equal(isHealthy(), true));
    const resume = other.application.pause();
    await writeFor(2500);
    assert.equal(isHealthy(), false);
    resume();
    await writeFor(2000);
    assert.equal(isHealthy(), true);
  }));
