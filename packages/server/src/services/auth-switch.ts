/**
 * The steps before authentication is enabled or disabled, which keep an operator from being locked out by closed client ports; see
 * `auth/client-ports.ts`.
 */

import { rootLoginMetadata } from "@quorate/etcd-api";
import { MemberError } from "@quorate/member";
import { describeMember, settingName } from "@quorate/member/terms";
import { type CallContext, RpcCode, RpcError } from "@quorate/rpc";
import type { AuthChangeCommand } from "@quorate/store";
import { basicCredentialsOf, splitCredentials } from "../auth/password-logins.ts";
import { etcdError } from "../protocol/error-table.ts";
import type { ServerCore } from "./core.ts";

const name = "root";
const peerTimeoutMs = 1000;

/** Prepares and guards the changes of `AuthEnable` and `AuthDisable`. */
export class AuthSwitch {
  private readonly core: ServerCore;

  constructor(core: ServerCore) {
    this.core = core;
    core.storeMember.serveNeighbours(
      async () => Uint8Array.of(Number(core.access.ports.needAuthentication)),
      "client-ports",
    );
  }

  /**
   * If the request carries this member's root password, gives the user root that password and the role root. On a closed port, an
   * anonymous caller must carry it.
   * @throws RpcError; MemberError
   */
  async prepareEnable(context: CallContext): Promise<void> {
    const { access, login, settings } = this.core;
    const { rootPassword } = settings;
    const closed = context.isTrusted === true ? null : access.ports.error;
    const [user, password] = splitCredentials(basicCredentialsOf(context, rootLoginMetadata) ?? ":");
    if (access.view.enabled || typeof rootPassword !== "string" || user !== name) {
      if (closed !== null) throw closed;
      return;
    }
    try {
      await login.compare(name, password, rootPassword, context.peer);
    } catch (error) {
      // On an open port, the caller may have added root with a password of its own.
      if (closed === null && error === etcdError("authenticationFailed")) return;
      throw error;
    }
    await this.setUpRoot(rootPassword, context);
  }

  /**
   * Rejects if a member would close its client ports without authentication. A member that does not respond is not counted, so that an
   * outage does not block the change. It closes its ports by itself.
   * @throws RpcError
   */
  async checkDisable(): Promise<void> {
    const { storeMember, access } = this.core;
    if (!access.view.enabled) return;
    const members = storeMember.member.members();
    const needs = await Promise.all(members.map(({ id }) => this.needsAuthentication(id)));
    const names = members.filter((_, at) => needs[at]).map(describeMember);
    if (names.length === 0) return;
    throw new RpcError(
      RpcCode.failedPrecondition,
      `authentication stays enabled, because without it these members would reject their clients: ${names.join(", ")}. Each has a root password, or a client port beyond loopback without client certificates. Restart them with ${settingName("--anonymous-clients")} first`,
    );
  }

  private async needsAuthentication(id: number): Promise<boolean> {
    const { storeMember, access } = this.core;
    if (id === storeMember.member.id) return access.ports.needAuthentication;
    try {
      return (await storeMember.askNeighbour(id, new Uint8Array(0), peerTimeoutMs, "client-ports"))[0] === 1;
    } catch (error) {
      if (error instanceof MemberError) return false;
      throw error;
    }
  }

  /** The commands have no principal, so the store rejects them if authentication is enabled meanwhile. */
  private async setUpRoot(password: string, context: CallContext): Promise<void> {
    const { core } = this;
    const { storeMember, login, access } = core;
    const execute = (command: AuthChangeCommand) =>
      core.asCaller(context, (options) => storeMember.execute(command, options));
    const passwordHash = await login.hash(password);
    await storeMember.confirm(core.callOptions(context));
    if (access.view.enabled) return;
    if (access.view.user(name)?.noPassword === true) await execute({ kind: "auth-user-delete", name });
    if (access.view.user(name)) await execute({ kind: "auth-user-change-password", name, passwordHash });
    else await execute({ kind: "auth-user-add", name, passwordHash, noPassword: false });
    await execute({ kind: "auth-user-grant-role", name, role: name });
  }
}
