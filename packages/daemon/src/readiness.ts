/**
 * Decides when a member is ready.
 */

import { type Clock, pause } from "@quorate/foundation";
import { systemClock } from "@quorate/foundation/system-clock";
import { MemberError } from "@quorate/member";
import type { StoreMember } from "@quorate/store-member";
import type { Server } from "./server.ts";

const pollEveryMs = 50;

/**
 * Resolves when the member has applied everything that was committed at the time of the call, and has its vote if it is to get
 * one. Returns early if the signal is aborted, or if an operator isolated the member: a supervisor would otherwise restart it
 * repeatedly.
 */
export async function untilCurrent(
  storeMember: StoreMember,
  signal: AbortSignal,
  clock: Clock = systemClock,
): Promise<void> {
  const { member } = storeMember;
  while (!signal.aborted && !member.isIsolated) {
    try {
      await storeMember.confirm({ signal });
      const hasRole = member.members().some(({ id, awaitsVote }) => id === member.id && !awaitsVote);
      if (hasRole && !member.awaitsFormerVote) return;
    } catch (error) {
      // A missing leader, a lost quorum and a backlog may all be temporary.
      if (!(error instanceof MemberError)) throw error;
    }
    await pause(clock, pollEveryMs, signal);
  }
}

/** Resolves when the client ports are not closed to anonymous callers, or the signal is aborted. */
export async function untilPortsOpen(server: Server, signal: AbortSignal): Promise<void> {
  while (!signal.aborted && server.portsProblem !== null) await pause(systemClock, pollEveryMs, signal);
}
