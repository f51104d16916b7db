/**
 * Rules about continuous backup: writes that are not archived in time, and members without their lease.
 */

import { formatDurationMs } from "../finding.ts";
import { archiveProblems } from "../problems/archive.ts";
import { type Cluster, type Draft, type Member, readLogsStep, subjectOf } from "./cluster.ts";
import { sumOf } from "./metrics.ts";
import { thresholds } from "./thresholds.ts";

const lagMetric = "quorate_archive_lag_seconds";
const leaseMetric = "quorate_archive_lease_seconds";
/** Precedes the reason among the errors of a member's status. */
const reasonPrefix = "archive: ";

/** Whether the oldest unsaved write is older than a retry or a change of leader explains. */
export function isArchiveLate(lagMs: number, permittedMs: number): boolean {
  return lagMs > permittedMs + thresholds.archiveGraceMs;
}

/** Whether a member would serve, if only it had its lease on the archive. */
export function lacksLease(member: Member): boolean {
  return sumOf(member.metrics, leaseMetric) === 0 && (hasLeader(member) || reasonOf(member) !== null);
}

function hasLeader({ status }: Member): boolean {
  return status !== null && status.leader !== "";
}

function msOf({ metrics }: Member, name: string): number {
  return 1000 * (sumOf(metrics, name) ?? 0);
}

function reasonOf({ status }: Member): string | null {
  return status?.errors.find((error) => error.startsWith(reasonPrefix))?.slice(reasonPrefix.length) ?? null;
}

/** The first reason that a member gives, with its evidence. */
function explain(members: readonly Member[]): { reason: string | null; evidence: Draft["evidence"] } {
  const [first] = members.flatMap((member) => {
    const reason = reasonOf(member);
    return reason === null ? [] : [[member, "status", reason] as const];
  });
  return { reason: first?.[2] ?? null, evidence: first === undefined ? [] : [first] };
}

/** With automatic recovery, members that do not serve because their lease has expired. */
export function expiredLeases({ responding }: Cluster): readonly Draft[] {
  const members = responding.filter((member) => !member.isIsolated && lacksLease(member));
  const { reason, evidence } = explain(members);
  const { rule, cause, remedy } = archiveProblems["archive-lease-lost"];
  return [
    {
      rule,
      severity: responding.some(({ readMs }) => readMs !== null) ? "warning" : "critical",
      confidence: "high",
      title: `${subjectOf(members, "does", "do")} not serve: the lease on the archive has expired`,
      members,
      cause: reason ?? cause,
      remedy: reason === null ? [readLogsStep(members), ...remedy()] : remedy(),
      evidence: [...members.map((member) => [member, leaseMetric, "no time left"] as const), ...evidence],
    },
  ];
}

/** Writes have waited too long for their upload. A member without a leader does not learn what is archived. */
export function lateArchive({ responding }: Cluster): readonly Draft[] {
  const late = responding.filter(
    (member) =>
      hasLeader(member) &&
      isArchiveLate(msOf(member, lagMetric), msOf(member, "quorate_archive_lag_limit_seconds")),
  );
  const leaders = late.filter(({ id, status }) => status?.leader === id);
  const members = leaders.length > 0 ? leaders : late;
  const lagMs = Math.max(0, ...members.map((member) => msOf(member, lagMetric)));
  const { reason, evidence } = explain(members);
  const { rule, remedy } = archiveProblems["archive-failed"];
  return [
    {
      rule,
      severity: "warning",
      confidence: "high",
      title: `the archive is behind: the oldest unsaved write is ${formatDurationMs(lagMs)} old`,
      members,
      cause: reason ?? "no error is known: the bucket is slow, or a large snapshot is being uploaded",
      remedy: reason === null ? [readLogsStep(members), ...remedy().slice(1)] : remedy(),
      evidence: [
        ...members.map(
          (member) => [member, lagMetric, `${formatDurationMs(msOf(member, lagMetric))} behind`] as const,
        ),
        ...evidence,
      ],
    },
  ];
}
