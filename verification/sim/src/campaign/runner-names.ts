/**
 * Checks the names in a scenario that depend on who runs it: marks, invariants, custom faults and custom clients. The file
 * format cannot know them, because plugins add their own.
 */

import { nearest } from "@quorate/foundation";
import * as v from "valibot";
import { singleCalls } from "../clients/single-calls.ts";
import type { Plan } from "../plan/plan.ts";
import { customOf, faultsOf, type SimulationPlugin } from "../plugin/plugin.ts";
import { registryFaultNames } from "../registry/registry-faults.ts";
import type { RegistryParameters } from "../registry/registry-subject.ts";
import {
  choice,
  object,
  parse,
  ScenarioError,
  type Schema,
  suggest,
  whole,
} from "../scenario/field-schemas.ts";
import { coreMarks, registryOnlyMarks } from "../scenario/marks.ts";
import type { Scenario } from "../scenario/scenario.ts";

const pluginRemedy = "if a plugin defines it, run quorate sim with --plugin FILE";

/** `invariants`: the IDs of those that the runner checks. @throws ScenarioError for the first unknown name */
export function checkRunnerNames(
  { plan, expect }: Scenario,
  invariants: readonly string[],
  plugins: readonly SimulationPlugin[],
): void {
  // Plugins do not declare the marks and invariants that they report, so only a near miss counts as a mistake.
  const checkReported = (path: string, name: string, known: readonly string[], remedy: string): void => {
    if (plugins.length === 0 || (!name.startsWith("x-") && nearest(name, known) !== null))
      checkName(path, name, known, remedy);
  };
  const marks = [...coreMarks(), ...(plan.workload.kind === "registry" ? registryOnlyMarks() : [])];
  const markRemedy = "no such mark in this kind of run; quorate sim --coverage lists the marks that occur";
  for (const field of ["happened", "never"] as const)
    for (const [position, mark] of (expect[field] ?? []).entries())
      checkReported(`expect.${field}[${position}]`, mark, marks, markRemedy);
  if (expect.invariant !== null)
    checkReported("expect.invariant", expect.invariant, invariants, `no such invariant; ${pluginRemedy}`);
  const clients = plugins.flatMap(({ workloads = {} }) => Object.keys(workloads));
  for (const name of Object.keys(customOf(plan.workload.parameters)))
    checkName(`workload.parameters.custom.${name}`, name, clients, `no such workload; ${pluginRemedy}`);
  checkCustomFaults(plan, Object.keys(faultsOf(plugins)));
}

function checkName(path: string, name: string, known: readonly string[], remedy: string): void {
  if (!known.includes(name)) throw new ScenarioError(path, name, suggest(remedy, name, known));
}

function checkCustomFaults(plan: Plan, ofPlugins: readonly string[]): void {
  const builtIn = builtInFaults(plan);
  for (const [position, fault] of plan.faults.entries()) {
    if (fault.kind !== "x-custom" || ofPlugins.includes(fault.name)) continue;
    const path = `faults[${position}]`;
    checkName(
      `${path}.name`,
      fault.name,
      [...builtIn.keys(), ...ofPlugins],
      `no such fault; ${pluginRemedy}`,
    );
    const schema = builtIn.get(fault.name);
    if (schema !== undefined && plan.generated !== true)
      parse(schema, fault.parameters, `${path}.parameters`);
  }
}

/** The custom faults that a plan's workload has without plugins, with the schemas of their parameters. */
function builtInFaults({ workload }: Plan): ReadonlyMap<string, Schema<unknown>> {
  const none = v.null("this fault has no parameters; leave them out");
  const each = (names: readonly string[], schema: Schema<unknown>) =>
    names.map((name) => [name, schema] as const);
  if (workload.kind !== "registry")
    return new Map(each(workload.kind === "kv" ? Object.keys(singleCalls) : [], none));
  const { services = { web: {} } } = workload.parameters as RegistryParameters;
  const victims = object({
    service: v.optional(choice(Object.keys(services))),
    count: v.optional(whole(1, 1_000_000)),
  });
  const { ofInstances, ofMembers } = registryFaultNames();
  return new Map([...each(ofInstances, v.nullable(victims)), ...each(ofMembers, none)]);
}
