/**
 * Requests (etcdserverpb's, field by field), principals, and the commands that the log carries.
 *
 * Each is plain data with one fixed shape: all fields are always present. Enum values are etcd's, so a front end maps a
 * message without interpreting it; unknown values are rejected by the checks, not by the types. The constructor
 * functions fill in etcd's defaults.
 */

import { noBytes } from "@quorate/foundation/bytes";
import type { EncryptionAgreement } from "../encryption/encryption-state.ts";

/** RangeRequest.SortOrder. */
export const SortOrder = { none: 0, ascend: 1, descend: 2 } as const;
/** RangeRequest.SortTarget. */
export const SortTarget = { key: 0, version: 1, create: 2, mod: 3, value: 4 } as const;
/** Compare.CompareResult. */
export const CompareResult = { equal: 0, greater: 1, less: 2, notEqual: 3 } as const;
/** Compare.CompareTarget. */
export const CompareTarget = { version: 0, create: 1, mod: 2, value: 3, lease: 4 } as const;
/** AlarmType. */
export const AlarmType = { none: 0, noSpace: 1, corrupt: 2 } as const;
/** AlarmRequest.AlarmAction. */
export const AlarmAction = { get: 0, activate: 1, deactivate: 2 } as const;
/** authpb.Permission.Type. */
export const PermissionType = { read: 0, write: 1, readWrite: 2 } as const;

/** Reads keys (RangeRequest). `serializable` is the member's affair and not here. */
export type RangeRequest = {
  readonly kind: "range";
  readonly key: Uint8Array;
  /** Empty: the one key. One zero byte: everything from `key` on. Otherwise the first key behind the range. */
  readonly rangeEnd: Uint8Array;
  /** The maximum number of keys to return; 0 means no limit. */
  readonly limit: number;
  /** Revision to read at; 0 or less is the current one. */
  readonly revision: number;
  /** One of {@link SortOrder}. */
  readonly sortOrder: number;
  /** One of {@link SortTarget}. */
  readonly sortTarget: number;
  readonly keysOnly: boolean;
  readonly countOnly: boolean;
  /** Inclusive bounds; 0 means unbounded. */
  readonly minModRevision: number;
  readonly maxModRevision: number;
  readonly minCreateRevision: number;
  readonly maxCreateRevision: number;
};

/** Writes a key (PutRequest). */
export type PutRequest = {
  readonly kind: "put";
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** Lease to attach the key to; 0n detaches it from the one it has. */
  readonly lease: bigint;
  readonly prevKv: boolean;
  /** Keeps the value that the key has; it must exist. */
  readonly ignoreValue: boolean;
  /** Keeps the lease that the key has; it must exist. */
  readonly ignoreLease: boolean;
  /** Present and true if the proposer encrypted the value (`../encryption/encrypted-value.ts`). */
  readonly sealed?: true;
};

/** Deletes keys (DeleteRangeRequest). */
export type DeleteRangeRequest = {
  readonly kind: "delete-range";
  readonly key: Uint8Array;
  /** As in {@link RangeRequest}. */
  readonly rangeEnd: Uint8Array;
  readonly prevKv: boolean;
};

/** A condition of a transaction (Compare). */
export type Compare = {
  /** One of {@link CompareResult}. */
  readonly result: number;
  /** One of {@link CompareTarget}. */
  readonly target: number;
  readonly key: Uint8Array;
  /** As in {@link RangeRequest}: all keys of the range must match. */
  readonly rangeEnd: Uint8Array;
  /** The version, createRevision or modRevision to compare with, by `target`. */
  readonly number: number;
  /** The value to compare with, if `target` selects it. */
  readonly value: Uint8Array;
  /** The lease to compare with, if `target` selects it. */
  readonly lease: bigint;
};

/** An operation that was left empty in its message; validation rejects it. */
export type EmptyOperation = { readonly kind: "empty" };

/** An operation of a transaction (RequestOp). */
export type Operation = RangeRequest | PutRequest | DeleteRangeRequest | TxnRequest | EmptyOperation;

/** Conditions, and what to do when all hold or not (TxnRequest). */
export type TxnRequest = {
  readonly kind: "txn";
  readonly compare: readonly Compare[];
  readonly success: readonly Operation[];
  readonly failure: readonly Operation[];
  /**
   * Top-level commands only: the conditions that the proposer relied on when it compared encrypted values, which apply
   * cannot do. If one no longer holds, the command is rejected as `encryption-outdated`.
   */
  readonly guards?: readonly Compare[];
};

/**
 * Sets the cluster's encryption state, unless it has changed since `version`. The command and all its fields are
 * internal to the cluster.
 */
export type EncryptionSetCommand = EncryptionAgreement & {
  readonly kind: "encryption-set";
  /** The version of the state that this command was made for; 0 if there is none. */
  readonly version: number;
};

/**
 * Rewrites stored values in the agreed encrypted form. Clients see no change. The command is internal to the cluster.
 */
export type ReencryptCommand = {
  readonly kind: "reseal";
  readonly values: readonly {
    readonly key: Uint8Array;
    readonly modRevision: number;
    readonly value: Uint8Array;
  }[];
};

/** Discards superseded versions up to a revision (CompactionRequest; the member handles `physical`). */
export type CompactionRequest = {
  readonly kind: "compaction";
  readonly revision: number;
  /** Skips to the revision first. Does nothing if the store has reached it. @internal */
  readonly raises?: true;
  /**
   * With `raises`: keeps the recent history. That is safe if no other cluster can have used the revisions before the skip.
   * @internal
   */
  readonly keepsHistory?: true | "all";
};

/** Replaces the start record (`start-record.ts`), which is no longer due then. @internal */
export type StartRecordCommand = {
  readonly kind: "start-record";
  readonly atMs: number;
  readonly lostRevision: number;
};

/** Creates a lease (LeaseGrantRequest). The proposer has chosen the id and clamped the TTL. */
export type LeaseGrantRequest = {
  readonly kind: "lease-grant";
  readonly id: bigint;
  readonly ttlSeconds: number;
};

/** Ends a lease and deletes its keys (LeaseRevokeRequest): on request, or because it expired. */
export type LeaseRevokeRequest = { readonly kind: "lease-revoke"; readonly id: bigint };

/** Records how much time leases have left (LeaseCheckpointRequest), so that an election does not renew them in full. */
export type LeaseCheckpointRequest = {
  readonly kind: "lease-checkpoint";
  readonly checkpoints: readonly { readonly id: bigint; readonly remainingTtlSeconds: number }[];
};

/** Lists, raises or disarms alarms (AlarmRequest). */
export type AlarmRequest = {
  readonly kind: "alarm";
  /** One of {@link AlarmAction}. */
  readonly action: number;
  /** Member that the alarm is about; unsigned. */
  readonly memberId: bigint;
  /** One of {@link AlarmType}. */
  readonly alarm: number;
};

/** What a role may do with a range of keys (authpb.Permission). */
export type Permission = {
  /** One of {@link PermissionType}. */
  readonly type: number;
  /** First key; not empty. */
  readonly key: Uint8Array;
  /** As in a range request: empty is the one key, one zero byte everything from `key` on. */
  readonly rangeEnd: Uint8Array;
};

/** Begins to check permissions; needs a user `root` that has the role `root`. Nothing happens when it is on already. */
export type AuthEnableRequest = { readonly kind: "auth-enable" };

/** Ends checking permissions. Nothing happens when it is off already. */
export type AuthDisableRequest = { readonly kind: "auth-disable" };

/** Adds a user. The hash is made by the proposer (bcrypt): no password ever reaches the log. */
export type AuthUserAddRequest = {
  readonly kind: "auth-user-add";
  readonly name: string;
  /** Empty with `noPassword`, and only then. */
  readonly passwordHash: Uint8Array;
  /** The user cannot log in by password: it is known by its client certificate. */
  readonly noPassword: boolean;
};

export type AuthUserDeleteRequest = { readonly kind: "auth-user-delete"; readonly name: string };

/** Replaces a user's password. Of a user without one nothing but the revision changes, as in etcd. */
export type AuthUserChangePasswordRequest = {
  readonly kind: "auth-user-change-password";
  readonly name: string;
  readonly passwordHash: Uint8Array;
};

export type AuthUserGrantRoleRequest = {
  readonly kind: "auth-user-grant-role";
  readonly name: string;
  readonly role: string;
};

export type AuthUserRevokeRoleRequest = {
  readonly kind: "auth-user-revoke-role";
  readonly name: string;
  readonly role: string;
};

export type AuthRoleAddRequest = { readonly kind: "auth-role-add"; readonly name: string };

/** Deletes a role, and takes it from all users. */
export type AuthRoleDeleteRequest = { readonly kind: "auth-role-delete"; readonly name: string };

/** Gives a role a permission; one on the same key and range end is replaced. */
export type AuthRoleGrantPermissionRequest = {
  readonly kind: "auth-role-grant-permission";
  readonly name: string;
  /** Null if the message had none, which is rejected. */
  readonly permission: Permission | null;
};

/** Takes from a role the permission on exactly this key and range end. */
export type AuthRoleRevokePermissionRequest = {
  readonly kind: "auth-role-revoke-permission";
  readonly name: string;
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
};

/**
 * Registers a token on all members, after the proposer has verified the password. The log holds only a digest of the
 * token's secret part, so a reader of the log cannot use the token.
 */
export type AuthAuthenticateRequest = {
  readonly kind: "auth-authenticate";
  readonly name: string;
  /** `AuthView.revision` when the password was compared. */
  readonly authRevision: number;
  /** Opaque data of the server; the store does not keep it. */
  readonly tokenDigest: Uint8Array;
};

/** Ends a token on all members. It changes no revision or digest. @internal */
export type TokenEndCommand = {
  readonly kind: "token-end";
  /** A SHA-256 digest. */
  readonly tokenDigest: Uint8Array;
  /** With it, the logout is stored. Migration: logs of releases up to 0.8.0 have commands without it. */
  readonly retention?: TokenRetention;
};

/** How long logouts are stored, in milliseconds since 1970. @internal */
export type TokenRetention = {
  readonly expiresAtMs: number;
  /** The logouts of tokens that expired before this time may be dropped. */
  readonly dropsBeforeMs: number;
};

/**
 * Adds to the decimal integers in several keys. The leader replaces it with a transaction (`../addition-resolver.ts`). If it is
 * appended as it is, every member rejects it as `bad-command`. @internal
 */
export type AddCommand = {
  readonly kind: "add";
  readonly additions: readonly { readonly key: Uint8Array; readonly amount: number }[];
};

/** A command that changes users, roles or authentication. */
export type AuthChangeCommand =
  | AuthEnableRequest
  | AuthDisableRequest
  | AuthUserAddRequest
  | AuthUserDeleteRequest
  | AuthUserChangePasswordRequest
  | AuthUserGrantRoleRequest
  | AuthUserRevokeRoleRequest
  | AuthRoleAddRequest
  | AuthRoleDeleteRequest
  | AuthRoleGrantPermissionRequest
  | AuthRoleRevokePermissionRequest;

/** Commands about users and their permissions. */
export type AuthCommand = AuthChangeCommand | AuthAuthenticateRequest;

/** A command for the store, as replicated in the log. */
export type Command =
  | PutRequest
  | DeleteRangeRequest
  | TxnRequest
  | CompactionRequest
  | LeaseGrantRequest
  | LeaseRevokeRequest
  | LeaseCheckpointRequest
  | AlarmRequest
  | EncryptionSetCommand
  | ReencryptCommand
  | StartRecordCommand
  | TokenEndCommand
  | AddCommand
  | AuthCommand;

/** The caller of a request; null means an anonymous client. */
export type Principal =
  /** The cluster itself: expired leases, alarms, automatic compaction. Never made from what a client sent. */
  | { readonly kind: "system" }
  /** A user, and the revision of the users and roles as of which the front took its word (its token's). */
  | { readonly kind: "user"; readonly name: string; readonly authRevision: number };

/** The {@link Principal} of the cluster's own commands. */
export const systemPrincipal: Principal = { kind: "system" };

/** Whether a command is about users and their permissions. */
export function isAuthCommand(command: Command): command is AuthCommand {
  return command.kind.startsWith("auth-");
}

/** Makes a {@link RangeRequest}. */
export function rangeRequest(fields: Partial<RangeRequest> & { readonly key: Uint8Array }): RangeRequest {
  return {
    kind: "range",
    key: fields.key,
    rangeEnd: fields.rangeEnd ?? noBytes,
    limit: fields.limit ?? 0,
    revision: fields.revision ?? 0,
    sortOrder: fields.sortOrder ?? SortOrder.none,
    sortTarget: fields.sortTarget ?? SortTarget.key,
    keysOnly: fields.keysOnly ?? false,
    countOnly: fields.countOnly ?? false,
    minModRevision: fields.minModRevision ?? 0,
    maxModRevision: fields.maxModRevision ?? 0,
    minCreateRevision: fields.minCreateRevision ?? 0,
    maxCreateRevision: fields.maxCreateRevision ?? 0,
  };
}

/** Makes a {@link PutRequest}. */
export function putRequest(fields: Partial<PutRequest> & { readonly key: Uint8Array }): PutRequest {
  return {
    kind: "put",
    key: fields.key,
    value: fields.value ?? noBytes,
    lease: fields.lease ?? 0n,
    prevKv: fields.prevKv ?? false,
    ignoreValue: fields.ignoreValue ?? false,
    ignoreLease: fields.ignoreLease ?? false,
  };
}

/** Makes a {@link DeleteRangeRequest}. */
export function deleteRangeRequest(
  fields: Partial<DeleteRangeRequest> & { readonly key: Uint8Array },
): DeleteRangeRequest {
  return {
    kind: "delete-range",
    key: fields.key,
    rangeEnd: fields.rangeEnd ?? noBytes,
    prevKv: fields.prevKv ?? false,
  };
}

/** Makes a {@link Compare}. */
export function compare(fields: Partial<Compare> & { readonly key: Uint8Array }): Compare {
  return {
    result: fields.result ?? CompareResult.equal,
    target: fields.target ?? CompareTarget.version,
    key: fields.key,
    rangeEnd: fields.rangeEnd ?? noBytes,
    number: fields.number ?? 0,
    value: fields.value ?? noBytes,
    lease: fields.lease ?? 0n,
  };
}

/** Makes a {@link TxnRequest}. */
export function txnRequest(fields: Partial<TxnRequest>): TxnRequest {
  return {
    kind: "txn",
    compare: fields.compare ?? [],
    success: fields.success ?? [],
    failure: fields.failure ?? [],
  };
}
