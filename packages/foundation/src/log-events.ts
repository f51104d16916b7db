/**
 * The event codes of Quorate's log: the contract between the members that write it and the programs that read it.
 *
 * Codes and their fields are stable; messages may be reworded. docs/reference/log-events.md lists them, and a test keeps it in step.
 */

/** The level of a line, as it is written. */
export type LogEventLevel = "debug" | "info" | "warn" | "error" | "fatal";

/** Why a member could not start or continue: the `reason` field of `start-failed`, `member-failing` and `member-failed`. */
export const failureReasons = {
  "bad-configuration": "A flag, environment variable or configuration file is invalid",
  "address-in-use": "Another process listens on one of the member's addresses",
  "address-unavailable": "A listen address does not belong to this machine, or may not be used",
  "permission-denied": "A file or directory is not accessible",
  "read-only-disk": "The file system is read-only",
  "data-locked": "Another running member uses the data directory",
  "wrong-data": "The data directory belongs to another member, another cluster or etcd",
  "data-missing": "The member ran before, but its data directory is empty",
  "newer-format": "A newer release wrote the data",
  "corrupt-log": "The write-ahead log is damaged",
  "corrupt-snapshot": "A snapshot is damaged",
  "corrupt-state": "The database file is damaged",
  "disk-full": "The volume has no free space",
  "io-error": "The disk returned an error",
  "open-files": "The process has too many open files",
  "address-space": "The limit on the address space is too low for the database",
  "encryption-key": "An encryption key is missing or unreadable",
  certificate: "A certificate or its key cannot be used",
  archive: "The archive cannot be used by a member without data",
  "archive-recovery":
    "The member must be restarted to continue from the archive, or to join a cluster that does",
  "lost-majority": "The replica restarts its member to recover from the loss of most temporary voters",
  "other-incarnation": "The other members bootstrapped the cluster again without this member's data",
  removed: "The member was removed from the cluster",
  other: "See the `error` field",
} as const;

export type FailureReason = keyof typeof failureReasons;

/** Why a member takes a step of its life cycle: the `reason` field of `join-waiting`, `identity-conflict` and `data-set-aside`. */
export const lifeCycleReasons = {
  member: "The member has its data, and nothing keeps it out",
  forced: "An operator has ordered a new cluster",
  isolated: "An operator has isolated the member",
  damaged: "The member's data are damaged",
  removed: "The cluster has removed this member",
  outdated: "Another cluster has taken the place of this member's",
  survivor: "Most temporary voters are gone, and this member has the best of the remaining data",
  copy: "Another process had this member's ID, so the data directory is a copy",
  replaced: "A rescued or forced cluster has removed this member",
  moved: "The member has a new address, and checks that no other process has its ID",
  accused: "A peer reports that this member was removed, and the member checks that",
  "unfinished-restore": "A restore or a rescue was interrupted",
  "unfinished-download": "An automatic restore from the archive, or a bootstrap, was interrupted",
  "unfinished-set-aside": "The renaming of a former member's data was interrupted",
  "peers-unknown": "The other nodes have not been polled yet",
  "no-cluster": "No cluster exists, and the founders have not agreed on one yet",
  "cluster-found": "A cluster responds, and has not added this node yet",
  "no-quorum": "The cluster has lost its majority",
  "ambiguous-cluster": "The addresses to join lead to a cluster that may be another one, or to two",
  "unidentified-peer": "A process at an address to join rejects this node, or does not respond",
  "cluster-seen": "A cluster has responded earlier, and does not now",
  "silent-peers": "Addresses to join are silent or may be missing, and could belong to a cluster",
  "second-cluster": "Two clusters of one deployment are serving",
  "older-cluster": "This cluster of temporary replicas gives way to an older one",
  "archive-unknown": "No new cluster begins while the archive cannot be read",
  "archive-unusable": "The archive's settings or permissions are wrong",
  "archive-needs-restore": "The archive holds a cluster that only an operator may restore",
  "archive-of-other-deployment": "The archive belongs to nodes with another cluster secret, token or CA",
  "archive-leased": "A cluster holds the lease on the archive",
  "archive-released": "The archive's owner has stopped in order",
  "archive-expired": "No leader has renewed the lease on the archive",
  "archive-ahead": "The lease on the archive is over, and the archive has more than this member",
  "archive-has-successor": "Another node has recovered the cluster from the archive",
} as const;

export type LifeCycleReason = keyof typeof lifeCycleReasons;

/** A level, a meaning, and the fields that every line with the code has. */
type Declaration = readonly [level: LogEventLevel, meaning: string, ...fields: string[]];

/** Every code. `peer` is a member's name, or its hexadecimal ID while the name is unknown; for a client, its address. */
export const logEvents = {
  debug: ["debug", "Internal detail; its message and fields may change"],
  // --- the process
  starting: ["info", "The process started", "initialCluster"],
  identity: ["info", "The cluster that the member belongs to", "clusterId"],
  "log-opened": ["info", "The write-ahead log was opened", "memberId", "lastIndex", "lastTerm"],
  listening: ["info", "A listener is open", "url"],
  "not-ready": ["info", "The member is waiting for a leader or catching up"],
  ready: ["info", "The member is current and serves clients", "memberId"],
  stopping: ["info", "A graceful shutdown began"],
  stopped: ["info", "The shutdown is complete"],
  "stop-forced": ["warn", "A second signal interrupted the shutdown"],
  "parent-exited": ["warn", "The parent process exited, so the member shuts down"],
  "process-stalled": ["warn", "The event loop did not run for 500 ms or more", "pausedMs"],
  "configuration-note": ["info", "A setting is accepted but has no effect"],
  "configuration-warning": ["warn", "A setting or the environment is probably a mistake"],
  "systemd-notify-failed": ["warn", "A notification did not reach systemd"],
  "start-failed": ["fatal", "The member could not start", "reason", "error"],
  "member-failing": ["error", "The member met an error that it cannot continue after", "reason", "error"],
  "member-failed": ["fatal", "The process exits because of that error", "reason", "error"],
  "uncaught-exception": ["fatal", "The process exits because of a bug", "error"],
  // --- elections
  "election-started": ["info", "The member started an election"],
  "takeover-started": ["info", "The leader is transferring leadership to this member"],
  "became-candidate": ["info", "The member is a candidate"],
  "became-leader": ["info", "The member is the leader"],
  "became-follower": ["info", "The member is a follower"],
  "leader-changed": ["info", "The member learned who the leader is", "peer"],
  "vote-granted": ["info", "The member voted for a candidate", "peer", "candidateTerm"],
  "vote-refused": ["info", "The member refused a candidate its vote", "peer", "candidateTerm", "cause"],
  "vote-ignored": ["info", "A vote request was ignored: the leader is active", "peer", "candidateTerm"],
  "stepped-down": ["warn", "The leader gave up leadership", "cause"],
  "transfer-started": ["info", "A leadership transfer began", "peer"],
  "transfer-timed-out": ["warn", "A leadership transfer timed out", "peer"],
  "heartbeat-late": ["warn", "The leader sent heartbeats 150 ms or more late", "lateMs"],
  "quorum-lost": ["warn", "The member cannot reach a quorum", "sinceMs"],
  "quorum-restored": ["info", "The member reaches a quorum again", "lostMs"],
  // --- peers
  "peer-silent": [
    "warn",
    "A peer does not respond; `error` is the last connection error",
    "peer",
    "silentMs",
  ],
  "peer-active": ["info", "A peer responds", "peer"],
  "peer-restarted": ["info", "A peer connected from a new process", "peer"],
  "peer-name-unresolved": ["warn", "The host name of a connected peer does not resolve", "peer", "error"],
  "peer-unreachable": ["warn", "A connection to a peer failed", "peer", "error", "errorClass"],
  "peer-rejected": ["warn", "This member rejected a peer", "peer", "cause", "error"],
  "rejected-by-peer": ["warn", "A peer rejected this member", "peer", "cause", "error"],
  "handshake-failed": [
    "warn",
    "An incoming peer connection failed its handshake; temporary replicas omit those that were merely closed",
    "address",
    "error",
  ],
  "messages-dropped": ["warn", "Messages for a peer were dropped", "peer", "cause"],
  "peer-clock-offset": ["warn", "A peer's clock differs from this member's", "peer", "offsetMs"],
  "peer-clock-agrees": ["info", "A peer's clock agrees again", "peer"],
  "clock-offset": ["warn", "This machine's clock differs from the time server's", "offsetMs", "timeServer"],
  "clock-agrees": ["info", "This machine's clock agrees with the time server's"],
  "time-server-failed": ["warn", "The time server cannot be queried", "error"],
  // --- membership
  "bootstrap-waiting": ["info", "A new member is waiting for the others", "unheard"],
  "bootstrap-mismatch": ["warn", "A new peer has a different `--initial-cluster`", "peer"],
  "join-waiting": ["info", "The member cannot join the cluster yet", "error"],
  "autopilot-acted": ["info", "The autopilot changed the members or the leader", "decision"],
  "data-set-aside": [
    "info",
    "A removed member's data was renamed, so that its machine can join again",
    "paths",
  ],
  "data-resumed": ["warn", "A temporary replica has resumed the directory of an earlier process", "dataDir"],
  "configuration-changed": ["info", "The voters or learners changed", "voters"],
  "member-added": ["info", "A member was added", "peer", "peerId"],
  "member-removed": ["info", "A member was removed", "peer", "peerId"],
  "membership-step": ["info", "A step of a membership change", "step"],
  "membership-conflict": ["warn", "This member's name or address conflicts with the member list", "error"],
  "identity-conflict": [
    "warn",
    "Another process has a member's ID, or another cluster shares this one's addresses",
    "error",
  ],
  "peer-other-incarnation": ["warn", "A peer has data from another bootstrap of this cluster", "peer"],
  "members-needed": ["warn", "`join()` has no quorum; the line names the members that it needs", "error"],
  "members-given-up": [
    "warn",
    "Most temporary voters are gone, and `join()` continues without their last writes, or without any data",
  ],
  "started-empty": ["info", "Temporary replicas have founded a cluster with an empty store"],
  "handover-failed": ["warn", "The member stops with its vote, although another should have taken it"],
  removed: ["warn", "This member was removed from the cluster"],
  isolated: ["warn", "An operator isolated this member"],
  reinstated: ["info", "This member is no longer isolated"],
  "new-cluster-forced": ["warn", "The effect of `--force-new-cluster`"],
  // --- storage
  "disk-slow": ["warn", "A write to the write-ahead log took 200 ms or more", "durationMs"],
  "disk-stalled": ["warn", "A write to the disk has not returned", "forMs"],
  "disk-recovered": ["info", "The stalled write returned", "afterMs"],
  "disk-space-low": ["warn", "The next log segment could not be allocated", "error"],
  "log-repaired": ["warn", "The member repaired its files at startup", "repair", "error"],
  "alarm-raised": ["warn", "A NOSPACE or CORRUPT alarm is active", "alarm"],
  "alarm-cleared": ["info", "An alarm was disarmed", "alarm"],
  compacted: ["info", "The key history was compacted", "revision"],
  "scrub-finished": ["info", "A background scan of the data directory has ended", "bytes", "damaged"],
  "damage-found": ["error", "That scan found damage", "reason", "error"],
  "state-damaged": ["error", "A record in the database is damaged; reads of it fail", "error"],
  "repair-needed": ["error", "The member stops serving because of damage, and repairs itself", "error"],
  "repair-started": ["warn", "A repair of the data has begun", "number", "error"],
  "repair-waiting": ["error", "No peer can supply what the repair needs; it keeps trying", "error"],
  repaired: ["warn", "The repair has ended; `kept` lists the damaged files", "number", "from", "kept"],
  "tail-waiting": ["info", "A restarted member delays an election for peers that may have longer logs"],
  "tail-lost": ["warn", "The log has lost acknowledged entries, which are replicated again", "index"],
  "state-migration": ["info", "The state of an earlier release is converted at startup", "step", "percent"],
  "snapshot-needed": ["info", "A follower is too far behind for the log", "peer"],
  "snapshot-transfer": ["info", "A snapshot transfer began or ended", "peer", "step"],
  "snapshot-transfer-failed": ["warn", "A snapshot transfer failed and is retried", "peer", "error"],
  "snapshot-restored": ["info", "The member installed the leader's snapshot"],
  "snapshot-failed": ["warn", "A snapshot could not be made or installed", "error"],
  "backup-saved": ["info", "A scheduled backup was saved", "path"],
  "backup-failed": ["error", "A scheduled backup failed", "error"],
  "archive-snapshot": ["info", "A snapshot was added to the archive", "archive", "revision"],
  "archive-gap": [
    "warn",
    "The archive continues from a snapshot, without the writes before it",
    "archive",
    "revision",
  ],
  "archive-doubtful": [
    "warn",
    "The archive's location or secret may not be what was meant",
    "archive",
    "error",
  ],
  "archive-failed": ["error", "The archive cannot be read or written", "archive", "error"],
  "archive-lease-lost": [
    "error",
    "The member has stopped serving, because the lease on the archive was not renewed",
    "archive",
  ],
  "archive-resumed": ["info", "The archive works again", "archive"],
  "archive-recovery": ["warn", "A step of an automatic recovery from the archive", "archive"],
  // --- the application of a replica
  "job-failed": ["error", "A job or other background work of the application has failed", "error"],
  "job-missed": ["warn", "A scheduled run was lost or skipped", "schedule"],
  // --- certificates and encryption
  "certificate-reloaded": ["info", "A new certificate is in use", "side"],
  "certificate-reload-failed": ["warn", "Changed certificate files cannot be used", "side", "error"],
  "certificate-warning": ["warn", "A certificate in use needs attention", "side", "error"],
  "encryption-keys-loaded": ["info", "The encryption keys were reloaded", "keys"],
  "encryption-keys-failed": ["error", "The encryption keys could not be reloaded", "error"],
  "encryption-key-missing": ["error", "A key that values still need was removed", "error"],
  "encryption-changed": ["info", "Values are encrypted with another key"],
  "encryption-blocked": ["warn", "A key rotation cannot proceed", "error"],
  // --- clients
  "client-rejected": ["info", "A client connection was rejected", "peer", "cause"],
  "client-certificate-rejected": ["warn", "A client failed the TLS handshake", "peer", "error"],
  "client-pings-too-often": ["warn", "A client was disconnected for too many pings", "peer"],
  "client-unresponsive": ["info", "A client did not respond to pings", "peer"],
  "connection-limit": ["warn", "Connections are rejected: too many are open", "url", "connectionsMax"],
  "descriptor-limit": [
    "warn",
    "Connections are rejected: few file descriptors remain",
    "url",
    "connectionsMax",
  ],
  "foreign-page-allowed": [
    "warn",
    "A web page of another origin has access to keys without authentication",
    "origin",
  ],
  "request-fields-ignored": [
    "warn",
    "A request of Consul's API has unknown fields",
    "path",
    "peer",
    "fields",
  ],
  "response-dropped": ["warn", "A response was dropped because its client did not read it", "peer", "bytes"],
  "request-slow": ["warn", "A request was slow", "path", "peer", "durationMs"],
  "internal-error": ["error", "A request or background task failed unexpectedly", "error"],
  // --- the service registry
  "instance-removed": ["info", "An instance was removed, not by its client"],
  "instance-health": ["info", "The health of an instance changed"],
  "instance-protected": ["warn", "The removal of a silent instance is delayed"],
  "instance-flapping": ["warn", "An instance is flapping"],
  "service-name-invalid": ["warn", "A service name does not work in DNS"],
  "registry-peer-lost": ["warn", "Other members took over a silent member's instances", "peerId"],
  "registry-peer-back": ["info", "That member responds again", "peerId"],
  "registry-sync-failed": ["warn", "Anti-entropy with a peer failed", "peerId", "error"],
  "registry-stalled": ["warn", "Expiry is postponed after a stall of the process", "pausedMs"],
  "registry-clock-ahead": ["warn", "A peer's records are dated in the future", "peerId", "offsetMs"],
  "registry-removals-dropped": ["warn", "Too many removals to remember for a day", "count"],
  "registry-full": ["warn", "The memory budget has no room for a registration"],
  "registry-journal-damaged": ["warn", "The registry's journal was damaged and set aside", "error"],
  "registry-journal-failed": ["warn", "The registry's journal cannot be written", "error"],
  // --- logs and traces
  "log-reopened": ["info", "The log files were reopened after SIGHUP"],
  "log-lines-dropped": ["warn", "The log's target did not accept lines", "lines"],
  "audit-lines-dropped": ["error", "The audit log's target did not accept lines", "lines"],
  "tracing-failed": ["warn", "Traces cannot be exported", "error"],
  "tracing-restored": ["info", "Traces are exported again"],
} as const satisfies Readonly<Record<string, Declaration>>;

/** The `event` field of a line. */
export type LogEventCode = keyof typeof logEvents;

/** The codes that are written at one of these levels. */
export type CodeAt<Level extends LogEventLevel> = {
  [Code in LogEventCode]: (typeof logEvents)[Code][0] extends Level ? Code : never;
}[LogEventCode];

/** The names of the fields that a code requires. */
export type FieldOf<Code extends LogEventCode> = (typeof logEvents)[Code] extends readonly [
  string,
  string,
  ...infer Fields extends string[],
]
  ? Fields[number]
  : never;

/** Never a key's value, a password, a token or a private key. */
type Fields = Readonly<Record<string, unknown>>;

/** A line to be written: a code, a message for people, and at least the fields that the code requires. */
export type CodedLine<Codes extends LogEventCode = LogEventCode> = {
  [Code in Codes]: [FieldOf<Code>] extends [never]
    ? readonly [code: Code, message: string, fields?: Fields]
    : readonly [code: Code, message: string, fields: Fields & Readonly<Record<FieldOf<Code>, unknown>>];
}[Codes];

/** The level at which a code is written. */
export function levelOfCode<Code extends LogEventCode>(code: Code): (typeof logEvents)[Code][0] {
  return logEvents[code][0];
}
