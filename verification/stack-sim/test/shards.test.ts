/** The workload `shards`. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { stackPlan } from "../src/plan.ts";
import { StackSimulation } from "../src/simulated/stack-simulation.ts";

test("default campaigns run deploys, faults and restores of shards", { timeout: 300_000 }, async () => {
  const missing = new Set([
    "keys: hash",
    "keys: map",
    "rollback",
    "restart in place",
    "partition between processes",
    "nested call in a drain",
    "stream resumed",
    "deploy without faults",
    "served after a restore",
  ]);
  for (let seed = 2; seed <= 2000 && missing.size > 0; seed += 2) {
    const plan = stackPlan(seed);
    if (plan.workload.parameters["shards"] !== true) continue;
    const { verdict, coverage } = await new StackSimulation(plan).run();
    assert.deepEqual(verdict, { kind: "pass" }, `seed ${seed}`);
    for (const mark of missing) if (coverage.has(`shards: ${mark}`)) missing.delete(mark);
  }
  assert.deepEqual([...missing], []);
});
