/**
 * Timers for the periodic work of a thread. Waking up costs an idle process more than most of that work, so they run when a member has
 * woken for its heartbeats anyway. In a thread without a member they are ordinary timers. They do not keep the process alive.
 */

import type { CancelTimer, SharedTimers } from "./clock.ts";
import { createSystemClock } from "./system-clock.ts";

/** If the next call of `run` has not come this long after the last one, the timers run without it. */
const waitMsMax = 600;
/** The factor by which the interval between two calls of `run` may be longer than announced. */
const tolerance = 1.2;

type Timer = { readonly dueMs: number; readonly callback: (lateMs: number) => void };

const clock = createSystemClock({ keepsAlive: false });
const timers = new Set<Timer>();
/** The time by which the next call of `run` is expected. */
let expectedMs = Number.NEGATIVE_INFINITY;
/** The one real timer. */
let alarm: { readonly atMs: number; readonly cancel: CancelTimer } | null = null;

/** Those of this thread. */
export const sharedTimers: SharedTimers = {
  setTimer(callback, delayMs) {
    const timer = { dueMs: clock.now() + delayMs, callback };
    timers.add(timer);
    if (alarm === null || (timer.dueMs < alarm.atMs && expectedMs < clock.now())) setAlarm(timer.dueMs);
    return () => void timers.delete(timer);
  },

  run(intervalMs) {
    const nowMs = clock.now();
    const formerMs = expectedMs;
    expectedMs = nowMs + tolerance * intervalMs;
    // Node wakes up for its earliest timer even if that is canceled, so the alarm is moved before it becomes that one.
    if (alarm === null || alarm.atMs < expectedMs + intervalMs || alarm.atMs > nowMs + waitMsMax)
      setAlarm(nowMs + waitMsMax);
    // A callback may cancel other timers, and usually sets its own again.
    for (const timer of [...timers])
      if (timer.dueMs <= nowMs + intervalMs / 2 && timers.delete(timer))
        timer.callback(Math.max(0, nowMs - Math.max(timer.dueMs, formerMs)));
    if (intervalMs > 0) return;
    let nextMs = Number.POSITIVE_INFINITY;
    for (const { dueMs } of timers) nextMs = Math.min(nextMs, dueMs);
    setAlarm(nextMs);
  },
};

function setAlarm(atMs: number): void {
  alarm?.cancel();
  alarm = Number.isFinite(atMs) ? { atMs, cancel: clock.setTimer(ring, atMs - clock.now()) } : null;
}

function ring(): void {
  sharedTimers.run(0);
}
