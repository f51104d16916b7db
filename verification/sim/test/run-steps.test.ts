/** A stepped run equals an uninterrupted one, and injecting a fault equals having it in the plan. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { Simulation } from "../src/campaign/simulation.ts";
import { allCheckers } from "../src/invariants/all-checkers.ts";
import type { Fault, Plan } from "../src/plan/plan.ts";
import { swarmPlan } from "../src/plan/swarm.ts";

const options = { checkers: allCheckers, searches: false };

describe("a run in steps", () => {
  test("equals an uninterrupted run, through both phases", async () => {
    const plan = swarmPlan(3, { members: 3, safetyMs: 1500 });
    const whole = await new Simulation(plan, options).run();
    const stepped = new Simulation(plan, options);
    let verdict = null;
    for (let untilUs = 0; verdict === null; untilUs += 70_001) verdict = await stepped.advance(untilUs);
    assert.deepEqual(stepped.report(verdict), whole);
    assert.equal(whole.figures.liveness, "asked");
  });

  test("with injected faults equals the run of a plan that contains them", async () => {
    const plan: Plan = { ...swarmPlan(4, { members: 3, safetyMs: 2500, hasFaults: false }), livenessMs: 1 };
    const hand = new Simulation(plan, options);
    const selector = { mode: "x-names", value: ["a"] } as const;
    await hand.advance(1_000_400);
    const atMs = hand.faults.freeMs();
    const kill = {
      ...{ id: "kill", atMs, durationMs: null, selector, kind: "pod-kill" },
      ...{ losesPower: false, keepsUnsyncedPercent: 0 },
    } satisfies Fault;
    hand.faults.add(kill);
    await hand.advance(1_700_000);
    const endMs = hand.faults.freeMs();
    hand.faults.endAt("kill", endMs);
    await hand.advance(1_900_000);
    const write = {
      ...{ id: "write", atMs: hand.faults.freeMs(), durationMs: 1, selector },
      ...{ kind: "x-custom", name: "write", parameters: null },
    } satisfies Fault;
    hand.faults.add(write);
    const told: string[] = [];
    hand.world.witness.subscribe(
      (seen) => {
        if (seen.kind === "command-answered" && seen.call > 1_000_000) told.push(seen.fate);
      },
      ["command-answered"],
    );
    const report = await hand.run();
    const faults = [{ ...kill, durationMs: endMs - atMs }, write];
    const planned = await new Simulation({ ...plan, faults }, options).run();
    assert.deepEqual(planned, report);
    assert.deepEqual(told, ["answered"]);
  });

  test("rejects a fault that no plugin defines", () => {
    const { faults } = new Simulation(swarmPlan(4, { members: 3 }), options);
    const nothing = { id: "n", atMs: 1, durationMs: 1, selector: { mode: "all" }, parameters: null } as const;
    assert.throws(() => faults.add({ ...nothing, kind: "x-custom", name: "nothing" }), /no plugin defines/);
  });
});
