/**
 * Rules about the data: hashes, alarms, backups and resources that run out.
 */

import { compareHashes, type HashComparison } from "@quorate/foundation";
import { reclaimSpace } from "../problems/limits.ts";
import { replaceMember } from "../problems/remedies.ts";
import { type Cluster, type Draft, type Member, namesOf, readLogsStep, subjectOf } from "./cluster.ts";
import { sampleOf, sumOf } from "./metrics.ts";
import type { Limit } from "./reading.ts";
import { thresholds } from "./thresholds.ts";

/**
 * etcd has changed how HashKV treats tombstones in patch releases, so the exact version is part of the algorithm.
 */
function comparisonsOf({ responding, size }: Cluster): readonly HashComparison<Member>[] {
  const hashes = responding.flatMap((member) =>
    member.hash === null ? [] : [{ member, ...member.hash, algorithm: `HashKV ${member.status?.version}` }],
  );
  return compareHashes(hashes, size);
}

function hashEvidence(member: Member): Draft["evidence"][number] {
  return [
    member,
    "hashkv",
    `${member.hash?.hash} at revision ${member.hash?.revision}, version ${member.status?.version}`,
  ];
}

/** The members that an alarm names, or those that report it if it names none. */
function alarmOf({ members, responding }: Cluster, alarm: string): Pick<Draft, "members" | "evidence"> {
  const reports = responding.flatMap((member) =>
    (member.status?.errors ?? [])
      .filter((error) => error.includes(`alarm:${alarm}`))
      .map((error) => [member, "status", error.trim()] as const),
  );
  const ids = new Set(
    reports.map(([, , text]) => BigInt(/memberID:(\d+)/.exec(text)?.[1] ?? 0).toString(16)),
  );
  const named = members.filter(({ id }) => ids.has(id));
  return {
    members: named.length > 0 ? named : [...new Set(reports.map(([member]) => member))],
    evidence: [...new Map(reports.map((report) => [report[2], report])).values()],
  };
}

/** Comparable hashes differ, or a corruption check has found that they do. */
export function differentData(cluster: Cluster): readonly Draft[] {
  const { product, client } = cluster;
  const alarm = alarmOf(cluster, "CORRUPT");
  const fields = {
    rule: "different-data",
    severity: "critical",
    cause: `a damaged disk, a data directory that was changed or restored by itself, or a bug${product === "etcd" ? ", as in etcd 3.5.0 to 3.5.2 after a crash" : ""}`,
  } as const;
  const differences = comparisonsOf(cluster)
    .filter(({ outcome }) => outcome !== "same")
    .map(({ outcome, members, differing }): Draft => {
      const confidence = outcome === "minority" ? "high" : "medium";
      return {
        ...fields,
        confidence,
        title:
          outcome === "minority"
            ? `the data of ${namesOf(differing)} differ from the majority's at the same revision`
            : `the data of ${namesOf(members)} differ at the same revision, and no majority is known to agree`,
        members: outcome === "minority" ? differing : members,
        remedy: [
          ...replaceMember(product, differing[0]?.name ?? "", confidence),
          ...(outcome === "minority" && alarm.members.length > 0 ? [`${client} alarm disarm`] : []),
        ],
        evidence: [...members.map(hashEvidence), ...alarm.evidence],
      };
    });
  if (differences.length > 0) return differences;
  return [
    {
      ...fields,
      ...alarm,
      confidence: "medium",
      title: `the CORRUPT alarm is raised for ${namesOf(alarm.members)}: writes are rejected`,
      remedy: [
        ...replaceMember(product, "", "medium"),
        `${client} alarm disarm   # only when all hashes agree`,
      ],
    },
  ];
}

/** Reports hashes that differ but are not comparable. */
export function incomparableHashes(cluster: Cluster): readonly Draft[] {
  const comparisons = comparisonsOf(cluster);
  const members = comparisons.flatMap((comparison) => comparison.members);
  if (comparisons.length < 2 || new Set(members.map(({ hash }) => hash?.hash)).size < 2) return [];
  const isUpgrade = new Set(members.map(({ status }) => status?.version)).size > 1;
  return [
    {
      rule: "hashes-not-comparable",
      severity: "info",
      confidence: "high",
      title: `it is not known whether ${namesOf(members)} hold the same data: their hashes are not comparable`,
      members,
      cause: isUpgrade
        ? "they run different versions, which may compute the hash differently"
        : "they have compacted to different revisions",
      remedy: [`run the doctor again when the ${isUpgrade ? "upgrade" : "compaction"} is complete`],
      evidence: members.map(hashEvidence),
    },
  ];
}

/** How close a resource is to running out. */
export function usageOf(limit: Limit): {
  readonly share: number;
  readonly level: "good" | "warning" | "critical";
} {
  const { used, max } = limit;
  const isFull = limit.kind === "disk" && limit.isFull;
  const share = max === 0 ? 1 : used / max;
  const level =
    isFull || share > thresholds.usageCritical
      ? "critical"
      : share > thresholds.usageHigh
        ? "warning"
        : "good";
  return { share, level };
}

function limitsOf({ limits, metrics, status }: Member): readonly Limit[] {
  const value = (name: string): number => sumOf(metrics, name) ?? 0;
  const measured: readonly Limit[] = [
    { kind: "quota", used: status?.dbBytes ?? 0, max: value("etcd_server_quota_backend_bytes") },
    { kind: "files", used: value("process_open_fds"), max: value("process_max_fds") },
    {
      kind: "memory",
      used: value("process_resident_memory_bytes"),
      max: value("quorate_memory_limit_bytes"),
    },
  ];
  return limits ?? measured.filter(({ max }) => max > 0);
}

/** The members that have nearly used up a resource. Descriptors go quickly, so their warning comes earlier. */
function shortOf({ responding }: Cluster, kind: Limit["kind"]): Pick<Draft, "members" | "evidence"> {
  const evidence = responding.flatMap((member) =>
    limitsOf(member)
      .filter((limit) => limit.kind === kind)
      .filter(
        (limit) =>
          usageOf(limit).level === "critical" || (kind === "files" && usageOf(limit).level !== "good"),
      )
      .map(
        ({ used, max }) =>
          [member, kind, `${used} of ${max} ${kind === "files" ? "descriptors" : "bytes"} used`] as const,
      ),
  );
  return { members: evidence.map(([member]) => member), evidence };
}

/** The database has reached its quota, or nearly. */
export function noSpace(cluster: Cluster): readonly Draft[] {
  const alarm = alarmOf(cluster, "NOSPACE");
  const isFull = alarm.members.length > 0;
  const { members, evidence } = isFull ? alarm : shortOf(cluster, "quota");
  return [
    {
      rule: "no-space",
      severity: isFull ? "critical" : "warning",
      confidence: "high",
      title: `${subjectOf(members, "has", "have")} ${isFull ? "reached the quota: writes are rejected" : "nearly reached the quota"}`,
      members,
      cause: "old revisions were never compacted, values are large, or the database file is fragmented",
      remedy: reclaimSpace(cluster.product, isFull),
      evidence,
    },
  ];
}

const resources = [
  [
    "memory",
    "memory",
    "the data or the load have outgrown the memory limit",
    "raise the memory limit, or compact old revisions",
  ],
  [
    "files",
    "file descriptors",
    "clients hold many connections, or the limit is low",
    "raise ulimit -n (systemd: LimitNOFILE)",
  ],
] as const;

/** Memory or file descriptors are running out. */
export function lowResources(cluster: Cluster): readonly Draft[] {
  return resources.map(([kind, name, cause, step]) => {
    const { members, evidence } = shortOf(cluster, kind);
    const title = `${subjectOf(members, "is", "are")} running out of ${name}`;
    return {
      rule: kind === "files" ? "open-files" : "low-resources",
      severity: "warning",
      confidence: "high",
      title,
      members,
      cause,
      remedy: [step],
      evidence,
    };
  });
}

/** The last scheduled backup has failed. */
export function failedBackups({ responding }: Cluster): readonly Draft[] {
  const failures = ({ metrics }: Member): number =>
    sampleOf(metrics, "quorate_backups_total", { result: "failed" }) ?? 0;
  return responding
    .filter(({ metrics }) => sampleOf(metrics, "quorate_backup_last_failed", {}) === 1)
    .map((member) => ({
      rule: "failed-backup",
      severity: "warning",
      confidence: "high",
      title: `the last backup of ${member.name} has failed`,
      members: [member],
      cause: "its --backup-dir is full, missing or not writable",
      remedy: [readLogsStep([member])],
      evidence: [[member, "quorate_backups_total", `${failures(member)} failed`]],
    }));
}
