/** A report that is acknowledged takes effect, also at a member that does not know which member checks the instance. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { lookedAt, RegistryCluster, reporting } from "@quorate/testkit/fixtures/registry-cluster";
import { type Beat, type Health, hostMemberAttribute, keyOf, type Registration } from "../src/index.ts";

const { checks: ttlChecks, ...described } = reporting("a", 600_000);
const web = { ...described, checks: ttlChecks.map((check) => ({ ...check, removeAfterMs: null })) };
const beat = (status: Health, fence: number | null = null): Beat => ({
  key: keyOf(web),
  fence,
  check: "ttl",
  status,
  output: null,
});

async function registeredAt(member: number, registration: Registration = web): Promise<RegistryCluster> {
  const cluster = new RegistryCluster(3);
  cluster.node(member).register(registration);
  await cluster.clock.advance(3000);
  return cluster;
}

function report(cluster: RegistryCluster, at: number, reported: Beat): Promise<readonly string[]> {
  return cluster.clock.run(cluster.node(at).report([reported]));
}

function statusAt(cluster: RegistryCluster, member: number): Health | undefined {
  return cluster.node(member).instance("default", "a")?.checks[0]?.status;
}

async function statusesAfterHealing(cluster: RegistryCluster): Promise<string> {
  cluster.heal();
  await cluster.clock.advance(6000);
  return [1, 2, 3].map((member) => statusAt(cluster, member)).join(" ");
}

describe("a report that is forwarded to the former checker", { timeout: 60_000 }, () => {
  /** The instance has moved from member 1 to member 2, and member 3 has not heard of that. */
  async function moved(): Promise<RegistryCluster> {
    const cluster = await registeredAt(1);
    cluster.cutOneWay(2, 3);
    cluster.node(2).register(web);
    await cluster.clock.advance(100);
    cluster.heal();
    assert.equal(cluster.node(3).instance("default", "a")?.owner, 1);
    return cluster;
  }

  test("reaches the present one before it is acknowledged, and does not move the instance", async () => {
    const cluster = await moved();
    assert.deepEqual(await report(cluster, 3, beat("critical")), ["taken"]);
    for (const member of [1, 2, 3]) assert.equal(statusAt(cluster, member), "critical");
    assert.equal(cluster.node(3).instance("default", "a")?.owner, 2);
  });

  test("is forwarded again if that member has taken it, but the record of the present one lacks it", async () => {
    const cluster = await moved();
    const request = cluster.request.bind(cluster);
    cluster.request = async (...sent) =>
      Buffer.from(
        Buffer.from(await request(...sent))
          .toString()
          .replace('"moved"', '"taken"'),
      );
    assert.deepEqual(await report(cluster, 3, beat("critical")), ["taken"]);
    assert.equal(statusAt(cluster, 2), "critical");
  });

  test("takes effect if the present one does not respond", async () => {
    const cluster = await moved();
    cluster.isolate(2);
    assert.deepEqual(await report(cluster, 3, beat("critical")), ["taken"]);
    assert.equal(await statusesAfterHealing(cluster), "critical critical critical");
  });
});

describe("a report at a member that cannot reach the checker", { timeout: 60_000 }, () => {
  for (const apartMs of [0, 6000]) {
    test(`takes effect for a host-bound instance with a probe (after ${apartMs} ms)`, async () => {
      const checks = [...web.checks, ...lookedAt("a").checks];
      const cluster = await registeredAt(1, { ...web, checks, attributes: { [hostMemberAttribute]: "1" } });
      cluster.isolate(1);
      await cluster.clock.advance(apartMs);
      assert.deepEqual(await report(cluster, 2, beat("critical")), ["taken"]);
      assert.equal(statusAt(cluster, 3), "critical");
      assert.equal(await statusesAfterHealing(cluster), "critical critical critical");
    });
  }
});

describe("a failure that is reported to a checker that has been replaced", { timeout: 60_000 }, () => {
  test("applies to the new incarnation, unless it has the old one's fence", async () => {
    for (const isFenced of [false, true]) {
      const cluster = await registeredAt(3);
      const fence = isFenced ? (cluster.node(3).instance("default", "a")?.fence ?? 0) : null;
      cluster.isolate(3);
      cluster.node(2).register(web, { isNewLife: true });
      await cluster.clock.advance(100);
      await report(cluster, 3, beat("critical", fence));
      const status = isFenced ? "passing" : "critical";
      assert.equal(await statusesAfterHealing(cluster), `${status} ${status} ${status}`);
    }
  });

  test("does not apply to an incarnation that began after it", async () => {
    const cluster = await registeredAt(3);
    cluster.isolate(3);
    await report(cluster, 3, beat("critical"));
    cluster.node(2).register(web, { isNewLife: true });
    assert.equal(await statusesAfterHealing(cluster), "passing passing passing");
  });

  test("wins over an earlier recovery that this checker has not heard of", async () => {
    const cluster = await registeredAt(3);
    await report(cluster, 3, beat("critical"));
    cluster.isolate(3);
    cluster.node(2).register(web);
    await report(cluster, 2, beat("passing"));
    await report(cluster, 3, beat("critical"));
    assert.equal(await statusesAfterHealing(cluster), "critical critical critical");
  });
});

describe("a forwarded operation that arrives after its sender has applied it", { timeout: 60_000 }, () => {
  /** The requests of member 3 take two seconds. */
  async function withSlowMember(): Promise<RegistryCluster> {
    const cluster = await registeredAt(1);
    const request = cluster.request.bind(cluster);
    cluster.request = async (from, to, bytes, timeoutMs) => {
      if (from !== 3) return request(from, to, bytes, timeoutMs);
      cluster.clock.setTimer(() => void cluster.node(to).answer(from, bytes), 2000);
      await cluster.delay(timeoutMs);
      throw new Error("timeout");
    };
    return cluster;
  }

  test("does not undo a later report", async () => {
    const cluster = await withSlowMember();
    cluster.isolate(3);
    await report(cluster, 3, beat("passing"));
    await cluster.clock.advance(10);
    await report(cluster, 2, beat("critical"));
    await cluster.clock.advance(1000);
    assert.equal(await statusesAfterHealing(cluster), "critical critical critical");
  });

  test("does not undo later maintenance", async () => {
    const cluster = await withSlowMember();
    await cluster.clock.run(cluster.node(3).setMaintenance("default", "a", null));
    await cluster.clock.advance(10);
    await cluster.clock.run(cluster.node(2).setMaintenance("default", "a", "upgrade"));
    await cluster.clock.advance(6000);
    for (const { node } of cluster.members)
      assert.equal(node.instance("default", "a")?.maintenance, "upgrade");
  });

  test("does not drain a later incarnation", async () => {
    const cluster = await withSlowMember();
    const drained = cluster.node(3).drain("default", "a", 0);
    await cluster.clock.advance(1100);
    cluster.node(1).register(web, { isNewLife: true });
    await cluster.clock.run(drained);
    await cluster.clock.advance(6000);
    for (const { node } of cluster.members) assert.equal(node.instance("default", "a")?.isDraining, false);
  });

  test("is not confused with an operation of a member whose clock is behind", async () => {
    const cluster = await registeredAt(1);
    cluster.member(3).clockAheadMs = -600_000;
    await cluster.clock.run(cluster.node(1).setMaintenance("default", "a", "upgrade"));
    await report(cluster, 1, beat("warning"));
    await report(cluster, 3, beat("critical"));
    cluster.node(1).register(web);
    await cluster.clock.advance(100);
    assert.ok(await cluster.clock.run(cluster.node(3).setMaintenance("default", "a", null)));
    assert.equal(await statusesAfterHealing(cluster), "critical critical critical");
    for (const { node } of cluster.members) assert.equal(node.instance("default", "a")?.maintenance, null);
  });
});
