/**
 * Timers for the durations that a program chooses, which also follow a test's fake timers and fake `Date`.
 */

import { type CancelTimer, type Clock, deadlineClock, setDeadline } from "@quorate/foundation";
import {
  areTimersReplaced,
  isDateFake,
  setFakeTimer,
  systemClock as system,
} from "@quorate/foundation/system-clock";

const fakeDatePollMs = 250;
/** The real time that a member gets to respond after fake time has passed a deadline. */
export const responseMs = 1_000;

/**
 * Sets the timer of a duration that the program chose. On the system clock, it also fires `graceMs` of real time after a test's
 * fake timers have passed the delay: the member runs in real time, so a jump must not fail a call that is about to succeed.
 */
export function setWaitTimer(
  clock: Clock,
  callback: () => void,
  delayMs: number,
  graceMs = responseMs,
): CancelTimer {
  if (!hasFakeTimers(clock)) return clock.setTimer(callback, delayMs);
  return setFakeableTimer(clock, callback, delayMs, graceMs);
}

/** Like {@link setWaitTimer}, for the timeout of a wait for a response. Stalls of this process do not count. */
export function setWaitDeadline(
  clock: Clock,
  callback: () => void,
  timeoutMs: number,
  graceMs = responseMs,
): CancelTimer {
  if (!hasFakeTimers(clock)) return setDeadline(clock, () => callback(), timeoutMs);
  return setFakeableTimer(deadlineClock(clock), callback, timeoutMs, graceMs);
}

function setFakeableTimer(clock: Clock, callback: () => void, delayMs: number, graceMs: number): CancelTimer {
  let cancelGrace: CancelTimer | undefined;
  let isOver = false;
  const cancel = (): void => {
    isOver = true;
    cancelReal();
    cancelFake?.();
    cancelFake = null;
    cancelGrace?.();
  };
  const fire = (): void => {
    cancel();
    callback();
  };
  let cancelFake = setFakeTimer(() => {
    cancelFake = null;
    if (isOver) return;
    if (graceMs === 0) fire();
    else cancelGrace = clock.setTimer(fire, graceMs);
  }, delayMs);
  const cancelReal = clock.setTimer(fire, delayMs);
  return cancel;
}

/** A clock whose timers are those of {@link setWaitTimer}. */
export function waitClock(clock: Clock, graceMs = responseMs): Clock {
  return {
    now: () => clock.now(),
    setTimer: (callback, delayMs) => setWaitTimer(clock, callback, delayMs, graceMs),
    defer: (callback) => clock.defer(callback),
  };
}

/** A clock whose timers are those of {@link setWaitDeadline}. */
export function waitDeadlineClock(clock: Clock): Clock {
  return {
    now: () => clock.now(),
    setTimer: (callback, delayMs) => setWaitDeadline(clock, callback, delayMs),
    defer: (callback) => clock.defer(callback),
  };
}

/** Whether this is the system clock, and a test may have installed fake timers. */
export function hasFakeTimers(clock: Clock): boolean {
  return clock === system && areTimersReplaced();
}

/** Whether this is the system clock, and a test controls `Date`. */
export function hasFakeDate(clock: Clock): boolean {
  return clock === system && isDateFake();
}

/** Shortens a sleep until a wall-clock time while a test controls `Date`, so that a jump is noticed promptly. */
export function wallSleepMs(clock: Clock, sleepMs: number): number {
  return hasFakeDate(clock) ? Math.min(sleepMs, 5) : sleepMs;
}

/** Calls the listener regularly while a test controls `Date`, to end sleeps that began before. Returns the function that cancels this. */
export function onFakeDate(clock: Clock, listener: () => void, timers = clock): () => void {
  let cancel = (): void => undefined;
  const poll = (): void => {
    cancel = timers.setTimer(poll, fakeDatePollMs);
    if (isDateFake()) listener();
  };
  if (clock === system) cancel = timers.setTimer(poll, fakeDatePollMs);
  return () => cancel();
}
