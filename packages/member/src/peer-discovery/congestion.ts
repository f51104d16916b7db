/**
 * Notices that the nodes which search for a working cluster overload it and each other. It has no I/O.
 */

import { anyLeader, type Status } from "./messages.ts";

/** Fewer busy nodes may only be frozen. */
const busyNodesMin = 5;
const windowMs = 30_000;
const never = Number.NEGATIVE_INFINITY;

export class Congestion {
  private readonly busyAtMs = new Map<string, number>();
  private congestedAtMs = never;
  private leaderAtMs = never;

  /** Notes a request that a listed node has accepted, and then put off or left without a response. */
  noteBusy(address: string, nowMs: number): void {
    const { busyAtMs } = this;
    for (const [one, atMs] of busyAtMs.set(address, nowMs))
      if (nowMs - atMs >= windowMs) busyAtMs.delete(one);
    // Once the searches have slowed down, only the few members are still busy.
    if (busyAtMs.size >= busyNodesMin || this.isPresent(nowMs)) this.congestedAtMs = nowMs;
  }

  noteStatus(status: Status, nowMs: number): void {
    const hasLeader = status.stage === "member" && status.hasLeader === true;
    const ageMs = hasLeader ? 0 : status.heard?.find(({ id }) => id === anyLeader)?.ageMs;
    if (ageMs !== undefined) this.leaderAtMs = Math.max(this.leaderAtMs, nowMs - ageMs);
  }

  /** False without a recent leader, because founding a cluster and giving one up need prompt polls of all addresses. */
  isPresent(nowMs: number): boolean {
    return nowMs - Math.min(this.leaderAtMs, this.congestedAtMs) < windowMs;
  }
}
