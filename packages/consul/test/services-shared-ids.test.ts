/** A node and a service ID name one instance in every response, also when several hosts register that ID at one member. */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ApiKit } from "@quorate/testkit/fixtures/consul/api-kit";
import { bare } from "@quorate/testkit/fixtures/registry-cluster";
import { prometheusRoutes } from "../src/routes/prometheus-routes.ts";
import type { AgentService, HealthCheck } from "../src/services/description.ts";
import { CatalogHealth } from "../src/services/session-health.ts";
import { Hosts, hostA, hostB, local, ttl } from "./hosts-kit.ts";
import { callerFrom } from "./services-kit.ts";

const [idA, idB] = [`w@${hostA}:80`, `w@${hostB}:80`];
const operator = "10.0.0.9";

async function registered(atOfB = 1): Promise<Hosts> {
  const hosts = await Hosts.started();
  await hosts.register(1, hostA, { Address: hostA, Check: ttl });
  await hosts.register(atOfB, hostB, { Address: hostB, Check: ttl });
  return hosts;
}

async function listed(hosts: Hosts, at = 3): Promise<string> {
  const entries = await hosts.entries(at);
  return entries
    .map(({ Node, Service }) => `${Node.Node}/${Service.ID}`)
    .sort()
    .join(" ");
}

describe("one service ID of several hosts on one node", { timeout: 60_000 }, () => {
  it("is listed with each host's endpoint on every route", async () => {
    const hosts = await registered();
    const member = hosts.member(1);
    const { catalog } = member.services;
    const api = { demandService: () => undefined };
    const routes = prometheusRoutes({ catalog, api, callerOf: async () => callerFrom("") });
    const texts = [(await new ApiKit(routes, hosts.registry.clock).send("GET /prometheus/targets")).text];
    for (const path of [
      ...["catalog/service/web", "catalog/node/n1", "catalog/node-services/n1"],
      ...["health/service/web", "health/checks/web", "health/node/n1", "health/state/any"],
      ...["agent/services", "agent/checks", "agent/health/service/name/web"],
    ])
      texts.push((await member.send(`GET /v1/${path}`, undefined, { peer: `${operator}:1` })).text);
    for (const text of texts) {
      assert.ok(text.includes(`"${idA}"`) && text.includes(`"${idB}"`), text);
      assert.doesNotMatch(text, /"(service:)?w"/);
    }
  });

  it("shows a host its own maintenance, and no other's, under its ID in the service's checks", async () => {
    const hosts = await registered();
    await hosts.put(1, hostA, "service/maintenance/w?enable=true");
    const isInMaintenance = async (from: string): Promise<boolean> => {
      const { text } = await hosts
        .member(1)
        .send("GET /v1/health/checks/web", undefined, { peer: `${from}:1` });
      return (JSON.parse(text) as HealthCheck[]).some(
        ({ ServiceID, Name }) => ServiceID === "w" && Name === "Service Maintenance Mode",
      );
    };
    assert.deepEqual([await isInMaintenance(hostA), await isInMaintenance(hostB)], [true, false]);
  });

  it("is reached by the listed service and check IDs", async () => {
    const hosts = await registered();
    const sessions = new CatalogHealth(hosts.member(1).services.catalog);
    const session = { node: "n1", nodeChecks: [], serviceChecks: [`service:${idB}`] };
    assert.equal(sessions.problem(session), null);
    assert.equal(await hosts.put(2, operator, `check/fail/service:${idB}`), 200);
    assert.equal(await hosts.offered(3), `${hostA}:80`);
    assert.match(sessions.problem(session) ?? "", /critical/);
    await hosts.member(1).value("PUT /v1/catalog/deregister", { Node: "n1", CheckID: `service:${idB}` });
    assert.equal(await hosts.put(2, operator, `service/maintenance/${idA}?enable=true`), 200);
    assert.equal(await hosts.offered(3), `${hostB}:80`);
    assert.equal(await hosts.put(1, operator, `check/deregister/service:${idA}`), 200);
    assert.equal(await hosts.listed(1, "checks"), `_service_maintenance:${idA}`);
    for (const ServiceID of [idA, idB])
      await hosts.member(2).value("PUT /v1/catalog/deregister", { Node: "n1", ServiceID });
    assert.equal(await listed(hosts, 2), "");
  });

  it("shows each host its own instance under the ID that it gave, on the agent's routes", async () => {
    const hosts = await registered();
    await hosts.register(1, local, { Check: ttl });
    for (const from of [hostA, hostB, local]) {
      const read = async <Value>(path: string): Promise<Value> =>
        JSON.parse(
          (await hosts.member(1).send(`GET /v1/agent/${path}`, undefined, { peer: `${from}:1` })).text,
        ) as Value;
      const services = await read<Record<string, AgentService>>("services");
      const checks = await read<Record<string, HealthCheck>>("checks");
      const one = await read<AgentService>("service/w");
      assert.deepEqual([Object.keys(services).length, Object.keys(checks).length], [3, 3]);
      assert.deepEqual([one.ID, services["w"]?.ID, checks["service:w"]?.ServiceID], ["w", "w", "w"]);
      assert.deepEqual([one.Address, services["w"]?.Address], Array(2).fill(from === local ? "" : from));
    }
  });

  it("stays with the node's own service, or with an instance that has no other ID", async () => {
    const hosts = await registered();
    await hosts.register(1, local);
    assert.equal(await listed(hosts), `n1/w n1/${idA} n1/${idB}`);
    await hosts.member(2).value("PUT /v1/catalog/deregister", { Node: "n1", ServiceID: "w" });
    await hosts.wait(200);
    assert.equal(await listed(hosts), `n1/${idA} n1/${idB}`);
    hosts.member(1).node.register(bare("native"));
    await hosts.register(1, hostB, { ID: "native", Address: hostB });
    assert.equal(await listed(hosts), `n1/native n1/native@${hostB}:80 n1/${idA} n1/${idB}`);
  });

  it("changes when a takeover brings two instances together, and after a restart is the same", async () => {
    const hosts = await registered(2);
    assert.equal(await listed(hosts), "n1/w n2/w");
    for (const member of [1, 2]) hosts.cluster.kill(member);
    await hosts.wait(10_000);
    assert.equal(await listed(hosts), `n3/${idA} n3/${idB}`);
    hosts.cluster.kill(3);
    hosts.cluster.restart(3);
    assert.equal(await listed(hosts), `n3/${idA} n3/${idB}`);
  });

  it("wakes the watchers of another service whose ID changes", async () => {
    const hosts = await Hosts.started();
    await hosts.register(1, hostA, { Address: hostA, Check: ttl });
    for (const [change, id] of [
      [() => hosts.register(1, hostB, { Name: "db", Address: hostB }), idA],
      [() => hosts.put(1, hostB, "service/deregister/w"), "w"],
    ] as const) {
      const paths = ["health/service", "health/checks", "catalog/service"].map(
        (route) => `GET /v1/${route}/web`,
      );
      const before = await Promise.all(paths.map((path) => hosts.member(2).send(path)));
      await change();
      for (const [at, path] of paths.entries()) {
        const { index, text } = await hosts.member(2).send(path);
        assert.ok(index > (before[at]?.index ?? index) && text.includes(`ID":"${id}"`), path);
      }
    }
  });
});
