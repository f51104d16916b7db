/**
 * Detects late heartbeats on the leader. Followers use them to detect its failure, so the leader must be the first to
 * know when its disk or CPU delays them.
 */

import { type Message, MessageType } from "@quorate/raft";
import { tickMs } from "../timing.ts";

/** Monitors one member's outgoing heartbeats. */
export class HeartbeatWatch {
  private readonly intervalMs: number;
  private readonly onLate: (peers: number, lateMs: number) => void;
  /** The term of the latest heartbeats, and when the next ones are due. */
  private term = 0;
  private dueAtMs = 0;

  constructor(intervalMs: number, onLate: (peers: number, lateMs: number) => void) {
    this.intervalMs = intervalMs;
    this.onLate = onLate;
  }

  /** Records the outgoing messages of one iteration. */
  note(messages: readonly Message[], now: () => number): void {
    let peers = 0;
    let term = 0;
    let restTicks = 0;
    for (const message of messages) {
      if (message.type !== MessageType.MsgHeartbeat) continue;
      peers++;
      term = message.term;
      restTicks = message.rejectHint;
    }
    if (peers === 0) return;
    const nowMs = now();
    const lateMs = nowMs - this.dueAtMs;
    // As in etcd: a whole interval was missed.
    if (term === this.term && lateMs > this.intervalMs) this.onLate(peers, lateMs);
    this.term = term;
    this.dueAtMs = nowMs + Math.max(this.intervalMs, restTicks * tickMs);
  }
}
