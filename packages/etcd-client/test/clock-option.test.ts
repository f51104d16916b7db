import assert from "node:assert/strict";
import { test } from "node:test";
import { toClock } from "../src/clock-option.ts";

test("clock option: an object with nowMs, wallMs and after supplies the time and the timers", () => {
  const former = {
    timers: new Map<number, () => void>(),
    nowMs: () => 5,
    wallMs: () => 7,
    after(delayMs: number, callback: () => void) {
      this.timers.set(delayMs, callback);
      return () => void this.timers.delete(delayMs);
    },
  };
  const clock = toClock(former);
  const cancel = clock.setTimer(() => undefined, 9);
  assert.deepEqual([clock.now(), clock.wallNow(), ...former.timers.keys()], [5, 7, 9]);
  cancel();
  assert.equal(former.timers.size, 0);
});

test("clock option: a clock with only now and setTimer defers through its own timers", async () => {
  const delays: number[] = [];
  const clock = toClock({ now: () => 5, setTimer: (_callback, delayMs) => (delays.push(delayMs), () => {}) });
  clock.defer(() => undefined);
  await new Promise<void>((resolve) => clock.afterTask(resolve));
  assert.deepEqual(delays, [0]);
  assert.ok(clock.wallNow() > Date.UTC(2020));
  assert.equal(toClock(clock), clock);
});
