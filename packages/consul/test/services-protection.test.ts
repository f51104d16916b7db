/**
 * How Consul's API, Prometheus's targets and DNS show protected instances.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { ApiKit } from "@quorate/testkit/fixtures/consul/api-kit";
import { prometheusRoutes } from "../src/routes/prometheus-routes.ts";
import type { HealthCheck } from "../src/services/description.ts";
import { Hosts, hostA, hostB } from "./hosts-kit.ts";
import { callerFrom } from "./services-kit.ts";

for (const offersFailing of [false, true])
  test(`hung instances are passing in no query, and in DNS ${offersFailing ? "on request" : "absent by default"}`, async () => {
    const hosts = await Hosts.started();
    hosts.registry.offersFailing = offersFailing;
    for (const Address of [hostA, hostB])
      await hosts.register(1, Address, { ID: Address, Address, Check: { TTL: "3s", Status: "passing" } });
    await hosts.wait(3700);
    const member = hosts.member(2);
    const critical = await member.value<readonly HealthCheck[]>("GET /v1/health/state/critical");
    assert.deepEqual(
      critical.map(({ ServiceID }) => ServiceID),
      [hostA, hostB],
    );
    assert.match(critical[0]?.Output ?? "", /^TTL expired.*protected: 2 of 2/);
    assert.equal(await hosts.offered(2), "");
    const routes = prometheusRoutes({
      catalog: member.services.catalog,
      api: { demandService: () => undefined },
      callerOf: async () => callerFrom(""),
    });
    const scraped = await new ApiKit(routes, hosts.registry.clock).send(
      "GET /prometheus/targets?health=passing",
    );
    assert.deepEqual(JSON.parse(scraped.text), []);
    assert.equal(hosts.resolve(2, "web.service.consul"), offersFailing ? `${hostA} ${hostB}` : "");
    assert.equal(hosts.resolve(2, "web.service.consul", { onlyPassing: true }), "");
  });
