/**
 * Failures that campaigns have found, as the scenario files in `regressions/`. A seed's number would draw another run after any
 * change of the generators, and then test nothing.
 */

import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { makeExperiment, readScenarios, runSeed } from "@quorate/sim";
import { decideVerdict } from "../../verification/sim/src/campaign/final-verdict.ts";
import { withWholeStack } from "../../verification/stack-sim/src/experiment.ts";

const experiment = withWholeStack(makeExperiment());
const files = globSync(join(import.meta.dirname, "regressions/*.json")).toSorted();
assert.notEqual(files.length, 0);

for (const file of files)
  for (const scenario of readScenarios(JSON.parse(readFileSync(file, "utf8"))).map(experiment.scenario)) {
    const { plan, description } = scenario;
    test(`${plan.name}: ${description}`, async () => {
      const run = await runSeed(plan.seed, { ...experiment.run, makePlan: () => plan, repeatsEvery: 0 });
      assert.equal(decideVerdict(run, scenario).problem, null);
    });
  }
