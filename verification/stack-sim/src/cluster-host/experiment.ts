/**
 * `quorate sim --host cluster`: whole-stack runs whose only workload is a user's machine on `cluster.machine`.
 *
 * A plan's `clients` is the number of replicas. Its parameter `crashes` makes them crash and restart.
 */

import {
  type CampaignOptions,
  type Experiment,
  type HostedMachine,
  hasClusterHost,
  type Plan,
  RandomStreams,
  type Scenario,
  ScenarioError,
  type SwarmOptions,
} from "@quorate/sim";
import { coordinationPlan } from "../plan.ts";
import { runInvariants } from "../run/cluster-run.ts";
import type { Workload } from "../run/round.ts";
import { StackSimulation, type Trace } from "../simulated/stack-simulation.ts";
import { rejectUncheckable } from "../uncheckable.ts";
import { MachineApplication } from "./machine-application.ts";
import { withNodeRandom } from "./user-code.ts";

const invariants = {
  D6: "the workload's reads throw no error",
  D7: "an acknowledged command takes effect exactly once, and a rejected one never",
  D8: "all replicas agree",
  D9: "each migrate succeeds",
  D10: "the machine accepts the workload's inputs, and does not stop",
  D11: "a timer that stays set runs its command once, and not early",
  D12: "each effect of a command that has taken effect is delivered, with an ID of its own, and no other is",
};

/** `trace` receives only the first run, and so neither its repetition nor the runs that shrink it. */
export function clusterHostExperiment(machine: HostedMachine, trace: Trace | null = null): Experiment {
  let runs = 0;
  const makeRun: CampaignOptions["makeRun"] = (plan, { listen }) => {
    const workload: Workload = {
      ...{ name: "machine", percent: 0, invariants },
      run: (round) => new MachineApplication(round, plan, machine).run(),
    };
    // Shrinking tries a plan without each of its parameters, and must keep the one that names the host.
    const workloads = hasClusterHost(plan) ? [workload] : [];
    const simulation = new StackSimulation(plan, runs++ === 0 ? trace : null, listen?.(plan), workloads);
    return {
      world: simulation.world,
      run: () => withNodeRandom(() => simulation.run()),
      report: (verdict) => simulation.report(verdict),
    };
  };
  const run = { checkers: [], makeRun };
  return {
    machineName: machine.name,
    run,
    expectedMarks: [],
    pairs: [],
    titles: new Map(Object.entries({ ...runInvariants, ...invariants })),
    plan: drawPlan,
    scenario: checkScenario,
  };
}

function drawPlan(seed: number, options: SwarmOptions = {}): Plan {
  const random = new RandomStreams(seed).stream("cluster host");
  const plan = coordinationPlan(seed, options);
  return {
    ...plan,
    name: `seed ${seed}, cluster host`,
    workload: {
      ...plan.workload,
      clients: random.pick([2, 3, 3]),
      thinkMs: random.pick([50, 150, 300]),
      parameters: { host: "cluster", ...(options.hasFaults !== false && { crashes: true }) },
    },
  };
}

function checkScenario(scenario: Scenario): Scenario {
  const { plan } = scenario;
  if (!hasClusterHost(plan))
    throw new ScenarioError(
      "workload.kind",
      plan.workload.kind,
      "--host cluster runs only the scenarios that its own failures have saved; use --seeds A..B, or --host member",
    );
  rejectUncheckable(scenario);
  return scenario;
}
