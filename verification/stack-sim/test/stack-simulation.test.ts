import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { allWorkloads } from "../src/all-workloads.ts";
import { stackPlan, workloadsOf } from "../src/plan.ts";
import type { Workload } from "../src/run/round.ts";
import { StackSimulation } from "../src/simulated/stack-simulation.ts";

const options = { timeout: 60_000 };

test("the even seeds of any 200 run every workload", () => {
  for (const first of [2, 7000, 1_798_000_000_000]) {
    const drawn = new Set(
      Array.from({ length: 100 }, (_, at) => workloadsOf(stackPlan(first + 2 * at))).flat(),
    );
    assert.deepEqual(
      allWorkloads.filter((workload) => !drawn.has(workload)),
      [],
      `from seed ${first}`,
    );
  }
});

test("a whole-stack run with faults passes, and repeats exactly", options, async () => {
  const plan = stackPlan(1);
  const lines: string[] = [];
  const traced = await new StackSimulation(plan, (_, source, text) => lines.push(`${source} ${text}`)).run();
  assert.deepEqual(traced.verdict, { kind: "pass" });
  assert.ok(traced.figures.faults > 0 && traced.figures.answered > 20);
  assert.ok(lines.includes("a info listening for clients at http://10.0.0.1:2379"));
  assert.equal((await new StackSimulation(plan).run()).hash, traced.hash);
});

test("a client is named after its application, because the real process's ID would reach the run's hash", async () => {
  const names: string[] = [];
  const workload: Workload = {
    ...{ name: "named", percent: 0, invariants: {} },
    async run(round) {
      for (const given of [{}, { coordination: { prefix: "a/" } }, { coordination: { replica: "own" } }])
        names.push(
          round.client(round.startApplication(`a${names.length}`), "app", given).coordination.replica,
        );
    },
  };
  await new StackSimulation(stackPlan(1, { members: 1, hasFaults: false, workloads: [] }), null, null, [
    workload,
  ]).run();
  assert.deepEqual(names, ["named-a0", "named-a1", "own"]);
});

test(
  "a self-forming cluster adapts to host changes and repairs damage, and the run repeats exactly",
  options,
  async () => {
    const plan = stackPlan(1, { members: 3, workloads: ["self-forming", "damage"] });
    const { verdict, coverage, hash } = await new StackSimulation(plan).run();
    assert.deepEqual(verdict, { kind: "pass" });
    const marks = [...coverage.keys()].join("\n");
    assert.match(marks, /^self-forming: /m);
    assert.match(marks, /^damage: repaired/m);
    assert.equal((await new StackSimulation(plan).run()).hash, hash);
  },
);

test("a server that exits for no known cause fails the run", options, async () => {
  const plan = { ...stackPlan(1), settings: { "snapshot-count": "many" } };
  const { verdict } = await new StackSimulation(plan).run();
  assert.ok(verdict.kind === "violation");
  assert.equal(verdict.invariant, "X4");
  assert.match(verdict.text, /exited: --snapshot-count many/);
});

test("the memory of a finished run can be freed", options, async () => {
  setFlagsFromString("--expose-gc");
  const collectGarbage = runInNewContext("gc") as () => void;
  const run = async () => {
    const simulation = new StackSimulation(
      stackPlan(7, { members: 1, workloads: ["keys", "locks", "consul-kv", "observer"] }),
    );
    assert.deepEqual((await simulation.run()).verdict, { kind: "pass" });
    return new WeakRef(simulation.world.time);
  };
  const time = await run();
  // A weak reference holds its target until the current task ends, and V8's background compiler may hold a closure for longer.
  for (let tries = 0; tries < 50 && time.deref() !== undefined; tries++) {
    await sleep(100);
    collectGarbage();
  }
  assert.ok(time.deref() === undefined, "something still refers to the simulated world");
});
