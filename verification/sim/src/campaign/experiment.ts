/**
 * Assembles an experiment: the store or a custom state machine, with the given plugins. An experiment generates plans and
 * provides the options to run them.
 */

import { allCheckers, machineCheckers } from "../invariants/all-checkers.ts";
import type { MakeChecker } from "../invariants/checker.ts";
import { expectedMarks } from "../observe/coverage.ts";
import { type Pair, pairsOf } from "../plan/pairs.ts";
import type { Plan } from "../plan/plan.ts";
import { type SwarmOptions, swarmPlan } from "../plan/swarm.ts";
import {
  makeMachineSubject,
  planOfMachine,
  scenarioOfMachine,
  scenarioOfStore,
} from "../plugin/machine-subject.ts";
import { ModuleShapeError } from "../plugin/module-shape.ts";
import { faultsOf, type SimulationPlugin, withPlugins } from "../plugin/plugin.ts";
import type { SimulatedMachine, SimulatedWorkload } from "../plugin/simulated-machine.ts";
import type { Scenario } from "../scenario/scenario.ts";
import { checkRunnerNames } from "./runner-names.ts";
import type { RunOptions } from "./simulation.ts";

/** What is put together. */
export type ExperimentOptions = {
  /** Default: the store. */
  readonly machine?: SimulatedMachine;
  /** Takes the place of the machine's own. */
  readonly workload?: SimulatedWorkload;
  readonly plugins?: readonly SimulationPlugin[];
};

/** What is simulated, and how it is run. */
export type Experiment = {
  /** The machine's name; null: the store. */
  readonly machineName: string | null;
  /** How its plans are run. */
  readonly run: Omit<RunOptions, "searches">;
  /** What a campaign should have seen; see `expectedMarks`. */
  readonly expectedMarks: readonly string[];
  /** States of members, and what can happen to them there. */
  readonly pairs: readonly Pair[];
  /** Summarizes which features have met, from a campaign's coverage counts. @internal */
  readonly describeOverlaps?: (marks: ReadonlyMap<string, number>, isFull: boolean) => readonly string[];
  /** Titles of invariants by id. */
  readonly titles: ReadonlyMap<string, string>;
  /** The swarm's plan of a seed. */
  readonly plan: (seed: number, options?: SwarmOptions) => Plan;
  /** A scenario, made fit. @throws ScenarioError if it is about another subject, or has a name that this experiment does not know */
  readonly scenario: (scenario: Scenario) => Scenario;
};

/** @throws ModuleShapeError for a machine without a workload, or names that are given twice */
export function makeExperiment({ machine, workload, plugins = [] }: ExperimentOptions = {}): Experiment {
  checkNames(plugins);
  const ofPlugins = plugins.flatMap(({ checks = [] }) => checks);
  const checkers = [...(machine === undefined ? allCheckers : machineCheckers), ...ofPlugins];
  const makeSubject = machine === undefined ? {} : subjectOf(machine, workload ?? machine.workload);
  const titles = titlesOf(checkers);
  return {
    machineName: machine?.name ?? null,
    run: {
      checkers,
      customFaults: Object.fromEntries(
        Object.entries(faultsOf(plugins)).map(([name, { begin }]) => [name, begin]),
      ),
      customUsers: Object.assign({}, ...plugins.map(({ workloads = {} }) => workloads)) as NonNullable<
        RunOptions["customUsers"]
      >,
      ...makeSubject,
    },
    expectedMarks: expectedMarks.filter((mark) => machine === undefined || !mark.startsWith("store ")),
    pairs: pairsOf(machine === undefined),
    titles,
    plan: (seed, options) => {
      const plan = swarmPlan(seed, {
        drawsRegistry: machine === undefined && plugins.length === 0,
        ...options,
      });
      return withPlugins(machine === undefined ? plan : planOfMachine(plan), plugins);
    },
    scenario: (scenario) => {
      const adapted = machine === undefined ? scenarioOfStore(scenario) : scenarioOfMachine(scenario);
      checkRunnerNames({ ...scenario, plan: adapted.plan }, [...titles.keys()], plugins);
      return adapted;
    },
  };
}

function subjectOf(
  machine: SimulatedMachine,
  workload: SimulatedWorkload | undefined,
): Pick<RunOptions, "makeSubject"> {
  if (workload === undefined)
    throw new ModuleShapeError(
      `the machine ${machine.name}`,
      "it has no workload",
      `${machine.typed === undefined ? "give it a workload" : "export const workload = defineMachineWorkload(machine, next), with that function from quorate/sim"}, or name a module that exports one with --workload FILE`,
    );
  return { makeSubject: () => makeMachineSubject(machine, workload) };
}

function titlesOf(checkers: readonly MakeChecker[]): ReadonlyMap<string, string> {
  const titles = new Map([
    ["D5", "the state machine matches its model"],
    ["linearizability", "the responses are linearizable"],
  ]);
  for (const make of checkers) {
    const { id, title } = make();
    titles.set(id, title);
  }
  return titles;
}

function checkNames(plugins: readonly SimulationPlugin[]): void {
  const owners = new Map<string, string>();
  for (const { name: plugin, faults = {}, checks = [], workloads = {} } of plugins) {
    const names = [
      ...Object.keys(faults).map((name) => `fault ${name}`),
      ...checks.map((make) => `check ${make().id}`),
      ...Object.keys(workloads).map((name) => `workload ${name}`),
    ];
    for (const name of names) {
      const other = owners.get(name);
      if (other !== undefined)
        throw new ModuleShapeError(
          `the plugin ${plugin}`,
          `the plugin ${other} also defines ${name}`,
          "rename one of them",
        );
      owners.set(name, plugin);
    }
  }
}
