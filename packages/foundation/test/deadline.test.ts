/** Deadlines on a manual clock, whose timers can be late. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { type Clock, Deadline, withDeadline } from "../src/index.ts";

/** An event loop. Each iteration runs the timers that were due at its start, then reads input, then runs deferred callbacks. */
function eventLoop() {
  const timers = new Set<{ readonly atMs: number; readonly callback: () => void }>();
  const deferred: (() => void)[] = [];
  let [nowMs, timersSet] = [0, 0];
  const clock: Clock = {
    now: () => nowMs,
    setTimer(callback, delayMs) {
      const timer = { atMs: nowMs + delayMs, callback };
      timersSet++;
      timers.add(timer);
      return () => void timers.delete(timer);
    },
    defer: (callback) => void deferred.push(callback),
  };
  const block = (forMs: number): void => void (nowMs += forMs);
  const iterate = (readInput?: () => void): void => {
    for (const timer of [...timers]) if (timer.atMs <= nowMs && timers.delete(timer)) timer.callback();
    readInput?.();
    for (const callback of deferred.splice(0)) callback();
  };
  const run = (forMs: number): void => {
    for (let ms = 0; ms < forMs; ms++) {
      block(1);
      iterate();
    }
  };
  const expiries: number[] = [];
  const start = (timeoutMs: number): Deadline => new Deadline(clock, timeoutMs, () => expiries.push(nowMs));
  return { clock, timers, block, iterate, run, start, expiries, timersSet: () => timersSet };
}

test("without a stall, a deadline expires once and on time", () => {
  for (const timeoutMs of [1, 7, 100, 1001]) {
    const { start, run, expiries, timers } = eventLoop();
    const deadline = start(timeoutMs);
    run(2000);
    assert.deepEqual([expiries, timers.size], [[timeoutMs], 0]);
    assert.deepEqual([deadline.leftMs(), deadline.stalledMs()], [timeoutMs - 2000, 0]);
  }
});

test("a stall costs at most an eighth of the timeout, whenever it begins and however long it lasts", () => {
  for (const stallMs of [300, 790, 60_000])
    for (let beforeMs = 0; beforeMs < 800; beforeMs += 37) {
      const { start, run, block, expiries } = eventLoop();
      const deadline = start(800);
      run(beforeMs);
      block(stallMs);
      assert.ok(deadline.leftMs() >= Math.max(1, 700 - beforeMs), "before any timer has run");
      assert.ok(deadline.runningMsSince(0) <= beforeMs + 100);
      run(1000);
      const runningMs = (expiries[0] ?? Number.NaN) - stallMs;
      assert.ok(runningMs > beforeMs && runningMs >= 700 && runningMs <= 901, `${beforeMs}: ${runningMs}`);
    }
});

test("input that is ready is read before the expiry, after any number of stalls", () => {
  for (let stalls = 1; stalls <= 9; stalls++) {
    const { start, block, iterate, run, expiries } = eventLoop();
    const deadline = start(800);
    for (let stall = 1; stall <= stalls; stall++) {
      block(5000);
      iterate(() => stall === stalls && deadline.cancel());
    }
    run(1000);
    assert.deepEqual(expiries, [], `${stalls} stalls`);
  }
});

test("a deadline expires in a process that is busy all the time", () => {
  for (const iterationMs of [3, 20, 130, 5000]) {
    const { start, block, iterate, expiries, clock } = eventLoop();
    start(800);
    while (clock.now() < 900 + 10 * iterationMs) {
      block(iterationMs);
      iterate();
    }
    assert.equal(expiries.length, 1, `iterations of ${iterationMs} ms`);
  }
});

test("a stall does not extend a timeout of zero or less", () => {
  for (const timeoutMs of [0, -20]) {
    const { start, block, iterate, expiries } = eventLoop();
    const deadline = start(timeoutMs);
    block(50);
    assert.ok(deadline.leftMs() <= 0);
    iterate();
    assert.deepEqual(expiries, [50]);
  }
});

test("a short wait sets one timer, an endless one none, and neither leaves one behind", async () => {
  const { clock, start, run, timers, timersSet } = eventLoop();
  assert.equal(start(Number.POSITIVE_INFINITY).leftMs(), Number.POSITIVE_INFINITY);
  const failing = withDeadline(clock, 10_000, () => {
    run(1000);
    return Promise.reject(new Error("failed"));
  });
  await assert.rejects(failing, /failed/);
  assert.deepEqual([timersSet(), timers.size], [1, 0]);
});
