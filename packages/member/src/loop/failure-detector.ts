/**
 * The failure detector: classifies peers as alive, suspect or failed.
 *
 * A peer that is silent for longer than its round-trip times explain is only *suspect*. It is then probed, and counts
 * as failed if it does not respond within a second such period. The result determines who is offered leadership, what
 * operators see, and whether a membership change may rely on a peer. It does not affect elections, which have their own
 * second check in the pre-vote.
 */

import type { NodeId } from "@quorate/raft";

/** The health of a peer, as this member observes it. */
export type PeerHealth = "alive" | "suspect" | "failed";

/** The activity on a peer's link; see the transport's statistics. */
export type PeerActivity = {
  readonly lastHeardAtMs: number | null;
  readonly srttMs: number | null;
  readonly rttvarMs: number | null;
};

type State = { health: PeerHealth; sinceMs: number; probeAtMs: number };

/** A change to report. */
export type HealthChange = { readonly peer: NodeId; readonly health: PeerHealth; readonly silentMs: number };

/** The result of one check. */
type CheckResult = { readonly change: HealthChange | null; readonly probe: boolean };

const nothingNew: CheckResult = { change: null, probe: false };

/** Tracks which of a member's peers are reachable. */
export class FailureDetector {
  private readonly peers = new Map<NodeId, State>();
  private readonly beatMs: number;
  private readonly toleranceMs: number;

  /**
   * `beatMs` is the longest interval between a healthy peer's messages. `toleranceMs` is the shortest silence that is
   * suspect.
   */
  constructor(beatMs: number, toleranceMs: number) {
    this.beatMs = beatMs;
    this.toleranceMs = toleranceMs;
  }

  /** The health of a peer. A peer that has never sent a message is suspect. */
  health(peer: NodeId): PeerHealth {
    return this.peers.get(peer)?.health ?? "suspect";
  }

  /** Whether a peer's silence is explained by three heartbeats and its round trip alone. */
  isCurrent(signs: PeerActivity, nowMs: number): boolean {
    return signs.lastHeardAtMs !== null && nowMs - signs.lastHeardAtMs <= this.explainedSilenceMs(signs);
  }

  /** Forgets peers that are not in `present`. */
  keep(present: ReadonlySet<NodeId>): void {
    for (const peer of this.peers.keys()) if (!present.has(peer)) this.peers.delete(peer);
  }

  /** Checks a peer. Returns its change of health, if any, and whether to probe it now. */
  observe(peer: NodeId, signs: PeerActivity, nowMs: number): CheckResult {
    let state = this.peers.get(peer);
    if (state === undefined) {
      state = { health: "suspect", sinceMs: nowMs, probeAtMs: nowMs };
      this.peers.set(peer, state);
    }
    const limitMs = this.silenceLimitMs(signs);
    const silentMs = nowMs - (signs.lastHeardAtMs ?? state.sinceMs);
    if (signs.lastHeardAtMs !== null && silentMs <= limitMs) {
      const change = this.enter(peer, state, "alive", silentMs, nowMs);
      return change === null ? nothingNew : { change, probe: false };
    }
    if (state.health === "alive") {
      const change = this.enter(peer, state, "suspect", silentMs, nowMs);
      state.probeAtMs = nowMs;
      return { change, probe: true };
    }
    if (state.health === "suspect" && nowMs - state.probeAtMs > limitMs) {
      return { change: this.enter(peer, state, "failed", silentMs, nowMs), probe: false };
    }
    return nothingNew;
  }

  private enter(
    peer: NodeId,
    state: State,
    health: PeerHealth,
    silentMs: number,
    nowMs: number,
  ): HealthChange | null {
    if (state.health === health) return null;
    state.health = health;
    state.sinceMs = nowMs;
    return { peer, health, silentMs };
  }

  private silenceLimitMs(signs: PeerActivity): number {
    return Math.max(this.toleranceMs, this.explainedSilenceMs(signs));
  }

  private explainedSilenceMs({ srttMs, rttvarMs }: PeerActivity): number {
    return srttMs === null || rttvarMs === null ? this.toleranceMs : 3 * this.beatMs + srttMs + 4 * rttvarMs;
  }
}
