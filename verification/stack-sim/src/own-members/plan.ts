/**
 * The plans of runs whose processes are members of `startMember`. They are whole-stack plans with the single parameter `ownMembers`,
 * which names a case.
 */

import { type Plan, RandomStreams } from "@quorate/sim";
import { type StackPlanOptions, stackPlan } from "../plan.ts";
import type { Flaw } from "./token-machines.ts";

/** A machine, and what is wrong with its code. */
export type Case = { readonly machine: "disk" | "typed" } & (
  | { readonly plant: "nothing" | "poison" }
  /** `replay`: all members run a command correctly, and are restarted with flawed code. */
  | { readonly plant: "one" | "all" | "replay"; readonly effect: Flaw["effect"] }
);

/** Seeds take these in turn. */
export const cases: Readonly<Record<string, Case>> = {
  "disk, correct": { machine: "disk", plant: "nothing" },
  "disk, result differs on one": { machine: "disk", plant: "one", effect: "result" },
  "typed, changes differ on one": { machine: "typed", plant: "one", effect: "state" },
  "disk, throws on all": { machine: "disk", plant: "poison" },
  "disk, throws in the replay": { machine: "disk", plant: "replay", effect: "throw" },
  "typed, replay differs": { machine: "typed", plant: "replay", effect: "result" },
  "disk, digest differs on one": { machine: "disk", plant: "one", effect: "state" },
  "disk, result differs on all": { machine: "disk", plant: "all", effect: "result" },
  "typed, result differs on one": { machine: "typed", plant: "one", effect: "result" },
  "disk, throws on one": { machine: "disk", plant: "one", effect: "throw" },
  "disk, replay differs": { machine: "disk", plant: "replay", effect: "result" },
  "typed, result differs on all": { machine: "typed", plant: "all", effect: "result" },
};

/** `turn` chooses the case. */
export function ownMembersPlan(seed: number, turn: number, options: StackPlanOptions = {}): Plan {
  const random = new RandomStreams(seed).stream("own members");
  const names = Object.keys(cases);
  const name = names[turn % names.length] as string;
  const plan = stackPlan(seed, { members: random.pick([3, 3, 3, 5]), ...options, workloads: [] });
  const safetyMs = random.between(5, 9) * 1000;
  // There are no clients' processes, and a clock that jumps by more than ten minutes expires the IDs of commands.
  const faults = plan.faults
    .filter(({ kind }) => !["x-client-cut", "x-client-delay", "time-offset"].includes(kind))
    .map((fault) => ({
      ...fault,
      atMs: Math.ceil((fault.atMs * safetyMs) / plan.safetyMs),
    }));
  return {
    ...plan,
    name: `seed ${seed}, own members`,
    settings: {},
    workload: {
      ...plan.workload,
      clients: random.pick([2, 3]),
      thinkMs: random.pick([30, 100, 300]),
      parameters: { ownMembers: name },
    },
    safetyMs,
    faults,
  };
}

/** Null for another kind of plan. @throws RangeError for an unknown case */
export function caseOf({ workload: { parameters } }: Plan): Case | null {
  const name = parameters["ownMembers"];
  if (name === undefined) return null;
  const other = Object.keys(parameters).find((key) => key !== "ownMembers");
  if (other !== undefined)
    throw new RangeError(`workload.parameters.${other} has no effect with ownMembers; leave it out`);
  const [, found] = Object.entries(cases).find(([known]) => known === name) ?? [];
  if (found !== undefined) return found;
  throw new RangeError(`workload.parameters.ownMembers must be one of: ${Object.keys(cases).join("; ")}`);
}
