/** How each flavour changes a random plan. Mutation tests check whether it finds the bugs that it targets. */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { RandomStreams } from "@quorate/testkit/random";
import { allFlavours, flavourNamed, flavourNames } from "../src/plan/flavours/all-flavours.ts";
import { inOrder, moments } from "../src/plan/flavours/flavour.ts";
import { swarmPlan } from "../src/plan/swarm.ts";

const seeds = Array.from({ length: 20 }, (_, position) => position + 1);

describe("plan flavours", () => {
  for (const name of flavourNames) {
    it(`${name}: each seed gives a deterministic plan named after the flavour`, () => {
      for (const seed of seeds) {
        const plan = swarmPlan(seed, { flavour: name });
        assert.deepEqual(plan, swarmPlan(seed, { flavour: name }));
        assert.equal(plan.seed, seed);
        assert.equal(plan.name, `seed ${seed}, ${name}`);
        assert.equal(new Set(plan.faults.map(({ id }) => id)).size, plan.faults.length);
      }
    });

    it(`${name}: respects the requested member count and duration`, () => {
      for (const seed of seeds) {
        const plan = swarmPlan(seed, { flavour: name, members: 3, safetyMs: 4000 });
        assert.equal(plan.members, 3);
        assert.equal(plan.safetyMs, 4000);
      }
    });
  }

  it("have unique names, and an unknown name is rejected", () => {
    assert.equal(new Set(allFlavours.map(({ name }) => name)).size, allFlavours.length);
    assert.throws(() => flavourNamed("none"), /unknown flavour none; use one of late-answers/);
    assert.throws(() => swarmPlan(1, { flavour: "none" }), RangeError);
  });

  it("are each chosen for some seeds, while other seeds get none", () => {
    const drawn = new Map<string, number>();
    for (let seed = 1; seed <= 400; seed++) {
      const [, flavour = "plain"] = swarmPlan(seed).name.split(", ");
      drawn.set(flavour, (drawn.get(flavour) ?? 0) + 1);
    }
    for (const name of ["plain", ...allFlavours.map((flavour) => flavour.name)])
      assert.ok((drawn.get(name) ?? 0) > 0, name);
  });

  it("are not applied when faults or flavours are disabled", () => {
    for (const seed of seeds) {
      assert.equal(swarmPlan(seed, { flavour: null }).name, `seed ${seed}`);
      const calm = swarmPlan(seed, { hasFaults: false });
      assert.equal(calm.name, `seed ${seed}`);
      assert.deepEqual(calm.faults, []);
    }
  });

  it("number their faults in order of time", () => {
    const fault = { durationMs: 10, selector: { mode: "one" }, kind: "x-event-loop-pause" } as const;
    const ids = inOrder([
      { ...fault, atMs: 30 },
      { ...fault, atMs: 10 },
      { ...fault, atMs: 20 },
    ]).map(({ id, atMs }) => `${id} ${atMs}`);
    assert.deepEqual(ids, ["x1 10", "x2 20", "x3 30"]);
  });

  it("pick ascending fault times between the given start and the end of the run", () => {
    const plan = swarmPlan(1, { flavour: null, safetyMs: 10_000 });
    const found = moments(plan, new RandomStreams(1).stream("moments"), 2000, 300);
    assert.ok(found.length > 10 && found.every((atMs) => atMs >= 2000 && atMs < 10_000));
    assert.deepEqual(
      found,
      found.toSorted((one, other) => one - other),
    );
  });
});

it("any 250 seeds give every flavour to an odd seed, which a campaign runs on the core", () => {
  for (const first of [1, 5001, 1_798_000_000_001]) {
    const names = new Set(
      Array.from({ length: 125 }, (_, at) => swarmPlan(first + 2 * at).name.split(", ")[1]),
    );
    assert.deepEqual(
      flavourNames.filter((name) => !names.has(name)),
      [],
      `from seed ${first}`,
    );
  }
});
