/**
 * What is collected from one member of a running cluster. Member IDs are hexadecimal.
 */

import { type Metrics, sumOf } from "./metrics.ts";

/** A member's own status. */
export type MemberStatus = {
  readonly id: string;
  /** Empty: it has no leader. `unknown`: it has one, and its metrics do not say which. */
  readonly leader: string;
  /** 0: not known. */
  readonly term: number;
  readonly index: number;
  readonly dbBytes: number;
  readonly version: string;
  /** Includes its alarms. */
  readonly errors: readonly string[];
  readonly clusterId?: string;
};

/** An entry of a member list. */
export type ListedMember = {
  readonly id: string;
  /** Empty: it was added and has never started. */
  readonly name: string;
  readonly clientUrls: readonly string[];
  readonly isLearner: boolean;
  /** Whether an operator isolated it. */
  readonly isIsolated?: boolean;
};

/** A member's view of its link to a peer. */
export type Link = {
  readonly to: string;
  readonly isConnected: boolean;
  /** Time since a message from the peer arrived; null: none ever did. */
  readonly heardAgoMs: number | null;
  /** Time since the peer responded to a message, which needs both directions; null: it never did. */
  readonly answeredAgoMs: number | null;
};

/** A resource that can run out. In bytes, except for `files`. */
export type Limit =
  { readonly kind: "quota" | "memory" | "files"; readonly used: number; readonly max: number } | VolumeLimit;

/** The usage of a volume, in bytes. */
export type VolumeLimit = {
  readonly kind: "disk";
  readonly used: number;
  readonly max: number;
  /** A directory on the volume. */
  readonly path: string;
  /** The bytes of each thing that takes room. */
  readonly uses: Readonly<Record<string, number>>;
  /** Whether the member rejects writes because of it. */
  readonly isFull: boolean;
};

/** The responses of one endpoint. */
export type Reading = {
  /** The member's name, or the endpoint if that is not known. */
  readonly name: string;
  readonly endpoint: string;
  /** Why there was no response of any kind; empty if there was one. */
  readonly error: string;
  readonly status: MemberStatus | null;
  /** How long a linearizable read took; null: it failed. */
  readonly readMs: number | null;
  readonly readError: string;
  /** The hash of its data. `revision` names the revision and the compaction. Null: not known, which never counts as equal. */
  readonly hash: { readonly hash: number; readonly revision: string } | null;
  readonly metrics: Metrics | null;
  /** Set if the member rejected the credentials, or required some. */
  readonly accessError?: string;
  /** Its member list. Default: what its metrics show. */
  readonly members?: readonly ListedMember[];
  /** The IDs of the voters: two sets during a joint configuration. Default: the members that are not learners. */
  readonly voters?: readonly (readonly string[])[];
  /** Default: what its metrics show. */
  readonly links?: readonly Link[];
  /** Default: what its metrics show. */
  readonly limits?: readonly Limit[];
  /** For how long it has had no leader. */
  readonly leaderlessMs?: number;
  /** How far its clock is ahead of the caller's, give or take `errorMs`. */
  readonly clock?: { readonly offsetMs: number; readonly errorMs: number };
  /** When the certificate that it presented expires, in milliseconds since 1970. */
  readonly certificateExpiryMs?: number;
  /** Its recent log lines, oldest first. */
  readonly log?: readonly string[];
};

/** The fields of a reading for which nothing was collected. */
export const blankReading: Omit<Reading, "name" | "endpoint"> = {
  error: "",
  status: null,
  readMs: null,
  readError: "",
  hash: null,
  metrics: null,
};

/** The status as far as the metrics show it, which need neither a login nor a quorum. Null if they name no member. */
export function statusFromMetrics(metrics: Metrics | null): MemberStatus | null {
  const label = (name: string, key: string): string | undefined =>
    metrics?.get(name)?.find(({ value }) => value > 0)?.labels[key];
  const value = (name: string): number => sumOf(metrics, name) ?? 0;
  const id = label("etcd_server_id", "server_id");
  if (id === undefined) return null;
  const leader =
    value("etcd_server_is_leader") > 0 ? id : (label("quorate_leader_info", "leader_id") ?? "unknown");
  const alarms = (metrics?.get("etcd_debugging_server_alarms") ?? []).filter((alarm) => alarm.value > 0);
  return {
    id,
    leader: value("etcd_server_has_leader") > 0 ? leader : "",
    term: value("raft_term"),
    index: value("etcd_server_proposals_committed_total"),
    dbBytes: value("etcd_mvcc_db_total_size_in_bytes"),
    version: label("etcd_server_version", "server_version") ?? "",
    errors: alarms.map(({ labels }) => alarmText(labels["server_id"] ?? "", labels["alarm_type"] ?? "")),
  };
}

/** An alarm as it appears in {@link MemberStatus.errors}. */
export function alarmText(memberId: string, alarm: string): string {
  return `memberID:${/^[0-9a-f]+$/.test(memberId) ? BigInt(`0x${memberId}`) : 0} alarm:${alarm}`;
}
