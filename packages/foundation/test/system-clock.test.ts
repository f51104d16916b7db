import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";
import { systemClock } from "../src/system-clock.ts";

/**
 * Counts the timers that fire early. Node compares whole milliseconds, so a timer that is set late in one can fire early if the
 * event loop is busy.
 */
async function countEarly(clock: typeof systemClock): Promise<number> {
  let isBusy = true;
  const spin = (): void => void (isBusy && clock.defer(spin));
  spin();
  let early = 0;
  for (let count = 0; count < 200; count++) {
    while (clock.now() % 1 < (count % 10) / 10);
    const dueMs = clock.now() + 1 + (count % 2);
    await new Promise<void>((resolve) => clock.setTimer(resolve, 1 + (count % 2)));
    if (clock.now() < dueMs) early++;
  }
  isBusy = false;
  return early;
}

test("system clock: no timer fires before its delay has passed", async () => {
  assert.equal(await countEarly(systemClock), 0);
});

test("system clock: no timer fires early if fake timers were installed before it was loaded", async () => {
  const program = `import { mock } from "node:test";
    mock.timers.enable({ apis: ["setTimeout"] });
    const { systemClock } = await import(${JSON.stringify(import.meta.resolve("../src/system-clock.ts"))});
    console.log(String(await (${countEarly.toString()})({ ...systemClock, defer: setImmediate })));`;
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "-e", program]);
  assert.equal(stdout, "0\n");
});

test("system clock: a timer that is canceled while it waits for the rest of its delay does not fire", async () => {
  let fired = 0;
  for (let count = 0; count < 100; count++) {
    const dueMs = systemClock.now() + 2;
    let isCanceled = false;
    const cancel = systemClock.setTimer(() => void (isCanceled && fired++), 2);
    while (systemClock.now() < dueMs - 0.2) await new Promise((resolve) => setImmediate(resolve));
    cancel();
    isCanceled = true;
  }
  await new Promise<void>((resolve) => systemClock.setTimer(resolve, 5));
  assert.equal(fired, 0);
});
