/** The admission of registrations, where the process is full or the instances are being written. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { testBudget } from "@quorate/testkit/fixtures/budget";
import { bare, RegistryCluster } from "@quorate/testkit/fixtures/registry-cluster";
import { RegistryMemory } from "../src/registry-memory.ts";

function start(instancesMax: number) {
  const node = new RegistryCluster(1).node(1);
  const { pool } = testBudget({ totalBytes: 2 ** 34, poolBytes: 2 ** 33 });
  const bounds = { instancesMax, bytesMin: 2 ** 34 };
  return { node, pool, memory: new RegistryMemory(node, pool.registry, bounds, () => undefined) };
}

test("the limit on instances counts a registration that is being written, until that fails", async () => {
  const { node, memory } = start(2);
  node.register(bare("a"));
  const written = Promise.withResolvers<void>();
  memory.reserve(bare("b"), written.promise);
  assert.throws(() => memory.admit(bare("c")), /2 instances already/);
  memory.admit(bare("a"));
  written.reject(new Error("timeout"));
  await assert.rejects(written.promise);
  memory.admit(bare("c"));
});

test("a full process takes no new instance, and lets known ones grow by 4 MiB, however large the budget is", () => {
  const { node, pool, memory } = start(1000);
  for (let at = 0; at < 100; at++) node.register(bare(`i${at}`));
  pool.measureFill = () => 0.95;
  pool.noteGrowth(2 ** 20);
  const large = (id: string) => ({ ...bare(id), tags: ["t".repeat(90_000)] });
  assert.throws(() => memory.admit(bare("new")), /leaves no room/);
  for (let at = 0; at < 66; at++) memory.admit(large(`i${at}`));
  assert.throws(() => memory.admit(large("i66")), /leaves no room/);
});
