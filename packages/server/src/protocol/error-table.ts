/**
 * Every error that a client can receive, with etcd's exact codes and texts, because etcd's clients compare them.
 * Errors of the store and the member are mapped here and nowhere else.
 *
 * Each row is one shared RpcError: errors are frequent, and a stack trace would cost more than the request.
 *
 * etcd returns UNAVAILABLE both for writes that failed and for writes whose outcome is unknown. The texts keep the
 * two apart: `no leader` and `leader changed` are used only for reads and for writes that certainly had no effect.
 * The `request timed out…` family and `server stopped` are used when the outcome is unknown.
 *
 * A write that may have been applied must not get a status on which clients send it again:
 *
 * | client | resends a write after |
 * |---|---|
 * | etcd's Go client | DEADLINE_EXCEEDED or CANCELED before its own deadline; an invalid, old or missing token; a learner's rejection |
 * | ours | the texts that mean "no effect", in `calls/status.ts` of the client |
 * | npm's etcd3 | an invalid token; by default also a lost connection, and every code that etcd uses for an unknown outcome |
 */

import { electionService, lockService, readOnlyPaths } from "@quorate/etcd-api";
import { errorMessage, OverloadError } from "@quorate/foundation";
import { MemberError, type MemberErrorCode } from "@quorate/member";
import { RpcCode, RpcError } from "@quorate/rpc";
import { type RejectionCode, StoreError } from "@quorate/store";

const { canceled, unknown, invalidArgument, deadlineExceeded, notFound, permissionDenied } = RpcCode;
const { resourceExhausted, failedPrecondition, outOfRange, unavailable, dataLoss, unauthenticated } = RpcCode;

/** Code and text of each row; the text without its prefix `etcdserver: `. */
const rows = {
  watchCanceled: [canceled, "watch canceled"],
  requestCanceled: [canceled, "request canceled"],

  keyNotProvided: [invalidArgument, "key is not provided"],
  keyNotFound: [invalidArgument, "key not found"],
  valueProvided: [invalidArgument, "value is provided"],
  leaseProvided: [invalidArgument, "lease is provided"],
  tooManyOperations: [invalidArgument, "too many operations in txn request"],
  duplicateKey: [invalidArgument, "duplicate key given in txn request"],
  invalidClientApiVersion: [invalidArgument, "invalid client api version"],
  invalidSortOption: [invalidArgument, "invalid sort option"],
  invalidMemberUrls: [invalidArgument, "given member URLs are invalid"],
  requestTooLarge: [invalidArgument, "request is too large"],
  userNameEmpty: [invalidArgument, "user name is empty"],
  roleNameEmpty: [invalidArgument, "role name is empty"],
  authenticationFailed: [invalidArgument, "authentication failed, invalid user ID or password"],
  permissionNotGiven: [invalidArgument, "permission not given"],
  invalidAuthManagement: [invalidArgument, "invalid auth management"],
  oldAuthRevision: [invalidArgument, "revision of auth store is old"],
  wrongDowngradeFormat: [invalidArgument, "wrong downgrade target version format"],
  invalidDowngradeTarget: [invalidArgument, "invalid downgrade target version"],

  leaseNotFound: [notFound, "requested lease not found"],
  memberNotFound: [notFound, "member not found"],

  permissionDenied: [permissionDenied, "permission denied"],

  noSpace: [resourceExhausted, "mvcc: database space exceeded"],
  tooManyRequests: [resourceExhausted, "too many requests"],

  leaseExists: [failedPrecondition, "lease already exists"],
  memberExists: [failedPrecondition, "member ID already exist"],
  peerUrlExists: [failedPrecondition, "Peer URLs already exists"],
  notEnoughStarted: [failedPrecondition, "re-configuration failed due to not enough started members"],
  memberNotLearner: [failedPrecondition, "can only promote a learner member"],
  learnerNotReady: [failedPrecondition, "can only promote a learner member which is in sync with leader"],
  tooManyLearners: [failedPrecondition, "too many learner members in cluster"],
  clusterIdMismatch: [failedPrecondition, "cluster ID mismatch"],
  rootUserNotExist: [failedPrecondition, "root user does not exist"],
  rootRoleNotExist: [failedPrecondition, "root user does not have root role"],
  userExists: [failedPrecondition, "user name already exists"],
  userNotFound: [failedPrecondition, "user name not found"],
  roleExists: [failedPrecondition, "role name already exists"],
  roleNotFound: [failedPrecondition, "role name not found"],
  roleNotGranted: [failedPrecondition, "role is not granted to the user"],
  permissionNotGranted: [failedPrecondition, "permission is not granted to the role"],
  authNotEnabled: [failedPrecondition, "authentication is not enabled"],
  notLeader: [failedPrecondition, "not leader"],
  notCapable: [failedPrecondition, "not capable"],
  notSupportedForLearner: [failedPrecondition, "rpc not supported for learner"],
  badLeaderTransferee: [failedPrecondition, "bad leader transferee"],
  clusterVersionUnavailable: [failedPrecondition, "cluster version not found during downgrade"],
  downgradeInProcess: [failedPrecondition, "cluster has a downgrade job in progress"],
  noInflightDowngrade: [failedPrecondition, "no inflight downgrade job"],

  compacted: [outOfRange, "mvcc: required revision has been compacted"],
  futureRevision: [outOfRange, "mvcc: required revision is a future revision"],
  leaseTtlTooLarge: [outOfRange, "too large lease TTL"],

  noLeader: [unavailable, "no leader"],
  leaderChanged: [unavailable, "leader changed"],
  serverStopped: [unavailable, "server stopped"],
  timedOut: [unavailable, "request timed out"],
  timedOutLeaderFailed: [unavailable, "request timed out, possibly due to previous leader failure"],
  timedOutConnectionLost: [unavailable, "request timed out, possibly due to connection lost"],
  timedOutApplying: [unavailable, "request timed out, waiting for the applied index took too long"],
  unhealthyCluster: [unavailable, "unhealthy cluster"],

  corruptCluster: [dataLoss, "corrupt cluster"],

  invalidAuthToken: [unauthenticated, "invalid auth token"],

  /** Not in etcd, which treats such a comparison as true and crashes on such an alarm. */
  badCommand: [invalidArgument, "a field of the request has a value that is not defined"],
  /** Not in etcd. No other code both keeps etcd3 from a retry and admits that the request had an effect. */
  txnResponseTooLarge: [
    dataLoss,
    "txn response is too large; its writes were applied, so do not repeat it. The keys grew beyond the memory of the member after it was admitted; read them separately",
  ],
  unknownMethod: [unknown, "unknown method"],
} as const satisfies Record<string, readonly [RpcCode, string]>;

/** A row of the table. */
export type EtcdErrorName = keyof typeof rows;

/** The prefix of the server's own error messages. */
export const etcdPrefix = "etcdserver: ";

const errors = Object.fromEntries(
  Object.entries(rows).map(([name, [code, text]]) => [name, makeShared(code, `${etcdPrefix}${text}`)]),
) as Record<EtcdErrorName, RpcError>;

/** Creates a shared error. Its stack trace would be misleading. */
function makeShared(code: RpcCode, message: string): RpcError {
  const error = new RpcError(code, message);
  error.stack = `${error.name}: ${message}`;
  return error;
}

/** Returns the shared error of a row. */
export function etcdError(name: EtcdErrorName): RpcError {
  return errors[name];
}

/** A repeated call of these takes over the first one's key; see `lock-queue.ts`. */
const queuePaths = new Set<string>([lockService.methods.lock.path, electionService.methods.campaign.path]);

/**
 * The status of a call that runs out of time or is canceled, unless a repetition of its method is harmless. The server cannot know
 * that the client's own deadline has passed, because clocks differ and a proxy can shorten the timeout.
 */
export function interruptedStatusOf(path: string): RpcError | undefined {
  return readOnlyPaths.has(path) || queuePaths.has(path) ? undefined : errors.timedOut;
}

/** etcd's names of gRPC codes, as Go prints them. */
const goCodeNames: Readonly<Record<number, string>> = {
  [invalidArgument]: "InvalidArgument",
  [permissionDenied]: "PermissionDenied",
  [unauthenticated]: "Unauthenticated",
};

/** An error as Go prints a status: what etcd puts in the cancel reason of a watch that is not permitted. */
export function goStatusText(error: RpcError): string {
  return `rpc error: code = ${goCodeNames[error.code] ?? "Unknown"} desc = ${error.message}`;
}

const refusals: Readonly<Record<RejectionCode, EtcdErrorName>> = {
  "key-empty": "keyNotProvided",
  "key-not-found": "keyNotFound",
  "value-provided": "valueProvided",
  "lease-provided": "leaseProvided",
  "too-many-ops": "tooManyOperations",
  "duplicate-key": "duplicateKey",
  "invalid-sort-option": "invalidSortOption",
  compacted: "compacted",
  "future-revision": "futureRevision",
  "lease-not-found": "leaseNotFound",
  "lease-exists": "leaseExists",
  "lease-ttl-too-large": "leaseTtlTooLarge",
  "no-space": "noSpace",
  corrupt: "corruptCluster",
  // The member retries this itself.
  "encryption-outdated": "timedOut",
  "response-too-large": "txnResponseTooLarge",
  "bad-command": "badCommand",
  "user-empty": "userNameEmpty",
  "role-empty": "roleNameEmpty",
  "user-exists": "userExists",
  "user-not-found": "userNotFound",
  "role-exists": "roleExists",
  "role-not-found": "roleNotFound",
  "role-not-granted": "roleNotGranted",
  "permission-not-granted": "permissionNotGranted",
  "permission-not-given": "permissionNotGiven",
  "invalid-auth-management": "invalidAuthManagement",
  "root-user-missing": "rootUserNotExist",
  "root-role-missing": "rootRoleNotExist",
  "auth-not-enabled": "authNotEnabled",
  "auth-failed": "authenticationFailed",
  "permission-denied": "permissionDenied",
  "auth-revision-old": "oldAuthRevision",
};

/** Returns the client's error for a request that the store rejected. */
export function rejectionError(code: RejectionCode): RpcError {
  return errors[refusals[code]];
}

/** A row; or, where etcd has no text, the code under which the member's own message is passed on. */
type ErrorMapping = EtcdErrorName | RpcCode;

/**
 * The errors for a definite failure and for an indeterminate one. A single entry covers both, or the only possible
 * one.
 */
export const memberErrors: Readonly<
  Record<MemberErrorCode, ErrorMapping | { readonly definite: ErrorMapping; readonly unknown: ErrorMapping }>
> = {
  "no-leader": { definite: "noLeader", unknown: "timedOutLeaderFailed" },
  "no-quorum": { definite: "noLeader", unknown: "timedOutConnectionLost" },
  "too-many-requests": { definite: "tooManyRequests", unknown: "timedOut" },
  "too-large": "requestTooLarge",
  transferring: { definite: "leaderChanged", unknown: "timedOutLeaderFailed" },
  superseded: { definite: "leaderChanged", unknown: "timedOutLeaderFailed" },
  timeout: "timedOut",
  aborted: "requestCanceled",
  stopped: "serverStopped",
  failed: unavailable,
  isolated: { definite: "noLeader", unknown: "timedOutConnectionLost" },
  removed: "serverStopped",
  "session-expired": unknown,
  "session-order": unknown,
  refused: failedPrecondition,
  "change-pending": { definite: unavailable, unknown: "timedOut" },
  "rolled-back": failedPrecondition,
  invalid: invalidArgument,
  "member-exists": "memberExists",
  "address-exists": "peerUrlExists",
  "name-exists": failedPrecondition,
  "member-not-found": "memberNotFound",
  "not-learner": "memberNotLearner",
  "learner-not-ready": "learnerNotReady",
  "too-many-learners": "tooManyLearners",
  "not-enough-started": "notEnoughStarted",
  unhealthy: "unhealthyCluster",
  "not-leader": "notLeader",
  "bad-transferee": "badLeaderTransferee",
  unreachable: unavailable,
  // Only typed machines have these two.
  "command-failed": unavailable,
  "version-inactive": unavailable,
  "wrong-cluster": "clusterIdMismatch",
};

function ofMember(error: MemberError): RpcError {
  const entry = memberErrors[error.code];
  const told = typeof entry === "object" ? (error.definite ? entry.definite : entry.unknown) : entry;
  // Every other code tells clients that the request had no effect, or makes them send it again.
  const code = typeof told === "string" ? errors[told].code : told;
  if (!error.definite && code !== unavailable) return errors.timedOut;
  if (typeof told === "string") return errors[told];
  // UNAVAILABLE alone leaves the outcome open, so the client recognizes this rejection by its text.
  const kind = error.code === "change-pending" ? "membership change rejected: " : "";
  return new RpcError(told, `${etcdPrefix}${kind}${error.message}`, { cause: error });
}

/** The budget reuses its most frequent error, and so does this. */
const overloadStatuses = new WeakMap<OverloadError, RpcError>();

function ofOverload(error: OverloadError): RpcError {
  const status =
    overloadStatuses.get(error) ?? makeShared(resourceExhausted, `${etcdPrefix}${error.message}`);
  overloadStatuses.set(error, status);
  return status;
}

/** Converts any error that a handler threw to the client's status. */
export function toRpcError(error: unknown): RpcError {
  if (error instanceof RpcError) return error;
  if (error instanceof MemberError) return ofMember(error);
  if (error instanceof OverloadError) return ofOverload(error);
  if (error instanceof StoreError && error.code === "corrupt") return errors.corruptCluster;
  if (error instanceof StoreError && error.code === "closed") return errors.serverStopped;
  // Another member may have the key, and a read that lost its view may succeed when it is repeated.
  if (error instanceof StoreError && (error.code === "encryption-key" || error.code === "busy"))
    return new RpcError(unavailable, `${etcdPrefix}${error.message}`, { cause: error });
  if (error instanceof Error && error.name === "AbortError") return errors.requestCanceled;
  if (error instanceof Error && error.name === "TimeoutError")
    return new RpcError(deadlineExceeded, "context deadline exceeded");
  // Unmapped errors are code 2 with their text, as in etcd.
  return new RpcError(unknown, errorMessage(error), { cause: error });
}
