/** Runs a script on a deployment of three expected pods, in virtual time. `SEED=N` changes the seed, and `TRACE=1` prints the run. */

import { VirtualScenario } from "@quorate/testkit/fixtures/virtual-scenario";
import { Deployment } from "../src/operators/orchestrator/deployment.ts";
import { Round, RoundState } from "../src/run/round.ts";

export async function simulate(
  run: (deployment: Deployment) => Promise<void>,
  seed = Number(process.env["SEED"] ?? 1),
): Promise<void> {
  const virtual = new VirtualScenario(seed);
  const done = run(new Deployment(new Round(virtual.context, new RoundState(), "orchestrator", 1, 0), 3));
  await virtual.run(done, 86_400_000);
}
