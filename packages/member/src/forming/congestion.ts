/**
 * Notices that the nodes which search for a working cluster overload it and each other. It has no I/O.
 */

import { leader } from "./census.ts";
import type { Status } from "./messages.ts";

const busyRequestsMin = 2;
const windowMs = 30_000;
const never = Number.NEGATIVE_INFINITY;

export class Congestion {
  private busyAtMs: readonly number[] = [];
  private leaderAtMs = never;

  /** Notes a request that a listed node has accepted, and then put off or left without a response. */
  noteBusy(nowMs: number): void {
    this.busyAtMs = [...this.busyAtMs, nowMs].slice(-busyRequestsMin);
  }

  noteStatus(status: Status, nowMs: number): void {
    const hasLeader = status.stage === "member" && status.hasLeader === true;
    const ageMs = hasLeader ? 0 : status.heard?.find(({ id }) => id === leader)?.ageMs;
    if (ageMs !== undefined) this.leaderAtMs = Math.max(this.leaderAtMs, nowMs - ageMs);
  }

  /** False without a recent leader, because founding a cluster and giving one up need prompt polls of all addresses. */
  isPresent(nowMs: number): boolean {
    return nowMs - Math.min(this.leaderAtMs, this.busyAtMs.at(-busyRequestsMin) ?? never) < windowMs;
  }
}
