/**
 * Requests for sessions, with the checks of their responses.
 */

import type { Round } from "../../run/round.ts";
import type { ConsulClient } from "./consul-client.ts";
import { earliestEndMs, type Session } from "./history.ts";

/** A session with a TTL, one that lives while its member does, or one that lives until it is destroyed. */
const lifetimes = {
  ttl: { lifeMs: 20_000, fields: { TTL: "10s" } },
  member: { lifeMs: 15_000, fields: {} },
  unlimited: { lifeMs: Infinity, fields: { NodeChecks: [] } },
} as const;

export type SessionRequest = Pick<Session, "isDeleting" | "lockDelayMs"> & {
  readonly lifetime: keyof typeof lifetimes;
};

/** A session in a response. */
export type SessionInfo = {
  readonly ID: string;
  readonly Name: string;
  readonly Node: string;
  readonly Behavior: string;
  readonly LockDelay: number;
};

/** Null if the request failed. Sessions are named after the round's prefix, so that those of lost responses can be found. */
export async function createSession(
  round: Round,
  client: ConsulClient,
  { lifetime, isDeleting, lockDelayMs }: SessionRequest,
): Promise<Session | null> {
  const { lifeMs, fields } = lifetimes[lifetime];
  const renewedAtMs = round.nowMs;
  const body = {
    ...fields,
    Name: round.prefix,
    Behavior: behaviorOf(isDeleting),
    LockDelay: `${lockDelayMs}ms`,
  };
  const reply = await client.send("PUT /v1/session/create", { body });
  if (reply.kind !== "ok") return null;
  if (reply.status !== 200) throw new Error(`a valid session was rejected: ${reply.text}`);
  const { ID: id } = JSON.parse(reply.text) as SessionInfo;
  return {
    id,
    isDeleting,
    lockDelayMs,
    lifeMs,
    renewedAtMs,
    destroySentAtMs: Infinity,
    destroyedAtMs: Infinity,
  };
}

/** Returns whether the destruction was acknowledged. */
export async function destroySession(round: Round, client: ConsulClient, session: Session): Promise<boolean> {
  session.destroySentAtMs = Math.min(session.destroySentAtMs, round.nowMs);
  const { status } = await client.send(`PUT /v1/session/destroy/${session.id}`);
  if (status === 200) session.destroyedAtMs = Math.min(session.destroyedAtMs, round.nowMs);
  return status === 200;
}

/** Renews or reads a session. Returns whether it exists; null if the request failed. */
export async function touchSession(
  round: Round,
  client: ConsulClient,
  session: Session,
  how: "renew" | "info",
): Promise<boolean | null> {
  const { id } = session;
  const sentAtMs = round.nowMs;
  const reply = await client.send(`${how === "renew" ? "PUT" : "GET"} /v1/session/${how}/${id}`);
  if (reply.kind !== "ok") return null;
  const [info] = reply.status === 404 ? [] : (JSON.parse(reply.text) as SessionInfo[]);
  if (info === undefined) {
    const earlyMs = earliestEndMs(session) - round.nowMs;
    if (earlyMs > 0)
      round.failUnlessRolledBack("XC4", `the session ${id} ended ${Math.round(earlyMs)} ms early`);
    return false;
  }
  if (how === "renew") session.renewedAtMs = Math.max(session.renewedAtMs, sentAtMs);
  else if (session.destroyedAtMs < sentAtMs)
    round.failUnlessRolledBack("XC4", `the session ${id} exists after its destruction`);
  if (
    info.ID !== id ||
    info.Behavior !== behaviorOf(session.isDeleting) ||
    info.LockDelay !== session.lockDelayMs * 1e6
  )
    round.fail("XC4", `the session ${id} is described as ${reply.text}`);
  return true;
}

function behaviorOf(isDeleting: boolean): string {
  return isDeleting ? "delete" : "release";
}
