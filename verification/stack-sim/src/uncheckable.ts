/**
 * The parts of a scenario that a whole-stack run cannot check.
 */

import { type Scenario, ScenarioError } from "@quorate/sim";

/** @throws ScenarioError */
export function rejectUncheckable({ thresholds, expect }: Scenario): void {
  const unmeasured = "whole-stack runs are not measured; leave it out";
  if (Object.keys(thresholds).length > 0) throw new ScenarioError("thresholds", thresholds, unmeasured);
  if (expect.unansweredMs !== null)
    throw new ScenarioError("expect.unansweredMs", expect.unansweredMs, unmeasured);
  // Workloads compose their marks while they run, so a misspelt one would look like one that did not occur.
  if (expect.never !== undefined)
    throw new ScenarioError(
      "expect.never",
      expect.never,
      "whole-stack runs do not declare their marks; leave it out",
    );
}
