/**
 * The JSON gateway's POST paths for each method. The generator rejects a method that is missing here and an entry that
 * matches no method. An empty list means that the gateway does not serve the method.
 */

/** Paths by service and method. */
export const gatewayPaths: Readonly<Record<string, Readonly<Record<string, readonly string[]>>>> = {
  "etcdserverpb.KV": {
    Range: ["/v3/kv/range"],
    RangeStream: [],
    Put: ["/v3/kv/put"],
    DeleteRange: ["/v3/kv/deleterange"],
    Txn: ["/v3/kv/txn"],
    Compact: ["/v3/kv/compaction"],
  },
  "etcdserverpb.Watch": {
    Watch: ["/v3/watch"],
  },
  "etcdserverpb.Lease": {
    LeaseGrant: ["/v3/lease/grant"],
    LeaseRevoke: ["/v3/lease/revoke", "/v3/kv/lease/revoke"],
    LeaseKeepAlive: ["/v3/lease/keepalive"],
    LeaseTimeToLive: ["/v3/lease/timetolive", "/v3/kv/lease/timetolive"],
    LeaseLeases: ["/v3/lease/leases", "/v3/kv/lease/leases"],
  },
  "etcdserverpb.Cluster": {
    MemberAdd: ["/v3/cluster/member/add"],
    MemberRemove: ["/v3/cluster/member/remove"],
    MemberUpdate: ["/v3/cluster/member/update"],
    MemberList: ["/v3/cluster/member/list"],
    MemberPromote: ["/v3/cluster/member/promote"],
  },
  "etcdserverpb.Maintenance": {
    Alarm: ["/v3/maintenance/alarm"],
    Status: ["/v3/maintenance/status"],
    Defragment: ["/v3/maintenance/defragment"],
    Hash: ["/v3/maintenance/hash"],
    HashKV: ["/v3/maintenance/hashkv"],
    Snapshot: ["/v3/maintenance/snapshot"],
    MoveLeader: ["/v3/maintenance/transfer-leadership"],
    Downgrade: ["/v3/maintenance/downgrade"],
  },
  "etcdserverpb.Auth": {
    AuthEnable: ["/v3/auth/enable"],
    AuthDisable: ["/v3/auth/disable"],
    AuthStatus: ["/v3/auth/status"],
    Authenticate: ["/v3/auth/authenticate"],
    UserAdd: ["/v3/auth/user/add"],
    UserGet: ["/v3/auth/user/get"],
    UserList: ["/v3/auth/user/list"],
    UserDelete: ["/v3/auth/user/delete"],
    UserChangePassword: ["/v3/auth/user/changepw"],
    UserGrantRole: ["/v3/auth/user/grant"],
    UserRevokeRole: ["/v3/auth/user/revoke"],
    RoleAdd: ["/v3/auth/role/add"],
    RoleGet: ["/v3/auth/role/get"],
    RoleList: ["/v3/auth/role/list"],
    RoleDelete: ["/v3/auth/role/delete"],
    RoleGrantPermission: ["/v3/auth/role/grant"],
    RoleRevokePermission: ["/v3/auth/role/revoke"],
  },
  "v3lockpb.Lock": {
    Lock: ["/v3/lock/lock"],
    Unlock: ["/v3/lock/unlock"],
  },
  "v3electionpb.Election": {
    Campaign: ["/v3/election/campaign"],
    Proclaim: ["/v3/election/proclaim"],
    Leader: ["/v3/election/leader"],
    Observe: ["/v3/election/observe"],
    Resign: ["/v3/election/resign"],
  },
  "grpc.health.v1.Health": {
    Check: [],
    Watch: [],
  },
  "quorate.registry.Registry": {
    Register: ["/v3/registry/register"],
    Deregister: ["/v3/registry/deregister"],
    Report: ["/v3/registry/report"],
    Drain: ["/v3/registry/drain"],
    SetMaintenance: ["/v3/registry/set-maintenance"],
    ListServices: ["/v3/registry/list-services"],
    ListInstances: ["/v3/registry/list-instances"],
    Follow: ["/v3/registry/follow"],
    Compare: ["/v3/registry/compare"],
    Release: ["/v3/registry/release"],
    ListNamespaces: ["/v3/registry/list-namespaces"],
    SetNamespace: ["/v3/registry/set-namespace"],
  },
  "quorate.counters.Counters": { Add: [] },
  "quorate.holds.Holds": { Renew: [], Release: [] },
  "quorate.archive.Archive": { Wait: ["/v3/archive/wait"] },
  "quorate.encryption.Encryption": {
    Status: ["/v3/encryption/status"],
    Seal: ["/v3/encryption/seal"],
    Open: ["/v3/encryption/open"],
  },
};
