/**
 * The clock of tests: the simulator's scheduler behind the `Clock` type, in milliseconds.
 */

import type { CancelTimer, Clock } from "@quorate/foundation";
import { Priority, VirtualTime } from "./virtual-time.ts";

/** A pending call of `until`. `poll` settles the call and returns true once it is over. */
type Waiter = { readonly poll: () => boolean; readonly reject: (error: unknown) => void };

/** Time passes only when the test moves it. Timers fire in the order of their deadlines, then of their creation. */
export class TestClock implements Clock {
  /** The scheduler, for simulated machines and networks. */
  readonly time: VirtualTime;
  /** Called after each callback of a wait. If it throws, every pending wait rejects with that error. */
  check: () => void = () => undefined;
  private readonly pending = new Set<{ readonly atUs: number }>();
  private readonly waiters = new Set<Waiter>();
  private isRunning = false;

  constructor(startMs = 0, time = new VirtualTime()) {
    this.time = time;
    this.freeze(startMs);
  }

  now(): number {
    return this.time.nowUs / 1000;
  }

  setTimer(callback: () => void, delayMs: number): CancelTimer {
    const entry = this.time.after(delayMs * 1000, Priority.timer, () => {
      this.pending.delete(entry);
      callback();
    });
    this.pending.add(entry);
    return () => {
      this.pending.delete(entry);
      this.time.cancel(entry);
    };
  }

  defer(callback: () => void): void {
    this.time.after(0, Priority.turn, callback);
  }

  /** The number of timers that are set. */
  get timers(): number {
    return this.pending.size;
  }

  /** The time until the next timer is due, or null if none is set. */
  nextInMs(): number | null {
    if (this.pending.size === 0) return null;
    return (Math.min(...[...this.pending].map(({ atUs }) => atUs)) - this.time.nowUs) / 1000;
  }

  /** Moves the time and fires the timers within this call. No promise continues between them. */
  advanceSync(byMs: number): void {
    this.time.runSync(this.time.nowUs + Math.ceil(byMs * 1000));
  }

  /** Moves the time without firing any timer, as in a process that is paused or busy. */
  freeze(forMs: number): void {
    this.time.nowUs += Math.ceil(forMs * 1000);
  }

  /** Like `freeze`, then fires the overdue timers, but not those that they set. */
  jump(byMs: number): void {
    this.freeze(byMs);
    this.time.runSync(this.time.nowUs - 1);
  }

  /** Moves the time. Pending promise continuations run after each callback. */
  async advance(byMs: number): Promise<void> {
    await this.until(() => false, byMs);
  }

  /** Moves the time until a promise settles. @throws Error after `limitMs`, with what `describe` returns */
  async run<Value>(promise: Promise<Value>, limitMs = 60_000, describe = (): string => ""): Promise<Value> {
    let isSettled = false;
    const mark = (): void => {
      isSettled = true;
    };
    promise.then(mark, mark);
    if (!(await this.until(() => isSettled, limitMs)))
      throw new Error(`still pending after ${limitMs} ms of virtual time ${describe()}`);
    return promise;
  }

  /** Moves the time until `isDone`, which is checked after each callback. Returns false after `limitMs`. Calls may overlap. */
  until(isDone: () => boolean, limitMs: number): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const limit = this.time.after(limitMs * 1000, Priority.client, () => undefined);
      const poll = (): boolean => {
        const isMet = isDone();
        if (!isMet && limit.run !== null) return false;
        this.time.cancel(limit);
        resolve(isMet);
        return true;
      };
      this.waiters.add({ poll, reject });
      if (!this.isRunning) void this.runForWaiters();
    });
  }

  /** Yields whenever a waiter finishes, so that its caller continues before more time passes. */
  private async runForWaiters(): Promise<void> {
    const { waiters } = this;
    const finishOne = (): boolean => {
      this.check();
      for (const waiter of waiters) if (waiter.poll()) return waiters.delete(waiter);
      return false;
    };
    this.isRunning = true;
    try {
      while (waiters.size > 0) await this.time.run(Number.POSITIVE_INFINITY, finishOne);
    } catch (error) {
      for (const { reject } of waiters) reject(error);
      waiters.clear();
    }
    this.isRunning = false;
  }
}
