/** Two clusters of replicas form apart, and then find each other, in virtual time. `SEEDS=A-B` runs other seeds. */

import assert from "node:assert/strict";
import type { Hold } from "@quorate/client";
import { seededTest, VirtualScenario } from "@quorate/testkit/fixtures/virtual-scenario";
import { Pod } from "../src/operators/orchestrator/pod.ts";
import { Round, RoundState } from "../src/run/round.ts";
import type { SimulatedTestbed } from "../src/simulated/simulated-testbed.ts";

const skipLong = process.env["QUORATE_LONG_TESTS"] === undefined && "expensive: npm run test:drills";

/** Pods that each get their own response from the name server. */
class Platform {
  readonly pods: Pod[] = [];
  readonly virtual: VirtualScenario;
  readonly testbed: SimulatedTestbed;
  readonly round: Round;
  /** The pods that the name stands for, given those that were deployed with the one that asks. */
  answer = (group: readonly Pod[]): readonly Pod[] => group;
  private next = { group: [] as Pod[], lagMs: (): number => 0 };

  constructor(seed: number) {
    this.virtual = new VirtualScenario(seed, { pollMs: 10 });
    const { testbed, context } = this.virtual;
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
    this.testbed = testbed;
    this.round = new Round(context, new RoundState(), "orchestrator", 1, 0);
  }

  /** Starts a cluster, or further pods of `group`, and stores the name. */
  async deploy(
    name: string,
    count: number,
    { isTemporary = true, lagMs = (): number => 0, hasArchive = false, group = [] as Pod[] } = {},
  ): Promise<[Pod, ...Pod[]]> {
    this.next = { group, lagMs };
    for (let at = 0; at < count; at++)
      group.push(new Pod(this.round, `${name}-${group.length}`, 3, hasArchive, isTemporary));
    this.pods.push(...group.slice(-count));
    await this.until(() => group.every(({ isReady }) => isReady) && areHealthy(group), 180_000);
    await (await group[0]?.client.map("data"))?.set("origin", name);
    return group as [Pod, ...Pod[]];
  }

  until(holds: () => boolean, limitMs = 90_000): Promise<void> {
    const describe = ({ name, status }: Pod): string =>
      `${name}: ${status?.role} of ${status?.leader}, ${status?.message}`;
    return this.virtual.until(holds, limitMs, () => this.pods.map(describe).join("\n"));
  }

  async always(holds: () => boolean, forMs: number): Promise<void> {
    const { round } = this;
    for (const endMs = round.nowMs + forMs; round.nowMs < endMs; await round.sleep(100))
      await this.until(holds, -1);
  }
}

function scenario(
  title: string,
  run: (platform: Platform) => Promise<void>,
  skip: string | false = false,
): void {
  const onPlatform = (seed: number): Promise<void> => {
    const platform = new Platform(seed);
    return platform.virtual.run(run(platform));
  };
  seededTest(title, onPlatform, { skip });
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
    !isTemporary && skipLong,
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
  "the cluster that an operator keeps continues above the tokens of the stopped one",
  async (platform) => {
    const old = await platform.deploy("old", 3);
    const young = await platform.deploy("young", 3, { isTemporary: false });
    platform.answer = () => platform.pods;
    await platform.until(() => areWarned(platform.pods));
    const { fencingToken } = await old[0].client.lock("lock");
    for (const { application } of old) application.kill();
    await platform.until(() => areHealthy(young), 10_000);
    assert.ok((await young[0].client.lock("lock")).fencingToken > fencingToken);
  },
);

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

scenario(
  "the clusters merge although each response has 8 random records of 20",
  async (platform) => {
    const { pods, round } = platform;
    await platform.deploy("old", 10);
    await platform.deploy("young", 10);
    platform.answer = () => {
      const rest = [...pods];
      return Array.from({ length: 8 }, () => rest.splice(round.random.below(rest.length), 1)).flat();
    };
    await platform.until(() => areMerged(pods));
    await assertOrigin(pods, "old");
  },
  skipLong,
);

scenario("the clusters merge if only the younger one's list of addresses has grown", async (platform) => {
  const old = await platform.deploy("old", 3);
  await platform.deploy("young", 4);
  platform.answer = (group) => (group === old ? old : platform.pods);
  await platform.until(() => areMerged(platform.pods), 50_000);
  await assertOrigin(platform.pods, "old");
});

scenario("holders of low tokens are told, and their successors get high ones", async (platform) => {
  const { pods, round } = platform;
  const [{ client }, { client: other } = assert.fail()] = await platform.deploy("old", 3);
  const [young] = await platform.deploy("young", 3);
  const [brief, lasting] = [{ ttlSeconds: 3 }, { ttlSeconds: 600 }];
  const one = { limit: 1, ...brief };
  const finished = Promise.withResolvers<void>();
  const early = await client.lock("early");
  const released = await client.lock("released", lasting);
  const holds: Hold[] = [
    released,
    await client.campaign("again", "", lasting),
    await client.campaign("abandoned", "", brief),
    await client.semaphore("abandoned", one).acquire(),
  ];
  const granted: Hold[] = [];
  const note = (hold: Hold): void => void granted.push(hold);
  const work = (hold: Hold): Promise<void> => {
    holds.push(hold);
    return finished.promise;
  };
  const works = Promise.all([
    assert.rejects(client.withLock("working", work, brief), { code: "lease-lost" }),
    assert.rejects(client.semaphore("working", one).run(work), { code: "lost" }),
  ]);
  client.singleton("working", (hold) => (holds.length < 7 ? work(hold) : note(hold)), brief);
  await platform.until(() => holds.length === 7);
  other.singleton("working", note);
  for (const waiter of [
    other.lock("early"),
    other.lock("released", { lease: await other.lease(lasting) }),
    other.campaign("abandoned", ""),
    other.semaphore("abandoned", one).acquire(),
    client.lock("working"),
    other.semaphore("working", one).acquire(),
  ])
    waiter.then(note, (error: unknown) => platform.virtual.violations.push(String(error)));
  const { revision } = await young.client.put("dropped", "");
  const expectGrants = async (count: number, afterMs: number): Promise<void> => {
    await round.sleep(afterMs);
    assert.deepEqual(
      granted.map(({ fencingToken, signal }) => fencingToken > revision && !signal.aborted),
      Array(count).fill(true),
    );
  };

  platform.answer = () => pods;
  await platform.until(() => (pods[0]?.member?.life?.tokens?.latest() ?? 0) > revision);
  await early.release();
  await expectGrants(1, 1000);
  assert.ok(holds.every(({ signal }) => signal.aborted));
  await released.release();
  note(await client.campaign("again", "", { waitMs: 0 }));
  await expectGrants(3, 500);
  await expectGrants(5, 5000);
  finished.resolve();
  await works;
  await expectGrants(8, 1000);
});

scenario("the revisions that a recovery skips end no hold", async (platform) => {
  const group = await platform.deploy("old", 3, { hasArchive: true });
  const [{ client }] = group;
  const holds: Hold[] = [await client.lock("kept", { ttlSeconds: 600 })];
  client.singleton("kept", (hold) => void holds.push(hold), { ttlSeconds: 600 });
  await platform.round.sleep(6000);
  for (const { application } of group.splice(1)) application.kill();
  // The recovery removes a replica that has just asked to join, so that one must start again.
  await platform.deploy("new", 2, { hasArchive: true, group });
  assert.ok((await client.put("later", "")).revision > (holds[0]?.fencingToken ?? 0) + 1_000_000);
  assert.deepEqual(
    holds.map(({ signal }) => signal.aborted),
    [false, false],
  );
});
