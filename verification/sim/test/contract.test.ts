/** Which invariants each fault contract requires. The waived ones can really fail, and the others hold. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { RandomStreams } from "@quorate/testkit/random";
import { runPlan } from "../src/campaign/campaign.ts";
import { allCheckers, checkerTitles } from "../src/invariants/all-checkers.ts";
import type { MakeChecker } from "../src/invariants/checker.ts";
import type { Verdict } from "../src/invariants/verdict.ts";
import { beyondKinds, driftPpmOf, isBeyond, owedBy } from "../src/plan/contract.ts";
import type { Fault, Plan } from "../src/plan/plan.ts";
import { swarmPlan } from "../src/plan/swarm.ts";
import { findScenarios } from "../src/scenario/built-in-scenarios.ts";
import { usesDurableWrites } from "../src/world/machine.ts";

const calm = swarmPlan(1, { hasFaults: false, members: 3, safetyMs: 2000 });
const ids = [...checkerTitles.keys()];

/** Ids of all invariants that a plan does not owe. */
function excused(change: Partial<Plan>): readonly string[] {
  const owed = owedBy({ ...calm, ...change });
  return ids.filter((id) => !owed.invariant(id));
}

function planOf(name: string): Plan {
  const [scenario] = findScenarios(name) ?? [];
  return scenario?.plan ?? assert.fail(name);
}

test("fault contract: within the fault model, every invariant is required", () => {
  assert.deepEqual(excused({ contract: "safe" }), []);
  const { mayEnd, rest, answers } = owedBy(calm);
  assert.deepEqual({ mayEnd, rest, answers }, { mayEnd: false, rest: true, answers: true });
});

test("fault contract: a cluster that may stall must keep every invariant except liveness", () => {
  assert.deepEqual(excused({ contract: "failstop" }), ["V1", "V2", "V3", "V4", "V5", "V6"]);
  const { mayEnd, rest, answers } = owedBy({ ...calm, contract: "failstop" });
  assert.deepEqual({ mayEnd, rest, answers }, { mayEnd: true, rest: false, answers: true });
});

test("fault contract: excess clock drift waives only lease reads", () => {
  const beyond: Partial<Plan> = { contract: "outOfModel", beyond: ["clock"] };
  assert.deepEqual(excused(beyond), ["R3"]);
  const owes = (leaseReads: boolean): boolean =>
    owedBy({ ...calm, ...beyond, settings: { leaseReads } }).answers;
  assert.deepEqual([owes(false), owes(true)], [true, false]);
});

test("fault contract: a damaged majority must keep the vote and single-incarnation invariants", () => {
  const left = (beyond: Partial<Plan>): readonly string[] => {
    const gone = excused({ contract: "outOfModel", ...beyond });
    return ids.filter((id) => !gone.includes(id)).sort();
  };
  const kept = ["N3", "S1", "S11", "S13", "S14", "S2", "S3", "S8"];
  assert.deepEqual(left({ beyond: ["disk"] }), kept);
  assert.deepEqual(left({}), kept);
  assert.deepEqual(left({ beyond: ["clock", "disk"] }), kept);
});

test("faults beyond the model waive invariants only if the plan's contract declares them", () => {
  assert.deepEqual([...beyondKinds].sort(), ["clock", "disk"]);
  assert.equal(isBeyond({ ...calm, beyond: ["disk"] }, "disk"), false);
  assert.equal(isBeyond({ ...calm, contract: "outOfModel", beyond: ["clock"] }, "disk"), false);
  assert.equal(isBeyond({ ...calm, contract: "outOfModel" }, "disk"), true);
});

/** The first verdict on some seeds of a plan that is no pass. */
async function firstFailure(
  plan: Plan,
  checkers: readonly MakeChecker[],
  isUsed = (_seed: number) => true,
): Promise<Verdict> {
  const candidates = Array.from({ length: 100 }, (_, at) => at + 1).filter((seed) => isUsed(seed));
  for (const seed of candidates.slice(0, 12)) {
    const { verdict } = await runPlan({ ...plan, seed }, { checkers });
    if (verdict.kind !== "pass") return verdict;
  }
  return { kind: "pass" };
}

test("excess clock drift causes a stale lease read, which fails a plan declared safe", async () => {
  const plan = planOf("clock-beyond-bound");
  // Who writes at the leader that is cut off waits there, and reads nothing.
  const shares = { get: 90, put: 10, cas: 0, delete: 0, scan: 0 };
  const workload = { ...plan.workload, parameters: { ...plan.workload.parameters, shares } };
  const verdict = await firstFailure({ ...plan, workload, contract: "safe" }, allCheckers);
  assert.ok(verdict.kind === "violation" && verdict.invariant === "R3", JSON.stringify(verdict));
});

test("disk damage beyond the fault model loses committed entries", async () => {
  // Looked at under the name of one that is owed.
  const renamed = allCheckers.map(
    (make): MakeChecker =>
      () => {
        const checker = make();
        return checker.id === "S12" ? { ...checker, id: "S11" } : checker;
      },
  );
  // With O_DSYNC a write that was not synced leaves a hole before later ones, and the member detects that at its start.
  const usesFsync = (seed: number): boolean => !usesDurableWrites(new RandomStreams(seed));
  const verdict = await firstFailure(planOf("disks-beyond-bound"), renamed, usesFsync);
  assert.ok(verdict.kind === "violation" && verdict.invariant === "S11", JSON.stringify(verdict));
  assert.match(verdict.text, /is committed, but after the restart/);
});

const names = ["a", "b", "c"];
const seeds = process.env["QUORATE_LONG_TESTS"] === undefined ? 4 : 20;

function swarmBeyond(seed: number, faults: readonly Fault[], rest: Partial<Plan>): Plan {
  const plan = swarmPlan(seed, { members: 3, safetyMs: 3000 });
  return { ...plan, contract: "outOfModel", ...rest, faults: [...plan.faults, ...faults] };
}

test("with excess clock drift and other faults, the required invariants hold", async () => {
  const drifts = [-800_000, -500_000, 0, 300_000, 850_000];
  for (let seed = 1; seed <= seeds; seed++) {
    const faults = names.map(
      (name, place): Fault => ({
        id: `drift ${name}`,
        atMs: (seed * 37 * (place + 1)) % 2000,
        durationMs: null,
        selector: { mode: "x-names", value: [name] },
        kind: "x-clock-drift",
        ppm: drifts[(seed * 7 + place * 3) % drifts.length] ?? 0,
      }),
    );
    const plan = swarmBeyond(seed, faults, { beyond: ["clock"] });
    assert.ok(driftPpmOf(plan) >= 300_000);
    const { verdict } = await runPlan(plan, { checkers: allCheckers });
    assert.deepEqual(verdict, { kind: "pass" }, `seed ${seed}`);
  }
});

test("with all disks damaged and other faults, the required invariants hold", async () => {
  const damages = ["x-lost-write", "x-fsync-lie", "x-misdirected-write", "x-torn-write"] as const;
  for (let seed = 1; seed <= seeds; seed++) {
    const faults = names.flatMap((name, place): Fault[] => {
      const selector = { mode: "x-names", value: [name] } as const;
      const damage = damages[(seed + place) % damages.length] ?? "x-fsync-lie";
      const atMs = 300 + ((seed * 31 * (place + 1)) % 1000);
      const power = { kind: "pod-kill", losesPower: true, keepsUnsyncedPercent: 0 } as const;
      return [
        { id: `damage ${name}`, atMs, durationMs: 2000, selector, kind: damage },
        { id: `power ${name}`, atMs: atMs + 600 + 300 * place, durationMs: 200, selector, ...power },
      ];
    });
    const plan = swarmBeyond(seed, faults, { beyond: ["disk"] });
    const { verdict } = await runPlan(plan, { checkers: allCheckers });
    assert.deepEqual(verdict, { kind: "pass" }, `seed ${seed}`);
  }
});
