/**
 * A clock that excludes this member's pauses, so that no instance expires because the member checking it was stalled.
 */

import type { Clock } from "@quorate/foundation";

/** Accumulates time between readings. A gap of more than `gapMs` between two readings does not count. */
export class AwakeTime {
  private readonly clock: Clock;
  private readonly gapMs: number;
  private lookedAtMs: number;
  private awakeMs = 0;

  constructor(clock: Clock, gapMs: number) {
    this.clock = clock;
    this.gapMs = gapMs;
    this.lookedAtMs = clock.now();
  }

  /** Milliseconds awake. */
  get now(): number {
    return this.awakeMs + this.counted(this.clock.now() - this.lookedAtMs);
  }

  /** Reads the clock and returns the milliseconds for which the process was paused. */
  look(): number {
    const nowMs = this.clock.now();
    const passedMs = nowMs - this.lookedAtMs;
    const countedMs = this.counted(passedMs);
    this.lookedAtMs = nowMs;
    this.awakeMs += countedMs;
    return passedMs - countedMs;
  }

  private counted(passedMs: number): number {
    return passedMs > this.gapMs ? 0 : passedMs;
  }
}
