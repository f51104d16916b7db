/** The service discovery routes for Prometheus. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { ApiKit } from "@quorate/testkit/fixtures/consul/api-kit";
import { bare } from "@quorate/testkit/fixtures/registry-cluster";
import { prometheusRoutes } from "../src/routes/prometheus-routes.ts";
import { ServiceCluster } from "./services-kit.ts";

type Group = { readonly targets: readonly string[]; readonly labels: Readonly<Record<string, string>> };

/** A member with some services, and the routes. */
async function serving() {
  const cluster = new ServiceCluster();
  const member = cluster.member(1);
  const { catalog } = member.services;
  const caller = {
    address: "",
    ask: () => Promise.reject(new Error("there is no store")),
    demand: () => undefined,
  };
  const api = { demandService: () => undefined };
  const kit = new ApiKit(
    prometheusRoutes({ catalog, api, callerOf: async () => caller }),
    cluster.registry.clock,
  );
  const register = (body: object) => member.send("PUT /v1/agent/service/register", body);
  await register({
    ...{ ID: "web-1", Name: "web", Address: "10.0.0.7", Port: 8080 },
    ...{ Tags: ["a", "Metrics"], Meta: { team: "R&D <1>", "0-day": "yes" } },
  });
  await register({ ID: "web-2", Name: "web", Port: 8081, Check: { TTL: "10s" } });
  await register({ ID: "db", Name: "db", Address: "fd00::7", Port: 5432 });
  await register({ ID: "job", Name: "job" });
  const get = async (path: string): Promise<string> => {
    const { status, text } = await kit.send(`GET ${path}`);
    return status === 200 ? text : `${status} ${text}`;
  };
  const targets = async (query = ""): Promise<string> => {
    const groups = JSON.parse(await get(`/prometheus/targets${query}`)) as readonly Group[];
    return groups.flatMap((group) => group.targets).join(" ");
  };
  return { get, targets, node: member.node };
}

describe("the list for http_sd", () => {
  test("has every instance but the members, with the labels that Consul's discovery gives", async () => {
    const { get, targets } = await serving();
    assert.equal(await targets(), "[fd00::7]:5432 10.0.1.1 10.0.0.7:8080 10.0.1.1:8081");
    const groups = JSON.parse(await get("/prometheus/targets?service=web")) as readonly Group[];
    assert.deepEqual(groups[0], {
      targets: ["10.0.0.7:8080"],
      labels: {
        __meta_consul_address: "10.0.1.1",
        __meta_consul_dc: "dc1",
        __meta_consul_health: "passing",
        __meta_consul_metadata_rack: "1",
        __meta_consul_node: "n1",
        __meta_consul_service: "web",
        __meta_consul_service_address: "10.0.0.7",
        __meta_consul_service_id: "web-1",
        __meta_consul_service_metadata_0_day: "yes",
        __meta_consul_service_metadata_team: "R&D <1>",
        __meta_consul_service_port: "8080",
        __meta_consul_tagged_address_lan: "10.0.1.1",
        __meta_consul_tagged_address_wan: "10.0.1.1",
        __meta_consul_tags: ",a,Metrics,",
      },
    });
  });

  test("can be filtered by service, tag, health and node", async () => {
    const { get, targets } = await serving();
    assert.equal(await targets("?service=db&service=web&service=db&tag=metrics"), "10.0.0.7:8080");
    assert.equal(await targets("?service=web&health=critical"), "10.0.1.1:8081");
    assert.equal(await targets("?service=web&health=critical&health=passing"), "10.0.0.7:8080 10.0.1.1:8081");
    assert.equal(await targets("?node-meta=rack:2"), "");
    assert.equal(await targets("?service=consul"), "10.0.1.1:2380");
    assert.equal(
      await get("/prometheus/targets?health=ill"),
      '400 Invalid health: "ill" must be one of passing, warning, critical, maintenance',
    );
  });
});

test("the Eureka route lists the same instances as XML", async () => {
  const { get } = await serving();
  const xml = await get("/eureka/apps?service=web");
  assert.match(
    xml,
    /^<\?xml version="1\.0" encoding="UTF-8"\?>\n<applications><application><name>WEB<\/name><instance>/,
  );
  assert.match(
    xml,
    /<hostName>10\.0\.0\.7<\/hostName>.*<status>UP<\/status><port enabled="true">8080<\/port>/,
  );
  assert.match(xml, /<metadata><team>R&amp;D &lt;1&gt;<\/team><_0-day>yes<\/_0-day><\/metadata>/);
  assert.match(xml, /<instanceId>web-2<\/instanceId>.*<status>DOWN<\/status>/);
});

test("metadata that only the gRPC API accepts yields valid XML and valid label names", async () => {
  const { get, node } = await serving();
  node.register({ ...bare("odd", "odd"), meta: { "": "a", "<é b>": "\0]]>\uffff" } });
  assert.match(await get("/eureka/apps"), /<metadata><_>a<\/_><___b_>\]\]&gt;<\/___b_><\/metadata>/);
  const groups = JSON.parse(await get("/prometheus/targets")) as readonly Group[];
  for (const { labels } of groups) for (const name of Object.keys(labels)) assert.match(name, /^_\w+$/);
});

test("service names are case-insensitive, and form one application in Eureka's list", async () => {
  const { get, targets, node } = await serving();
  node.register({ ...bare("web-3", "Web"), address: "10.0.0.8", port: 80 });
  const found = (await targets("?service=WEB&service=web")).split(" ").sort();
  assert.deepEqual(found, ["10.0.0.7:8080", "10.0.0.8:80", "10.0.1.1:8081"]);
  assert.equal(await targets("?service=Consul"), "10.0.1.1:2380");
  assert.equal((await get("/eureka/apps")).match(/<application><name>WEB</g)?.length, 1);
});
