/** How a burst of requests waits in its client, on a manual clock. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { TestClock } from "@quorate/testkit/clock";
import { EntryWindow } from "../src/calls/entry-window.ts";

const { signal } = new AbortController();

function fullWindow() {
  const clock = new TestClock();
  const window = new EntryWindow(clock);
  for (let taken = 0; taken < 256; taken++) assert.ok(window.tryToEnter());
  assert.equal(window.tryToEnter(), false);
  return { clock, window };
}

test("while the cluster responds, requests are admitted in order, each with its whole timeout", async () => {
  const { clock, window } = fullWindow();
  const entered = [1, 2, 3].map(() => window.enter(1_000, signal));
  for (const _ of entered) {
    clock.advanceSync(900);
    window.leave(true);
  }
  assert.deepEqual(await Promise.all(entered), [1_000, 1_000, 1_000]);
  assert.equal(window.tryToEnter(), false);
  assert.equal(clock.timers, 0);
});

test("in an outage, waiting uses up the timeout", async () => {
  const { clock, window } = fullWindow();
  const [first, second] = [window.enter(1_000, signal), window.enter(1_000, signal)];
  clock.advanceSync(900);
  window.leave(false);
  assert.equal(await first, 100);
  clock.advanceSync(100);
  await assert.rejects(second, { code: "timeout", outcome: "refused" });
  window.leave(false);
  assert.ok(window.tryToEnter());
});

test("a canceled request takes no room, unless it was admitted first", async () => {
  const { window } = fullWindow();
  const canceled = new AbortController();
  const [first, second] = [window.enter(1_000, canceled.signal), window.enter(1_000, canceled.signal)];
  window.leave(true);
  canceled.abort();
  await assert.rejects(second, { code: "canceled" });
  assert.equal(await first, 1_000);
  window.leave(true);
  assert.deepEqual([window.tryToEnter(), window.tryToEnter()], [true, false]);
});
