/**
 * The Clock on Node.
 *
 * Its timers and its monotonic time stay real when a test runner installs fake timers, before or after this module is loaded:
 * leases and timeouts measure a member that runs in real time. Only the wall clock follows a fake `Date`.
 */

import { type CancelTimer, type FullClock, timerMsMax } from "./clock.ts";

// An unsupported Node lacks the method, and must still get as far as the check of its version.
const { performance } = process.getBuiltinModule?.("node:perf_hooks") ?? globalThis;
const timers = process.getBuiltinModule?.("node:timers") ?? globalThis;
const { setTimeout, clearTimeout, setImmediate } = timers;
const hasRealTimers = areTimersReal();
const setRawTimer = hasRealTimers ? setNodeTimer : setEngineTimer;
/** A fake shadows the prototype's method. Bun has the method only on the object. */
const prototype = Object.getPrototypeOf(performance) as Partial<typeof performance>;
const now = prototype.now?.bind(performance) ?? performance.now.bind(performance);
/** Sinon, whose fakes Jest and Vitest use, marks them with `clock`. */
const nextTick =
  // oxlint-disable-next-line typescript/unbound-method -- the function is only inspected
  process.nextTick.name === "nextTick" && !("clock" in process.nextTick)
    ? process.nextTick.bind(process)
    : (task: () => void) => void Promise.resolve().then(task);

/** A timer that Node fires early costs a second wake-up, so one of this length gets another millisecond. */
const paddedMsMin = 25;
/**
 * Node keeps a list for each delay. If its last timer is cleared without a reference, the list stays, and wakes the process when it is due.
 * That pays only for the timeouts of calls, which have at least this length and reuse their list.
 */
const timeoutMsMin = 2000;

/** The system's clock. Its timers accept any delay, never fire early, and keep the process alive. */
export const systemClock: FullClock = createSystemClock({ keepsAlive: true });

/** Creates a system clock. `keepsAlive` says whether a pending timer prevents the process from exiting. */
export function createSystemClock({ keepsAlive }: { readonly keepsAlive: boolean }): FullClock {
  return {
    now,
    setTimer(callback, delayMs) {
      const dueMs = now() + delayMs;
      // Node counts whole milliseconds, so its timers can fire up to one early. Deadlines and leases must not end early.
      const check = (): void => {
        const leftMs = dueMs - now();
        if (leftMs > 0) cancel = setRawTimer(check, leftMs, keepsAlive);
        else callback();
      };
      let cancel = setRawTimer(check, delayMs, keepsAlive);
      return () => cancel();
    },
    wallNow: () => Date.now(),
    defer: (callback) => void (hasRealTimers ? setImmediate(callback) : setEngineTimer(callback, 0, true)),
    afterTask: (callback) => nextTick(callback),
  };
}

/** Whether the global `setTimeout` may be another than Node's. */
export function areTimersReplaced(): boolean {
  return !hasRealTimers || globalThis.setTimeout !== setTimeout;
}

/** Sets a timer with the `setTimeout` that a test has installed. Returns null if the timers are real. */
export function setFakeTimer(callback: () => void, delayMs: number): CancelTimer | null {
  const { setTimeout: set, clearTimeout: clear } = globalThis;
  if (!areTimersReplaced() || !(delayMs <= timerMsMax)) return null;
  const timer = set(callback, Math.max(0, Math.ceil(delayMs)));
  if ("_onTimeout" in Object(timer)) {
    clear(timer);
    return null;
  }
  // After a reset, node:test would remove whichever timer has taken this one's place.
  return () => void (globalThis.setTimeout === set && clear(timer));
}

/** Whether a test has replaced `Date.now`, so that the wall clock can jump at any moment. */
export function isDateFake(): boolean {
  return !/^function now\(\) \{\s+\[native code\]/.test(Function.prototype.toString.call(Date.now));
}

/** node:test and Sinon also replace the exports of `node:timers`. */
function areTimersReal(): boolean {
  const timeout = setTimeout(() => undefined, 0);
  clearTimeout(timeout);
  return "_onTimeout" in Object(timeout) && !("clock" in setImmediate);
}

function setNodeTimer(onTime: () => void, delayMs: number, keepsAlive: boolean): CancelTimer {
  const wholeMs = Math.ceil(delayMs) + (delayMs >= paddedMsMin ? 1 : 0);
  const timer = setTimeout(onTime, Math.min(Math.max(0, wholeMs), timerMsMax));
  if (!keepsAlive) timer.unref();
  return () => clearTimeout(delayMs < timeoutMsMin ? timer.ref() : timer);
}

/** A timer of the JavaScript engine, which no library of fake timers replaces. */
function setEngineTimer(onTime: () => void, delayMs: number, keepsAlive: boolean): CancelTimer {
  const cell = new Int32Array(new SharedArrayBuffer(4));
  // The wait alone does not keep the process alive; an open port does.
  const { MessageChannel } = process.getBuiltinModule("node:worker_threads");
  const port = keepsAlive ? new MessageChannel().port1 : null;
  port?.ref();
  let isCanceled = false;
  const { value } = Atomics.waitAsync(cell, 0, 0, Math.max(1, Math.ceil(delayMs)));
  void Promise.resolve(value).then(() => {
    port?.close();
    if (!isCanceled) onTime();
  });
  return () => {
    isCanceled = true;
    Atomics.notify(cell, 0);
  };
}
