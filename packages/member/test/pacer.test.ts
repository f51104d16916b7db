/** The pacer derives ticks from the clock and drops those that were missed. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Pacer } from "../src/loop/ticker.ts";
import { tickMs } from "../src/timing.ts";

test("pacer: counts one tick per interval, however often it is polled", () => {
  const pacer = new Pacer(0);
  let ticks = 0;
  for (let nowMs = 1; nowMs <= 1000; nowMs++) ticks += pacer.begin(nowMs).ticks;
  assert.equal(ticks, 1000 / tickMs);
});

test("pacer: a slightly late wake-up counts two ticks and reports no shortfall", () => {
  const pacer = new Pacer(0);
  const beat = pacer.begin(25);
  assert.deepEqual([beat.ticks, beat.pausedMs, beat.isShort], [2, 0, false]);
  assert.equal(pacer.begin(30).ticks, 1);
});

test("pacer: drops and reports a delay of more than two ticks", () => {
  const pacer = new Pacer(0);
  const beat = pacer.begin(45);
  assert.deepEqual([beat.ticks, beat.pausedMs, beat.isShort], [2, 0, true]);
  assert.equal(pacer.begin(46).ticks, 0);
});

test("pacer: counts no tick after a pause, and the next is a full interval away", () => {
  const pacer = new Pacer(0);
  const beat = pacer.begin(5000);
  assert.deepEqual([beat.quietTicks, beat.ticks, beat.isShort], [0, 0, true]);
  assert.equal(beat.pausedMs, 5000 - tickMs, "as long as the turn that was planned is late");
  assert.equal(pacer.plan(1), 5000 + tickMs);
  assert.equal(pacer.begin(5000 + tickMs - 1).ticks, 0);
  assert.equal(pacer.begin(5000 + tickMs).ticks, 1);
});

test("pacer: ticks never exceed elapsed time, for any polling pattern", () => {
  for (const stepMs of [1, 3, 7, 9.5, 11, 19, 23, 31, 49, 51, 120]) {
    for (const planned of [1, 2, 3, 10]) {
      const pacer = new Pacer(0);
      let ticks = 0;
      for (let nowMs = stepMs; nowMs < 3000; nowMs += stepMs) {
        const beat = pacer.begin(nowMs);
        ticks += beat.quietTicks + beat.ticks;
        assert.ok(ticks * tickMs <= nowMs, `steps of ${stepMs} ms: ${ticks} ticks in ${nowMs} ms`);
        pacer.plan(planned);
      }
    }
  }
});

test("pacer: a planned wake-up counts idle ticks before the input, and its own tick after", () => {
  const pacer = new Pacer(0);
  assert.equal(pacer.plan(7), 7 * tickMs);
  const beat = pacer.begin(7 * tickMs);
  assert.deepEqual(beat, { quietTicks: 6, ticks: 1, pausedMs: 0, isShort: false });
});

test("pacer: an early wake-up counts all elapsed ticks as idle", () => {
  const pacer = new Pacer(0);
  pacer.plan(7);
  assert.deepEqual(pacer.begin(3 * tickMs), { quietTicks: 3, ticks: 0, pausedMs: 0, isShort: false });
  assert.equal(pacer.begin(3 * tickMs + 1).quietTicks, 0);
  assert.equal(pacer.plan(4), 7 * tickMs, "planned ticks count from the last one that was counted");
  assert.deepEqual(pacer.begin(7 * tickMs), { quietTicks: 3, ticks: 1, pausedMs: 0, isShort: false });
});

test("pacer: a late planned wake-up counts only one extra tick", () => {
  for (const [lateTicks, ticks, isShort] of [
    [1, 2, false],
    [2, 2, true],
    [4, 2, true],
  ] as const) {
    const pacer = new Pacer(0);
    pacer.plan(5);
    const beat = pacer.begin((5 + lateTicks) * tickMs);
    assert.deepEqual(beat, { quietTicks: 4, ticks, pausedMs: 0, isShort }, `${lateTicks} ticks late`);
  }
});

test("pacer: measures a pause from the planned wake-up, and drops the idle ticks", () => {
  const pacer = new Pacer(0);
  pacer.plan(10);
  assert.deepEqual(pacer.begin(15 * tickMs), {
    quietTicks: 0,
    ticks: 0,
    pausedMs: 5 * tickMs,
    isShort: true,
  });
  assert.equal(pacer.begin(15 * tickMs + 1).quietTicks, 0);
  assert.equal(pacer.begin(16 * tickMs).ticks, 1);
});

test("pacer: idle ticks counted between wake-ups are not counted again", () => {
  const pacer = new Pacer(0);
  pacer.plan(10);
  assert.equal(pacer.countQuiet(4 * tickMs + 5), 4);
  assert.equal(pacer.countQuiet(4 * tickMs + 6), 0);
  assert.equal(pacer.countQuiet(100 * tickMs), 5, "the planned tick itself is not quiet");
  assert.deepEqual(pacer.begin(10 * tickMs), { quietTicks: 0, ticks: 1, pausedMs: 0, isShort: false });
});
