/** An acknowledged operation is kept, and of two operations the later one wins. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { bare, RegistryCluster, reporting } from "@quorate/testkit/fixtures/registry-cluster";
import { randomStream } from "@quorate/testkit/random";
import { keyOf, type RegisterOptions, type Registration } from "../src/index.ts";

async function settled(count = 3, seed = 1): Promise<RegistryCluster> {
  const cluster = new RegistryCluster(count, {}, seed);
  await cluster.clock.advance(500);
  return cluster;
}

/** Registers and waits as a server does before it responds. Returns the fence. */
async function register(
  cluster: RegistryCluster,
  at: number,
  registration: Registration,
  options?: RegisterOptions,
) {
  const registered = cluster.node(at).register(registration, options);
  assert.ok(registered.ok);
  await cluster.clock.run(cluster.node(at).commit("default", registration.id));
  return registered.instance.fence;
}

async function deregister(cluster: RegistryCluster, at: number, id: string, fence: number | null = null) {
  assert.ok(cluster.node(at).deregister("default", id, "client", "a client", fence));
  await cluster.clock.run(cluster.node(at).commit("default", id));
}

async function heal(cluster: RegistryCluster): Promise<void> {
  cluster.heal();
  await cluster.clock.advance(3000);
}

/** The instance `a`, which all members must hold alike. */
function agreed(cluster: RegistryCluster) {
  const [first, ...others] = cluster.members.map(({ node }) => node.instance("default", "a"));
  for (const other of others) assert.deepEqual(other, first);
  return first ?? null;
}

describe("an acknowledgement", () => {
  test("comes when every peer has the change, with one message to each for many changes", async () => {
    const cluster = await settled();
    cluster.asked.clear();
    const ids = Array.from({ length: 50 }, (_, at) => `web-${at}`);
    for (const id of ids) cluster.node(1).register(bare(id));
    await cluster.clock.run(Promise.all(ids.map((id) => cluster.node(1).commit("default", id))));
    for (const at of [2, 3]) assert.equal(cluster.node(at).counts.instances, 50);
    await cluster.clock.advance(200);
    assert.equal(cluster.asked.get("push"), 2);
  });

  test("waits only briefly for a peer that has just become unresponsive", async () => {
    const cluster = await settled();
    cluster.isolate(1);
    const tookMs = async (id: string): Promise<number> => {
      const startMs = cluster.clock.now();
      await register(cluster, 1, bare(id));
      return cluster.clock.now() - startMs;
    };
    assert.equal(await tookMs("a"), 500);
    await cluster.clock.advance(600);
    assert.equal(await tookMs("b"), 0);
    await heal(cluster);
    await register(cluster, 1, bare("c"));
    assert.equal(cluster.seen(3), "a b c");
  });

  test("of maintenance mode waits for every peer, whichever member checks the instance", async () => {
    const cluster = await settled();
    await register(cluster, 1, bare("a"));
    assert.ok(await cluster.clock.run(cluster.node(2).setMaintenance("default", "a", "upgrade")));
    assert.equal(agreed(cluster)?.maintenance, "upgrade");
  });

  test("of a heartbeat waits for peers only if the heartbeat changes the status", async () => {
    const cluster = await settled();
    await register(cluster, 1, reporting("a"));
    const beat = { key: keyOf(bare("a")), fence: null, check: null, output: null };
    for (const [at, status] of [
      [1, "critical"],
      [2, "passing"],
    ] as const) {
      await cluster.clock.run(cluster.node(at).report([{ ...beat, status }]));
      assert.equal(agreed(cluster)?.checks[0]?.status, status);
    }
    cluster.member(1).syncMs = 300;
    const startMs = cluster.clock.now();
    await cluster.clock.run(cluster.node(1).report([{ ...beat, status: "passing" }]));
    assert.equal(cluster.clock.now(), startMs);
  });

  test("waits for the disk, and fails if that takes too long", async () => {
    const cluster = await settled(1);
    cluster.member(1).syncMs = 300;
    const startMs = cluster.clock.now();
    await register(cluster, 1, bare("a"));
    assert.equal(cluster.clock.now() - startMs, 300);
    cluster.member(1).syncMs = 60_000;
    await assert.rejects(register(cluster, 1, bare("b")), /not synced within 5 s/);
  });
});

describe("across a partition", () => {
  async function apart(registration = bare("a")) {
    const cluster = await settled();
    const fence = await register(cluster, 2, registration);
    cluster.isolate(1);
    await cluster.clock.advance(100);
    return { cluster, fence };
  }

  for (const tags of [[], ["v2"]]) {
    test(`a registration after a deregistration stays (tags: ${tags.length})`, async () => {
      const { cluster } = await apart();
      await deregister(cluster, 1, "a");
      await register(cluster, 2, { ...bare("a"), tags });
      let isEverGone = false;
      cluster.node(3).directory.subscribe((_, present) => {
        isEverGone ||= present === null;
      });
      await heal(cluster);
      assert.deepEqual([agreed(cluster)?.tags, isEverGone], [tags, false]);
    });
  }

  test("a deregistration after a new incarnation removes it, unless it names the old one", async () => {
    for (const isFenced of [false, true]) {
      const { cluster, fence } = await apart();
      const next = await register(cluster, 2, bare("a"), { isNewLife: true });
      await deregister(cluster, 1, "a", isFenced ? fence : null);
      await heal(cluster);
      assert.equal(agreed(cluster)?.fence, isFenced ? next : undefined);
    }
  });

  test("heartbeats and updates do not revive a deregistered instance", async () => {
    const { cluster, fence } = await apart(reporting("a"));
    await deregister(cluster, 1, "a");
    await register(cluster, 2, { ...reporting("a"), tags: ["v2"] }, { isUpdate: true, formerFence: fence });
    const beat = { key: keyOf(bare("a")), fence: null, check: null, output: null };
    for (const status of ["critical", "passing"] as const)
      await cluster.clock.run(cluster.node(2).report([{ ...beat, status }]));
    await heal(cluster);
    assert.equal(agreed(cluster), null);
    const late = cluster.node(3).register(reporting("a"), { isUpdate: true, formerFence: fence });
    assert.equal(!late.ok && late.code, "gone");
  });

  test("a reported failure outlasts a takeover and a registration on the other side", async () => {
    const checks = reporting("a", 600_000).checks.map((check) => ({ ...check, removeAfterMs: null }));
    const { cluster } = await apart({ ...bare("a"), checks });
    await cluster.clock.advance(6000);
    const beat = {
      key: keyOf(bare("a")),
      fence: null,
      check: null,
      status: "critical",
      output: "no disk",
    } as const;
    await cluster.clock.run(cluster.node(2).report([beat]));
    await register(cluster, 1, { ...bare("a"), checks, port: 81 });
    await heal(cluster);
    assert.deepEqual([agreed(cluster)?.checks[0]?.status, agreed(cluster)?.port], ["critical", 81]);
  });

  test("maintenance and a registration are both kept, in either order", async () => {
    for (const isMaintenanceFirst of [true, false]) {
      const { cluster } = await apart();
      const steps = [
        () => cluster.clock.run(cluster.node(1).setMaintenance("default", "a", "upgrade")),
        () => register(cluster, 2, { ...bare("a"), port: 81 }),
      ];
      for (const step of isMaintenanceFirst ? steps : steps.toReversed()) await step();
      await heal(cluster);
      assert.deepEqual([agreed(cluster)?.maintenance, agreed(cluster)?.port], ["upgrade", 81]);
    }
  });

  test("maintenance after a new incarnation holds for that incarnation", async () => {
    const { cluster } = await apart();
    await deregister(cluster, 2, "a");
    const fence = await register(cluster, 2, { ...bare("a"), port: 81 });
    await cluster.clock.advance(10);
    await cluster.clock.run(cluster.node(1).setMaintenance("default", "a", "upgrade"));
    await heal(cluster);
    const instance = agreed(cluster);
    assert.deepEqual([instance?.maintenance, instance?.port, instance?.fence], ["upgrade", 81, fence]);
  });

  test("a later drain applies to a new incarnation, unless it has the old one's fencing token", async () => {
    for (const isFenced of [false, true]) {
      const { cluster } = await apart();
      const former = isFenced ? (cluster.node(1).instance("default", "a")?.fence ?? 0) : null;
      await deregister(cluster, 2, "a");
      const fence = await register(cluster, 2, { ...bare("a"), port: 81 });
      await cluster.clock.advance(10);
      assert.ok((await cluster.clock.run(cluster.node(1).drain("default", "a", 0, former))).isKnown);
      await heal(cluster);
      const instance = agreed(cluster);
      assert.deepEqual([instance?.isDraining, instance?.port, instance?.fence], [!isFenced, 81, fence]);
    }
  });

  test("the last acknowledged operation wins in random histories", async () => {
    for (let seed = 1; seed <= 60; seed++) {
      const random = randomStream(seed, "history");
      const cluster = await settled(3, seed);
      let port: number | undefined;
      for (let step = 1; step <= 12; step++) {
        const at = 1 + random.below(3);
        const choice = random.below(8);
        if (choice === 0) cluster.heal();
        else if (choice <= 2) cluster.isolate(at);
        else if (choice === 3) {
          cluster.member(at).kill();
          cluster.member(at).restart();
        } else if (choice <= 5) {
          port = 80 + random.below(3);
          await register(cluster, at, { ...bare("a"), port }, { isNewLife: random.below(4) === 0 });
        } else if (cluster.node(at).instance("default", "a") !== null) {
          await deregister(cluster, at, "a");
          port = undefined;
        }
        await cluster.clock.advance(1 + random.below(3) * random.below(3000));
      }
      await heal(cluster);
      assert.equal(agreed(cluster)?.port, port, `seed ${seed}`);
    }
  });
});

describe("with a clock that is ten minutes ahead", () => {
  test("a member's operations are overridden by causally later ones from other members", async () => {
    const cluster = await settled();
    cluster.member(3).clockAheadMs = 600_000;
    await register(cluster, 3, bare("a"));
    await deregister(cluster, 3, "a");
    await register(cluster, 1, bare("a"));
    await register(cluster, 3, { ...bare("a"), port: 81 });
    cluster.isolate(3);
    await deregister(cluster, 2, "a");
    await cluster.clock.advance(6000);
    await heal(cluster);
    assert.equal(agreed(cluster), null);
  });
});

describe("an operation that names an incarnation", () => {
  test("does not drain a successor, and an update keeps a drain", async () => {
    const cluster = await settled();
    const old = await register(cluster, 1, bare("a"));
    const fence = await register(cluster, 1, bare("a"), { isNewLife: true });
    const drain = (of: number) => cluster.clock.run(cluster.node(2).drain("default", "a", 1000, of));
    assert.deepEqual([(await drain(old)).isKnown, agreed(cluster)?.isDraining], [false, false]);
    assert.ok((await drain(fence)).isKnown);
    await register(cluster, 3, { ...bare("a"), port: 81 }, { isUpdate: true, formerFence: fence });
    assert.deepEqual([agreed(cluster)?.isDraining, agreed(cluster)?.port], [true, 81]);
  });
});
