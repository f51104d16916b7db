/**
 * Compares the result of a run with the expectations of its scenario.
 */

import { describeVerdict } from "../invariants/verdict.ts";
import type { Plan } from "../plan/plan.ts";
import type { Expectation, Scenario } from "../scenario/scenario.ts";
import type { RunReport } from "./simulation.ts";

/** Whether a seed drew the plan, as for a failure file. Nobody chose its faults to show anything. */
export function isDrawn({ name }: Plan): boolean {
  return /^seed \d+(,|$)/.test(name);
}

/**
 * Describes the faults of a finished run that hit nothing; null if there are none. A plan that a seed drew, such as that of a
 * failure file, is exempt: its faults are aimed at random.
 */
export function describeMissedFaults(plan: Plan, injected: readonly string[]): string | null {
  if (isDrawn(plan)) return null;
  const { faults, safetyMs } = plan;
  const texts = faults
    // An empty list of links asks for no fault.
    .filter(
      (fault) => !injected.includes(fault.id) && (fault.kind !== "x-link-cut" || fault.links.length > 0),
    )
    .map(({ id, kind, atMs, when, selector }) => {
      const fault = `fault ${id} (${kind}) was not injected`;
      if (atMs >= safetyMs) return `${fault}: it starts after the faults end; raise safetyMs above ${atMs}`;
      if (when !== undefined)
        return `${fault}: it found no target that was ${when}; change "when", or raise safetyMs`;
      const target =
        selector.mode === "x-role"
          ? selector.value
          : `target${selector.mode === "x-names" ? ` for some of the names ${selector.value.join(", ")}` : ""}`;
      return `${fault}: it found no ${target} at ${atMs} ms; change its atMs or its selector`;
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
