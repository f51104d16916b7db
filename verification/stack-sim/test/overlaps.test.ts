import assert from "node:assert/strict";
import { test } from "node:test";
import { stackPlan } from "../src/plan.ts";
import { describeOverlaps, effectMark, withOverlaps } from "../src/run/overlaps.ts";
import { operatorPercents } from "../src/run-kinds.ts";
import { StackSimulation } from "../src/simulated/stack-simulation.ts";

test("the plans of 10,000 seeds have every pair of operators", () => {
  const plans = Array.from({ length: 5000 }, (_, at) => stackPlan(2 * at).workload.parameters);
  for (const one of Object.keys(operatorPercents))
    for (const other of Object.keys(operatorPercents))
      assert.ok(
        plans.some((plan) => plan[one] && plan[other]),
        `${one} and ${other}`,
      );
});

test("effects overlap only within one run", () => {
  const runs = [["rescue", "repair"], ["force"]] as const;
  const marks = new Map(
    runs.flatMap((run) => [...withOverlaps(new Map(run.map((one) => [effectMark(one), 1])))]),
  );
  const [count = "", missing = ""] = describeOverlaps(marks, true);
  assert.match(count, /^overlaps: 1 of 105 /);
  assert.match(missing, /force \+ repair/);
  assert.doesNotMatch(missing, /rescue \+ repair/);
});

test("an operator that finds nothing to do overlaps with nothing", async () => {
  const plan = stackPlan(1, { members: 1, workloads: [], hasFaults: false });
  // A single member is never damaged.
  const workload = { ...plan.workload, parameters: { authMode: "on", encryptionMode: "on", damage: true } };
  const { coverage } = await new StackSimulation({ ...plan, workload, safetyMs: 200 }).run();
  assert.deepEqual(
    [...coverage.keys()].filter((mark) => mark.startsWith("overlap")),
    ["overlap: authentication + encryption"],
  );
});
