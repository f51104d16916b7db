/**
 * Compares a diagnosis with what was done to the cluster.
 */

import type { Finding } from "@quorate/doctor";
import type { Expectation, Truth } from "./scenario.ts";

/** `consequence`: every finding is true, but the first does not name the cause and the member at fault. */
export const grades = ["named", "consequence", "cannot tell", "healthy", "wrong", "false healthy"] as const;
export type Grade = (typeof grades)[number];

/** The part of a diagnosis that is graded. */
export type Verdict = {
  readonly outcome: "problem" | "healthy" | "unknown";
  readonly findings: readonly Pick<Finding, "rule" | "severity" | "title" | "cause" | "members" | "remedy">[];
};

/** The actual incident, and the logs that the doctor received. */
export type Case = {
  readonly expectation: Expectation;
  readonly truth: Pick<Truth, "atFault" | "members">;
  /** The member whose log was the only input; null if the logs of all members were given. */
  readonly witness: string | null;
};

export type Result = { readonly grade: Grade; readonly reason: string };

type GradedFinding = Verdict["findings"][number];

/** Rules about a pair of members. One member's log cannot show which end is at fault. */
const linkRules = new Set(["cut-off", "one-way-link", "down", "no-quorum", "clock", "wrong-cluster"]);
const destructiveAdvice =
  /member remove|\brm -|\bmv |force-new-cluster|snapshot restore|quorate rescue|\bwipe\b/i;

/** The neutral name under which the doctor gets a member's log. */
export function fileStemOf(place: number): string {
  return `etcd-${place}`;
}

export function grade({ outcome, findings }: Verdict, given: Case): Result {
  const { expectation, truth } = given;
  const alarms = findings.filter(({ severity }) => severity !== "info");
  for (const finding of alarms) {
    const error = errorIn(finding, given);
    if (error !== null) return { grade: "wrong", reason: `${error}: ${describe(finding)}` };
  }
  if (outcome === "healthy")
    return { grade: expectation.rules.length === 0 ? "healthy" : "false healthy", reason: "" };
  const [first] = alarms;
  if (first === undefined) return { grade: "cannot tell", reason: "" };
  const isClusterWide = truth.atFault.length === truth.members.length;
  const isNamed =
    expectation.rules.includes(first.rule) &&
    (expectation.mentions?.test(`${first.title}\n${first.cause}`) ?? true) &&
    (isClusterWide || first.members.some((label) => isFairlyAccused(memberOf(label, given), first, given)));
  return { grade: isNamed ? "named" : "consequence", reason: describe(first) };
}

/** Why a warning or a critical finding is wrong; null if it is true. */
function errorIn(finding: GradedFinding, given: Case): string | null {
  const { rules, consequences = [], fromOneSide = [], needsReplacement = false } = given.expectation;
  if (rules.length === 0) return "false alarm";
  if (![...rules, ...consequences, ...(given.witness === null ? [] : fromOneSide)].includes(finding.rule))
    return "did not happen";
  const accused = finding.members.map((label) => memberOf(label, given));
  if (accused.length > 0 && accused.every((name) => name !== null && !isFairlyAccused(name, finding, given)))
    return "accuses only innocent members";
  const advice = finding.remedy.find((step) => destructiveAdvice.test(step));
  const mayReplace =
    needsReplacement && accused.every((name) => name === null || given.truth.atFault.includes(name));
  return advice === undefined || mayReplace ? null : `destructive advice about a sound member (${advice})`;
}

function isFairlyAccused(name: string | null, { rule }: GradedFinding, { truth, witness }: Case): boolean {
  if (name === null) return false;
  if (truth.atFault.includes(name)) return true;
  if (witness === null || !linkRules.has(rule)) return false;
  return truth.atFault.includes(witness) || (name === witness && rule !== "down");
}

/** The member that a finding refers to by name, ID, address or file; null if there is none. */
function memberOf(label: string, { truth }: Case): string | null {
  const words = new Set(label.replace(/\.log\b/, "").split(/[^\w.-]+/));
  const member = truth.members.find(({ name, aliases }, place) =>
    [name, fileStemOf(place), ...aliases].some((alias) => words.has(alias)),
  );
  return member?.name ?? null;
}

function describe({ rule, members, title }: GradedFinding): string {
  return `${rule} [${members.join(", ")}] "${title}"`;
}
