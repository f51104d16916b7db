/**
 * Rules about whether members run, and whether enough of them do.
 */

import { type ConnectionError, connectionErrorOf, shellWord } from "@quorate/foundation";
import { formatDurationMs } from "../finding.ts";
import { lacksLease } from "./archive.ts";
import {
  type Cluster,
  connectedTo,
  countMajority,
  type Draft,
  examineStep,
  isSettled,
  isUp,
  type Member,
  namesOf,
  readLogsStep,
  subjectOf,
} from "./cluster.ts";
import { isHeardBy } from "./links.ts";
import { thresholds } from "./thresholds.ts";

/** Whether a member runs and rejects requests because it has not finished starting. */
export function isStarting({ state, readMs, readError }: Member): boolean {
  return state === "responds" && readMs === null && /server is starting/.test(readError);
}

/** No member that responds has a leader that can serve it. */
export function noQuorum(cluster: Cluster): readonly Draft[] {
  const { client, members, responding } = cluster;
  const voters = responding.filter(
    (member) => member.status !== null && !member.isIsolated && !isStarting(member),
  );
  if (voters.length === 0 || !voters.every(isStalled)) return [];
  const upIds = new Set(members.filter((member) => isUp(cluster, member)).map(({ id }) => id));
  const { voters: count, up, needed, spare } = countMajority(cluster.voters, upIds);
  const missing = members.filter(({ id, isLearner }) => !upIds.has(id) && !isLearner);
  const critical = {
    rule: "no-quorum",
    severity: "critical",
    evidence: [
      ...voters.map((member) => [member, "read", member.readError || "it has no leader"] as const),
      ...missing
        .filter(({ error }) => error !== "")
        .map((member) => [member, "status", member.error] as const),
    ],
  } as const;
  const health = `${client} endpoint health --cluster`;
  const unexamined = missing.filter(({ state }) => state === "unexamined");
  if (spare < 0 && unexamined.length >= needed)
    return [
      {
        ...critical,
        confidence: "medium",
        title: `${subjectOf(voters, "has", "have")} no quorum and cannot reach ${namesOf(missing)}`,
        members: missing,
        cause: `either ${subjectOf(missing, "is", "are")} down, or ${subjectOf(voters, "is", "are")} partitioned from a working majority`,
        remedy: [`examine ${namesOf(unexamined)} too, and start any member that is not running`, health],
      },
    ];
  if (spare < 0)
    return [
      {
        ...critical,
        confidence: missing.length > 0 && unexamined.length === 0 ? "high" : "medium",
        title: `writes have stopped: ${up} of ${count} voters ${up === 1 ? "is" : "are"} available, and ${needed} are needed`,
        members: missing.length > 0 ? missing : voters,
        cause: "too many voters are down, isolated or unreachable to form a majority",
        remedy: [
          ...(missing.length > 0 ? [`bring back ${namesOf(missing)}`, readLogsStep(missing)] : []),
          health,
        ],
      },
    ];
  const waiting = responding.filter(
    (member) =>
      !member.isLearner &&
      (isStarting(member) || (member.status === null && member.accessError === undefined)),
  );
  if (waiting.length > spare)
    return [
      {
        ...critical,
        confidence: "medium",
        title: `writes have stopped: ${subjectOf(waiting, "is", "are")} running, but not taking part`,
        members: waiting,
        cause:
          "a member that is still starting, is repairing its data, or has lost its data and waits to join, stores no writes",
        remedy: [
          readLogsStep(waiting),
          "if most voters have lost their data, follow the runbook for a lost majority (quorate rescue)",
          health,
        ],
      },
    ];
  if (voters.every(lacksLease)) return [];
  const forMs = Math.min(...voters.map(({ leaderlessMs }) => leaderlessMs ?? Number.POSITIVE_INFINITY));
  if (forMs < thresholds.electionMs)
    return [
      {
        ...critical,
        rule: "election",
        severity: "warning",
        confidence: "high",
        title: "an election is in progress",
        members: voters,
        cause: "the leader stopped, stepped down or became unreachable a moment ago",
        remedy: [health],
      },
    ];
  const hasLeader = voters.some(({ status }) => status?.leader !== "");
  const since = Number.isFinite(forMs) ? ` for ${formatDurationMs(forMs)}` : "";
  return [
    {
      ...critical,
      confidence: "medium",
      title: hasLeader
        ? `${namesOf(voters)} cannot complete a linearizable read, although there is a leader`
        : `writes have stopped: no leader${since}, although enough voters are running`,
      members: voters,
      cause:
        "the members cannot reach each other at their peer URLs, or their disks or processes are stalled",
      remedy: [readLogsStep(voters), health],
    },
  ];
}

/** With a leader, a read also fails for reasons that have nothing to do with the quorum. */
function isStalled({ status, readMs, accessError, isLearner }: Member): boolean {
  if (readMs !== null) return false;
  const isCorrupt = status?.errors.some((error) => error.includes("alarm:CORRUPT")) === true;
  return status?.leader === "" || (accessError === undefined && !isLearner && !isCorrupt);
}

const unknownCause = "the process is not running, or cannot be reached from here";

const connectionCauses: Partial<Readonly<Record<ConnectionError, readonly [cause: string, step: string]>>> = {
  refused: [
    "nothing listens at the address: the process is not running, or it listens at another one",
    "start the process, or correct the address",
  ],
  dns: [
    "the host name does not resolve from here",
    "getent hosts HOST   # then correct the name or its DNS record",
  ],
  "no-route": ["there is no route to the host: it is off, or the network is broken", "ping HOST"],
  timeout: [
    "the host is down, a firewall drops the packets, the process is paused, or it has just started and waits for a quorum",
    "ping HOST   # then check the process on that machine",
  ],
  closed: [
    "the connection was closed without a response: the listener may require TLS, or a proxy has no backend",
    "check the scheme of the endpoint (http or https), and the process behind it",
  ],
};

/** Members that respond neither to the caller nor to their peers. */
export function downMembers(cluster: Cluster): readonly Draft[] {
  const { client, members, responding, foreign } = cluster;
  if (noQuorum(cluster).some(({ rule }) => rule === "no-quorum")) return [];
  const gone = members.filter(
    (member) =>
      member.isStarted &&
      !member.isIsolated &&
      !isUp(cluster, member) &&
      !responding.some((peer) => isHeardBy(peer, member)) &&
      !foreign.some(({ endpoint }) => isSameAddress(endpoint, member.endpoint)),
  );
  const silent = gone.filter((member) => member.state === "silent" && !hangsUp(cluster, member));
  const isAll = responding.length === 0;
  const direct = Array.from(
    Map.groupBy(silent, ({ error, endpoint }) => {
      // The replica that relays the request reports a timeout, whatever the cause.
      if (endpoint.startsWith("replica://")) return "other";
      return error.includes("socket hang up") ? "closed" : connectionErrorOf(error);
    }),
    ([kind, group]): Draft => {
      const [cause, step] = connectionCauses[kind] ?? [
        unknownCause,
        `check that ${namesOf(group)} is running`,
      ];
      return {
        rule: "down",
        severity: isAll ? "critical" : "warning",
        confidence:
          kind === "refused" || group.every((one) => witnesses(cluster, one).length > 0) ? "high" : "medium",
        title: `${subjectOf(group, "does", "do")} not respond`,
        members: group,
        cause,
        remedy: [step, readLogsStep(group), `${client} endpoint status --cluster`],
        evidence: group.map((member) => [member, "status", member.error]),
      };
    },
  );
  const reported = gone
    .filter((member) => member.state === "unexamined" && witnesses(cluster, member).length > 0)
    .map(
      (member): Draft => ({
        rule: "down",
        severity: "warning",
        confidence: "medium",
        title: `${member.name} does not respond to ${namesOf(witnesses(cluster, member))}`,
        members: [member],
        cause: "it is not running, or the network between them is broken",
        remedy: [
          examineStep(cluster, [member], "quorate doctor --cluster   # examines it directly"),
          readLogsStep([member]),
        ],
        evidence: witnesses(cluster, member).map((peer) => [
          peer,
          "metrics",
          `no connection to ${member.name}`,
        ]),
      }),
    );
  return [...direct, ...reported];
}

/** Whether an endpoint accepts connections and closes them, while no other shows that the caller's TLS flags are right. */
export function hangsUp({ responding }: Cluster, { error }: Member): boolean {
  return responding.length === 0 && error.includes("socket hang up");
}

/** The members that report on their link to a member. */
function witnesses({ responding }: Cluster, { id }: Member): readonly Member[] {
  return responding.filter(
    (peer) => isSettled(peer) && !peer.isIsolated && peer.links.some(({ to }) => to === id),
  );
}

/** Whether two endpoints are equal, apart from their schemes. */
export function isSameAddress(one: string, other: string): boolean {
  const addressOf = (url: string): string => url.replace(/^https?:\/\/|\/$/g, "");
  return addressOf(one) === addressOf(other);
}

/** Members that respond to their peers and not to the caller. */
export function unresponsiveMembers(cluster: Cluster): readonly Draft[] {
  return cluster.members
    .filter((member) => member.state === "silent" && isUp(cluster, member))
    .map((member) => ({
      rule: "unresponsive",
      severity: "warning",
      confidence: "medium",
      title: `${member.name} is connected to its peers, but could not be examined`,
      members: [member],
      cause: "its client URL is wrong or unreachable from here, it is overloaded, or its version is too old",
      remedy: [
        `${cluster.client} member list   # compare its client URL with the address that it listens at`,
      ],
      evidence: [
        [member, "status", member.error],
        ...connectedTo(cluster, member).map(
          (peer) => [peer, "metrics", `connected to ${member.name}`] as const,
        ),
      ],
    }));
}

/** Members that wait for their peers before they serve. */
export function startingMembers({ responding }: Cluster): readonly Draft[] {
  const members = responding.filter(isStarting);
  return [
    {
      rule: "starting",
      severity: "warning",
      confidence: "high",
      title: `${subjectOf(members, "is", "are")} still starting`,
      members,
      cause:
        "a member does not serve clients until it has loaded or repaired its data and, if it is new, reached its peers",
      remedy: [readLogsStep(members)],
      evidence: members.map((member) => [member, "read", member.readError]),
    },
  ];
}

/** Members that an operator isolated. */
export function isolatedMembers({ members, responding }: Cluster): readonly Draft[] {
  return members
    .filter(({ isIsolated }) => isIsolated)
    .map((member) => ({
      rule: "isolated",
      severity: "warning",
      confidence: "high",
      title: `${member.name} is isolated by an operator`,
      members: [member],
      cause: "an isolated member serves no requests, and its vote does not count",
      remedy: [`quorate member reinstate ${shellWord(member.name)}   # when it should take part again`],
      evidence: [
        [
          member.state === "responds" ? member : (responding[0] ?? member),
          "status",
          `${member.name} is isolated`,
        ],
      ],
    }));
}
