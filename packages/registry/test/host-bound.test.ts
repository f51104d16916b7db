/** Instances that belong to a member's host stay with that member and fail with it. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import {
  alive,
  bare,
  lookedAt,
  RegistryCluster,
  reporting,
} from "@quorate/testkit/fixtures/registry-cluster";
import { checkerOf, hostMemberAttribute, isOffered, keyOf, type Registration } from "../src/index.ts";

/** Three members; the instances are bound to the first. */
async function withBound(...registrations: Registration[]) {
  const cluster = new RegistryCluster(3);
  const probers = new Set<number>();
  cluster.looks = (from) => {
    probers.add(from.id);
    return alive;
  };
  for (const each of registrations)
    cluster.node(1).register({ ...each, attributes: { [hostMemberAttribute]: "1" } });
  await cluster.clock.advance(3000);
  return { cluster, probers, offered: (at: number) => cluster.seen(at, "web", isOffered) };
}

describe("a host-bound instance", () => {
  test("is critical within 5 s of its member's death, is probed by no other, and returns with it", async () => {
    const { cluster, probers, offered } = await withBound(bare("a"), lookedAt("b"));
    cluster.node(1).register(bare("floating"));
    await cluster.clock.advance(100);
    cluster.member(1).kill();
    await cluster.clock.advance(5000);
    assert.deepEqual([offered(2), offered(3), cluster.seen(2)], ["floating", "floating", "a b floating"]);
    await cluster.clock.advance(60_000);
    cluster.member(1).restart();
    await cluster.clock.advance(500);
    assert.deepEqual([1, 2, 3].map(offered), Array(3).fill("a b floating"));
    assert.deepEqual(
      cluster
        .node(1)
        .owned("default")
        .map(({ id }) => id),
      ["a", "b"],
    );
    assert.deepEqual([...probers], [1]);
  });

  test("stays discoverable while only one link to its member is broken", async () => {
    const { cluster, offered } = await withBound(bare("a"));
    cluster.cutOneWay(1, 2);
    await cluster.clock.advance(20_000);
    assert.equal(offered(2), "a");
  });

  test("can be put into maintenance and deregistered while its member is down", async () => {
    const { cluster, probers, offered } = await withBound(lookedAt("a"), lookedAt("b"));
    cluster.member(1).kill();
    await cluster.clock.advance(6000);
    for (const reason of ["repair", null])
      assert.ok(await cluster.clock.run(cluster.node(2).setMaintenance("default", "a", reason)));
    assert.ok(cluster.node(3).deregister("default", "b", "operator", "an operator"));
    await cluster.clock.advance(6000);
    assert.equal(offered(3), "");
    cluster.member(1).restart();
    await cluster.clock.advance(3000);
    assert.deepEqual([[1, 2, 3].map(offered), [...probers]], [["a", "a", "a"], [1]]);
  });

  test("stays discoverable when its heartbeats move to another member, and later returns to its own", async () => {
    const { cluster, offered } = await withBound(reporting("a"));
    const beat = {
      key: keyOf(bare("a")),
      fence: null,
      check: null,
      status: "passing",
      output: null,
    } as const;
    cluster.member(1).kill();
    for (let round = 0; round < 6; round++) {
      assert.deepEqual(await cluster.clock.run(cluster.node(2).report([beat])), ["taken"]);
      await cluster.clock.advance(5000);
      assert.equal(offered(3), "a");
    }
    cluster.member(1).restart();
    await cluster.clock.advance(1000);
    const instance = cluster.node(3).instance("default", "a");
    assert.deepEqual(
      [instance && checkerOf(instance), offered(3), cluster.node(2).counts.owned],
      [1, "a", 0],
    );
  });

  test("is not probed by the member that has adopted it, when its heartbeats stop", async () => {
    const ids = ["a", "b", "c"];
    const { cluster, probers } = await withBound(...ids.map((id) => reporting(id)));
    cluster.member(1).kill();
    const beats = ids.map(
      (id) => ({ key: keyOf(bare(id)), fence: null, check: null, status: "passing", output: null }) as const,
    );
    await cluster.clock.run(cluster.node(2).report(beats));
    const instance = () => cluster.node(2).instance("default", "c");
    while (instance()?.protection === null) await cluster.clock.advance(500);
    await cluster.clock.advance(2000);
    assert.deepEqual([instance()?.isAdopted, [...probers]], [true, []]);
  });
});
