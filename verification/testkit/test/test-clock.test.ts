/** The clock that tests move by hand. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { TestClock } from "../src/time/test-clock.ts";

test("TestClock: timers that are overdue after a freeze fire in order, and the time does not go back", () => {
  const clock = new TestClock();
  const fired: string[] = [];
  const set = (delayMs: number) => clock.setTimer(() => fired.push(`${delayMs} at ${clock.now()}`), delayMs);
  for (const delayMs of [20, 10, 60, 61]) set(delayMs);
  set(5)();
  clock.freeze(50);
  clock.advanceSync(10);
  assert.deepEqual(fired, ["10 at 50", "20 at 50", "60 at 60"]);
  assert.deepEqual([clock.timers, clock.nextInMs()], [1, 1]);
});

test("TestClock: overlapping waits each end at their own time", async () => {
  const clock = new TestClock();
  const ends = [30, 10, 20].map((ms) => clock.advance(ms).then(() => clock.now()));
  assert.deepEqual(await Promise.all(ends), [30, 10, 20]);
});

test("TestClock: a wait rejects when a timer throws or its limit passes", async () => {
  const clock = new TestClock();
  clock.setTimer(() => assert.fail("from a timer"), 1);
  await assert.rejects(clock.advance(5), /from a timer/);
  await assert.rejects(clock.run(new Promise(() => undefined), 100), /still pending after 100 ms/);
});
