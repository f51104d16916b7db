/** With `per-host` IDs: the instance that a container leaves behind when it returns at another address. */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { Hosts, hostA, hostB, ttl } from "./hosts-kit.ts";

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
    it(`is removed when another service registers its endpoint${isolated === 0 ? "" : `, after a partition of member ${isolated}`}`, async () => {
      const hosts = await Hosts.started();
      await arrive(hosts, 1, "orders", hostA);
      if (isolated !== 0) hosts.registry.isolate(isolated);
      await arrive(hosts, 2, "orders", hostB);
      await arrive(hosts, 3, "billing", hostA);
      if (isolated !== 0) await hosts.heal();
      await assertOffered(hosts, "orders", hostB);
      await assertOffered(hosts, "billing", hostA);
      const warnings = [1, 2, 3].flatMap((at) => hosts.member(at).sharedIdWarnings);
      assert.match(warnings.join("\n"), /removing the instance of the service ID "orders-0" at 10\.0\.0\.1/);
    });

  it("is removed when two services exchange their addresses", async () => {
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
    it(`${hasFailed ? "is removed if its check has failed" : "stays if its check has kept passing"} since the ID moved`, async () => {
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

  it("is removed under authentication only by a request from its address", async () => {
    const hosts = await Hosts.started();
    hosts.cluster.isOpen = false;
    for (const host of [hostA, hostB]) await arrive(hosts, 1, "orders", host);
    await arrive(hosts, 1, "billing", hostA, hostC);
    await assertOffered(hosts, "orders", hostA, hostB);
    await arrive(hosts, 1, "billing", hostA);
    await assertOffered(hosts, "orders", hostB);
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
