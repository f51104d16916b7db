/**
 * Diagnoses a running cluster from its members' responses. Findings have the same rule names as those from logs.
 */

import { type Doubt, type Judgement, judge } from "../judgement.ts";
import { addressAdvice, addressFinding } from "./addressed-advice.ts";
import { hangsUp } from "./availability.ts";
import { handshakeAdvice } from "./certificates.ts";
import {
  type Cluster,
  clusterOf,
  connectedTo,
  examineStep,
  namesOf,
  readLogsStep,
  subjectOf,
} from "./cluster.ts";
import type { Reading } from "./reading.ts";
import { withRecentLogs } from "./recent-logs.ts";
import { applyRules, responseEvidence } from "./rules.ts";

/** The result of examining a running cluster. */
export type Examination = Judgement & { readonly readings: readonly Reading[] };

/**
 * Diagnoses a cluster. It is healthy only if every member responded, and every voter completed a linearizable read.
 * `members` is the size of the cluster, for readings without a member list. `nowMs` is the wall clock.
 */
export function examine(readings: readonly Reading[], members: number, nowMs: number): Examination {
  const cluster = clusterOf(readings, members, nowMs);
  const { findings, doubts } = withRecentLogs(cluster, applyRules(cluster));
  const judgement = judge(
    findings.map((finding) => addressFinding(cluster, finding)),
    [...accessDoubts(cluster), ...readDoubts(cluster), ...coverageDoubts(cluster), ...doubts],
  );
  return { ...judgement, collect: addressAdvice(cluster, judgement.collect), readings };
}

/** The caller's credentials or TLS flags keep it from examining members. */
function accessDoubts(cluster: Cluster): readonly Doubt[] {
  const denied = cluster.responding.filter(({ accessError }) => accessError !== undefined);
  const login: Doubt = {
    reason: `${subjectOf(denied, "requires", "require")} valid credentials`,
    evidence: denied.map((member) => responseEvidence([member, "read", member.accessError ?? ""])),
    collect: ["run the doctor again with --user and a user that has the root role"],
    isAlwaysShown: true,
  };
  const handshakes = cluster.members.flatMap((member): readonly Doubt[] => {
    const advice = handshakeAdvice(member, cluster);
    if (advice === null) return [];
    return [
      {
        reason: `the TLS handshake fails: ${advice.title}`,
        evidence: [responseEvidence([member, "TLS handshake", member.error])],
        collect: ["check --cacert, --cert, --key and the scheme of the endpoints", ...advice.remedy],
      },
    ];
  });
  const closing = cluster.members.filter((member) => hangsUp(cluster, member));
  const closed: Doubt = {
    reason: `${subjectOf(closing, "accepts connections and closes", "accept connections and close")} them without a response`,
    evidence: closing.map((member) => responseEvidence([member, "status", member.error])),
    collect: [
      "if the members use TLS: run the doctor again with https:// endpoints, --cacert, --cert and --key",
      "if a proxy or a container's port mapping listens there: check that the member behind it is running",
    ],
    isAlwaysShown: true,
  };
  return [...(denied.length > 0 ? [login] : []), ...handshakes, ...(closing.length > 0 ? [closed] : [])];
}

/** Members that respond and cannot read. etcd's learners reject linearizable reads by design. */
function readDoubts({ responding }: Cluster): readonly Doubt[] {
  const failed = responding.filter(
    ({ status, readMs, isLearner, accessError }) =>
      accessError === undefined &&
      (status === null || (readMs === null && !(isLearner && status.leader !== ""))),
  );
  if (failed.length === 0) return [];
  return [
    {
      reason: `${subjectOf(failed, "responds", "respond")}, but the status or a linearizable read failed`,
      evidence: failed.map((member) => responseEvidence([member, "read", member.readError || "no status"])),
      collect: [readLogsStep(failed)],
    },
  ];
}

/** Members that did not respond themselves. */
function coverageDoubts(cluster: Cluster): readonly Doubt[] {
  const { members, responding, size } = cluster;
  const others = members.filter(({ state }) => state === "unexamined" || state === "silent");
  if (others.length === 0 && responding.length >= Math.max(1, size)) return [];
  if (others.length === 0 && members.length > responding.length) return [];
  if (others.length > 0 && others.every(({ isStarted }) => !isStarted))
    return [
      {
        reason: `${subjectOf(others, "has", "have")} not started yet`,
        evidence: [],
        collect: ["run the doctor again when every member has started"],
      },
    ];
  const isConnected = others.length > 0 && others.every((member) => connectedTo(cluster, member).length > 0);
  const subject = others.length > 0 ? subjectOf(others, "was", "were") : "some members were";
  const known = isConnected ? `, though connected to ${namesOf(responding)}` : "";
  return [
    {
      reason: `${subject} not examined${known}`,
      evidence: [],
      collect: [
        examineStep(cluster, others, "quorate doctor --cluster   # or name every member with --endpoints"),
      ],
    },
  ];
}
