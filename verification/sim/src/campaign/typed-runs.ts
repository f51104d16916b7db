/**
 * Mixes runs of a built-in typed machine into the store's campaigns, so that they cover its snapshots and migrations.
 */

import { defineMachine } from "@quorate/machine/define";
import { machineCheckers } from "../invariants/all-checkers.ts";
import type { Plan } from "../plan/plan.ts";
import { makeMachineSubject } from "../plugin/machine-subject.ts";
import { defineMachineWorkload, simulateTyped } from "../plugin/typed-machine.ts";
import type { CampaignOptions } from "./campaign.ts";
import { type Experiment, makeExperiment } from "./experiment.ts";
import { checkRunnerNames } from "./runner-names.ts";
import { Simulation } from "./simulation.ts";

const kind = "typed";
/** The last of this many consecutive seeds is a typed run. It is odd, so it is never a whole-stack run. */
const typedEverySeeds = 30;
const itemsMax = 8;

type Item = { count: number; changed: Date; marks: Uint8Array };

/** Its commands change every kind of value that a state can hold. */
const version1 = defineMachine({
  initial: { items: new Map<number, Item>(), recent: [] as Item[], odd: new Set<number>() },
  commands: {
    add({ items, recent, odd }, id: number, { index }): number {
      const item = items.get(id) ?? { count: 0, changed: new Date(0), marks: new Uint8Array(2) };
      items.set(id, item);
      item.changed.setTime(index);
      item.marks[index % 2] = index;
      if (recent.unshift(item) > 3) recent.length = 3;
      if (!odd.delete(id)) odd.add(id);
      if (index % 7 === 0) throw new Error("undone");
      return ++item.count;
    },
    remove: ({ items }, id: number): boolean => items.delete(id),
  },
});

const machine = version1
  .upgrade({
    *migrate(state) {
      for (const item of state.items.values()) {
        item.count *= 2;
        yield;
      }
      return state;
    },
    commands: version1.commands,
  })
  .upgrade({
    migrate: (state) => ({ ...state, recent: state.recent.toReversed() }),
    commands: version1.commands,
  });

const workload = defineMachineWorkload(machine, ({ random }) => {
  const input = random.below(itemsMax);
  if (random.below(4) === 0) return { read: ({ items }) => items.get(input)?.count };
  return { propose: random.below(6) === 0 ? "remove" : "add", input };
});

/** Extends an experiment of the store: unless a flavour is given, one seed in 30 runs a typed machine. @internal */
export function withTypedRuns(store: Experiment): Experiment {
  const definition = simulateTyped(machine, "items", workload);
  const typed = makeExperiment({ machine: definition });
  const { makeRun: makeOther } = store.run as Partial<CampaignOptions>;
  const makeSubject = () => makeMachineSubject(definition, workload, kind);
  const makeRun: CampaignOptions["makeRun"] = (plan, options) =>
    plan.workload.kind === kind
      ? new Simulation(plan, { ...options, checkers: machineCheckers, makeSubject })
      : (makeOther?.(plan, options) ?? null);
  const run = { ...store.run, makeRun };
  return {
    ...store,
    run,
    titles: new Map([...typed.titles, ...store.titles]),
    scenario: (scenario) => {
      if (scenario.plan.workload.kind !== kind) return store.scenario(scenario);
      checkRunnerNames(scenario, [...typed.titles.keys()], []);
      return scenario;
    },
    plan(seed, options = {}): Plan {
      const isDrawn = options.flavour === undefined && options.hasFaults !== false;
      if (!isDrawn || (seed + 1) % typedEverySeeds !== 0) return store.plan(seed, options);
      const plan = typed.plan(seed, { ...options, flavour: null });
      return { ...plan, workload: { ...plan.workload, kind } };
    },
  };
}
