/**
 * The registry within the memory budget.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { Server } from "@quorate/daemon";
import { type Registration, readRegistration } from "@quorate/registry";
import { until } from "@quorate/testkit";
import {
  clusterSettings,
  singleSettings,
  startTestServer,
} from "@quorate/testkit/fixtures/server/server-fixture";

const small = { requestBytesMax: 128 * 1024, memoryBudgetBytes: 4 * 1024 * 1024 };
const tags = Array.from({ length: 60 }, (_, at) => `${at}`.padEnd(500, "x"));
const full = /too many requests.*deregister unused instances, or raise the budget/;
const check = {
  ...{ id: "ttl", name: "ttl", notes: "", status: "passing", output: "", removeAfterMs: null },
  ...{ probe: { kind: "ttl", ttlMs: 600_000 }, intervalMs: 0, timeoutMs: 0 },
  ...{ successBeforePassing: 0, failuresBeforeWarning: 0, failuresBeforeCritical: 0 },
};

async function clientOf({ registry, callers }: Server) {
  const caller = (await callers.admit({ what: "test", credentials: null, peer: "127.0.0.1:1" })).registry;
  const base = {
    ...{ namespace: "default", service: "web", address: "127.0.0.1", port: 80, tags, checks: [check] },
    ...{
      meta: {},
      taggedAddresses: {},
      attributes: {},
      weights: { passing: 1, warning: 1 },
      zone: "",
      node: "",
    },
  };
  const register = (id: string, changes: Partial<Registration> = {}) =>
    registry.register(readRegistration({ ...base, id, ...changes }), {}, caller);
  return {
    ...{ caller, register },
    deregister: (id: string) => registry.deregister("default", id, { by: "test" }, caller),
    fill: async (changes: Partial<Registration> = {}) => {
      for (let at = 0; at < 300; at++) await register(`i${at}`, changes);
    },
  };
}

const sizeAt = ({ registry }: Server): number => registry.directory.size("default", "web");

for (const mode of ["ap", "cp"] as const)
  test(`a full ${mode} namespace rejects new instances, and keeps serving the registered ones`, async () => {
    const events: unknown[] = [];
    const server = await startTestServer(await singleSettings(small), {
      log: { write: (_level, _message, fields) => void events.push(fields?.["event"]) },
    });
    const { caller, register, deregister, fill } = await clientOf(server);
    await server.registry.setMode("default", mode, caller);
    await assert.rejects(fill(), full);
    assert.ok(sizeAt(server) > 50);
    const beat = {
      namespace: "default",
      id: "i0",
      fence: null,
      check: "ttl",
      status: "warning",
      output: "busy",
    } as const;
    assert.deepEqual(await server.registry.report([beat], caller), ["taken"]);
    for (let at = 0; at < 50; at++)
      await register(`i${at}`, { tags: [...tags, "a".repeat(500), "b".repeat(500)] });
    await assert.rejects(register("new"), full);
    assert.equal(events.filter((event) => event === "registry-full").length, 1);
    for (let at = 0; at < 4; at++) assert.equal(await deregister(`i${at}`), true);
    await register("new");
  });

test("the budget admits small and large instances in the proportion of their measured memory", async () => {
  // A container of 256 MiB has 32 times this budget.
  for (const [length, fitting] of [
    [0, 32_798],
    [60, 8_498],
  ] as const) {
    const server = await startTestServer(await singleSettings(small));
    const { register } = await clientOf(server);
    const changes = { tags: tags.slice(0, length).map((tag) => tag.slice(0, 200)) };
    await assert.rejects(async () => {
      for (let at = 0; at < 300; at++)
        await Promise.all("abcdefgh".split("").map((id) => register(id + at, changes)));
    }, full);
    const ratio = (sizeAt(server) * 32) / fitting;
    assert.ok(ratio >= 1 && ratio < 1.2, `${ratio}`);
  }
});

test("known instances cannot grow without a bound", async () => {
  const { fill } = await clientOf(await startTestServer(await singleSettings(small)));
  await fill({ tags: [] });
  await assert.rejects(fill(), full);
});

test("the registry of an embedded member may exceed a small budget, up to its own minimum", async () => {
  const server = await startTestServer(await singleSettings(small), { registryBytesMin: 6 * 1024 * 1024 });
  await assert.rejects((await clientOf(server)).fill(), full);
  assert.ok(sizeAt(server) > 200);
});

test("a member with a small budget keeps all that its peer and its journal have, and lets instances restart", async () => {
  const [large, other] = await clusterSettings(["a", "b"]);
  assert.ok(large && other);
  const [peer, member] = await Promise.all([startTestServer(large), startTestServer({ ...other, ...small })]);
  await (await clientOf(peer)).fill();
  await until(() => sizeAt(member) === 300);
  await member.stop();
  const restarted = await startTestServer({ ...other, ...small });
  assert.equal(sizeAt(restarted), 300);
  const { register, deregister } = await clientOf(restarted);
  await assert.rejects(register("new"), full);
  for (let at = 0; at < 40; at++) {
    await deregister(`i${at}`);
    await register(`i${at}`);
  }
});
