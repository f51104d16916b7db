/**
 * Compares the result of a run with the expectations of its scenario.
 */

import { describeVerdict } from "../invariants/verdict.ts";
import type { Fault, Plan } from "../plan/plan.ts";
import type { Expectation, Scenario } from "../scenario/scenario.ts";
import type { RunReport } from "./simulation.ts";

/** Whether the plan was generated, as for a failure file. Nobody chose its faults to show anything. */
export function isDrawn({ generated }: Plan): boolean {
  return generated === true;
}

/** Why a fault that found its target can still change nothing, if not because the target was down. */
const idleReasons: Readonly<Partial<Record<Fault["kind"], string>>> = {
  "io-fault": "no disk operation failed",
  "x-aimed-power-loss": "its moment never came",
  "x-snapshot-cut": "no snapshot was sent",
  "x-slow-snapshots": "no snapshot was sent",
};

/**
 * Describes the faults of a finished run that changed nothing; null if there are none. A plan that a seed drew, such as that of a
 * failure file, is exempt: its faults are aimed at random.
 */
export function describeMissedFaults(plan: Plan, injected: readonly string[]): string | null {
  if (isDrawn(plan)) return null;
  const { faults, safetyMs } = plan;
  const texts = faults
    .filter(({ id }) => !injected.includes(id))
    .map(({ id, kind, atMs, when, selector }) => {
      const fault = `fault ${id} (${kind}) was not injected`;
      if (atMs >= safetyMs) return `${fault}: it starts after the faults end; raise safetyMs above ${atMs}`;
      const idle = `or ${idleReasons[kind] ?? "its target was down"}`;
      if (when !== undefined)
        return `${fault}: it found no target that was ${when}, ${idle}; change "when", or raise safetyMs`;
      const target =
        selector.mode === "x-role"
          ? selector.value
          : `target${selector.mode === "x-names" ? ` for some of the names ${selector.value.join(", ")}` : ""}`;
      return `${fault}: it found no ${target} at ${atMs} ms, ${idle}; change its times or its target`;
    });
  return texts.length === 0 ? null : texts.join("; ");
}

/** Describes every way in which a run differs from what its scenario expects; null if it does not. */
export function compareWithExpected(
  { plan, expect }: Scenario,
  { verdict, coverage, figures, injected }: RunReport,
): string | null {
  const found = "invariant" in verdict ? verdict.invariant : null;
  if (verdict.kind !== expect.verdict || (expect.invariant !== null && found !== expect.invariant)) {
    const expected = expect.invariant === null ? expect.verdict : `${expect.verdict} of ${expect.invariant}`;
    return expected === "pass"
      ? describeVerdict(verdict)
      : `expected: ${expected}; actual: ${describeVerdict(verdict)}`;
  }
  // A run that stopped early did not reach its later faults.
  const missed = verdict.kind === "pass" ? describeMissedFaults(plan, injected) : null;
  const missing = expect.happened.filter((mark) => (coverage.get(mark) ?? 0) === 0);
  const unwanted = (expect.never ?? []).filter((mark) => (coverage.get(mark) ?? 0) > 0);
  const problems = [
    missed,
    missing.length === 0 ? null : `never happened: ${missing.join(", ")}`,
    unwanted.length === 0 ? null : `happened, but must not: ${unwanted.join(", ")}`,
    describeSilence(expect.unansweredMs, figures.unansweredMs),
  ].filter((problem) => problem !== null);
  return problems.length === 0 ? null : problems.join("; ");
}

function describeSilence(bounds: Expectation["unansweredMs"], longestMs: number | null): string | null {
  if (bounds === null) return null;
  const { atLeast, atMost } = bounds;
  return longestMs !== null && longestMs >= atLeast && longestMs <= atMost
    ? null
    : `the longest time without a response to a command is ${longestMs ?? "everything"} ms; expected: ${atLeast} to ${atMost} ms`;
}
