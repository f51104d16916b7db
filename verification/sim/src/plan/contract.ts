/**
 * The guarantees that a run must meet, by the contract of its plan.
 *
 * - `safe`: all of them. Faults stay within the fault model, so every invariant holds, no member exits without cause, and a
 *   healed majority stabilizes.
 * - `failstop`: members may exit and the cluster may stall (V1–V6 are not checked), but every safety invariant holds and
 *   every response is correct.
 * - `outOfModel`: the plan names an assumption that it violates. Only the guarantees that depend on it are waived.
 */

import type { Beyond, Plan } from "./plan.ts";

export type Owed = {
  /** Whether an invariant must hold, by its id. */
  readonly invariant: (id: string) => boolean;
  /** Whether members may end without a reason that the world gave them. */
  readonly mayEnd: boolean;
  /** Whether the healed must come to rest. */
  readonly rest: boolean;
  /** Whether the answers of clients must be right, all together: once, in order, linearizable. */
  readonly answers: boolean;
};

const everything: Owed = { invariant: () => true, mayEnd: false, rest: true, answers: true };

/**
 * More log is lost than a minority's. Hard states are not (a lost vote is no fault that the world knows), so elections are what
 * they were, and with them which entry has which index and term: S1, S2, S8. What a process keeps by itself in one life, it
 * keeps: S3, S13, S14, N3. And damage that can be seen must be seen: S11. All else rests on what majorities remember.
 */
const owedWithoutDisks: ReadonlySet<string> = new Set([
  ...["S1", "S2", "S3", "S8", "S11", "S13", "S14"],
  "N3",
]);

const owedBeyond: { readonly [Kind in Beyond]: (plan: Plan) => Owed } = {
  /**
   * Clocks drift by more than the lease margin. Raft's safety does not depend on time (Raft §2, §5.6), but lease reads do
   * (R3), so with them no read can be trusted. The guarantees of key leases (L1, L2) scale with the drift and still apply,
   * and the cluster must stabilize once the clocks are correct.
   */
  clock: ({ settings }) => ({
    ...everything,
    invariant: (id) => id !== "R3",
    answers: settings["leaseReads"] !== true,
  }),
  disk: () => ({
    invariant: (id) => owedWithoutDisks.has(id),
    mayEnd: true,
    rest: false,
    answers: false,
  }),
};

/** Everything that a plan may name. */
export const beyondKinds = Object.keys(owedBeyond) as readonly Beyond[];

/** What the run of a plan owes. */
export function owedBy(plan: Plan): Owed {
  switch (plan.contract) {
    case "safe":
      return everything;
    case "failstop":
      return { ...everything, invariant: (id) => !id.startsWith("V"), mayEnd: true, rest: false };
    case "outOfModel":
      return beyondOf(plan)
        .map((kind) => owedBeyond[kind](plan))
        .reduce(both, everything);
  }
}

/** Whether a plan goes beyond the model in this respect. One that does not say how far does in all. */
export function isBeyond(plan: Plan, kind: Beyond): boolean {
  return plan.contract === "outOfModel" && beyondOf(plan).includes(kind);
}

/** How fast a clock of a plan may drift at most, in parts per million. */
export function driftPpmOf({ faults }: Plan): number {
  return faults.reduce(
    (most, fault) => (fault.kind === "x-clock-drift" ? Math.max(most, Math.abs(fault.ppm)) : most),
    0,
  );
}

function beyondOf({ beyond }: Plan): readonly Beyond[] {
  return beyond ?? beyondKinds;
}

function both(one: Owed, other: Owed): Owed {
  return {
    invariant: (id) => one.invariant(id) && other.invariant(id),
    mayEnd: one.mayEnd || other.mayEnd,
    rest: one.rest && other.rest,
    answers: one.answers && other.answers,
  };
}
