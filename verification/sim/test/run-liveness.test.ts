/** The liveness phase: healed members converge despite the others, and a cluster that cannot heal is reported. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type CoreView, RaftError, Role } from "@quorate/raft";
import { runPlan } from "../src/campaign/campaign.ts";
import { mayHoldChange } from "../src/campaign/liveness.ts";
import { Simulation } from "../src/campaign/simulation.ts";
import type { CustomFault } from "../src/faults/fault-driver.ts";
import { allCheckers } from "../src/invariants/all-checkers.ts";
import type { Observation } from "../src/observe/observation.ts";
import type { Fault, Plan } from "../src/plan/plan.ts";
import { swarmPlan } from "../src/plan/swarm.ts";
import type { Machine } from "../src/world/machine.ts";
import { addressOf } from "../src/world/world.ts";

function calm(seed: number): Plan {
  return {
    ...swarmPlan(seed, { hasFaults: false, members: 3, safetyMs: 1500 }),
    topology: "mesh",
    latency: { minUs: 200, meanUs: 500 },
    diskUs: { minUs: 500, meanUs: 1500 },
  };
}

const all: Pick<Fault, "id" | "atMs" | "durationMs" | "selector"> = {
  id: "f1",
  atMs: 1000,
  durationMs: null,
  selector: { mode: "fixed", value: 2 },
};

test("liveness is not required after permanent loss of the majority, and the report notes it", async () => {
  const burn: CustomFault = ({ machines }) => {
    for (const machine of machines) machine.destroy();
    return () => undefined;
  };
  const fault: Fault = { ...all, kind: "x-custom", name: "burn", parameters: null };
  const plan: Plan = { ...calm(1), contract: "failstop", faults: [fault] };
  const { figures, coverage } = await runPlan(plan, { checkers: [], customFaults: { burn } });
  assert.equal(figures.liveness, "impossible");
  assert.equal(coverage.get("liveness-impossible"), 1);
  const { figures: sound } = await runPlan(calm(1), { checkers: allCheckers });
  assert.equal(sound.liveness, "asked");
});

test("liveness is not required if a pending removal leaves the healed members without a majority", async () => {
  const removal: Fault = {
    // The leader polls for a successor for 20 ms, so its transfer starts just before the healing.
    ...{ id: "f1", atMs: 1479, durationMs: null, selector: { mode: "x-role", value: "leader" } },
    ...{ kind: "x-membership", change: "remove" },
  };
  const workload = { kind: "kv", clients: 0, thinkMs: 50, keys: 1, parameters: {} };
  // So slow that the run is not over before the leader has handed over.
  const healedLatency = { minUs: 10_000, meanUs: 10_000 };
  const ends = new Set<string>();
  for (let seed = 1; seed <= 16; seed++) {
    const plan = { ...calm(seed), settings: {}, workload, healedLatency, faults: [removal] };
    const { verdict, figures } = await runPlan(plan, { checkers: allCheckers });
    assert.deepEqual(verdict, { kind: "pass" }, `seed ${seed}`);
    ends.add(figures.liveness);
  }
  assert.deepEqual([...ends].sort(), ["asked", "impossible"]);
});

test("a member that is removed before its first start may exit", async () => {
  let late: Machine | undefined;
  const startLate: CustomFault = ({ world, machines: [machine] }) => {
    late = world.add("late", 0, true);
    const { id, name } = late;
    const { member } = machine as Machine;
    void member
      ?.addMember({ id, name, addresses: [addressOf(name)] }, { as: "learner" })
      .then(() => member.removeMember(id))
      .then(() => late?.start());
    return () => undefined;
  };
  const fault: Fault = { ...all, kind: "x-custom", name: "startLate", parameters: null };
  const plan: Plan = { ...calm(1), safetyMs: 3000, faults: [fault] };
  const { verdict } = await runPlan(plan, { checkers: allCheckers, customFaults: { startLate } });
  assert.match(late?.failure ?? "", /as one that was removed/);
  assert.deepEqual(verdict, { kind: "pass" });
});

test("healed members converge over permanently slow links", async () => {
  const near = await runPlan(calm(1), { checkers: allCheckers });
  const healedLatency = { minUs: 150_000, meanUs: 150_000 };
  const far = await runPlan({ ...calm(1), healedLatency }, { checkers: allCheckers });
  assert.deepEqual([near.verdict.kind, far.verdict.kind], ["pass", "pass"]);
  // A write and a read, of a round trip each at least.
  assert.ok(near.virtualUs < 1_500_000 + 600_000 && far.virtualUs >= 1_500_000 + 600_000);
});

/** The ends of some seeds: when it began, when members started after that, and the terms that somebody led in. */
async function endOf(seed: number): Promise<{
  readonly isPass: boolean;
  readonly lastsUs: number;
  readonly startsUs: readonly number[];
  readonly terms: ReadonlySet<number>;
}> {
  const simulation = new Simulation(calm(seed), { checkers: allCheckers });
  let begunUs = Number.POSITIVE_INFINITY;
  const startsUs: number[] = [];
  const terms = new Set<number>();
  simulation.world.witness.subscribe((observation: Observation) => {
    if (observation.kind === "liveness-begun") begunUs = observation.atUs;
    if (observation.kind === "life" && observation.what === "started") startsUs.push(observation.atUs);
    if (observation.kind !== "raft" || observation.event.kind !== "role-changed") return;
    if (observation.event.role === Role.leader && observation.atUs > begunUs)
      terms.add(observation.event.term);
  });
  const { verdict, virtualUs } = await simulation.run();
  const late = startsUs.filter((atUs) => atUs >= begunUs - 1);
  return { isPass: verdict.kind === "pass", lastsUs: virtualUs - begunUs, startsUs: late, terms };
}

test("healed members converge after simultaneous starts, or beside a member that rarely receives", async () => {
  let twins = 0;
  let disturbed = 0;
  for (let seed = 1; seed <= 60; seed++) {
    const { isPass, lastsUs, startsUs, terms } = await endOf(seed);
    assert.ok(isPass, `seed ${seed}`);
    if (startsUs.length === 3) {
      assert.equal(new Set(startsUs).size, 1, `seed ${seed}`);
      assert.ok(terms.size >= 1, `seed ${seed}`);
      twins++;
    }
    // The others come to rest within seconds.
    if (lastsUs > 15_000_000) disturbed++;
  }
  assert.ok(twins > 1, `${twins} ends with twins`);
  assert.ok(disturbed > 0, `${disturbed} ends with one that hears only now and then`);
});

test("a member that starts after bootstrap is healed together with all peers that it must query", async () => {
  const late: Fault = {
    ...{ id: "f1", atMs: 0, durationMs: 6000, kind: "pod-failure" },
    selector: { mode: "x-names", value: ["a"] },
  };
  for (let seed = 1; seed <= 12; seed++) {
    const plan: Plan = { ...calm(seed), safetyMs: 3300, faults: [late] };
    const { verdict } = await runPlan(plan, { checkers: allCheckers });
    assert.equal(verdict.kind, "pass", `seed ${seed}`);
  }
});

test("a member that crashes during bootstrap rejoins the same cluster", async () => {
  const death: Fault = {
    ...{ id: "f1", durationMs: 170, selector: { mode: "x-names", value: ["b"] } },
    ...{ kind: "pod-kill", losesPower: true, keepsUnsyncedPercent: 50, atMs: 0 },
  };
  // Slow disks lengthen the bootstrap, differently for each seed, so that some crashes interrupt it.
  const deaths = process.env["QUORATE_LONG_TESTS"] === undefined ? 50 : 150;
  for (let seed = 1; seed <= deaths; seed++) {
    const diskUs = { minUs: 1000, meanUs: 20_000 };
    const faults = [{ ...death, atMs: 150 + ((seed * 37) % 350) }];
    const { verdict } = await runPlan(
      { ...calm(seed), diskUs, safetyMs: 503, faults },
      { checkers: allCheckers },
    );
    assert.equal(verdict.kind, "pass", `seed ${seed}`);
  }
});

test("searching a corrupt log for a membership change does not abort the run", () => {
  const view = {
    applied: 1,
    lastIndex: 3,
    entries: () => {
      throw new RaftError("storage", "could not read entries [2, 4): corrupt", "corrupt");
    },
  } as unknown as CoreView;
  assert.equal(mayHoldChange(view), true);
});

test("a founder whose peer has crashed during the bootstrap, and has repeated it with the third, joins them", async () => {
  const crash: Fault = {
    ...{ id: "f", atMs: 30, durationMs: 1, selector: { mode: "x-names", value: ["c"] } },
    ...{ kind: "pod-kill", losesPower: true, keepsUnsyncedPercent: 0 },
  };
  const plan = { ...calm(11), latency: { minUs: 200, meanUs: 10_000 }, faults: [crash] };
  const { verdict, coverage } = await runPlan(plan, { checkers: allCheckers });
  assert.deepEqual([verdict.kind, coverage.get("life wiped")], ["pass", 1]);
});

test("the deadline for an election allows for a healed member's slow migration", async () => {
  const { verdict } = await runPlan(swarmPlan(9_900_177), { checkers: allCheckers });
  assert.equal(verdict.kind, "pass");
});
