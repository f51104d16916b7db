/**
 * Spaces out the snapshot transfers to a follower that refuses them, or at which they keep failing.
 *
 * The core sends a snapshot again at the first heartbeat after it learns of a failure. The failure is therefore reported late, which
 * delays no other follower.
 */

import { backoffMs } from "@quorate/foundation";
import type { NodeId } from "@quorate/raft";
import type { LoopContext } from "./context.ts";

/** The failures in a row, without getting further, after which a transfer is still repeated at once. */
const promptRetriesMax = 2;
const delayMsMin = 250;
/** The longest delay for a transfer that costs nothing to repeat, and the most that is added for one that does. */
const delayMsMax = 5000;
const addedMsMax = 60_000;
/** Within that bound, the delay grows to this multiple of a pass over the state. */
const delayPerPass = 100;

type Attempts = {
  failures: number;
  /** The end of what the latest transfer has read, and the highest such offset before it. */
  offset: number;
  furthestOffset: number;
  /** When the core is told of the latest failure; null once it has been. */
  reportAtMs: number | null;
};

/** `refused` and `failing` transfers are repeated only after a delay. A `refused` one has not sent a byte. */
export type TransferEnd = "delivered" | "interrupted" | "refused" | "failing";

/** The transfers of one leader. */
export class SnapshotRetries {
  private readonly loop: LoopContext;
  private readonly attempts = new Map<NodeId, Attempts>();
  private term = 0;

  constructor(loop: LoopContext) {
    this.loop = loop;
  }

  /** Whether the next transfer to a follower is being delayed. */
  isDelayed(peer: NodeId): boolean {
    return (this.attempts.get(peer)?.reportAtMs ?? null) !== null;
  }

  /** A follower has accepted an offer, and the bytes up to `offset` are being read for it. */
  noteRead(peer: NodeId, offset: number): void {
    this.of(peer).offset = offset;
  }

  /** The follower's next failure counts as its first. */
  forget(peer: NodeId): void {
    this.attempts.delete(peer);
  }

  /** Passes a transfer's result to the core, now or later. `passMs` is the time that a pass over the state takes. */
  report(peer: NodeId, isDelivered: boolean, passMs: number): TransferEnd {
    const { loop } = this;
    const attempts = this.of(peer);
    const { offset, furthestOffset } = attempts;
    attempts.failures = offset > furthestOffset ? 1 : attempts.failures + 1;
    attempts.furthestOffset = Math.max(offset, furthestOffset);
    attempts.offset = 0;
    if (isDelivered) this.forget(peer);
    if (isDelivered || attempts.failures <= promptRetriesMax) {
      loop.check(loop.node.reportSnapshot(peer, isDelivered));
      return isDelivered ? "delivered" : "interrupted";
    }
    const costMs = offset === 0 ? 0 : passMs;
    const firstMs = delayMsMin + costMs;
    const maxMs = delayMsMax + Math.min(addedMsMax, delayPerPass * costMs);
    attempts.reportAtMs =
      loop.clock.now() + backoffMs(attempts.failures - promptRetriesMax, { firstMs, maxMs });
    return offset === 0 ? "refused" : "failing";
  }

  /** Called ten times per second. */
  poll(nowMs: number): void {
    const { loop } = this;
    this.followTerm();
    for (const [peer, attempts] of this.attempts) {
      if (attempts.reportAtMs === null || nowMs < attempts.reportAtMs) continue;
      attempts.reportAtMs = null;
      loop.check(loop.node.reportSnapshot(peer, false));
    }
  }

  private of(peer: NodeId): Attempts {
    this.followTerm();
    const attempts = this.attempts.get(peer) ?? {
      failures: 0,
      offset: 0,
      furthestOffset: 0,
      reportAtMs: null,
    };
    this.attempts.set(peer, attempts);
    return attempts;
  }

  private followTerm(): void {
    if (this.term !== this.loop.node.term) this.attempts.clear();
    this.term = this.loop.node.term;
  }
}
