/** A machine from `defineMachine` under faults, while its versions are deployed. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { MachineOutcome } from "@quorate/machine";
import { defineMachine } from "@quorate/machine/define";
import {
  type Checker,
  defineMachineWorkload,
  makeExperiment,
  parseScenarios,
  readMachineModule,
  runPlan,
  type SwarmOptions,
  scenarioOfFailure,
  withTypedRuns,
  writeScenario,
} from "@quorate/sim";

/** About half of all seeds get to the last version. */
const seeds =
  process.env["QUORATE_LONG_TESTS"] === undefined
    ? [1, 2, 8, 10]
    : Array.from({ length: 60 }, (_, at) => at + 1);

/** Each version of `add` has another effect and returns its version. */
function makeMachine(bonus: () => number) {
  const version1 = defineMachine({
    initial: { total: 0 },
    commands: {
      add(state, amount: number): number {
        state.total += amount;
        if (amount === 0) throw new Error("nothing to add");
        return 1;
      },
    },
  });
  const version2 = version1.upgrade({
    migrate: ({ total }) => ({ totals: new Map([["all", BigInt(total + bonus())]]) }),
    commands: {
      add: ({ totals }, amount: number): number =>
        totals.set("all", (totals.get("all") ?? 0n) + BigInt(2 * amount)) && 2,
      clear: ({ totals }) => totals.clear(),
    },
  });
  return version2.upgrade({
    commands: {
      ...version2.commands,
      add: (state, amount: number): number => version2.commands.add(state, -amount) + 1,
    },
  });
}

/** Returns the verdict, and the versions under which commands ran, in log order. */
async function simulate(seed: number, bonus: () => number, options: SwarmOptions = {}) {
  const machine = makeMachine(bonus);
  const workload = defineMachineWorkload(machine, ({ random }) => {
    if (random.below(20) === 0) return { propose: "clear" };
    return random.below(3) === 0
      ? { read: ({ totals }) => totals.get("all") }
      : { propose: "add", input: random.below(9) };
  });
  const versions: unknown[] = [];
  let lastIndex = 0;
  const record = (): Checker => ({
    id: "x-versions",
    title: "records the versions",
    kinds: ["machine-result"],
    see(seen) {
      if (seen.kind !== "machine-result" || seen.index <= lastIndex) return null;
      lastIndex = seen.index;
      const outcome = seen.output as MachineOutcome;
      if (outcome.kind === "returned" && outcome.value !== undefined && outcome.value !== versions.at(-1))
        versions.push(outcome.value);
      return null;
    },
  });
  const experiment = makeExperiment({
    machine: readMachineModule({ machine, workload }, "totals.ts"),
    plugins: [{ name: "versions", checks: [record] }],
  });
  const plan = experiment.plan(seed, {
    flavour: null,
    ...options,
  });
  return { verdict: (await runPlan(plan, experiment.run)).verdict, versions: versions.join() };
}

test("members agree while two versions are deployed, and the version only rises", {
  timeout: 900_000,
}, async (context) => {
  const seen: string[] = [];
  for (const seed of seeds) {
    const { verdict, versions } = await simulate(
      seed,
      () => 7,
      seed <= 2 ? { members: 3, safetyMs: 8000 } : {},
    );
    assert.equal(verdict.kind, "pass", `seed ${seed}: ${JSON.stringify(verdict)}`);
    assert.match(versions, /^1?,?2?,?3?$/, `seed ${seed}`);
    seen.push(versions);
  }
  context.diagnostic(
    [...Map.groupBy(seen, String)].map(([versions, runs]) => `${versions}: ${runs.length} runs`).join("; "),
  );
  assert.ok(seen.some((versions) => /^1.*3$/.test(versions)));
});

test("default campaigns run a typed machine, also from a saved scenario", { timeout: 120_000 }, async () => {
  const experiment = withTypedRuns(makeExperiment());
  assert.notEqual(experiment.plan(31).workload.kind, "typed");
  const plan = experiment.plan(29, { members: 3, safetyMs: 4000 });
  assert.equal(plan.workload.kind, "typed");
  const { verdict, figures } = await runPlan(plan, experiment.run);
  assert.equal(verdict.kind, "pass", JSON.stringify(verdict));
  assert.ok(figures.answered > 0);
  const [saved] = parseScenarios(writeScenario(scenarioOfFailure(plan, verdict)));
  assert.equal(saved && experiment.scenario(saved).plan.workload.kind, "typed");
});

test("a migration that is not deterministic violates D1", async () => {
  const { verdict } = await simulate(1, () => Math.floor(Math.random() * 1e6), {
    members: 3,
    safetyMs: 4000,
    hasFaults: false,
  });
  assert.match(JSON.stringify(verdict), /D1.*Math\.random/);
});

test("a machine that sets a timer fails with a message that names --host cluster", async () => {
  const machine = defineMachine({
    initial: {},
    commands: { wait: (_, __: undefined, { setTimer }) => setTimer("a", { afterMs: 1, command: "wait" }) },
  });
  const workload = defineMachineWorkload(machine, () => ({ propose: "wait" }));
  const experiment = makeExperiment({ machine: readMachineModule({ machine, workload }, "timers.ts") });
  const plan = experiment.plan(1, { flavour: null, members: 1, hasFaults: false });
  const { verdict } = await runPlan(plan, experiment.run);
  assert.match(JSON.stringify(verdict), /D4.*setTimer works only in cluster\.machine; add --host cluster/);
});
