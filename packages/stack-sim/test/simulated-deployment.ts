/** Runs a script on a deployment of three expected pods, in virtual time. `SEED=N` changes the seed, and `TRACE=1` prints the run. */

import { runScript } from "@quorate/testkit/fixtures/virtual-scenario";
import { Deployment } from "../src/operators/orchestrator/deployment.ts";
import { featuresOf, stackPlan } from "../src/plan.ts";
import { type Recorder, Round, RoundState } from "../src/run/round.ts";
import { SimulatedTestbed } from "../src/simulated/simulated-testbed.ts";

const ignore = (): void => undefined;

export async function simulate(
  run: (deployment: Deployment) => Promise<void>,
  seed = Number(process.env["SEED"] ?? 1),
): Promise<void> {
  const plan = { ...stackPlan(seed, { members: 1, workloads: [], hasFaults: false }), settings: {} };
  const violations: string[] = [];
  const print = (_: string, text: string): void =>
    void process.stdout.write(`${Math.round(time.nowUs / 1000)} ${text}\n`);
  const recorder: Recorder = {
    violation: (invariant, text) => void violations.push(`${invariant}: ${text}`),
    ...{ note: process.env["TRACE"] === undefined ? ignore : print, mark: ignore, call: ignore },
  };
  const testbed = new SimulatedTestbed(plan, recorder, null, null);
  const { time, streams } = testbed.world;
  const context = { testbed, recorder, features: featuresOf(plan), streams, memory: new Map() };
  const done = run(new Deployment(new Round(context, new RoundState(), "orchestrator", 1, 0), 3));
  await runScript(testbed, done, { violations, limitMs: 86_400_000 });
}
