/**
 * Rules about members' wall clocks.
 */

import { formatDurationMs } from "../finding.ts";
import { type Cluster, type Draft, type Member, namesOf } from "./cluster.ts";
import { sampleOf } from "./metrics.ts";
import { thresholds } from "./thresholds.ts";

const offsetMetric = "quorate_peer_clock_offset_seconds";

/** Two members whose clocks differ by `ms`. */
type Disagreement = {
  readonly member: Member;
  readonly peer: Member;
  readonly ms: number;
  readonly request: string;
};

/** Quorate's members measure each other's clocks. */
function measured({ members, responding }: Cluster): readonly Disagreement[] {
  return responding.flatMap((member) =>
    members.flatMap((peer) => {
      const ms = 1000 * Math.abs(sampleOf(member.metrics, offsetMetric, { To: peer.id }) ?? 0);
      const errorMs =
        500 * (sampleOf(member.metrics, "quorate_peer_round_trip_seconds", { To: peer.id }) ?? 0);
      return ms - errorMs > thresholds.clockMs ? [{ member, peer, ms, request: offsetMetric }] : [];
    }),
  );
}

/** etcd's clocks are compared by the Date headers of their responses. */
function observed({ responding }: Cluster): readonly Disagreement[] {
  return responding.flatMap((member) =>
    responding.flatMap((peer) => {
      if (member.clock === undefined || peer.clock === undefined) return [];
      const ms = Math.abs(member.clock.offsetMs - peer.clock.offsetMs);
      const limitMs = Math.max(thresholds.coarseClockMs, member.clock.errorMs + peer.clock.errorMs);
      return ms > limitMs ? [{ member, peer, ms, request: "Date header" }] : [];
    }),
  );
}

/** The clock that disagrees with the most others is the wrong one. */
export function wrongClocks(cluster: Cluster): readonly Draft[] {
  const all = cluster.product === "etcd" ? observed(cluster) : measured(cluster);
  const opponentsOf = (one: Member): number =>
    new Set(all.flatMap(({ member, peer }) => (member === one ? [peer] : peer === one ? [member] : []))).size;
  const most = Math.max(1, ...cluster.members.map(opponentsOf));
  const members = cluster.members.filter((member) => opponentsOf(member) === most);
  const signs = all.filter(({ member, peer }) => members.includes(member) || members.includes(peer));
  const span = formatDurationMs(Math.max(0, ...signs.map(({ ms }) => ms)));
  return [
    {
      rule: "clock",
      severity: "warning",
      confidence: members.length === 1 ? "high" : "medium",
      title:
        members.length === 1
          ? `the clock of ${namesOf(members)} is off by ${span}`
          : `the clocks of ${namesOf(members)} differ by ${span}`,
      members,
      cause: "time synchronization is not running, or cannot reach its servers (UDP port 123)",
      remedy: ["chronyc tracking   # on its machine, or: timedatectl timesync-status"],
      evidence: signs.map(({ member, peer, ms, request }) => [
        member,
        request,
        `${formatDurationMs(ms)} from the clock of ${peer.name}`,
      ]),
    },
  ];
}
