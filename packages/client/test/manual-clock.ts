/**
 * A clock that stands until a test moves it.
 */

import type { Clock } from "../src/index.ts";

type Timer = { readonly atMs: number; readonly callback: () => void };

/** Timers ring only while it is moved. */
export class ManualClock implements Clock {
  private time = 0;
  private readonly waiting = new Set<Timer>();

  nowMs(): number {
    return this.time;
  }

  after(delayMs: number, callback: () => void): () => void {
    const timer = { atMs: this.time + delayMs, callback };
    this.waiting.add(timer);
    return () => this.waiting.delete(timer);
  }

  /** How many timers are set. */
  get timers(): number {
    return this.waiting.size;
  }

  /** Time passes and timers run, in their order. */
  advance(byMs: number): void {
    const endMs = this.time + byMs;
    for (;;) {
      const [next] = [...this.waiting].toSorted((a, b) => a.atMs - b.atMs);
      if (next === undefined || next.atMs > endMs) break;
      this.waiting.delete(next);
      this.time = Math.max(this.time, next.atMs);
      next.callback();
    }
    this.time = endMs;
  }

  /** Time passes and no timer runs: the process was paused. */
  freeze(forMs: number): void {
    this.time += forMs;
  }
}
