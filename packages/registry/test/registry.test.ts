/**
 * What a registry of three members promises: it works in every partition, agrees afterwards, and what was removed stays removed.
 */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import {
  alive,
  bare,
  dead,
  lookedAt,
  RegistryCluster,
  reporting,
} from "@quorate/testkit/fixtures/registry-cluster";
import { isOffered, keyOf } from "../src/index.ts";

const beat = (id: string, fence: number | null = null) => ({
  key: keyOf({ namespace: "default", id }),
  fence,
  check: null,
  status: "passing" as const,
  output: null,
});

describe("registrations", () => {
  test("are seen at every member at once", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    cluster.node(1).register(reporting("a"));
    cluster.node(2).register(reporting("b"));
    await cluster.clock.advance(100);
    for (const id of [1, 2, 3]) assert.equal(cluster.seen(id), "a b");
  });

  test("work on both sides of a partition, and converge as soon as it heals", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    cluster.isolate(3);
    await cluster.clock.advance(10_000);
    cluster.node(1).register(reporting("a"));
    cluster.node(3).register(reporting("c"));
    await cluster.clock.advance(1000);
    assert.equal(cluster.seen(2), "a");
    assert.equal(cluster.seen(3), "c");
    cluster.heal();
    await cluster.clock.advance(200);
    for (const id of [1, 2, 3]) assert.equal(cluster.seen(id), "a c");
    assert.deepEqual(await cluster.clock.run(cluster.node(1).differences(3)), []);
  });

  test("reach a member through another when their link is broken in one direction", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    cluster.cutOneWay(1, 3);
    await cluster.clock.advance(10_000);
    cluster.node(1).register(reporting("a"));
    await cluster.clock.advance(6000);
    assert.equal(cluster.seen(3), "a");
  });

  test("reach a member through another at once when their link broke a moment ago", async () => {
    // One of these moments is during a comparison with that member, which then fails before the push does.
    for (let atMs = 9900; atMs <= 10_600; atMs += 100) {
      const cluster = new RegistryCluster(3);
      await cluster.clock.advance(atMs);
      cluster.cutOneWay(1, 3);
      cluster.node(1).register(reporting("a"));
      await cluster.clock.advance(1500);
      assert.equal(cluster.seen(3), "a", `at ${atMs} ms`);
    }
  });

  test("are forwarded at once by a member that learns of them by anti-entropy", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    cluster.isolate(1);
    await cluster.clock.advance(9100);
    cluster.node(1).register(reporting("a"));
    await cluster.clock.advance(100);
    // 1 and 3 still do not hear each other.
    cluster.heal();
    cluster.cutOneWay(1, 3);
    cluster.cutOneWay(3, 1);
    await cluster.clock.advance(1000);
    assert.equal(cluster.seen(3), "a");
  });

  test("win over another member's concurrent changes to the previous registration", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    cluster.node(1).register(reporting("a"));
    await cluster.clock.advance(100);
    cluster.isolate(1);
    for (const reason of ["repairs", null, "more repairs", null])
      await cluster.clock.run(cluster.node(1).setMaintenance("default", "a", reason));
    cluster.node(3).register({ ...reporting("a"), address: "10.9.9.9" });
    await cluster.clock.advance(1000);
    cluster.heal();
    await cluster.clock.advance(200);
    for (const id of [1, 2, 3]) assert.equal(cluster.node(id).instance("default", "a")?.address, "10.9.9.9");
  });

  test("that change nothing notify no watcher", async () => {
    const cluster = new RegistryCluster(1);
    cluster.node(1).register(reporting("a"));
    const before = cluster.node(1).directory.serviceIndex("default", "web");
    cluster.node(1).register(reporting("a"));
    assert.equal(cluster.node(1).directory.serviceIndex("default", "web"), before);
  });
});

describe("a check without a probe", () => {
  test("takes its status from the latest registration, while other checks keep theirs", async () => {
    const cluster = new RegistryCluster(1);
    const node = cluster.node(1);
    const [ttl] = reporting("a").checks;
    assert.ok(ttl !== undefined);
    const say = (status: "passing" | "critical"): string | undefined => {
      const stored = { ...ttl, id: "stored", removeAfterMs: null, probe: { kind: "none" }, status } as const;
      node.register({ ...bare("a"), checks: [{ ...ttl, status }, stored] });
      return node
        .instance("default", "a")
        ?.checks.map((check) => check.status)
        .join(" ");
    };
    assert.equal(say("passing"), "passing passing");
    assert.equal(say("critical"), "passing critical");
    const { directory } = node;
    const index = directory.serviceIndex("default", "web");
    await cluster.clock.advance(1000);
    say("critical");
    assert.equal(directory.serviceIndex("default", "web"), index);
  });
});

describe("the directory", () => {
  test("issues strictly increasing indexes, whatever the clock does", () => {
    const cluster = new RegistryCluster(1);
    const { directory } = cluster.node(1);
    const heard: string[] = [];
    const end = directory.subscribe((former, present) => heard.push(`${former?.id} ${present?.id}`));
    let last = directory.listIndex("default");
    const rises = (service: string): void => {
      const index = directory.serviceIndex("default", service);
      assert.ok(index > last, service);
      last = directory.drawIndex();
    };
    cluster.node(1).register(bare("a", "web"));
    rises("web");
    cluster.member(1).clockAheadMs = -60_000;
    cluster.node(1).register(bare("b", "db"));
    rises("db");
    cluster.node(1).deregister("default", "a", "client", "a test");
    rises("web");
    end();
    cluster.node(1).deregister("default", "b", "client", "a test");
    assert.deepEqual(heard, ["undefined a", "undefined b", "a undefined"]);
  });

  test("never lowers its index, even if the clock was set back before a restart", async () => {
    const cluster = new RegistryCluster(1);
    await cluster.clock.advance(1000);
    cluster.node(1).register(reporting("a"));
    const before = cluster.node(1).directory.serviceIndex("default", "web");
    cluster.member(1).kill();
    cluster.member(1).clockAheadMs = -600_000;
    cluster.member(1).restart();
    assert.ok(cluster.node(1).directory.serviceIndex("default", "web") > before);
  });

  test("handles names that differ only in case", () => {
    const node = new RegistryCluster(1).node(1);
    const spellings = (): string => node.directory.spellings("default", "WEB").join(" ");
    const remove = (id: string): boolean => node.deregister("default", id, "client", "a test");
    assert.equal(spellings(), "");
    node.register(bare("a", "web"));
    node.register(bare("b", "Web"));
    assert.equal(spellings(), "Web web");
    const follower = { name: "a follower", onChange: () => undefined };
    const following = node.directory.follow("default", "web", follower);
    remove("a");
    assert.equal(spellings(), "Web");
    following.end();
    remove("b");
    assert.equal(spellings(), "");
  });
});

describe("a deregistered instance", () => {
  test("is not revived by a late heartbeat at another member", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    const registered = cluster.node(1).register(reporting("a"), { isNewLife: true });
    assert.ok(registered.ok);
    await cluster.clock.advance(100);
    assert.ok(cluster.node(1).deregister("default", "a", "client", "a test"));
    await cluster.clock.advance(100);
    const verdicts = await cluster.clock.run(cluster.node(2).report([beat("a", registered.instance.fence)]));
    assert.deepEqual(verdicts, ["gone"]);
    assert.equal(cluster.seen(1), "");
  });

  test("is not revived at a member that missed both its registration and its removal", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    cluster.isolate(3);
    await cluster.clock.advance(10_000);
    cluster.node(1).register(reporting("a", 600_000));
    await cluster.clock.advance(100);
    cluster.isolate(2);
    assert.ok(cluster.node(1).deregister("default", "a", "client", "a test"));
    await cluster.clock.advance(10_000);
    assert.equal(cluster.seen(2), "a");
    // Members 1 and 2 never meet, so member 3 must carry the removal.
    for (const apart of [2, 1]) {
      cluster.heal();
      cluster.isolate(apart);
      await cluster.clock.advance(10_000);
    }
    for (const id of [2, 3]) assert.equal(cluster.seen(id), "");
  });

  test("is not revived when its member restarts from disk", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    cluster.node(1).register(reporting("a"));
    await cluster.clock.advance(100);
    cluster.member(1).kill();
    assert.ok(cluster.node(2).deregister("default", "a", "operator", "a test"));
    await cluster.clock.advance(1000);
    cluster.member(1).restart();
    await cluster.clock.advance(1000);
    for (const id of [1, 2, 3]) assert.equal(cluster.seen(id), "");
  });

  test("cannot re-register automatically for a minute if an operator removed it", async () => {
    const cluster = new RegistryCluster(1);
    cluster.node(1).register(reporting("a"));
    cluster.node(1).deregister("default", "a", "operator", "a test");
    const refused = cluster.node(1).register(reporting("a"), { isNewLife: true, isAutomatic: true });
    assert.equal(refused.ok, false);
    await cluster.clock.advance(61_000);
    assert.ok(cluster.node(1).register(reporting("a"), { isNewLife: true, isAutomatic: true }).ok);
  });

  test("stays blocked for a minute after an operator's removal, despite clock skew", async () => {
    for (const aheadMs of [600_000, -600_000]) {
      const cluster = new RegistryCluster(2);
      const back = (): boolean =>
        cluster.node(2).register(reporting("a"), { isNewLife: true, isAutomatic: true }).ok;
      await cluster.clock.advance(1000);
      cluster.member(2).clockAheadMs = aheadMs;
      cluster.node(1).register(reporting("a"));
      cluster.node(1).deregister("default", "a", "operator", "a test");
      await cluster.clock.advance(1000);
      assert.equal(back(), false);
      await cluster.clock.advance(58_000);
      assert.equal(back(), false);
      await cluster.clock.advance(3000);
      assert.equal(back(), true);
    }
  });

  test("stays removed with a clock that is ten minutes ahead or behind", async () => {
    for (const aheadMs of [600_000, -600_000]) {
      const cluster = new RegistryCluster(3);
      cluster.member(3).clockAheadMs = aheadMs;
      await cluster.clock.advance(1000);
      cluster.node(3).register(reporting("a"));
      await cluster.clock.advance(100);
      cluster.node(1).deregister("default", "a", "client", "a test");
      await cluster.clock.advance(100);
      assert.equal(cluster.seen(3), "");
      // Registered again elsewhere it wins over what the wrong clock said.
      cluster.node(1).register({ ...reporting("a"), port: 81 }, { isNewLife: true });
      await cluster.clock.advance(100);
      assert.equal(cluster.node(3).instance("default", "a")?.port, 81);
    }
  });
});

describe("an instance ID that another process took over", () => {
  test("is not reclaimed by its previous owner until it is free", () => {
    const node = new RegistryCluster(1).node(1);
    const former = node.register(reporting("a"), { isNewLife: true });
    const present = node.register({ ...reporting("a"), port: 81 }, { isNewLife: true });
    assert.ok(former.ok && present.ok);
    const again = { isNewLife: true, isAutomatic: true, formerFence: former.instance.fence };
    const refused = node.register(reporting("a"), again);
    assert.ok(!refused.ok && refused.code === "taken");
    assert.match(refused.message, /another process, at 10\.0\.0\.1:81/);
    assert.ok(node.register(reporting("a"), { ...again, formerFence: present.instance.fence }).ok);
    node.deregister("default", "a", "client", "a test");
    assert.ok(node.register(reporting("a"), again).ok);
  });

  test("gets a higher fencing token even at a member with a slow clock that never saw the old one", () => {
    const node = new RegistryCluster(1).node(1);
    const other = node.register(reporting("other"));
    assert.ok(other.ok);
    const formerFence = other.instance.fence + 60_000_000;
    const next = node.register(reporting("a"), { isNewLife: true, isAutomatic: true, formerFence });
    assert.ok(next.ok && next.instance.fence > formerFence);
    const invented = node.register(reporting("b"), { formerFence: Number.MAX_SAFE_INTEGER });
    assert.ok(invented.ok && invented.instance.fence < formerFence);
  });

  test("treats a heartbeat that arrives before the new registration as unknown, not superseded", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    cluster.node(2).register(reporting("a"));
    await cluster.clock.advance(100);
    const present = cluster.node(1).register(reporting("a"), { isNewLife: true });
    assert.ok(present.ok);
    const reported = cluster.node(2).report([beat("a", present.instance.fence)]);
    assert.deepEqual(await cluster.clock.run(reported), ["unknown-instance"]);
  });
});

describe("an instance with a TTL check", () => {
  test("stays if a heartbeat arrives during the liveness probe", async () => {
    const cluster = new RegistryCluster(1);
    const node = cluster.node(1);
    cluster.looks = () => dead;
    node.register(reporting("a"));
    node.register(reporting("b"));
    await cluster.clock.advance(100);
    node.doubt("default", "a");
    node.doubt("default", "b");
    await cluster.clock.advance(1);
    await cluster.clock.run(node.report([beat("b")]));
    await cluster.clock.advance(100);
    assert.equal(cluster.seen(1), "b");
  });

  test("expires after its TTL unless it sends heartbeats", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    cluster.node(1).register(reporting("a", 3000));
    cluster.node(1).register(reporting("b", 3000));
    for (let round = 0; round < 6; round++) {
      await cluster.clock.advance(1000);
      assert.deepEqual(await cluster.clock.run(cluster.node(2).report([beat("b")])), ["taken"]);
    }
    for (const id of [1, 2, 3]) assert.equal(cluster.seen(id), "b");
  });

  test("is not overdue just after re-registering at any member", async () => {
    for (const member of [1, 2]) {
      const cluster = new RegistryCluster(2);
      await cluster.clock.advance(1000);
      cluster.node(1).register(reporting("a", 3000));
      await cluster.clock.advance(2500);
      cluster.node(member).register(reporting("a", 3000));
      await cluster.clock.advance(2500);
      assert.equal(cluster.seen(1), "a");
      await cluster.clock.advance(5000);
      assert.equal(cluster.seen(1), "");
    }
  });

  test("does not expire because its member was paused", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    for (const id of "abcde") cluster.node(1).register(reporting(id, 10_000));
    await cluster.clock.advance(100);
    cluster.member(1).sleep();
    for (let round = 0; round < 12; round++) {
      await cluster.clock.advance(3000);
      await cluster.clock.run(cluster.node(2).report(Array.from("abcde", (id) => beat(id))));
    }
    cluster.member(1).wake();
    await cluster.clock.advance(2000);
    for (const id of [1, 2, 3]) assert.equal(cluster.seen(id), "a b c d e");
  });

  test("keeps its remaining TTL while its member is paused", async () => {
    const cluster = new RegistryCluster(1);
    cluster.node(1).register(reporting("a", 3000));
    await cluster.clock.advance(2500);
    cluster.member(1).sleep();
    await cluster.clock.advance(60_000);
    cluster.member(1).wake();
    await cluster.clock.advance(300);
    assert.equal(cluster.seen(1), "a");
    await cluster.clock.advance(500);
    assert.equal(cluster.seen(1), "");
  });

  test("has twice its TTL to find another member when its own dies", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    cluster.node(1).register(reporting("a", 6000));
    await cluster.clock.advance(100);
    cluster.member(1).kill();
    await cluster.clock.advance(13_000);
    assert.equal(cluster.seen(2), "a");
    await cluster.clock.advance(10_000);
    assert.equal(cluster.seen(2), "");
    assert.equal(cluster.seen(3), "");
  });

  test("is not expired by its member while it sends heartbeats to one that cannot reach that member", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    cluster.node(1).register(reporting("a", 2500));
    await cluster.clock.advance(100);
    await cluster.clock.run(cluster.node(2).report([beat("a")]));
    cluster.cutOneWay(1, 2);
    cluster.cutOneWay(2, 1);
    for (let round = 0; round < 10; round++) {
      await cluster.clock.advance(900);
      assert.deepEqual(await cluster.clock.run(cluster.node(2).report([beat("a")])), ["taken"]);
    }
    assert.deepEqual(
      cluster.member(1).events.filter(({ kind }) => kind === "removed"),
      [],
    );
  });

  test("stays if one member gets its heartbeat just as another expires it", async () => {
    for (let lateMs = 0; lateMs < 120; lateMs += 20) {
      const cluster = new RegistryCluster(3);
      await cluster.clock.advance(1000);
      cluster.node(3).register(reporting("a", 3000));
      await cluster.clock.advance(100);
      await cluster.clock.run(cluster.node(1).report([beat("a")]));
      cluster.cutOneWay(1, 3);
      cluster.cutOneWay(3, 1);
      await cluster.clock.advance(1900 + lateMs);
      assert.deepEqual(await cluster.clock.run(cluster.node(1).report([beat("a")])), ["taken"]);
      await cluster.clock.advance(500);
      assert.deepEqual([lateMs, cluster.seen(1), cluster.seen(2)], [lateMs, "a", "a"]);
    }
  });

  test("is removed at once when its process dies, despite a recent heartbeat at another member", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    cluster.node(1).register(reporting("a", 3_600_000));
    await cluster.clock.advance(100);
    await cluster.clock.run(cluster.node(2).report([beat("a")]));
    cluster.looks = () => dead;
    cluster.node(1).doubt("default", "a");
    await cluster.clock.advance(1000);
    for (const id of [1, 2, 3]) assert.equal(cluster.seen(id), "");
  });

  for (const [state, expected] of [
    ["open", "a"],
    ["closed", ""],
  ]) {
    test(`${expected ? "keeps its TTL" : "is removed at once"} when its former stream breaks, if its stream to another member is ${state}`, async () => {
      const cluster = new RegistryCluster(3);
      await cluster.clock.advance(1000);
      cluster.node(1).register(reporting("a", 6000));
      await cluster.clock.advance(100);
      const stream = new AbortController();
      await cluster.clock.run(cluster.node(2).report([beat("a")]));
      cluster.node(2).noteStream("default", "a", stream.signal);
      if (state === "closed") stream.abort();
      cluster.looks = () => dead;
      cluster.node(1).doubt("default", "a");
      await cluster.clock.advance(4000);
      for (const id of [1, 2, 3]) assert.equal(cluster.seen(id), expected);
      await cluster.clock.advance(15_000);
      for (const id of [1, 2, 3]) assert.equal(cluster.seen(id), "");
    });
  }

  test("is removed even if its port is still open at the moment its client disconnects", async () => {
    const cluster = new RegistryCluster(1);
    await cluster.clock.advance(1000);
    cluster.node(1).register(reporting("a", 3_600_000));
    cluster.node(1).doubt("default", "a");
    await cluster.clock.advance(500);
    cluster.looks = () => dead;
    await cluster.clock.advance(1000);
    assert.equal(cluster.seen(1), "");
  });

  test("stays if its client reconnects between the two probes, though the second would fail", async () => {
    const cluster = new RegistryCluster(2);
    await cluster.clock.advance(1000);
    cluster.node(1).register(reporting("a"));
    await cluster.clock.advance(100);
    cluster.node(1).doubt("default", "a");
    await cluster.clock.advance(100);
    await cluster.clock.run(cluster.node(2).report([beat("a")]));
    cluster.looks = () => dead;
    await cluster.clock.advance(3000);
    assert.deepEqual([cluster.seen(1), cluster.seen(2)], ["a", "a"]);
  });

  test("stays when an operator ends protection, if another member got its heartbeats", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    for (const id of ["a", "b", "c"]) cluster.node(1).register(reporting(id, 6000));
    await cluster.clock.advance(100);
    cluster.isolate(1);
    for (let round = 0; round < 14; round++) {
      await cluster.clock.run(cluster.node(2).report([beat("c")]));
      await cluster.clock.advance(1000);
    }
    assert.notEqual(cluster.node(1).instance("default", "c")?.protection, null);
    for (const reason of ["repairs", null, "more repairs", null])
      await cluster.clock.run(cluster.node(1).setMaintenance("default", "c", reason));
    cluster.heal();
    await cluster.clock.advance(200);
    await cluster.clock.run(cluster.node(1).release("default", "web"));
    await cluster.clock.advance(200);
    for (const id of [1, 2, 3]) assert.match(cluster.seen(id), /c/);
  });

  test("stays when its delayed registration at another member expires", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    cluster.node(1).register(reporting("a", 3000));
    cluster.isolate(2);
    await cluster.clock.advance(100);
    cluster.node(2).register(reporting("a", 3000), { isNewLife: true });
    for (let round = 0; round < 8; round++) {
      await cluster.clock.run(cluster.node(1).report([beat("a")]));
      await cluster.clock.advance(1000);
    }
    assert.equal(cluster.seen(2), "");
    cluster.heal();
    await cluster.clock.advance(200);
    for (const id of [1, 2, 3]) assert.equal(cluster.seen(id), "a");
  });

  test("is not removed by the side of a partition that gets no heartbeats from it", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    cluster.node(3).register(reporting("c", 3000));
    await cluster.clock.advance(100);
    cluster.isolate(3);
    for (let round = 0; round < 20; round++) {
      await cluster.clock.advance(1000);
      await cluster.clock.run(cluster.node(3).report([beat("c")]));
    }
    assert.equal(cluster.seen(1), "");
    assert.equal(cluster.seen(3), "c");
    cluster.heal();
    await cluster.clock.advance(300);
    for (const id of [1, 2, 3]) assert.equal(cluster.seen(id), "c");
  });
});

test("a member is not considered lost while another member reaches it", async () => {
  const cluster = new RegistryCluster(3);
  await cluster.clock.advance(1000);
  cluster.cutOneWay(3, 1);
  await cluster.clock.advance(20_000);
  assert.deepEqual(
    cluster.member(1).events.filter(({ kind }) => kind === "member-lost"),
    [],
  );
});

describe("protection against mass expiry", () => {
  const register = (cluster: RegistryCluster, count: number, service: string): readonly string[] => {
    const ids = Array.from({ length: count }, (_, at) => `${service}${String(at).padStart(3, "0")}`);
    for (const id of ids) cluster.node(1).register(reporting(id, 3000, service));
    return ids;
  };

  test("never begins for a deliberate scale-down", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    const ids = register(cluster, 20, "a");
    for (const id of ids.slice(5)) cluster.node(1).deregister("default", id, "client", "a test");
    for (let round = 0; round < 10; round++) {
      await cluster.clock.advance(1000);
      await cluster.clock.run(cluster.node(1).report(ids.slice(1, 5).map((id) => beat(id))));
    }
    assert.equal(cluster.seen(1, "a"), ids.slice(1, 5).join(" "));
    assert.deepEqual(
      cluster.member(1).events.filter(({ kind }) => kind === "protected"),
      [],
    );
  });

  test("does not count instances that went silent and were then deregistered", async () => {
    const cluster = new RegistryCluster(1);
    const lasting = (id: string) => {
      const registration = reporting(id, 3000);
      return { ...registration, checks: registration.checks.map((one) => ({ ...one, removeAfterMs: null })) };
    };
    for (const id of "ab") cluster.node(1).register(lasting(id));
    await cluster.clock.advance(2000);
    await cluster.clock.run(cluster.node(1).report([beat("b")]));
    await cluster.clock.advance(2000);
    cluster.node(1).deregister("default", "a", "client", "a test");
    await cluster.clock.advance(3000);
    const { protection, checks = [] } = cluster.node(1).instance("default", "b") ?? {};
    assert.equal(protection, null);
    assert.equal(checks[0]?.status, "critical");
  });

  test("applies per service, and ends when another member does not reach the instance either", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    const many = register(cluster, 100, "a");
    const few = register(cluster, 3, "b");
    cluster.looks = (from, { service }) => (service === "b" && from.id === 1 ? dead : alive);
    const live = async (rounds: number): Promise<void> => {
      for (let round = 0; round < rounds; round++) {
        await cluster.clock.advance(1000);
        await cluster.clock.run(cluster.node(1).report(many.slice(1).map((id) => beat(id))));
      }
    };
    await live(8);
    assert.equal(cluster.seen(1, "a"), many.slice(1).join(" "));
    assert.equal(cluster.seen(1, "b"), few.slice(1).join(" "));
    const reason = cluster.node(2).instance("default", few[1] ?? "")?.protection?.reason;
    assert.match(reason ?? "", /2 of 3 stopped responding within a minute/);
    cluster.looks = (_, { service }) => (service === "b" ? dead : alive);
    await live(8);
    assert.equal(cluster.seen(1, "b"), "");
  });

  test("ends on an operator's request at any member", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    const ids = register(cluster, 3, "a");
    const heard = register(cluster, 20, "b");
    for (let round = 0; round < 8; round++) {
      await cluster.clock.advance(1000);
      await cluster.clock.run(cluster.node(1).report(heard.map((id) => beat(id))));
    }
    assert.equal(cluster.seen(2, "a"), ids.slice(1).join(" "));
    assert.equal(await cluster.clock.run(cluster.node(2).release("default", "a")), 2);
    await cluster.clock.advance(300);
    for (const id of [1, 2, 3]) assert.equal(cluster.seen(id, "a"), "");
  });

  test("keeps instances when a member gets no heartbeats at all", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    for (const service of "abcdef") cluster.node(1).register(reporting(service, 6000, service));
    await cluster.clock.advance(8000);
    for (const service of "abcdef") assert.equal(cluster.seen(1, service), service);
  });
});

describe("an instance with an active health check", () => {
  test("passes, fails and passes again, and is checked by another member when its member dies", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    cluster.node(1).register(lookedAt("a"));
    cluster.node(1).register(lookedAt("b"));
    await cluster.clock.advance(3000);
    assert.equal(cluster.seen(2, "web", isOffered), "a b");
    cluster.member(1).kill();
    await cluster.clock.advance(7000);
    cluster.looks = (_, { id }) => (id === "a" ? dead : alive);
    await cluster.clock.advance(2000);
    assert.equal(cluster.seen(2, "web", isOffered), "b");
    assert.equal(cluster.seen(3, "web"), "a b");
    cluster.looks = () => alive;
    await cluster.clock.advance(2000);
    assert.equal(cluster.seen(3, "web", isOffered), "a b");
  });

  test("is not removed before its first probe", async () => {
    const cluster = new RegistryCluster(1);
    const registration = lookedAt("a");
    const checks = registration.checks.map((check) => ({ ...check, removeAfterMs: 0 }));
    cluster.node(1).register({ ...registration, checks });
    await cluster.clock.advance(5000);
    assert.equal(cluster.seen(1, "web", isOffered), "a");
    cluster.looks = () => dead;
    await cluster.clock.advance(2000);
    assert.equal(cluster.seen(1), "");
  });

  test("is withheld from discovery while it flaps", async () => {
    const cluster = new RegistryCluster(1);
    let looks = 0;
    cluster.looks = () => (++looks % 2 === 0 ? dead : alive);
    cluster.node(1).register(lookedAt("a"));
    cluster.node(1).register(reporting("b", 3_600_000));
    await cluster.clock.advance(20_000);
    const { flapping } = cluster.node(1).instance("default", "a") ?? {};
    assert.ok((flapping?.changes ?? 0) > 4);
    cluster.looks = () => alive;
    await cluster.clock.advance(10_000);
    assert.equal(cluster.seen(1, "web", isOffered), "b");
    await cluster.clock.advance(200_000);
    assert.equal(cluster.seen(1, "web", isOffered), "a b");
  });
});

describe("a drain", () => {
  test("waits for all watchers of the service, at every member", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    cluster.node(1).register(reporting("a"));
    await cluster.clock.advance(100);
    const { directory } = cluster.node(2);
    const following = directory.follow("default", "web", {
      name: "a follower",
      onChange: () => {
        const index = directory.serviceIndex("default", "web");
        cluster.clock.setTimer(() => following.confirm(index), 300);
      },
    });
    const startedAtMs = cluster.clock.now();
    const report = await cluster.clock.run(cluster.node(3).drain("default", "a", 5000));
    assert.deepEqual(report, { isKnown: true, unconfirmed: [] });
    assert.ok(cluster.clock.now() - startedAtMs >= 300);
    assert.equal(cluster.seen(1, "web", isOffered), "");
  });

  test("reports the watchers that were not notified", async () => {
    const cluster = new RegistryCluster(3);
    await cluster.clock.advance(1000);
    cluster.node(1).register(reporting("a"));
    await cluster.clock.advance(100);
    cluster.node(2).directory.follow("default", "web", { name: "a deaf one", onChange: () => undefined });
    cluster.member(3).kill();
    const report = await cluster.clock.run(cluster.node(1).drain("default", "a", 1000));
    assert.deepEqual(report.unconfirmed, ["a deaf one", "all clients of m3, which did not respond"]);
  });

  test("still counts a watcher that just went silent, since it may have missed the drain", async () => {
    const cluster = new RegistryCluster(2);
    await cluster.clock.advance(1000);
    for (const id of ["a", "b"]) cluster.node(1).register(reporting(id, 60_000));
    await cluster.clock.advance(100);
    cluster
      .node(2)
      .directory.follow("default", "web", { name: "one", onChange: () => undefined })
      .end();
    cluster.node(2).noteLostFollower("default", "web");
    const early = await cluster.clock.run(cluster.node(1).drain("default", "a", 1000));
    assert.deepEqual(early.unconfirmed, ["a client that has just disconnected, or uses a cached response"]);
    await cluster.clock.advance(14_000);
    const late = await cluster.clock.run(cluster.node(1).drain("default", "b", 1000));
    assert.deepEqual(late.unconfirmed, []);
  });
});

describe("failures and limits", () => {
  test("a prober that throws, and a log that throws, fail one probe and nothing else", async () => {
    const cluster = new RegistryCluster(1);
    const fail = (): never => {
      throw new Error("out of order");
    };
    const probe = cluster.probe.bind(cluster);
    cluster.member(1).events.push = fail;
    cluster.probe = fail;
    cluster.node(1).register(lookedAt("a"));
    const check = () => cluster.node(1).instance("default", "a")?.checks[0];
    await cluster.clock.advance(60_000);
    assert.match(check()?.output ?? "", /could not be run: Error: out of order/);
    cluster.probe = probe;
    await cluster.clock.advance(60_000);
    assert.equal(check()?.status, "passing");
  });

  test("checks that are added one by one stay within what the other members accept", async () => {
    const cluster = new RegistryCluster(2);
    await cluster.clock.advance(1000);
    const results = Array.from({ length: 17 }, (_, at) => {
      const checks = reporting("a").checks.map((check) => ({ ...check, id: `c${at}` }));
      return cluster.node(1).register({ ...reporting("a"), checks }, { replacesChecks: false });
    });
    cluster.node(1).register(reporting("b"));
    await cluster.clock.advance(100);
    assert.equal(cluster.seen(2), "a b");
    assert.deepEqual(
      results.flatMap((result) => (result.ok ? [] : [result.message])),
      ["with the checks that a has already, checks has 17 items; at most 16 are allowed"],
    );
  });
});

test("a third member relays the changes that miss a peer whose link was up only for a moment", async () => {
  for (let upMs = 1; upMs <= 24; upMs++) {
    const cluster = new RegistryCluster(3, { timing: { gatherMs: 1, compareMs: 60_000 } });
    await cluster.clock.advance(1000);
    cluster.cutOneWay(1, 2);
    cluster.node(1).register(bare("first"));
    // Member 1 gives up on member 2 after a second, and compares with it at the next tick.
    await cluster.clock.advance(1095);
    cluster.heal();
    for (let at = 0; at < upMs; at++) {
      cluster.node(1).register(bare(`at-${at}`));
      await cluster.clock.advance(1);
    }
    cluster.cutOneWay(1, 2);
    await cluster.clock.advance(2500);
    assert.deepEqual([upMs, cluster.seen(2)], [upMs, cluster.seen(1)]);
  }
});
