import assert from "node:assert/strict";
import { test } from "node:test";
import type { Plan } from "@quorate/sim";
import { coordinationPlan } from "../src/plan.ts";
import { StackSimulation } from "../src/simulated/stack-simulation.ts";

const options = { timeout: 60_000 };

/** Some seeds of the flavour would run `machines` instead. */
function planOf(seed: number): Plan {
  const plan = coordinationPlan(seed);
  return { ...plan, workload: { ...plan.workload, parameters: { coordination: true } } };
}

test(
  "the coordination primitives keep their invariants under faults, and a run repeats exactly",
  options,
  async () => {
    const marks = new Set<string>();
    let lastHash: unknown;
    for (const seed of [1, 2, 4, 5, 6, 7, 11, 3]) {
      const { verdict, coverage, hash } = await new StackSimulation(planOf(seed)).run();
      assert.deepEqual(verdict, { kind: "pass" }, `seed ${seed}`);
      for (const mark of coverage.keys()) marks.add(mark);
      lastHash = hash;
    }
    for (const mark of [
      "singleton started",
      "holder is another replica",
      "peek checked",
      "frequent slot started",
      "permit granted",
      "withLock granted",
      "close() during work",
      "map stale",
      "addition in the store",
      "additions share an entry",
      "addition by comparison",
      "map entry with a long TTL",
      "slow watches",
      "lease expires before its entry is written",
      "error lost",
      "pause",
    ])
      assert.ok(marks.has(`coordination: ${mark}`), mark);
    assert.equal((await new StackSimulation(planOf(3)).run()).hash, lastHash);
  },
);
