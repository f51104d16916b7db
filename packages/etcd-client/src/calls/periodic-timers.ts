/**
 * The timers of a client's periodic work.
 */

import type { CancelTimer, Clock } from "@quorate/foundation";

/** Each step divides the one before. The first is slightly less than the period of a map's probe, and divides well into default TTLs. */
const stepsMs = [1_500, 250];

type Group = { readonly callbacks: Set<() => void>; readonly cancel: CancelTimer };

/**
 * Sets the timers of periodic work, and aligns them if the member is embedded.
 *
 * An embedded member shares its machine with the application, and each wake-up costs more than the request that causes it. So such a
 * client moves its periodic work forward to common moments, and everything that is due at one moment runs in one task.
 */
export class PeriodicTimers {
  private readonly clock: Clock;
  private readonly isAligned: boolean;
  private readonly groups = new Map<number, Group>();

  /** Without `isAligned`, all timers are the clock's own. */
  constructor(clock: Clock, isAligned: boolean) {
    this.clock = clock;
    this.isAligned = isAligned;
  }

  /** The moment for work that is due at `atMs`. It is never later, and less than one period earlier. */
  momentMs(atMs: number, periodMs: number): number {
    const stepMs = this.isAligned ? stepsMs.find((each) => each <= periodMs) : undefined;
    return stepMs === undefined ? atMs : Math.floor(atMs / stepMs) * stepMs;
  }

  /** Calls back after at most `periodMs`. */
  setPeriod(callback: () => void, periodMs: number): CancelTimer {
    if (!this.isAligned) return this.clock.setTimer(callback, periodMs);
    return this.setAt(callback, this.momentMs(this.clock.now() + periodMs, periodMs));
  }

  /** A clock whose timers are those of {@link setPeriod}, for `pause`. */
  readonly periodClock: Clock = {
    now: () => this.clock.now(),
    setTimer: (callback, delayMs) => this.setPeriod(callback, delayMs),
    defer: (callback) => this.clock.defer(callback),
  };

  /** Calls back at a time of the clock. One function can have only one timer for each time. */
  setAt(callback: () => void, atMs: number): CancelTimer {
    const { clock, groups } = this;
    if (!this.isAligned) return clock.setTimer(callback, Math.max(0, atMs - clock.now()));
    const group = groups.get(atMs) ?? this.open(atMs);
    group.callbacks.add(callback);
    return () => {
      group.callbacks.delete(callback);
      if (group.callbacks.size > 0 || groups.get(atMs) !== group) return;
      groups.delete(atMs);
      group.cancel();
    };
  }

  private open(atMs: number): Group {
    const { clock, groups } = this;
    const callbacks = new Set<() => void>();
    const fire = (): void => {
      groups.delete(atMs);
      for (const callback of callbacks) callback();
    };
    const group = { callbacks, cancel: clock.setTimer(fire, Math.max(0, atMs - clock.now())) };
    groups.set(atMs, group);
    return group;
  }
}
