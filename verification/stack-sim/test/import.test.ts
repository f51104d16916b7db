/** The operator `import`. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { stackPlan } from "../src/plan.ts";
import { StackSimulation } from "../src/simulated/stack-simulation.ts";

test("default campaigns import into a new cluster, from a file and from the old one", async () => {
  const missing = new Set(["imported from a file", "imported from a cluster"]);
  for (let seed = 1; seed <= 2000 && missing.size > 0; seed++) {
    const plan = stackPlan(seed);
    if (plan.workload.parameters["import"] !== true) continue;
    const { verdict, coverage } = await new StackSimulation(plan).run();
    assert.deepEqual(verdict, { kind: "pass" }, `seed ${seed}`);
    for (const mark of missing) if (coverage.has(`import: ${mark}`)) missing.delete(mark);
  }
  assert.deepEqual([...missing], []);
});
