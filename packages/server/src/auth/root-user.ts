/**
 * Adds the user root to a cluster that was founded with a root password.
 *
 * The first state of such a cluster has authentication enabled and no users (`Store.beginLocked`), so no member admits a client at any
 * position in the log. The password's hash is salted, and so cannot be part of that state. Any member that has the password proposes it,
 * and the first one wins. No later state has authentication enabled without root, so a restart undoes nothing that an operator has changed.
 */

import { pause } from "@quorate/foundation";
import { type MemberClock, MemberError, throwIfAborted } from "@quorate/member";
import { type AuthChangeCommand, type AuthView, systemPrincipal } from "@quorate/store";
import type { StoreMember } from "@quorate/store-member";
import type { Logger } from "../server-log.ts";
import type { LoginService } from "./login-service.ts";

/** The dependencies of {@link untilRootExists}. */
export type RootUserDeps = {
  readonly storeMember: StoreMember;
  readonly login: LoginService;
  readonly clock: MemberClock;
  readonly log: Logger;
};

const name = "root";
const retryMs = 100;

/**
 * Resolves when this member has a state of its cluster, and that state does not lack root. `password` is null if this member has none.
 * @throws MemberError `aborted`, `timeout`
 */
export async function untilRootExists(
  { storeMember, login, clock, log }: RootUserDeps,
  password: string | null,
  signal: AbortSignal | undefined,
): Promise<void> {
  const { member, auth } = storeMember;
  const execute = (command: AuthChangeCommand) =>
    storeMember.execute(command, { principal: systemPrincipal, ...(signal && { signal }) });
  let passwordHash: Uint8Array | null = null;
  let logged = "";
  // The empty store of a member that has received nothing would admit everybody to the registry.
  while (member.isRunning && (member.appliedIndex === 0 || lacksRoot(auth.view))) {
    const reason =
      member.appliedIndex === 0
        ? "waiting for the cluster's users"
        : `waiting for the user root${password === null ? ", which a member with --root-password-file adds" : " to be added"}`;
    throwIfAborted(signal, reason);
    if (reason !== logged) log("not-ready", `not serving clients yet: ${reason}`);
    logged = reason;
    if (password !== null && member.lead !== 0 && lacksRoot(auth.view)) {
      passwordHash ??= await login.hash(password);
      try {
        // This member may be behind a cluster whose operator has since deleted root.
        await storeMember.confirm();
        if (lacksRoot(auth.view))
          await execute({ kind: "auth-user-add", name, passwordHash, noPassword: false });
        if (lacksRoot(auth.view)) await execute({ kind: "auth-user-grant-role", name, role: name });
      } catch (error) {
        if (!(error instanceof MemberError)) throw error;
      }
      if (!lacksRoot(auth.view)) return;
    }
    await pause(clock, retryMs, signal);
  }
}

function lacksRoot(view: AuthView): boolean {
  return view.enabled && view.user(name)?.roles.includes(name) !== true;
}
