/**
 * The TypeScript representation of each 64-bit field. The generator rejects a field that is missing here and an entry
 * that matches no field.
 *
 * - `id`: a bigint, for IDs that may use all 64 bits: leases, members, clusters, watches.
 * - `exact`: a number, for a server's counters; a message with a value above 2^53 − 1 is rejected.
 * - `clamped`: a number that a client supplies for comparison with a counter. Values beyond ±(2^53 − 1) are clamped,
 *   which does not change the result of the comparison.
 */

import type { LongForm } from "../src/message-type.ts";

/** Forms by message and field. */
export const longFields: Readonly<Record<string, Readonly<Record<string, LongForm>>>> = {
  "mvccpb.KeyValue": { create_revision: "exact", mod_revision: "exact", version: "exact", lease: "id" },

  "quorate.counters.Addition": { amount: "exact" },
  "quorate.counters.AdditionResult": { previous: "exact" },

  "quorate.holds.ReleaseHoldRequest": { ID: "id", create_revision: "clamped" },

  "quorate.imports.SucceedRequest": { source_revision: "clamped" },

  "quorate.archive.WaitForArchiveRequest": { revision: "clamped" },
  "quorate.archive.WaitForArchiveResponse": { revision: "exact" },

  "etcdserverpb.ResponseHeader": {
    cluster_id: "id",
    member_id: "id",
    revision: "exact",
    raft_term: "exact",
    lost_until_ms: "exact",
  },

  "etcdserverpb.RangeRequest": {
    limit: "clamped",
    revision: "clamped",
    min_mod_revision: "clamped",
    max_mod_revision: "clamped",
    min_create_revision: "clamped",
    max_create_revision: "clamped",
  },
  "etcdserverpb.RangeResponse": { count: "exact" },
  "etcdserverpb.PutRequest": { lease: "id" },
  "etcdserverpb.DeleteRangeResponse": { deleted: "exact" },
  "etcdserverpb.Compare": {
    version: "clamped",
    create_revision: "clamped",
    mod_revision: "clamped",
    lease: "id",
  },
  "etcdserverpb.CompactionRequest": { revision: "clamped" },

  "etcdserverpb.WatchCreateRequest": { start_revision: "clamped", watch_id: "id" },
  "etcdserverpb.WatchCancelRequest": { watch_id: "id" },
  "etcdserverpb.WatchResponse": { watch_id: "id", compact_revision: "exact" },

  "etcdserverpb.LeaseGrantRequest": { TTL: "clamped", ID: "id" },
  "etcdserverpb.LeaseGrantResponse": { ID: "id", TTL: "exact" },
  "etcdserverpb.LeaseRevokeRequest": { ID: "id" },
  "etcdserverpb.LeaseCheckpoint": { ID: "id", remaining_TTL: "exact" },
  "etcdserverpb.LeaseKeepAliveRequest": { ID: "id" },
  "etcdserverpb.LeaseKeepAliveResponse": { ID: "id", TTL: "exact" },
  "etcdserverpb.LeaseTimeToLiveRequest": { ID: "id" },
  "etcdserverpb.LeaseTimeToLiveResponse": { ID: "id", TTL: "exact", grantedTTL: "exact" },
  "etcdserverpb.LeaseStatus": { ID: "id" },

  "etcdserverpb.Member": { ID: "id" },
  "etcdserverpb.MemberRemoveRequest": { ID: "id" },
  "etcdserverpb.MemberUpdateRequest": { ID: "id" },
  "etcdserverpb.MemberPromoteRequest": { ID: "id" },

  "etcdserverpb.AlarmRequest": { memberID: "id" },
  "etcdserverpb.AlarmMember": { memberID: "id" },
  "etcdserverpb.StatusResponse": {
    dbSize: "exact",
    leader: "id",
    raftIndex: "exact",
    raftTerm: "exact",
    raftAppliedIndex: "exact",
    dbSizeInUse: "exact",
    dbSizeQuota: "exact",
    clusterTimeMs: "exact",
  },
  "etcdserverpb.HashKVRequest": { revision: "clamped" },
  "etcdserverpb.HashKVResponse": { compact_revision: "exact", hash_revision: "exact" },
  "etcdserverpb.SnapshotResponse": { remaining_bytes: "exact" },
  "etcdserverpb.MoveLeaderRequest": { targetID: "id" },

  "etcdserverpb.AuthStatusResponse": { authRevision: "exact" },

  "v3lockpb.LockRequest": { lease: "id" },

  "v3electionpb.CampaignRequest": { lease: "id" },
  "v3electionpb.LeaderKey": { rev: "clamped", lease: "id" },

  "quorate.registry.RegistryCheck": {
    ttl_ms: "exact",
    interval_ms: "exact",
    timeout_ms: "exact",
    critical_ms: "exact",
    since_ms: "exact",
  },
  "quorate.registry.RegisteredInstance": {
    fence: "exact",
    seq: "exact",
    registered_ms: "exact",
    protected_since_ms: "exact",
    flapping_until_ms: "exact",
  },
  "quorate.registry.Standing": { age_ms: "exact" },
  "quorate.registry.RegisterRequest": { former_fence: "exact" },
  "quorate.registry.DeregisterRequest": { fence: "exact" },
  "quorate.registry.ReportRequest": { fence: "exact" },
  "quorate.registry.ReportResponse": { fence: "exact" },
  "quorate.registry.DrainRequest": { limit_ms: "exact", fence: "exact" },
  "quorate.registry.DrainResponse": { fence: "exact" },
  "quorate.registry.ListInstancesResponse": { index: "exact" },
  "quorate.registry.FollowRequest": { confirmed_index: "exact" },
  "quorate.registry.RecordVersion": { fence: "exact", seq: "exact", changed_ms: "exact" },
};
