/** A drain and maintenance outlast the expiry of an instance whose process then registers again automatically. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { lookedAt, RegistryCluster, reporting } from "@quorate/testkit/fixtures/registry-cluster";
import { isOffered, type RegistryNode } from "../src/index.ts";

const web = reporting("a", 5000);
const orders: Readonly<Record<string, (node: RegistryNode) => Promise<unknown>>> = {
  "a drain": (node) => node.drain("default", "a", 0),
  maintenance: (node) => node.setMaintenance("default", "a", "wrong results"),
};

/** Three members, and a process that has registered at the first. */
async function started() {
  const cluster = new RegistryCluster(3);
  const register = (at: number, formerFence: number | null): number => {
    const options = { isNewLife: true, isAutomatic: formerFence !== null, formerFence };
    const registered = cluster.node(at).register(web, options);
    assert.ok(registered.ok);
    return registered.instance.fence;
  };
  const fence = register(1, null);
  await cluster.clock.advance(500);
  /** What the members agree on. */
  const state = async (): Promise<string> => {
    cluster.heal();
    await cluster.clock.advance(3000);
    const [first, ...others] = cluster.members.map(({ node }) => node.instance("default", "a"));
    for (const other of others) assert.deepEqual(other, first);
    return first ? (isOffered(first) ? "offered" : (first.maintenance ?? "draining")) : "gone";
  };
  return { cluster, fence, register, state };
}

for (const [name, order] of Object.entries(orders)) {
  const held = name === "maintenance" ? "wrong results" : "draining";

  describe(name, { timeout: 60_000 }, () => {
    for (const stallMs of [0, 20_000]) {
      test(`outlasts repeated stalls of ${stallMs} ms and restarts of members, but not a restart of the process`, async () => {
        const { cluster, fence, register, state } = await started();
        await cluster.clock.run(order(cluster.node(2)));
        let formerFence = fence;
        for (const at of [3, 2]) {
          await cluster.clock.advance(stallMs);
          assert.equal(cluster.seen(at), stallMs === 0 ? "a" : "");
          cluster.member(at).restart();
          formerFence = register(at, formerFence);
          assert.equal(await state(), held);
        }
        await cluster.clock.advance(stallMs);
        const restarted = register(1, null);
        assert.equal(await state(), "offered");
        await cluster.clock.advance(stallMs);
        register(2, restarted);
        assert.equal(await state(), "offered");
      });

      test(`holds if the process returns after ${stallMs} ms at a member that has not heard of it`, async () => {
        const { cluster, fence, register, state } = await started();
        cluster.isolate(3);
        await cluster.clock.run(order(cluster.node(1)));
        await cluster.clock.advance(stallMs + 10);
        register(3, fence);
        assert.equal(await state(), held);
      });
    }

    test("holds if the instance expired at a member that had not heard of it", async () => {
      for (const apartMs of [1000, 30_000]) {
        const { cluster, fence, register, state } = await started();
        await cluster.clock.advance(3000);
        cluster.isolate(1);
        await cluster.clock.run(order(cluster.node(2)));
        await cluster.clock.advance(apartMs);
        cluster.heal();
        await cluster.clock.advance(30_000);
        assert.equal(await state(), "gone");
        register(1, fence);
        assert.equal(await state(), held);
      }
    });

    test("holds if the response to an automatic registration was lost", async () => {
      const { cluster, fence, register, state } = await started();
      await cluster.clock.run(order(cluster.node(1)));
      for (let attempt = 0; attempt < 2; attempt++) {
        await cluster.clock.advance(20_000);
        register(1, fence);
      }
      assert.equal(await state(), held);
    });

    test("ends with a deregistration", async () => {
      const { cluster, fence, register, state } = await started();
      await cluster.clock.run(order(cluster.node(1)));
      cluster.node(1).deregister("default", "a", "client", "a client");
      register(1, fence);
      assert.equal(await state(), "offered");
    });
  });
}

test("maintenance that has ended does not return after a stall", { timeout: 60_000 }, async () => {
  const { cluster, fence, register, state } = await started();
  for (const reason of ["upgrade", null])
    await cluster.clock.run(cluster.node(2).setMaintenance("default", "a", reason));
  await cluster.clock.advance(20_000);
  register(1, fence);
  assert.equal(await state(), "offered");
});

test("a successor's own drain does not pass to the process that it replaced", {
  timeout: 60_000,
}, async () => {
  const { cluster, fence, register, state } = await started();
  await cluster.clock.run(cluster.node(1).drain("default", "a", 0, register(1, null)));
  await cluster.clock.advance(20_000);
  register(1, fence);
  assert.equal(await state(), "offered");
});

test("an automatic registration keeps the results of probes, and that of a new process does not", () => {
  const node = new RegistryCluster(1).node(1);
  const probed = lookedAt("a");
  let last = node.register({
    ...probed,
    checks: probed.checks.map((check) => ({ ...check, status: "passing" })),
  });
  for (const isAutomatic of [true, false]) {
    assert.ok(last.ok);
    last = node.register(probed, {
      isNewLife: true,
      isAutomatic,
      formerFence: isAutomatic ? last.instance.fence : null,
    });
    assert.equal(last.ok && isOffered(last.instance), isAutomatic);
  }
});
