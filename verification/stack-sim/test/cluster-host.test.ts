/** `quorate sim --host cluster` runs a user's machine with `cluster.machine`. */

import assert from "node:assert/strict";
import { randomBytes, randomInt, randomUUID } from "node:crypto";
import { test } from "node:test";
import { defineMachine, type MachineVersion } from "@quorate/machine/define";
import {
  defineMachineWorkload,
  describeVerdict,
  hostedMachine,
  parseScenarios,
  type RunReport,
  readMachineModule,
  runPlan,
  type SimulatedWorkload,
  type SwarmOptions,
  scenarioOfFailure,
  writeScenario,
} from "@quorate/sim";
import { EffectLedger } from "../src/cluster-host/effect-ledger.ts";
import { clusterHostExperiment } from "../src/index.ts";

const version1 = defineMachine({
  initial: { draws: [] as unknown[][] },
  commands: {
    draw({ draws }) {
      draws.push([Math.random(), Date.now(), new Date(), randomUUID(), randomInt(5, 1000), randomBytes(4)]);
    },
  },
});

const version2 = version1.upgrade({
  *migrate({ draws }) {
    yield;
    return { draws, salt: Math.random() };
  },
  commands: version1.commands,
});

function workloadOf(read: (state: { draws: unknown[][]; salt: number }) => unknown): SimulatedWorkload {
  return defineMachineWorkload(version2, ({ random }) =>
    random.below(4) === 0 ? { read } : { propose: "draw" },
  );
}

function experimentOf(machine: MachineVersion, workload: SimulatedWorkload) {
  return clusterHostExperiment(hostedMachine(readMachineModule({ machine }, "draws.ts"), workload));
}

function run(
  machine: MachineVersion,
  workload: SimulatedWorkload,
  options: SwarmOptions,
): Promise<RunReport> {
  const experiment = experimentOf(machine, workload);
  return runPlan(experiment.plan(2, { members: 1, ...options }), experiment.run);
}

test("a random command passes among crashes, faults and a deploy, and the seed replays its values", async () => {
  const lastStates: string[] = [];
  const before = randomUUID;
  for (const at of [0, 1]) {
    const workload = workloadOf((state) => void (lastStates[at] = JSON.stringify(state)));
    const { verdict, coverage, injected } = await run(version2, workload, {});
    assert.deepEqual(verdict, { kind: "pass" });
    assert.notEqual(injected.length, 0);
    for (const mark of ["crash", "activation", "command on version 1", "command on version 2"])
      assert.ok(coverage.has(`machine: ${mark}`), mark);
  }
  assert.match(lastStates[0] ?? "", /"2030-01-01T.*"salt":0\./);
  assert.equal(lastStates[1], lastStates[0]);
  assert.equal(randomUUID, before);
});

test("an invariant that a random command breaks is a violation, which its scenario file replays", async () => {
  const workload = workloadOf(({ draws }) => {
    const high = draws.find(([value]) => (value as number) > 0.9);
    if (high !== undefined) throw new Error(`drew ${String(high[0])}`);
  });
  const experiment = experimentOf(version2, workload);
  const plan = experiment.plan(2, { members: 1 });
  const { verdict } = await runPlan(plan, experiment.run);
  assert.match(describeVerdict(verdict), /violation of D6 .* threw: drew 0\.9/);
  const [saved] = parseScenarios(writeScenario(scenarioOfFailure(plan, verdict)));
  assert.ok(saved !== undefined);
  assert.deepEqual((await runPlan(experiment.scenario(saved).plan, experiment.run)).verdict, verdict);
});

test("a migrate that fails is a violation, whether a read or the activation runs it", async () => {
  const faulty = version1.upgrade({
    migrate(state) {
      if (state.draws.length > 0) throw new Error("too many");
      return state;
    },
    commands: version1.commands,
  });
  const onlyCommands = defineMachineWorkload(faulty, () => ({ propose: "draw" }));
  for (const workload of [workloadOf(() => undefined), onlyCommands]) {
    const { verdict } = await run(faulty, workload, { hasFaults: false });
    assert.match(describeVerdict(verdict), /violation of D9 .* migrate of version 2 threw: too many/);
  }
});

test("an input that cannot be replicated is a violation", async () => {
  const machine = defineMachine({ initial: {}, commands: { take: (_, input: unknown) => input } });
  const workload = defineMachineWorkload(machine, () => ({ propose: "take", input: new URL("a:b") }));
  const { verdict } = await run(machine, workload, { hasFaults: false });
  assert.match(describeVerdict(verdict), /violation of D10 .*cannot be replicated/s);
});

const shop = defineMachine({
  initial: { open: new Set<string>(), expired: [] as string[], beats: 0 },
  commands: {
    place({ open }, id: string, { setTimer }) {
      open.add(id);
      setTimer(id, { afterMs: 900_000, command: "expire", input: id });
      setTimer("broken", { afterMs: 100, command: "fail" });
      if (open.size === 1) setTimer("beat", { afterMs: 0, command: "beat" });
    },
    pay({ open }, _: undefined, { clearTimer, emit }) {
      const [id = ""] = open;
      emit("receipt", { id });
      clearTimer(id);
      if (!open.delete(id)) throw new Error("nothing is open");
    },
    expire({ open, expired }, id: string, { emit }) {
      expired.push(open.delete(id) ? id : "a paid order");
      emit("reminder", id);
    },
    beat(state, _: undefined, { setTimer }) {
      state.beats++;
      setTimer("beat", { afterMs: 300, command: "beat" });
    },
    fail: () => assert.fail("broken"),
  },
});

function shopWorkload(read: (state: { open: Set<string>; expired: string[]; beats: number }) => unknown) {
  return defineMachineWorkload(shop, ({ random, unique }) =>
    random.pick([
      { read },
      { propose: "pay" },
      { propose: "place", input: unique },
      { propose: "place", input: unique },
    ] as const),
  );
}

test("timers fire with the user's inputs, also those that outlast the run, and effects are delivered", async () => {
  let last = { open: new Set([""]), expired: [""], beats: 0 };
  const workload = shopWorkload(({ open, expired, beats }) => {
    last = { open: new Set(open), expired: [...expired], beats };
  });
  const { verdict, coverage } = await run(shop.upgrade({ commands: shop.commands }), workload, {});
  assert.deepEqual(verdict, { kind: "pass" });
  for (const mark of ["crash", "timer fired", "effect delivered"])
    assert.ok(coverage.has(`machine: ${mark}`), mark);
  assert.equal(last.open.size, 0);
  assert.match(last.expired.join(), /^\d+\.\d+(,\d+\.\d+)+$/);
  assert.ok(last.beats > 1);
});

test("a deploy that removes the command of a timer is a violation", async () => {
  const next = shop.upgrade({ commands: { idle: () => undefined } });
  const workload = defineMachineWorkload(shop, ({ unique }) => ({ propose: "place", input: unique }));
  const { verdict } = await run(next, workload, { hasFaults: false });
  assert.match(describeVerdict(verdict), /violation of D11 .* the timer \S+ has not run its command expire/);
});

test("the ledger reports a lost, a repeated, a rejected and a reordered command", () => {
  const found: string[] = [];
  const ledger = new EffectLedger((invariant, text) => found.push(`${invariant} ${text}`));
  ledger.acknowledge("a");
  ledger.reject("x");
  ledger.check("r1", [], 0);
  ledger.check("r1", [], 1);
  ledger.check("r2", ["a", "a"], 1);
  ledger.check("r3", ["a"], 1);
  ledger.check("r4", ["a", "x"], 1);
  assert.deepEqual(found, [
    "D7 r1 lacks the acknowledged command a",
    "D7 r2 has applied the command a twice",
    "D7 r4 has applied the rejected command x",
    "D8 r4 has applied the command x where another replica has a",
  ]);
});
