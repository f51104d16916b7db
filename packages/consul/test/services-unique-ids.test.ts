/** A service that returns under its ID, at another address or through another balancer node. */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { IdMode } from "@quorate/registry-server";
import { alive, dead } from "@quorate/testkit/fixtures/registry-cluster";
import { randomStream } from "@quorate/testkit/random";
import { answerSettingsDefault } from "../src/dns/dns-server.ts";
import { DnsResolver } from "../src/dns/resolver.ts";
import { CatalogHealth } from "../src/services/session-health.ts";
import { Hosts, hostA, hostB, local, ttl } from "./hosts-kit.ts";

const [hostC, operator] = ["10.0.0.3", "10.0.0.9"];
const timeout = 60_000;

function choose(hosts: Hosts, ids: IdMode, members = [1, 2, 3]): void {
  for (const member of members) hosts.cluster.idModes.set(member, ids);
}

async function started(ids: IdMode): Promise<Hosts> {
  const hosts = await Hosts.started();
  choose(hosts, ids);
  return hosts;
}

/** A container registers its own address. */
function arrive(hosts: Hosts, at: number, host: string, fields: object = {}): Promise<void> {
  return hosts.register(at, host, { Address: host, Check: ttl, ...fields });
}

async function assertOffered(hosts: Hosts, expected: string): Promise<void> {
  for (const at of [1, 2, 3]) assert.equal(await hosts.offered(at), expected, `at member ${at}`);
}

describe("with unique IDs, a registration", { timeout }, () => {
  for (const [name, ID] of [
    ["an ID", "w"],
    ["no ID", ""],
    ["the longest ID", "w".repeat(255)],
  ] as const)
    it(`with ${name} replaces the former instance in health queries and DNS, at any member`, async () => {
      const hosts = await started("unique");
      const { catalog } = hosts.member(3).services;
      const { clock } = hosts.registry;
      const source = {
        catalog,
        directory: catalog.directory,
        clock,
        wallNow: () => 0,
        random: randomStream(1),
      };
      const dns = new DnsResolver(source, answerSettingsDefault);
      for (const [at, host] of [
        [1, hostA],
        [1, hostB],
        [2, hostC],
        [3, hostA],
      ] as const) {
        await arrive(hosts, at, host, { ID, Check: { CheckID: "c", ...ttl } });
        await assertOffered(hosts, `${host}:80`);
        assert.equal(await hosts.member(2).ids("GET /v1/health/service/web"), ID || "web");
        const { answers } = dns.answer({ name: "web.service.consul", type: "A" });
        assert.deepEqual(
          [...answers].map(({ record }) => record.data),
          [host],
        );
      }
      assert.deepEqual(hosts.member(1).sharedIdWarnings, []);
    });

  it("ends the probes of the former address, whatever the IDs of their checks", async () => {
    const hosts = await started("unique");
    hosts.registry.looks = () => alive;
    for (const host of [hostA, hostB])
      await arrive(hosts, 1, host, { Check: { CheckID: host, TCP: `${host}:80`, Interval: "1s" } });
    await hosts.wait(3000);
    assert.equal(await hosts.listed(1, "checks"), hostB);
    await assertOffered(hosts, `${hostB}:80`);
  });

  for (const at of [1, 2])
    it(`at member ${at} gets the whole time to become healthy, however long the former instance was critical`, async () => {
      const hosts = await started("unique");
      const probed = (host: string) => ({
        Check: { TCP: `${host}:80`, Interval: "1s", DeregisterCriticalServiceAfter: "1m" },
      });
      hosts.registry.looks = () => dead;
      await arrive(hosts, 1, hostA, probed(hostA));
      await hosts.wait(55_000);
      await arrive(hosts, at, hostB, probed(hostB));
      await hosts.wait(40_000);
      hosts.registry.looks = () => alive;
      await hosts.wait(3000);
      await assertOffered(hosts, `${hostB}:80`);
    });

  it("keeps the maintenance of its ID, and is reached by that ID from every host", async () => {
    const hosts = await started("unique");
    await arrive(hosts, 1, hostA);
    assert.equal(await hosts.put(3, operator, "service/maintenance/w?enable=true"), 200);
    await arrive(hosts, 2, hostB);
    await assertOffered(hosts, "");
    for (const [at, from] of [
      [1, hostA],
      [3, operator],
      [3, local],
    ] as const) {
      assert.equal(await hosts.put(at, from, "service/maintenance/w?enable=false"), 200);
      assert.equal(await hosts.put(at, from, "check/fail/service:w"), 200);
      await assertOffered(hosts, "");
      assert.equal(await hosts.put(at, from, "check/pass/service:w"), 200);
      await assertOffered(hosts, `${hostB}:80`);
    }
    assert.equal(await hosts.put(3, operator, "service/deregister/w"), 200);
    assert.deepEqual(await hosts.entries(1), []);
  });

  it("passes its check to the sessions that name it", async () => {
    const hosts = await started("per-host");
    for (const host of [hostA, hostB]) await arrive(hosts, 1, host);
    choose(hosts, "unique");
    const health = new CatalogHealth(hosts.member(1).services.catalog);
    const checks = { node: "n1", nodeChecks: [], serviceChecks: ["service:w"] };
    await arrive(hosts, 1, hostB);
    const session = { ...checks, origin: health.originOf(checks, hostB) };
    await hosts.register(1, hostC, { Address: hostB, Check: ttl });
    assert.equal(health.problem(session), null);
    await hosts.put(2, hostB, "check/fail/service:w");
    assert.match(health.problem(session) ?? "", /critical/);
  });

  it("leaves host-bound services with its ID to their members", async () => {
    const hosts = await started("unique");
    for (const at of [1, 2]) await hosts.register(at, local, { Check: ttl });
    for (const host of [hostA, hostB]) await arrive(hosts, 1, host);
    await hosts.register(2, local, { Port: 81, Check: ttl });
    await assertOffered(hosts, `${hostB}:80 10.0.1.1:80 10.0.1.2:81`);
    const deregister = (from: string) => hosts.put(1, from, "service/deregister/w");
    assert.deepEqual([await deregister(local), await deregister(local)], [200, 404]);
    assert.equal(await deregister(operator), 200);
    await assertOffered(hosts, "10.0.1.2:81");
  });

  it("replaces an instance that its member restored from the journal", async () => {
    const hosts = await started("unique");
    await arrive(hosts, 1, hostA);
    await hosts.wait(2000);
    for (const at of [1, 2, 3]) hosts.cluster.kill(at);
    for (const at of [2, 3]) hosts.cluster.restart(at);
    await arrive(hosts, 2, hostB);
    hosts.cluster.restart(1);
    await hosts.wait(12_000);
    await assertOffered(hosts, `${hostB}:80`);
  });
});

describe("with unique IDs, the later registration wins when a partition heals", { timeout }, () => {
  const preparations: Readonly<Record<string, (hosts: Hosts, first: number) => Promise<void>>> = {
    "of a new ID": async () => undefined,
    "of a known ID": async (hosts) => {
      await hosts.heal();
      await arrive(hosts, 3, hostC);
      hosts.registry.isolate(1);
    },
    "of an ID that hosts shared before": async (hosts) => {
      await hosts.heal();
      choose(hosts, "per-host");
      for (const host of [hostB, hostA, hostC]) await arrive(hosts, 3, host);
      choose(hosts, "unique");
      hosts.registry.isolate(1);
    },
    "over one at a member without the setting": async (hosts, first) => choose(hosts, "per-host", [first]),
  };
  for (const [first, second] of [
    [1, 2],
    [2, 1],
  ] as const) {
    for (const [name, prepare] of Object.entries(preparations))
      it(`${name}, at member ${second}`, async () => {
        const hosts = await started("unique");
        hosts.registry.isolate(1);
        await prepare(hosts, first);
        await arrive(hosts, first, hostA);
        await hosts.wait(8000);
        await arrive(hosts, second, hostB);
        await hosts.heal();
        await assertOffered(hosts, `${hostB}:80`);
      });

    for (const bound of [first, second])
      it(`at member ${second}, while a host-bound service of member ${bound} has the registry ID`, async () => {
        const hosts = await started("unique");
        hosts.registry.isolate(1);
        await hosts.register(bound, local);
        await arrive(hosts, first, hostA);
        await arrive(hosts, second, hostB);
        await hosts.heal();
        await assertOffered(hosts, `${hostB}:80 10.0.1.${bound}:80`);
      });
  }
});

describe("a change of the setting", { timeout }, () => {
  it("to unique keeps shared IDs until they are registered again", async () => {
    const hosts = await started("per-host");
    for (const [at, host] of [hostA, hostB].entries()) await arrive(hosts, at + 1, host);
    choose(hosts, "unique");
    hosts.cluster.kill(2);
    hosts.cluster.restart(2);
    await hosts.put(1, hostB, "check/fail/service:w");
    await hosts.wait(5000);
    await assertOffered(hosts, `${hostA}:80`);
    assert.equal((await hosts.entries(3)).length, 2);
    await arrive(hosts, 3, hostC);
    assert.equal(hosts.registry.seen(1), "w");
    assert.equal(await hosts.put(2, hostB, "check/pass/service:w"), 200);
    await assertOffered(hosts, `${hostC}:80`);
  });

  it("to per-host gives the instance to its last host, and lets others share the ID", async () => {
    const hosts = await started("unique");
    for (const host of [hostA, hostB]) await arrive(hosts, 1, host);
    choose(hosts, "per-host");
    await arrive(hosts, 1, hostA);
    await assertOffered(hosts, `${hostA}:80 ${hostB}:80`);
    const deregister = () => hosts.put(1, hostA, "service/deregister/w");
    assert.deepEqual([await deregister(), await deregister()], [200, 404]);
    await arrive(hosts, 2, hostB, { Port: 81 });
    await assertOffered(hosts, `${hostB}:81`);
  });
});

describe("one ID with one routable address, from two hosts with different ports", { timeout }, () => {
  async function registered(ids: IdMode, at: number, isPartitioned: boolean): Promise<Hosts> {
    const hosts = await started(ids);
    if (isPartitioned) hosts.registry.isolate(1);
    await hosts.register(1, hostA, { Address: hostC, Check: ttl });
    await hosts.register(at, hostB, { Address: hostC, Port: 81, Check: ttl });
    await hosts.heal();
    return hosts;
  }

  for (const [where, at, isPartitioned] of [
    ["at one member", 1, false],
    ["at two members", 2, false],
    ["across a partition", 2, true],
  ] as const) {
    for (const ids of ["per-host", "unique"] as const)
      it(`is one instance with ${ids} IDs, ${where}`, async () => {
        const hosts = await registered(ids, at, isPartitioned);
        await assertOffered(hosts, `${hostC}:81`);
        assert.equal(await hosts.put(1, hostA, "check/fail/service:w"), 200);
        await assertOffered(hosts, "");
      });
  }
});

describe("with per-host IDs, a member", { timeout }, () => {
  it("keeps the instances of hosts that give no routable address", async () => {
    for (const Address of ["", "localhost"]) {
      const hosts = await started("per-host");
      for (const [at, from] of [hostA, hostB].entries())
        await hosts.register(1, from, { Address, Port: 80 + at });
      assert.equal((await hosts.entries(2)).length, 2);
    }
  });

  it("logs once that an ID has a second floating instance, and names the setting", async () => {
    const hosts = await started("per-host");
    for (const at of [1, 2]) await hosts.register(at, local);
    for (const at of [1, 2]) await arrive(hosts, at, hostA);
    assert.deepEqual(hosts.member(1).sharedIdWarnings, []);
    for (const host of [hostB, hostC, hostB]) await arrive(hosts, 1, host);
    const [warning = "", ...others] = hosts.member(1).sharedIdWarnings;
    assert.match(
      warning,
      /"w" has instances at 10\.0\.0\.1:80 and 10\.0\.0\.2:80; .* namespace default --ids unique$/,
    );
    assert.deepEqual(others, []);
  });
});
