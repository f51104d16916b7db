/**
 * The final verdict of a run, in the simulator and the lab. Only {@link decideVerdict} decides it: exit codes, the terminal,
 * the reports and the playground show its result.
 */

import { describeVerdict, type Verdict } from "../invariants/verdict.ts";
import type { RunMeasurement } from "../measure/measurement.ts";
import { compareWithThresholds, describeBroken, type ThresholdResult } from "../measure/thresholds.ts";
import { owedBy } from "../plan/contract.ts";
import type { Scenario } from "../scenario/scenario.ts";
import { compareWithExpected, isDrawn } from "./expectation.ts";
import type { RunReport } from "./simulation.ts";

/** Why a run did not finish: an error of the runner (`aborted`), or a signal (`interrupted`). */
export type Unfinished = { readonly kind: "aborted" | "interrupted"; readonly text: string };

/** `unmet`: the checks found no failure, but the run did not do what its scenario requires. */
export type FinalVerdict = Verdict | Unfinished | { readonly kind: "unmet"; readonly text: string };

/** The exit code of each verdict. */
export const exitCodes: Readonly<Record<FinalVerdict["kind"], number>> = {
  pass: 0,
  aborted: 1,
  crash: 2,
  liveness: 3,
  violation: 4,
  nondeterminism: 5,
  unknown: 6,
  unmet: 6,
  interrupted: 130,
};

/** Failures of the cluster come before inconclusive checks, and an interruption hides no failure. */
const worstFirst = [
  "aborted",
  "violation",
  "crash",
  "liveness",
  "nondeterminism",
  "unknown",
  "unmet",
  "interrupted",
] as const;

/** The verdict of a command: the worst of its runs. `isInterrupted`: whether a signal stopped the command. */
export function worstVerdict(
  kinds: Iterable<FinalVerdict["kind"]>,
  isInterrupted: boolean,
): FinalVerdict["kind"] {
  const found = new Set(kinds);
  return worstFirst.find((kind) => found.has(kind)) ?? (isInterrupted ? "interrupted" : "pass");
}

/** A verdict and its reasons. */
export type Decision = {
  /** `pass` only if nothing failed the run. */
  readonly verdict: FinalVerdict;
  /** Everything that failed the run, as text. Null if the verdict is `pass`, and only then. */
  readonly problem: string | null;
  /** What the invariant checks alone found; a scenario may expect a failure here. Null if the run did not finish. */
  readonly finding: Verdict | null;
  readonly thresholds: readonly ThresholdResult[];
};

type Finished = { readonly report: RunReport; readonly measurement: RunMeasurement | null };

/** Decides a run's verdict. A run without a scenario, such as that of a seed, must only keep the invariants. */
export function decideVerdict(run: Finished | Unfinished, scenario: Scenario | null): Decision {
  if (!("report" in run))
    return { verdict: run, problem: `${run.kind}: ${run.text}`, finding: null, thresholds: [] };
  const finding = run.report.verdict;
  if (scenario === null) {
    const problem = finding.kind === "pass" ? null : describeVerdict(finding);
    return { verdict: finding, problem, finding, thresholds: [] };
  }
  const thresholds = compareWithThresholds(scenario.thresholds, run.measurement);
  const unexpected = compareWithExpected(scenario, run.report);
  // A run that stopped early has incomplete measurements.
  if (unexpected !== null && finding.kind !== "pass")
    return { verdict: finding, problem: unexpected, finding, thresholds };
  const problems = [unexpected, describeBroken(thresholds), describeOutage(scenario, run)];
  const text = problems.filter((problem) => problem !== null).join("; ");
  return text === ""
    ? { verdict: { kind: "pass" }, problem: null, finding, thresholds }
    : { verdict: { kind: "unmet", text }, problem: text, finding, thresholds };
}

/** Describes an outage that lasted until the faults ended, unless the scenario allows it; otherwise null. */
function describeOutage(
  { plan, expect, thresholds }: Scenario,
  { report, measurement }: Finished,
): string | null {
  const isAllowed =
    isDrawn(plan) ||
    !owedBy(plan).rest ||
    thresholds.unrecovered !== undefined ||
    (expect.unansweredMs?.atLeast ?? 0) > 0;
  if (isAllowed || measurement === null || report.verdict.kind !== "pass") return null;
  const { outages, requests } = measurement;
  // Clients that stopped writing cannot show a recovery.
  if (requests.refused + requests.unknown === 0) return null;
  const remedy = "end the fault sooner, raise safetyMs, or allow it with the threshold unrecovered: 1";
  const open = outages.find(({ recoveredAtMs }) => recoveredAtMs === null);
  if (open !== undefined)
    return `the cluster did not recover from the loss of its leader at ${Math.round(open.lostAtMs)} ms before safetyMs ended (${remedy})`;
  return requests.writeMs.count === 0 && report.figures.faults > 0
    ? "no write was acknowledged (give the clients time without a fault)"
    : null;
}
