/**
 * An orchestrator that deploys and scales an application's replicas, and restarts them after incidents. Its pods form a
 * cluster of their own, so it starts when the faults of the plan are over, and causes its own.
 */

import { infrastructureOf } from "@quorate/testkit/testbed";
import type { Workload } from "../../run/round.ts";
import { Deployment } from "./deployment.ts";
import { incidents } from "./incidents.ts";
import { rollouts } from "./rollouts.ts";

/** Each step begins with ready pods only. All but `recreate` leave a ready pod running at every moment. */
export const steps: Readonly<Record<string, (deployment: Deployment) => Promise<void>>> = {
  async surge(deployment) {
    const stops: Promise<void>[] = [];
    for (const old of deployment.serving) {
      await deployment.start(1);
      // Kubernetes does not wait for a terminating pod.
      stops.push(deployment.stop([old]));
      if (deployment.round.random.chance(500_000)) await Promise.all(stops);
    }
    await Promise.all(stops);
  },
  async "max-unavailable"(deployment) {
    const { random } = deployment.round;
    if (deployment.serving.length === 1) await deployment.start(1);
    for (const old = deployment.serving; old.length > 0;) {
      const batch = old.splice(0, random.between(1, deployment.serving.length - 1));
      const stopping = deployment.stop(batch);
      if (random.chance(500_000)) await stopping;
      await Promise.all([stopping, deployment.start(batch.length)]);
    }
  },
  async "blue/green"(deployment) {
    const old = deployment.serving;
    await deployment.start(old.length);
    await deployment.stop(old);
  },
  async recreate(deployment) {
    await deployment.untilHeld();
    await deployment.stopAll();
    await deployment.start(deployment.expect);
    await deployment.untilHeld();
  },
  async "scale down"(deployment) {
    const { serving, round } = deployment;
    await deployment.stop(
      round.random.sample(serving, Math.max(0, serving.length - round.random.between(1, 2))),
    );
  },
  async "scale up and down to clients"(deployment) {
    const { round, expect } = deployment;
    await deployment.start(Math.max(0, expect + Math.max(2, expect) + 2 - deployment.pods.length));
    const clients = deployment.serving.filter(({ status }) => status?.role === "client");
    if (clients.length === 0) round.fail("XO3", `all ${deployment.pods.length} pods are members`);
    const kept = new Set(clients.slice(0, round.random.between(1, 2)));
    await deployment.stop(deployment.serving.filter((pod) => !kept.has(pod)));
  },
  async rollback(deployment) {
    const { round } = deployment;
    const bad = deployment.launch();
    await round.sleep(round.random.below(round.random.pick([50, 500, 2000])));
    if (round.random.chance(500_000)) return deployment.stop([bad]);
    deployment.kill(bad);
    // In a cluster that lacks a voter, the pod may have become one. A dead voter stays until a standby can take its vote.
    const members = deployment.pods.flatMap(({ status }) => status?.members ?? []);
    if (members.some(({ name, role }) => name === bad.name && role === "voter")) await deployment.start(1);
  },
  async "kill after the grace period"(deployment) {
    const { random } = deployment.round;
    await deployment.start(1);
    if (!deployment.toleratesCrash) return;
    await deployment.stop([random.pick(deployment.serving)], random.below(random.pick([5, 50, 300])));
    await deployment.settle();
  },
  async crash(deployment) {
    if (!deployment.toleratesCrash) return;
    const { random } = deployment.round;
    deployment.kill(random.pick(deployment.serving));
    // A departure beside a dead voter must not leave that one in the way.
    if (random.chance(500_000)) {
      await deployment.round.sleep(1500);
      await deployment.stop([random.pick(deployment.serving)]);
    }
    await deployment.start(1);
    if (deployment.pods.length >= deployment.expect) await deployment.settle();
    else await deployment.start(1).then(() => deployment.settle());
  },
  async "deploy during a disturbance"(deployment) {
    const { round } = deployment;
    const [old, disturbed] = [round.random.pick(deployment.serving), round.random.pick(deployment.serving)];
    await deployment.start(1);
    const disturbance = round
      .sleep(round.random.below(100))
      .then(() => deployment.disturb(disturbed, round.random.below(2000)));
    await Promise.all([disturbance, deployment.stop([old])]);
  },
  async "change expect"(deployment) {
    deployment.expect = deployment.expect === 3 ? 1 : 3;
    const old = deployment.serving;
    await deployment.start(3);
    await deployment.stop(old);
    await deployment.settle();
  },
};

type NamedStep = readonly [string, (deployment: Deployment) => Promise<void>];

/** Starts the pods with the default times, and returns what follows the first step. */
async function prepareSteps(deployment: Deployment): Promise<readonly NamedStep[]> {
  const { random } = deployment.round;
  deployment.dnsLagMs = random.pick([0, 0, 300, 3000]);
  deployment.hasArchive = random.chance(250_000);
  await deployment.found(deployment.expect);
  return [
    random.pick(Object.entries(steps).filter(([name]) => !deployment.hasArchive || name === "recreate")),
  ];
}

/** The same for an incident. Most runs recover early, because waiting costs CPU time. */
async function prepareIncident(deployment: Deployment, first: string): Promise<readonly NamedStep[]> {
  const {
    work,
    round: { random },
  } = deployment;
  const graceMs = random.chance(200_000) ? 42_000 : 14_000;
  const second = random.chance(200_000) ? random.pick(Object.entries(incidents)) : null;
  const extraPods = random.pick([0, 0, 0, 1, 1, 4]);
  // Without the option, a member must see the processes end.
  const isDefault =
    graceMs === 42_000 && extraPods < 4 && ![first, second?.[0]].includes("partition with eviction");
  if (isDefault) infrastructureOf(deployment.round.testbed).closeConnectionsAtDeath();
  else deployment.recoverAfterMs = graceMs;
  deployment.dnsLagMs = random.pick([0, 300, graceMs / 4]);
  deployment.areDeletedSilent = !isDefault && random.chance(500_000);
  work.hasSchedule = true;
  work.ttlSeconds = random.pick([2, 2, 2, 10]);
  deployment.hasArchive = random.chance(200_000);
  deployment.round.note(
    `expect ${deployment.expect}, grace ${graceMs} ms${isDefault ? " by default" : ""}, DNS lag ${deployment.dnsLagMs} ms, TTL ${work.ttlSeconds} s`,
  );
  await deployment.found(deployment.expect + extraPods);
  await deployment.untilWorking();
  if (second === null) return [];
  const [name, incident] = second;
  const scaleUp = (): Promise<void> =>
    deployment.start(Math.max(0, deployment.expect - deployment.pods.length));
  return [[name, () => scaleUp().then(() => incident(deployment))]];
}

/** The same for a rollout, whose pods have disks. Some runs have a standby. */
async function prepareRollout(deployment: Deployment): Promise<readonly NamedStep[]> {
  const { random } = deployment.round;
  deployment.isTemporary = false;
  deployment.expect = Math.max(3, deployment.expect);
  deployment.dnsLagMs = random.pick([0, 0, 300, 3000]);
  await deployment.found(deployment.expect + random.pick([0, 0, 0, 1]));
  await deployment.settle();
  return [];
}

export const orchestratorOperator: Workload = {
  name: "orchestrator",
  percent: 0,
  needsInfrastructure: true,
  checksMsMax: 360_000,
  invariants: {
    XO1: "orderly steps that leave a ready replica running fail no write, and lose none; with an archive, none is lost when all stop; an incident loses none of which a copy survives",
    XO2: "a closing replica completes its handover",
    XO3: "the members and the voters follow the replicas",
    XO4: "one replica runs the singleton, and its fencing token rises, also after all have stopped",
    XD1: "once the platform has run enough healthy replicas for a minute, the application works",
    XD2: "no two clusters serve at once: a write gets a higher revision than all that were acknowledged before it",
    XD3: "no slot of an at-most-once schedule runs twice",
    XD4: "a DNS outage alone stops nothing",
    XD5: "a restart in place frees the holds of the process that has ended, and none of a process that runs",
    XD6: "close() ends within the grace period",
  },
  async run(round) {
    const { random } = round;
    await round.healed;
    const deployment = new Deployment(round, random.pick([1, 1, 3, 3, 3, 3, 3, 5]));
    deployment.bootstrap = "manual";
    const first = round.nextOf("step", Object.entries({ ...steps, ...rollouts, ...incidents }));
    const prepare =
      first[0] in steps ? prepareSteps : first[0] in rollouts ? prepareRollout : prepareIncident;
    const further = await prepare(deployment, first[0]);
    for (const [name, step] of [first, ...further]) {
      round.note(`step: ${name}`);
      await step(deployment);
      await deployment.verify();
      round.mark(deployment.hasArchive ? `${name}, with an archive` : name);
    }
    await deployment.untilHeld();
    if (random.chance(200_000)) await deployment.settle();
    for (const pod of deployment.pods) pod.isClosing = true;
  },
};
