/**
 * Users and roles: the replicated state of authentication, and the commands that change it, with etcd's rules and results.
 * Every request reads it, so it is kept in memory. It is stored through the write buffer, one record per user or role:
 *
 * ```
 * user   1 without a password, else 0 · password hash, sized · number of roles · names, sized
 * role   number of permissions · (type · key, sized · range end, sized) each
 * ```
 */

import { ByteWriter, compareBytes, crc32c, decodeText, encodeText, noBytes } from "@quorate/foundation/bytes";
import { readPermission, writePermission } from "../commands/command-codec.ts";
import type { AuthRejectionCode } from "../commands/outcome.ts";
import {
  type AuthChangeCommand,
  type AuthRoleGrantPermissionRequest,
  type AuthRoleRevokePermissionRequest,
  type AuthUserAddRequest,
  type AuthUserChangePasswordRequest,
  type AuthUserGrantRoleRequest,
  type AuthUserRevokeRoleRequest,
  type Permission,
  PermissionType,
} from "../commands/request.ts";
import { plainKey, plainPart, Table, tableEnd, tableStart } from "../keys/key-layout.ts";
import { isEmptyRange, type KeyRange, keyRange } from "../keys/key-range.ts";
import type { Rows } from "../keys/row-tables.ts";
import { ByteReader, StoreError } from "../store-error.ts";
import { PermissionSet } from "./permission-set.ts";

/** The user and the role that may do everything. */
export const rootName = "root";

/** What of it is kept in the meta record. */
export type AuthMeta = {
  enabled: boolean;
  /** 1 in a new store, and raised by every change but that of `enabled` to true, as in etcd. */
  revision: number;
};

/** A user with its password's hash; empty if it has none. */
export type UserRecord = {
  readonly name: string;
  readonly noPassword: boolean;
  readonly passwordHash: Uint8Array;
  /** By their bytes; each once. */
  readonly roles: readonly string[];
};

/** A role. */
export type AuthRole = {
  readonly name: string;
  /** By key and range end; each pair once. */
  readonly permissions: readonly Permission[];
};

/** What a user may do. */
export type Grants = {
  /** Everything. */
  readonly isRoot: boolean;
  readonly read: PermissionSet;
  readonly write: PermissionSet;
};

/** What became of a command. */
export type AuthChange =
  /** Nothing had to be done. */
  | { readonly kind: "same" }
  /** Users whose tokens end are named. */
  | { readonly kind: "changed"; readonly endedUsers: readonly string[] }
  | { readonly kind: "refused"; readonly code: AuthRejectionCode };

const same: AuthChange = { kind: "same" };
const changed: AuthChange = { kind: "changed", endedUsers: [] };

function refuse(code: AuthRejectionCode): AuthChange {
  return { kind: "refused", code };
}

/** The users and roles of a generation. */
export class AuthState {
  readonly meta: AuthMeta;
  private readonly rows: Rows;
  private readonly generation: number;
  private readonly users = new Map<string, UserRecord>();
  private readonly roles = new Map<string, AuthRole>();
  /** Merged on first use; as of the current revision. */
  private readonly grants = new Map<string, Grants>();

  /** Loads them. Throws `corrupt`. */
  constructor(rows: Rows, generation: number, meta: AuthMeta) {
    this.meta = meta;
    this.rows = rows;
    this.generation = generation;
    this.load(Table.authUsers, (name, value) => this.users.set(name, decodeUser(name, value)));
    this.load(Table.authRoles, (name, value) => this.roles.set(name, decodeRole(name, value)));
  }

  user(name: string): UserRecord | null {
    return this.users.get(name) ?? null;
  }

  role(name: string): AuthRole | null {
    return this.roles.get(name) ?? null;
  }

  /** Names, in the order of their bytes. */
  userNames(): string[] {
    return [...this.users.keys()].sort(compareNames);
  }

  roleNames(): string[] {
    return [...this.roles.keys()].sort(compareNames);
  }

  /** What a user may do; null when there is no such user. */
  grantsOf(name: string): Grants | null {
    const known = this.grants.get(name);
    if (known !== undefined) return known;
    const user = this.users.get(name);
    if (user === undefined) return null;
    const grants = this.merge(user);
    this.grants.set(name, grants);
    return grants;
  }

  /** A CRC32C over everything here. */
  digest(): number {
    const writer = new ByteWriter({ capacityBytes: 1024 }).flag(this.meta.enabled).varint(this.meta.revision);
    for (const name of this.userNames())
      writer.text(name).block(encodeUser(this.users.get(name) as UserRecord));
    writer.u8(0);
    for (const name of this.roleNames())
      writer.text(name).block(encodeRole(this.roles.get(name) as AuthRole));
    return crc32c(writer.view());
  }

  /** Executes a command, and increments the auth revision if required. A rejected command changes nothing. */
  execute(command: AuthChangeCommand): AuthChange {
    const change = this.change(command);
    // Enabling authentication changes no permissions: etcd's earlier tokens would stay valid too.
    if (change.kind === "changed" && command.kind !== "auth-enable") {
      this.meta.revision++;
      this.grants.clear();
    }
    return change;
  }

  /** Takes over a user of another store, with the roles that it has there. */
  adoptUser(user: UserRecord): void {
    this.putUser({ ...user, roles: [...new Set(user.roles)].sort(compareNames) });
  }

  /** Takes over a role of another store. */
  adoptRole({ name, permissions }: AuthRole): void {
    this.putRole({ name, permissions: [...permissions].sort(comparePermissions) });
  }

  private change(command: AuthChangeCommand): AuthChange {
    switch (command.kind) {
      case "auth-enable":
        return this.enable();
      case "auth-disable":
        return this.disable();
      case "auth-user-add":
        return this.addUser(command);
      case "auth-user-delete":
        return this.deleteUser(command.name);
      case "auth-user-change-password":
        return this.changePassword(command);
      case "auth-user-grant-role":
        return this.grantRole(command);
      case "auth-user-revoke-role":
        return this.revokeRole(command);
      case "auth-role-add":
        return this.addRole(command.name);
      case "auth-role-delete":
        return this.deleteRole(command.name);
      case "auth-role-grant-permission":
        return this.grantPermission(command);
      case "auth-role-revoke-permission":
        return this.revokePermission(command);
    }
  }

  private enable(): AuthChange {
    if (this.meta.enabled) return same;
    const root = this.user(rootName);
    if (root === null) return refuse("root-user-missing");
    // The role root needs no record: to have it is what counts.
    if (!root.roles.includes(rootName)) return refuse("root-role-missing");
    this.meta.enabled = true;
    return changed;
  }

  private disable(): AuthChange {
    if (!this.meta.enabled) return same;
    this.meta.enabled = false;
    return changed;
  }

  private addUser({ name, passwordHash, noPassword }: AuthUserAddRequest): AuthChange {
    if (name.length === 0) return refuse("user-empty");
    if (this.users.has(name)) return refuse("user-exists");
    this.putUser({ name, noPassword, passwordHash: new Uint8Array(passwordHash), roles: [] });
    return changed;
  }

  private deleteUser(name: string): AuthChange {
    if (this.meta.enabled && name === rootName) return refuse("invalid-auth-management");
    if (!this.users.delete(name)) return refuse("user-not-found");
    this.rows.delete(this.key(Table.authUsers, name));
    return { kind: "changed", endedUsers: [name] };
  }

  private changePassword({ name, passwordHash }: AuthUserChangePasswordRequest): AuthChange {
    const user = this.user(name);
    if (user === null) return refuse("user-not-found");
    this.putUser({ ...user, passwordHash: user.noPassword ? noBytes : new Uint8Array(passwordHash) });
    return { kind: "changed", endedUsers: [name] };
  }

  private grantRole({ name, role }: AuthUserGrantRoleRequest): AuthChange {
    const user = this.user(name);
    if (user === null) return refuse("user-not-found");
    if (role !== rootName && !this.roles.has(role)) return refuse("role-not-found");
    if (user.roles.includes(role)) return same;
    this.putUser({ ...user, roles: [...user.roles, role].sort(compareNames) });
    return changed;
  }

  private revokeRole({ name, role }: AuthUserRevokeRoleRequest): AuthChange {
    if (this.meta.enabled && name === rootName && role === rootName) return refuse("invalid-auth-management");
    const user = this.user(name);
    if (user === null) return refuse("user-not-found");
    if (!user.roles.includes(role)) return refuse("role-not-granted");
    this.putUser(withoutRole(user, role));
    return changed;
  }

  private addRole(name: string): AuthChange {
    if (name.length === 0) return refuse("role-empty");
    if (this.roles.has(name)) return refuse("role-exists");
    this.putRole({ name, permissions: [] });
    return changed;
  }

  private deleteRole(name: string): AuthChange {
    if (this.meta.enabled && name === rootName) return refuse("invalid-auth-management");
    if (!this.roles.delete(name)) return refuse("role-not-found");
    this.rows.delete(this.key(Table.authRoles, name));
    for (const user of this.users.values())
      if (user.roles.includes(name)) this.putUser(withoutRole(user, name));
    return changed;
  }

  private grantPermission({ name, permission }: AuthRoleGrantPermissionRequest): AuthChange {
    if (permission === null) return refuse("permission-not-given");
    const { type, key, rangeEnd } = permission;
    if (key.length === 0 || isEmptyRange(keyRange(key, rangeEnd))) return refuse("invalid-auth-management");
    const role = this.role(name);
    if (role === null) return refuse("role-not-found");
    const granted = { type, key: new Uint8Array(key), rangeEnd: new Uint8Array(rangeEnd) };
    const others = role.permissions.filter((other) => comparePermissions(other, granted) !== 0);
    this.putRole({ name, permissions: [...others, granted].sort(comparePermissions) });
    return changed;
  }

  private revokePermission(request: AuthRoleRevokePermissionRequest): AuthChange {
    const role = this.role(request.name);
    if (role === null) return refuse("role-not-found");
    const permissions = role.permissions.filter((granted) => comparePermissions(granted, request) !== 0);
    if (permissions.length === role.permissions.length) return refuse("permission-not-granted");
    this.putRole({ name: role.name, permissions });
    return changed;
  }

  private putUser(user: UserRecord): void {
    this.users.set(user.name, user);
    this.rows.put(this.key(Table.authUsers, user.name), encodeUser(user));
  }

  private putRole(role: AuthRole): void {
    this.roles.set(role.name, role);
    this.rows.put(this.key(Table.authRoles, role.name), encodeRole(role));
  }

  private merge(user: UserRecord): Grants {
    const read: KeyRange[] = [];
    const write: KeyRange[] = [];
    for (const name of user.roles) {
      for (const { type, key, rangeEnd } of this.roles.get(name)?.permissions ?? []) {
        const range = keyRange(key, rangeEnd);
        if (type !== PermissionType.write) read.push(range);
        if (type !== PermissionType.read) write.push(range);
      }
    }
    return {
      isRoot: user.roles.includes(rootName),
      read: new PermissionSet(read),
      write: new PermissionSet(write),
    };
  }

  private load(table: Table, take: (name: string, value: Uint8Array) => void): void {
    const cursor = this.rows.cursor(tableStart(this.generation, table), tableEnd(this.generation, table));
    while (cursor.next()) {
      const name = decodeText(plainPart(cursor.key));
      if (name === null) throw new StoreError("corrupt", "a name is not UTF-8");
      take(name, cursor.value);
    }
    cursor.close();
  }

  private key(table: Table, name: string): Uint8Array {
    return plainKey(this.generation, table, encodeText(name));
  }
}

function withoutRole(user: UserRecord, role: string): UserRecord {
  return { ...user, roles: user.roles.filter((granted) => granted !== role) };
}

/** Orders names as etcd does: by their bytes, which for some characters is not the order of JavaScript's strings. */
export function compareNames(left: string, right: string): number {
  return compareBytes(encodeText(left), encodeText(right));
}

/** Orders permissions by what they are on. */
function comparePermissions(
  left: Pick<Permission, "key" | "rangeEnd">,
  right: Pick<Permission, "key" | "rangeEnd">,
): number {
  return compareBytes(left.key, right.key) || compareBytes(left.rangeEnd, right.rangeEnd);
}

function encodeUser({ noPassword, passwordHash, roles }: UserRecord): Uint8Array {
  const writer = new ByteWriter({ capacityBytes: 128 })
    .flag(noPassword)
    .block(passwordHash)
    .varint(roles.length);
  for (const role of roles) writer.text(role);
  return writer.copy();
}

function decodeUser(name: string, bytes: Uint8Array): UserRecord {
  const reader = new ByteReader(bytes);
  const noPassword = reader.flag();
  const passwordHash = new Uint8Array(reader.block());
  const roles: string[] = [];
  for (let left = reader.varint(); left > 0; left--) roles.push(reader.exactText());
  reader.finish();
  return { name, noPassword, passwordHash, roles };
}

function encodeRole({ permissions }: AuthRole): Uint8Array {
  const writer = new ByteWriter({ capacityBytes: 128 }).varint(permissions.length);
  for (const permission of permissions) writePermission(writer, permission);
  return writer.copy();
}

function decodeRole(name: string, bytes: Uint8Array): AuthRole {
  const reader = new ByteReader(bytes);
  const permissions: Permission[] = [];
  for (let left = reader.varint(); left > 0; left--) {
    const { type, key, rangeEnd } = readPermission(reader);
    permissions.push({ type, key: new Uint8Array(key), rangeEnd: new Uint8Array(rangeEnd) });
  }
  reader.finish();
  return { name, permissions };
}
