/**
 * Outcomes: the results of commands and reads. They are plain values, identical on every member; the server maps their
 * codes to gRPC statuses and etcd's texts.
 */

import type { KeyValue } from "../keys/key-value.ts";

/**
 * Why a request was rejected; nothing was changed, except with `response-too-large`. In brackets etcd's text, prefixed
 * `etcdserver: ` at the wire.
 *
 * - `key-empty` [key is not provided], `key-not-found` [key not found], `value-provided` [value is provided],
 *   `lease-provided` [lease is provided], `too-many-ops` [too many operations in txn request], `duplicate-key`
 *   [duplicate key given in txn request], `invalid-sort-option` [invalid sort option]: the request is malformed.
 * - `compacted` [mvcc: required revision has been compacted], `future-revision` [mvcc: required revision is a future
 *   revision].
 * - `lease-not-found` [requested lease not found], `lease-exists` [lease already exists], `lease-ttl-too-large` [too
 *   large lease TTL].
 * - `no-space` [mvcc: database space exceeded]: the NOSPACE alarm is on, or the quota would be exceeded.
 * - `corrupt` [corrupt cluster]: the CORRUPT alarm is on.
 * - Those of {@link AuthRejectionCode}: users, roles, permissions.
 * - `encryption-outdated`: the proposer used outdated encryption settings. It retries; no client sees this.
 * - `response-too-large`: the ranges of a transaction return too much. Its writes were applied.
 * - `bad-command`: the log holds bytes that this version cannot read, or a value etcd does not define. Same everywhere.
 */
export type RejectionCode =
  | "key-empty"
  | "key-not-found"
  | "value-provided"
  | "lease-provided"
  | "too-many-ops"
  | "duplicate-key"
  | "invalid-sort-option"
  | "compacted"
  | "future-revision"
  | "lease-not-found"
  | "lease-exists"
  | "lease-ttl-too-large"
  | "no-space"
  | "corrupt"
  | "encryption-outdated"
  | "response-too-large"
  | "bad-command"
  | AuthRejectionCode;

/**
 * Why authentication or a permission check rejected a request; a subset of the store's `RejectionCode`. In brackets
 * etcd's text.
 *
 * - `user-empty` [user name is empty]: also returned to anonymous clients while authentication is enabled.
 * - `role-empty` [role name is empty], `user-exists` [user name already exists], `user-not-found` [user name not
 *   found], `role-exists` [role name already exists], `role-not-found` [role name not found], `role-not-granted` [role
 *   is not granted to the user], `permission-not-granted` [permission is not granted to the role],
 *   `permission-not-given` [permission not given].
 * - `invalid-auth-management` [invalid auth management]: would remove root's privileges while authentication is
 *   enabled; or a permission on an empty key or range.
 * - `root-user-missing` [root user does not exist], `root-role-missing` [root user does not have root role].
 * - `auth-not-enabled` [authentication is not enabled], `auth-failed` [authentication failed, invalid user ID or
 *   password].
 * - `permission-denied` [permission denied].
 * - `auth-revision-old` [revision of auth store is old]: users or roles changed after the server authenticated the
 *   user.
 */
export type AuthRejectionCode =
  | "user-empty"
  | "role-empty"
  | "user-exists"
  | "user-not-found"
  | "role-exists"
  | "role-not-found"
  | "role-not-granted"
  | "permission-not-granted"
  | "permission-not-given"
  | "invalid-auth-management"
  | "root-user-missing"
  | "root-role-missing"
  | "auth-not-enabled"
  | "auth-failed"
  | "permission-denied"
  | "auth-revision-old";

/**
 * The result of a range read. Like every response, it has the revision for its header: the store's revision after the
 * request, as etcd counts it.
 */
export type RangeResponse = {
  readonly kind: "range";
  readonly revision: number;
  readonly kvs: readonly KeyValue[];
  /** Whether the limit cut something off. */
  readonly more: boolean;
  /** The number of keys in the range, regardless of limit and filters. */
  readonly count: number;
};

/** The revision of a put, and the key's previous value if that was requested. */
export type PutResponse = {
  readonly kind: "put";
  readonly revision: number;
  readonly prevKv: KeyValue | null;
};

/** The number of deleted keys, and their previous values if those were requested. */
export type DeleteRangeResponse = {
  readonly kind: "delete-range";
  readonly revision: number;
  readonly deleted: number;
  readonly prevKvs: readonly KeyValue[];
};

/** The result of one operation of a transaction. */
export type OperationResponse = RangeResponse | PutResponse | DeleteRangeResponse | TxnResponse;

/** Whether a transaction's comparisons succeeded, and the results of the branch that ran. */
export type TxnResponse = {
  readonly kind: "txn";
  readonly revision: number;
  readonly succeeded: boolean;
  readonly responses: readonly OperationResponse[];
};

/** The result of a compaction. */
export type CompactionResponse = { readonly kind: "compaction"; readonly revision: number };

/** The ID and TTL of a granted lease. */
export type LeaseGrantResponse = {
  readonly kind: "lease-grant";
  readonly revision: number;
  readonly id: bigint;
  readonly ttlSeconds: number;
};

/** The result of revoking a lease. */
export type LeaseRevokeResponse = { readonly kind: "lease-revoke"; readonly revision: number };

/** The result of recording the remaining TTLs of leases. */
export type LeaseCheckpointResponse = { readonly kind: "lease-checkpoint"; readonly revision: number };

/** An alarm of a member (AlarmMember). */
export type Alarm = { readonly memberId: bigint; readonly alarm: number };

/** The alarms that a request listed, raised or cleared. */
export type AlarmResponse = {
  readonly kind: "alarm";
  readonly revision: number;
  readonly alarms: readonly Alarm[];
};

/** The response to a command that changes users, roles or authentication. */
export type AuthResponse = {
  readonly kind: "auth";
  readonly revision: number;
  /** After the command. */
  readonly authRevision: number;
};

/** The response to `auth-authenticate`. */
export type AuthTokenResponse = {
  readonly kind: "auth-token";
  readonly revision: number;
  readonly authRevision: number;
  /** Index of the entry: unique, known to all members; the part after the dot in etcd's simple tokens. */
  readonly index: number;
};

/** The response to an encryption command. */
export type EncryptionResponse = { readonly kind: "encryption"; readonly revision: number };

/** The response to an entry that carries nothing for the store. */
export type NoResponse = { readonly kind: "none"; readonly revision: number };

/** The response of an executed command. */
export type Response =
  | PutResponse
  | DeleteRangeResponse
  | TxnResponse
  | CompactionResponse
  | LeaseGrantResponse
  | LeaseRevokeResponse
  | LeaseCheckpointResponse
  | AlarmResponse
  | AuthResponse
  | AuthTokenResponse
  | EncryptionResponse
  | NoResponse;

/** The result of a rejected request, which changed nothing. */
export type Rejected = { readonly ok: false; readonly code: RejectionCode };

/** A request that was executed, or the reason why not. */
export type Result<R> = { readonly ok: true; readonly response: R } | Rejected;

/** The outcome of a command. */
export type Outcome = Result<Response>;

/** Makes a positive result. */
export function done<R>(response: R): Result<R> {
  return { ok: true, response };
}

/** Creates a rejection. */
export function refused(code: RejectionCode): Rejected {
  return { ok: false, code };
}
