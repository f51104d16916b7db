/**
 * Plugins add custom faults, invariants and clients to the simulator.
 */

import { type RandomStream, RandomStreams } from "@quorate/testkit/random";
import { Client } from "../clients/client.ts";
import type { User } from "../clients/workload.ts";
import type { CustomFault } from "../faults/fault-driver.ts";
import type { MakeChecker } from "../invariants/checker.ts";
import type { Fault, Plan, Selector, WorkloadPlan } from "../plan/plan.ts";
import type { World } from "../world/world.ts";

/** A custom client that runs in addition to the workload. */
export type CustomUser = User & {
  /** Called at the end of the run. Returns a violation in the responses, or null. */
  check?(): { readonly invariant: string; readonly text: string } | null;
};

/**
 * Creates a custom user. `client` is a simulated client with its own random numbers and clock; `number` counts the
 * users of this name from 1.
 */
export type MakeCustomUser = (context: {
  readonly world: World;
  readonly client: Client;
  readonly number: number;
}) => CustomUser;

/** A kind of fault. In scenarios: `{ "kind": "x-custom", "name": "…", "parameters": … }`. */
export type PluginFault = {
  /** Starts the fault on the selected machines, and returns how to end it. */
  readonly begin: CustomFault;
  /** The percentage of the swarm's fault times at which this fault also starts. Default 0: only in scenarios. */
  readonly weight?: number;
  /**
   * Draws the fault's parameters for the swarm. They must be plain data, because they are written to scenario files.
   * Default null.
   */
  readonly draw?: (random: RandomStream) => unknown;
  /** The maximum duration of a drawn fault, in milliseconds. Default 1000. */
  readonly lastsMsMax?: number;
  /** The targets of a drawn fault. Default: one member. */
  readonly selector?: Selector;
};

/**
 * A plugin that adds faults, checks and workloads to the simulator. Names consist of lowercase letters, digits and
 * hyphens.
 */
export type SimulationPlugin = {
  /** The name used in reports. */
  readonly name: string;
  readonly faults?: Readonly<Record<string, PluginFault>>;
  /** Custom invariants. Their IDs begin with `x-`, to distinguish them from the built-in ones. */
  readonly checks?: readonly MakeChecker[];
  /**
   * Custom clients that run in addition to the workload. In scenarios, `"workload": { "parameters": { "custom": { "name": 2
   * } } }` starts two; the swarm starts one of each.
   */
  readonly workloads?: Readonly<Record<string, MakeCustomUser>>;
};

/** Returns its argument, type-checked: `export const plugin = definePlugin({ … })`. */
export function definePlugin(plugin: SimulationPlugin): SimulationPlugin {
  return plugin;
}

const lastsMsDefault = 1000;

/**
 * A plan of the swarm with faults of the plugins beside its own, and one of each of their users. They are drawn from streams of
 * their own: a plugin shifts nothing of what a seed draws without it.
 */
export function withPlugins(plan: Plan, plugins: readonly SimulationPlugin[]): Plan {
  const streams = new RandomStreams(plan.seed);
  const faults: Fault[] = [];
  for (const [name, fault] of Object.entries(faultsOf(plugins)))
    faults.push(...drawFaults(name, fault, plan, streams.stream(`plugin fault ${name}`)));
  const names = plugins.flatMap(({ workloads = {} }) => Object.keys(workloads));
  if (faults.length === 0 && names.length === 0) return plan;
  const { workload } = plan;
  const custom = { ...Object.fromEntries(names.map((name) => [name, 1])), ...customOf(workload.parameters) };
  const parameters = names.length === 0 ? workload.parameters : { ...workload.parameters, custom };
  return { ...plan, workload: { ...workload, parameters }, faults: [...plan.faults, ...faults] };
}

/** All faults by name. */
export function faultsOf(plugins: readonly SimulationPlugin[]): Readonly<Record<string, PluginFault>> {
  return Object.assign({}, ...plugins.map(({ faults = {} }) => faults)) as Readonly<
    Record<string, PluginFault>
  >;
}

function drawFaults(name: string, fault: PluginFault, plan: Plan, random: RandomStream): readonly Fault[] {
  const { weight = 0, draw, lastsMsMax = lastsMsDefault, selector = { mode: "one" } } = fault;
  const drawn: Fault[] = [];
  for (const { atMs } of plan.faults) {
    if (!random.chance(weight * 10_000)) continue;
    drawn.push({
      id: `${name}-${drawn.length + 1}`,
      atMs: atMs + random.below(100),
      durationMs: 1 + random.below(lastsMsMax),
      selector,
      kind: "x-custom",
      name,
      parameters: draw?.(random) ?? null,
    });
  }
  return drawn;
}

/**
 * The custom clients that a plan names, with their counts: `"workload": { "parameters": { "custom": { "name": 2 } } }`.
 *
 * @throws RangeError for an unregistered name
 */
export function makeCustomUsers(
  world: World,
  { parameters }: WorkloadPlan,
  makers: Readonly<Record<string, MakeCustomUser>> = {},
): readonly CustomUser[] {
  return Object.entries(customOf(parameters)).flatMap(([name, count]) => {
    const make = makers[name];
    if (make === undefined)
      throw new RangeError(`workload.parameters.custom: no plugin defines a workload named ${name}`);
    return Array.from({ length: count }, (_, position) => {
      const number = position + 1;
      return make({ world, client: new Client(world, number, `custom ${name}`), number });
    });
  });
}

/** Names and numbers of users that a workload asks for. */
export function customOf(parameters: WorkloadPlan["parameters"]): Readonly<Record<string, number>> {
  const { custom } = parameters;
  return typeof custom === "object" && custom !== null ? (custom as Readonly<Record<string, number>>) : {};
}
