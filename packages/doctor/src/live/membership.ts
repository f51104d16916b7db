/**
 * Rules about the cluster's membership and its leader.
 */

import { shellWord } from "@quorate/foundation";
import { isSameAddress } from "./availability.ts";
import { type Cluster, type Draft, type Member, namesOf, readLogsStep, subjectOf } from "./cluster.ts";

/** Several members report that they are the leader. */
export function twoLeaders({ client, responding }: Cluster): readonly Draft[] {
  const leaders = responding.filter(({ status, id }) => status?.leader === id && status.term > 0);
  if (leaders.length < 2) return [];
  const isSameTerm = new Set(leaders.map(({ status }) => status?.term)).size < leaders.length;
  const peersOf = ({ metrics }: Member): number =>
    metrics?.get("etcd_network_known_peers")?.filter(({ labels }) => labels["Local"] !== labels["Remote"])
      .length ?? 0;
  const peersMax = Math.max(...leaders.map(peersOf));
  const apart = leaders.filter((leader) => leader.metrics !== null && peersOf(leader) < peersMax);
  // A deposed leader cannot complete a read.
  const isSplit = isSameTerm || leaders.every(({ readMs }) => readMs !== null);
  if (apart.length > 0 && isSplit)
    return [
      {
        rule: "two-leaders",
        severity: "critical",
        confidence: "high",
        title: subjectOf(
          apart,
          "is the leader of a separate cluster",
          "are the leaders of separate clusters",
        ),
        members: apart,
        cause: "it was bootstrapped with a different --initial-cluster, or with --force-new-cluster",
        remedy: [
          `${client} member list --endpoints ADDRESS   # at each leader: decide which cluster to keep`,
          `${client} snapshot save FILE --endpoints ${shellWord(apart[0]?.endpoint ?? "")}   # keeps what was written only there`,
          `then move the data directory of ${namesOf(apart)} aside, and let it join that cluster`,
        ],
        evidence: leaders.map((leader) => [
          leader,
          "metrics",
          `is the leader, and knows ${peersOf(leader)} other members`,
        ]),
      },
    ];
  return [
    {
      rule: "two-leaders",
      severity: isSameTerm ? "critical" : "info",
      confidence: isSameTerm ? "medium" : "high",
      title: `${namesOf(leaders)} each report being the leader${isSameTerm ? " in the same term" : ""}`,
      members: leaders,
      cause: isSameTerm
        ? "they are separate clusters with the same token, or a member voted twice"
        : "one of them was partitioned and has not noticed yet, which is normal for one election timeout",
      remedy: isSameTerm
        ? [
            `${client} member list --endpoints ADDRESS   # at each leader: compare the lists`,
            readLogsStep(responding),
          ]
        : [`${client} endpoint status --cluster   # again in a moment`],
      evidence: leaders.map((leader) => [leader, "status", `is the leader in term ${leader.status?.term}`]),
    },
  ];
}

/** Endpoints that report another cluster ID than the rest. */
export function foreignMembers({ client, foreign, listed, responding }: Cluster): readonly Draft[] {
  return foreign.map((member) => {
    const isExpected = listed.some(
      ({ name, clientUrls }) =>
        name === member.name || clientUrls.some((url) => isSameAddress(url, member.endpoint)),
    );
    return {
      rule: "wrong-cluster",
      severity: isExpected && member.readMs !== null ? "critical" : "warning",
      confidence: isExpected ? "high" : "medium",
      title: `${member.name} belongs to another cluster than ${namesOf(responding)}`,
      members: [member],
      cause: isExpected
        ? "it was bootstrapped again instead of joining, or it has the data directory of another cluster"
        : "the endpoints are not all of one cluster, or this member was bootstrapped with other settings",
      remedy: [
        `${client} member list --endpoints ADDRESS   # at each endpoint: compare the lists`,
        `check --initial-cluster, --initial-cluster-token and the data directory of ${member.name}`,
      ],
      evidence: [member, ...responding.slice(0, 1)].map((one) => [
        one,
        "status",
        `cluster ID ${one.status?.clusterId}`,
      ]),
    };
  });
}

/** Processes that still run although the member list no longer has them. */
export function removedMembers({ client, removed }: Cluster): readonly Draft[] {
  return removed.map((member) => ({
    rule: "removed-member",
    severity: "warning",
    confidence: "high",
    title: `${member.name} is no longer a member of the cluster, and still runs`,
    members: [member],
    cause: "it was removed while it was down or partitioned, and has not learned of that",
    remedy: [
      `${client} member list`,
      `stop ${member.name}, and take its address out of the clients' endpoints`,
    ],
    evidence: [[member, "status", `its ID ${member.id} is not in the current member list`]],
  }));
}

/** Members that were added and have never started. */
export function unstartedMembers({ client, members, responding: [source] }: Cluster): readonly Draft[] {
  if (source === undefined) return [];
  return members
    .filter(({ isStarted, state }) => !isStarted && state !== "responds")
    .map((member) => ({
      rule: "unstarted",
      severity: member.isLearner ? "info" : "warning",
      confidence: "high",
      title: `member ${member.id} was added and has not started`,
      members: [member],
      cause: "its process has not been started yet, or it cannot join: its log gives the reason",
      remedy: [
        `${client} member list   # shows the peer URL that it must use`,
        "start it with that URL and --initial-cluster-state existing",
      ],
      evidence: [[source, "member list", `${member.id} is unstarted`]],
    }));
}
