/**
 * An independent model of etcd's users, roles and permissions. It shares no code with the store: names and keys
 * are strings, nothing is merged or cached, and every version is immutable.
 */

import type {
  AuthChangeCommand,
  Command,
  Operation,
  OperationResponse,
  Outcome,
  Permission,
  Principal,
  PutRequest,
  RangeRequest,
} from "@quorate/store";

/**
 * The auth queries and the formats of their results: whether authentication is enabled, with the auth revision (`on 7`); a
 * user's roles (`r1 r2`); a role's permissions, in order (`0 k/1..k/2, 2 k/4..`).
 */
export type UsersQuery = "status" | "user" | "role";

const decoder = new TextDecoder();

/** The keys `[low, high)`; null means no upper bound. */
type KeySpan = { readonly low: string; readonly high: string | null };

/** A requested access to keys. */
export type AccessRequest = { readonly access: "read" | "write"; readonly span: KeySpan };

type Granted = { readonly type: number; readonly key: string; readonly rangeEnd: string };
type User = { readonly passwordHash: string | null; readonly roles: readonly string[] };

/** The error codes with which authentication denies a request. */
export const denials: ReadonlySet<string> = new Set(["permission-denied", "user-empty", "auth-revision-old"]);

/** One immutable version of the users and roles. */
export class PermissionModel {
  /** No users, and authentication disabled. */
  static readonly blank = new PermissionModel(false, 1, new Map(), new Map());
  readonly enabled: boolean;
  readonly revision: number;
  readonly users: ReadonlyMap<string, User>;
  readonly roles: ReadonlyMap<string, readonly Granted[]>;

  constructor(
    enabled: boolean,
    revision: number,
    users: ReadonlyMap<string, User>,
    roles: ReadonlyMap<string, readonly Granted[]>,
  ) {
    this.enabled = enabled;
    this.revision = revision;
    this.users = users;
    this.roles = roles;
  }

  /** Why a principal may not run a command or a read; null if it may. */
  refusalOfCommand(
    principal: Principal | null,
    command: Command | RangeRequest,
    leased: LeasedKeys,
  ): string | null {
    if (!this.enabled) return null;
    switch (command.kind) {
      case "range":
      case "put":
      case "delete-range":
      case "txn":
        return this.refusalOfUser(principal, accessRequestsOf(command, leased));
      case "lease-grant":
        return this.refusalOfUser(principal, []);
      case "lease-revoke":
        return this.refusalOfUser(principal, leased.accesses(command.id));
      case "lease-checkpoint":
        return principal?.kind === "user" ? "permission-denied" : null;
      case "auth-authenticate":
        return null;
      case "alarm":
        return command.action === 0 ? null : this.refusalOfAdmin(principal);
      default:
        return this.refusalOfAdmin(principal);
    }
  }

  /** Why a principal may not make all these accesses; null if it may. An empty list needs only an authenticated user. */
  refusalOfUser(principal: Principal | null, accesses: readonly AccessRequest[]): string | null {
    if (!this.enabled || principal?.kind === "system") return null;
    if (principal === null || principal.name === "") return "user-empty";
    if (principal.authRevision < this.revision) return "auth-revision-old";
    const user = this.users.get(principal.name);
    if (user === undefined) return "permission-denied";
    if (user.roles.includes("root")) return null;
    return accesses.every((access) => this.isGranted(user, access)) ? null : "permission-denied";
  }

  /** Why a principal may not perform root's operations. As in etcd, the age of its token does not matter. */
  refusalOfAdmin(principal: Principal | null): string | null {
    if (!this.enabled || principal?.kind === "system") return null;
    if (principal === null || principal.name === "") return "user-empty";
    return this.users.get(principal.name)?.roles.includes("root") === true ? null : "permission-denied";
  }

  /** The response to an auth query: an error code, or the result in the format of {@link UsersQuery}. */
  answer(principal: Principal | null, query: UsersQuery, name: string): string {
    if (query === "status") return `${this.enabled ? "on" : "off"} ${this.revision}`;
    const asks = principal?.kind === "user" ? principal.name : "";
    const isOwn = query === "user" ? asks === name : this.users.get(asks)?.roles.includes(name) === true;
    const code = this.refusalOfAdmin(principal);
    if (code !== null && !(code === "permission-denied" && isOwn)) return code;
    if (query === "user") return this.users.get(name)?.roles.toSorted().join(" ") ?? "user-not-found";
    const granted = this.roles.get(name);
    if (granted === undefined) return "role-not-found";
    return granted
      .map(({ type, key, rangeEnd }) => `${type} ${key}..${rangeEnd}`)
      .toSorted()
      .join(", ");
  }

  /** Why a login that took a user's password at a revision does not count; null: it does. */
  refusalOfLogin(name: string, authRevision: number): string | null {
    if (!this.enabled) return "auth-not-enabled";
    if (authRevision !== this.revision) return "auth-revision-old";
    return typeof this.users.get(name)?.passwordHash === "string" ? null : "auth-failed";
  }

  /** Walks from permission to permission until the span is covered or a gap is found. */
  private isGranted({ roles }: User, { access, span }: AccessRequest): boolean {
    const spans = roles
      .flatMap((role) => this.roles.get(role) ?? [])
      .filter(({ type }) => type === 2 || type === (access === "read" ? 0 : 1))
      .map(({ key, rangeEnd }) => spanOf(key, rangeEnd));
    // An empty range needs access to its start key.
    const high = span.high !== null && span.high <= span.low ? `${span.low}\0` : span.high;
    // The empty key does not exist, so the lowest key is a zero byte.
    let reached = span.low || "\0";
    for (;;) {
      const here = spans.find((one) => one.low <= reached && (one.high === null || reached < one.high));
      if (here === undefined) return false;
      if (here.high === null) return true;
      if (high !== null && here.high >= high) return true;
      reached = here.high;
    }
  }

  /** The result of a change: the resulting model, which may be this one, or an error code. */
  change(command: AuthChangeCommand): PermissionModel | string {
    switch (command.kind) {
      case "auth-enable":
        if (this.enabled) return this;
        if (!this.users.has("root")) return "root-user-missing";
        if (this.users.get("root")?.roles.includes("root") !== true) return "root-role-missing";
        return new PermissionModel(true, this.revision, this.users, this.roles);
      case "auth-disable":
        return this.enabled ? new PermissionModel(false, this.revision + 1, this.users, this.roles) : this;
      case "auth-user-add":
        if (command.name === "") return "user-empty";
        if (this.users.has(command.name)) return "user-exists";
        return this.withUser(command.name, {
          passwordHash: command.noPassword ? null : decoder.decode(command.passwordHash),
          roles: [],
        });
      case "auth-user-delete":
        return this.deleteUser(command.name);
      case "auth-user-change-password": {
        const user = this.users.get(command.name);
        if (user === undefined) return "user-not-found";
        const passwordHash = user.passwordHash === null ? null : decoder.decode(command.passwordHash);
        return this.withUser(command.name, { ...user, passwordHash });
      }
      case "auth-user-grant-role":
        return this.grantRole(command.name, command.role);
      case "auth-user-revoke-role":
        return this.revokeRole(command.name, command.role);
      case "auth-role-add":
        if (command.name === "") return "role-empty";
        return this.roles.has(command.name) ? "role-exists" : this.withRole(command.name, []);
      case "auth-role-delete":
        return this.deleteRole(command.name);
      case "auth-role-grant-permission":
        return this.grantPermission(command.name, command.permission);
      case "auth-role-revoke-permission": {
        const granted = this.roles.get(command.name);
        if (granted === undefined) return "role-not-found";
        const place = { key: decoder.decode(command.key), rangeEnd: decoder.decode(command.rangeEnd) };
        const left = granted.filter((one) => !isAt(one, place));
        return left.length === granted.length ? "permission-not-granted" : this.withRole(command.name, left);
      }
    }
  }

  private deleteUser(name: string): PermissionModel | string {
    if (this.enabled && name === "root") return "invalid-auth-management";
    if (!this.users.has(name)) return "user-not-found";
    const users = new Map([...this.users].filter(([other]) => other !== name));
    return this.next(users, this.roles);
  }

  private grantRole(name: string, role: string): PermissionModel | string {
    const user = this.users.get(name);
    if (user === undefined) return "user-not-found";
    if (role !== "root" && !this.roles.has(role)) return "role-not-found";
    return user.roles.includes(role) ? this : this.withUser(name, { ...user, roles: [...user.roles, role] });
  }

  private revokeRole(name: string, role: string): PermissionModel | string {
    if (this.enabled && name === "root" && role === "root") return "invalid-auth-management";
    const user = this.users.get(name);
    if (user === undefined) return "user-not-found";
    if (!user.roles.includes(role)) return "role-not-granted";
    return this.withUser(name, { ...user, roles: user.roles.filter((other) => other !== role) });
  }

  private deleteRole(name: string): PermissionModel | string {
    if (this.enabled && name === "root") return "invalid-auth-management";
    if (!this.roles.has(name)) return "role-not-found";
    const users = new Map(
      [...this.users].map(([user, { passwordHash, roles }]): [string, User] => [
        user,
        { passwordHash, roles: roles.filter((role) => role !== name) },
      ]),
    );
    return this.next(users, new Map([...this.roles].filter(([other]) => other !== name)));
  }

  private grantPermission(name: string, permission: Permission | null): PermissionModel | string {
    if (permission === null) return "permission-not-given";
    const key = decoder.decode(permission.key);
    const rangeEnd = decoder.decode(permission.rangeEnd);
    const { low, high } = spanOf(key, rangeEnd);
    if (key === "" || (high !== null && high <= low)) return "invalid-auth-management";
    const granted = this.roles.get(name);
    if (granted === undefined) return "role-not-found";
    const one = { type: permission.type, key, rangeEnd };
    return this.withRole(name, [...granted.filter((other) => !isAt(other, one)), one]);
  }

  private withUser(name: string, user: User): PermissionModel {
    return this.next(new Map([...this.users, [name, user]]), this.roles);
  }

  private withRole(name: string, granted: readonly Granted[]): PermissionModel {
    return this.next(this.users, new Map([...this.roles, [name, granted]]));
  }

  private next(
    users: ReadonlyMap<string, User>,
    roles: ReadonlyMap<string, readonly Granted[]>,
  ): PermissionModel {
    return new PermissionModel(this.enabled, this.revision + 1, users, roles);
  }
}

function isAt(
  one: { readonly key: string; readonly rangeEnd: string },
  other: { readonly key: string; readonly rangeEnd: string },
): boolean {
  return one.key === other.key && one.rangeEnd === other.rangeEnd;
}

/** The keys that a request or a permission means: one, or a range, or all from one on (a zero byte as the end). */
export function spanOf(key: string, rangeEnd: string): KeySpan {
  if (rangeEnd === "") return { low: key, high: `${key}\0` };
  return { low: key, high: rangeEnd === "\0" ? null : rangeEnd };
}

// --- the accesses that a command needs

/** Keys by lease, as of what was applied. */
export class LeasedKeys {
  private readonly leaseOf = new Map<string, bigint>();

  /** Attaching to a lease or revoking it needs write access to all its keys. */
  accesses(lease: bigint): readonly AccessRequest[] {
    return [...this.leaseOf]
      .filter(([, attached]) => attached === lease)
      .map(([key]) => ({ access: "write", span: spanOf(key, "") }));
  }

  /** Records the effect of an applied command. */
  take(command: Command, outcome: Outcome): void {
    if (!outcome.ok) return;
    const { response } = outcome;
    if (command.kind === "lease-revoke") {
      for (const [key, lease] of [...this.leaseOf]) if (lease === command.id) this.leaseOf.delete(key);
    } else if (command.kind === "put" || command.kind === "delete-range" || command.kind === "txn") {
      this.operate(command, response.kind === "txn" ? response : null);
    }
  }

  private operate(operation: Operation, response: OperationResponse | null): void {
    switch (operation.kind) {
      case "put":
        this.put(operation);
        break;
      case "delete-range": {
        if (this.leaseOf.size === 0) return;
        const { low, high } = textSpan(operation);
        for (const key of [...this.leaseOf.keys()])
          if (key >= low && (high === null || key < high)) this.leaseOf.delete(key);
        break;
      }
      case "txn": {
        if (response?.kind !== "txn") return;
        const chosen = response.succeeded ? operation.success : operation.failure;
        for (const [position, inner] of chosen.entries())
          this.operate(inner, response.responses[position] ?? null);
        break;
      }
      default:
        break;
    }
  }

  private put({ key, lease, ignoreLease }: PutRequest): void {
    if (ignoreLease || (lease === 0n && this.leaseOf.size === 0)) return;
    const name = decoder.decode(key);
    if (lease === 0n) this.leaseOf.delete(name);
    else this.leaseOf.set(name, lease);
  }
}

/** The accesses that an operation needs, in all its branches. */
function accessRequestsOf(operation: Operation, leased: LeasedKeys): readonly AccessRequest[] {
  switch (operation.kind) {
    case "range":
      return [{ access: "read", span: textSpan(operation) }];
    case "put": {
      const span = spanOf(decoder.decode(operation.key), "");
      return [
        ...writes(span, operation.prevKv),
        ...(operation.lease === 0n ? [] : leased.accesses(operation.lease)),
      ];
    }
    case "delete-range":
      return writes(textSpan(operation), operation.prevKv);
    case "txn":
      return [
        ...operation.compare.map((compared): AccessRequest => ({ access: "read", span: textSpan(compared) })),
        ...[...operation.success, ...operation.failure].flatMap((inner) => accessRequestsOf(inner, leased)),
      ];
    case "empty":
      return [];
  }
}

function writes(span: KeySpan, alsoReads: boolean): readonly AccessRequest[] {
  return alsoReads
    ? [
        { access: "write", span },
        { access: "read", span },
      ]
    : [{ access: "write", span }];
}

function textSpan({ key, rangeEnd }: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }): KeySpan {
  return spanOf(decoder.decode(key), decoder.decode(rangeEnd));
}
