/**
 * Rules about slow disks, slow processes and unstable leadership. Counters and histograms cover a process's whole uptime.
 */

import { formatDurationMs } from "../finding.ts";
import { profilingSetting, stepDown } from "../problems/remedies.ts";
import { endpointsFlag } from "./addressed-advice.ts";
import { type Cluster, type Draft, type Member, namesOf, readLogsStep } from "./cluster.ts";
import { quantileMsOf, sampleOf, sumOf } from "./metrics.ts";
import { thresholds } from "./thresholds.ts";
import { hasFullVolume } from "./volumes.ts";

/** The histogram of WAL fsyncs. */
export const syncMetric = "etcd_disk_wal_fsync_duration_seconds";

/** A young process gets the allowance of a full hour. */
function hoursOf({ uptimeMs }: Member): number {
  return Math.max(1, (uptimeMs ?? 0) / 3_600_000);
}

/** Disks that are stalled now, or slow at the p99. */
export function slowDisks({ product, responding }: Cluster): readonly Draft[] {
  const histograms = [
    [syncMetric, thresholds.syncMs],
    // Quorate commits its database in the background, where no write waits for it.
    ...(product === "etcd"
      ? [["etcd_disk_backend_commit_duration_seconds", thresholds.commitMs] as const]
      : []),
  ] as const;
  const signs = responding.flatMap((member) => {
    if (sumOf(member.metrics, "quorate_disk_stalled") === 1)
      return [{ member, name: "quorate_disk_stalled", text: "a write does not return", isSure: true }];
    return histograms.flatMap(([name, limitMs]) => {
      const ms = quantileMsOf(member.metrics, name, 0.99) ?? 0;
      const count = sumOf(member.metrics, `${name}_count`) ?? 0;
      const text = `p99 ${formatDurationMs(ms)} of ${count} since it started`;
      return ms > limitMs ? [{ member, name, text, isSure: count >= thresholds.samplesMin }] : [];
    });
  });
  const sure = signs.filter(({ isSure }) => isSure);
  const shown = sure.length > 0 ? sure : signs;
  const members = [...new Set(shown.map(({ member }) => member))];
  return [
    {
      rule: "slow-disk",
      severity: sure.length > 0 ? "warning" : "info",
      confidence: sure.length > 0 ? "high" : "low",
      title:
        sure.length === 0
          ? `the few disk writes of ${namesOf(members)} so far include slow ones`
          : members.length === 1
            ? `the disk of ${namesOf(members)} is slow`
            : `the disks of ${namesOf(members)} are slow: they may share one`,
      members,
      cause: "the disk is too slow, failing, or busy with other work",
      remedy: [
        "iostat -x 1   # on its machine",
        `${stepDown(product)}   # if it is the leader: to a faster member`,
      ],
      evidence: shown.map(({ member, name, text }) => [member, name, text]),
    },
  ];
}

/** Members that sent heartbeats late. It matters only while they are the leader. */
export function slowLeaders({ product, responding, size }: Cluster): readonly Draft[] {
  const name = "etcd_server_heartbeat_send_failures_total";
  return responding.flatMap((member): readonly Draft[] => {
    const late = sumOf(member.metrics, name) ?? 0;
    if (late <= thresholds.lateHeartbeatsPerHour * Math.max(1, size - 1) * hoursOf(member)) return [];
    const isLeader = member.status?.leader === member.id;
    return [
      {
        rule: "slow-leader",
        severity: isLeader ? "warning" : "info",
        confidence: "medium",
        title: `${member.name} ${isLeader ? "sends heartbeats late" : "sent heartbeats late when it was the leader"}`,
        members: [member],
        cause: "its disk or CPU is too busy for a leader",
        remedy: [
          "top   # on its machine",
          ...(isLeader ? [`${stepDown(product, endpointsFlag(member))}   # to another member`] : []),
        ],
        evidence: [[member, name, `${late} since it started`]],
      },
    ];
  });
}

/** More leader changes than the first election, restarts of other members and requested transfers explain. */
export function leaderFlips({ responding, size }: Cluster): readonly Draft[] {
  const name = "etcd_server_leader_changes_seen_total";
  const members = responding.filter((member) => {
    const older = responding.filter(
      ({ uptimeMs }) => (uptimeMs ?? 0) >= (member.uptimeMs ?? 0) - thresholds.settleMs,
    );
    const transfers = sampleOf(member.metrics, "quorate_leader_lost_total", { reason: "transfer" }) ?? 0;
    const expected = 1 + Math.max(size - older.length, transfers);
    return (sumOf(member.metrics, name) ?? 0) - expected > thresholds.leaderChangesPerHour * hoursOf(member);
  });
  if (members.length < responding.length / 2) return [];
  return [
    {
      rule: "leader-flips",
      severity: "warning",
      confidence: "medium",
      title: "the leader changes too often",
      members,
      cause: "an overloaded leader, a slow disk, a flapping link or a member that keeps restarting",
      remedy: [readLogsStep(responding)],
      evidence: members.map((member) => [member, name, `${sumOf(member.metrics, name)} since it started`]),
    },
  ];
}

/** Elections that needed many campaigns. */
export function splitVotes({ responding }: Cluster): readonly Draft[] {
  const name = "raft_election_attempts_total";
  const campaignsOf = ({ metrics }: Member): number => sumOf(metrics, name) ?? 0;
  const members = responding.filter((member) => campaignsOf(member) > 0);
  const campaigns = members.reduce((sum, member) => sum + campaignsOf(member), 0);
  const leaders = Math.max(
    0,
    ...responding.map(({ metrics }) => sumOf(metrics, "raft_election_duration_seconds_count") ?? 0),
  );
  // The first election alone may take several rounds, while members start.
  if (leaders === 0 || campaigns <= thresholds.campaignsPerElection * (leaders + 1)) return [];
  return [
    {
      rule: "split-votes",
      severity: "info",
      confidence: "low",
      title: `there were ${campaigns} campaigns for ${leaders} ${leaders === 1 ? "leader" : "leaders"}`,
      members,
      cause: "votes were split, or a member campaigned while its peers were down or unreachable",
      remedy: [],
      evidence: members.map((member) => [member, name, `${campaignsOf(member)} since it started`]),
    },
  ];
}

/** Whether a follower that lacks this many entries is too far behind. */
export function isLagging(entries: number): boolean {
  return entries > thresholds.lagEntries;
}

/** Followers that are far behind the leader. */
export function laggingMembers({ client, responding }: Cluster): readonly Draft[] {
  const name = "quorate_peer_replication_lag_entries";
  return responding.flatMap((leader) =>
    responding.flatMap((member): readonly Draft[] => {
      // Indexes are not read at the same moment, so they count only against a member whose read failed too.
      const isBehind =
        leader.status?.leader === leader.id && member.status !== null && member.readMs === null;
      const difference = isBehind ? leader.status.index - member.status.index : 0;
      const entries = sampleOf(leader.metrics, name, { To: member.id }) ?? difference;
      if (!isLagging(entries) || hasFullVolume(member)) return [];
      return [
        {
          rule: "lagging",
          severity: "warning",
          confidence: "high",
          title: `${member.name} is ${entries} entries behind the leader`,
          members: [member],
          cause: "its disk or link cannot keep up with the writes, or it is catching up after a long absence",
          remedy: [
            `${client} endpoint status --cluster   # again in a moment: the gap must shrink`,
            "iostat -x 1   # on its machine",
          ],
          evidence: [leader, member].map((one) => [one, "status", `index ${one.status?.index}`]),
        },
      ];
    }),
  );
}

/** Processes that stalled in the last minute, or whose event loop is often late. */
export function stalledProcesses({ responding }: Cluster): readonly Draft[] {
  const [stall, delay] = ["quorate_event_loop_stall_seconds", "event_loop_delay_seconds"];
  return responding.flatMap((member): readonly Draft[] => {
    const fields = {
      cause: "the process was paused, swapped out, short of CPU, or busy with one long task",
      remedy: [
        "vmstat 1   # on its machine: swapping (si, so) and stolen time (st)",
        `if the stalls continue, restart it with ${profilingSetting}, and record a profile:`,
        `quorate profile cpu ${endpointsFlag(member)}`,
      ],
    };
    const stallMs = 1000 * (sumOf(member.metrics, stall) ?? 0);
    const delayMs = 1000 * (sampleOf(member.metrics, delay, { quantile: "0.99" }) ?? 0);
    const members = [member];
    if (stallMs > thresholds.stallMs) {
      const title = `the process of ${member.name} stalled for ${formatDurationMs(stallMs)}`;
      const evidence = [[member, stall, formatDurationMs(stallMs)] as const];
      return [
        { ...fields, rule: "held-up", severity: "warning", confidence: "high", title, members, evidence },
      ];
    }
    if (delayMs <= thresholds.loopDelayMs) return [];
    const title = `the event loop of ${member.name} is late by ${formatDurationMs(delayMs)} at the p99`;
    const evidence = [[member, delay, formatDurationMs(delayMs)] as const];
    return [
      { ...fields, rule: "slow-event-loop", severity: "info", confidence: "high", title, members, evidence },
    ];
  });
}
