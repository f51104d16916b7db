/**
 * Mixes whole-stack runs into the simulator's campaigns.
 */

import {
  type Experiment,
  type Plan,
  type RunOptions,
  rejectClusterHost,
  type Scenario,
  ScenarioError,
} from "@quorate/sim";
import { stackInvariants } from "./all-workloads.ts";
import { memberDriver } from "./own-members/member-run.ts";
import { caseOf, ownMembersPlan } from "./own-members/plan.ts";
import { coordinationPlan, stackPlan, workloadsOf } from "./plan.ts";
import { describeOverlaps } from "./run/overlaps.ts";
import { StackSimulation, type Trace } from "./simulated/stack-simulation.ts";
import { rejectUncheckable } from "./uncheckable.ts";

/** Of this many consecutive seeds, one is a whole-stack run. */
const stackEverySeeds = 2;
/** Of this many consecutive seeds, the one with this odd remainder runs members of `startMember`. */
const ownMembersEverySeeds = 30;
const ownMembersRemainder = 23;

/**
 * Extends the store's experiment: every second seed, and every seed of the flavours `stack` and `coordination`, runs the whole stack.
 * One seed in 30, and every seed of the flavour `own-members`, runs members of `startMember`.
 * `trace` receives only the first whole-stack run, and so neither its repetition nor the runs that shrink it.
 */
export function withWholeStack(core: Experiment, trace: Trace | null = null): Experiment {
  let runs = 0;
  const makeRun = (plan: Plan, { listen }: RunOptions) => {
    if (plan.workload.kind !== "stack") return null;
    const planted = caseOf(plan);
    const driver = planted && memberDriver(plan, planted);
    return new StackSimulation(plan, runs++ === 0 ? trace : null, listen?.(plan), null, driver);
  };
  const run = { ...core.run, makeRun };
  return {
    ...core,
    run,
    scenario: (scenario) =>
      scenario.plan.workload.kind === "stack" ? checked(scenario) : core.scenario(scenario),
    describeOverlaps,
    titles: new Map([...core.titles, ...stackInvariants]),
    plan(seed, options = {}) {
      if (options.flavour === "coordination") return coordinationPlan(seed, options);
      if (options.flavour === "own-members") return ownMembersPlan(seed, seed, options);
      const isDrawn = options.flavour === undefined && options.hasFaults !== false;
      if (isDrawn && seed % ownMembersEverySeeds === ownMembersRemainder)
        return ownMembersPlan(seed, Math.floor(seed / ownMembersEverySeeds), options);
      return (isDrawn && seed % stackEverySeeds === 0) || options.flavour === "stack"
        ? stackPlan(seed, options)
        : core.plan(seed, options);
    },
  };
}

function checked(scenario: Scenario): Scenario {
  const { plan } = scenario;
  rejectClusterHost(plan);
  rejectUncheckable(scenario);
  try {
    if (caseOf(plan) === null) workloadsOf(plan);
  } catch (error) {
    throw new ScenarioError("", null, (error as RangeError).message);
  }
  return scenario;
}
