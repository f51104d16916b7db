/**
 * Measurements from pings: the smoothed round-trip time to a peer (RFC 6298 §2), and its clock offset, from NTP's four
 * timestamps (RFC 5905 §8) and minimum-delay filter (§10). Delays come from monotonic clocks, so a wall-clock jump does
 * not distort them.
 */

import type { PeerStats } from "./transport.ts";
import type { Pong } from "./wire/payload.ts";

const alpha = 1 / 8;
const beta = 1 / 4;
const deviations = 4;

/** The estimate of one peer's round trip. */
export class RoundTrip {
  /** The latest sample; null before the first. */
  latestMs: number | null = null;
  /** Smoothed round trip; null before the first sample. */
  srttMs: number | null = null;
  /** Smoothed deviation; null before the first sample. */
  rttvarMs: number | null = null;

  /** Takes a sample. Negative ones are ignored. */
  sample(rttMs: number): void {
    if (!(rttMs >= 0)) return;
    this.latestMs = rttMs;
    if (this.srttMs === null || this.rttvarMs === null) {
      this.srttMs = rttMs;
      this.rttvarMs = rttMs / 2;
      return;
    }
    this.rttvarMs += beta * (Math.abs(this.srttMs - rttMs) - this.rttvarMs);
    this.srttMs += alpha * (rttMs - this.srttMs);
  }

  /** The response timeout: SRTT + 4 RTTVAR, within limits; `maxMs` before the first sample. */
  timeoutMs(minMs: number, maxMs: number): number {
    if (this.srttMs === null || this.rttvarMs === null) return maxMs;
    return Math.min(maxMs, Math.max(minMs, this.srttMs + deviations * this.rttvarMs));
  }
}

const samplesMax = 8;
/** How far two quartz clocks may run apart: 200 parts per million, twice what RFC 5905 allows each. */
const driftPerMs = 2e-4;
/** Wall and monotonic time of one round trip may differ by this much before it counts as a jump. */
const jumpToleranceMs = 2;

/** The timestamps of one ping and its echo. */
export type ClockSample = {
  /** The sender's wall clock at sending and at receiving the echo. */
  readonly sentWallMs: number;
  readonly echoedWallMs: number;
  /** The sender's monotonic clock at the same moments. */
  readonly sentAtMs: number;
  readonly echoedAtMs: number;
  /** The peer's wall clock when the ping came and when the echo went. */
  readonly peerReceivedWallMs: number;
  readonly peerSentWallMs: number;
};

/** An estimate; the true offset is within ± `uncertaintyMs` unless a clock has jumped since. */
export type OffsetEstimate = {
  /** How far the peer's wall clock is ahead of ours. */
  readonly offsetMs: number;
  readonly uncertaintyMs: number;
};

type Kept = { readonly offsetMs: number; readonly delayMs: number; readonly atMs: number };

/** The estimate of one peer's clock offset. */
export class ClockOffset {
  private samples: Kept[] = [];

  /** Adds a sample. Returns false if it was discarded because a clock jumped. */
  sample(sample: ClockSample): boolean {
    const elapsedMs = sample.echoedAtMs - sample.sentAtMs;
    const heldMs = sample.peerSentWallMs - sample.peerReceivedWallMs;
    const wallElapsedMs = sample.echoedWallMs - sample.sentWallMs;
    if (Math.abs(wallElapsedMs - elapsedMs) > jumpToleranceMs + elapsedMs * driftPerMs) return false;
    if (!(heldMs >= 0 && heldMs <= elapsedMs + jumpToleranceMs)) return false;
    const kept: Kept = {
      offsetMs:
        (sample.peerReceivedWallMs - sample.sentWallMs + (sample.peerSentWallMs - sample.echoedWallMs)) / 2,
      delayMs: Math.max(0, elapsedMs - heldMs),
      atMs: sample.echoedAtMs,
    };
    const before = this.estimate(kept.atMs);
    // A difference beyond both error bounds means that a clock was set, so earlier samples are invalid.
    if (
      before !== null &&
      Math.abs(before.offsetMs - kept.offsetMs) > before.uncertaintyMs + errorOf(kept, kept.atMs)
    ) {
      this.samples = [];
    }
    this.samples.push(kept);
    if (this.samples.length > samplesMax) this.samples.shift();
    return true;
  }

  /** The estimate at a moment of the monotonic clock; null before the first sample. */
  estimate(nowMs: number): OffsetEstimate | null {
    let best: Kept | null = null;
    let uncertaintyMs = Number.POSITIVE_INFINITY;
    for (const sample of this.samples) {
      const errorMs = errorOf(sample, nowMs);
      if (best !== null && !(errorMs < uncertaintyMs)) continue;
      best = sample;
      uncertaintyMs = errorMs;
    }
    return best === null ? null : { offsetMs: best.offsetMs, uncertaintyMs };
  }
}

/** The error bound: half the round trip for asymmetry, drift since the sample, and the wall clocks' 1 ms resolution. */
function errorOf(sample: Kept, nowMs: number): number {
  return sample.delayMs / 2 + (nowMs - sample.atMs) * driftPerMs + 1;
}

/** The round-trip time and clock offset of one peer, measured by pings. */
export class PeerMeasurement {
  private readonly roundTrip = new RoundTrip();
  private readonly clockOffset = new ClockOffset();
  /** Our wall clock minus our monotonic one, at the latest sample of the offset. */
  private wallBaseMs = 0;

  /** Records an echo with its arrival times on this member's clocks. */
  onPong(pong: Pong, echoedAtMs: number, echoedWallMs: number): void {
    this.roundTrip.sample(echoedAtMs - pong.sentAtMs);
    const isKept = this.clockOffset.sample({
      sentAtMs: pong.sentAtMs,
      sentWallMs: pong.sentWallMs,
      echoedAtMs,
      echoedWallMs,
      peerReceivedWallMs: pong.receivedWallMs,
      peerSentWallMs: pong.answeredWallMs,
    });
    if (isKept) this.wallBaseMs = echoedWallMs - echoedAtMs;
  }

  /** See {@link RoundTrip.timeoutMs}. */
  get timeoutMs(): number {
    return this.roundTrip.timeoutMs(0, Number.POSITIVE_INFINITY);
  }

  /** The estimate at a time of the monotonic clock. */
  at(
    nowMs: number,
  ): Pick<
    PeerStats,
    "roundTripMs" | "srttMs" | "rttvarMs" | "clockOffsetMs" | "clockUncertaintyMs" | "wallMs"
  > {
    const offset = this.clockOffset.estimate(nowMs);
    return {
      roundTripMs: this.roundTrip.latestMs,
      srttMs: this.roundTrip.srttMs,
      rttvarMs: this.roundTrip.rttvarMs,
      clockOffsetMs: offset?.offsetMs ?? null,
      clockUncertaintyMs: offset?.uncertaintyMs ?? null,
      wallMs: offset && nowMs + this.wallBaseMs + offset.offsetMs,
    };
  }
}
