/**
 * etcdserverpb.Auth: users, roles, permissions and login. Any client may create users and roles until authentication
 * is enabled; afterwards only root may.
 *
 * Passwords are hashed before the command is proposed, so they never reach the log or another member.
 */

import type * as etcd from "@quorate/etcd-api";
import { authService, type Method } from "@quorate/etcd-api";
import type { CallContext, Router } from "@quorate/rpc";
import { RpcCode, RpcError } from "@quorate/rpc";
import type { AuthChangeCommand, Permission } from "@quorate/store";
import { AuthSwitch } from "./auth-switch.ts";
import type { ServerCore } from "./core.ts";

type HeaderOnly = { readonly header: etcd.ResponseHeader | null };

/** Registers the service. */
export function registerAuth(router: Router, core: ServerCore): void {
  registerChanges(router, core);
  registerQueries(router, core);
  router.unary(authService.methods.authenticate, async ({ name, password }, context) => {
    const timeoutMs = core.callOptions(context).timeoutMs ?? core.requestTimeoutMs;
    const token = await core.login.authenticate(name, password, context.peer, timeoutMs);
    return { header: core.header(core.revision), token };
  });
}

/** Registers the methods that go through the log. */
function registerChanges(router: Router, core: ServerCore): void {
  const { methods } = authService;
  const change = <Request extends object>(
    method: Method<Request, HeaderOnly>,
    toCommand: (request: Request, context: CallContext) => AuthChangeCommand | Promise<AuthChangeCommand>,
  ): void => {
    router.unary(method, async (request: Request, context) => {
      const command = await toCommand(request, context);
      const { revision } = await core.asCaller(context, (options) =>
        core.storeMember.execute(command, options),
      );
      return { header: core.header(revision) };
    });
  };
  const authSwitch = new AuthSwitch(core);
  change(methods.authEnable, async (_request, context) => {
    await authSwitch.prepareEnable(context);
    return { kind: "auth-enable" };
  });
  change(methods.authDisable, async () => {
    await authSwitch.checkDisable();
    return { kind: "auth-disable" };
  });
  change(methods.userAdd, async ({ name, password, options }) => {
    const noPassword = options?.noPassword ?? false;
    const passwordHash = noPassword ? new Uint8Array(0) : await core.login.hash(password);
    return { kind: "auth-user-add", name, passwordHash, noPassword };
  });
  change(methods.userDelete, ({ name }) => ({ kind: "auth-user-delete", name }));
  change(methods.userChangePassword, async ({ name, password }, context) => {
    // The store would accept it and keep no password, as etcd does, so the caller would believe in a password that does not exist.
    const { user } = await core.asCaller(context, (options) => core.storeMember.auth.user(name, options));
    if (user.noPassword && password !== "") {
      const text =
        "etcdserver: password was given for no password user; delete the user and add it with a password";
      throw new RpcError(RpcCode.failedPrecondition, text);
    }
    return { kind: "auth-user-change-password", name, passwordHash: await core.login.hash(password) };
  });
  change(methods.userGrantRole, ({ user, role }) => ({ kind: "auth-user-grant-role", name: user, role }));
  change(methods.userRevokeRole, ({ name, role }) => ({ kind: "auth-user-revoke-role", name, role }));
  change(methods.roleAdd, ({ name }) => ({ kind: "auth-role-add", name }));
  change(methods.roleDelete, ({ role }) => ({ kind: "auth-role-delete", name: role }));
  change(methods.roleGrantPermission, ({ name, perm }) => {
    return {
      kind: "auth-role-grant-permission",
      name,
      permission: perm === null ? null : { type: perm.permType, key: perm.key, rangeEnd: perm.rangeEnd },
    };
  });
  change(methods.roleRevokePermission, ({ role, key, rangeEnd }) => {
    return { kind: "auth-role-revoke-permission", name: role, key, rangeEnd };
  });
}

/** Registers the read-only methods. */
function registerQueries(router: Router, core: ServerCore): void {
  const { methods } = authService;
  const { auth } = core.storeMember;
  router.unary(methods.authStatus, async (_request, context) => {
    const { revision, enabled, authRevision } = await auth.status(core.callOptions(context));
    return { header: core.header(revision), enabled, authRevision };
  });
  router.unary(methods.userGet, async ({ name }, context) => {
    const { revision, user } = await core.asCaller(context, (options) => auth.user(name, options));
    return { header: core.header(revision), roles: user.roles };
  });
  router.unary(methods.userList, async (_request, context) => {
    const { revision, names } = await core.asCaller(context, (options) => auth.users(options));
    return { header: core.header(revision), users: names };
  });
  router.unary(methods.roleGet, async ({ role: name }, context) => {
    const { revision, role } = await core.asCaller(context, (options) => auth.role(name, options));
    return { header: core.header(revision), perm: role.permissions.map(toWire) };
  });
  router.unary(methods.roleList, async (_request, context) => {
    const { revision, names } = await core.asCaller(context, (options) => auth.roles(options));
    return { header: core.header(revision), roles: names };
  });
}

function toWire({ type, key, rangeEnd }: Permission): etcd.Permission {
  return { permType: type, key, rangeEnd };
}
