/**
 * Gives the pipes of a thread their turns. A heartbeat is late when the thread waits for a core, and the pipes' traffic causes that on a
 * small machine: the application copies the bytes, and collects its garbage on several threads at once. So the turns are further apart
 * the more the thread has recently stalled.
 */

import type { Clock } from "@quorate/foundation";

/** What a pipe passes in one direction and turn. */
export const turnBytes: number = 64 * 1024;

/** The time between two turns of all pipes together: 32 to 8 MiB a second. With 4 MiB, the calls of the benchmark timed out. */
const turnMsMin = 2;
const turnMsMax = 8;
/** While pipes take turns, a timer of this length measures the stalls. */
const probeMs = 2;
/** A timer is often a little late on an idle machine. */
const stallMsMin = 4;
/** What each millisecond of a stall adds to a turn, and the time in which that falls to 1/e. Stalls for 1 % of the time add 6 ms. */
const stallWeight = 0.12;
const decayMs = 5000;

export class TurnPacer {
  private readonly clock: Clock;
  private nextTurnAtMs = 0;
  /** What stalls had added to a turn at `addedAtMs`. */
  private addedMs = 0;
  private addedAtMs = 0;
  private isProbing = false;

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Calls back when a pipe that has used up its bytes may go on. */
  atNextTurn(callback: () => void): void {
    const nowMs = this.clock.now();
    const delayMs = this.nextTurnAtMs - nowMs;
    this.nextTurnAtMs = Math.max(this.nextTurnAtMs, nowMs) + turnMsMin + this.addedMsAt(nowMs);
    if (delayMs < 1) this.clock.defer(callback);
    else this.clock.setTimer(callback, delayMs);
    if (!this.isProbing) this.probe(nowMs);
  }

  private addedMsAt(nowMs: number): number {
    return this.addedMs * Math.exp((this.addedAtMs - nowMs) / decayMs);
  }

  private probe(startMs: number): void {
    this.isProbing = true;
    this.clock.setTimer(() => {
      const nowMs = this.clock.now();
      const lateMs = nowMs - startMs - probeMs;
      if (lateMs >= stallMsMin) {
        this.addedMs = Math.min(turnMsMax - turnMsMin, this.addedMsAt(nowMs) + stallWeight * lateMs);
        this.addedAtMs = nowMs;
      }
      this.isProbing = false;
      if (nowMs < this.nextTurnAtMs) this.probe(nowMs);
    }, probeMs);
  }
}
