/** The archive and automatic recovery in virtual time, without other faults. `SEEDS=A-B` runs the scenarios with other seeds. */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setAutopilot } from "@quorate/operations/operator-requests";
import { seededTest, VirtualScenario, withoutFeatures } from "@quorate/testkit/fixtures/virtual-scenario";
import { infrastructureOf } from "@quorate/testkit/testbed";
import { ArchiveCopy } from "../src/operators/archive/archive-copy.ts";
import { setArchiveFlags, weekMs } from "../src/operators/archive/archive-flags.ts";
import { archiveRecoveryOperator } from "../src/operators/archive/archive-recovery.ts";
import { leaveCopyAlone, leaveIsolatedAlone } from "../src/operators/archive/excluded-members.ts";
import { type DisasterName, RecoveringCluster } from "../src/operators/archive/recovering-cluster.ts";
import { Deployment } from "../src/operators/orchestrator/deployment.ts";
import { steps } from "../src/operators/orchestrator/orchestrator.ts";
import { settle } from "../src/operators/self-forming/settling.ts";
import { stackPlan } from "../src/plan.ts";
import { ClusterRun } from "../src/run/cluster-run.ts";
import type { Round, Workload } from "../src/run/round.ts";
import type { SimulatedTestbed } from "../src/simulated/simulated-testbed.ts";
import { StackSimulation } from "../src/simulated/stack-simulation.ts";
import { ConsulClient } from "../src/workloads/consul/consul-client.ts";
import { Namespace } from "../src/workloads/registry/namespace.ts";

const options = { timeout: 60_000 };
const ignore = (): void => undefined;

type Setup = Pick<Workload, "prepare" | "bootstrap"> & { readonly members: number };
/** `log` has the servers' lines. */
type Scenario = (round: Round, log: readonly string[]) => Promise<void>;

function scenario(title: string, { members, ...setup }: Setup, run: Scenario): void {
  seededTest(
    title,
    async (seed) => {
      const virtual = new VirtualScenario(seed, { members, plan: withoutFeatures });
      const { testbed, context, lines: log } = virtual;
      const work = (round: Round): Promise<void> =>
        round.operate(() => round.think(1).then(() => run(round, log)));
      const cluster = new ClusterRun(context, [
        { ...setup, name: "test", percent: 0, invariants: {}, run: work },
      ]);
      const done = cluster
        .start(testbed.machines.slice(0, members))
        .then(() => cluster.round(0, { begin: ignore, end: ignore }));
      await virtual.run(done);
    },
    options,
  );
}

describe("an archive without automatic recovery", () => {
  const setup: Setup = { members: 3, prepare: (context) => setArchiveFlags(context, [weekMs]) };

  scenario("delays no write while the bucket is down, and then has every revision", setup, async (round) => {
    const application = round.startApplication("user");
    const client = round.client(application, "app", {
      endpoints: [round.enabledMachines[0]?.clientUrl ?? ""],
    });
    await client.maintenance.waitForArchive();
    const unblock = infrastructureOf(round.testbed).blockBuckets();
    const revisions: number[] = [];
    for (let count = 0; count < 20; count++, await round.sleep(250))
      revisions.push((await client.put(`k/${count}`, "", { once: true, timeoutMs: 300 })).revision);
    await assert.rejects(client.maintenance.waitForArchive(revisions[0], { timeoutMs: 1000 }), {
      code: "timeout",
    });
    unblock();
    await round.insist(() => client.maintenance.waitForArchive());
    const copy = new ArchiveCopy(round, application);
    for (const [at, revision] of revisions.entries())
      assert.equal(
        (await copy.export(revision)).keys.filter(({ key }) => key.startsWith("k/")).length,
        at + 1,
      );
  });

  const withSnapshots: Setup = {
    members: 1,
    prepare(context) {
      // A log that may keep only a few kilobytes drops unsaved entries, and that gap is specified.
      for (const { thresholds } of (context.testbed as SimulatedTestbed).machines)
        Object.assign(thresholds.member.limits ?? {}, { laggardBytesMax: 2 ** 30 });
      return setArchiveFlags(context, [1000]);
    },
  };
  scenario(
    "has no gap after uploads of the same snapshot have failed halfway",
    withSnapshots,
    async (round) => {
      const application = round.startApplication("user");
      const client = round.client(application);
      await client.maintenance.waitForArchive();
      const heal = (round.testbed as SimulatedTestbed).buckets.begin("loss", null);
      for (let count = 0; count < 300; count++, await round.sleep(200)) {
        await client.put("key", "");
        const status = await new ArchiveCopy(round, application).status();
        assert.deepEqual([status?.spans.length, status?.damage], [1, []]);
      }
      heal();
    },
  );
});

describe("automatic recovery", () => {
  const restored = /restored revision/;
  const continued = /data were ahead/;
  const renamed = /were renamed/;
  /** The log lines that each disaster must cause, and one that it must not. */
  const cases: readonly [DisasterName, members: number, readonly RegExp[], RegExp][] = [
    ["all disks are lost", 3, [restored], continued],
    ["the bucket is down, and then all disks are lost", 3, [restored], continued],
    ["the majority's disks are lost", 3, [continued], restored],
    ["the majority's disks are lost, and the rest restart", 3, [continued], restored],
    ["the majority is down, and returns", 3, [continued, renamed], restored],
    ["the majority is partitioned from the bucket and the rest", 3, [continued, renamed], restored],
    ["the cluster is paused", 3, [restored, renamed], continued],
    ["all stop in order, and lose their disks", 3, [restored], continued],
    ["all stop in order, and lose their disks", 1, [restored], /are lost/],
    ["the bucket is down", 3, [/does not serve without a lease/], /restor|ahead|renamed/],
  ];
  for (const [name, members, expected, unexpected] of cases)
    scenario(
      `${name}, with ${members} members`,
      { ...archiveRecoveryOperator, members },
      async (round, log) => {
        const cluster = new RecoveringCluster(round);
        await cluster.survive(name);
        await cluster.record.stop();
        for (const line of expected) assert.match(log.join("\n"), line);
        assert.doesNotMatch(log.join("\n"), unexpected);
      },
    );

  for (const [who, leaveAlone] of [
    ["an isolated member", leaveIsolatedAlone],
    ["a copy", leaveCopyAlone],
  ] as const)
    scenario(
      `${who} does not take the archive over`,
      { ...archiveRecoveryOperator, members: 3 },
      async (round) => {
        const cluster = new RecoveringCluster(round);
        await leaveAlone(cluster);
        await cluster.record.stop();
        assert.equal(cluster.record.incarnations, 1);
      },
    );

  scenario(
    "compares with a settled number of voters, also if the autopilot is changing them",
    { ...archiveRecoveryOperator, members: 3 },
    async (round) => {
      const { session, record } = new RecoveringCluster(round);
      await settle(session);
      const settling: ReturnType<typeof settle>[] = [];
      const changing = setAutopilot(session.access(), { voters: 1 });
      for (; settling.length < 1500; await round.sleep(1)) settling.push(settle(session));
      await changing;
      const counts = (await Promise.all(settling)).map((all) => all.filter((one) => !one.isLearner).length);
      await record.stop();
      assert.deepEqual(
        [...new Set(counts)].filter((count) => count !== 3),
        [1],
      );
    },
  );

  const withLeaseReads: Setup = {
    ...archiveRecoveryOperator,
    members: 3,
    async prepare(context) {
      await archiveRecoveryOperator.prepare?.(context);
      for (const { flags } of context.testbed.machines) flags.set("lease-reads", "true");
    },
  };
  scenario("a standby with lease reads takes over from its lost voters", withLeaseReads, async (round) => {
    const cluster = new RecoveringCluster(round);
    const [voters, standby] = [round.enabledMachines, round.testbed.machines.slice(3, 4)];
    cluster.start(standby);
    await cluster.record.untilServing(standby);
    await cluster.crash(voters);
    await round.sleep(cluster.limitMs);
    await cluster.record.untilServing(standby);
    await cluster.record.stop();
    assert.equal(cluster.record.incarnations, 2);
  });

  // With a short limit, the time that a start takes would hide a claim that is too early.
  const withLongLimit: Setup = {
    ...archiveRecoveryOperator,
    members: 3,
    async prepare(context) {
      await archiveRecoveryOperator.prepare?.(context);
      for (const { flags } of context.testbed.machines) flags.set("archive-outage-limit", "6000ms");
    },
  };
  scenario(
    "a successor serves one outage limit after a partitioned majority",
    withLongLimit,
    async (round) => {
      const cluster = new RecoveringCluster(round);
      await cluster.survive("the majority is partitioned from the bucket and the rest");
      await cluster.record.stop();
      assert.equal(cluster.record.incarnations, 2);
    },
  );

  for (const name of ["all disks are lost", "the majority's disks are lost"] as const)
    scenario(
      `${name}, and the successor crashes`,
      { ...archiveRecoveryOperator, members: 3 },
      async (round, log) => {
        const cluster = new RecoveringCluster(round);
        await cluster.survive(name, { crashesInRecovery: true });
        await cluster.record.stop();
        assert.equal(
          log.filter((line) => /: (?:killed|crashed)/.test(line)).length,
          name === "all disks are lost" ? 4 : 3,
        );
      },
    );

  scenario("temporary replicas scale to zero and back, and lose nothing", { members: 1 }, async (round) => {
    const deployment = new Deployment(round, 3);
    deployment.hasArchive = true;
    await deployment.start(3);
    await deployment.untilHeld();
    await round.sleep(1000);
    await deployment.stopAll();
    const stoppedAtMs = round.nowMs;
    await deployment.start(3);
    assert.ok(round.nowMs - stoppedAtMs < 15_000, "the replicas have waited for the end of the lease");
    await deployment.verify();
    await deployment.untilHeld();
    await deployment.stopAll();
  });

  scenario("replicas that lead before the head lists them serve at once", { members: 1 }, async (round) => {
    const deployment = new Deployment(round, 3);
    deployment.hasArchive = true;
    await deployment.start(3);
    for (let count = 0; count < 4; count++) {
      await steps["scale up and down to clients"]?.(deployment);
      await deployment.settle();
    }
    assert.ok(deployment.longestWriteMs < 3000, `a write took ${deployment.longestWriteMs} ms`);
    await deployment.stopAll();
  });
});

describe("holds of other APIs with automatic recovery", () => {
  const setup: Setup = {
    ...archiveRecoveryOperator,
    members: 3,
    async prepare(context) {
      await archiveRecoveryOperator.prepare?.(context);
      for (const { flags } of context.testbed.machines)
        flags.set("archive-lag", "5000ms").set("archive-outage-limit", "30000ms");
    },
  };

  /** Whether a call waits for the bucket, which is down for a second. */
  async function waitsForBucket(round: Round, call: () => Promise<unknown>): Promise<boolean> {
    const unblock = infrastructureOf(round.testbed).blockBuckets();
    const calling = call();
    const hasWaited = await Promise.race([calling.then(() => false), round.sleep(1000).then(() => true)]);
    unblock();
    await calling;
    return hasWaited;
  }

  for (const [ttl, waits] of [
    ["15s", false],
    ["60s", true],
    ["", true],
  ] as const)
    scenario(
      `a Consul lock with the TTL "${ttl}" ${waits ? "waits" : "does not wait"}`,
      setup,
      async (round) => {
        const consul = new ConsulClient(round, round.startApplication("user"));
        const { text } = await consul.send("PUT /v1/session/create", { body: { TTL: ttl } });
        const { ID: id } = JSON.parse(text) as { ID: string };
        for (const [line, body] of [
          [`PUT /v1/kv/lock?acquire=${id}`, ""],
          ["PUT /v1/kv/semaphore/.lock?cas=0", JSON.stringify({ Limit: 2, Holders: { [id]: true } })],
        ] as const) {
          const take = async () =>
            assert.equal((await consul.send(line, { body, timeoutMs: 7000 })).text.trim(), "true");
          assert.equal(await waitsForBucket(round, take), waits, line);
        }
      },
    );

  for (const [ttlMs, waits] of [
    [10_000, false],
    [60_000, true],
    [0, true],
  ] as const)
    scenario(
      `a role with a TTL of ${ttlMs} ms ${waits ? "waits" : "does not wait"}`,
      setup,
      async (round) => {
        const namespace = new Namespace(round, "cp");
        await namespace.settle();
        const checks = ttlMs === 0 ? [] : [{ id: "beat", kind: "ttl", ttlMs }];
        const instance = { service: "db", id: "one", address: "10.0.0.1", port: 1, checks };
        assert.equal(
          await waitsForBucket(round, () => namespace.root.register(instance, { role: "primary" })),
          waits,
        );
      },
    );
});

describe("the campaign", () => {
  for (const workloads of [["archive", "leases"], ["archive-restore"], ["archive-recovery"]])
    it(`passes a run of ${workloads.join(" and ")} with faults, which repeats exactly`, options, async () => {
      const plan = { ...stackPlan(3, { members: 3, workloads }), safetyMs: 3000 };
      const { verdict, hash } = await new StackSimulation(plan).run();
      assert.deepEqual(verdict, { kind: "pass" });
      assert.equal((await new StackSimulation(plan).run()).hash, hash);
    });
});
