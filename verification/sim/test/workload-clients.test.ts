/** Watchers and lease holders under faults: no event is missed and no lease expires early. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { runPlan } from "../src/campaign/campaign.ts";
import { LeaseClient, LeaseRemovals } from "../src/clients/lease-client.ts";
import { storeSubject } from "../src/clients/store-subject.ts";
import type { CustomFault } from "../src/faults/fault-driver.ts";
import { allCheckers } from "../src/invariants/all-checkers.ts";
import type { Fault, Plan } from "../src/plan/plan.ts";
import { swarmPlan } from "../src/plan/swarm.ts";
import { World } from "../src/world/world.ts";

function kill(number: number, atMs: number): Fault {
  return {
    id: `f${number}`,
    atMs,
    durationMs: 700,
    selector: { mode: "x-role", value: "leader" },
    kind: "pod-kill",
    losesPower: number % 2 === 0,
    keepsUnsyncedPercent: 50,
  };
}

const plan: Plan = {
  ...swarmPlan(2, { hasFaults: false, members: 3, safetyMs: 8000 }),
  topology: "mesh",
  latency: { minUs: 200, meanUs: 500 },
  diskUs: { minUs: 500, meanUs: 1500 },
  workload: {
    kind: "kv",
    clients: 4,
    thinkMs: 60,
    keys: 3,
    parameters: { watchers: 4, leases: 4, compacts: true },
  },
  faults: [1, 2, 3, 4].map((number) => kill(number, 1500 * number)),
};

test("watchers and lease holders lose nothing across leader crashes and compactions", async () => {
  const { verdict, coverage, figures } = await runPlan(plan, { checkers: allCheckers, searches: true });
  assert.deepEqual(verdict, { kind: "pass" });
  assert.ok((coverage.get("store compacted") ?? 0) > 0);
  assert.ok((coverage.get("store lease-changed") ?? 0) > 0);
  assert.ok(figures.answered > 50, JSON.stringify(figures));
});

test("clients whose requests or responses are dropped give up with an unknown outcome", async () => {
  const cut = (direction: "to" | "from"): Fault => ({
    id: "f1",
    atMs: 1500,
    durationMs: 1000,
    selector: { mode: "all" },
    kind: "x-client-cut",
    direction,
  });
  const quiet: Plan = { ...plan, safetyMs: 6000, faults: [] };
  // A call that is in flight when the run ends is unknown, too.
  const { figures: heard } = await runPlan(quiet, { checkers: allCheckers });
  for (const direction of ["to", "from"] as const) {
    const report = await runPlan(
      { ...quiet, faults: [cut(direction)] },
      { checkers: allCheckers, searches: true },
    );
    assert.deepEqual(report.verdict, { kind: "pass" });
    assert.ok(report.figures.unknown > heard.unknown, direction);
    assert.ok((report.coverage.get("fault x-client-cut") ?? 0) > 0);
  }
});

test("a lease that expires early is reported", async () => {
  const world = new World(plan, storeSubject);
  const removals = new LeaseRemovals();
  world.witness.subscribe(removals.take);
  const holder = new LeaseClient(world, 1);
  world.start();
  holder.start();
  await world.time.run(4_000_000, () => false);
  assert.equal(holder.check(removals), null);
  // Somebody takes it away.
  const leader = [...world.machines.values()].find(({ member: running }) => running?.isLeader);
  const member = leader?.process?.running?.storeMember ?? null;
  const [id] = member?.store.leases.leases() ?? [];
  assert.ok(member !== null && id !== undefined);
  void member.execute({ kind: "lease-revoke", id: id.id });
  await world.time.run(world.time.nowUs + 50_000, () => false);
  assert.equal(holder.check(removals)?.invariant, "L1");
});

test("a run that leaves out the checkers of leases passes although a custom fault revokes leases", async () => {
  let revoked = 0;
  const revoke: CustomFault = ({ machines }) => {
    const leader = machines.find(({ member }) => member?.isLeader)?.process?.running?.storeMember;
    for (const { id } of leader?.store.leases.leases() ?? [])
      void leader?.execute({ kind: "lease-revoke", id }).then(({ ok }) => (revoked += Number(ok)));
    return () => undefined;
  };
  const when = { id: "f1", atMs: 6000, durationMs: 100, selector: { mode: "all" } } as const;
  const { verdict } = await runPlan(
    {
      ...plan,
      workload: { ...plan.workload, clients: 6, parameters: { grammar: 3 } },
      faults: [{ ...when, kind: "x-custom", name: "revoke", parameters: null }],
    },
    { checkers: [], customFaults: { revoke } },
  );
  assert.ok(revoked > 0);
  assert.deepEqual(verdict, { kind: "pass" });
});

test("followers of a service stay connected with a delay of 300 ms in each direction", async () => {
  const when = { id: "f1", atMs: 0, durationMs: plan.safetyMs, selector: { mode: "all" } } as const;
  const { verdict, coverage } = await runPlan(
    {
      ...plan,
      workload: { ...plan.workload, kind: "registry", parameters: {} },
      faults: [{ ...when, kind: "x-client-delay", latencyMs: 300 }],
    },
    { checkers: allCheckers },
  );
  assert.deepEqual(verdict, { kind: "pass" });
  assert.deepEqual([coverage.has("service-told"), coverage.has("follower-lost")], [true, false]);
});
