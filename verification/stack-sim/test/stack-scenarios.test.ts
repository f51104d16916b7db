/** Whole-stack scenarios: saved failures load, and a part that the run would ignore is rejected. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { makeExperiment, readScenarios, scenarioOfFailure, withTypedRuns, writeScenario } from "@quorate/sim";
import { withWholeStack } from "../src/experiment.ts";

const experiment = withTypedRuns(withWholeStack(makeExperiment()));
const load = (document: unknown) => readScenarios(document).map(experiment.scenario);

test("the plan of every kind of seed is generated, and loads from its failure file", () => {
  for (let seed = 1; seed <= 600; seed++) {
    const plan = experiment.plan(seed);
    const [saved] = load(JSON.parse(writeScenario(scenarioOfFailure(plan, { kind: "pass" }))));
    assert.deepEqual(saved?.plan, plan);
  }
});

test("a whole-stack scenario is rejected for a misspelt value, or an expectation that cannot be checked", () => {
  const stack = (parameters: object) => ({ name: "mine", workload: { kind: "stack", parameters } });
  assert.throws(() => load(stack({ authMode: "onn" })), /workload.parameters.authMode is "onn"/);
  assert.throws(() => load(stack({ keys: "yes" })), /workload.parameters.keys is "yes"/);
  assert.throws(() => load({ ...stack({}), expect: { never: ["life kiled"] } }), /expect.never/);
  assert.throws(() => load({ ...stack({}), expect: { unansweredMs: { atMost: 5 } } }), /not measured/);
});
