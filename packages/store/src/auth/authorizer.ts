/**
 * Authorization: the permission checks during apply, and the server's view of users, roles and permissions.
 *
 * - **Caller**: every command and read comes with a {@link Principal}. Null is an anonymous client, which suffices
 *   while authentication is disabled. The authoritative check happens when the command is applied, against the users
 *   and roles at that log entry; a check before the proposal only saves a round trip.
 * - **Login**: read `passwordHash(name)` and `revision`, compare the password outside the store, then propose
 *   `auth-authenticate` with that revision. It is rejected (`auth-revision-old`) if users or roles changed in between:
 *   read and compare again. Its response holds the log index; each member receives `auth-token` and remembers the
 *   token's digest.
 * - **Open watches**: on each `auth-changed` (and `restored`), call `permits` again before delivering more events.
 *
 * This is stricter than etcd 3.4, whose transactions bypass some checks: nested transactions are checked like any
 * other, and so are `prev_kv` and the leases of puts in a transaction. Only users may be granted leases; compaction and
 * alarms require root.
 */

import { noBytes } from "@quorate/foundation/bytes";
import type { AuthRejectionCode } from "../commands/outcome.ts";
import {
  AlarmAction,
  type Command,
  type DeleteRangeRequest,
  type Operation,
  type Principal,
  type PutRequest,
  type RangeRequest,
  type TxnRequest,
} from "../commands/request.ts";
import { type KeyRange, keyRange } from "../keys/key-range.ts";
import type { Lessor } from "../keys/lessor.ts";
import { type AuthRole, type AuthState, type Grants, rootName, type UserRecord } from "./auth-state.ts";
import type { Logouts } from "./logouts.ts";

/** The kind of access to keys that an operation needs. */
export type Access = "read" | "write";

/** Whether permissions are checked, and how often that or users and roles changed; 1 in a new store, as in etcd. */
export type AuthStatus = { readonly enabled: boolean; readonly authRevision: number };

/** A user, without its password. */
export type AuthUser = Omit<UserRecord, "passwordHash">;

/** A request that {@link AuthView.authorize} checks. */
export type AuthorizedRequest = Command | RangeRequest;

/**
 * The users, roles and permissions applied on this member, and the permission checks. All results describe the
 * current state; the object itself stays valid (a restored snapshot shows through it). Every check passes while
 * authentication is off, and for the system.
 */
export type AuthView = Pick<Authorizer, keyof Authorizer>;

/** The state that the checks read. */
export type AuthSource = { readonly auth: AuthState; readonly lessor: Lessor; readonly logouts: Logouts };

/** The {@link AuthView}. Each check returns a rejection code, or null. */
export class Authorizer {
  private readonly source: () => AuthSource;

  /** Every check reads the current result of `source`. */
  constructor(source: () => AuthSource) {
    this.source = source;
  }

  get enabled(): boolean {
    return this.auth.meta.enabled;
  }

  /** Whether the logout of a token is stored. Throws `corrupt`. @internal */
  isLoggedOut(tokenDigest: Uint8Array): boolean {
    return this.source().logouts.has(tokenDigest);
  }

  /** Raised by every change; see {@link AuthStatus}. */
  get revision(): number {
    return this.auth.meta.revision;
  }

  status(): AuthStatus {
    return { enabled: this.enabled, authRevision: this.revision };
  }

  user(name: string): AuthUser | null {
    const user = this.auth.user(name);
    return user === null ? null : { name, noPassword: user.noPassword, roles: user.roles };
  }

  /** Names, sorted byte by byte, as etcd lists them. */
  users(): readonly string[] {
    return this.auth.userNames();
  }

  role(name: string): AuthRole | null {
    return this.auth.role(name);
  }

  roles(): readonly string[] {
    return this.auth.roleNames();
  }

  /** Null: no such user, or one without a password. Do not write into it. */
  passwordHash(name: string): Uint8Array | null {
    const user = this.auth.user(name);
    return user === null || user.noPassword ? null : user.passwordHash;
  }

  hasRole(name: string, role: string): boolean {
    return this.auth.user(name)?.roles.includes(role) ?? false;
  }

  /** Whether the user exists and has the role `root`. Independent of `enabled`. */
  isAdmin(name: string): boolean {
    return this.hasRole(name, rootName);
  }

  /**
   * Whether the user may do this now with all keys of the range, regardless of its token's revision. Open watches call
   * it on each change. True while authentication is off. An empty range is checked by its first key.
   */
  permits(name: string, key: Uint8Array, rangeEnd: Uint8Array, access: Access): boolean {
    if (!this.enabled) return true;
    const grants = this.auth.grantsOf(name);
    return grants !== null && this.rangeRefusal(grants, key, rangeEnd, access) === null;
  }

  /** The keys that the user may read or write, as disjoint ranges in order. Null if that is not restricted. */
  permittedRanges(name: string, access: "read" | "write"): readonly KeyRange[] | null {
    const grants = this.auth.grantsOf(name);
    return !this.enabled || grants?.isRoot === true ? null : (grants?.[access].intervals ?? []);
  }

  /** The check that apply makes. Order: anonymous, revision, permission. */
  authorize(principal: Principal | null, request: AuthorizedRequest): AuthRejectionCode | null {
    if (!this.enabled || principal?.kind === "system") return null;
    return this.requestRefusal(principal, request);
  }

  private requestRefusal(principal: Principal | null, request: AuthorizedRequest): AuthRejectionCode | null {
    switch (request.kind) {
      case "range":
      case "put":
      case "delete-range":
      case "txn":
        return this.asUser(principal, (grants) => this.operationRefusal(grants, request));
      case "add": {
        const keys = request.additions.map(({ key }) => key);
        return this.authorizeKeys(principal, keys, "write") ?? this.authorizeKeys(principal, keys, "read");
      }
      case "lease-grant":
        return this.authorizeUser(principal);
      case "lease-revoke":
        return this.authorizeLease(principal, request.id, "write");
      // No front takes one from a client: it is the leader's own, even if it has not heard of users yet.
      case "lease-checkpoint":
        return principal === null ? null : "permission-denied";
      case "alarm":
        return request.action === AlarmAction.get ? null : this.authorizeAdmin(principal);
      // The password that was compared is what counts.
      case "auth-authenticate":
        return null;
      default:
        return this.authorizeAdmin(principal);
    }
  }

  /** Authorizes requests that bypass the log, such as a watch (`read`). */
  authorizeRange(
    principal: Principal | null,
    key: Uint8Array,
    rangeEnd: Uint8Array,
    access: Access,
  ): AuthRejectionCode | null {
    return this.asUser(principal, (grants) => this.rangeRefusal(grants, key, rangeEnd, access));
  }

  /** All keys attached to a lease now: `write` to revoke it or attach to it. */
  authorizeLease(principal: Principal | null, lease: bigint, access: Access): AuthRejectionCode | null {
    return this.asUser(principal, (grants) => this.leaseRefusal(grants, lease, access));
  }

  /** Keys one by one: `read` for those that a lease was found to have. */
  authorizeKeys(
    principal: Principal | null,
    keys: readonly Uint8Array[],
    access: Access,
  ): AuthRejectionCode | null {
    const allowed = (grants: Grants): boolean =>
      keys.every((key) => this.rangeRefusal(grants, key, noBytes, access) === null);
    return this.asUser(principal, (grants) => (allowed(grants) ? null : "permission-denied"));
  }

  /**
   * For root-only operations: membership, snapshots, digests, defragmentation, leadership transfer, and listing users
   * and roles. As in etcd, the principal's auth revision is ignored: a user that has lost the root role is rejected
   * anyway.
   */
  authorizeAdmin(principal: Principal | null): AuthRejectionCode | null {
    if (!this.enabled || principal?.kind === "system") return null;
    if (principal === null || principal.name.length === 0) return "user-empty";
    return this.isAdmin(principal.name) ? null : "permission-denied";
  }

  /** For what every user may and no anonymous client. */
  authorizeUser(principal: Principal | null): AuthRejectionCode | null {
    return this.asUser(principal, () => null);
  }

  /** To see a user: root, or itself. */
  authorizeUserGet(principal: Principal | null, name: string): AuthRejectionCode | null {
    const code = this.authorizeAdmin(principal);
    return code === "permission-denied" && nameOf(principal) === name ? null : code;
  }

  /** A role may be read by root and by the users that have it. */
  authorizeRoleGet(principal: Principal | null, role: string): AuthRejectionCode | null {
    const code = this.authorizeAdmin(principal);
    return code === "permission-denied" && this.hasRole(nameOf(principal), role) ? null : code;
  }

  /** A CRC32C over all of it: equal on members that applied the same. For checks. */
  digest(): number {
    return this.auth.digest();
  }

  private get auth(): AuthState {
    return this.source().auth;
  }

  private asUser(
    principal: Principal | null,
    check: (grants: Grants) => AuthRejectionCode | null,
  ): AuthRejectionCode | null {
    if (!this.enabled || principal?.kind === "system") return null;
    if (principal === null || principal.name.length === 0) return "user-empty";
    if (principal.authRevision < this.revision) return "auth-revision-old";
    const grants = this.auth.grantsOf(principal.name);
    return grants === null ? "permission-denied" : check(grants);
  }

  private operationRefusal(grants: Grants, operation: Operation): AuthRejectionCode | null {
    if (grants.isRoot) return null;
    switch (operation.kind) {
      case "range":
        return this.rangeRefusal(grants, operation.key, operation.rangeEnd, "read");
      case "put":
        return this.putRefusal(grants, operation);
      case "delete-range":
        return this.deleteRefusal(grants, operation);
      case "txn":
        return this.txnRefusal(grants, operation);
      case "empty":
        return null;
    }
  }

  private putRefusal(grants: Grants, { key, lease, prevKv }: PutRequest): AuthRejectionCode | null {
    return (
      this.rangeRefusal(grants, key, noBytes, "write") ??
      (prevKv ? this.rangeRefusal(grants, key, noBytes, "read") : null) ??
      (lease === 0n ? null : this.leaseRefusal(grants, lease, "write"))
    );
  }

  private deleteRefusal(
    grants: Grants,
    { key, rangeEnd, prevKv }: DeleteRangeRequest,
  ): AuthRejectionCode | null {
    return (
      this.rangeRefusal(grants, key, rangeEnd, "write") ??
      (prevKv ? this.rangeRefusal(grants, key, rangeEnd, "read") : null)
    );
  }

  /** Checks both branches, whichever will run, so that a rejection depends only on the request. */
  private txnRefusal(grants: Grants, request: TxnRequest): AuthRejectionCode | null {
    for (const { key, rangeEnd } of request.compare) {
      const code = this.rangeRefusal(grants, key, rangeEnd, "read");
      if (code !== null) return code;
    }
    for (const operations of [request.success, request.failure]) {
      for (const operation of operations) {
        const code = this.operationRefusal(grants, operation);
        if (code !== null) return code;
      }
    }
    return null;
  }

  private rangeRefusal(
    grants: Grants,
    key: Uint8Array,
    rangeEnd: Uint8Array,
    access: Access,
  ): AuthRejectionCode | null {
    if (grants.isRoot) return null;
    const set = grants[access];
    const isAllowed = rangeEnd.length === 0 ? set.holds(key) : set.covers(keyRange(key, rangeEnd));
    return isAllowed ? null : "permission-denied";
  }

  /** Searches the gaps between the permitted ranges, so that the cost barely depends on how many keys the lease has. */
  private leaseRefusal(grants: Grants, lease: bigint, access: Access): AuthRejectionCode | null {
    if (grants.isRoot) return null;
    const { lessor } = this.source();
    const isBeyond = grants[access].gaps().some((gap) => lessor.hasKeyIn(lease, gap.low, gap.high));
    return isBeyond ? "permission-denied" : null;
  }
}

function nameOf(principal: Principal | null): string {
  return principal?.kind === "user" ? principal.name : "";
}
