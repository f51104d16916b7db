/**
 * Timing: converts configured milliseconds to the core's ticks, and validates the timeouts against each other.
 */

import { definiteError } from "@quorate/foundation/member-error";

/** Timeouts in milliseconds. */
export type Timing = {
  /** Interval between a leader's heartbeats. */
  readonly heartbeatMs: number;
  /** Election timeouts are drawn from `[electionMinMs, electionMaxMs)`. */
  readonly electionMinMs: number;
  readonly electionMaxMs: number;
  /** The largest factor by which slow links and disks may stretch the election window. 1 disables adaptation. */
  readonly adaptionMax: number;
};

/** Presets for common environments. `default` suits one rack, or one machine under load. */
export type TimingProfile = "default" | "lan" | "wan";

const profiles: Readonly<Record<TimingProfile, Timing>> = {
  default: { heartbeatMs: 50, electionMinMs: 150, electionMaxMs: 300, adaptionMax: 4 },
  lan: { heartbeatMs: 30, electionMinMs: 100, electionMaxMs: 200, adaptionMax: 4 },
  wan: { heartbeatMs: 80, electionMinMs: 250, electionMaxMs: 500, adaptionMax: 4 },
};

/** Length of a tick: the resolution of every timeout. */
export const tickMs = 10;

/** The interval between the heartbeats of a resting cluster, and the idle time after which it begins to rest. */
export const restMs = 500;

/** Timing in ticks. */
export type TickTiming = {
  readonly heartbeatTicks: number;
  readonly electionTicks: number;
  readonly electionSpreadTicks: number;
  readonly adaptionMax: number;
};

/**
 * Fills in and validates the timing.
 * @throws MemberError `invalid`, naming the values and why they conflict.
 */
export function resolveTiming(profile: TimingProfile, overrides: Partial<Timing> = {}): TickTiming {
  const timing = { ...profiles[profile], ...overrides };
  const { heartbeatMs, electionMinMs, electionMaxMs, adaptionMax } = timing;
  for (const [name, value] of Object.entries(timing)) {
    if (!Number.isFinite(value) || value <= 0)
      throw definiteError("invalid", `${name} must be a positive number, not ${value}`);
  }
  if (heartbeatMs < tickMs) {
    throw definiteError(
      "invalid",
      `heartbeatMs (${heartbeatMs}) must be at least ${tickMs}, the length of a tick`,
    );
  }
  if (electionMinMs < 2 * heartbeatMs) {
    throw definiteError(
      "invalid",
      `electionMinMs (${electionMinMs}) must be at least twice heartbeatMs (${heartbeatMs}): one late heartbeat would start an election`,
    );
  }
  if (electionMaxMs < electionMinMs + 5 * tickMs) {
    throw definiteError(
      "invalid",
      `electionMaxMs (${electionMaxMs}) must be at least ${5 * tickMs} above electionMinMs (${electionMinMs}): members that time out together split the vote repeatedly`,
    );
  }
  if (electionMaxMs > 50_000) {
    throw definiteError(
      "invalid",
      `electionMaxMs (${electionMaxMs}) must not exceed 50000: the cluster could be without a leader for that long`,
    );
  }
  if (adaptionMax < 1 || adaptionMax > 100) {
    throw definiteError("invalid", `adaptionMax (${adaptionMax}) must be between 1 (off) and 100`);
  }
  const electionTicks = Math.ceil(electionMinMs / tickMs);
  return {
    heartbeatTicks: Math.max(1, Math.floor(heartbeatMs / tickMs)),
    electionTicks,
    electionSpreadTicks: Math.max(1, Math.floor(electionMaxMs / tickMs) - electionTicks),
    adaptionMax,
  };
}

/** The measurements of one link. */
export type LinkTiming = { readonly srttMs: number; readonly rttvarMs: number };

/**
 * The election window that fits the measured delays (as TCP's retransmission timeout, RFC 6298): a heartbeat may be
 * late by the round trip, four times its deviation, and the time that a disk takes. Never below the configured window,
 * never above `adaptionMax` times it. It shrinks by one tick from `previousLowTicks`, because a busy leader stalls again soon.
 */
export function adaptedWindow(
  timing: TickTiming,
  links: readonly LinkTiming[],
  diskMs: number,
  previousLowTicks = 0,
): { readonly lowTicks: number; readonly spreadTicks: number } {
  const slowestMs = links.reduce((slowest, link) => Math.max(slowest, link.srttMs + 4 * link.rttvarMs), 0);
  const neededTicks = timing.heartbeatTicks * 2 + Math.ceil((slowestMs + diskMs) / tickMs);
  const highestTicks = Math.floor(timing.electionTicks * timing.adaptionMax);
  const lowTicks = Math.min(Math.max(timing.electionTicks, neededTicks, previousLowTicks - 1), highestTicks);
  const scale = lowTicks / timing.electionTicks;
  return { lowTicks, spreadTicks: Math.max(1, Math.round(timing.electionSpreadTicks * scale)) };
}

/**
 * By how much to widen the window after `terms` elections without a leader. Votes split when timeouts end within one link's delay of each
 * other (thesis §9.2), which is likely if a bare majority is up and far apart.
 */
export function splitVoteFactor({ adaptionMax }: TickTiming, terms: number): number {
  return Math.floor(Math.min(adaptionMax, 3, 1 + terms / 3));
}
