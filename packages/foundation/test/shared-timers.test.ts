import assert from "node:assert/strict";
import { afterEach, test } from "node:test";
import { pause } from "../src/clock.ts";
import { sharedTimers } from "../src/shared-timers.ts";
import { systemClock } from "../src/system-clock.ts";

function stall(durationMs: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, durationMs);
}

/** Resolves to the time that a shared timer took. */
function elapsedMs(delayMs: number): Promise<number> {
  const startMs = systemClock.now();
  const { promise, resolve } = Promise.withResolvers<number>();
  sharedTimers.setTimer(() => resolve(systemClock.now() - startMs), delayMs);
  return promise.finally(systemClock.setTimer(() => assert.fail("the timer has not fired"), 10_000));
}

afterEach(() => sharedTimers.run(0));

test("shared timers: without a member, each fires after its delay, and a canceled one does not", async () => {
  sharedTimers.setTimer(() => assert.fail("a canceled timer has fired"), 5)();
  const [longMs, shortMs] = await Promise.all([elapsedMs(40), elapsedMs(10)]);
  assert.ok(shortMs >= 10 && longMs >= 40, `${shortMs} and ${longMs} ms`);
});

test("shared timers: a run takes those that are due within half its interval", () => {
  const fired: number[] = [];
  const cancels = [200, 60_000].map((delayMs) => sharedTimers.setTimer(() => fired.push(delayMs), delayMs));
  sharedTimers.run(500);
  for (const cancel of cancels) cancel();
  assert.deepEqual(fired, [200]);
});

test("shared timers: one waits for an announced run, and fires by itself if that does not come", async () => {
  const startMs = systemClock.now();
  sharedTimers.run(500);
  await elapsedMs(10);
  assert.ok(systemClock.now() - startMs >= 500);
});

test("shared timers: the last run makes a waiting timer exact again", async () => {
  let hasFired = false;
  sharedTimers.run(500);
  sharedTimers.setTimer(() => (hasFired = true), 10);
  sharedTimers.run(0);
  await pause(systemClock, 100);
  assert.ok(hasFired);
});

test("shared timers: a stall counts as lateness, and the wait for a run does not", () => {
  const lateMs: number[] = [];
  const startMs = systemClock.now();
  sharedTimers.run(100);
  sharedTimers.setTimer((ms) => lateMs.push(ms), 1);
  stall(200);
  sharedTimers.run(100);
  const [ms = 0] = lateMs;
  assert.ok(ms >= 80 && ms <= systemClock.now() - startMs - 120, `${ms} ms`);
});
