/** `catalog/*` and `health/*`: their responses, and when their blocking queries wake. */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import type { Seen } from "@quorate/testkit/fixtures/consul/api-kit";
import type { HealthCheck } from "../src/services/description.ts";
import { ServiceCluster, type ServiceMember } from "./services-kit.ts";

type Values = Readonly<Record<string, unknown>>;

const register = "PUT /v1/agent/service/register";

function one(): ServiceMember {
  return new ServiceCluster().member(1);
}

/** Three instances: one passes, one warns, one is critical. */
async function three(): Promise<ServiceMember> {
  const member = one();
  for (const [id, Status] of [
    ["w1", "passing"],
    ["w2", "warning"],
    ["w3", "critical"],
  ] as const)
    await member.value(register, {
      ...{ Name: "web", ID: id, Port: 80, Tags: ["v1", id.toUpperCase()], Meta: { version: id.slice(1) } },
      Check: { TTL: "1h", Status },
    });
  return member;
}

describe("the catalog", () => {
  it("lists services with all their tags, including the cluster's own service", async () => {
    const member = await three();
    assert.deepEqual(await member.value("GET /v1/catalog/services"), {
      consul: [],
      web: ["W1", "W2", "W3", "v1"],
    });
    const wanted = async (query: string): Promise<unknown> =>
      member.value(`GET /v1/catalog/services?${query}`);
    assert.deepEqual(await wanted("filter=ServiceMeta.version==1"), { web: ["W1", "v1"] });
    assert.deepEqual(await wanted("node-meta=rack:1&filter=ServiceName==consul"), { consul: [] });
    assert.deepEqual(await wanted("node-meta=rack:2"), {});
  });

  it("describes instances in a flat list, whatever their health", async () => {
    const member = await three();
    const found = await member.value<readonly Values[]>("GET /v1/catalog/service/web");
    assert.equal(found.length, 3);
    const { CreateIndex, ModifyIndex, ...first } = found[0] ?? {};
    assert.ok(Number(CreateIndex) > 0 && Number(ModifyIndex) > 0);
    assert.deepEqual(first, {
      ID: "00000000-0000-0000-0000-000000000001",
      Node: "n1",
      Address: "10.0.1.1",
      Datacenter: "dc1",
      TaggedAddresses: { lan: "10.0.1.1", wan: "10.0.1.1" },
      NodeMeta: { rack: "1" },
      ServiceKind: "",
      ServiceID: "w1",
      ServiceName: "web",
      ServiceTags: ["v1", "W1"],
      ServiceAddress: "",
      ServiceTaggedAddresses: {},
      ServiceWeights: { Passing: 1, Warning: 1 },
      ServiceMeta: { version: "1" },
      ServicePort: 80,
      ServiceSocketPath: "",
      ServiceEnableTagOverride: false,
      ServiceProxy: {},
      ServiceConnect: {},
    });
    const count = async (query: string): Promise<number> =>
      (await member.value<readonly unknown[]>(`GET /v1/catalog/service/web?${query}`)).length;
    assert.equal(await count("tag=V1"), 3);
    assert.equal(await count("tag=v1&tag=w2"), 1);
    assert.equal(await count("tag=v1&tag=v2"), 0);
    assert.equal(await count("node-meta=rack:2"), 0);
    assert.equal(
      await count(`filter=${encodeURIComponent("ServicePort == 80 and ServiceMeta.version != 3")}`),
      2,
    );
    assert.deepEqual(await member.value("GET /v1/catalog/service/nope"), []);
    assert.match(
      await member.refusal("GET /v1/catalog/service/web?filter=Nope==1"),
      /^400 .*Selector "Nope" is not valid/,
    );
    assert.equal(await member.refusal("GET /v1/catalog/service/"), "400 Missing service name");
  });

  it("lists members as nodes, with their metadata", async () => {
    const cluster = new ServiceCluster(2);
    await cluster.registry.clock.advance(1000);
    const member = cluster.member(1);
    const nodes = await member.value<readonly Values[]>("GET /v1/catalog/nodes");
    assert.deepEqual(
      nodes.map(({ Node, Meta }) => [Node, Meta]),
      [
        ["n1", { rack: "1" }],
        ["n2", { rack: "2" }],
      ],
    );
    assert.equal((await member.value<readonly Values[]>("GET /v1/catalog/nodes?node-meta=rack:2")).length, 1);
    assert.equal((await member.value<readonly Values[]>("GET /v1/catalog/nodes?filter=Node==n1")).length, 1);
    await member.value(register, { Name: "web" });
    const node = await member.value<{ readonly Services: Values }>("GET /v1/catalog/node/n1");
    assert.deepEqual(Object.keys(node.Services), ["consul", "web"]);
    const listed = await member.value<{ readonly Services: readonly Values[] }>(
      "GET /v1/catalog/node-services/n1?filter=Service==web",
    );
    assert.deepEqual(
      listed.Services.map(({ ID }) => ID),
      ["web"],
    );
    assert.equal(await member.value("GET /v1/catalog/node/nope"), null);
    assert.deepEqual(await member.value("GET /v1/catalog/node-services/nope"), { Node: null, Services: [] });
  });
});

describe("the health API", () => {
  it("returns nodes, services and checks together; ?passing requires every check to pass", async () => {
    const member = await three();
    assert.equal(await member.ids("GET /v1/health/service/web"), "w1 w2 w3");
    for (const passing of ["passing", "passing=1", "passing=true"])
      assert.equal(await member.ids(`GET /v1/health/service/web?${passing}`), "w1");
    for (const passing of ["passing=false", "passing=0"])
      assert.equal(await member.ids(`GET /v1/health/service/web?${passing}`), "w1 w2 w3");
    assert.equal(
      await member.refusal("GET /v1/health/service/web?passing=x"),
      "400 Invalid value for ?passing",
    );
    const [first] = await member.value<readonly { readonly Checks: readonly HealthCheck[] }[]>(
      "GET /v1/health/service/web",
    );
    assert.deepEqual(
      first?.Checks.map(({ CheckID, Node, ServiceID, Output }) => [CheckID, Node, ServiceID, Output]),
      [
        ["serfHealth", "n1", "", "Agent alive and reachable"],
        ["service:w1", "n1", "w1", ""],
      ],
    );
    const filter = encodeURIComponent(
      'Checks.Status == warning and "v1" in Service.Tags and Node.Meta.rack == 1',
    );
    assert.equal(await member.ids(`GET /v1/health/service/web?filter=${filter}`), "w2");
    assert.equal(await member.ids("GET /v1/health/service/consul?passing"), "consul");
  });

  it("lists checks by service, host and state", async () => {
    const member = await three();
    const ids = async (path: string): Promise<string> => {
      const checks = await member.value<readonly HealthCheck[]>(`GET /v1/health/${path}`);
      return checks.map(({ CheckID }) => CheckID).join(" ");
    };
    assert.equal(await ids("checks/web"), "service:w1 service:w2 service:w3");
    assert.equal(await ids("checks/web?filter=Status!=passing"), "service:w2 service:w3");
    assert.equal(await ids("checks/web?node-meta=rack:2"), "");
    assert.equal(await ids("node/n1"), "serfHealth service:w1 service:w2 service:w3");
    assert.equal(await ids("node/nope"), "");
    assert.equal(await ids("state/any"), "serfHealth service:w1 service:w2 service:w3");
    assert.equal(await ids("state/warning"), "service:w2");
    assert.match(await member.refusal("GET /v1/health/state/good"), /^400 Invalid check state/);
  });

  it("keeps listing a dead member's services while others take them over", async () => {
    const cluster = new ServiceCluster(3);
    const { clock } = cluster.registry;
    await clock.advance(1000);
    await cluster.member(1).value(register, { Name: "web", ID: "w1", Port: 80 });
    await clock.advance(100);
    cluster.registry.member(1).kill();
    cluster.fail(1);
    const seen = await cluster
      .member(2)
      .value<readonly { readonly Checks: readonly HealthCheck[] }[]>("GET /v1/health/service/web?passing");
    assert.match(seen[0]?.Checks[0]?.Output ?? "", /taking its services over/);
    await clock.advance(8000);
    const [later] = await cluster
      .member(2)
      .value<readonly { readonly Node: Values; readonly Service: Values }[]>(
        "GET /v1/health/service/web?passing",
      );
    // Another host has it now, so its address is told, which was the lost one's.
    assert.notEqual(later?.Node["Node"], "n1");
    assert.equal(later?.Service["Address"], "10.0.1.1");
    const [check] = await cluster.member(2).value<readonly HealthCheck[]>("GET /v1/health/node/n1");
    assert.deepEqual([check?.CheckID, check?.Status], ["serfHealth", "critical"]);
  });

  it("hides a drained instance from discovery, but not from its own client", async () => {
    const cluster = new ServiceCluster();
    const member = cluster.member(1);
    await member.value(register, { Name: "web", ID: "w1" });
    await cluster.registry.clock.run(member.node.drain("default", "w1", 5000));
    assert.equal(await member.ids("GET /v1/health/service/web"), "");
    assert.deepEqual(await member.value("GET /v1/catalog/service/web"), []);
    assert.deepEqual(Object.keys(await member.value("GET /v1/agent/services")), ["w1"]);
  });

  it("shows a check that explains why a flapping instance is withheld", async () => {
    const cluster = new ServiceCluster();
    const member = cluster.member(1);
    let looks = 0;
    cluster.registry.looks = () => ({
      status: ++looks % 2 === 0 ? "critical" : "passing",
      output: "",
      isSilent: false,
    });
    await member.value(register, { Name: "web", ID: "w2" });
    await member.value(register, { Name: "web", ID: "w1", Check: { TCP: "10.0.0.9:80", Interval: "1s" } });
    await cluster.registry.clock.advance(20_000);
    cluster.registry.looks = () => ({ status: "passing", output: "", isSilent: false });
    await cluster.registry.clock.advance(3000);
    assert.equal(await member.ids("GET /v1/health/service/web?passing"), "w2");
    const checks = await member.value<readonly HealthCheck[]>("GET /v1/health/checks/web");
    assert.match(
      checks.find(({ CheckID }) => CheckID === "_service_flapping:w1")?.Output ?? "",
      /failed \d+ times/,
    );
  });

  it("reports consistency and staleness in response headers", async () => {
    const cluster = new ServiceCluster(2);
    await cluster.registry.clock.advance(1000);
    cluster.registry.isolate(1);
    await cluster.registry.clock.advance(6000);
    const { headers } = await cluster.member(1).send("GET /v1/health/service/web?cached");
    assert.equal(headers["X-Consul-Effective-Consistency"], "stale");
    assert.deepEqual([headers["X-Quorate-Mode"], headers["X-Quorate-Missing"]], ["ap", "m2"]);
    assert.ok(Number(headers["X-Quorate-Age-Ms"]) >= 5000);
    assert.deepEqual([headers["X-Cache"], headers["Age"]], ["HIT", "0"]);
  });

  it("sorts nearby instances first", async () => {
    const cluster = new ServiceCluster(2);
    await cluster.registry.clock.advance(1000);
    const put = (id: number, ID: string, Zone: string) =>
      cluster.member(id).value(register, { Name: "web", ID, Locality: { Zone } });
    await put(1, "a", "x");
    await put(1, "b", "y");
    await put(2, "c", "y");
    await put(2, "d", "z");
    await cluster.registry.clock.advance(100);
    assert.equal(await cluster.member(2).ids("GET /v1/health/service/web?near=_agent"), "c d b a");
    assert.equal(await cluster.member(2).ids("GET /v1/health/service/web?near=n1"), "a b c d");
    assert.equal(await cluster.member(2).ids("GET /v1/health/service/web?near=nope"), "a b c d");
  });
});

describe("external services", () => {
  const put = "PUT /v1/catalog/register";
  const redis = (Node: string, Address: string) => ({
    ...{ Node, Address, NodeMeta: { os: "linux" }, TaggedAddresses: { wan: "198.18.0.1" } },
    Service: {
      ID: "redis1",
      Service: "redis",
      Port: 6379,
      Kind: "connect-proxy",
      Proxy: { DestinationServiceName: "db" },
    },
    Check: { CheckID: "alive", Name: "alive", Status: "passing", ServiceID: "redis1" },
  });

  it("are registered with their nodes, and IDs are scoped by node", async () => {
    const cluster = new ServiceCluster(2);
    await cluster.registry.clock.advance(1000);
    const member = cluster.member(1);
    assert.equal(await member.value(put, redis("h1", "10.9.0.1")), true);
    await member.value(put, redis("h2", "10.9.0.2"));
    await cluster.registry.clock.advance(100);
    type Entry = { readonly Node: Values; readonly Service: Values; readonly Checks: readonly HealthCheck[] };
    const seen = await cluster
      .member(2)
      .value<readonly Entry[]>("GET /v1/health/service/redis?passing&node-meta=os:linux");
    assert.deepEqual(
      seen.map(({ Node, Service, Checks }) => [
        Node["Node"],
        Node["Address"],
        Service["ID"],
        Service["Address"],
        Checks.length,
      ]),
      [
        ["h1", "10.9.0.1", "redis1", "", 1],
        ["h2", "10.9.0.2", "redis1", "", 1],
      ],
    );
    assert.deepEqual(seen[0]?.Service["Proxy"], { DestinationServiceName: "db" });
    // They are nobody's agent's.
    assert.deepEqual(await member.value("GET /v1/agent/services"), {});
    assert.equal((await member.value<readonly unknown[]>("GET /v1/catalog/nodes")).length, 4);
  });

  it("have the most recently registered status", async () => {
    const member = one();
    await member.value(put, redis("h1", "10.9.0.1"));
    const Check = { CheckID: "alive", Status: "critical", ServiceID: "redis1", Output: "refused" };
    await member.value(put, { Node: "h1", SkipNodeUpdate: true, Check });
    assert.equal(await member.ids("GET /v1/health/service/redis?passing"), "");
    await member.value(put, { Node: "h1", SkipNodeUpdate: true, Check: { ...Check, Status: "passing" } });
    assert.equal(await member.ids("GET /v1/health/service/redis?passing"), "redis1");
    // A check of the host counts for all on it.
    await member.value(put, { Node: "h1", Address: "10.9.0.1", Check: { Name: "disk", Status: "warning" } });
    assert.equal(await member.ids("GET /v1/health/service/redis?passing"), "");
  });

  it("wake only their own blocking queries when their node changes", async () => {
    const cluster = new ServiceCluster();
    const member = cluster.member(1);
    const { clock } = cluster.registry;
    await member.value(put, redis("h1", "10.9.0.1"));
    await member.value(register, { Name: "web" });
    const [redisWaits, webWaits] = await Promise.all(
      ["redis", "web"].map(async (name) => {
        const { index } = await member.send(`GET /v1/health/service/${name}`);
        return { answer: member.kit.begin(`GET /v1/health/service/${name}?index=${index}&wait=1m`) };
      }),
    );
    assert.ok(redisWaits !== undefined && webWaits !== undefined);
    await clock.advance(1000);
    await member.value(put, { Node: "h1", Address: "10.9.0.7" });
    assert.match((await clock.run(redisWaits.answer)).text, /10\.9\.0\.7/);
    assert.ok(clock.now() < 3000);
    await clock.run(webWaits.answer, 100_000);
    assert.ok(clock.now() >= 60_000);
  });

  it("are deregistered individually or with their node", async () => {
    const member = one();
    const drop = (body: object): Promise<boolean> => member.value("PUT /v1/catalog/deregister", body);
    await member.value(put, redis("h1", "10.9.0.1"));
    await member.value(put, { ...redis("h1", "10.9.0.1"), Service: { Service: "db" }, Check: null });
    assert.equal(await drop({ Node: "h1", CheckID: "alive" }), true);
    assert.deepEqual(await member.value("GET /v1/health/checks/redis"), []);
    await drop({ Node: "h1", ServiceID: "redis1" });
    assert.deepEqual(await member.value("GET /v1/catalog/service/redis"), []);
    await drop({ Node: "h1" });
    assert.equal(await member.value("GET /v1/catalog/node/h1"), null);
    assert.deepEqual(await member.value("GET /v1/catalog/service/db"), []);
    assert.equal(await drop({ Node: "h1" }), true);
  });

  it("are rejected if a required field is missing", async () => {
    const member = one();
    assert.equal(await member.refusal(put, { Address: "10.9.0.1" }), "400 Must provide node");
    assert.match(await member.refusal(put, { Node: "h1" }), /^400 Must provide address/);
    assert.match(
      await member.refusal(put, { Node: "h1", Address: "a", Datacenter: "dc2" }),
      /^500 No path to datacenter/,
    );
    assert.match(
      await member.refusal(put, { Node: "h1", Address: "a", Check: { Status: "passing" } }),
      /^400 Missing check name/,
    );
    assert.match(
      await member.refusal(put, { Node: "h1", Address: "a", Check: { Name: "c", ServiceID: "x" } }),
      /^400 Missing service registration/,
    );
    assert.equal(await member.value("GET /v1/catalog/node/h1"), null);
    assert.equal(await member.refusal("PUT /v1/catalog/deregister", {}), "400 Must provide node");
  });
});

describe("a blocking service query", () => {
  async function waitFor(
    member: ServiceMember,
    path: string,
    index?: number,
  ): Promise<{ readonly answer: Promise<Seen>; readonly index: number }> {
    const known = index ?? (await member.send(`GET ${path}`)).index;
    return { answer: member.kit.begin(`GET ${path}?index=${known}&wait=5m`), index: known };
  }

  it("wakes on registration, change and removal, with a higher index even for an empty result", async () => {
    const cluster = new ServiceCluster();
    const member = cluster.member(1);
    const { clock } = cluster.registry;
    const none = await waitFor(member, "/v1/health/service/web");
    await clock.advance(5000);
    await member.value(register, { Name: "web", ID: "w1" });
    const full = await clock.run(none.answer);
    assert.match(full.text, /w1/);
    assert.ok(full.index > none.index);
    const next = await waitFor(member, "/v1/health/service/web", full.index);
    await clock.advance(5000);
    await member.value("PUT /v1/agent/service/deregister/w1");
    const empty = await clock.run(next.answer);
    assert.deepEqual([empty.status, empty.text], [200, "[]"]);
    assert.ok(empty.index > full.index);
    assert.ok(clock.now() < 12_000);
  });

  it("is not woken by another service, and the list of services is not woken by a check", async () => {
    const cluster = new ServiceCluster();
    const member = cluster.member(1);
    const { clock } = cluster.registry;
    for (const Name of ["web", "db"]) await member.value(register, { Name, Check: { TTL: "1h" } });
    const web = await waitFor(member, "/v1/health/service/web");
    const list = await waitFor(member, "/v1/catalog/services");
    await clock.advance(1000);
    await member.value("PUT /v1/agent/check/pass/service:db");
    assert.equal((await member.send("GET /v1/catalog/services")).index, list.index);
    await member.value(register, { Name: "db", Port: 1 });
    assert.equal((await clock.run(web.answer, 400_000)).index, web.index);
    assert.ok(clock.now() >= 300_000);
  });

  it("on the service list wakes when an instance of a listed service is added, changed or removed", async () => {
    const cluster = new ServiceCluster(2);
    const [member, other] = [cluster.member(1), cluster.member(2)];
    const { clock } = cluster.registry;
    await other.value(register, { Name: "web", ID: "a" });
    const changes: readonly (readonly [string, object?])[] = [
      [register, { Name: "web", ID: "b", Port: 1 }],
      [register, { Name: "web", ID: "b", Port: 2 }],
      ["PUT /v1/agent/service/deregister/a"],
      ["PUT /v1/catalog/register", { Node: "h1", Address: "10.9.0.1", Service: { Service: "web" } }],
      ["PUT /v1/catalog/deregister", { Node: "h1" }],
    ];
    for (const change of changes) {
      await clock.advance(2000);
      const { answer, index } = await waitFor(member, "/v1/catalog/services");
      await other.value(...change);
      assert.ok((await clock.run(answer, 5000)).index > index, JSON.stringify(change));
    }
  });

  it("returns immediately for another member's index, and then blocks normally", async () => {
    const cluster = new ServiceCluster();
    const member = cluster.member(1);
    await member.value(register, { Name: "web" });
    const { index } = await member.send("GET /v1/health/service/web");
    const answer = await member.send(`GET /v1/health/service/web?index=${index + 1_000_000}&wait=5m`);
    assert.equal(answer.index, index);
    assert.ok(cluster.registry.clock.now() < 2000);
  });

  it("never sees the index decrease", async () => {
    const cluster = new ServiceCluster();
    const member = cluster.member(1);
    const paths = [
      "health/service/web",
      "catalog/services",
      "health/state/any",
      "catalog/nodes",
      "health/node/h1",
      "catalog/node/n1",
    ];
    const last = new Map<string, number>();
    const look = async (): Promise<void> => {
      for (const path of paths) {
        const { index } = await member.send(`GET /v1/${path}`);
        assert.ok(index >= (last.get(path) ?? 1), path);
        last.set(path, index);
      }
    };
    await look();
    cluster.registry.member(1).clockAheadMs = -100_000;
    const steps: readonly (readonly [string, object?])[] = [
      [register, { Name: "web", ID: "w1" }],
      ["PUT /v1/catalog/register", { Node: "h1", Address: "10.9.0.1", Service: { Service: "web" } }],
      ["PUT /v1/catalog/register", { Node: "h1", Address: "10.9.0.2" }],
      ["PUT /v1/catalog/deregister", { Node: "h1" }],
      ["PUT /v1/agent/maintenance?enable=true"],
      ["PUT /v1/agent/service/deregister/w1"],
      ["PUT /v1/agent/maintenance?enable=false"],
    ];
    for (const [line, body] of steps) {
      await member.value(line, body);
      await look();
    }
  });

  it("wakes once per change, and 10,000 of them share one response body", async () => {
    const cluster = new ServiceCluster();
    const member = cluster.member(1);
    const { clock } = cluster.registry;
    for (const ID of ["w1", "w2"]) await member.value(register, { Name: "web", ID });
    await member.value(register, { Name: "db" });
    const { index } = await member.send("GET /v1/health/service/web");
    const { nodes } = member.services.catalog;
    let described = 0;
    const of = nodes.of.bind(nodes);
    nodes.of = (instance) => {
      described++;
      return of(instance);
    };
    const waiting = Array.from({ length: 10_000 }, () =>
      member.kit.begin(`GET /v1/health/service/web?index=${index}&wait=5m`),
    );
    await clock.advance(1000);
    described = 0;
    await member.value(register, { Name: "db", Port: 1 });
    await clock.advance(1000);
    assert.ok(described < 10, "another service's change is no work for those who wait for this one");
    described = 0;
    const known = member.node.instance("default", "w1");
    assert.ok(known !== null);
    for (const id of ["w3", "w4"]) member.node.register({ ...known, id, attributes: {} });
    const answers = await clock.run(Promise.all(waiting));
    assert.ok(answers.every(({ text }) => text === answers[0]?.text && /w4/.test(text)));
    // Four instances, some of them twice: what the catalog notes, and one answer for all.
    assert.ok(described <= 12, String(described));
  });
});

describe("a drain", () => {
  it("completes when every client that watches the service has been notified", async () => {
    const cluster = new ServiceCluster();
    const member = cluster.member(1);
    const { clock } = cluster.registry;
    for (const ID of ["w1", "w2"]) await member.value(register, { Name: "web", ID });
    const { index } = await member.send("GET /v1/health/service/web");
    const waiting = member.kit.begin(`GET /v1/health/service/web?index=${index}&wait=5m`);
    await clock.advance(10_000);
    const beganAtMs = clock.now();
    const report = await clock.run(member.node.drain("default", "w1", 10_000));
    assert.deepEqual(report.unconfirmed, []);
    assert.ok(clock.now() - beganAtMs < 100);
    assert.doesNotMatch((await clock.run(waiting)).text, /"w1"/);
  });

  it("waits briefly for a client with a stale response, but not for one that never returns", async () => {
    const cluster = new ServiceCluster();
    const member = cluster.member(1);
    const { clock } = cluster.registry;
    await member.value(register, { Name: "web", ID: "w1" });
    const { index } = await member.send("GET /v1/health/service/web");
    const drained = member.node.drain("default", "w1", 10_000);
    await clock.advance(500);
    const beganAtMs = clock.now();
    const next = await member.send(`GET /v1/health/service/web?index=${index}&wait=5m`);
    assert.equal(next.text, "[]");
    assert.deepEqual((await clock.run(drained)).unconfirmed, []);
    assert.ok(clock.now() - beganAtMs < 100);
    await member.value(register, { Name: "web", ID: "w2" });
    await member.send("GET /v1/health/service/web");
    assert.deepEqual((await clock.run(member.node.drain("default", "w2", 10_000))).unconfirmed, []);
    assert.ok(clock.now() - beganAtMs < 4000);
  });

  it("lists the clients that were not notified in time", async () => {
    const cluster = new ServiceCluster();
    const member = cluster.member(1);
    const { clock } = cluster.registry;
    await member.value(register, { Name: "web", ID: "w1" });
    await member.send("GET /v1/health/service/web");
    const report = await clock.run(member.node.drain("default", "w1", 500));
    assert.deepEqual(report.unconfirmed, ["1 of Consul's clients"]);
  });
});
