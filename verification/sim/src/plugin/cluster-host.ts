/**
 * The modules and plans of `--host cluster`, which runs a user's machine with `cluster.machine`. The runs themselves need the whole
 * stack, and are in `@quorate/stack-sim`.
 */

import type { MachineVersion } from "@quorate/machine/define";
import type { Plan } from "../plan/plan.ts";
import { ScenarioError } from "../scenario/field-schemas.ts";
import { ModuleShapeError } from "./module-shape.ts";
import type { ClientContext, SimulatedMachine, SimulatedWorkload, TypedCall } from "./simulated-machine.ts";

/** A machine from `defineMachine`, and its clients' calls. */
export type HostedMachine = {
  /** The name used in reports. */
  readonly name: string;
  readonly definition: MachineVersion;
  readonly next: (context: ClientContext) => TypedCall;
};

/** @throws ModuleShapeError if `cluster.machine` cannot run the machine or the workload */
export function hostedMachine(
  { name, typed }: SimulatedMachine,
  workload: SimulatedWorkload | undefined,
): HostedMachine {
  if (typed === undefined)
    throw new ModuleShapeError(
      `the machine ${name}`,
      "it handles bytes, and --host cluster runs only a machine from defineMachine()",
      "use --host member",
    );
  if (workload?.nextTyped === undefined)
    throw new ModuleShapeError(
      `the machine ${name}`,
      workload === undefined
        ? "it has no workload"
        : "--host cluster cannot run a workload that handles bytes",
      "export const workload = defineMachineWorkload(machine, next), with that function from quorate/sim",
    );
  return { name, definition: typed, next: workload.nextTyped };
}

/** Whether a plan is one of `--host cluster`. */
export function hasClusterHost({ workload }: Plan): boolean {
  return workload.kind === "stack" && workload.parameters["host"] === "cluster";
}

/** @throws ScenarioError for a plan of `--host cluster` */
export function rejectClusterHost(plan: Plan): void {
  if (hasClusterHost(plan))
    throw new ScenarioError(
      "workload.parameters.host",
      "cluster",
      "this scenario uses cluster.machine; run it with --state-machine FILE --host cluster",
    );
}
