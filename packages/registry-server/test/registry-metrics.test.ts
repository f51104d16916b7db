/**
 * The registry's metrics at `/metrics`.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, credentials } from "@grpc/grpc-js";
import { Registration, RegistryCheck, registryService } from "@quorate/etcd-api";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { unary } from "@quorate/testkit/fixtures/server/grpc-js-calls";
import { singleSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";

const { methods } = registryService;

test("every registry series exists from startup, and tracks activity", async () => {
  const server = await startTestServer(await singleSettings());
  const url = server.urls[0] as string;
  const client = new Client(new URL(url).host, credentials.createInsecure());
  closeLater(() => client.close());
  const read = async (): Promise<ReadonlyMap<string, number>> => {
    const text = await (await fetch(`${url}/metrics`)).text();
    const series = [...text.matchAll(/^quorate_registry_(\S+) (\S+)$/gm)];
    return new Map(series.map(([, name = "", value]) => [name, Number(value)]));
  };
  const before = await read();
  for (const name of [
    'instances{namespace="default",health="critical"}',
    'protected_instances{namespace="default"}',
    'flapping_instances{namespace="default"}',
    'removals_total{reason="expired"}',
    'heartbeats_total{verdict="gone"}',
    'checks_total{kind="grpc",result="silent"}',
    'check_duration_seconds_count{kind="http"}',
    'exchanges_total{result="failed"}',
    "remembered_removals",
  ])
    assert.equal(before.get(name), 0, name);
  const register = async (id: string, namespace: string): Promise<void> => {
    const checks = [RegistryCheck.create({ kind: "ttl", ttlMs: 60_000 })];
    const registration = Registration.create({ namespace, service: "web", id, checks });
    assert.ok(!((await unary(client, methods.register, { registration })) instanceof Error));
  };
  await register("one", "default");
  await register("two", "default");
  await register("three", "other");
  await unary(client, methods.deregister, { id: "one", byOperator: true });
  const present = await read();
  const expected = {
    'instances{namespace="default",health="passing"}': 1,
    'instances{namespace="other",health="passing"}': 1,
    'events_total{event="registered"}': 3,
    'removals_total{reason="operator"}': 1,
    owned_instances: 2,
    remembered_removals: 1,
  };
  for (const [name, value] of Object.entries(expected)) assert.equal(present.get(name), value, name);
});
