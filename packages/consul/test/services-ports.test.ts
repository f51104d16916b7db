/** The named ports of Consul 1.22. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { AgentService } from "../src/services/description.ts";
import { Hosts, hostA, hostB } from "./hosts-kit.ts";

const http = { Name: "http", Port: 8080, Default: true };
const Ports = [{ Name: "Metrics", Port: 9090, Default: false }, http];

test("named ports are returned beside the default one, and selected in DNS", async () => {
  const hosts = await Hosts.started();
  await hosts.register(1, hostA, { Address: hostA, Port: 0, Ports });
  await hosts.register(1, hostB, { ID: "plain", Address: hostB });
  const own = await hosts.member(1).value<AgentService>("GET /v1/agent/service/w");
  const listed = (await hosts.entries(2)).find(({ Service }) => Service.ID === "w")?.Service;
  const [, row] = await hosts.member(2).value<Record<string, unknown>[]>("GET /v1/catalog/service/web");
  for (const shown of [
    [own.Port, own.Ports],
    [listed?.Port, listed?.Ports],
    [row?.["ServicePort"], row?.["ServicePorts"]],
  ])
    assert.deepEqual(shown, [8080, Ports]);
  assert.deepEqual(
    ["web.service", "_web._tcp.service.metrics.port", "web.service.other.port"].map((name) =>
      hosts.resolve(2, `${name}.consul`, {}, "SRV"),
    ),
    ["80 8080", "9090", ""],
  );
  // A client sends back what it has read.
  await hosts.register(1, hostA, { ...own, Name: "web" });
  const Service = { ID: "w", Service: "web", Port: 81 };
  await hosts.member(1).value("PUT /v1/catalog/register", { Node: "n1", SkipNodeUpdate: true, Service });
  const changed = await hosts.member(1).value<AgentService>("GET /v1/agent/service/w");
  assert.deepEqual([changed.Port, changed.Ports], [81, undefined]);
});

test("named ports that do not give one default port are rejected", async () => {
  const member = (await Hosts.started()).member(1);
  for (const [fields, error] of [
    [{ Port: 80, Ports }, /Port is 80, but the default of Ports is 8080/],
    [{ Ports: [{ Name: "a", Port: 1 }] }, /exactly one/],
    [{ Ports: [http, { ...http, Name: "b" }] }, /exactly one/],
    [{ Ports: [http, { Name: "http", Port: 1 }] }, /a Name of its own/],
    [{ Ports: [{ ...http, Name: " " }] }, /needs a Name/],
    [{ Ports: [{ ...http, Port: 0 }] }, /a Port above 0/],
  ] as const)
    assert.match(await member.refusal("PUT /v1/agent/service/register", { Name: "web", ...fields }), error);
});
