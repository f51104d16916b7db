/**
 * Which event becomes which log line: the one table between events as data and the log.
 *
 * `debug`: what happens all the time. `info`: what an operator would like to have known afterwards. `warn`: what somebody
 * should look at. `error`: what ends the member. An event that is not in the table is a `debug` line with its plain fields. `null`: never a line. Entries and messages carry
 * what clients store, so nothing nested is ever printed as it comes.
 */

import type { SourcedEvent } from "@quorate/member";
import { MessageType, roleName } from "@quorate/raft";
import { type Alarm, AlarmType, type StoreEvent } from "@quorate/store";
import type { LogLevel } from "../settings/log-settings.ts";
import type { LogFields } from "./log.ts";

/** A line. */
export type EventLine = { readonly level: LogLevel; readonly message: string; readonly fields: LogFields };

/** A member's name; its ID in hexadecimal while the name is unknown. */
export type NameOf = (id: number) => string;

type Source = SourcedEvent["source"];
type EventOf<From extends Source> = Extract<SourcedEvent, { source: From }>["event"];
/** The variant that has a kind, also where several kinds share one. */
type OfKind<Event, Kind> = Event extends { readonly kind: infer Kinds }
  ? Kind extends Kinds
    ? Event
    : never
  : never;
type Row<Event> = {
  readonly level: LogLevel | ((event: Event) => LogLevel);
  readonly message: string | ((event: Event, nameOf: NameOf) => string);
  readonly fields?: (event: Event, nameOf: NameOf) => LogFields;
};
type Table<Event extends { readonly kind: string }> = {
  readonly [Kind in Event["kind"]]?: Row<OfKind<Event, Kind>> | null;
};

const rounded = (ms: number): number => Math.round(ms);
/** A process that is held up this long is worth a line; less is a garbage collection. */
const pauseToTellMs = 500;
/** Followers that do not hear their leader for so long may elect another one. */
const latenessToTellMs = 150;
/** A write that takes this long may hold up an election, and holds up everybody who writes. */
const writeToTellMs = 200;
const voteRefusals = [
  "none",
  "stale term",
  "already voted",
  "leader known",
  "last term behind",
  "log shorter",
];

const memberLines: Table<EventOf<"member">> = {
  "leader-changed": {
    // Who lost its leader says next that it campaigns, or that a majority is missing.
    level: ({ lead }) => (lead === 0 ? "debug" : "info"),
    message: ({ lead }, nameOf) => (lead === 0 ? "no leader is known" : `the leader is ${nameOf(lead)}`),
  },
  "quorum-lost": {
    level: "warn",
    message: "a majority is missing: only serializable reads are answered",
    fields: ({ sinceMs }) => ({ sinceMs: rounded(sinceMs) }),
  },
  "quorum-regained": {
    level: "info",
    message: "a majority is there again",
    fields: ({ lostMs }) => ({ lostMs: rounded(lostMs) }),
  },
  paused: {
    level: ({ pausedMs }) => (pausedMs >= pauseToTellMs ? "warn" : "debug"),
    message: "the process was held up",
    fields: ({ pausedMs }) => ({ pausedMs: rounded(pausedMs) }),
  },
  "disk-write": {
    level: ({ durationMs }) => (durationMs >= writeToTellMs ? "warn" : "debug"),
    message: ({ durationMs }) =>
      durationMs >= writeToTellMs ? "a write of the log took long" : "disk write",
    fields: ({ entries, durationMs }) =>
      durationMs >= writeToTellMs
        ? { entries, durationMs: rounded(durationMs) }
        : { source: "member", entries, durationMs },
  },
  "heartbeat-late": {
    level: ({ lateMs }) => (lateMs >= latenessToTellMs ? "warn" : "debug"),
    message: "heartbeats left late: the disk or the processor of this leader is slow",
    fields: ({ lateMs }) => ({ lateMs: rounded(lateMs) }),
  },
  "disk-stalled": {
    level: "warn",
    message: "the disk does not answer",
    fields: ({ forMs }) => ({ forMs: rounded(forMs) }),
  },
  "disk-recovered": {
    level: "info",
    message: "the disk answers again",
    fields: ({ afterMs }) => ({ afterMs: rounded(afterMs) }),
  },
  "peer-suspected": peerLine("debug", "is suspected: nothing was heard of it"),
  "peer-failed": peerLine("warn", "does not answer"),
  "peer-alive": peerLine("info", "answers"),
  "clock-offset": clockLine("warn", "is off from this member's: check the time service of both"),
  "clock-agrees": clockLine("info", "agrees with this member's again"),
  "election-window": {
    level: "debug",
    message: "the election window follows what is measured",
    fields: ({ lowMs, highMs }) => ({ lowMs: rounded(lowMs), highMs: rounded(highMs) }),
  },
  "snapshot-restored": {
    level: "info",
    message: "took over the state of the leader",
    fields: ({ index, bytes }) => ({ upTo: index, bytes }),
  },
  "snapshot-failed": {
    level: "warn",
    message: "a snapshot failed",
    fields: ({ index, message }) => ({ upTo: index, error: message }),
  },
  membership: {
    level: "info",
    message: ({ message }) => `membership: ${message}`,
    fields: ({ step }) => ({ step }),
  },
  isolated: {
    level: "warn",
    message: ({ on }) => (on ? "isolated by an administrator" : "no longer isolated"),
    fields: ({ by }) => (by === undefined ? {} : { by }),
  },
  "bootstrap-waiting": {
    level: ({ otherList }) => (otherList.length === 0 ? "info" : "warn"),
    message: ({ otherList }) =>
      otherList.length === 0
        ? "new, and waiting to hear from the other members"
        : `new, and waiting: ${otherList.join(", ")} began with another list of members; --initial-cluster must be the same for all, and so must the snapshot that they were restored from, if any`,
    fields: ({ unheard }) => ({ unheard }),
  },
  recovered: { level: "warn", message: ({ message }) => `the log was repaired: ${message}` },
  failed: { level: "error", message: ({ message }) => `the member ends: ${message}` },
};

const raftLines: Table<EventOf<"raft">> = {
  started: {
    level: "info",
    message: "opened its log",
    fields: ({ lastIndex, lastTerm }) => ({ lastIndex, lastTerm }),
  },
  "campaign-started": {
    level: "info",
    message: ({ transfer }) => (transfer ? "takes over leadership" : "campaigns"),
  },
  "role-changed": {
    level: "info",
    message: ({ role }) => `is ${roleName(role)} now`,
  },
  "higher-term-seen": {
    level: "debug",
    message: ({ from }, nameOf) => `heard of a higher term from ${nameOf(from)}`,
    fields: ({ messageTerm }) => ({ messageTerm }),
  },
  "vote-granted": {
    // Before an election members say for whom they would vote: that binds nobody.
    level: ({ type }) => (type === MessageType.MsgVote ? "info" : "debug"),
    message: ({ type, candidate }, nameOf) =>
      `${type === MessageType.MsgVote ? "votes" : "would vote"} for ${nameOf(candidate)}`,
    fields: ({ candidateTerm }) => ({ candidateTerm }),
  },
  "vote-ignored": {
    level: "info",
    message: ({ candidate }, nameOf) =>
      `ignores that ${nameOf(candidate)} calls for votes: a leader is heard`,
    fields: ({ candidateTerm }) => ({ candidateTerm }),
  },
  "vote-refused": {
    level: "info",
    message: ({ candidate }, nameOf) => `refused ${nameOf(candidate)} its vote`,
    fields: ({ refusal, candidateTerm, candidateLastIndex, lastIndex }) => ({
      cause: voteRefusals[refusal],
      candidateTerm,
      candidateLastIndex,
      lastIndex,
    }),
  },
  "stepped-down": { level: "warn", message: ({ cause }) => `no longer leads: ${cause.replace("-", " ")}` },
  "config-switched": {
    level: "info",
    message: "a new configuration is in force",
    fields: ({ config: { voters, votersOutgoing, learners } }, nameOf) => ({
      voters: voters.map(nameOf),
      ...(votersOutgoing.length === 0 ? {} : { outgoing: votersOutgoing.map(nameOf) }),
      ...(learners.length === 0 ? {} : { learners: learners.map(nameOf) }),
    }),
  },
  "transfer-started": {
    level: "info",
    message: ({ transferee }, nameOf) => `hands leadership over to ${nameOf(transferee)}`,
  },
  "transfer-timed-out": {
    level: "warn",
    message: ({ transferee }, nameOf) => `${nameOf(transferee)} did not take leadership over in time`,
  },
  "snapshot-sent": {
    level: "info",
    message: ({ peer }, nameOf) => `${nameOf(peer)} lags too far for the log: it gets a snapshot`,
    fields: ({ snapshot }) => ({ upTo: snapshot.index }),
  },
  "message-received": null,
  "message-queued": null,
  failed: { level: "error", message: ({ message }) => `the core ends: ${message}` },
};

/** Of the store only what somebody must do something about: its other events tell of what clients do. */
const storeLines: Table<StoreEvent> = {
  "alarm-raised": {
    level: "warn",
    message: ({ alarm }, nameOf) => `alarm ${alarmName(alarm)} for ${ownerName(alarm, nameOf)}`,
  },
  "alarm-cleared": {
    level: "info",
    message: ({ alarm }, nameOf) => `the alarm ${alarmName(alarm)} for ${ownerName(alarm, nameOf)} is over`,
  },
  "auth-changed": null,
  "auth-token": null,
  "lease-changed": null,
  "lease-removed": null,
  "encryption-changed": {
    level: "info",
    message: ({ encryption: { prefixes, keys, isSwept } }) => {
      const under = prefixes.map((prefix) => Buffer.from(prefix).toString()).join(", ");
      const id = keys.at(-1)?.id ?? "";
      return isSwept
        ? `all values under ${under} are encrypted with the key "${id}"; quorate encryption status shows when older keys can be removed`
        : `values under ${under} are encrypted with the key "${id}" from now on; older ones follow`;
    },
  },
  compacted: null,
  flushed: null,
  restored: null,
};

const transportLines: Table<EventOf<"transport">> = {
  connected: {
    level: "debug",
    message: ({ peer }, nameOf) => `connected with ${nameOf(peer)}`,
    fields: ({ lane, direction, address, version }) => ({ lane, direction, address, version }),
  },
  disconnected: {
    level: "debug",
    message: ({ peer }, nameOf) => `disconnected from ${nameOf(peer)}`,
    fields: ({ lane, direction, cause, text }) => ({ lane, direction, cause, error: text }),
  },
  "dial-failed": {
    // A member that is down refuses connections all the time; "does not answer" has told it.
    level: ({ text }) => (/ECONNREFUSED|ECONNRESET/.test(text) ? "debug" : "warn"),
    message: ({ peer }, nameOf) => `cannot connect to ${nameOf(peer)}`,
    fields: ({ address, cause, text }) => ({ address, cause, error: text }),
  },
  "peer-refused": {
    level: "warn",
    message: ({ peer, text, remedy }, nameOf) =>
      `refused a connection of ${nameOf(peer)}: ${text}. ${remedy}`,
    fields: ({ address, cause }) => ({ address, cause }),
  },
  "refused-by-peer": {
    level: "warn",
    message: ({ peer, text, remedy }, nameOf) => `${nameOf(peer)} refused this member: ${text}. ${remedy}`,
    fields: ({ address, cause }) => ({ address, cause }),
  },
  "stranger-dropped": {
    level: "warn",
    message: "dropped a connection that no member made",
    fields: ({ address, cause, text }) => ({ address, cause, error: text }),
  },
  "peer-restarted": { level: "info", message: ({ peer }, nameOf) => `${nameOf(peer)} was started again` },
  "messages-dropped": {
    level: "warn",
    message: ({ peer }, nameOf) => `dropped messages for ${nameOf(peer)}`,
    fields: ({ lane, cause, count }) => ({ lane, cause, count }),
  },
  "tls-reloaded": {
    level: "info",
    message: "uses a new certificate towards members",
    fields: ({ subject, validTo }) => ({ subject, validTo }),
  },
  "tls-reload-failed": {
    level: "warn",
    message: ({ text }) => `keeps its certificate towards members: ${text}`,
  },
  "tls-warning": { level: "warn", message: ({ text }) => `certificates towards members: ${text}` },
  "snapshot-sending": snapshotLine("info", "sends a snapshot to"),
  "snapshot-sent": snapshotLine("info", "sent a snapshot to"),
  "snapshot-receiving": snapshotLine("info", "receives a snapshot from"),
  "snapshot-received": snapshotLine("info", "received a snapshot from"),
  "snapshot-failed": {
    level: "warn",
    message: ({ peer, direction }, nameOf) =>
      `a snapshot ${direction === "out" ? "to" : "from"} ${nameOf(peer)} broke off and is tried again`,
    fields: ({ text }) => ({ error: text }),
  },
};

const storageLines: Table<EventOf<"storage">> = {
  "batch-durable": null,
  marked: null,
};

function peerLine(level: LogLevel, what: string): Row<{ readonly peer: number; readonly silentMs: number }> {
  return {
    level,
    message: ({ peer }, nameOf) => `${nameOf(peer)} ${what}`,
    fields: ({ silentMs }) => ({ silentMs: rounded(silentMs) }),
  };
}

function clockLine(level: LogLevel, what: string): Row<{ readonly peer: number; readonly offsetMs: number }> {
  return {
    level,
    message: ({ peer }, nameOf) => `the clock of ${nameOf(peer)} ${what}`,
    fields: ({ offsetMs }) => ({ offsetMs: rounded(offsetMs) }),
  };
}

function snapshotLine(
  level: LogLevel,
  what: string,
): Row<{ readonly peer: number; readonly totalBytes: number; readonly offset?: number }> {
  return {
    level,
    message: ({ peer }, nameOf) => `${what} ${nameOf(peer)}`,
    fields: ({ totalBytes, offset = 0 }) =>
      offset === 0 ? { bytes: totalBytes } : { bytes: totalBytes, from: offset },
  };
}

function alarmName({ alarm }: Alarm): string {
  return alarm === AlarmType.noSpace ? "NOSPACE" : "CORRUPT";
}

function ownerName({ memberId }: Alarm, nameOf: NameOf): string {
  return memberId === 0n ? "nobody in particular" : nameOf(Number(memberId));
}

type AnyRow = Row<{ readonly kind: string }>;

const tables: Readonly<Record<string, Readonly<Record<string, AnyRow | null | undefined>>>> = {
  member: memberLines as Readonly<Record<string, AnyRow | null | undefined>>,
  raft: raftLines as Readonly<Record<string, AnyRow | null | undefined>>,
  transport: transportLines as Readonly<Record<string, AnyRow | null | undefined>>,
  storage: storageLines as Readonly<Record<string, AnyRow | null | undefined>>,
  store: storeLines as Readonly<Record<string, AnyRow | null | undefined>>,
};

/** The event as a line, or null if lines of its level are not written. */
export function eventLine(
  { source, event }: { readonly source: string; readonly event: { readonly kind: string } },
  nameOf: NameOf,
  isEnabled: (level: LogLevel) => boolean,
): EventLine | null {
  const row = tables[source]?.[event.kind];
  if (row === null) return null;
  const level = row === undefined ? "debug" : typeof row.level === "string" ? row.level : row.level(event);
  if (!isEnabled(level)) return null;
  if (row === undefined) {
    const plain = Object.entries(event).filter(
      ([name, value]) => name !== "kind" && typeof value !== "object",
    );
    return {
      level,
      message: event.kind.replaceAll("-", " "),
      fields: { source, ...Object.fromEntries(plain) },
    };
  }
  return {
    level,
    message: typeof row.message === "string" ? row.message : row.message(event, nameOf),
    fields: row.fields?.(event, nameOf) ?? {},
  };
}
