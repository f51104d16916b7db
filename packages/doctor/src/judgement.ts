/**
 * The outcome of a diagnosis: a problem with its cause, a healthy cluster, or "cannot tell".
 */

import type { Evidence, Finding, Severity } from "./finding.ts";

/** `healthy` needs positive evidence. Without that and without a finding, the outcome is `unknown`. */
export type Outcome = "problem" | "healthy" | "unknown";

/** A reason not to call the cluster healthy, although no rule names a cause. */
export type Doubt = {
  /** One clause, such as "the log of b is missing". */
  readonly reason: string;
  readonly evidence: readonly Evidence[];
  /** What the user could collect to settle it. */
  readonly collect: readonly string[];
  /** Whether its evidence and advice are shown beside findings too. */
  readonly isAlwaysShown?: boolean;
};

/** The conclusion. */
export type Judgement = {
  readonly outcome: Outcome;
  /** The severity of the worst finding; `info` if there is none. Only `outcome` says whether the cluster is healthy. */
  readonly severity: Severity;
  /** One sentence. */
  readonly verdict: string;
  /** The worst first. */
  readonly findings: readonly Finding[];
  /** What the doctor could not explain or did not see. Empty for a healthy cluster. */
  readonly doubts: readonly string[];
  /** The worst lines or responses that no finding explains. */
  readonly unexplained: readonly Evidence[];
  /** What else to collect. */
  readonly collect: readonly string[];
};

const severities: readonly Severity[] = ["critical", "warning", "info"];

/** Concludes from findings and doubts. Findings of equal severity, and doubts, keep their order: pass the most telling first. */
export function judge(found: readonly Finding[], allDoubts: readonly Doubt[] = []): Judgement {
  const findings = found.toSorted(
    (one, other) => severities.indexOf(one.severity) - severities.indexOf(other.severity),
  );
  const [worst, ...others] = findings.filter(({ severity }) => severity !== "info");
  const doubts = worst === undefined ? allDoubts : allDoubts.filter(({ isAlwaysShown }) => isAlwaysShown);
  const lines = doubts.flatMap(({ evidence }) => evidence);
  const rest = {
    findings,
    doubts: doubts.map(({ reason }) => reason),
    unexplained: [...new Map(lines.map((line) => [`${line.place} ${line.text}`, line])).values()],
    collect: [...new Set(doubts.flatMap(({ collect }) => collect))],
  };
  if (worst !== undefined) {
    const more =
      others.length === 0
        ? ""
        : ` (and ${others.length} more ${others.length === 1 ? "problem" : "problems"})`;
    return { outcome: "problem", severity: worst.severity, verdict: `${worst.title}${more}`, ...rest };
  }
  const [doubt] = doubts;
  if (doubt === undefined)
    return { outcome: "healthy", severity: "info", verdict: "nothing is wrong", ...rest };
  return { outcome: "unknown", severity: "info", verdict: `cannot tell: ${doubt.reason}`, ...rest };
}
