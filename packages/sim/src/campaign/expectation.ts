/**
 * Compares the result of a run with the expectations of its scenario.
 */

import { describeVerdict } from "../invariants/verdict.ts";
import type { Plan } from "../plan/plan.ts";
import type { Scenario } from "../scenario/scenario.ts";
import type { RunReport } from "./simulation.ts";

/**
 * Describes the faults of a finished run that hit nothing; null if there are none. A plan that a seed drew, such as that of a
 * failure file, is exempt: its faults are aimed at random.
 */
export function describeMissedFaults(
  { name, faults, safetyMs }: Plan,
  injected: readonly string[],
): string | null {
  if (/^seed \d+(,|$)/.test(name)) return null;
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

/** Describes how a run differs from what its scenario expects; null if it does not. */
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
  if (missed !== null) return missed;
  const missing = expect.happened.filter((mark) => (coverage.get(mark) ?? 0) === 0);
  if (missing.length > 0) return `never happened: ${missing.join(", ")}`;
  const unwanted = (expect.never ?? []).filter((mark) => (coverage.get(mark) ?? 0) > 0);
  if (unwanted.length > 0) return `happened, but must not: ${unwanted.join(", ")}`;
  if (expect.unansweredMs === null) return null;
  const { atLeast, atMost } = expect.unansweredMs;
  const longestMs = figures.unansweredMs;
  return longestMs !== null && longestMs >= atLeast && longestMs <= atMost
    ? null
    : `the longest time without a response to a command is ${longestMs ?? "everything"} ms; expected: ${atLeast} to ${atMost} ms`;
}
