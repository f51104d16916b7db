/**
 * Pauses large reads, snapshots and the catch-up of watches while a light client's write passes a backlog of writes.
 *
 * That write needs several event-loop iterations, and so does a large command ahead of it in the log. Each kind of bulk work would
 * take a step in every one of them. Pauses take at most half of the time, so that such writes cannot starve the bulk work.
 */

import type { MemberClock } from "@quorate/member";

/** Time outside of pauses is saved up to this much, and a pause spends it. */
export const pauseMsMax = 250;
/** A shorter pause would end before a write does. */
const pauseMsMin = 50;

/** The pauses of one member. */
export class BulkPause {
  private readonly clock: MemberClock;
  private isWanted = false;
  private savedMs = pauseMsMax;
  private endedAtMs = Number.NEGATIVE_INFINITY;
  private pause: { readonly ended: Promise<void>; readonly end: () => void } | null = null;

  constructor(clock: MemberClock) {
    this.clock = clock;
  }

  /** Sets whether such a write is in flight. */
  setWanted(isWanted: boolean): void {
    this.isWanted = isWanted;
    if (!isWanted) this.pause?.end();
  }

  /** Null if bulk work may take a step now, and otherwise a promise that resolves when it may, without asking again. */
  wait(): Promise<void> | null {
    if (this.pause !== null) return this.pause.ended;
    if (!this.isWanted) return null;
    const { clock } = this;
    const beganMs = clock.now();
    const allowedMs = Math.min(pauseMsMax, this.savedMs + beganMs - this.endedAtMs);
    if (allowedMs < pauseMsMin) return null;
    const { promise, resolve } = Promise.withResolvers<void>();
    const end = (): void => {
      cancelTimer();
      this.pause = null;
      this.endedAtMs = clock.now();
      this.savedMs = allowedMs - (this.endedAtMs - beganMs);
      // Deferred, so that the write's response is sent first.
      clock.defer(resolve);
    };
    const cancelTimer = clock.setTimer(end, allowedMs);
    this.pause = { ended: promise, end };
    return promise;
  }
}
