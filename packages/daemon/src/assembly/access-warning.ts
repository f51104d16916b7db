/**
 * Logs the remedy when a member that is meant to require a login finds authentication off.
 */

import type { MemberClock } from "@quorate/member";
import { enableCommand, type Logger, type ServerSettings } from "@quorate/server";
import type { Server } from "../server.ts";

/** Warns now, and again each time authentication is disabled. */
export function warnWhileAuthenticationIsOff(
  server: Server,
  { rootPassword }: ServerSettings,
  log: Logger,
  clock: MemberClock,
): void {
  const { auth } = server.storeMember;
  const unusedPassword =
    typeof rootPassword === "string"
      ? `authentication is off in this cluster, so the root password has no effect; to require a login, run "${enableCommand}" with that password`
      : null;
  const warn = (): void => {
    const text = auth.view.enabled ? null : (server.portsProblem ?? unusedPassword);
    if (text !== null) log("configuration-warning", text);
  };
  warn();
  let wasEnabled = auth.view.enabled;
  // This callback runs during apply and must not block.
  auth.subscribe(() => {
    if (wasEnabled && !auth.view.enabled) clock.defer(warn);
    wasEnabled = auth.view.enabled;
  });
}
