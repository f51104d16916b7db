/**
 * The messages of the releases that wrote no event codes, translated to today's codes and fields.
 *
 * This table is frozen: those logs do not change, and new lines are identified by their code.
 */

import type { FailureReason, LogEventCode } from "@quorate/foundation/log-events";
import type { Line, LineFields } from "../lines/line.ts";

/** A pattern's named groups become fields; the third element adds constant ones. */
type Row = readonly [code: LogEventCode, pattern: RegExp, fields?: LineFields];

/** In the order in which they are tried. */
const rows: readonly Row[] = [
  ["leader-changed", /^the leader is (?<peer>\S+)$/],
  ["election-started", /^campaigns$/],
  ["takeover-started", /^takes over leadership$/],
  ["became-leader", /^is leader now$/],
  ["became-candidate", /^is candidate now$/],
  ["became-follower", /^is follower now$/],
  ["process-stalled", /^the process was held up$/],
  ["peer-silent", /^(?<peer>\S+) does not answer$/],
  ["peer-active", /^(?<peer>\S+) answers$/],
  ["peer-unreachable", /^cannot connect to (?<peer>\S+)$/],
  ["vote-granted", /^votes for (?<peer>\S+)$/],
  ["vote-refused", /^refused (?<peer>\S+) its vote$/],
  ["vote-ignored", /^ignores that (?<peer>\S+) calls for votes/],
  ["stepped-down", /^no longer leads: (?<cause>.*)/],
  ["transfer-started", /^hands leadership over to (?<peer>\S+)$/],
  ["transfer-timed-out", /^(?<peer>\S+) did not take leadership over in time$/],
  ["quorum-lost", /^a majority is missing/],
  ["quorum-restored", /^a majority is there again/],
  ["heartbeat-late", /^heartbeats left late/],
  ["disk-stalled", /^the disk does not answer$/],
  ["disk-recovered", /^the disk answers again$/],
  ["disk-slow", /^a write of the log took long$/],
  ["request-slow", /^a request took long$/],
  // --- the process
  ["starting", /^starting$/],
  ["log-opened", /^opened its log$/],
  ["ready", /^ready to serve client requests$/],
  ["stopping", /^(?:SIG\w+: stops|shutdown requested by the parent process)$/],
  ["stop-forced", /^SIG\w+ again: ends at once$/],
  ["parent-exited", /^the program that started this member is gone/],
  ["stopped", /^stopped$/],
  ["member-failed", /^(?:quorate: )?the (?:member|core) end(?:s|ed): (?<error>.*)/s],
  ["uncaught-exception", /^a bug, please report it: (?<error>.*)/s],
  ["start-failed", /^quorate: (?<error>.*)/s],
  ["systemd-notify-failed", /^systemd (?:cannot be|was not) told /],
  // --- peers and membership
  ["peer-restarted", /^(?<peer>\S+) was started again$/],
  ["peer-rejected", /^refused a connection of (?<peer>\S+): (?<error>.*?)(?:\. [A-Z]|$)/],
  ["rejected-by-peer", /^(?<peer>\S+) refused this member: (?<error>.*?)(?:\. [A-Z]|$)/],
  ["handshake-failed", /^dropped a connection that no member made$/],
  ["messages-dropped", /^dropped messages for (?<peer>\S+)$/],
  ["configuration-changed", /^a new configuration is in force$/],
  ["removed", /^this member was removed from the cluster, and ends/],
  ["removed", /^membership: this member, .* was removed/],
  ["peer-other-incarnation", /^membership: (?<peer>\S+) .{0,40}has data of another birth/],
  ["bootstrap-mismatch", /^new, and waiting: (?<peer>[^\s,]+)[\s,].*began with another list of members/],
  ["isolated", /^isolated by an (?:administrator|operator)/],
  ["reinstated", /^no longer isolated$/],
  [
    "new-cluster-forced",
    /^(?:(?:a|no) new cluster was made|the new cluster continues|the revision was bumped)/,
  ],
  ["clock-offset", /^the clock of this machine is off/],
  ["peer-clock-offset", /^the clock of (?<peer>\S+) is off from this member's/],
  ["time-server-failed", /^the time server cannot be asked$/],
  // --- storage
  ["snapshot-needed", /^(?<peer>\S+) lags too far for the log/],
  ["snapshot-restored", /^took over the state of the leader$/],
  ["snapshot-failed", /^a snapshot failed$/],
  ["snapshot-transfer-failed", /^a snapshot (?:to|from) (?<peer>\S+) broke off/],
  ["alarm-raised", /^alarm (?<alarm>NOSPACE|CORRUPT) for (?:nobody in particular|(?<peer>.+))$/],
  ["alarm-cleared", /^the alarm (?<alarm>NOSPACE|CORRUPT) for (?:nobody in particular|(?<peer>.+)) is over$/],
  [
    "log-repaired",
    /^the log was repaired: (?<error>.*(?:was written in part|stray bits in unused space|left by an interrupted clean-up).*)/s,
    { repair: "torn-tail" },
  ],
  ["log-repaired", /^the log was repaired: (?<error>.*)/s],
  ["backup-failed", /^a backup failed: (?<error>.*)/s],
  // --- certificates, encryption and clients
  [
    "certificate-warning",
    /^(?:certificates|keeps its certificate) towards members: (?<error>.*)/,
    { side: "peer" },
  ],
  ["certificate-warning", /^(?:certificates|keeps its certificate) towards clients: (?<error>.*)/],
  ["client-certificate-rejected", /^a client did not get in: (?<error>.*)/],
  ["client-pings-too-often", /^a client pings too often/],
  ["descriptor-limit", /^refuses connections at (?<url>\S+): .*file descriptors/],
  ["connection-limit", /^refuses connections at (?<url>\S+): /],
  [
    "internal-error",
    /^(?:a request failed unexpectedly$|DNS: cannot |a (?:background task|change) of Consul's )/,
  ],
  ["encryption-key-missing", /^(?<error>values still need the encryption key .*)/],
  ["encryption-keys-failed", /^the encryption keys stay as they were: (?<error>.*)/s],
  // --- the service registry, logs and traces
  ["registry-stalled", /^this process slept for (?<pausedMs>\d+) ms/],
  ["registry-peer-lost", /^member (?<peerId>\w+) is not heard by anybody/],
  ["registry-sync-failed", /^member (?<peerId>\w+) does not exchange the registry's records/],
  ["registry-clock-ahead", /^the clock of member (?<peerId>\w+) is (?<offsetSeconds>\d+) s ahead/],
  ["registry-removals-dropped", /^\d+ removals were forgotten/],
  ["service-name-invalid", /^the services? ".*DNS/],
  ["log-lines-dropped", /^log lines were dropped/],
  ["audit-lines-dropped", /^lines of the audit log were dropped/],
  ["tracing-failed", /^(?:traces cannot be sent|no traces are made)/],
  // --- messages that begin with a name
  ["instance-protected", / is silent, and its removal is delayed: /],
  ["instance-flapping", /\) is (?:flapping|restless)/],
  ["registry-journal-damaged", /^(?<error>.*: it is kept as \S+\.damaged-\d+)/],
  ["registry-journal-failed", /^(?<error>.*)\. Until it can, this member acknowledges no change/],
  ["encryption-blocked", /^(?<error>.* is not used yet.*)/],
  [
    "configuration-warning",
    /^(?:--|(?:ETCD|QUORATE)_\w+|a shell is the first process|the address space is limited)| (?:has no|without) effect\b| names all interfaces/,
  ],
];

/** For a rejection whose `cause` field was lost, as when a collector keeps only the message. */
const rejectionCauses = [
  ["removed", /was removed|lost its majority/],
  ["certificate", /certificate/],
  ["wrongCluster", /cluster/],
] as const;

/** Only the start of a message is matched, which bounds the time of every pattern. */
const messageCharactersMax = 1024;

/** The fields that the line would have today, `event` included; null if it is unknown. */
export function legacyFieldsOf({ message, fields, level }: Line): LineFields | null {
  const text = message.slice(0, messageCharactersMax);
  for (const [event, pattern, constants] of rows) {
    const match = pattern.exec(text);
    if (match === null) continue;
    // A failed start is logged with its bare error, which may begin with a flag.
    if (level === "fatal" && event === "configuration-warning") break;
    const { offsetSeconds, ...groups } = match.groups ?? {};
    const offset = offsetSeconds === undefined ? {} : { offsetMs: Number(offsetSeconds) * 1000 };
    const isRejection = event === "peer-rejected" || event === "rejected-by-peer";
    const cause = isRejection ? rejectionCauses.find((each) => each[1].test(text))?.[0] : undefined;
    return { cause, ...fields, ...groups, ...constants, ...offset, event };
  }
  return level === "fatal" ? { event: "start-failed", error: text } : null;
}

const reasons: readonly (readonly [FailureReason, RegExp])[] = [
  ["address-in-use", /^cannot listen on .*(?:the port is in use|is in use or no socket)/],
  ["address-unavailable", /^cannot listen\b/],
  ["data-locked", / is in use by another running member/],
  ["wrong-data", / belongs to another member or another cluster| holds data of etcd/],
  ["data-missing", /knows this member, but its disk is empty/],
  ["other-incarnation", /another birth of the cluster/],
  ["removed", /was removed from the cluster/],
  ["newer-format", /written in format version \d+|has format \d+, (?:known|but)/],
  ["disk-full", /the disk is full|Free space on this volume|: make room there/],
  ["read-only-disk", /its file system is read-only/],
  ["permission-denied", /this user may not write there/],
  ["address-space", /the address space of this process/],
  ["encryption-key", /encryption[ -]key/],
  ["certificate", /certificate|\.(?:pem|crt|cer)\b/],
  ["corrupt-state", /MDB_(?:CORRUPTED|INVALID|PAGE_NOTFOUND)|\.mdb\b.*(?:damaged|corrupt|checksum)/],
  ["corrupt-snapshot", /\bsnapshot-[\da-f]{16}.*(?:damaged|corrupt|checksum|Do not start this member again)/],
  ["corrupt-log", /Do not start this member again with this data/],
  ["bad-configuration", /^(?:--[a-z]|(?:ETCD|QUORATE)_[A-Z]|unknown flag)/],
];

/** Classifies the error text of a failure whose line states no reason. */
export function legacyReasonOf(error: string): FailureReason {
  const text = error.slice(0, messageCharactersMax);
  return reasons.find(([, pattern]) => pattern.test(text))?.[0] ?? "other";
}
