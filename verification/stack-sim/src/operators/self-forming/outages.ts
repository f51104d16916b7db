/**
 * Outages in a cluster that has a standby and no other faults, where the autopilot's response and its earliest time are known.
 */

import { setAutopilot } from "@quorate/operations/operator-requests";
import type { ServerMachine } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import type { OperatorSession } from "../operator-session.ts";
import { configuredMs, currentRoles, type Roles, untilBalanced } from "./decisions.ts";
import { settle } from "./settling.ts";

export type Outage = (session: OperatorSession, voter: ServerMachine, roles: Roles) => Promise<void>;

/** The time that the autopilot may take to notice a change in a member's health. */
const noticeMs = 1500;

/** Kills a voter. It keeps its vote for the dead-voter time. */
export const voterDies: Outage = async ({ round }, voter, roles) => {
  await voter.stop("kill");
  await expectNoChange(round, "XS7", roles, configuredMs(round, "dead-voter"), `${voter.name} died`);
  await untilReplaced(round, voter, roles);
};

/** Kills the standbys and a voter. A standby gets the vote only when it has been back for the stable time. */
export const standbysDie: Outage = async ({ round }, voter, roles) => {
  for (const machine of [voter, ...roles.standbys]) await machine.stop("kill");
  await expectNoChange(
    round,
    "XS9",
    roles,
    configuredMs(round, "dead-voter") + noticeMs,
    "the standbys died",
  );
  for (const standby of roles.standbys) standby.start();
  await expectNoChange(round, "XS9", roles, configuredMs(round, "stable"), "the standbys restarted");
  await untilReplaced(round, voter, roles);
};

/** Stops a voter while the autopilot is paused. */
export const voterStopsWhilePaused: Outage = async (session, voter, roles) => {
  const { round } = session;
  await setPaused(session, true);
  await voter.stop(round.random.pick(["gracefully", "kill"] as const));
  await expectNoChange(
    round,
    "XS6",
    roles,
    configuredMs(round, "dead-voter") + noticeMs,
    "the autopilot was paused",
  );
  await setPaused(session, false);
  await untilReplaced(round, voter, roles);
};

/** Stops a voter gracefully. A standby takes its vote first. */
export const voterStops: Outage = async ({ round }, voter) => {
  await voter.stop("gracefully");
  if (currentRoles(round)?.voters.includes(voter) === true)
    round.fail("XS10", `${voter.name} stopped with its vote, beside a stable standby`);
};

/** Waits until the faults have ended and the autopilot has forgotten them, and then causes an outage of a random voter. */
export async function runOutage(session: OperatorSession, outage: Outage): Promise<void> {
  const { round } = session;
  while (round.isActive) await round.think(round.activeMs);
  await settle(session);
  await round.sleep(Math.max(configuredMs(round, "stable"), configuredMs(round, "dead-voter")) + noticeMs);
  await untilBalanced(round);
  const roles = currentRoles(round);
  if (roles === null || roles.standbys.length === 0) return;
  const voter = round.random.pick(roles.voters);
  round.note(`outage of ${voter.name}`);
  await outage(session, voter, roles);
  voter.start();
}

async function expectNoChange(
  round: Round,
  invariant: string,
  { voters }: Roles,
  forMs: number,
  event: string,
): Promise<void> {
  for (const startMs = round.nowMs; round.nowMs < startMs + forMs; await round.sleep(100)) {
    const promoted = currentRoles(round)?.voters.find((voter) => !voters.includes(voter));
    if (promoted !== undefined)
      round.fail(
        invariant,
        `${promoted.name} got a vote ${Math.round(round.nowMs - startMs)} ms after ${event}`,
      );
  }
}

function untilReplaced(round: Round, dead: ServerMachine, { voters }: Roles): Promise<void> {
  return untilHealed(round, "XS7", async () => {
    const current = currentRoles(round)?.voters ?? voters;
    if (!current.includes(dead)) return null;
    const demoted = voters.find((voter) => !current.includes(voter));
    if (demoted !== undefined) round.fail("XS7", `${demoted.name} lost its vote instead of ${dead.name}`);
    return `the stopped member ${dead.name} still votes`;
  });
}

function setPaused(session: OperatorSession, isPaused: boolean): Promise<void> {
  return untilHealed(session.round, "XS6", async () => {
    const outcome = await session.attempt(
      isPaused ? "pause" : "resume",
      setAutopilot(session.access(), { isPaused }),
    );
    return outcome.kind === "ok" ? null : outcome.error.message;
  });
}
