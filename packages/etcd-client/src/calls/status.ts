/**
 * Maps a gRPC status to an error, an outcome, and whether a retry may help.
 *
 * etcd and its clients distinguish errors by their texts. A known text decides. Otherwise the code does, and only codes
 * that a server returns before doing anything count as refused.
 */

import { RpcCode } from "@quorate/etcd-api";
import { ClientError, type ClientErrorCode, type Outcome } from "../client-error.ts";

type Meaning = {
  readonly code: ClientErrorCode;
  readonly outcome: Outcome;
  readonly isTransient: boolean;
  readonly remedy: string;
};

function refused(code: ClientErrorCode, remedy = ""): Meaning {
  return { code, outcome: "refused", isTransient: false, remedy };
}

function refusedForNow(code: ClientErrorCode, remedy = ""): Meaning {
  return { code, outcome: "refused", isTransient: true, remedy };
}

/** The remedy depends on whether the call is a write, which `call-failure.ts` knows. */
function unknown(code: ClientErrorCode): Meaning {
  return { code, outcome: "unknown", isTransient: true, remedy: "" };
}

const checkCluster = "check the cluster's health: it needs a majority of its members";
const signIn = "check the credentials of this client";

/** By a part of the server's text; the first that fits counts. */
const meaningsByText: readonly (readonly [text: string, meaning: Meaning])[] = [
  ["membership change rejected", refusedForNow("unavailable")],
  ["required revision has been compacted", refused("compacted", "read again without a revision")],
  ["required revision is a future revision", refused("future-revision")],
  ["no leader", refusedForNow("no-leader", checkCluster)],
  ["raft proposal dropped", refusedForNow("no-leader", checkCluster)],
  // etcd returns this only for reads, and Quorate only for requests that certainly had no effect.
  ["leader changed", refusedForNow("no-leader", checkCluster)],
  ["server is starting", refusedForNow("unavailable")],
  ["request timed out", unknown("timeout")],
  ["server stopped", unknown("unavailable")],
  ["request canceled", unknown("unavailable")],
  ["unhealthy cluster", refused("unavailable", "wait until all members are connected")],
  ["the archive is behind", refusedForNow("unavailable", "check the archive's bucket, and the leader's log")],
  ["too many requests", refusedForNow("too-many-requests", "reduce the request rate, or retry later")],
  ["response would be too large", refused("too-large")],
  ["txn response is too large", { ...unknown("too-large"), isTransient: false }],
  ["not supported for learner", refusedForNow("learner", "add a voting member to the endpoints")],
  [
    "database space exceeded",
    refused(
      "no-space",
      "the quota or a volume is full: delete keys and compact, or enlarge it; then disarm the NOSPACE alarm if it is raised. If other files have filled the volume, delete those",
    ),
  ],
  ["corrupt cluster", refused("corrupt", "see which member raised the alarm before trusting any")],
  ["request is too large", refused("too-large", "split the request into smaller ones")],
  [
    "requested lease not found",
    refused("lease-not-found", "the lease has expired, was revoked, or was never granted"),
  ],
  ["lease already exists", refused("already-exists")],
  ["key not found", refused("key-not-found")],
  ["permission denied", refused("permission-denied", "grant the permission to one of the user's roles")],
  ["invalid auth token", refused("unauthenticated", signIn)],
  ["revision of auth store is old", refused("unauthenticated", signIn)],
  ["authentication failed", refused("unauthenticated", signIn)],
  ["user name is empty", refused("unauthenticated", "this cluster requires credentials")],
  ["authentication is not enabled", refused("failed-precondition")],
  ["member not found", refused("not-found")],
  ["user name not found", refused("not-found")],
  ["role name not found", refused("not-found")],
  ["already exist", refused("already-exists")],
  ["not leader", refused("failed-precondition", "send the request to the leader's endpoint")],
  ["received message larger than max", refused("too-large", "split the request into smaller ones")],
];

/** By gRPC code, where no text is known. */
const meaningsByCode: ReadonlyMap<number, Meaning> = new Map([
  [RpcCode.canceled, unknown("unavailable")],
  [RpcCode.invalidArgument, refused("invalid")],
  [RpcCode.deadlineExceeded, unknown("timeout")],
  [RpcCode.notFound, refused("not-found")],
  [RpcCode.alreadyExists, refused("already-exists")],
  [RpcCode.permissionDenied, refused("permission-denied")],
  [RpcCode.resourceExhausted, { ...unknown("too-large"), isTransient: false }],
  [RpcCode.failedPrecondition, refused("failed-precondition")],
  [RpcCode.outOfRange, refused("invalid")],
  [RpcCode.unimplemented, refused("unimplemented", "the server is too old, or not etcd")],
  [RpcCode.unavailable, unknown("unavailable")],
  [RpcCode.unauthenticated, refused("unauthenticated", signIn)],
]);

const internal: Meaning = { ...unknown("internal"), isTransient: false };

/** The gRPC library's texts for a request that was never sent, or that the server's HTTP/2 layer rejected unread. */
const notSentTexts = [
  "No connection established",
  "Name resolution failed",
  "Channel closed before call started",
  "Failed to start HTTP/2 stream",
  "Stream refused by server",
  "Attempted to send message with a size larger than",
];

/** Its texts for a broken connection or stream, whose status codes are ambiguous. */
const brokenStreamTexts = ["Received RST_STREAM", "Call cancelled", "Bandwidth exhausted"];

/**
 * The error of a call that ended with a status other than OK. An embedded member passes `outage`, which is why its cluster is unavailable,
 * or else empty. Its errors mention neither etcd nor the endpoint.
 */
export function statusError(
  code: number,
  text: string,
  endpoint: string | null,
  outage?: string,
): ClientError {
  const { code: name, ...meaning } = meaningOf(code, text);
  const where = endpoint === null ? "" : ` (${endpoint})`;
  const shown = text === "" ? `gRPC status ${code}` : text;
  const isExplained = outage !== undefined && outage !== "" && code === RpcCode.unavailable;
  const message = outage === undefined ? `${shown}${where}` : shown.replace(/^etcdserver: /, "");
  return new ClientError(name, isExplained ? `${message}: ${outage}` : message, {
    ...meaning,
    ...(isExplained && meaning.outcome === "refused" && { remedy: "" }),
    grpcCode: code,
    serverText: text,
    endpoint,
  });
}

/** Whether the gRPC library uses this text for a request that no server has read. */
export function isNotSentText(text: string): boolean {
  return notSentTexts.some((start) => text.startsWith(start));
}

function meaningOf(code: number, text: string): Meaning {
  if (isNotSentText(text)) {
    if (text.startsWith("Attempted")) return refused("too-large", "split the request into smaller ones");
    return refusedForNow("unavailable", "check the endpoints and that the servers run");
  }
  // Locally generated too, but after the server has done its work.
  if (text.startsWith("Received message larger than max"))
    return { ...unknown("too-large"), isTransient: false };
  if (brokenStreamTexts.some((start) => text.startsWith(start))) return unknown("unavailable");
  const known = meaningsByText.find(([part]) => text.includes(part));
  return known?.[1] ?? meaningsByCode.get(code) ?? internal;
}
