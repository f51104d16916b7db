/**
 * The rules for a running cluster. The doctor, the dashboard and `why-slow` all get their findings here.
 */

import type { Evidence, Finding } from "../finding.ts";
import { addressFinding } from "./addressed-advice.ts";
import { expiredLeases, lateArchive } from "./archive.ts";
import {
  downMembers,
  isolatedMembers,
  noQuorum,
  startingMembers,
  unresponsiveMembers,
} from "./availability.ts";
import { expiringCertificates, rejectedCertificates } from "./certificates.ts";
import { heavyClients } from "./clients.ts";
import { wrongClocks } from "./clocks.ts";
import { type Cluster, clusterOf, type Draft, type Rule } from "./cluster.ts";
import { differentData, failedBackups, incomparableHashes, lowResources, noSpace } from "./data.ts";
import { leaderlessMembers, oneWayLinks, partitions } from "./links.ts";
import { machineProblems } from "./machines.ts";
import { foreignMembers, removedMembers, twoLeaders, unstartedMembers } from "./membership.ts";
import {
  laggingMembers,
  leaderFlips,
  slowDisks,
  slowLeaders,
  splitVotes,
  stalledProcesses,
} from "./performance.ts";
import type { Reading } from "./reading.ts";
import { failingSchedules } from "./schedules.ts";
import { fullVolumes } from "./volumes.ts";

/** In the order in which findings of equal severity are shown. */
const firstRules: readonly Rule[] = [
  noQuorum,
  expiredLeases,
  twoLeaders,
  foreignMembers,
  differentData,
  noSpace,
  fullVolumes,
  rejectedCertificates,
  downMembers,
  unresponsiveMembers,
  startingMembers,
  isolatedMembers,
  removedMembers,
  unstartedMembers,
  partitions,
  oneWayLinks,
  leaderlessMembers,
  lowResources,
];

/** These follow `firstRules`. All but `laggingMembers` need metrics, hashes or a TLS handshake, so the dashboard's page omits their code. */
const furtherRules: readonly Rule[] = [
  heavyClients,
  slowDisks,
  slowLeaders,
  wrongClocks,
  expiringCertificates,
  leaderFlips,
  laggingMembers,
  stalledProcesses,
  lateArchive,
  failedBackups,
  machineProblems,
  failingSchedules,
  splitVotes,
  incomparableHashes,
];

/** The rules that status, member list and links decide alone. If one of them finds nothing, that problem does not exist now. */
export const stateRules: ReadonlySet<string> = new Set([
  "no-quorum",
  "election",
  "down",
  "unresponsive",
  "starting",
  "isolated",
  "unstarted",
  "cut-off",
  "one-way-link",
  "restless-member",
  "no-space",
  "low-resources",
]);

/** The metrics that the rules read. */
export const examinedMetrics: readonly string[] = [
  "etcd_disk_backend_commit_duration_seconds",
  "etcd_disk_wal_fsync_duration_seconds",
  "etcd_network_active_peers",
  "etcd_network_known_peers",
  "etcd_server_heartbeat_send_failures_total",
  "etcd_server_is_learner",
  "etcd_server_leader_changes_seen_total",
  "etcd_server_quota_backend_bytes",
  "event_loop_delay_seconds",
  "process_max_fds",
  "process_open_fds",
  "process_resident_memory_bytes",
  "process_start_time_seconds",
  "quorate_archive_lag_limit_seconds",
  "quorate_archive_lag_seconds",
  "quorate_archive_lease_seconds",
  "quorate_backups_total",
  "quorate_backup_last_failed",
  "quorate_cert_expiry_timestamp_seconds",
  "quorate_client_memory_bytes",
  "quorate_client_rejections_per_second",
  "quorate_client_work_per_second",
  "quorate_disk_stalled",
  "quorate_event_loop_stall_seconds",
  "quorate_isolated",
  "quorate_leader_lost_total",
  "quorate_machine_problem",
  "quorate_memory_budget_bytes",
  "quorate_memory_limit_bytes",
  "quorate_peer_clock_offset_seconds",
  "quorate_peer_departed",
  "quorate_peer_last_contact_seconds",
  "quorate_peer_replication_lag_entries",
  "quorate_peer_round_trip_seconds",
  "quorate_schedule_failing",
  "quorate_volume_free_bytes",
  "quorate_volume_full",
  "quorate_volume_size_bytes",
  "quorate_volume_used_bytes",
  "raft_election_attempts_total",
  "raft_election_duration_seconds",
];

/** Applies all rules. */
export function applyRules(cluster: Cluster): readonly Finding[] {
  return findingsOf(cluster, [...firstRules, ...furtherRules]);
}

/** A draft without members or evidence is no finding. */
function findingsOf(cluster: Cluster, chosen: readonly Rule[]): readonly Finding[] {
  return chosen
    .flatMap((rule) => rule(cluster))
    .filter(({ members, evidence }) => members.length > 0 && evidence.length > 0)
    .map(({ atFault, ...draft }) => ({
      ...draft,
      members: atFault ?? draft.members.map(({ name }) => name),
      evidence: draft.evidence.map(responseEvidence),
      fromMs: cluster.nowMs,
      toMs: cluster.nowMs,
    }));
}

/** The findings for readings, without their logs and without a verdict. `nowMs` is the wall clock. */
export function checkReadings(readings: readonly Reading[], nowMs: number): readonly Finding[] {
  const cluster = clusterOf(readings, readings.length, nowMs);
  return applyRules(cluster).map((finding) => addressFinding(cluster, finding));
}

/** {@link checkReadings} for readings without metrics, hashes, clocks and certificates. */
export function checkStatus(readings: readonly Reading[], nowMs: number): readonly Finding[] {
  const cluster = clusterOf(readings, readings.length, nowMs);
  return findingsOf(cluster, [...firstRules, laggingMembers]).map((finding) =>
    addressFinding(cluster, finding),
  );
}

/** A response as it is shown. */
export function responseEvidence([{ endpoint, name }, request, text]: Draft["evidence"][number]): Evidence {
  return { place: `${endpoint} ${request}`, member: name, atMs: null, text };
}
