/**
 * Host-bound and floating services: what stays with a member, what fails with it, and whose instance an ID means.
 */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { hostMemberOf } from "@quorate/registry";
import { ApiKit } from "@quorate/testkit/fixtures/consul/api-kit";
import { alive, bare, dead } from "@quorate/testkit/fixtures/registry-cluster";
import { randomStream } from "@quorate/testkit/random";
import { answerSettingsDefault } from "../src/dns/dns-server.ts";
import { DnsResolver } from "../src/dns/resolver.ts";
import { prometheusRoutes } from "../src/routes/prometheus-routes.ts";
import { CatalogHealth } from "../src/services/session-health.ts";
import { Hosts, hostA, hostB, local, ttl } from "./hosts-kit.ts";
import { callerFrom } from "./services-kit.ts";

const probe = { TCP: "localhost:80", Interval: "1s" };

describe("a service that is registered from its member's host", () => {
  it("fails with the member within 5 s on every route, and returns with it", async () => {
    const hosts = await Hosts.started();
    await hosts.register(1, local);
    await hosts.register(1, hostA, { ID: "floating", Address: hostA });
    const { catalog } = hosts.member(2).services;
    const { clock } = hosts.registry;
    const { index } = await hosts.member(2).send("GET /v1/health/service/web?passing");
    hosts.cluster.kill(1);
    await hosts.wait(2000);
    const early = await hosts.member(2).send(`GET /v1/health/service/web?passing&index=${index}`);
    const woken = hosts.member(2).send(`GET /v1/health/service/web?passing&index=${early.index}`);
    const beganAtMs = clock.now();
    assert.doesNotMatch((await woken).text, /"ID":"w"/);
    assert.ok(clock.now() - beganAtMs <= 3000);
    const api = { demandService: () => undefined };
    const scraped = new ApiKit(
      prometheusRoutes({ catalog, api, callerOf: async () => callerFrom("") }),
      clock,
    );
    const dns = new DnsResolver(
      {
        catalog,
        directory: catalog.directory,
        clock,
        wallNow: () => 0,
        random: randomStream(1),
      },
      answerSettingsDefault,
    );
    for (const waitMs of [0, 5000]) {
      await hosts.wait(waitMs);
      assert.equal(await hosts.offered(2), "10.0.0.1:80");
      const { answers } = dns.answer({ name: "web.service.consul", type: "A" });
      assert.deepEqual(
        [...answers].map(({ record }) => record.data),
        [hostA],
      );
      assert.doesNotMatch(
        (await scraped.send("GET /prometheus/targets?health=passing")).text,
        /10\.0\.1\.1:80/,
      );
      assert.match((await scraped.send("GET /eureka/apps")).text, /10\.0\.1\.1<\/ipAddr><status>DOWN/);
    }
    const lost = (await hosts.entries(2)).find(({ Service }) => Service.ID === "w");
    assert.deepEqual(
      [lost?.Node.Node, lost?.Checks[0]?.CheckID, lost?.Checks[0]?.Status],
      ["n1", "serfHealth", "critical"],
    );
    assert.match(
      (await hosts.member(2).send("GET /v1/health/state/critical")).text,
      /"n1","CheckID":"serfHealth"/,
    );
    hosts.cluster.restart(1);
    await hosts.wait(2000);
    assert.equal(await hosts.offered(2), "10.0.0.1:80 10.0.1.1:80");
  });

  it("is probed and listed only by its member, as are the node's checks, whoever changes it", async () => {
    const hosts = await Hosts.started();
    const probers = new Set<number>();
    hosts.registry.looks = ({ id }) => (probers.add(id).has(1) && id === 1 ? alive : dead);
    await hosts.register(1, local, { Check: probe });
    await hosts.put(1, local, "check/register", { Name: "disk", ...probe });
    await hosts.put(2, local, "check/register", { Name: "more", ServiceID: "w", ...ttl });
    await hosts.put(3, hostA, "check/register", { Name: "other", ServiceID: "w", ...ttl });
    await hosts.put(3, hostA, "check/deregister/more");
    for (const isOn of [true, false]) await hosts.put(2, hostB, `service/maintenance/w?enable=${isOn}`);
    hosts.cluster.kill(1);
    await hosts.wait(10_000);
    hosts.cluster.restart(1);
    await hosts.wait(5000);
    assert.deepEqual([...probers], [1]);
    assert.equal(await hosts.offered(2), "10.0.1.1:80");
    assert.deepEqual(await Promise.all([1, 2, 3].map((at) => hosts.listed(at, "services"))), ["w", "", ""]);
    assert.deepEqual(await Promise.all([1, 2].map((at) => hosts.listed(at, "checks"))), [
      "service:w other disk",
      "",
    ]);
    assert.equal(hosts.member(1).node.instance("consul-nodes", "n1")?.attributes["registeredFrom"], local);
    const sessions = new CatalogHealth(hosts.member(1).services.catalog);
    const session = { node: "n1", nodeChecks: ["serfHealth", "disk"], serviceChecks: ["other"] };
    assert.equal(sessions.problem(session), null);
    await hosts.put(2, hostB, "check/fail/other");
    assert.equal(sessions.problem(session), "Check 'other' is in critical state");
  });

  it("stays available while its heartbeats reach another member, even if its own is removed", async () => {
    const hosts = await Hosts.started();
    await hosts.register(1, "10.0.1.1", { Check: ttl });
    await hosts.register(1, local, { ID: "plain", Port: 81 });
    hosts.cluster.kill(1);
    await hosts.wait(6000);
    assert.equal(await hosts.put(2, "10.0.1.1", "check/pass/service:w"), 200);
    assert.deepEqual([await hosts.offered(3), await hosts.listed(2, "services")], ["10.0.1.1:80", ""]);
    hosts.cluster.remove(1);
    await hosts.wait(1000);
    assert.deepEqual(
      [await hosts.member(3).ids("GET /v1/health/service/web"), await hosts.offered(3)],
      ["w", "10.0.1.1:80"],
    );
    assert.equal(hosts.member(3).node.instance("consul-nodes", "n1"), null);
  });

  it("is rejected with the reason by a member that was removed", async () => {
    const hosts = await Hosts.started();
    hosts.cluster.remove(1);
    await hosts.wait(1000);
    const { status, text } = await hosts.member(1).send("PUT /v1/agent/service/register", { Name: "web" });
    assert.deepEqual([status, text], [500, "this member is not in the cluster; use another member"]);
  });

  it("leaves a session's check unchecked when its member dies, unlike a floating service", async () => {
    const hosts = await Hosts.started();
    await hosts.register(1, local, { Check: ttl });
    await hosts.register(1, hostA, { ID: "f", Address: hostA, Check: ttl });
    const sessions = new CatalogHealth(hosts.member(2).services.catalog);
    // Clients from before Consul 1.7 name service checks in the same list as node checks.
    const bound = { node: "n1", nodeChecks: ["service:w"], serviceChecks: [] };
    const floating = { node: "n1", nodeChecks: [], serviceChecks: ["service:f"] };
    assert.deepEqual([sessions.problem(bound), sessions.isUnchecked(bound)], [null, false]);
    assert.equal(sessions.isDown("n1"), false);
    hosts.cluster.kill(1);
    await hosts.wait(10_000);
    assert.deepEqual([sessions.isDown("n1"), sessions.isUnchecked(bound)], [true, true]);
    assert.deepEqual([sessions.problem(floating), sessions.isUnchecked(floating)], [null, false]);
    await hosts.put(3, hostA, "check/fail/service:f");
    assert.equal(sessions.problem(floating), "Check 'service:f' is in critical state");
  });

  it("is reached by catalog writes and sessions that spell its node in another case", async () => {
    const hosts = await Hosts.started();
    await hosts.register(1, local);
    const member = hosts.member(2);
    const write = (route: string, body: object) => member.value(`PUT /v1/catalog/${route}`, body);
    const Service = { ID: "w", Service: "web", Tags: ["primary"] };
    await write("register", { Node: "N1", SkipNodeUpdate: true, Service });
    for (const Node of ["Ext", "EXT"]) await write("register", { Node, Address: hostA, Service });
    const listed = (await hosts.entries(2, "web?near=N1")).map(
      ({ Node, Service }) => `${Node.Node} ${Service.Tags.join()}`,
    );
    assert.deepEqual(listed, ["n1 primary", "Ext primary"]);
    assert.equal(new CatalogHealth(member.services.catalog).spelling("N1"), "n1");
    await write("deregister", { Node: "N1", ServiceID: "w" });
    await write("deregister", { Node: "ext" });
    assert.deepEqual(await hosts.entries(2), []);
  });

  it("can be removed at any member while its host is dead", async () => {
    const hosts = await Hosts.started();
    for (const ID of ["unique", "w", "last"]) await hosts.register(1, local, { ID });
    await hosts.register(2, local);
    hosts.cluster.kill(1);
    await hosts.wait(6000);
    assert.equal(await hosts.put(3, local, "service/deregister/unique"), 200);
    await hosts.member(3).value("PUT /v1/catalog/deregister", { Node: "n1", ServiceID: "w" });
    assert.equal((await hosts.entries(3)).length, 2);
    for (const Node of ["n1", "n2"]) await hosts.member(3).value("PUT /v1/catalog/deregister", { Node });
    hosts.cluster.restart(1);
    await hosts.wait(6000);
    assert.equal(await hosts.offered(1), "10.0.1.2:80");
  });

  it("does not run the probes that a remote client left under its ID", async () => {
    const hosts = await Hosts.started();
    await hosts.register(1, hostA, { Address: hostA, Check: probe });
    await hosts.register(1, local, { Address: hostA });
    assert.equal(await hosts.listed(1, "checks"), "");
    assert.equal(await hosts.put(1, hostA, "check/register", { Name: "c", ServiceID: "w", ...probe }), 400);
    await hosts.put(1, local, "check/register", { Name: "disk", ...probe });
    assert.equal(await hosts.put(1, hostA, "check/register", { Name: "c", ...probe }), 400);
  });

  it("is changed, not duplicated, by a catalog registration with its node and ID", async () => {
    const hosts = await Hosts.started();
    for (const at of [1, 2])
      await hosts.register(at, local, { EnableTagOverride: true, Tags: ["old"], Check: ttl });
    const Service = { ID: "w", Service: "web", Tags: ["new"] };
    await hosts.member(3).value("PUT /v1/catalog/register", { Node: "n2", Address: "10.0.1.2", Service });
    const seen = (await hosts.entries(3)).map(
      ({ Node, Service: { Tags, Port }, Checks }) => `${Node.Node} ${Tags[0]} ${Port} ${Checks.length}`,
    );
    assert.deepEqual(seen, ["n1 old 80 2", "n2 new 80 2"]);
    assert.deepEqual(hosts.member(3).node.directory.instances("default", "web").map(hostMemberOf), [1, 2]);
  });
});

describe("a check definition", () => {
  it("may omit the host, and keeps the TLS settings of an http: URL for a redirect", async () => {
    const hosts = await Hosts.started();
    const probes = [{ TCP: ":80" }, { GRPC: ":81/web" }, { HTTP: "http://:82/", TLSSkipVerify: true }];
    await hosts.register(1, local, { Checks: probes.map((each) => ({ ...each, Interval: "1s" })) });
    const targets = hosts
      .member(1)
      .node.instance("default", "w")
      ?.checks.map(({ probe: each }) =>
        each.kind === "http" ? [each.url, each.tls?.skipVerify] : "target" in each && each.target,
      );
    assert.deepEqual(targets, ["0.0.0.0:80", "0.0.0.0:81", ["http://0.0.0.0:82/", true]]);
  });
});

describe("service maintenance", () => {
  it("gets 404 if the member that checks the instance has removed it", async () => {
    const hosts = await Hosts.started();
    await hosts.register(1, hostA, { Address: hostA });
    hosts.registry.cutOneWay(2, 3);
    hosts.member(2).node.deregister("default", "w", "client", "a client");
    await hosts.wait(100);
    assert.equal(await hosts.offered(3), "10.0.0.1:80");
    assert.equal(await hosts.put(3, hostA, "service/maintenance/w?enable=true"), 404);
  });
});

describe("node maintenance", () => {
  it("hides the node's own services, and no floating one that moved from or to it", async () => {
    const hosts = await Hosts.started();
    await hosts.register(1, local);
    await hosts.register(1, hostA, { ID: "floating", Address: hostA });
    await hosts.put(1, local, "maintenance?enable=true");
    assert.equal(await hosts.offered(2), "");
    hosts.cluster.kill(1);
    await hosts.wait(8000);
    hosts.cluster.restart(1);
    for (const at of [2, 3]) await hosts.put(at, local, "maintenance?enable=true");
    await hosts.wait(6000);
    assert.equal(await hosts.offered(2), "10.0.0.1:80");
    await hosts.put(1, local, "maintenance?enable=false");
    assert.equal(await hosts.offered(2), "10.0.0.1:80 10.0.1.1:80");
  });
});

describe("one ID on two hosts", () => {
  type Client = readonly [at: number, from: string, fields: object];
  const pairs: Readonly<Record<string, readonly [Client, Client]>> = {
    "host-bound": [
      [1, local, {}],
      [2, local, {}],
    ],
    "host-bound, on loopback": [
      [1, local, { Address: local }],
      [2, local, { Address: local }],
    ],
    floating: [
      [1, hostA, { Address: hostA }],
      [2, hostB, { Address: hostB }],
    ],
    "floating, without addresses, at one member": [
      [1, hostA, {}],
      [1, hostB, {}],
    ],
    "without an ID, on loopback": [
      [1, local, { ID: "web", Address: local }],
      [2, local, { ID: "web", Address: local }],
    ],
  };
  const register = (hosts: Hosts, [at, from, fields]: Client, tag: string): Promise<void> =>
    hosts.register(at, from, { ...fields, Tags: [tag], Check: { CheckID: "c", ...ttl } });
  const deregister = (hosts: Hosts, [at, from, fields]: Client): Promise<number> =>
    hosts.put(at, from, `service/deregister/${"ID" in fields ? "web" : "w"}`);
  const tags = async (hosts: Hosts, query = "web"): Promise<string> =>
    (await hosts.entries(3, query))
      .flatMap(({ Service }) => Service.Tags)
      .sort()
      .join(" ");

  it("gives a check's reports to the host's latest service with that check ID", async () => {
    const hosts = await Hosts.started();
    for (const [at, tag] of ["old", "new"].entries())
      await register(hosts, [1, hostA, { ID: tag, Port: 80 + at }], tag);
    assert.equal(await hosts.put(1, hostA, "check/fail/c"), 200);
    assert.equal(await tags(hosts, "web?passing"), "old");
  });

  for (const [name, [one, other]] of Object.entries(pairs)) {
    for (const isPartitioned of one[0] === other[0] ? [false] : [false, true])
      it(`is two instances, and each host accesses only its own (${name}${isPartitioned ? ", across a partition" : ""})`, async () => {
        const hosts = await Hosts.started();
        if (isPartitioned) hosts.registry.isolate(1);
        await register(hosts, one, "one");
        await register(hosts, other, "other");
        if (isPartitioned) await hosts.heal();
        await register(hosts, other, "other");
        assert.equal(await tags(hosts), "one other");
        await hosts.put(other[0], other[1], "check/fail/c");
        assert.equal(await tags(hosts, "web?passing"), "one");
        assert.deepEqual([await deregister(hosts, one), await deregister(hosts, one)], [200, 404]);
        assert.equal(await hosts.put(one[0], one[1], "check/pass/c"), 404);
        assert.equal(await tags(hosts), "other");
        // It is unique again for everybody else.
        assert.equal(await deregister(hosts, [3, "10.0.0.9", other[2]]), 200);
        assert.equal(await tags(hosts), "");
      });
  }

  const [one, other] = pairs["floating"] as readonly [Client, Client];

  it("survives on one side of a partition when the other side registers and deregisters it", async () => {
    for (const order of [
      [one, other],
      [other, one],
    ]) {
      const hosts = await Hosts.started();
      hosts.registry.isolate(1);
      for (const client of order) await register(hosts, client, client[1]);
      await deregister(hosts, other);
      await hosts.heal();
      assert.equal(await tags(hosts), hostA);
    }
  });

  it("is safe from a repeated deregistration after the member has restarted", async () => {
    const hosts = await Hosts.started();
    for (const client of [one, other]) await register(hosts, client, client[1]);
    await deregister(hosts, one);
    hosts.cluster.kill(1);
    hosts.cluster.restart(1);
    assert.deepEqual([await deregister(hosts, one), await hosts.put(1, hostA, "check/fail/c")], [404, 404]);
    assert.equal(await tags(hosts, "web?passing"), hostB);
  });

  it("does not revive an instance that was deregistered before another host took the ID", async () => {
    const hosts = await Hosts.started();
    await register(hosts, one, "one");
    hosts.registry.isolate(1);
    await deregister(hosts, [2, hostA, {}]);
    await register(hosts, other, "other");
    await hosts.heal();
    assert.equal(await tags(hosts), "other");
  });

  it("gives the first instance its plain registry ID, and lists names that select each", async () => {
    const hosts = await Hosts.started();
    for (const client of [one, other]) await register(hosts, client, client[1]);
    assert.equal(hosts.registry.seen(3), "w w@10.0.0.2:80");
    assert.match(
      await hosts.member(3).refusal("PUT /v1/agent/service/deregister/w"),
      /^400 .* any of w@10\.0\.0\.1:80, w@10\.0\.0\.2:80/,
    );
    await hosts.put(3, local, "service/deregister/w@10.0.0.1:80");
    assert.equal(await tags(hosts), hostB);
  });

  it("has alias checks that follow their own host's service, in any order of registration", async () => {
    const hosts = await Hosts.started();
    await hosts.register(1, local, { Name: "db", ID: "db-1", Check: ttl });
    for (const at of [1, 2]) await hosts.register(at, local, { Check: { AliasService: "db-1" } });
    await hosts.register(2, local, { Name: "db", ID: "db-1", Check: { TTL: "1h" } });
    await hosts.wait(4000);
    assert.equal(await hosts.offered(3), "10.0.1.1:80");
  });

  it("does not let an agent's client reach a service of an external node", async () => {
    const hosts = await Hosts.started();
    const Service = { ID: "w", Service: "web", Port: 80 };
    for (const body of [{ Address: "10.9.0.1", Service }, { Address: "10.9.0.2" }])
      await hosts.member(1).value("PUT /v1/catalog/register", { Node: "h1", ...body });
    assert.equal(await hosts.put(1, "10.0.0.9", "service/deregister/w"), 404);
    assert.equal(await hosts.offered(1), "10.9.0.2:80");
  });
});

describe("one instance", () => {
  it("stays one wherever its endpoint is registered, and when its client changes the endpoint", async () => {
    const hosts = await Hosts.started();
    for (const [at, from] of [
      [1, local],
      [2, local],
      [3, hostB],
      [1, hostA],
    ] as const)
      await hosts.register(at, from, { Address: hostA });
    await hosts.register(2, hostA, { Address: "10.0.0.7", Port: 81 });
    assert.deepEqual([hosts.registry.seen(3), await hosts.offered(3)], ["w", "10.0.0.7:81"]);
  });

  it("stays one when the sides of a partition give it different registry IDs", async () => {
    const hosts = await Hosts.started();
    hosts.registry.isolate(1);
    await hosts.register(1, hostB, { Address: hostB });
    for (const at of [1, 2]) await hosts.register(at, hostA, { Address: hostA });
    await hosts.heal();
    assert.equal(await hosts.offered(3), "10.0.0.1:80 10.0.0.2:80");
  });

  it("from an earlier release's journal is bound when it is registered again, even after a takeover", async () => {
    const hosts = await Hosts.started();
    const stored = { registeredFrom: local };
    for (const instance of [
      { ...bare("w"), address: "10.0.1.1", attributes: { ...stored, addressOf: "node" } },
      {
        ...bare("web@10.0.1.1:80"),
        address: "10.0.1.1",
        attributes: { ...stored, addressOf: "node", consulId: "web" },
      },
      { ...bare("on-loopback"), address: local, attributes: stored },
    ])
      hosts.member(2).node.register(instance);
    await hosts.wait(200);
    for (const fields of [{ Port: 81 }, { ID: "web" }, { ID: "on-loopback", Address: local }])
      await hosts.register(1, local, fields);
    assert.deepEqual(hosts.member(3).node.directory.instances("default", "web").map(hostMemberOf), [1, 1, 1]);
  });
});

describe("a registration of an unchanged endpoint", () => {
  it("does not affect other hosts' instances that a takeover moved to the same node", async () => {
    const hosts = await Hosts.started();
    const attributes = { registeredFrom: local, consulId: "web" };
    for (const address of [hostA, hostB])
      hosts.member(2).node.register({ ...bare(`web@${address}:80`), address, attributes });
    await hosts.register(2, local, { ID: "web", Address: hostB });
    assert.equal(await hosts.offered(3), "10.0.0.1:80 10.0.0.2:80");
    // One remote client deploys a service without an ID to two agents.
    const db = (Address: string) => ({ Name: "db", ID: "db", Address });
    for (const [at, address] of [
      [1, hostA],
      [2, hostB],
      [2, hostA],
    ] as const)
      await hosts.register(at, "10.0.0.9", db(address));
    assert.equal(await hosts.offered(3, "db"), "10.0.0.1:80 10.0.0.2:80");
  });
});
