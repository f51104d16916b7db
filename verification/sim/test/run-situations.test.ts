/** Faults that are triggered by a member's state, and coverage counts of events by state. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Role } from "@quorate/raft";
import { runPlan } from "../src/campaign/campaign.ts";
import { electWithinMs } from "../src/campaign/liveness.ts";
import { shrinkPlan } from "../src/campaign/shrink-plan.ts";
import { allCheckers } from "../src/invariants/all-checkers.ts";
import type { MakeChecker } from "../src/invariants/checker.ts";
import type { Seen } from "../src/observe/observation.ts";
import { Situations } from "../src/observe/situations.ts";
import { Witness } from "../src/observe/witness.ts";
import type { Fault, Plan } from "../src/plan/plan.ts";
import { swarmPlan } from "../src/plan/swarm.ts";

const calm: Plan = {
  ...swarmPlan(1, { hasFaults: false, members: 3, safetyMs: 3000 }),
  topology: "mesh",
  latency: { minUs: 200, meanUs: 500 },
  diskUs: { minUs: 500, meanUs: 1500 },
  settings: {},
};

const kill = { kind: "pod-kill", losesPower: false, keepsUnsyncedPercent: 0 } as const;
const met = { mode: "x-met" } as const;

/** Shows observations of members 1 to 3 to a count of pairs. */
function stage(sessionsMax = 10_000) {
  let nowUs = 0;
  const witness = new Witness(() => nowUs);
  const situations = new Situations(witness, sessionsMax);
  const see = (node: number, ...all: readonly Seen[]): void => {
    for (const seen of all) {
      nowUs += 1000;
      witness.see(node, seen);
    }
  };
  const life = (what: "started" | "running" | "killed" | "paused" | "resumed"): Seen => ({
    kind: "life",
    what,
    detail: "",
    isCharged: false,
  });
  const role = (next: Role): Seen => ({
    kind: "raft",
    event: { id: 1, term: 2, kind: "role-changed", role: next, lead: 0 },
  });
  return { situations, see, life, role, pairs: () => [...situations.counts.keys()].sort() };
}

test("an event is counted for every state that its member was in just before it", () => {
  const { see, life, role, pairs } = stage();
  see(1, life("started"), life("running"), role(Role.candidate), role(Role.leader));
  assert.deepEqual(pairs(), ["pair campaigning/elected"]);
  see(1, { kind: "raft", event: { id: 1, term: 2, kind: "transfer-started", transferee: 2 } });
  see(2, life("started"), life("running"), life("killed"));
  see(1, role(Role.follower), life("killed"));
  assert.deepEqual(pairs(), [
    "pair campaigning/elected",
    "pair following/killed",
    "pair leading/deposed",
    "pair leading/transfer-asked",
    "pair transferring/deposed",
  ]);
});

test("a state trigger fires once, when a member enters the state", () => {
  const { situations, see, life, role } = stage();
  const called: number[] = [];
  situations.await("leading", (node) => called.push(node));
  see(1, life("started"), life("running"));
  assert.deepEqual(called, []);
  see(1, role(Role.leader), role(Role.follower), role(Role.leader));
  assert.deepEqual(called, [1]);
  assert.deepEqual(situations.those("leading"), [1]);
  see(1, life("killed"));
  assert.deepEqual(situations.those("leading"), []);
});

test("only a member that reaches no majority counts as partitioned", () => {
  const { situations, see, life } = stage();
  for (const node of [1, 2, 3]) see(node, life("started"), life("running"));
  const ways = [2, 3].flatMap((other): [number, number][] => [
    [1, other],
    [other, 1],
  ]);
  see(0, { kind: "ways", ways, on: true });
  assert.deepEqual(situations.those("cut-off"), []);
  see(0, { kind: "ways", ways, on: true, isCut: true });
  assert.deepEqual(situations.those("cut-off"), [1]);
  see(0, { kind: "ways", ways, on: false, isCut: true });
  assert.deepEqual(situations.those("cut-off"), []);
});

test("a state-triggered fault hits the member in that state, and never starts otherwise", async () => {
  const faults: readonly Fault[] = [
    { id: "f1", atMs: 0, when: "transferring", durationMs: 300, selector: met, ...kill },
    { id: "f2", atMs: 1500, durationMs: 1, selector: { mode: "one" }, kind: "x-transfer-leadership" },
    { id: "f3", atMs: 0, when: "learning", durationMs: 300, selector: met, ...kill },
  ];
  const { verdict, coverage, figures, hash } = await runPlan({ ...calm, faults }, { checkers: allCheckers });
  assert.equal(verdict.kind, "pass");
  assert.equal(figures.faults, 2);
  assert.equal(coverage.get("life killed"), 1);
  assert.equal(coverage.get("pair leading/transfer-asked"), 1);
  const again = await runPlan({ ...calm, faults }, { checkers: allCheckers });
  assert.equal(again.hash, hash);
});

test("shrinking a plan keeps the state triggers that the failure needs", async () => {
  const noLeaderDies: MakeChecker = () => ({
    id: "X1",
    title: "no leader is killed",
    kinds: ["life"],
    see: ({ node, ...seen }, ghost) =>
      seen.kind === "life" && seen.what === "paused" && ghost.inspect(node)?.role === Role.leader
        ? "a leader was stopped"
        : null,
  });
  const faults: readonly Fault[] = [
    { id: "f1", atMs: 200, when: "leading", durationMs: 300, selector: met, kind: "x-event-loop-pause" },
    {
      id: "f2",
      atMs: 300,
      when: "following",
      durationMs: 1,
      selector: { mode: "all" },
      kind: "x-late-timers",
      upToMs: 2,
    },
  ];
  const plan = { ...calm, faults };
  const run = async (smaller: Plan) => (await runPlan(smaller, { checkers: [noLeaderDies] })).verdict;
  const shrunk = await shrinkPlan(plan, await run(plan), { run });
  assert.deepEqual(
    shrunk.plan.faults.map(({ id, when }) => [id, when]),
    [["f1", "leading"]],
  );
});

test("members that compare their data before they serve raise no alarm", async () => {
  const faults = [1000, 1500, 2000].map(
    (atMs): Fault => ({ id: `f${atMs}`, atMs, durationMs: 100, selector: { mode: "one" }, ...kill }),
  );
  for (let seed = 1; seed <= 3; seed++) {
    const plan = { ...calm, seed, settings: { initialCorruptCheck: true }, faults };
    const { verdict } = await runPlan(plan, { checkers: allCheckers });
    assert.equal(verdict.kind, "pass", `seed ${seed}: ${JSON.stringify(verdict)}`);
  }
});

test("a plan can stall an event loop repeatedly and send one follower a high write rate", async () => {
  const all = { mode: "all" } as const;
  const busy: Fault = {
    id: "f1",
    atMs: 1000,
    durationMs: 1000,
    selector: all,
    kind: "x-busy-loop",
    everyMs: 45,
    upToMs: 30,
  };
  const held = await runPlan({ ...calm, faults: [busy] }, { checkers: allCheckers });
  assert.equal(held.verdict.kind, "pass");
  assert.ok((held.coverage.get("life paused") ?? 0) > 30);
  assert.equal(held.coverage.get("life resumed"), held.coverage.get("life paused"));
  const selector = { mode: "x-role", value: "follower" } as const;
  const load: Fault = {
    id: "f1",
    atMs: 1000,
    durationMs: 300,
    selector,
    kind: "x-write-load",
    perSecond: 1000,
  };
  const [loaded, quiet] = [
    await runPlan({ ...calm, faults: [load] }, { checkers: allCheckers }),
    await runPlan(calm, { checkers: allCheckers }),
  ];
  assert.equal(loaded.verdict.kind, "pass");
  assert.ok(loaded.figures.committed > quiet.figures.committed + 250, `${loaded.figures.committed}`);
});

test("the election deadline of the liveness phase depends on the members' timing settings", () => {
  assert.equal(electWithinMs({}), 2000 + 4 * 300 * 4);
  assert.equal(
    electWithinMs({ timing: { electionMinMs: 1000, electionMaxMs: 2000, adaptionMax: 1 } }),
    2000 + 4 * 2000,
  );
});
