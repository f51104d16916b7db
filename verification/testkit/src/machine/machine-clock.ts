/**
 * The clocks of one machine: a monotonic one that may run fast or slow, a wall clock that may jump, and timers that may
 * be late.
 */

import type { MemberClock } from "@quorate/member";
import type { ProcessGate } from "../process-gate.ts";
import type { RandomStream } from "../random.ts";
import { Priority, type VirtualTime } from "../time/virtual-time.ts";

const million = 1_000_000;
/** 2023-11-14, the arbitrary date on which simulated wall clocks begin. */
const epochMs = 1_700_000_000_000;

export class MachineClock {
  /** A busy event loop: timers and deferred callbacks are late by `lateByUs`, plus a random delay below `lateUpToUs`. */
  lateByUs = 0;
  lateUpToUs = 0;
  /** How far the wall clock is off. */
  wallOffsetMs = 0;
  private readonly time: VirtualTime;
  private readonly random: RandomStream;
  /** Local microseconds that pass in a million true ones. */
  private rate = million;
  private anchorUs = 0;
  private anchorLocalMs: number;
  /** The wall clock's initial offset, as on a machine without time synchronization. */
  private unsetMs: number;

  /** `beginsAtMs` is the monotonic clock's initial value, which differs between machines. */
  constructor(time: VirtualTime, random: RandomStream, beginsAtMs: number) {
    this.time = time;
    this.random = random;
    this.anchorLocalMs = beginsAtMs;
    this.unsetMs = beginsAtMs;
  }

  /** Monotonic milliseconds. */
  now(): number {
    const passedUs = this.time.nowUs - this.anchorUs;
    return this.anchorLocalMs + (this.rate === million ? passedUs : (passedUs * this.rate) / million) / 1000;
  }

  /** Wall-clock milliseconds. */
  wallNowMs(): number {
    return epochMs + this.now() + this.wallOffsetMs;
  }

  /**
   * The wall clock without its initial offset, for logs and measurements of offsets.
   * State machines get the clock with the offset, so that any use of it shows at once.
   */
  servedNowMs(): number {
    return this.wallNowMs() - this.unsetMs;
  }

  /** A time service sets the wall clock. */
  setWall(): void {
    this.wallOffsetMs -= this.unsetMs;
    this.unsetMs = 0;
  }

  /** Synchronous work, which takes no virtual time, advances this machine's clocks. */
  spend(ms: number): void {
    this.anchorLocalMs += ms;
  }

  /** Sets the drift in parts per million; a negative value slows the clock. */
  setDrift(ppm: number): void {
    this.anchorLocalMs = this.now();
    this.anchorUs = this.time.nowUs;
    this.rate = million + ppm;
  }

  /** The clock as a process sees it. */
  attach(gate: ProcessGate): MemberClock {
    let deferred: (() => void) | null = null;
    let enter = (): void => undefined;
    return {
      now: () => this.now(),
      setTimer: (callback, delayMs) => this.setTimer(gate, callback, delayMs),
      defer: (callback) => {
        // A member defers the same callback repeatedly.
        if (callback !== deferred) {
          deferred = callback;
          enter = () => gate.enter("turns", callback);
        }
        this.time.after(this.lateness(), Priority.turn, enter);
      },
    };
  }

  private setTimer(gate: ProcessGate, callback: () => void, delayMs: number): () => void {
    let isCancelled = false;
    const dueMs = this.now() + delayMs;
    const fire = (): void => {
      if (isCancelled || !gate.isAlive) return;
      const leftMs = dueMs - this.now();
      // The clock's rate may have changed, and a timer must not fire early.
      if (leftMs > 1e-6) entry = this.time.after(this.trueUs(leftMs), Priority.timer, fire);
      else if (gate.isOpen) callback();
      else gate.enter("timers", () => (isCancelled ? undefined : callback()));
    };
    const late = delayMs > 0 ? this.lateness() : 0;
    let entry = this.time.after(this.trueUs(delayMs) + late, Priority.timer, fire);
    return () => {
      isCancelled = true;
      this.time.cancel(entry);
    };
  }

  private trueUs(localMs: number): number {
    const localUs = localMs * 1000;
    return this.rate === million ? localUs : (localUs * million) / this.rate;
  }

  private lateness(): number {
    return this.lateByUs + (this.lateUpToUs === 0 ? 0 : this.random.below(this.lateUpToUs));
  }
}
