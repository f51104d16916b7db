/**
 * How Consul's API shows instances that protection keeps offered.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { HealthCheck } from "../src/services/description.ts";
import { ServiceCluster } from "./services-kit.ts";

test("a service whose instances all hang is reported as critical on time, and ?passing fails open", async () => {
  const cluster = new ServiceCluster();
  const member = cluster.member(1);
  const register = (ID: string, TTL: string) =>
    member.value("PUT /v1/agent/service/register", { Name: "web", ID, Check: { TTL, Status: "passing" } });
  for (const id of ["w1", "w2"]) await register(id, "3s");
  await cluster.registry.clock.advance(3500);
  const critical = await member.value<readonly HealthCheck[]>("GET /v1/health/state/critical");
  assert.deepEqual(
    critical.map(({ ServiceID }) => ServiceID),
    ["w1", "w2"],
  );
  assert.match(critical[0]?.Output ?? "", /^TTL expired.*protected: 2 of 2/);
  assert.equal(await member.ids("GET /v1/health/service/web?passing"), "w1 w2");
  for (const id of ["w3", "w4"]) await register(id, "1h");
  await cluster.registry.clock.advance(300);
  assert.equal(await member.ids("GET /v1/health/service/web?passing"), "w3 w4");
});
