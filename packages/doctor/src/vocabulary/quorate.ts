/**
 * What Quorate's log lines mean. A line is identified by its `event` code, and its facts come from its fields.
 */

import { connectionErrorOf } from "@quorate/foundation";
import type { CodeAt, FailureReason, FieldOf, LogEventCode } from "@quorate/foundation/log-events";
import type { Line, LineFields } from "../lines/line.ts";
import { problemIn } from "../problems/catalogue.ts";
import { lifeCycleKey, lifeCycleProblems } from "../problems/life-cycle.ts";
import type { EventParts, Meaning } from "./vocabulary.ts";

/** Reads a field as text; empty if it is absent. A trailing `?` marks one that the code does not require. */
type Field<Name extends string> = (name: Name | `${string}?`) => string;
type Interpret<Name extends string> = (field: Field<Name>) => Meaning;

/** Every code of a warning or worse must have a meaning. */
type Meanings = { readonly [Code in CodeAt<"warn" | "error" | "fatal">]: Interpret<FieldOf<Code>> } & {
  readonly [Code in CodeAt<"info">]?: Interpret<FieldOf<Code>>;
};

function as(kind: Meaning["kind"], told: EventParts = {}, problem = ""): Meaning {
  return { kind, told, problem };
}

function problem(key: string, detail = ""): Meaning {
  return as("problem", { detail }, key);
}

function lifeCycleProblem(field: Field<"error">): Meaning | null {
  const key = lifeCycleKey(field("reason?"));
  return lifeCycleProblems.has(key) ? problem(key, field("error")) : null;
}

const routine = (): Meaning => as("routine");
const number = (text: string): number => Number(text) || 0;
/** A repeated line has the fields of the first one, and the time since then. */
const lasting = (ms: string, field: Field<never>): number => number(ms) + number(field("ongoingMs?"));

const meanings: Meanings = {
  // --- the process
  starting: (field) => as("started", { detail: field("initialCluster") }),
  "log-opened": (field) =>
    as("opened", { index: number(field("lastIndex")), term: number(field("lastTerm")) }),
  ready: () => as("progress"),
  stopping: () => as("stopped"),
  stopped: () => as("stopped"),
  "stop-forced": () => as("stopped"),
  "parent-exited": () => as("stopped"),
  "process-stalled": (field) => as("held-up", { ms: number(field("pausedMs")) }),
  "configuration-warning": routine,
  "systemd-notify-failed": () => problem("systemd-notify"),
  "start-failed": failure,
  "member-failing": failure,
  "member-failed": failure,
  "uncaught-exception": (field) =>
    as("failed", { detail: field("error") }, problemIn(field("error"), true) || "uncaught-exception"),
  // --- elections
  "election-started": (field) => as("campaigns", { peer: field("leader?"), detail: field("reason?") }),
  "takeover-started": () => as("campaigns", { detail: "takes over leadership" }),
  "became-candidate": () => as("candidate"),
  "became-leader": () => as("leader"),
  "became-follower": (field) => as("follower", { peer: field("by?"), detail: field("reason?") }),
  "leader-changed": (field) => as("follows", { peer: field("peer"), detail: field("reason?") }),
  "vote-granted": (field) => as("votes", vote(field)),
  "vote-refused": (field) => as("refuses-vote", { ...vote(field), detail: field("cause") }),
  "vote-ignored": (field) => as("ignores-vote", vote(field)),
  "stepped-down": (field) => as("steps-down", { detail: field("cause") }),
  "transfer-started": (field) => as("hands-over", { peer: field("peer") }),
  "transfer-timed-out": (field) => as("symptom", { peer: field("peer") }),
  "heartbeat-late": (field) => as("late-heartbeat", { ms: number(field("lateMs")) }),
  "quorum-lost": (field) => as("no-quorum", { ms: lasting(field("sinceMs"), field) }),
  "quorum-restored": (field) => as("quorum", { ms: number(field("lostMs")) }),
  // --- peers
  "peer-silent": (field) =>
    as("unheard", { peer: field("peer"), ms: lasting(field("silentMs"), field), detail: field("error?") }),
  "peer-active": (field) => as("heard", { peer: field("peer") }),
  "peer-restarted": (field) => as("heard", { peer: field("peer"), detail: "restarted" }),
  "peer-name-unresolved": (field) => as("unresolved", { peer: field("peer"), detail: field("error") }),
  "peer-unreachable"(field) {
    // The `rejected-by-peer` line beside it has the cause.
    if (field("cause?") === "refused") return routine();
    const told = { peer: field("peer"), detail: field("error") };
    return isTls(told.detail)
      ? as("tls", told, "peer-listener")
      : as("unreachable", { ...told, ms: number(field("ongoingMs?")) });
  },
  "peer-rejected": (field) => rejection(field, "accepted"),
  "rejected-by-peer": (field) => rejection(field, "dialed"),
  "handshake-failed"(field) {
    const told = { peer: hostOf(field("address")), detail: field("error") };
    if (isTls(told.detail)) return as("tls", told, "peer-listener");
    // TCP health checks and members that shut down close their connections early.
    return ["closed", "local", "error"].includes(field("cause?")) ? routine() : as("symptom", told);
  },
  "messages-dropped": (field) => as("symptom", { peer: field("peer"), detail: field("cause") }),
  "peer-clock-offset": (field) => as("clock", { peer: field("peer"), ms: number(field("offsetMs")) }),
  "clock-offset": (field) => as("clock", { ms: number(field("offsetMs")), detail: field("timeServer") }),
  "time-server-failed": (field) => problem("time-server", field("error")),
  // --- membership
  "bootstrap-mismatch": (field) =>
    as("wrong-cluster", { peer: field("peer"), detail: "began with another list of members" }),
  "configuration-changed": (field) => as("config", { detail: field("voters") }),
  "member-added": (field) => as("member-added", { peer: field("peer"), detail: field("peerId") }),
  "member-removed": (field) => as("member-removed", { peer: field("peer"), detail: field("peerId") }),
  "membership-conflict": (field) => problem("member-list-conflict", field("error")),
  "identity-conflict": (field) => lifeCycleProblem(field) ?? problem("identity-conflict", field("error")),
  "join-waiting": (field) => lifeCycleProblem(field) ?? routine(),
  "peer-other-incarnation": (field) =>
    as("wrong-cluster", { peer: field("peer"), detail: "data from another bootstrap of this cluster" }),
  removed: () => as("removed", { detail: "removed" }),
  isolated: () => as("isolated"),
  "new-cluster-forced": routine,
  "data-resumed": routine,
  "members-needed": routine,
  "members-given-up": () => problem(lifeCycleKey("survivor")),
  "handover-failed": routine,
  // --- storage
  "disk-slow": (field) => as("slow-disk", { ms: number(field("durationMs")) }),
  "disk-stalled": (field) =>
    as("slow-disk", { ms: lasting(field("forMs"), field), detail: "the disk does not answer" }),
  "disk-recovered": (field) => as("slow-disk", { ms: number(field("afterMs")) }),
  "disk-space-low": (field) =>
    field("freeBytes?") === ""
      ? problem(problemIn(field("error"), false) || "disk-full", field("error"))
      : problem("volume-low", field("error")),
  "disk-space-exhausted": (field) => problem("volume-full", field("error")),
  "disk-space-restored": () => as("room-restored"),
  // A crash leaves a write that was never acknowledged, or an unfinished clean-up; no data is lost.
  "log-repaired": (field) =>
    ["torn-tail", "leftover"].includes(field("repair"))
      ? routine()
      : as("damaged", { detail: field("error") }, "file-repaired"),
  "alarm-raised": (field) => as("alarm", { peer: field("peer?"), detail: field("alarm") }),
  "alarm-cleared": (field) => as("alarm-cleared", { peer: field("peer?"), detail: field("alarm") }),
  compacted: () => as("progress"),
  "snapshot-needed": (field) => as("sends-snapshot", { peer: field("peer") }),
  "snapshot-transfer-failed": (field) => causeOrSymptom(field("error"), field("peer")),
  "snapshot-restored": () => as("progress"),
  "damage-found": (field) => {
    const reason = field("reason");
    const isCorrupt = reason === "corrupt-log" || reason === "corrupt-snapshot" || reason === "corrupt-state";
    return problem(isCorrupt ? reason : "io-error", field("error"));
  },
  "state-damaged": (field) => problem("corrupt-state", field("error")),
  "repair-needed": () => routine(),
  "repair-started": () => routine(),
  "repair-waiting": (field) => problem("repair-waiting", field("error")),
  "tail-waiting": () => routine(),
  "tail-lost": () => as("damaged", {}, "tail-lost"),
  repaired: () => as("damaged", {}, "repaired-from-peers"),
  "snapshot-failed": (field) => causeOrSymptom(field("error")),
  "backup-failed": (field) => as("backup-failed", { detail: field("error") }),
  "archive-snapshot": () => as("archive-works"),
  "archive-resumed": () => as("archive-works"),
  "archive-failed": (field) => problem("archive-failed", field("error")),
  "archive-doubtful": (field) => problem("archive-doubtful", field("error")),
  "archive-gap": () => problem("archive-gap"),
  "archive-lease-lost": () => problem("archive-lease-lost"),
  // A restore after an orderly stop loses nothing, and a step without a result is only an announcement.
  "archive-recovery": (field) =>
    field("complete?") === "true" || (field("newRevision?") === "" && field("paths?") === "")
      ? routine()
      : problem("archive-recovery"),
  // --- the application of a replica
  "job-failed": routine,
  "job-missed": routine,
  "close-waiting": routine,
  // --- certificates and encryption
  "certificate-reload-failed": ownCertificate,
  "certificate-warning": ownCertificate,
  "encryption-keys-failed": (field) => problem("encryption-keys-stale", field("error")),
  "encryption-key-missing": (field) => problem("encryption-key", field("error")),
  "encryption-blocked": (field) => problem("key-rotation-blocked", field("error")),
  // --- clients
  "client-certificate-rejected": (field) =>
    as("tls", { peer: hostOf(field("peer")), detail: field("error") }, "client-listener"),
  "client-pings-too-often": routine,
  "connection-limit": (field) => problem("connection-limit", field("url")),
  "descriptor-limit": (field) => problem("open-files", `it rejects connections at ${field("url")}`),
  "foreign-page-allowed": routine,
  "request-fields-ignored": routine,
  "response-dropped": (field) => problem("unread-responses", field("peer")),
  "request-slow": (field) =>
    as("slow-request", { peer: field("peer"), ms: number(field("durationMs")), detail: field("path") }),
  "internal-error": (field) => problem(problemIn(field("error"), false) || "internal-error", field("error")),
  // --- the service registry: the state of instances is not that of the cluster, and `peer-silent` reports members
  "instance-protected": routine,
  "instance-flapping": routine,
  "service-name-invalid": routine,
  "service-id-shared": routine,
  "registry-peer-lost": routine,
  "registry-sync-failed": routine,
  "registry-stalled": (field) => as("held-up", { ms: number(field("pausedMs")) }),
  "registry-clock-ahead": (field) => as("clock", { peer: field("peerId"), ms: number(field("offsetMs")) }),
  "registry-removals-dropped": () => as("symptom"),
  "registry-full": () => problem("registry-full"),
  "registry-journal-damaged": (field) => problem("registry-journal-damaged", field("error")),
  "registry-journal-failed": (field) =>
    problem(problemIn(field("error"), false) || "registry-journal-unwritable", field("error")),
  // --- logs and traces
  "log-lines-dropped": () => problem("log-lines-dropped"),
  "audit-lines-dropped": () => problem("audit-lines-dropped"),
  "tracing-failed": (field) => problem("tracing", field("error")),
};

function vote(field: Field<"peer" | "candidateTerm">): EventParts {
  return { peer: field("peer"), term: number(field("candidateTerm")) };
}

function isTls(error: string): boolean {
  return connectionErrorOf(error) === "tls";
}

function hostOf(address: string): string {
  return address.replace(/:\d+$/, "").replace(/^\[(.*)\]$/, "$1");
}

function ownCertificate(field: Field<"side" | "error">): Meaning {
  return as(
    "tls",
    { detail: field("error") },
    field("side") === "peer" ? "peer-listener" : "client-listener",
  );
}

function causeOrSymptom(detail: string, peer = ""): Meaning {
  const key = problemIn(detail, false);
  return key === "" ? as("symptom", { peer, detail }) : problem(key, detail);
}

/** A handshake that one side rejected. `role`: what the writer did with the connection. */
function rejection(field: Field<"peer" | "cause" | "error">, role: "dialed" | "accepted"): Meaning {
  const peer = field("peer");
  const detail = field("error");
  switch (field("cause")) {
    case "wrongCluster": {
      // The handshake names the dialer's cluster first.
      const [dialer, acceptor] = detail.match(/\b[\da-f]{6,16}\b/g) ?? [];
      const [local, remote] = role === "dialed" ? [dialer, acceptor] : [acceptor, dialer];
      const ids = acceptor === undefined ? "" : ` local=${local} remote=${remote}`;
      return as("wrong-cluster", { peer, detail: `${role}${ids}` });
    }
    case "wrongTarget":
    case "ownId":
      return as("problem", { peer, detail }, "wrong-peer-address");
    case "noCommonVersion":
      return as("problem", { peer, detail }, "no-common-protocol");
    case "certificate":
    case "certificateName":
      return as(
        "tls",
        { peer, detail: role === "dialed" ? `own certificate: ${detail}` : detail },
        "peer-listener",
      );
    case "removed":
      return as(role === "accepted" ? "removed" : "refused", { peer, detail });
    default:
      return as("refused", { peer, detail });
  }
}

/** The catalogue's key for each reason. The rules about certificates and rejected members explain some of them. */
const problemsByReason: Readonly<Record<FailureReason, string>> = {
  "bad-configuration": "bad-settings",
  "address-in-use": "address-in-use",
  "address-unavailable": "listen-denied",
  "permission-denied": "permissions",
  "data-locked": "directory-locked",
  "wrong-data": "wrong-directory",
  "data-missing": "already-bootstrapped",
  "newer-format": "newer-format",
  "corrupt-log": "corrupt-log",
  "corrupt-snapshot": "corrupt-snapshot",
  "corrupt-state": "corrupt-state",
  "disk-full": "disk-full",
  "io-error": "io-error",
  "read-only-disk": "read-only-disk",
  "open-files": "open-files",
  "address-space": "address-space",
  "encryption-key": "encryption-key",
  certificate: "",
  archive: "archive-unusable",
  "archive-recovery": "archive-recovery",
  "lost-majority": lifeCycleKey("survivor"),
  "other-incarnation": "other-cluster-data",
  removed: "removed",
  other: "",
};

/** A member states the reason `other` if its error has no code, as for a port that is in use. */
const reasonsByText: readonly (readonly [FailureReason, RegExp])[] = [
  ["address-in-use", /^cannot listen on .*(?:the port is in use|is in use or no socket)/],
  ["address-unavailable", /^cannot listen\b/],
  ["data-locked", / is in use by another running member/],
  ["wrong-data", / belongs to another member or another cluster| holds data of etcd/],
  ["data-missing", /knows this member, but its disk is empty/],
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

/** Only the start of an error is matched, which bounds the time of every pattern. */
const errorCharactersMax = 1024;

function reasonIn(error: string): FailureReason {
  const text = error.slice(0, errorCharactersMax);
  return reasonsByText.find(([, pattern]) => pattern.test(text))?.[0] ?? "other";
}

function failure(field: Field<"reason" | "error">): Meaning {
  const detail = field("error");
  const stated = field("reason");
  // The member restarts inside its process.
  if (stated === "archive-recovery" || stated === "lost-majority") return problem(problemsByReason[stated]);
  const isKnown = stated !== "other" && Object.hasOwn(problemsByReason, stated);
  const reason = isKnown ? (stated as FailureReason) : reasonIn(detail);
  return as("failed", { detail }, reason === "other" ? problemIn(detail, true) : problemsByReason[reason]);
}

/** A process's last line on standard error is plain text in every log format. */
const lastWords = /^quorate: (?<error>.*) \(event=(?<event>[\w-]+) reason=(?<reason>[\w-]+)\)$/s;
/** V8 writes this itself when it aborts the process. */
const heapExhausted = /^FATAL ERROR: (.*(?:out of memory|Allocation failed).*)/;

/** Interprets the lines of Quorate's members. */
export class QuorateVocabulary {
  /** Returns null if the line means nothing to the doctor, as with a code of a later release. */
  meaningOf(line: Line): Meaning | null {
    if (line.level === "debug") return null;
    if (typeof line.fields["event"] === "string") return interpret(line.fields);
    const heap = heapExhausted.exec(line.message);
    if (heap !== null) return as("failed", { detail: heap[1] ?? "" }, "heap-limit");
    const fields = lastWords.exec(line.message)?.groups;
    return fields === undefined ? null : interpret(fields);
  }
}

function interpret(fields: LineFields): Meaning | null {
  const code = String(fields["event"]) as LogEventCode;
  if (code === "debug" || !Object.hasOwn(meanings, code)) return null;
  const field: Field<string> = (name) => {
    const value = fields[name.endsWith("?") ? name.slice(0, -1) : name] ?? "";
    return typeof value === "string" ? value : JSON.stringify(value);
  };
  return meanings[code]?.(field) ?? null;
}
