/**
 * The event codes of Quorate's log: the contract between the members that write it and the programs that read it.
 *
 * Codes and their fields are stable; messages may be reworded. docs/reference/log-events.md is generated from this file.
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
  archive: "The member has no data, and cannot use the archive",
  "archive-recovery": "The member must be restarted, because its cluster is being recovered from the archive",
  "lost-majority": "The replica restarts its member to recover from the loss of most temporary voters",
  "other-incarnation": "The other members bootstrapped the cluster again without this member's data",
  removed: "The member was removed from the cluster",
  other: "The failure has another cause, which the `error` field describes",
} as const;

export type FailureReason = keyof typeof failureReasons;

/** Why a member takes a step of its life cycle: the `reason` field of `join-waiting`, `identity-conflict` and `data-set-aside`. */
export const lifeCycleReasons = {
  member: "The member has its data, and may take part in its cluster",
  forced: "An operator has ordered a new cluster",
  isolated: "An operator has isolated the member",
  damaged: "The member's data are damaged",
  removed: "The cluster has removed this member",
  outdated: "Another cluster has replaced this member's cluster",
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
  "ambiguous-cluster":
    "The addresses to join lead to two clusters, or to a cluster that may be the wrong one",
  "unidentified-peer": "A process at an address to join rejects this node, or does not respond",
  "cluster-seen": "A cluster responded earlier, but has stopped responding",
  "silent-peers": "Addresses to join are silent or may be missing, and could belong to a cluster",
  "awaits-init": "No cluster was found, and a new one needs `quorate init`",
  "second-cluster": "Two clusters of one deployment are serving",
  "older-cluster": "This cluster of temporary replicas gives way to an older one",
  "archive-unknown": "No new cluster begins while the archive cannot be read",
  "archive-unusable": "The archive's settings or permissions are wrong",
  "archive-needs-restore": "The archive holds a cluster that only an operator may restore",
  "archive-of-other-deployment": "The archive belongs to nodes with another cluster secret, token or CA",
  "archive-leased": "A cluster holds the lease on the archive",
  "archive-released": "The cluster that wrote the archive has shut down gracefully",
  "archive-expired": "No leader has renewed the lease on the archive",
  "archive-ahead": "The lease on the archive has expired, and the archive has newer data than this member",
  "archive-has-successor": "Another node has recovered the cluster from the archive",
} as const;

export type LifeCycleReason = keyof typeof lifeCycleReasons;

/** A level, and the fields that every line with the code has. */
type Declaration = readonly [level: LogEventLevel, ...fields: string[]];

/**
 * Every code. Its one-line docstring is its description on the reference page, and each `// ---` comment is a heading there.
 * `peer` is a member's name, or its hexadecimal ID while the name is unknown; for a client, its address.
 */
export const logEvents = {
  // --- The process
  /** The line has internal detail. Its message and fields may change in any release. */
  debug: ["debug"],
  /** The process started. */
  starting: ["info", "initialCluster"],
  /** The member reports the ID of its cluster. */
  identity: ["info", "clusterId"],
  /** The write-ahead log was opened. */
  "log-opened": ["info", "memberId", "lastIndex", "lastTerm"],
  /** The member has begun to listen at `url`. */
  listening: ["info", "url"],
  /** The member is waiting for a leader or catching up. */
  "not-ready": ["info"],
  /** The member has caught up with the cluster, and serves clients. */
  ready: ["info", "memberId"],
  /** A graceful shutdown began. */
  stopping: ["info"],
  /** The shutdown is complete. */
  stopped: ["info"],
  /** A second signal interrupted the shutdown. */
  "stop-forced": ["warn"],
  /** The parent process exited, so the member shuts down. */
  "parent-exited": ["warn"],
  /** The event loop did not run for 500 ms or more. */
  "process-stalled": ["warn", "pausedMs"],
  /** A setting is accepted but has no effect. */
  "configuration-note": ["info"],
  /** A setting or the environment is probably a mistake. */
  "configuration-warning": ["warn"],
  /** A notification did not reach systemd. */
  "systemd-notify-failed": ["warn"],
  /** The member could not start. */
  "start-failed": ["fatal", "reason", "error"],
  /** The member met an error, and cannot continue. */
  "member-failing": ["error", "reason", "error"],
  /** The process exits because of the error that `member-failing` reported. */
  "member-failed": ["fatal", "reason", "error"],
  /** The process exits because of a bug. */
  "uncaught-exception": ["fatal", "error"],
  // --- Elections
  /** The member started an election. */
  "election-started": ["info"],
  /** The leader is transferring leadership to this member. */
  "takeover-started": ["info"],
  /** The member is a candidate. */
  "became-candidate": ["info"],
  /** The member is the leader. */
  "became-leader": ["info"],
  /** The member is a follower. */
  "became-follower": ["info"],
  /** The member learned who the leader is. */
  "leader-changed": ["info", "peer"],
  /** The member voted for a candidate. */
  "vote-granted": ["info", "peer", "candidateTerm"],
  /** The member refused to vote for a candidate. */
  "vote-refused": ["info", "peer", "candidateTerm", "cause"],
  /** The member ignored a vote request, because it still has contact with the leader. */
  "vote-ignored": ["info", "peer", "candidateTerm"],
  /** The leader gave up leadership. */
  "stepped-down": ["warn", "cause"],
  /** A leadership transfer began. */
  "transfer-started": ["info", "peer"],
  /** A leadership transfer timed out. */
  "transfer-timed-out": ["warn", "peer"],
  /** The leader sent heartbeats 150 ms or more late. */
  "heartbeat-late": ["warn", "lateMs"],
  /** The member cannot reach a majority of the voters. */
  "quorum-lost": ["warn", "sinceMs"],
  /** The member reaches a majority of the voters again. */
  "quorum-restored": ["info", "lostMs"],
  // --- Peers
  /** A peer does not respond. `error` is the last connection error. */
  "peer-silent": ["warn", "peer", "silentMs"],
  /** A peer has begun to respond. */
  "peer-active": ["info", "peer"],
  /** A peer connected from a new process. */
  "peer-restarted": ["info", "peer"],
  /** The host name of a connected peer does not resolve. */
  "peer-name-unresolved": ["warn", "peer", "error"],
  /** A connection to a peer failed. */
  "peer-unreachable": ["warn", "peer", "error", "errorClass"],
  /** This member rejected a peer. */
  "peer-rejected": ["warn", "peer", "cause", "error"],
  /** A peer rejected this member. */
  "rejected-by-peer": ["warn", "peer", "cause", "error"],
  /** An incoming peer connection failed its handshake. Temporary replicas do not log connections that were merely closed. */
  "handshake-failed": ["warn", "address", "error"],
  /** Messages for a peer were dropped. */
  "messages-dropped": ["warn", "peer", "cause"],
  /** A peer's clock differs from this member's. */
  "peer-clock-offset": ["warn", "peer", "offsetMs"],
  /** A peer's clock agrees with this member's again. */
  "peer-clock-agrees": ["info", "peer"],
  /** This machine's clock differs from the time server's. */
  "clock-offset": ["warn", "offsetMs", "timeServer"],
  /** This machine's clock agrees with the time server's. */
  "clock-agrees": ["info"],
  /** The time server cannot be queried. */
  "time-server-failed": ["warn", "error"],
  // --- Membership
  /** A member without data is waiting for the other initial members, which `unheard` lists. A new cluster needs them all. */
  "bootstrap-waiting": ["info", "unheard"],
  /** A new peer has a different `--initial-cluster`. */
  "bootstrap-mismatch": ["warn", "peer"],
  /** The member cannot join the cluster yet. The level is `warn` if the `reason` is `awaits-init`. */
  "join-waiting": ["info", "error"],
  /** The autopilot changed the membership, or moved the leadership. */
  "autopilot-acted": ["info", "decision"],
  /** A removed member's data was renamed, so that its machine can join again. */
  "data-set-aside": ["info", "paths"],
  /** A temporary replica has resumed the directory of an earlier process. */
  "data-resumed": ["warn", "dataDir"],
  /** The voters or learners changed. */
  "configuration-changed": ["info", "voters"],
  /** A member was added. */
  "member-added": ["info", "peer", "peerId"],
  /** A member was removed. */
  "member-removed": ["info", "peer", "peerId"],
  /** A membership change has reached the given `step`. */
  "membership-step": ["info", "step"],
  /** This member's name or address conflicts with the member list. */
  "membership-conflict": ["warn", "error"],
  /** Another process has a member's ID, or another cluster shares this one's addresses. */
  "identity-conflict": ["warn", "error"],
  /** A peer has data from another cluster that was bootstrapped with the same settings. */
  "peer-other-incarnation": ["warn", "peer"],
  /** A `join()` replica cannot reach a majority. The line names the members that must return. */
  "members-needed": ["warn", "error"],
  /** Most temporary voters are gone, and the cluster continues without them. The last writes, or all data, may be lost. */
  "members-given-up": ["warn"],
  /** Temporary replicas have started a cluster with an empty store. */
  "started-empty": ["info"],
  /** The member stops while it is still a voter, because no other member took over as a voter. */
  "handover-failed": ["warn"],
  /** This member was removed from the cluster. */
  removed: ["warn"],
  /** An operator isolated this member. */
  isolated: ["warn"],
  /** This member is no longer isolated. */
  reinstated: ["info"],
  /** The member started with `--force-new-cluster`. The message reports whether a new cluster was created. */
  "new-cluster-forced": ["warn"],
  // --- Storage, backups and the archive
  /** A write to the write-ahead log took 200 ms or more. */
  "disk-slow": ["warn", "durationMs"],
  /** A write to the disk has not completed for `forMs`. */
  "disk-stalled": ["warn", "forMs"],
  /** A stalled write to the disk has completed. */
  "disk-recovered": ["info", "afterMs"],
  /** A volume is nearly full, and `error` lists what takes its room; or the next file of the write-ahead log could not be allocated. */
  "disk-space-low": ["warn", "error"],
  /** A volume is full, so this member rejects writes that need room. `error` lists what takes the room. */
  "disk-space-exhausted": ["warn", "error"],
  /** A volume that was full or nearly full has room again. */
  "disk-space-restored": ["info"],
  /** The member repaired its files at startup. */
  "log-repaired": ["warn", "repair", "error"],
  /** A NOSPACE or CORRUPT alarm is active. */
  "alarm-raised": ["warn", "alarm"],
  /** An alarm was disarmed. */
  "alarm-cleared": ["info", "alarm"],
  /** The key history was compacted. */
  compacted: ["info", "revision"],
  /** A background scan of the data directory has ended. */
  "scrub-finished": ["info", "bytes", "damaged"],
  /** A background scan of the data directory found damage. */
  "damage-found": ["error", "reason", "error"],
  /** A record in the database is damaged, and reads of that record fail. */
  "state-damaged": ["error", "error"],
  /** The member has stopped serving because its data are damaged, and will repair them. */
  "repair-needed": ["error", "error"],
  /** The member has begun to repair its data. */
  "repair-started": ["warn", "number", "error"],
  /** No peer can supply the data that a repair needs. The member keeps trying. */
  "repair-waiting": ["error", "error"],
  /** The member has repaired its data. `kept` lists the damaged files. */
  repaired: ["warn", "number", "from", "kept"],
  /** A restarted member delays an election, because absent peers may have log entries that the candidate lacks. */
  "tail-waiting": ["info"],
  /** The write-ahead log has lost acknowledged entries, which the leader sends again. */
  "tail-lost": ["warn", "index"],
  /** The member is converting the database of an earlier release at startup. */
  "state-migration": ["info", "step", "percent"],
  /** A follower needs a snapshot, because the leader no longer has the log entries that the follower lacks. */
  "snapshot-needed": ["info", "peer"],
  /** A snapshot transfer began or ended. */
  "snapshot-transfer": ["info", "peer", "step"],
  /** A snapshot transfer failed and is retried. */
  "snapshot-transfer-failed": ["warn", "peer", "error"],
  /** The member installed the leader's snapshot. */
  "snapshot-restored": ["info"],
  /** A snapshot could not be made or installed. */
  "snapshot-failed": ["warn", "error"],
  /** A scheduled backup was saved. */
  "backup-saved": ["info", "path"],
  /** A scheduled backup failed. */
  "backup-failed": ["error", "error"],
  /** A snapshot was added to the archive. */
  "archive-snapshot": ["info", "archive", "revision"],
  /** The archive has missed some writes, and continues from a new snapshot. */
  "archive-gap": ["warn", "archive", "revision"],
  /** The archive's location or secret is probably misconfigured. */
  "archive-doubtful": ["warn", "archive", "error"],
  /** The archive cannot be read or written. */
  "archive-failed": ["error", "archive", "error"],
  /** The member has stopped serving, because the lease on the archive was not renewed. */
  "archive-lease-lost": ["error", "archive"],
  /** The archive works again. */
  "archive-resumed": ["info", "archive"],
  /** An automatic recovery from the archive has made a step, which the message describes. */
  "archive-recovery": ["warn", "archive"],
  // --- Jobs of the application
  /** A job or other background work of the application has failed. */
  "job-failed": ["error", "error"],
  /** A scheduled run was lost or skipped. */
  "job-missed": ["warn", "schedule"],
  /** `close()` has been waiting for some seconds for the work or the voter that the message names. */
  "close-waiting": ["warn"],
  // --- Certificates and encryption
  /** A new certificate is in use. */
  "certificate-reloaded": ["info", "side"],
  /** Changed certificate files cannot be used. */
  "certificate-reload-failed": ["warn", "side", "error"],
  /** A certificate in use has a problem, which `error` describes. */
  "certificate-warning": ["warn", "side", "error"],
  /** The encryption keys were reloaded. */
  "encryption-keys-loaded": ["info", "keys"],
  /** The encryption keys could not be reloaded. */
  "encryption-keys-failed": ["error", "error"],
  /** An encryption key was removed, although stored values still need it. */
  "encryption-key-missing": ["error", "error"],
  /** A new key encrypts new values, or all stored values have been re-encrypted with it. */
  "encryption-changed": ["info"],
  /** A key rotation cannot proceed. */
  "encryption-blocked": ["warn", "error"],
  // --- Clients
  /** A client connection was rejected. */
  "client-rejected": ["info", "peer", "cause"],
  /** A client failed the TLS handshake. */
  "client-certificate-rejected": ["warn", "peer", "error"],
  /** A client was disconnected for too many pings. */
  "client-pings-too-often": ["warn", "peer"],
  /** A client did not respond to pings. */
  "client-unresponsive": ["info", "peer"],
  /** The member rejects new connections, because too many are open. */
  "connection-limit": ["warn", "url", "connectionsMax"],
  /** The member rejects new connections, because few file descriptors remain. */
  "descriptor-limit": ["warn", "url", "connectionsMax"],
  /** A web page of another origin called this member, and can read and write all keys. */
  "foreign-page-allowed": ["warn", "origin"],
  /** A request to Consul's API had unknown fields, which the member ignored. */
  "request-fields-ignored": ["warn", "path", "peer", "fields"],
  /** A response was dropped because its client did not read it. */
  "response-dropped": ["warn", "peer", "bytes"],
  /** A request was slow. */
  "request-slow": ["warn", "path", "peer", "durationMs"],
  /** A request or background task failed unexpectedly. */
  "internal-error": ["error", "error"],
  // --- The service registry
  /** A service instance was removed without a request from its own client. */
  "instance-removed": ["info"],
  /** The health of a service instance changed. */
  "instance-health": ["info"],
  /** A service instance is silent, but the registry delays its removal. */
  "instance-protected": ["warn"],
  /** The health of a service instance changes too often. */
  "instance-flapping": ["warn"],
  /** A service name does not work in DNS. */
  "service-name-invalid": ["warn"],
  /** A service ID has gained a second instance, or one is hidden or shown again: hosts share it, or a service has moved. */
  "service-id-shared": ["warn"],
  /** A member does not respond, so the other members took over its service instances. */
  "registry-peer-lost": ["warn", "peerId"],
  /** A member that `registry-peer-lost` reported responds again. */
  "registry-peer-back": ["info", "peerId"],
  /** The periodic comparison of the registry with a peer (anti-entropy) failed. */
  "registry-sync-failed": ["warn", "peerId", "error"],
  /** The process has stalled, so the registry postpones the expiry of instances. */
  "registry-stalled": ["warn", "pausedMs"],
  /** A peer's registry records are dated in the future. */
  "registry-clock-ahead": ["warn", "peerId", "offsetMs"],
  /** The registry forgot some removals early, because there were too many. A member that was down may bring those instances back. */
  "registry-removals-dropped": ["warn", "count"],
  /** The memory budget has no room for a registration. */
  "registry-full": ["warn"],
  /** The registry's journal was damaged, and the member has set it aside. */
  "registry-journal-damaged": ["warn", "error"],
  /** The registry's journal cannot be written. */
  "registry-journal-failed": ["warn", "error"],
  // --- Logs and traces
  /** The log files were reopened after SIGHUP. */
  "log-reopened": ["info"],
  /** Log lines were dropped, because the log's output did not accept them. */
  "log-lines-dropped": ["warn", "lines"],
  /** Audit lines were dropped, because the audit log's output did not accept them. */
  "audit-lines-dropped": ["error", "lines"],
  /** Traces cannot be exported. */
  "tracing-failed": ["warn", "error"],
  /** Traces are exported again. */
  "tracing-restored": ["info"],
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

/** The level of a line: that of its code, but a wait that only an operator can end is a warning. */
export function levelOfLine<Code extends LogEventCode>(
  code: Code,
  fields: Fields | undefined,
): (typeof logEvents)[Code][0] | "warn" {
  return code === "join-waiting" && fields?.["reason"] === "awaits-init" ? "warn" : levelOfCode(code);
}
