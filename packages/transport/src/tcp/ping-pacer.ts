/**
 * Decides which pings to one peer are superfluous. Pings would otherwise be three in five messages of an idle cluster.
 *
 * Each end must hear the other once per interval. Between a leader and a follower the heartbeats ensure that, and between two
 * followers the pings of one of them. Some pings remain, for the measurements. A link that is busy or slow keeps all of them, because the
 * election timeout adapts to their round trips.
 */

import type { TcpLimits } from "../limits.ts";

/** At rest, this end pings with every fourth heartbeat, and with every second one if nothing else is heard. */
const restPingMs = 1750;
const restSilenceMs = 750;

/** All times are of the monotonic clock, in milliseconds. */
export class PingPacer {
  private readonly limits: TcpLimits;
  private readonly yields: boolean;
  private pingedAtMs = Number.NEGATIVE_INFINITY;
  private heartbeatAtMs = Number.NEGATIVE_INFINITY;
  private peerPingedAtMs = Number.NEGATIVE_INFINITY;
  private peerIntervalMs = Number.POSITIVE_INFINITY;
  private isBusy = false;
  /** Whether the latest ping has been echoed promptly. */
  private isPrompt = false;

  /** `yields`: whether this end relies on the other's pings. If both did, both could skip the same one. */
  constructor(limits: TcpLimits, yields: boolean) {
    this.limits = limits;
    this.yields = yields;
  }

  /** A heartbeat or its response has been sent. */
  noteHeartbeat(nowMs: number): void {
    this.heartbeatAtMs = nowMs;
  }

  /** Any other message has been sent, or the link is new. */
  noteActivity(): void {
    this.isBusy = true;
  }

  notePeerPing(nowMs: number): void {
    this.peerIntervalMs = nowMs - this.peerPingedAtMs;
    this.peerPingedAtMs = nowMs;
  }

  /** `timeoutMs` is the smoothed round trip with four times its deviation. */
  noteEcho(timeoutMs: number): void {
    this.isPrompt = timeoutMs < this.limits.heartbeatMs / 4;
  }

  /** Called once per interval. Returns whether to send a ping. `spokeAtMs` is when the peer last sent anything on its own links. */
  takesPing(nowMs: number, spokeAtMs: number | null): boolean {
    const { heartbeatMs, silenceMs } = this.limits;
    const slackMs = heartbeatMs / 4;
    const hasHeartbeats =
      nowMs - this.heartbeatAtMs < slackMs && spokeAtMs !== null && nowMs - spokeAtMs < heartbeatMs;
    const hasPings =
      this.yields && Math.max(this.peerIntervalMs, nowMs - this.peerPingedAtMs) < heartbeatMs + slackMs;
    const isMeasured = this.isPrompt && !this.isBusy && nowMs - this.pingedAtMs < silenceMs / 2;
    if (isMeasured && (hasHeartbeats || hasPings)) return false;
    this.notePing(nowMs);
    return true;
  }

  /** The same while the member rests. `heardAtMs` is when anything last came from the peer. */
  takesPingAtRest(nowMs: number, heardAtMs: number | null): boolean {
    const isSilent = !this.yields && (heardAtMs === null || nowMs - heardAtMs >= restSilenceMs);
    if (!isSilent && nowMs - this.pingedAtMs < restPingMs) return false;
    this.notePing(nowMs);
    return true;
  }

  private notePing(nowMs: number): void {
    this.pingedAtMs = nowMs;
    this.isBusy = false;
    this.isPrompt = false;
  }
}
