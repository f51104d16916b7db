import assert from "node:assert/strict";
import { test } from "node:test";
import { makeCampaignOptions } from "../../verification/commands/src/sim/experiment.ts";
import { loadDefaultTask } from "./campaigns.ts";

test("the mutants' campaign has the kinds of runs of quorate sim", async () => {
  const { makePlan } = makeCampaignOptions(await loadDefaultTask());
  const kinds = new Set(Array.from({ length: 30 }, (_, seed) => makePlan(seed).workload.kind));
  assert.ok(kinds.has("stack") && kinds.has("typed"), [...kinds].join());
});
