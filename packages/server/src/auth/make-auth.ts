/**
 * Assembles a server's access control, audit trail and login service.
 */

import type { MemberClock, MemberSeams } from "@quorate/member";
import { RateLimit } from "@quorate/rpc";
import type { StoreMember } from "@quorate/store-member";
import type { FillRandom } from "../encryption/value-cipher.ts";
import type { BaseSettings } from "../settings.ts";
import { AccessControl } from "./access-control.ts";
import type { AccessRule } from "./access-rule.ts";
import { AccessTable } from "./access-table.ts";
import type { AuditSink } from "./audit.ts";
import { AuditTrail } from "./audit-trail.ts";
import { Authenticator } from "./authenticator.ts";
import { ClientPorts } from "./client-ports.ts";
import { LoginService } from "./login-service.ts";
import { LogoutService } from "./logout-service.ts";
import { PasswordLogins } from "./password-logins.ts";
import type { PasswordThread } from "./password-thread.ts";
import { SignedTokens } from "./signed-tokens.ts";
import { SimpleTokens } from "./simple-tokens.ts";

/** The dependencies of {@link makeAuth}; see `ServerCoreDeps`. */
export type AuthBase = {
  readonly storeMember: StoreMember;
  readonly settings: BaseSettings;
  readonly clock: MemberClock;
  readonly wallNow: () => number;
  readonly random: MemberSeams["random"];
  readonly fillRandom: FillRandom;
  readonly passwords: PasswordThread;
  readonly auditSink: AuditSink | null;
  readonly plugInRules: readonly AccessRule[];
};

/** The authentication components that handlers use. */
export type AuthServices = {
  readonly access: AccessControl;
  readonly audit: AuditTrail;
  readonly login: LoginService;
  readonly logout: LogoutService;
};

/** How long a request that needs no quorum waits for this member to learn the newest users: it may have just lost its quorum. */
const catchUpMs = 500;

/** Creates the components and subscribes them to changes of users and roles. */
export function makeAuth(base: AuthBase, requestTimeoutMs: number): AuthServices {
  const { storeMember, clock, random, passwords } = base;
  const { token, bcryptCost, userRequestsPerSecond, connectionRequestsPerSecond } = base.settings.auth;
  const signed = token.kind === "jwt" ? new SignedTokens(token, base.wallNow) : null;
  const simple = token.kind === "simple" ? new SimpleTokens(clock, token.ttlMs) : null;
  const { auth, member } = storeMember;
  const confirm = (): Promise<unknown> => storeMember.confirm({ timeoutMs: requestTimeoutMs });
  const limit = (perSecond: number): RateLimit | null =>
    perSecond === 0 ? null : new RateLimit({ perSecond, burst: Math.max(1, perSecond) }, () => clock.now());
  const login = new LoginService({ storeMember, passwords, signed, bcryptCost, clock, random });
  const catchUp = async (): Promise<void> => {
    if (member.lead !== 0) await storeMember.confirm({ timeoutMs: catchUpMs }).catch(() => undefined);
  };
  const table = new AccessTable(base.plugInRules);
  const authenticator = new Authenticator({
    view: auth.view,
    appliedIndex: () => member.appliedIndex,
    confirm,
    passwords: new PasswordLogins({
      view: auth.view,
      table,
      login,
      confirm,
      catchUp,
      fillRandom: base.fillRandom,
    }),
    simple,
    signed,
  });
  const access = new AccessControl({
    view: auth.view,
    table,
    ports: new ClientPorts(auth.view, base.settings),
    authenticator,
    confirm,
    catchUp,
    role() {
      // No login works without the lease on the archive, and operators need the diagnosis.
      if (storeMember.auth.view.enabled && member.logAccess.fenceReason() !== null) return "leaderless";
      if (member.isLeader) return "leader";
      return member.health().healthyVoters.length > 0 ? "follower" : "leaderless";
    },
    nextTurn: () => new Promise((resolve) => clock.defer(resolve)),
    userLimit: limit(userRequestsPerSecond),
    connectionLimit: limit(connectionRequestsPerSecond),
  });
  auth.subscribe((event) => access.note(event));
  const logout = new LogoutService({
    storeMember,
    authenticator,
    simple,
    signed,
    clock,
    wallNow: base.wallNow,
  });
  return { access, audit: new AuditTrail(base.auditSink, table), login, logout };
}
