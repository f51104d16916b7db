/**
 * Rules about problems whose cause a member states itself.
 */

import type { EventKind, LogEvent } from "../event.ts";
import { countOf, type LogFinding, makeFinding, type Severity } from "../finding.ts";
import type { History } from "../history/history.ts";
import { endOf } from "../history/spans.ts";
import { archiveProblems } from "../problems/archive.ts";
import { catalogue } from "../problems/catalogue.ts";
import type { Problem } from "../problems/problem.ts";
import { clusterSizeOf } from "./data.ts";
import { isRejection } from "./rejections.ts";

/** An error longer than this is quoted by its two ends; the evidence has more of it. */
const quotedMax = 160;
/** The lines that a process writes as it exits are at most this far apart. */
const exitMsMax = 5000;
/** A member that returns after an automatic recovery notices it within this time. */
const recoveryMsMax = 60_000;
/** These findings are made from all members' events together, in data.ts. */
const clusterRules: ReadonlySet<string> = new Set(["no-space", "different-data"]);
/** Events that show that a member takes part in the cluster. */
const workingKinds: ReadonlySet<EventKind> = new Set(["follows", "leader", "quorum", "progress"]);

/** For a failure of Quorate that has no entry in the catalogue. */
const otherFailure: Problem = {
  rule: "failed",
  severity: "critical",
  title: "exited on an error",
  cause: "it cannot continue for the reason that it gives",
  remedy: () => ["df -h DIR; dmesg -T | tail   # on its machine", "quorate endpoint health --cluster"],
};

const otherDamage: Problem = {
  rule: "damaged-data",
  severity: "critical",
  title: "has damaged data",
  cause: "its disk lost or changed what was written, or another program changed its files",
  remedy: () => [
    "smartctl -a DEVICE   # on its machine",
    "quorate endpoint hashkv --cluster",
    "quorate member list",
  ],
};

const otherRepair: Problem = { ...otherDamage, severity: "warning", title: "repaired its log" };

/** An event that states a problem, and the lines of the same exit that add nothing to it. */
type Report = { readonly problem: Problem; readonly event: LogEvent; readonly echoes: LogEvent[] };

/** One finding for each member and rule of the catalogue. An exit of etcd on an unknown error yields none. */
export function failedMember(history: History): readonly (LogFinding | null)[] {
  const size = clusterSizeOf(history);
  const recoveries = history.of("problem").filter(({ problem }) => problem === "archive-recovery");
  return history.members.flatMap(({ name, product }) => {
    const events = history.by(name);
    const reports = reportsIn(events, product === "quorate")
      .filter(({ problem }) => !clusterRules.has(problem.rule))
      .map((report) => asPartOfRecovery(report, recoveries));
    return Array.from(Map.groupBy(reports, ({ problem }) => problem.rule).values(), (alike) => {
      const { problem, event } = decisiveOf(alike);
      const evidence = alike.flatMap((report) => [report.event, ...report.echoes]);
      const isOver = hasEnded(problem, events.slice(events.lastIndexOf(evidence.at(-1) ?? event)));
      if (isOver && problem.isOnlyWhileLasting === true) return null;
      const situation = {
        product,
        member: name,
        hasPeers: size === null ? null : size > 1,
        error: event.detail,
      };
      return makeFinding(problem.rule, {
        severity: severityOf(problem, evidence, isOver),
        confidence: problem.confidence ?? "high",
        title: `${name} ${problem.title}${isOver ? " (since resolved)" : ""}${quote(event.detail)}`,
        members: problem.isMutual === true ? [] : [name],
        cause: problem.cause,
        ...(problem.reason !== undefined && { reason: problem.reason }),
        remedy: isOver
          ? [`${name} works again; remove the cause so that it does not recur`]
          : problem.remedy(situation),
        evidence,
        ...(isOver || event.kind !== "failed" ? {} : { toMs: history.toMs }),
      });
    });
  });
}

/** A former member and its successor take each other for a second cluster, until that member has given its data up. */
function asPartOfRecovery(report: Report, recoveries: readonly LogEvent[]): Report {
  const { event, echoes } = report;
  if (report.problem.rule !== "wrong-cluster") return report;
  const recovery = recoveries.find(({ atMs }) => Math.abs(atMs - endOf(event)) <= recoveryMsMax);
  if (recovery === undefined) return report;
  return { problem: archiveProblems["archive-recovery"], event: recovery, echoes: [event, ...echoes] };
}

/** etcd logs a fatal error up to three times, and Go's `panic:` line repeats the message without the error. */
function reportsIn(events: readonly LogEvent[], isQuorate: boolean): readonly Report[] {
  const reports: Report[] = [];
  let latest: Report | undefined;
  let unknown: LogEvent[] = [];
  for (const event of events) {
    const { kind, atMs, detail } = event;
    if (kind === "started") {
      latest = undefined;
      unknown = [];
    }
    if (isRejection(event)) continue;
    const isExitLine = kind === "failed" && event.problem === "";
    const before = reports.at(-1)?.event;
    const isFailedRepair =
      isExitLine && before?.problem === "wal-repaired" && atMs - before.atMs <= exitMsMax;
    const problem = isFailedRepair ? catalogue.get("wal-fault") : problemOf(event, isQuorate);
    if (isFailedRepair) reports.pop();
    const isEcho =
      (isExitLine && problem === undefined) || (kind === "failed" && detail.startsWith("panic: "));
    if (isEcho && latest !== undefined && explainsExit(latest) && atMs - latest.event.atMs <= exitMsMax)
      latest.echoes.push(event);
    else if (problem !== undefined) {
      const echoes = kind === "failed" ? unknown.filter((line) => atMs - line.atMs <= exitMsMax) : [];
      latest = { problem, event, echoes };
      reports.push(latest);
      unknown = [];
    } else if (isExitLine || (kind === "unrecognized" && event.level === "error")) unknown.push(event);
  }
  return reports;
}

function explainsExit({ problem }: Report): boolean {
  return problem.severity === "critical" && !clusterRules.has(problem.rule);
}

function problemOf(event: LogEvent, isQuorate: boolean): Problem | undefined {
  if (event.problem !== "") return catalogue.get(event.problem);
  if (event.kind === "damaged") return otherRepair;
  if (event.kind !== "failed" || !isQuorate) return undefined;
  return /corrupt|crc|checksum|damaged/i.test(event.detail) ? otherDamage : otherFailure;
}

/** The last exit or outcome, or else the last report. */
function decisiveOf(reports: readonly Report[]): Report {
  return reports.reduce((chosen, report) =>
    chosen.event.kind === "failed" && report.event.kind !== "failed" && report.problem.isOutcome !== true
      ? chosen
      : report,
  );
}

/** `events` begins with the last line about the problem. A member that never exited may still have it. */
function hasEnded({ rule, endedBy, severity }: Problem, events: readonly LogEvent[]): boolean {
  if (severity === "info") return false;
  if (rule === "disk-full" && events.some(({ kind }) => kind === "room-restored")) return true;
  // The finding about the full volume replaces the warning that preceded it.
  if (rule === "low-resources" && events.some(({ problem }) => problem === "volume-full")) return true;
  if (endedBy !== undefined) return events.some(({ kind }) => endedBy.includes(kind));
  const startAt = events.findLastIndex(({ kind }) => kind === "started");
  if (startAt < 0 || severity === "warning") return false;
  const run = events.slice(startAt);
  return run.some(({ kind }) => workingKinds.has(kind)) && !run.some(({ kind }) => kind === "failed");
}

function severityOf(
  { severity, linesMin = 0 }: Problem,
  evidence: readonly LogEvent[],
  isOver: boolean,
): Severity {
  if (countOf(evidence) < linesMin) return "info";
  if (!isOver) return severity;
  return severity === "critical" ? "warning" : "info";
}

function quote(error: string): string {
  // etcd reports every error at startup as a failure of discovery.
  const text = error.replace(/^(?:discovery failed|failed to start etcd): /, "");
  if (text === "") return "";
  return text.length <= quotedMax
    ? `: ${text}`
    : `: ${text.slice(0, quotedMax / 2)}…${text.slice(-quotedMax / 2)}`;
}
