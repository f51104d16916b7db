/**
 * Fuzz test of the bodies, paths and query parameters of Consul's HTTP API. Members, their network and their health checks are
 * simulated, so no request opens a connection.
 */

import assert from "node:assert/strict";
import { ConsulCluster } from "@quorate/testkit/fixtures/consul/consul-cluster";
import { fuzz } from "@quorate/testkit/fixtures/fuzz/fuzz";
import type { Mutator } from "@quorate/testkit/fixtures/fuzz/mutator";
import { ServiceCluster } from "./services-kit.ts";

const checks = [
  { CheckID: "ttl", Name: "ttl", TTL: "10s", Status: "passing", DeregisterCriticalServiceAfter: "1m" },
  {
    Name: "http",
    HTTP: "http://web.test/health",
    Header: { a: ["b"] },
    Interval: "10s",
    Timeout: "1s",
    SuccessBeforePassing: 2,
  },
  { Name: "tcp", TCP: "web.test:80", Interval: 10_000_000_000 },
];
const service = {
  ID: "web-1",
  Tags: ["v1"],
  Address: "web.test",
  Port: 80,
  Meta: { a: "b" },
  Weights: { Passing: 2, Warning: 1 },
  TaggedAddresses: { wan: { Address: "web.test", Port: 443 } },
};

/** Valid requests: the line, and the body if there is one. */
type Sample = readonly [string, unknown?];

const serviceSamples: readonly Sample[] = [
  ["PUT /v1/agent/service/register", { ...service, Name: "web", Checks: checks }],
  ["PUT /v1/agent/check/register", { ...checks[0], ID: "extra", ServiceID: "web-1" }],
  ["PUT /v1/agent/check/update/ttl", { Status: "warning", Output: "slow" }],
  [
    "PUT /v1/catalog/register",
    {
      Node: "host",
      Address: "host.test",
      NodeMeta: { a: "b" },
      Service: { ...service, Service: "web", Proxy: { a: 1 } },
      Check: { CheckID: "c", Name: "c", Status: "passing", ServiceID: "web-1" },
    },
  ],
  ["PUT /v1/catalog/deregister", { Node: "host", ServiceID: "web-1" }],
  ["PUT /v1/agent/service/maintenance/web-1"],
  ["PUT /v1/agent/service/deregister/web-1"],
  ...[
    "health/service/web",
    "health/state/any",
    "catalog/service/web",
    "catalog/services",
    "catalog/node/host",
    "agent/service/web-1",
    "agent/checks",
    "agent/health/service/name/web",
  ].map((path): Sample => [`GET /v1/${path}`]),
];
const keySamples: readonly Sample[] = [
  [
    "PUT /v1/session/create",
    { Name: "s", TTL: "10s", LockDelay: "1s", Behavior: "delete", NodeChecks: ["serfHealth"] },
  ],
  ...["set", "cas", "get-tree", "check-index", "delete-cas", "lock"].map(
    (Verb): Sample => [
      "PUT /v1/txn",
      [{ KV: { Verb, Key: "a/b", Value: "YQ==", Flags: 1, Index: 2, Session: "" } }],
    ],
  ),
  ...[
    "PUT /v1/kv/a/b",
    "GET /v1/kv/a",
    "DELETE /v1/kv/a/b",
    "GET /v1/session/list",
    "PUT /v1/session/renew/00000000-0000-0000-0000-000000000001",
  ].map((line): Sample => [line]),
];
const parameters = [
  "index=1",
  "wait=1s",
  "cas=2",
  "flags=3",
  "acquire=a",
  "release=a",
  "recurse",
  "keys",
  "separator=/",
  "raw",
  "pretty",
  "stale",
  "tag=v1",
  "passing",
  "near=host",
  "node-meta=a:b",
  "enable=true",
  "reason=a",
  "filter=Port==80",
];

function requestLine(mutator: Mutator, valid: string): string {
  const odd = (): string =>
    mutator.pick([
      String(mutator.integer(64)),
      "%",
      "%ff",
      encodeURIComponent(mutator.oddText().toWellFormed()),
    ]);
  const query = mutator.some(3, () => {
    const parameter = mutator.pick(parameters);
    return mutator.oneIn(3) ? `${parameter.split("=")[0]}=${odd()}` : parameter;
  });
  return `${valid}${mutator.oneIn(8) ? odd() : ""}?${query.join("&")}`;
}

fuzz("consul-http", { cases: 300, isStateful: true }, async () => {
  const { kit } = new ServiceCluster().member(1);
  const keys = await ConsulCluster.started({ names: ["a"] });
  return async (mutator) => {
    const [samples, api] = mutator.oneIn(3) ? [keySamples, keys] : [serviceSamples, kit];
    const [line, value] = mutator.pick(samples);
    const body = value === undefined ? "" : mutator.sometimes(8, Buffer.from(mutator.json(value)));
    const { text } = await api.send(requestLine(mutator, line), { body });
    assert.ifError(kit.reports[0]);
    assert.doesNotMatch(text, /internal server error/, line);
  };
});
