/**
 * Default campaigns run members of `startMember`, and each planted flaw has its effect.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import {
  describeVerdict,
  makeExperiment,
  parseScenarios,
  runPlan,
  scenarioOfFailure,
  withTypedRuns,
  writeScenario,
} from "@quorate/sim";
import { withWholeStack } from "../src/index.ts";
import { cases } from "../src/own-members/plan.ts";

const experiment = withTypedRuns(withWholeStack(makeExperiment()));
const names = Object.keys(cases);
const plans = names.map((_, turn) => experiment.plan(30 * turn + 23));

/** What a run of each case must have seen. */
const marks: Readonly<Record<string, string>> = {
  "disk, correct": "disk snapshot restored",
  "disk, result differs on one": "disk difference reported on one",
  "disk, digest differs on one": "disk difference reported on one",
  "disk, result differs on all": "disk difference reported on all",
  "disk, replay differs": "disk replay reported",
  "disk, throws on all": "command failed",
  "disk, throws on one": "throw on one",
  "disk, throws in the replay": "disk replay threw",
  "typed, result differs on one": "typed difference reported on one",
  "typed, changes differ on one": "typed difference reported on one",
  "typed, result differs on all": "typed difference reported on all",
  "typed, replay differs": "typed replay reported",
};

for (const [turn, name] of names.entries())
  test(`default campaigns draw the case "${name}", and it has its effect`, { timeout: 120_000 }, async () => {
    for (let round = 0; round < 10; round++) {
      const plan = experiment.plan(30 * (turn + round * names.length) + 23);
      assert.equal(plan.workload.parameters["ownMembers"], name);
      const { verdict, coverage } = await runPlan(plan, experiment.run);
      assert.equal(verdict.kind, "pass", `seed ${plan.seed}: ${describeVerdict(verdict)}`);
      if (coverage.has(`own members: ${marks[name]}`)) return;
    }
    assert.fail(`no run has seen: ${marks[name]}`);
  });

test("a saved scenario of a disk machine repeats its run exactly", { timeout: 120_000 }, async () => {
  const plan = plans[names.indexOf("disk, throws on all")];
  assert.ok(plan !== undefined);
  const { verdict, hash } = await runPlan(plan, experiment.run);
  const [saved] = parseScenarios(writeScenario(scenarioOfFailure(plan, verdict)));
  assert.ok(saved !== undefined);
  assert.equal((await runPlan(experiment.scenario(saved).plan, experiment.run)).hash, hash);
});
