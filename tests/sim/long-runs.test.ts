/** Long runs reach the conditions that need much virtual time, at a bounded cost. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { runPlan } from "../../verification/sim/src/campaign/campaign.ts";
import type { RunReport } from "../../verification/sim/src/campaign/simulation.ts";
import { allCheckers } from "../../verification/sim/src/invariants/all-checkers.ts";
import { describeVerdict } from "../../verification/sim/src/invariants/verdict.ts";
import { swarmPlan } from "../../verification/sim/src/plan/swarm.ts";

async function run(flavour: string, seed: number): Promise<RunReport> {
  const report = await runPlan(swarmPlan(seed, { flavour }), { checkers: allCheckers });
  assert.equal(describeVerdict(report.verdict), "pass", `${flavour}, seed ${seed}`);
  return report;
}

test("a run of hours with hundreds of leases writes few entries and is deterministic", async () => {
  const { virtualUs, figures, coverage, hash } = await run("long-life", 5);
  assert.ok(virtualUs >= 3_600_000_000, `${virtualUs} µs`);
  assert.ok(figures.entries < 300_000, `${figures.entries} entries`);
  assert.ok((coverage.get("lease-granted") ?? 0) > 500, "hardly any lease was granted");
  assert.equal((await run("long-life", 5)).hash, hash);
});

test("mostly idle members lose their leaders while leases expire", async () => {
  const { coverage } = await run("deep-sleepers", 1);
  assert.ok((coverage.get("store lease-removed") ?? 0) > 0);
  assert.ok((coverage.get("member leader-changed") ?? 0) > 10);
});

test("persistently slow disks change the election timeouts", async () => {
  const { coverage } = await run("weary-disks", 1);
  assert.ok((coverage.get("member election-window") ?? 0) > 0);
});

test("members are restored while more sessions are in use than the table keeps", async () => {
  const { coverage } = await run("crowded-tables", 1);
  assert.ok((coverage.get("member snapshot-restored") ?? 0) > 0);
});

test("a run has repeated power failures with writes in flight", async () => {
  let failures = 0;
  for (const seed of [1, 2])
    failures += (await run("untimely-power-loss", seed)).coverage.get("life crashed") ?? 0;
  assert.ok(failures > 10, `${failures} power failures`);
});
