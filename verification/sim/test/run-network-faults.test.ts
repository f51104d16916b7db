/** Network faults: which links each one affects, and that it is fully undone when it ends. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { LaneName } from "@quorate/transport";
import { runPlan } from "../src/campaign/campaign.ts";
import { storeSubject } from "../src/clients/store-subject.ts";
import { beginNetworkFault } from "../src/faults/network-faults.ts";
import type { Checker } from "../src/invariants/checker.ts";
import type { Fault, FaultKind, Selector } from "../src/plan/plan.ts";
import { swarmPlan } from "../src/plan/swarm.ts";
import { readFault } from "../src/scenario/fault-schema.ts";
import { World } from "../src/world/world.ts";

const names = ["a", "b", "c"];

function fault(kind: FaultKind): Fault {
  return { id: "f1", atMs: 0, durationMs: 1000, selector: { mode: "x-names", value: ["a"] }, ...kind };
}

/** Ways over which something is late, as `a>b`. */
function lateWays(world: World, lane: LaneName): string[] {
  const machines = [...world.machines.values()];
  return machines.flatMap((from) =>
    machines
      .filter((to) => {
        if (from === to) return false;
        const flight = world.network.way(from.id, to.id).plan(0, lane, 1, true);
        return flight !== null && flight.arrivesAtUs > 1_000_000;
      })
      .map((to) => `${from.name}>${to.name}`),
  );
}

function begun(more: { readonly direction?: "to" | "from" | "both"; readonly target?: Selector }): string[] {
  const world = new World(swarmPlan(1, { members: 3, hasFaults: false }), storeSubject);
  const kind = { kind: "network-delay", latencyMs: 5000, jitterMs: 0, ...more } as const;
  const injection = beginNetworkFault(fault(kind), world, world.streams.stream("fault"));
  assert.ok(injection !== null);
  const late = lateWays(world, "bulk");
  injection.undo();
  // Another lane: on the first nothing overtakes what is late already.
  assert.deepEqual(lateWays(world, "urgent"), []);
  return late;
}

test("a delay affects both directions of all links of the selected members by default", () => {
  assert.deepEqual(begun({}), ["a>b", "a>c", "b>a", "c>a"]);
  assert.deepEqual(begun({ direction: "from" }), ["a>b", "a>c"]);
  assert.deepEqual(begun({ direction: "to" }), ["b>a", "c>a"]);
  const target = { mode: "x-names", value: ["c"] } as const;
  assert.deepEqual(begun({ target }), ["a>c", "c>a"]);
  assert.deepEqual(begun({ target, direction: "to" }), ["c>a"]);
});

test("overlapping snapshot delays add up, and are removed when their faults end", () => {
  const world = new World(swarmPlan(1, { members: 3, hasFaults: false }), storeSubject);
  const begin = (byMs: number) =>
    beginNetworkFault(fault({ kind: "x-slow-snapshots", byMs }), world, world.streams.stream("fault"));
  const injections = [begin(100), begin(50)];
  assert.equal(world.network.snapshotDelayUs, 150_000);
  for (const injection of injections) injection?.undo();
  assert.equal(world.network.snapshotDelayUs, 0);
});

test("scenario files accept a direction and a target for every link fault", () => {
  const kinds: readonly Readonly<Record<string, unknown>>[] = [
    { kind: "network-delay", latencyMs: 1, jitterMs: 0 },
    { kind: "network-loss", percent: 1 },
    { kind: "network-duplicate", percent: 1 },
    { kind: "network-reorder", percent: 1, byMs: 1 },
    { kind: "network-bandwidth", bytesPerSecond: 1 },
  ];
  const target = { mode: "x-names", value: names };
  for (const kind of kinds) {
    const written = { id: "f1", atMs: 1, durationMs: null, selector: { mode: "all" }, ...kind };
    for (const more of [{}, { direction: "to" }, { target }, { direction: "from", target }]) {
      const whole = { ...written, ...more };
      assert.deepEqual(readFault(whole, 0), whole);
    }
    assert.throws(() => readFault({ ...written, direction: "up" }, 0), /direction/);
  }
});

test("a reordered message reaches its receiver's next process, and one that is only delayed does not", async () => {
  const receivedAfterRestart = async (late: FaultKind): Promise<number> => {
    const faults: Fault[] = [
      { ...fault(late), atMs: 1000, durationMs: 100 },
      {
        ...fault({ kind: "network-loss", percent: 100, direction: "to" }),
        id: "f2",
        atMs: 1100,
        durationMs: 2000,
      },
      {
        ...fault({ kind: "pod-kill", losesPower: false, keepsUnsyncedPercent: 0 }),
        id: "f3",
        atMs: 1200,
        durationMs: 50,
      },
    ];
    let [restarted, count] = [0, 0];
    const see: Checker["see"] = (observation) => {
      const { kind, node, atUs } = observation;
      if (kind === "life" && observation.what === "killed") restarted ||= node;
      if (kind === "received" && node === restarted && atUs < 3_000_000) count++;
      return null;
    };
    const plan = swarmPlan(1, { members: 3, hasFaults: false, safetyMs: 3200 });
    await runPlan({ ...plan, faults }, { checkers: [() => ({ id: "X1", title: "late messages", see })] });
    return count;
  };
  assert.ok(
    (await receivedAfterRestart({ kind: "network-reorder", percent: 100, byMs: 1000, direction: "to" })) > 0,
  );
  assert.equal(
    await receivedAfterRestart({ kind: "network-delay", latencyMs: 1000, jitterMs: 0, direction: "to" }),
    0,
  );
});
