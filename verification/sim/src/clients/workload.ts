/**
 * The interface between a run and its clients, independent of the replicated state machine.
 */

import type { CustomFaults } from "../faults/fault-driver.ts";
import { checkHistory } from "../linearizability/check-history.ts";
import type { Model, Operation } from "../linearizability/history.ts";
import type { WorkloadPlan } from "../plan/plan.ts";
import type { Subject } from "../world/subject.ts";
import type { World } from "../world/world.ts";

/**
 * How a call ended: with an answer; unknown, so it may take effect at any time or have done so; or certainly without an
 * effect.
 */
export type CallFate = "answered" | "unknown" | "refused";

/** What the search for a linearization came to. */
export type SearchResult = "ok" | "not searched" | "not finished";

/** What is wrong with answers, by which invariant, and when that showed. */
export type ResultProblem = { readonly invariant: string; readonly atUs: number; readonly text: string };

/** A client that runs for the whole safety phase. */
export type User = {
  start(): void;
  /** Makes no more calls; those under way may end. */
  stop(): void;
};

/** All of them. */
export type RunWorkload = {
  readonly users: readonly User[];
  /** All calls, in the order in which they were made. */
  readonly calls: readonly {
    readonly client: number;
    readonly calledAtUs: number;
    readonly returnedAtUs: number;
    readonly fate: CallFate;
  }[];
  readonly search: SearchResult;
  /** The first thing that is wrong with the answers, or null. `searches`: by a full search as well. */
  check(searches: boolean): ResultProblem | null;
};

/** What a run is about: what its members replicate, and what clients do with it. One serves one run. */
export type RunSubject = Subject & {
  /** @throws RangeError for a workload of another subject */
  makeWorkload(world: World, plan: WorkloadPlan): RunWorkload;
  /** What can go wrong with it besides all else, by the names that plans use. */
  readonly faults?: CustomFaults;
};

/** Searches calls for a linearization. A search that is not finished takes nothing back: the committed order was one. */
export function searchCalls<State, Input, Output>(
  model: Model<State, Input, Output>,
  history: readonly Operation<Input, Output>[],
  stepsMax: number,
): { readonly search: SearchResult; readonly contradiction: string | null } {
  const { verdict, part } = checkHistory(model, history, { stepsMax });
  if (verdict !== "bad") return { search: verdict === "ok" ? "ok" : "not finished", contradiction: null };
  const about = part === null || part === "" ? "" : ` for ${part}`;
  return { search: "not finished", contradiction: `the responses${about} are not linearizable` };
}
