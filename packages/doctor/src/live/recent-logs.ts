/**
 * Runs the log rules over the lines that members returned, and merges their findings with those about the current state.
 */

import { diagnose } from "../diagnosis.ts";
import { evidenceOf, type Finding, formatDurationMs } from "../finding.ts";
import type { Doubt } from "../judgement.ts";
import { LogReader } from "../log-reader.ts";
import { type Cluster, readLogsStep } from "./cluster.ts";
import { stateRules } from "./rules.ts";
import { thresholds } from "./thresholds.ts";

/** Log rules about a member or a link that is gone. Like {@link stateRules}, the current state overrules them. */
const absenceRules: ReadonlySet<string> = new Set(["election-storm", "restarted-together", "old-leader"]);
/** Findings about the current state that have many possible causes. */
const symptomRules: ReadonlySet<string> = new Set(["cut-off", "one-way-link", "restless-member"]);
/** Findings from logs that name the cause of such a symptom. */
const causeRules: ReadonlySet<string> = new Set(["certificate", "wrong-cluster", "removed-member", "dns"]);
/** A violation of safety does not end when the lines about it do. */
const lastingRules: ReadonlySet<string> = new Set(["two-leaders", "double-vote", "lost-entries"]);
/** Problems of the whole cluster, whichever member reports them. */
const clusterRules: ReadonlySet<string> = new Set([
  "no-quorum",
  "no-space",
  "leader-flips",
  "failed-archive",
]);
/** Different names for one problem. */
const synonyms: Readonly<Record<string, string>> = {
  "shared-disk": "slow-disk",
  killed: "down",
};
const logEvidenceMax = 2;

/** One finding per problem, and doubts for recent errors that no rule explains. */
export function withRecentLogs(
  cluster: Cluster,
  current: readonly Finding[],
): { readonly findings: readonly Finding[]; readonly doubts: readonly Doubt[] } {
  const writers = [...cluster.responding, ...cluster.removed].filter(({ log = [] }) => log.length > 0);
  if (writers.length === 0) return { findings: current, doubts: [] };
  const reader = new LogReader();
  for (const { endpoint, log = [] } of writers) {
    const take = reader.file(`${endpoint}/log`);
    for (const line of log) take(line);
  }
  const logs = reader.finish();
  const diagnosis = diagnose(logs);
  // The lines have the members' times, and the caller's clock may be wrong.
  const offsets = writers.map(({ clock }) => clock?.offsetMs ?? 0).sort((one, other) => one - other);
  const nowMs = cluster.nowMs + (offsets[offsets.length >> 1] ?? 0);
  const recentErrors = new Set(
    logs.events
      .filter(
        ({ level, atMs }) =>
          (level === "error" || level === "fatal") && nowMs - atMs < thresholds.logCurrentMs,
      )
      .map((event) => evidenceOf(event).place),
  );
  const errors = diagnosis.unexplained.filter(({ place }) => recentErrors.has(place));
  const doubt = {
    reason: "no rule explains some recent errors in the logs",
    evidence: errors,
    collect: [readLogsStep(writers)],
    isAlwaysShown: true,
  };
  // The counter of late heartbeats covers a member's whole life, so its log tells whether that is over.
  const isLateNow = logs.events.some(
    ({ kind, atMs }) => kind === "late-heartbeat" && nowMs - atMs < thresholds.logCurrentMs,
  );
  const dated = current.map((finding): Finding => {
    const [name] = finding.members;
    const isOver = finding.rule === "slow-leader" && !isLateNow && writers.some((one) => one.name === name);
    return isOver
      ? { ...finding, severity: "info", title: `earlier: ${name} sent heartbeats late`, remedy: [] }
      : finding;
  });
  return {
    findings: mergeFindings(dated, diagnosis.findings, nowMs),
    doubts: errors.length > 0 ? [doubt] : [],
  };
}

/** Adds the findings from logs to those about the current state. A problem that is over becomes a note. */
export function mergeFindings(
  current: readonly Finding[],
  fromLogs: readonly Finding[],
  nowMs: number,
): readonly Finding[] {
  const logged = fromLogs.filter(({ toMs }) => nowMs - toMs < thresholds.logKeptMs);
  const further = logged
    .filter((finding) => !current.some((known) => isSameProblem(known, finding)))
    .map((finding) => (isOngoing(finding, nowMs) ? finding : asPast(finding, nowMs)));
  const causes = further.filter(({ rule, severity }) => causeRules.has(rule) && severity !== "info");
  const confirmed = current
    .filter((finding) => !symptomRules.has(finding.rule) || !causes.some((cause) => overlap(cause, finding)))
    .map((finding) => {
      const lines = logged
        .filter((other) => isSameProblem(finding, other))
        .flatMap(({ evidence }) => evidence);
      return { ...finding, evidence: [...finding.evidence, ...lines.slice(-logEvidenceMax)] };
    });
  return [...confirmed, ...further];
}

function overlap(one: Finding, other: Finding): boolean {
  return one.members.some((name) => other.members.includes(name));
}

function isSameProblem(current: Finding, logged: Finding): boolean {
  const isAbsence = (rule: string): boolean => stateRules.has(rule) || absenceRules.has(rule);
  const rule = synonyms[logged.rule] ?? logged.rule;
  if (current.severity === "info" && logged.severity !== "info") return false;
  // A volume is nearly full before it is full.
  if (current.rule === "disk-full" && rule === "low-resources") return overlap(current, logged);
  if (current.rule === rule) return overlap(current, logged) || clusterRules.has(rule);
  return isAbsence(current.rule) && isAbsence(rule) && overlap(current, logged);
}

function isOngoing({ rule, severity, toMs }: Finding, nowMs: number): boolean {
  if (lastingRules.has(rule)) return true;
  // The log has said that the volume has room again.
  if (rule === "disk-full" && severity !== "critical") return false;
  const name = synonyms[rule] ?? rule;
  return !stateRules.has(name) && !absenceRules.has(name) && nowMs - toMs < thresholds.logCurrentMs;
}

function asPast(finding: Finding, nowMs: number): Finding {
  const title = `earlier (${formatDurationMs(Math.max(0, nowMs - finding.toMs))} ago): ${finding.title}`;
  return { ...finding, severity: "info", title, remedy: [] };
}
