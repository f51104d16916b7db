/** Two clusters of replicas form apart, and then find each other, in virtual time. `SEEDS=A-B` runs other seeds. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Pod } from "../src/operators/orchestrator/pod.ts";
import { featuresOf, stackPlan } from "../src/plan.ts";
import { type Recorder, Round, RoundState } from "../src/run/round.ts";
import { SimulatedTestbed } from "../src/simulated/simulated-testbed.ts";

const [firstSeed = 1, lastSeed = firstSeed] = (process.env["SEEDS"] ?? "1").split("-").map(Number);
const ignore = (): void => undefined;

/** Pods that each get their own response from the name server. */
class Platform {
  readonly pods: Pod[] = [];
  readonly violations: string[] = [];
  readonly testbed: SimulatedTestbed;
  readonly round: Round;
  /** The pods that the name stands for, given those that were deployed with the one that asks. */
  answer = (group: readonly Pod[]): readonly Pod[] => group;
  private next = { group: [] as Pod[], lagMs: (): number => 0 };

  constructor(seed: number) {
    const plan = { ...stackPlan(seed, { members: 1, workloads: [], hasFaults: false }), settings: {} };
    const recorder: Recorder = {
      violation: (_, text) => void this.violations.push(text),
      ...{ note: ignore, mark: ignore, call: ignore },
    };
    const testbed = new SimulatedTestbed(plan, recorder, null, null);
    const makeHost = testbed.makeHost.bind(testbed);
    testbed.makeHost = (...args) => {
      const { group, lagMs } = this.next;
      const host = makeHost(...args);
      const wallNow = (): number => Math.floor(testbed.wallTime().nowMs - lagMs());
      Object.assign(host.clock, { wallNow });
      return {
        ...host,
        wallNow,
        resolveName: async () => this.answer(group).map(({ address }) => address),
      };
    };
    const { streams } = testbed.world;
    const context = { testbed, recorder, features: featuresOf(plan), streams, memory: new Map() };
    this.testbed = testbed;
    this.round = new Round(context, new RoundState(), "orchestrator", 1, 0);
  }

  /** Starts a cluster, which stores its name. */
  async deploy(
    name: string,
    count: number,
    { isTemporary = true, lagMs = (): number => 0 } = {},
  ): Promise<[Pod, ...Pod[]]> {
    const group: Pod[] = [];
    this.next = { group, lagMs };
    for (let at = 0; at < count; at++)
      group.push(new Pod(this.round, `${name}-${at}`, 3, false, isTemporary));
    this.pods.push(...group);
    await this.until(() => group.every(({ isReady }) => isReady) && areHealthy(group));
    await (await group[0]?.client.map("data"))?.set("origin", name);
    return group as [Pod, ...Pod[]];
  }

  async until(holds: () => boolean, limitMs = 90_000): Promise<void> {
    const { round, pods } = this;
    for (const endMs = round.nowMs + limitMs; !holds(); await round.sleep(10))
      if (round.nowMs > endMs)
        assert.fail(
          [
            holds.toString(),
            ...pods.map(
              ({ name, status }) => `${name}: ${status?.role} of ${status?.leader}, ${status?.message}`,
            ),
          ].join("\n"),
        );
  }

  async always(holds: () => boolean, forMs: number): Promise<void> {
    const { round } = this;
    for (const endMs = round.nowMs + forMs; round.nowMs < endMs; await round.sleep(100))
      await this.until(holds, -1);
  }
}

function scenario(title: string, run: (platform: Platform) => Promise<void>): void {
  for (let seed = firstSeed; seed <= lastSeed; seed++)
    test(`${title} (seed ${seed})`, { timeout: 120_000 }, async () => {
      const platform = new Platform(seed);
      const { world, tcp } = platform.testbed;
      let isOver = false;
      const done = run(platform);
      done.catch(ignore).finally(() => (isOver = true));
      await world.time.run(600_000_000, () => isOver);
      world.time.end();
      tcp.end();
      assert.deepEqual(platform.violations, []);
      assert.ok(isOver);
      await done;
    });
}

const areHealthy = (pods: readonly Pod[]): boolean => pods.every(({ status }) => status?.state === "healthy");
const areWarned = (pods: readonly Pod[]): boolean =>
  pods.every(({ status }) => status?.state === "degraded" && status.reason === "second-cluster");
const areMerged = (pods: readonly Pod[]): boolean =>
  areHealthy(pods) && new Set(pods.map(({ status }) => status?.leader)).size === 1;

async function assertOrigin(pods: readonly Pod[], name: string): Promise<void> {
  for (const { client } of pods)
    assert.equal((await client.getAll(`${client.coordination.prefix}map/`))[0]?.json(), name);
}

for (const isTemporary of [true, false])
  scenario(
    `the younger cluster yields to one ${isTemporary ? "without" : "with"} disks, whose tokens rise`,
    async (platform) => {
      const { pods, round } = platform;
      const old = await platform.deploy("old", 3, { isTemporary });
      const young = await platform.deploy("young", 7);
      assert.ok(young.some(({ status }) => status?.role === "client"));
      const runs: { pod: Pod; token: number; startMs: number; endMs: number }[] = [];
      for (const pod of pods)
        pod.client.singleton("only", async ({ fencingToken: token, signal }) => {
          const run = { pod, token, startMs: round.nowMs, endMs: Number.POSITIVE_INFINITY };
          runs.push(run);
          await new Promise((resolve) => signal.addEventListener("abort", resolve));
          await round.sleep(500);
          run.endMs = round.nowMs;
        });
      const slots: number[] = [];
      for (const { client } of young)
        client.schedule("tick", "* * * * * *", ({ slot }) => void slots.push(slot.getTime()));
      const maps = await Promise.all(pods.map(({ client }) => client.map("data")));
      const locks = await Promise.all(
        young.map(({ client, name }) => client.lock(name, { ttlSeconds: 600 })),
      );
      const lease = await old[0].client.lease({ ttlSeconds: 5 });
      const watched = old[0].client.watch({ key: "later" })[Symbol.asyncIterator]().next();
      await platform.until(() => runs.length === 2 && slots.length > 0);
      const { revision } = await young[0].client.put("dropped", "");

      platform.answer = () => pods;
      const hasYielded = ({ status }: Pod): boolean =>
        /drops all .* revisions \d+ to \d+/.test(status?.message ?? "");
      await platform.until(() => young.some(hasYielded));
      await platform.until(() => locks.every(({ signal }) => signal.aborted), 2000);
      await platform.until(() => areMerged(pods), 20_000);
      await platform.until(() => maps.every((map) => map.get("origin") === "old"), 5000);
      slots.length = 0;
      await platform.until(() => slots.length >= 3, 10_000);
      assert.equal(new Set(slots).size, slots.length);
      assert.equal(await young[0].client.get("dropped"), null);
      await young[0].client.put("later", "");
      assert.equal((await watched).value?.kind, "events");
      assert.ok(lease.isHeld());

      const [first = assert.fail(), last = assert.fail()] = [
        runs.find(({ pod }) => old.includes(pod)),
        runs[2],
      ];
      assert.deepEqual(
        runs.map(({ endMs }) => Number.isFinite(endMs)),
        [true, true, false],
      );
      assert.ok(last.token > revision && last.startMs >= first.endMs);
    },
  );

scenario("with disks on the younger side, nobody is healthy until one cluster stops", async (platform) => {
  const old = await platform.deploy("old", 6);
  const young = await platform.deploy("young", 3, { isTemporary: false });
  platform.answer = () => platform.pods;
  await platform.until(() => areWarned(platform.pods));
  await platform.always(() => areWarned(platform.pods), 35_000);
  await assertOrigin(young, "young");
  for (const { application } of young) application.kill();
  await platform.until(() => areHealthy(old), 10_000);
  await assertOrigin(old, "old");
});

scenario(
  "founders with a slow clock do not displace the original, even after it is corrected",
  async (platform) => {
    const old = await platform.deploy("old", 3);
    await platform.round.sleep(10_000);
    let lagMs = 3_600_000;
    await platform.deploy("young", 3, { lagMs: () => lagMs });
    platform.answer = () => platform.pods;
    await platform.until(() => areWarned(platform.pods));
    lagMs = 0;
    await platform.always(() => areWarned(platform.pods), 15_000);
    await assertOrigin(old, "old");
  },
);

scenario("two deployments with one secret that exchange an address keep their data", async (platform) => {
  const old = await platform.deploy("old", 3);
  const young = await platform.deploy("young", 3);
  platform.answer = (group) => [...group.slice(1), group === old ? young[0] : old[0]];
  await platform.always(() => areHealthy(platform.pods), 45_000);
  await assertOrigin(old, "old");
  await assertOrigin(young, "young");
});

scenario("the clusters merge although each response has 8 random records of 20", async (platform) => {
  const { pods, round } = platform;
  await platform.deploy("old", 10);
  await platform.deploy("young", 10);
  platform.answer = () => {
    const rest = [...pods];
    return Array.from({ length: 8 }, () => rest.splice(round.random.below(rest.length), 1)).flat();
  };
  await platform.until(() => areMerged(pods));
  await assertOrigin(pods, "old");
});

scenario("the clusters merge if only the younger one's list of addresses has grown", async (platform) => {
  const old = await platform.deploy("old", 3);
  await platform.deploy("young", 4);
  platform.answer = (group) => (group === old ? old : platform.pods);
  await platform.until(() => areMerged(platform.pods), 50_000);
  await assertOrigin(platform.pods, "old");
});
