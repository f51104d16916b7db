/** A failing plan is made smaller, and the smaller one fails in the same way. */

import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { runPlan } from "../src/campaign/campaign.ts";
import { reduceList, shrinkPlan } from "../src/campaign/shrink-plan.ts";
import type { MakeChecker } from "../src/invariants/checker.ts";
import type { Verdict } from "../src/invariants/verdict.ts";
import type { Plan } from "../src/plan/plan.ts";
import { swarmPlan } from "../src/plan/swarm.ts";

/** Fires when somebody is a candidate while a partition lasts and a member is down. */
const makeX1: MakeChecker = () => {
  const lasting = new Map<string, string>();
  return {
    id: "X1",
    title: "no campaign while a partition and a kill last",
    kinds: ["fault", "raft"],
    see(observation) {
      if (observation.kind === "fault") {
        if (observation.on) lasting.set(observation.id, observation.what);
        else lasting.delete(observation.id);
        return null;
      }
      if (observation.kind !== "raft" || observation.event.kind !== "campaign-started") return null;
      const kinds = new Set(lasting.values());
      return kinds.has("network-partition") && kinds.has("pod-kill") ? "a campaign" : null;
    },
  };
};

const busyPlan = (seed: number): Plan => ({
  ...swarmPlan(seed, { members: 5, safetyMs: 6000, flavour: null }),
  settings: { limits: { snapshotEntries: 60, catchUpEntries: 10 } },
  faults: [
    { kind: "network-delay", latencyMs: 5, jitterMs: 1 },
    { kind: "network-partition", direction: "both" } as const,
    { kind: "x-event-loop-pause" } as const,
    { kind: "pod-kill", losesPower: false, keepsUnsyncedPercent: 0 } as const,
    { kind: "network-loss", percent: 3 } as const,
    { kind: "time-offset", offsetMs: 100 } as const,
  ].map((kind, position) => ({
    id: `f${position + 1}`,
    atMs: 1000 + position * 200,
    durationMs: 3000,
    selector: { mode: "x-role", value: "leader" },
    ...kind,
  })) as Plan["faults"],
});

async function run(plan: Plan): Promise<Verdict> {
  return (await runPlan(plan, { checkers: [makeX1], searches: false })).verdict;
}

/** Who leads when a fault begins is chance: the first seed with a campaign at the right moment. */
async function findBusy(): Promise<Plan> {
  for (let seed = 1; seed <= 30; seed++) {
    const plan = busyPlan(seed);
    if ((await run(plan)).kind === "violation") return plan;
  }
  return assert.fail("nobody campaigns in any of the plans");
}

const busy = await findBusy();

test("shrinking removes irrelevant parts of a plan and keeps the same violation", async () => {
  const before = await run(busy);
  assert.ok(before.kind === "violation", before.kind);
  const seen: number[] = [];
  const shrunk = await shrinkPlan(busy, before, { run, onProgress: ({ runs }) => seen.push(runs) });
  assert.ok(shrunk.isMinimal);
  assert.deepEqual(shrunk.plan.faults.map(({ kind }) => kind).sort(), ["network-partition", "pod-kill"]);
  assert.ok(shrunk.plan.members < busy.members, `${shrunk.plan.members} members`);
  assert.equal(shrunk.plan.workload.clients, 0);
  assert.deepEqual(shrunk.plan.settings, {});
  assert.ok(shrunk.plan.safetyMs < 4000, `${shrunk.plan.safetyMs} ms`);
  assert.deepEqual(
    seen,
    Array.from({ length: shrunk.runs }, (_, position) => position + 1),
  );
  const firstMs = Math.min(...shrunk.plan.faults.map(({ atMs }) => atMs));
  assert.ok(firstMs < 1000, `the first fault is at ${firstMs} ms`);
  assert.deepEqual(await run(shrunk.plan), shrunk.verdict);
  // Runs are deterministic, as their own tests show.
  if (process.env["QUORATE_LONG_TESTS"] === undefined) return;
  const again = await shrinkPlan(busy, before, { run });
  assert.deepEqual(again, shrunk);
});

test("shrinking stops at its run limit and keeps the smallest plan so far", async () => {
  const before = await run(busy);
  const { runs, isMinimal, verdict } = await shrinkPlan(busy, before, { run, runsMax: 3 });
  assert.equal(runs, 3);
  assert.equal(isMinimal, false);
  assert.ok(verdict.kind === "violation" && verdict.invariant === "X1");
});

test("shrinking leaves a passing plan unchanged", async () => {
  const verdict: Verdict = { kind: "pass" };
  const shrunk = await shrinkPlan(busy, verdict, { run: () => assert.fail("it was run") });
  assert.deepEqual(shrunk, { plan: busy, verdict, runs: 0, isMinimal: false });
});

test("shrinking reduces a list to exactly the needed items, in order", async () => {
  await fc.assert(
    fc.property(
      fc.integer({ min: 0, max: 40 }),
      fc.iterator(fc.boolean(), { minLength: 40 }),
      async (length, coins) => {
        const all = Array.from({ length }, (_, position) => position);
        const needed = all.filter(() => coins.next().value === true);
        const reduced = await reduceList(all, async (items) => needed.every((item) => items.includes(item)));
        assert.deepEqual(reduced, needed);
      },
    ),
    { seed: 1, numRuns: 200 },
  );
});
