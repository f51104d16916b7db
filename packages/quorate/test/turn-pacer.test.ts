import assert from "node:assert/strict";
import { test } from "node:test";
import { TestClock } from "@quorate/testkit/clock";
import { TurnPacer } from "../src/join/pipes/turn-pacer.ts";

/** Starts pipes that take every turn that they get. */
function saturate(pipes: number) {
  const clock = new TestClock();
  const pacer = new TurnPacer(clock);
  const turns = Array.from({ length: pipes }, () => 0);
  let isStopped = false;
  for (const at of turns.keys()) {
    const take = (): void => {
      turns[at] = (turns[at] ?? 0) + 1;
      if (!isStopped) pacer.atNextTurn(take);
    };
    take();
  }
  /** The turns of each pipe in the next second, in which the thread stalls for `stallMs` of every 100 ms. */
  const countSecond = (stallMs = 0): number[] => {
    turns.fill(0);
    for (let count = 0; count < 10; count++) {
      clock.freeze(stallMs);
      clock.advanceSync(100 - stallMs);
    }
    return [...turns];
  };
  return { clock, countSecond, stop: () => (isStopped = true) };
}

function assertNear(counts: readonly number[], expected: number): void {
  for (const count of counts) assert.ok(Math.abs(count - expected) <= expected / 5, `${count} turns`);
}

test("turn pacer: pipes share 500 turns a second while the thread does not stall", () => {
  assertNear(saturate(4).countSecond(), 125);
});

test("turn pacer: stalls slow the turns to a minimum, and they recover afterwards", () => {
  const { clock, countSecond } = saturate(2);
  for (let count = 0; count < 5; count++) countSecond(20);
  assertNear(countSecond(20), 55);
  clock.freeze(3_600_000);
  assertNear(countSecond(), 67);
  clock.advanceSync(20_000);
  assertNear(countSecond(), 250);
});

test("turn pacer: keeps no timer when no pipe waits", () => {
  const { clock, countSecond, stop } = saturate(2);
  countSecond(20);
  stop();
  clock.advanceSync(100);
  assert.equal(clock.timers, 0);
});
