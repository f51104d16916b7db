/**
 * Authentication: users, roles and permissions.
 */

import {
  AuthDisableRequest,
  AuthEnableRequest,
  AuthRoleAddRequest,
  AuthRoleDeleteRequest,
  AuthRoleGetRequest,
  AuthRoleGrantPermissionRequest,
  AuthRoleListRequest,
  AuthRoleRevokePermissionRequest,
  AuthStatusRequest,
  type AuthStatusResponse,
  AuthUserAddRequest,
  AuthUserChangePasswordRequest,
  AuthUserDeleteRequest,
  AuthUserGetRequest,
  AuthUserGrantRoleRequest,
  AuthUserListRequest,
  AuthUserRevokeRoleRequest,
  authService,
  Permission,
  PermissionType,
  UserAddOptions,
} from "@quorate/etcd-api";
import { rule } from "../arguments.ts";
import type { Caller, CallOptions } from "../calls/caller.ts";
import { type Bytes, type Selection, toWireRange } from "../keys/selection.ts";

const { methods } = authService;

const permissionTypes = {
  read: PermissionType.READ,
  write: PermissionType.WRITE,
  readwrite: PermissionType.READWRITE,
} as const;

/** Manages users and roles. All methods throw ClientError. */
export class Auth {
  private readonly caller: Caller;

  constructor(caller: Caller) {
    this.caller = caller;
  }

  /** Enables authentication. A user `root` with the role `root` must exist. */
  async enable(options: CallOptions = {}): Promise<void> {
    await this.caller.checked(methods.authEnable, AuthEnableRequest.create(), options);
  }

  async disable(options: CallOptions = {}): Promise<void> {
    await this.caller.checked(methods.authDisable, AuthDisableRequest.create(), options);
  }

  status(options: CallOptions = {}): Promise<AuthStatusResponse> {
    return this.caller.checked(methods.authStatus, AuthStatusRequest.create(), options);
  }

  /** Adds a user. A user without a password can authenticate only by certificate. */
  async addUser(name: string, password: string | null, options: CallOptions = {}): Promise<void> {
    const how = UserAddOptions.create({ noPassword: password === null });
    const request = AuthUserAddRequest.create({ name, password: password ?? "", options: how });
    await this.caller.checked(methods.userAdd, request, options);
  }

  /** The roles of a user. */
  async user(name: string, options: CallOptions = {}): Promise<readonly string[]> {
    return (await this.caller.checked(methods.userGet, AuthUserGetRequest.create({ name }), options)).roles;
  }

  async users(options: CallOptions = {}): Promise<readonly string[]> {
    return (await this.caller.checked(methods.userList, AuthUserListRequest.create(), options)).users;
  }

  async deleteUser(name: string, options: CallOptions = {}): Promise<void> {
    await this.caller.checked(methods.userDelete, AuthUserDeleteRequest.create({ name }), options);
  }

  async changePassword(name: string, password: string, options: CallOptions = {}): Promise<void> {
    const request = AuthUserChangePasswordRequest.create({ name, password });
    await this.caller.checked(methods.userChangePassword, request, options);
  }

  async grantRole(user: string, role: string, options: CallOptions = {}): Promise<void> {
    const request = AuthUserGrantRoleRequest.create({ user, role });
    await this.caller.checked(methods.userGrantRole, request, options);
  }

  async revokeRole(name: string, role: string, options: CallOptions = {}): Promise<void> {
    const request = AuthUserRevokeRoleRequest.create({ name, role });
    await this.caller.checked(methods.userRevokeRole, request, options);
  }

  async addRole(name: string, options: CallOptions = {}): Promise<void> {
    await this.caller.checked(methods.roleAdd, AuthRoleAddRequest.create({ name }), options);
  }

  /** The permissions of a role. */
  async role(role: string, options: CallOptions = {}): Promise<readonly Permission[]> {
    return (await this.caller.checked(methods.roleGet, AuthRoleGetRequest.create({ role }), options)).perm;
  }

  async roles(options: CallOptions = {}): Promise<readonly string[]> {
    return (await this.caller.checked(methods.roleList, AuthRoleListRequest.create(), options)).roles;
  }

  async deleteRole(role: string, options: CallOptions = {}): Promise<void> {
    await this.caller.checked(methods.roleDelete, AuthRoleDeleteRequest.create({ role }), options);
  }

  /** Grants a role a permission on keys. */
  async grantPermission(
    role: string,
    permission: keyof typeof permissionTypes,
    selection: Bytes | Selection,
    options: CallOptions = {},
  ): Promise<void> {
    rule.choice(["read", "write", "readwrite"], /^(?:ro?|read|read.?only|0)$/i)("the permission", permission);
    const perm = Permission.create({ permType: permissionTypes[permission], ...toWireRange(selection) });
    const request = AuthRoleGrantPermissionRequest.create({ name: role, perm });
    await this.caller.checked(methods.roleGrantPermission, request, options);
  }

  /** Revokes the permission that was granted on exactly these keys. */
  async revokePermission(
    role: string,
    selection: Bytes | Selection,
    options: CallOptions = {},
  ): Promise<void> {
    const request = AuthRoleRevokePermissionRequest.create({ role, ...toWireRange(selection) });
    await this.caller.checked(methods.roleRevokePermission, request, options);
  }
}
