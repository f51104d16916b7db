/**
 * Turns the events of a member and its parts into log lines.
 *
 * An event that has no row becomes a `debug` line with its plain fields; a `null` row means no line. Entries and messages
 * carry client data, so nested values are never printed as they come.
 */

import { connectionErrorOf, describeVolume } from "@quorate/foundation";
import type { CodedLine } from "@quorate/foundation/log-events";
import type { SourcedEvent } from "@quorate/member";
import { settingName } from "@quorate/member/terms";
import { MessageType, Role, roleName } from "@quorate/raft";
import { type Alarm, AlarmType, type StoreEvent } from "@quorate/store";
import { failureReasonOf } from "../failure-reason.ts";

/** A member's name; its ID in hexadecimal while the name is unknown. */
export type NameOf = (id: number) => string;

/** An event of any part of a server. */
export type LoggedEvent = { readonly source: string; readonly event: { readonly kind: string } };

type Source = SourcedEvent["source"];
type EventOf<From extends Source> = Extract<SourcedEvent, { source: From }>["event"];
/** The variant that has a kind, also where several kinds share one. */
type OfKind<Event, Kind> = Event extends { readonly kind: infer Kinds }
  ? Kind extends Kinds
    ? Event
    : never
  : never;
/** Null: the event gets the default `debug` line. */
type Row<Event> = (event: Event, nameOf: NameOf) => CodedLine | null;
type Table<Event extends { readonly kind: string }> = {
  readonly [Kind in Event["kind"]]?: Row<OfKind<Event, Kind>> | null;
};

const { round } = Math;
/** A shorter stall is a garbage collection. */
const stallMsMin = 500;
/** Followers that get no heartbeat for this long may elect another leader. */
const latenessMsMin = 150;
/** A write that takes this long may delay an election, and delays every client that writes. */
const slowWriteMsMin = 200;
const voteRefusals = [
  "none",
  "stale term",
  "already voted",
  "leader known",
  "last term behind",
  "log shorter",
];

const stateSources = {
  own: "its own state",
  "own-snapshot": "its own snapshot",
  peer: "the snapshot of a peer",
  reconstructed: "a state that was reconstructed from the members' damaged copies",
} as const;

const memberLines: Table<EventOf<"member">> = {
  // A member that lost its leader next logs an election or the loss of quorum.
  "leader-changed": ({ lead }, nameOf) =>
    lead === 0
      ? ["debug", "no leader is known"]
      : ["leader-changed", `the leader is ${nameOf(lead)}`, { peer: nameOf(lead) }],
  "quorum-lost": ({ sinceMs }) => [
    "quorum-lost",
    "no quorum: only serializable reads are served",
    { sinceMs: round(sinceMs) },
  ],
  "quorum-regained": ({ lostMs }) => ["quorum-restored", "quorum restored", { lostMs: round(lostMs) }],
  paused: ({ pausedMs }) =>
    pausedMs < stallMsMin ? null : ["process-stalled", "the process stalled", { pausedMs: round(pausedMs) }],
  "disk-write": ({ entries, durationMs }) =>
    durationMs < slowWriteMsMin
      ? null
      : ["disk-slow", "slow write to the write-ahead log", { entries, durationMs: round(durationMs) }],
  "heartbeat-late": ({ lateMs }) =>
    lateMs < latenessMsMin
      ? null
      : [
          "heartbeat-late",
          "heartbeats were sent late: this leader's disk or CPU is slow",
          { lateMs: round(lateMs) },
        ],
  "disk-stalled": ({ forMs }) => ["disk-stalled", "the disk is not responding", { forMs: round(forMs) }],
  "disk-recovered": ({ afterMs }) => [
    "disk-recovered",
    "the disk is responding again",
    { afterMs: round(afterMs) },
  ],
  "room-low": ({ volume }) => [
    "disk-space-low",
    "a volume is nearly full: free some space or enlarge it, before writes are rejected",
    { freeBytes: volume.freeBytes, error: describeVolume(volume) },
  ],
  "room-exhausted": ({ volume }) => [
    "disk-space-exhausted",
    "a volume is full: writes that need room are rejected until you free some space or enlarge it",
    { freeBytes: volume.freeBytes, error: describeVolume(volume) },
  ],
  "room-restored": ({ former }) => [
    "disk-space-restored",
    former === "full" ? "the volume has room for writes again" : "the volume is no longer nearly full",
  ],
  "peer-suspected": ({ peer, silentMs }, nameOf) => [
    "debug",
    `${nameOf(peer)} is suspected to be down`,
    { silentMs: round(silentMs) },
  ],
  "peer-failed": ({ peer, silentMs }, nameOf) => [
    "peer-silent",
    `${nameOf(peer)} is not responding`,
    { peer: nameOf(peer), silentMs: round(silentMs) },
  ],
  "peer-alive": ({ peer, silentMs }, nameOf) => [
    "peer-active",
    `${nameOf(peer)} is responding`,
    { peer: nameOf(peer), silentMs: round(silentMs) },
  ],
  "clock-offset": ({ peer, offsetMs }, nameOf) => [
    "peer-clock-offset",
    `the clock of ${nameOf(peer)} differs from this member's: check the time service on both`,
    { peer: nameOf(peer), offsetMs: round(offsetMs) },
  ],
  "clock-agrees": ({ peer, offsetMs }, nameOf) => [
    "peer-clock-agrees",
    `the clock of ${nameOf(peer)} agrees with this member's again`,
    { peer: nameOf(peer), offsetMs: round(offsetMs) },
  ],
  "snapshot-restored": ({ index, bytes }) => [
    "snapshot-restored",
    "installed the leader's snapshot",
    { upTo: index, bytes },
  ],
  "snapshot-failed": ({ index, message }) => [
    "snapshot-failed",
    "a snapshot failed",
    { upTo: index, error: message },
  ],
  membership({ step, message, peer = 0, cause }, nameOf) {
    const text = `membership: ${message}`;
    if (step === "removed") return ["removed", text, { step }];
    if (step === "other-birth") return ["peer-other-incarnation", text, { step, peer: nameOf(peer) }];
    if (step === "identity-conflict")
      return [step, `identity conflict: ${message}`, { error: message, ...(cause && { reason: cause }) }];
    if (step === "handover-failed" || step === "close-waiting") return [step, message];
    if (step === "voters-differ") return ["configuration-warning", message];
    if (step === "moved" || step === "publish")
      return ["membership-conflict", text, { step, error: message }];
    return ["membership-step", text, { step }];
  },
  isolated({ on, by }) {
    const fields = by === undefined ? {} : { by };
    return on
      ? ["isolated", "isolated by an operator", fields]
      : ["reinstated", "no longer isolated", fields];
  },
  "bootstrap-waiting": ({ unheard, otherList, silent }) =>
    otherList.length === 0
      ? [
          "bootstrap-waiting",
          `waiting for the other members to bootstrap the cluster${silent.length === 0 ? "" : `: no response from ${silent.join(", ")}. Start those members. If this member had data, check its volume. If this is the first start and they cannot run, run \`quorate init ${silent.map((address) => `--without ${address}`).join(" ")}\``}`,
          { unheard },
        ]
      : [
          "bootstrap-mismatch",
          `cannot bootstrap: ${otherList.join(", ")} started with a different member list; all members need the same --initial-cluster and, if restored, the same snapshot. All or none need a --root-password-file`,
          { peer: otherList[0], unheard },
        ],
  "join-waiting": ({ reason, cause }) => [
    "join-waiting",
    `waiting to join or bootstrap a cluster: ${reason}`,
    { error: reason, ...(cause && { reason: cause }) },
  ],
  "data-set-aside": ({ paths, cause }) => [
    "data-set-aside",
    `${cause === "outdated" ? "this member's cluster has given way to another" : "the cluster has removed this member"}, so it joins with a new ID. Its former data is in ${paths.join(" and ")}, and can be deleted`,
    { paths, ...(cause && { reason: cause }) },
  ],
  "started-empty": () => [
    "started-empty",
    "the temporary replicas have founded a cluster, with an empty store",
    {},
  ],
  "members-given-up": ({ message }) => ["members-given-up", message, {}],
  autopilot: ({ reason }) => ["autopilot-acted", `autopilot: ${reason}`, { decision: reason }],
  "damage-found": ({ message, cause }) => [
    "damage-found",
    `a background scan found damage: ${message}`,
    { reason: failureReasonOf(cause), error: message },
  ],
  "repair-needed": ({ message }) => [
    "repair-needed",
    `this member stops serving, to repair its data: ${message}`,
    { error: message },
  ],
  "repair-started": ({ number, message }) => [
    "repair-started",
    `repairing this member's data: ${message}`,
    { number, error: message },
  ],
  "repair-waiting": ({ reason }) => [
    "repair-waiting",
    `the repair is waiting: ${reason}. Start the other members; if no good copy exists, restore a backup, or start with ${settingName("--auto-repair=false")} to serve what is intact`,
    { error: reason },
  ],
  "tail-waiting": ({ peers }) => [
    "tail-waiting",
    `delaying the election for a limited time: ${peers.join(", ")} may have log entries that the candidate lacks`,
    {},
  ],
  "tail-lost": ({ index }) => [
    "tail-lost",
    `the log has lost acknowledged entries up to ${index}, and gets them back from the other members. Check the disk, unless an older copy of the data was put back`,
    { index },
  ],
  repaired: ({ number, from, fetchedEntries, kept, durationMs }) => [
    "repaired",
    `repaired this member's data with ${stateSources[from]}; check its disk`,
    { number, from, fetchedEntries, kept, durationMs: round(durationMs) },
  ],
  "scrub-finished": ({ bytes, damaged, durationMs }) => [
    "scrub-finished",
    damaged === 0 ? "verified the data on disk" : "finished verifying the data on disk, which is damaged",
    { bytes, damaged, durationMs: round(durationMs) },
  ],
  recovered: ({ message, repair = "unknown" }) => [
    "log-repaired",
    `the log was repaired: ${message}`,
    { repair, error: message },
  ],
  failed: ({ message, cause }) => [
    "member-failing",
    `the member cannot continue: ${message}`,
    { reason: failureReasonOf(cause), error: message },
  ],
};

const raftLines: Table<EventOf<"raft">> = {
  started: ({ id, lastIndex, lastTerm }) => [
    "log-opened",
    "opened the write-ahead log",
    { memberId: id.toString(16), lastIndex, lastTerm },
  ],
  "campaign-started": ({ transfer }) =>
    transfer ? ["takeover-started", "taking over leadership"] : ["election-started", "starting an election"],
  "role-changed"({ role }) {
    const message = `became ${roleName(role)}`;
    if (role === Role.leader) return ["became-leader", message];
    if (role === Role.candidate) return ["became-candidate", message];
    return role === Role.follower ? ["became-follower", message] : null;
  },
  "higher-term-seen": ({ from, messageTerm }, nameOf) => [
    "debug",
    `received a higher term from ${nameOf(from)}`,
    { messageTerm },
  ],
  // A pre-vote is not binding.
  "vote-granted": ({ type, candidate, candidateTerm }, nameOf) =>
    type === MessageType.MsgVote
      ? ["vote-granted", `voted for ${nameOf(candidate)}`, { peer: nameOf(candidate), candidateTerm }]
      : ["debug", `would vote for ${nameOf(candidate)}`, { candidateTerm }],
  "vote-ignored": ({ candidate, candidateTerm }, nameOf) => [
    "vote-ignored",
    `ignored a vote request from ${nameOf(candidate)}: the leader is active`,
    { peer: nameOf(candidate), candidateTerm },
  ],
  "vote-refused": ({ candidate, refusal, candidateTerm, candidateLastIndex, lastIndex }, nameOf) => [
    "vote-refused",
    `refused to vote for ${nameOf(candidate)}`,
    { peer: nameOf(candidate), cause: voteRefusals[refusal], candidateTerm, candidateLastIndex, lastIndex },
  ],
  "stepped-down"(event) {
    const cause = event.cause.replace("-", " ");
    return ["stepped-down", `stepped down as leader: ${cause}`, { cause }];
  },
  "config-switched": ({ config: { voters, votersOutgoing, learners } }, nameOf) => [
    "configuration-changed",
    "the cluster configuration changed",
    {
      voters: voters.map(nameOf),
      ...(votersOutgoing.length === 0 ? {} : { outgoing: votersOutgoing.map(nameOf) }),
      ...(learners.length === 0 ? {} : { learners: learners.map(nameOf) }),
    },
  ],
  "transfer-started": ({ transferee }, nameOf) => [
    "transfer-started",
    `transferring leadership to ${nameOf(transferee)}`,
    { peer: nameOf(transferee) },
  ],
  "transfer-timed-out": ({ transferee }, nameOf) => [
    "transfer-timed-out",
    `the leadership transfer to ${nameOf(transferee)} timed out`,
    { peer: nameOf(transferee) },
  ],
  "snapshot-sent": ({ peer, snapshot }, nameOf) => [
    "snapshot-needed",
    `${nameOf(peer)} is too far behind for the log and needs a snapshot`,
    { peer: nameOf(peer), upTo: snapshot.index },
  ],
  "message-received": null,
  "message-queued": null,
  failed: ({ message }) => [
    "member-failing",
    `Raft cannot continue: ${message}`,
    { reason: "other", error: message },
  ],
};

/** The store's other events describe what clients do. */
const storeLines: Table<StoreEvent> = {
  "alarm-raised"({ alarm }, nameOf) {
    const fields = alarmFields(alarm, nameOf);
    return ["alarm-raised", `alarm ${fields.alarm} is active for ${fields.peer ?? "the cluster"}`, fields];
  },
  "alarm-cleared"({ alarm }, nameOf) {
    const fields = alarmFields(alarm, nameOf);
    return [
      "alarm-cleared",
      `alarm ${fields.alarm} was disarmed for ${fields.peer ?? "the cluster"}`,
      fields,
    ];
  },
  "auth-changed": null,
  "auth-token": null,
  "auth-token-ended": null,
  "lease-changed": null,
  "lease-removed": null,
  "encryption-changed"({ encryption: { prefixes, keys, isSwept } }) {
    const under = prefixes.map((prefix) => Buffer.from(prefix).toString()).join(", ");
    const id = keys.at(-1)?.id ?? "";
    return [
      "encryption-changed",
      isSwept
        ? `all values under ${under} are encrypted with the key "${id}"; quorate encryption status shows when older keys can be removed`
        : `values under ${under} are encrypted with the key "${id}" from now on; older ones follow`,
    ];
  },
  compacted: ({ compactRevision }) => [
    "compacted",
    "compacted the key history",
    { revision: compactRevision },
  ],
  migration({ step, doneRecords, totalRecords }) {
    const percent = totalRecords === 0 ? 100 : Math.floor((100 * doneRecords) / totalRecords);
    const texts = {
      begun: `${doneRecords === 0 ? "migrating" : "continuing to migrate"} the state to format 4; the member starts afterwards`,
      progress: `migrated ${percent} % of the state`,
      done: "migrated the state to format 4; earlier releases can no longer open it",
    };
    return ["state-migration", texts[step], { step, percent }];
  },
  damaged: ({ message }) => ["state-damaged", message, { error: message }],
  flushed: null,
  restored: null,
};

const transportLines: Table<EventOf<"transport">> = {
  connected: ({ peer, lane, direction, address, version }, nameOf) => [
    "debug",
    `connected with ${nameOf(peer)}`,
    { lane, direction, address, version },
  ],
  disconnected: ({ peer, lane, direction, cause, text }, nameOf) => [
    "debug",
    `disconnected from ${nameOf(peer)}`,
    { lane, direction, cause, error: text },
  ],
  "dial-failed": ({ peer, address, cause, text }, nameOf) => [
    // A member that is down refuses connections all the time; `peer-silent` reports that with the error.
    /ECONNREFUSED|ECONNRESET/.test(text) ? "debug" : "peer-unreachable",
    `cannot connect to ${nameOf(peer)}`,
    { peer: nameOf(peer), address, cause, error: text, errorClass: connectionErrorOf(text) },
  ],
  "name-unresolved": ({ peer, address, text }, nameOf) => [
    "peer-name-unresolved",
    `the host name of ${nameOf(peer)} does not resolve, so it is reachable only after it has connected; check its DNS record`,
    { peer: nameOf(peer), address, error: text },
  ],
  "peer-refused": ({ peer, address, cause, text, remedy }, nameOf) => [
    "peer-rejected",
    `rejected a connection from ${nameOf(peer)}: ${text}. ${remedy}`,
    { peer: nameOf(peer), address, cause, error: text },
  ],
  "refused-by-peer": ({ peer, address, cause, text, remedy }, nameOf) => [
    "rejected-by-peer",
    `${peer === 0 ? "another member" : nameOf(peer)} rejected this member: ${text}. ${remedy}`,
    { peer: nameOf(peer), address, cause, error: text },
  ],
  "stranger-dropped": ({ address, cause, text }) => [
    "handshake-failed",
    "dropped a peer connection that failed its handshake",
    { address, cause, error: text },
  ],
  "peer-restarted": ({ peer }, nameOf) => [
    "peer-restarted",
    `${nameOf(peer)} restarted`,
    { peer: nameOf(peer) },
  ],
  "messages-dropped": ({ peer, lane, cause, count }, nameOf) => [
    "messages-dropped",
    `dropped messages for ${nameOf(peer)}`,
    { peer: nameOf(peer), lane, cause, count },
  ],
  "tls-reloaded": ({ subject, validTo }) => [
    "certificate-reloaded",
    "using a new peer certificate",
    { side: "peer", subject, validTo },
  ],
  "tls-reload-failed": ({ text }) => [
    "certificate-reload-failed",
    `keeping the previous peer certificate: ${text}`,
    { side: "peer", error: text },
  ],
  "tls-warning": ({ text }) => [
    "certificate-warning",
    `peer certificates: ${text}`,
    { side: "peer", error: text },
  ],
  "snapshot-sending": snapshotLine("sending", "to"),
  "snapshot-sent": snapshotLine("sent", "to"),
  "snapshot-receiving": snapshotLine("receiving", "from"),
  "snapshot-received": snapshotLine("received", "from"),
  "snapshot-failed": ({ peer, direction, text }, nameOf) => [
    "snapshot-transfer-failed",
    `a snapshot transfer ${direction === "out" ? "to" : "from"} ${nameOf(peer)} failed and will be retried`,
    { peer: nameOf(peer), error: text },
  ],
};

const storageLines: Table<EventOf<"storage">> = {
  "batch-durable": null,
  marked: null,
  "spare-failed": ({ error }) => [
    "disk-space-low",
    "cannot allocate the next segment of the write-ahead log",
    { reason: failureReasonOf(error), error: error.message },
  ],
};

function snapshotLine(
  step: string,
  preposition: string,
): Row<{ readonly peer: number; readonly totalBytes: number; readonly offset?: number }> {
  return ({ peer, totalBytes, offset = 0 }, nameOf) => [
    "snapshot-transfer",
    `${step} a snapshot ${preposition} ${nameOf(peer)}`,
    { peer: nameOf(peer), step, bytes: totalBytes, ...(offset === 0 ? {} : { from: offset }) },
  ];
}

function alarmFields({ alarm, memberId }: Alarm, nameOf: NameOf): { alarm: string; peer?: string } {
  return {
    alarm: alarm === AlarmType.noSpace ? "NOSPACE" : "CORRUPT",
    ...(memberId === 0n ? {} : { peer: nameOf(Number(memberId)) }),
  };
}

type AnyTable = Readonly<Record<string, Row<{ readonly kind: string }> | null | undefined>>;

const tables: Readonly<Record<string, AnyTable>> = {
  member: memberLines as AnyTable,
  raft: raftLines as AnyTable,
  transport: transportLines as AnyTable,
  storage: storageLines as AnyTable,
  store: storeLines as AnyTable,
};

/** The event as a line; null if it has none, or only a `debug` line and those are not wanted. */
export function eventLine(
  { source, event }: LoggedEvent,
  nameOf: NameOf,
  wantsDebug: boolean,
): CodedLine | null {
  const row = tables[source]?.[event.kind];
  if (row === null) return null;
  const line = row?.(event, nameOf) ?? null;
  if (line !== null && line[0] !== "debug") return line;
  if (!wantsDebug) return null;
  const plain = Object.entries(event).filter(([name, value]) => name !== "kind" && typeof value !== "object");
  return line ?? ["debug", event.kind.replaceAll("-", " "), { source, ...Object.fromEntries(plain) }];
}
