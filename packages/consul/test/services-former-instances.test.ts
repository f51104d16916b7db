/** With `per-host` IDs: the instance that a container leaves behind when it returns at another address. */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { healthOf, isHidden } from "@quorate/registry";
import { Hosts, hostA, hostB, ttl } from "./hosts-kit.ts";
import { ServiceCluster } from "./services-kit.ts";

const hostC = "10.0.0.3";

function arrive(hosts: Hosts, at: number, Name: string, Address: string, from = Address): Promise<void> {
  return hosts.register(at, from, { Name, ID: `${Name}-0`, Address, Check: ttl });
}

async function assertOffered(hosts: Hosts, service: string, ...addresses: readonly string[]): Promise<void> {
  for (const at of [1, 2, 3])
    assert.equal(
      await hosts.offered(at, service),
      addresses.map((each) => `${each}:80`).join(" "),
      `at ${at}`,
    );
}

describe("an instance whose ID has moved on", { timeout: 60_000 }, () => {
  for (const isolated of [0, 1, 2, 3])
    it(`is hidden when another service registers its endpoint${isolated === 0 ? "" : `, after a partition of member ${isolated}`}`, async () => {
      const hosts = await Hosts.started();
      await arrive(hosts, 1, "orders", hostA);
      if (isolated !== 0) hosts.registry.isolate(isolated);
      await arrive(hosts, 2, "orders", hostB);
      await arrive(hosts, 3, "billing", hostA);
      if (isolated !== 0) await hosts.heal();
      await assertOffered(hosts, "orders", hostB);
      await assertOffered(hosts, "billing", hostA);
      const warnings = [1, 2, 3].flatMap((at) => hosts.member(at).sharedIdWarnings);
      assert.match(warnings.join("\n"), /hiding the instance of the service ID "orders-0" at 10\.0\.0\.1/);
    });

  it("is hidden when two services exchange their addresses", async () => {
    const hosts = await Hosts.started();
    for (const [name, host] of [
      ["orders", hostA],
      ["billing", hostB],
      ["orders", hostB],
      ["billing", hostA],
    ] as const)
      await arrive(hosts, 1, name, host);
    await assertOffered(hosts, "orders", hostB);
    await assertOffered(hosts, "billing", hostA);
  });

  it("stays if it has registered again since", async () => {
    const hosts = await Hosts.started();
    for (const host of [hostA, hostB, hostA]) await arrive(hosts, 1, "orders", host);
    await arrive(hosts, 1, "billing", hostA);
    await assertOffered(hosts, "orders", hostA, hostB);
    await arrive(hosts, 1, "search", hostB);
    await assertOffered(hosts, "orders", hostA);
  });

  it("stays if each host registers both services on one port", async () => {
    const hosts = await Hosts.started();
    for (const host of [hostA, hostB, hostC])
      for (const name of ["web", "admin"]) await arrive(hosts, 1, name, host);
    await hosts.register(2, hostA, { Name: "admin", ID: "admin-0", Address: hostA, Tags: ["again"] });
    for (const name of ["web", "admin"]) await assertOffered(hosts, name, hostA, hostB, hostC);
  });

  for (const hasFailed of [false, true])
    it(`${hasFailed ? "is hidden if its check has failed" : "stays if its check has kept passing"} since the ID moved`, async () => {
      const hosts = await Hosts.started();
      const Check = { ...ttl, TTL: "10s" };
      await hosts.register(1, hostA, { ID: "web-0", Address: hostA, Check });
      await arrive(hosts, 2, "web", hostB);
      for (let beat = 0; beat < 6; beat++) {
        await hosts.wait(5_000);
        const status = hasFailed && beat === 3 ? "fail" : "pass";
        assert.equal(await hosts.put(1, hostA, `check/${status}/service:web-0`), 200);
      }
      await arrive(hosts, 3, "admin", hostA);
      await assertOffered(hosts, "web", ...(hasFailed ? [hostB] : [hostA, hostB]));
    });

  it("is hidden under authentication only by a request from its address", async () => {
    const hosts = await Hosts.started();
    hosts.cluster.isOpen = false;
    for (const host of [hostA, hostB]) await arrive(hosts, 1, "orders", host);
    await arrive(hosts, 1, "billing", hostA, hostC);
    await assertOffered(hosts, "orders", hostA, hostB);
    await arrive(hosts, 1, "billing", hostA);
    await assertOffered(hosts, "orders", hostB);
  });
});

describe("a hidden instance", { timeout: 60_000 }, () => {
  const hostD = "10.0.0.4";

  /** `orders` has moved from A to B, and `billing` has taken its place. */
  async function moved(): Promise<Hosts> {
    const hosts = await Hosts.started();
    for (const host of [hostA, hostB]) await arrive(hosts, 1, "orders", host);
    await arrive(hosts, 2, "billing", hostA);
    return hosts;
  }

  const hiddenAt = (hosts: Hosts, at: number): number =>
    [...hosts.member(at).node.directory.all()].filter(isHidden).length;

  it("is in no response, and each blocking query that it concerns wakes when it goes and when it returns", async () => {
    const hosts = await Hosts.started();
    await hosts.register(1, hostA, { Address: hostA, Tags: ["old"], Check: { ...ttl, Notes: "old" } });
    await hosts.register(1, hostB, { Address: hostB, Check: ttl });
    const paths = [
      ...["services", "service/web", "node/n1", "node-services/n1"].map((path) => `catalog/${path}`),
      ...["service/web", "checks/web", "node/n1", "state/any"].map((path) => `health/${path}`),
    ];
    const assertShown = async (isShown: boolean, change: () => Promise<void>): Promise<void> => {
      const waiting = [];
      for (const path of paths) {
        const { headers } = await hosts.member(3).send(`GET /v1/${path}`);
        waiting.push(hosts.member(3).send(`GET /v1/${path}?index=${headers["X-Consul-Index"]}&wait=5m`));
      }
      await change();
      await Promise.all(waiting);
      await hosts.wait(1000);
      for (const path of paths) {
        const seen = await Promise.all([1, 2, 3].map((at) => hosts.member(at).send(`GET /v1/${path}`)));
        for (const { text } of seen) assert.equal(text.includes('"old"'), isShown, path);
        assert.equal(new Set(seen.map(({ headers }) => headers["X-Consul-Index"])).size, 1, path);
      }
      for (const path of [
        "services",
        "checks",
        "service/w",
        "health/service/id/w",
        "health/service/name/web",
      ]) {
        const { text } = await hosts
          .member(1)
          .send(`GET /v1/agent/${path}`, undefined, { peer: `${hostA}:1` });
        assert.equal(text.includes('"old"'), isShown, path);
      }
      assert.equal(hosts.resolve(2, "web.service.consul"), isShown ? `${hostA} ${hostB}` : hostB);
      assert.equal(
        await hosts.member(2).ids("GET /v1/health/service/web"),
        isShown ? `w@${hostA}:80 w@${hostB}:80` : "w",
      );
    };
    await assertShown(false, () => arrive(hosts, 2, "metrics", hostA));
    await assertShown(true, () => arrive(hosts, 2, "metrics", hostB));
  });

  for (const order of ["ABC", "CBA", "BAC", "AB"])
    it(`returns when hosts that start together register a second service on its port, in the order ${order}`, async () => {
      const hosts = await Hosts.started();
      const all = [hostA, hostB, hostC];
      for (const [at, host] of all.entries()) await arrive(hosts, at + 1, "web", host);
      for (const name of order) await arrive(hosts, 1, "metrics", all["ABC".indexOf(name)] ?? "");
      // Nothing speaks for B while C lacks the second service.
      await assertOffered(hosts, "web", ...(order === "AB" ? [hostA, hostC] : all));
    });

  for (const order of [
    [hostA, hostB],
    [hostB, hostA],
  ])
    it(`stays listed after its witness has left, which came ${order[0] === hostA ? "late" : "in time"}`, async () => {
      const hosts = await Hosts.started();
      for (const host of [hostA, hostB]) await arrive(hosts, 1, "web", host);
      for (const host of order) await arrive(hosts, 1, "metrics", host);
      assert.equal(await hosts.put(1, hostB, "service/deregister/metrics-0"), 200);
      for (const status of ["fail", "pass"]) await hosts.put(1, hostB, `check/${status}/service:web-0`);
      hosts.cluster.kill(1);
      hosts.cluster.restart(1);
      await hosts.wait(12_000);
      await assertOffered(hosts, "web", hostA, hostB);
    });

  it("returns for good with a heartbeat from its own host, and with no other", async () => {
    const hosts = await moved();
    assert.equal(await hosts.put(3, hostC, `check/pass/service:orders-0@${hostA}:80`), 200);
    await assertOffered(hosts, "orders", hostB);
    assert.equal(await hosts.put(3, hostA, "check/pass/service:orders-0"), 200);
    await hosts.wait(5000);
    await assertOffered(hosts, "orders", hostA, hostB);
    await arrive(hosts, 2, "search", hostA);
    await assertOffered(hosts, "orders", hostB);
  });

  it("returns when it registers again, and keeps its maintenance", async () => {
    const hosts = await moved();
    assert.equal(await hosts.put(1, hostA, "service/maintenance/orders-0?enable=true"), 200);
    await arrive(hosts, 3, "orders", hostA);
    assert.equal((await hosts.entries(2, "orders")).length, 2);
    await assertOffered(hosts, "orders", hostB);
    assert.equal(await hosts.put(1, hostA, "service/maintenance/orders-0?enable=false"), 200);
    await assertOffered(hosts, "orders", hostA, hostB);
  });

  it("stays hidden while its successor, its newcomer and the members restart", async () => {
    const hosts = await moved();
    assert.equal(await hosts.put(1, hostB, "service/deregister/orders-0"), 200);
    assert.equal(await hosts.put(1, hostA, "service/deregister/billing-0"), 200);
    for (const at of [1, 2, 3]) {
      hosts.cluster.kill(at);
      hosts.cluster.restart(at, at === 3);
      await hosts.wait(6000);
    }
    assert.deepEqual(Object.keys(await hosts.member(3).value("GET /v1/catalog/services")), ["consul"]);
    assert.equal(await hosts.put(1, hostC, "check/pass/service:orders-0"), 404);
    await arrive(hosts, 2, "billing", hostA);
    await arrive(hosts, 2, "orders", hostC);
    await assertOffered(hosts, "orders", hostC);
    assert.deepEqual(
      [1, 2, 3].map((at) => hiddenAt(hosts, at)),
      [1, 1, 1],
    );
  });

  it("stays hidden when the newcomer follows the service from address to address", async () => {
    const hosts = await moved();
    for (const [next, left] of [
      [hostC, hostB],
      [hostD, hostC],
    ] as const) {
      await arrive(hosts, 3, "orders", next);
      await arrive(hosts, 2, "billing", left);
      await assertOffered(hosts, "orders", next);
    }
  });

  it("changes places with its successor when two services exchange their addresses again and again", async () => {
    const hosts = await Hosts.started();
    for (const [one, other] of [
      [hostA, hostB],
      [hostB, hostA],
      [hostA, hostB],
      [hostB, hostA],
    ] as const) {
      await arrive(hosts, 1, "orders", one);
      await arrive(hosts, 2, "billing", other);
      await assertOffered(hosts, "orders", one);
      await assertOffered(hosts, "billing", other);
    }
  });

  it("leaves its ID to the listed instance, and is deregistered by its long ID", async () => {
    for (const path of ["agent", "catalog"]) {
      const hosts = await moved();
      const deregister = async (ServiceID: string): Promise<void> => {
        if (path === "agent") await hosts.put(1, hostC, `service/deregister/${ServiceID}`);
        else await hosts.member(1).value("PUT /v1/catalog/deregister", { Node: "n1", ServiceID });
        await hosts.wait(200);
      };
      await deregister("orders-0");
      await assertOffered(hosts, "orders");
      assert.equal(hiddenAt(hosts, 2), 1);
      await deregister(`orders-0@${hostA}:80`);
      assert.equal(hiddenAt(hosts, 2), 0);
    }
  });

  it("does not keep the next one at its endpoint from being hidden, however many there are", async () => {
    const hosts = await Hosts.started();
    for (let count = 0; count < 20; count++)
      for (const host of [hostA, `10.0.2.${count}`]) await arrive(hosts, 1, `s${count}`, host);
    assert.equal(hiddenAt(hosts, 2), 19);
  });

  it("is removed only beyond 1,000 hidden instances, and after it has failed a check for an hour", async () => {
    const cluster = new ServiceCluster(1);
    const member = cluster.member(1);
    const { clock } = cluster.registry;
    await clock.advance(1000);
    const register = (Name: string, Address: string, Port: number, fields: object = {}) =>
      member.value(
        "PUT /v1/agent/service/register",
        { Name, ID: `${Name}-0`, Address, Port, ...fields },
        { peer: `${Address}:1` },
      );
    const hide = async (port: number, Status: string): Promise<void> => {
      await register(`s${port}`, hostA, port, { Check: { TTL: "100h", Status } });
      await clock.advance(1);
      await register(`s${port}`, hostB, port);
      await clock.advance(1);
      await register(`t${port}`, hostA, port);
      await clock.advance(1);
    };
    const hidden = () => [...member.node.directory.all()].filter(isHidden);
    for (let port = 1; port <= 1002; port++) await hide(port, port <= 3 ? "critical" : "passing");
    await clock.advance(3_600_000);
    assert.equal(hidden().length, 1002);
    await clock.advance(3_600_000);
    assert.equal(hidden().length, 1000);
    for (const port of [1003, 1004]) await hide(port, "passing");
    await clock.advance(3_600_000);
    assert.deepEqual(
      hidden().map(healthOf),
      Array.from({ length: 1001 }, () => "passing"),
    );
  });
});

it("one ID at one address is one instance after a partition in which it got two registry IDs", async () => {
  const hosts = await Hosts.started();
  await hosts.register(1, hostA, { Address: hostA });
  hosts.registry.isolate(1);
  await hosts.register(1, hostB, { Address: hostC, Port: 81 });
  await hosts.register(2, hostC, { Address: hostC });
  await hosts.heal();
  await assertOffered(hosts, "web", hostA, hostC);
});
