import assert from "node:assert/strict";
import { test } from "node:test";
import { recordOf, runPlan, swarmPlan } from "@quorate/sim";
import { CampaignTally } from "../src/sim/campaign-tally.ts";

test("a campaign's summary counts a run whose check did not finish as unknown", async () => {
  const plan = swarmPlan(1, { members: 1, safetyMs: 100, hasFaults: false });
  const report = await runPlan(plan, { checkers: [] });
  const tally = new CampaignTally([], []);
  const run = { seed: 1, plan, report, measurement: null };
  const record = recordOf(run, { replay: "" });
  tally.add(run, record);
  assert.match(tally.summary(1000), /^1 run, all passed;/);
  tally.add(
    { ...run, report: { ...report, figures: { ...report.figures, search: "not finished" } } },
    record,
  );
  assert.match(tally.summary(1000), /^2 runs, none failed, 1 unknown /);
  assert.equal(tally.verdicts.size, 0);
});
