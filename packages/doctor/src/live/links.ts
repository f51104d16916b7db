/**
 * Rules about the links between members that are running.
 */

import { formatDurationMs } from "../finding.ts";
import { hasExpiredCertificate } from "./certificates.ts";
import {
  type Cluster,
  type Draft,
  isSettled,
  type Member,
  namesOf,
  readLogsStep,
  subjectOf,
} from "./cluster.ts";
import type { Link } from "./reading.ts";
import { thresholds } from "./thresholds.ts";

/** Whether messages arrive in one direction of a link. */
export type Direction = {
  readonly state: "works" | "silent" | "unknown";
  /** For how long nothing has arrived; null if that is not known, or nothing ever did. */
  readonly silentMs: number | null;
};

/** Judges the direction from a sender to a receiver. Each argument is that end's current view of the link, if it has one. */
export function directionOf(atSender: Link | undefined, atReceiver: Link | undefined): Direction {
  if (atReceiver !== undefined) {
    if (isWithin(atReceiver.heardAgoMs, thresholds.silentMs)) return { state: "works", silentMs: null };
    // Nothing arrives from a member that is down, which is not the link's fault.
    return { state: atSender === undefined ? "unknown" : "silent", silentMs: atReceiver.heardAgoMs };
  }
  if (atSender === undefined) return { state: "unknown", silentMs: null };
  if (isWithin(atSender.answeredAgoMs, thresholds.silentMs)) return { state: "works", silentMs: null };
  // A peer that sends but never responds does not receive. One that just died stopped both at once.
  const isSending = isWithin(atSender.heardAgoMs, thresholds.silentMs / 2);
  return { state: isSending ? "silent" : "unknown", silentMs: atSender.answeredAgoMs };
}

function isWithin(agoMs: number | null, limitMs: number): boolean {
  return agoMs !== null && agoMs < limitMs;
}

function linkOf({ links }: Member, peer: Member): Link | undefined {
  return links.find(({ to }) => to === peer.id);
}

/** Whether a member keeps receiving from a peer that does not respond to it. */
export function isHeardBy(member: Member, peer: Member): boolean {
  return directionOf(linkOf(member, peer), undefined).state === "silent";
}

type BrokenLink = Direction & {
  readonly sender: Member;
  readonly receiver: Member;
  readonly isOneWay: boolean;
};

function brokenLinks(cluster: Cluster): readonly BrokenLink[] {
  // Peers reject a member whose certificate has expired, and that has its own finding.
  const members = cluster.members.filter(
    (member) => !member.isIsolated && isSettled(member) && !hasExpiredCertificate(member, cluster.nowMs),
  );
  return members.flatMap((receiver) =>
    members.flatMap((sender) => {
      const there = directionOf(linkOf(sender, receiver), linkOf(receiver, sender));
      if (there.state !== "silent") return [];
      const back = directionOf(linkOf(receiver, sender), linkOf(sender, receiver));
      // etcd reports only whether a peer is connected, not in which direction.
      return [{ ...there, sender, receiver, isOneWay: cluster.product !== "etcd" && back.state === "works" }];
    }),
  );
}

function linkEvidence({ sender, receiver, silentMs }: BrokenLink): Draft["evidence"][number] {
  const since = silentMs === null ? "" : ` for ${formatDurationMs(silentMs)}`;
  return receiver.state === "responds"
    ? [receiver, "metrics", `nothing received from ${sender.name}${since}`]
    : [sender, "metrics", `no response from ${receiver.name}${since}`];
}

/** Members that run and cannot reach each other. */
export function partitions(cluster: Cluster): readonly Draft[] {
  const links = brokenLinks(cluster).filter(({ isOneWay }) => !isOneWay);
  const ends = [...new Set(links.flatMap(({ sender, receiver }) => [receiver, sender]))];
  // The member that is on every broken link is at fault; both ends are if there is one link.
  const common = ends.filter((end) =>
    links.every(({ sender, receiver }) => sender === end || receiver === end),
  );
  const members = common.length > 0 ? common : ends;
  const others = ends.filter((end) => !members.includes(end));
  return [
    {
      rule: "cut-off",
      severity: "warning",
      confidence: "medium",
      title:
        others.length === 0
          ? `${namesOf(members)} cannot ${members.length > 2 ? "all " : ""}reach each other`
          : `${subjectOf(members, "is", "are")} partitioned from ${namesOf(others)}`,
      members,
      cause:
        "the processes run, but no peer connection works: a network partition, a firewall, DNS, a wrong peer URL or a rejected certificate",
      remedy: [
        `nc -vz HOST PORT   # from ${members[0]?.name} to the peer URL of ${(others[0] ?? members[1])?.name}, and back`,
        readLogsStep(ends),
      ],
      evidence: links.map(linkEvidence),
    },
  ];
}

/** Links that carry messages in one direction only. */
export function oneWayLinks(cluster: Cluster): readonly Draft[] {
  return brokenLinks(cluster)
    .filter(({ isOneWay }) => isOneWay)
    .map((link) => {
      const [sender, receiver] = [link.sender.name, link.receiver.name];
      return {
        rule: "one-way-link",
        severity: "warning",
        confidence: "high",
        title: `${receiver} receives nothing from ${sender}, but ${sender} receives from ${receiver}: the link works in one direction`,
        members: [link.receiver, link.sender],
        cause: "a firewall rule, a wrong route or a wrong peer URL blocks one direction",
        remedy: [`nc -vz HOST PORT   # from ${sender} to the peer URL of ${receiver}`],
        evidence: [linkEvidence(link), [link.sender, "metrics", `messages from ${receiver} arrive`]],
      };
    });
}

/** Members that do not follow the leader which serves the others, where no broken link explains that. */
export function leaderlessMembers(cluster: Cluster): readonly Draft[] {
  const serving = cluster.responding.find(({ readMs, status }) => readMs !== null && status !== null);
  if (serving === undefined) return [];
  const explained = new Set(brokenLinks(cluster).map(({ receiver }) => receiver));
  const members = cluster.responding.filter((member) => {
    const { status, readMs, isIsolated } = member;
    if (status === null || readMs !== null || isIsolated || explained.has(member)) return false;
    const leaders = [status.leader, serving.status?.leader];
    return status.leader === "" || (leaders[0] !== leaders[1] && !leaders.includes("unknown"));
  });
  return [
    {
      rule: "restless-member",
      severity: "warning",
      confidence: "medium",
      title: `${subjectOf(members, "does", "do")} not follow the current leader`,
      members,
      cause: "the leader's messages do not arrive: the link is broken, perhaps in one direction only",
      remedy: [
        `nc -vz HOST PORT   # from the leader to the peer URL of ${members[0]?.name}`,
        readLogsStep(members),
      ],
      evidence: [...members, serving].map((member) => [
        member,
        "status",
        `term ${member.status?.term}, leader ${member.status?.leader || "none"}`,
      ]),
    },
  ];
}
