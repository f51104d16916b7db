/** State/event pairs: the plans that target them, random settings, and a campaign's coverage history. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { resolveTiming, type Timing, type TimingProfile } from "@quorate/member";
import { PairMemory, unreportedRunsMax } from "../src/campaign/pair-memory.ts";
import type { RunReport } from "../src/campaign/simulation.ts";
import { memberStates, type Pair, pairMark, pairName, pairNamed, possiblePairs } from "../src/plan/pairs.ts";
import { swarmPlan } from "../src/plan/swarm.ts";
import { pairFlavourOf } from "../src/report/run-record.ts";

describe("state/event pairs", () => {
  test("round-trip through their names, and impossible pairs have no name", () => {
    for (const pair of possiblePairs) assert.deepEqual(pairNamed(pairName(pair)), pair);
    assert.equal(new Set(possiblePairs.map(pairName)).size, possiblePairs.length);
    for (const name of ["paused/elected", "following/deposed", "leading/elected", "leading", "x/y"])
      assert.equal(pairNamed(name), null, name);
    // Each state is a bit.
    assert.ok(memberStates.length < 32);
  });

  test("each can be requested by name and gives a plan that targets it", () => {
    for (const pair of possiblePairs) {
      const flavour = pairName(pair);
      const plan = swarmPlan(7, { flavour, safetyMs: 8000 });
      assert.deepEqual(plan, swarmPlan(7, { flavour, safetyMs: 8000 }));
      assert.equal(pairFlavourOf(plan.name), flavour);
      assert.equal(new Set(plan.faults.map(({ id }) => id)).size, plan.faults.length);
      const comesByItself = ["log-cut", "lease-ended", "compacted", "users-changed"].includes(pair[1]);
      const isAimed = plan.faults.some(({ when }) => when === pair[0]);
      assert.ok(isAimed || comesByItself || pair[1].startsWith("watch-"), flavour);
    }
  });
});

describe("random settings", () => {
  const plans = Array.from({ length: 1500 }, (_, position) =>
    swarmPlan(position + 1, { drawsRegistry: false }),
  );

  test("cover every kind, while many plans have no unusual setting", () => {
    const names = new Set<string>();
    let plain = 0;
    for (const { settings } of plans) {
      for (const name of Object.keys(settings)) names.add(name);
      for (const name of Object.keys(settings["limits"] as object)) names.add(`limits.${name}`);
      if (settings["corruptCheckMs"] === undefined && settings["timing"] === undefined) plain++;
    }
    for (const name of ["corruptCheckMs", "initialCorruptCheck", "autoCompaction", "log", "watchLimits"])
      assert.ok(names.has(name), name);
    for (const name of ["sessionsMax", "readsMax", "uncommittedBytesMax", "stepDownLagMax"])
      assert.ok(names.has(`limits.${name}`), name);
    assert.ok(plain > plans.length / 2, `${plain}`);
  });

  test("are consistent with each other", () => {
    for (const { settings, name } of plans) {
      resolveTiming(
        (settings["profile"] as TimingProfile | undefined) ?? "default",
        settings["timing"] as Partial<Timing> | undefined,
      );
      const { inflightBytesMax = 0, messageBytesMax = 1024 * 1024 } = settings["limits"] as Readonly<
        Record<string, number>
      >;
      assert.ok(inflightBytesMax === 0 || inflightBytesMax >= messageBytesMax, name);
    }
  });

  test("keep their defaults when faults are disabled", () => {
    const [one, other] = [1, 2].map((seed) => swarmPlan(seed, { hasFaults: false }).settings);
    assert.deepEqual(Object.keys(one ?? {}), Object.keys(other ?? {}));
  });
});

describe("a campaign's coverage history", () => {
  const pairs: readonly Pair[] = [
    ["leading", "killed"],
    ["leading", "paused"],
    ["joint", "killed"],
  ];
  const run = (name: string, ...seen: readonly Pair[]): Parameters<PairMemory["take"]>[0] => ({
    plan: { ...swarmPlan(1), name },
    report: { coverage: new Map(seen.map((pair) => [pairMark(pair), 1])) } as unknown as RunReport,
  });

  test("aims some seeds at rare pairs, but only once it has results", () => {
    const memory = new PairMemory(pairs);
    for (let told = 0; told < unreportedRunsMax / 2; told++)
      memory.take(
        told % 2 === 0
          ? run("seed 1", ["leading", "killed"], ["joint", "killed"])
          : run("seed 1", ["leading", "killed"]),
      );
    assert.equal(memory.flavourAt(unreportedRunsMax), null);
    const first = unreportedRunsMax + unreportedRunsMax / 2;
    const chosen = Array.from({ length: 12 }, (_, place) => memory.flavourAt(first + place));
    assert.deepEqual(
      chosen.filter((flavour) => flavour !== null),
      ["leading/paused", "joint/killed", "leading/killed"],
    );
  });

  test("ranks a pair that was targeted without success below untried pairs", () => {
    const memory = new PairMemory(pairs);
    for (let told = 0; told < unreportedRunsMax / 2; told++) memory.take(run("seed 1, leading/paused"));
    assert.equal(memory.flavourAt(unreportedRunsMax + unreportedRunsMax / 2), "joint/killed");
  });
});
