/** Built-in scenarios give their expected results. Parameterized ones are sampled here; `quorate sim` runs them all. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { runSeed } from "../../verification/sim/src/campaign/campaign.ts";
import { decideVerdict } from "../../verification/sim/src/campaign/final-verdict.ts";
import { allCheckers } from "../../verification/sim/src/invariants/all-checkers.ts";
import { findScenarios, scenarioNames } from "../../verification/sim/src/scenario/built-in-scenarios.ts";

const plansMax = 6;

for (const name of scenarioNames()) {
  const scenarios = findScenarios(name) ?? [];
  const step = Math.ceil(scenarios.length / plansMax);
  for (const scenario of scenarios.filter((_, position) => position % step === 0)) {
    const { plan, description } = scenario;
    test(`${plan.name}: ${description}`, async () => {
      const options = { checkers: allCheckers, makePlan: () => plan, repeatsEvery: 0, measures: true };
      assert.equal(decideVerdict(await runSeed(plan.seed, options), scenario).problem, null);
      assert.equal(plan.name.split(" (")[0], name);
      assert.notEqual(description, "");
    });
  }
}

test("built-in scenarios cover each subset of links among three members once", () => {
  const cuts = ["links-cut-majority-left", "links-cut-nothing-left"]
    .flatMap((name) => findScenarios(name) ?? [])
    .flatMap(({ plan }) => plan.faults)
    .map((fault) => (fault.kind === "x-link-cut" ? String(fault.links) : assert.fail(fault.kind)));
  assert.equal(new Set(cuts).size, 64);
  assert.equal(cuts.length, 64);
});

test("an unknown name matches no built-in scenario", () => {
  assert.equal(findScenarios("no-such-scenario"), null);
  assert.equal(findScenarios("../package"), null);
});
