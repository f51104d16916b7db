/** The one way in which tests on real time wait for a condition. */

import { setImmediate, setTimeout } from "node:timers/promises";

/** Long enough for a busy machine, and shorter than a test's timeout, so that the failure names the condition. */
const limitMs = 120_000;
const pauseMsMax = 50;

/**
 * Polls until `check` returns something other than false, null or undefined, and returns that. The pause grows with the wait.
 * `step`, such as advancing a clock, runs after each failed check; the pause is then one event-loop iteration.
 * @throws Error after two minutes, with what `explain` returns; whatever `check` throws
 */
export async function until<Value>(
  check: () => Value | false | null | undefined | Promise<Value | false | null | undefined>,
  explain: () => string = () => check.toString(),
  step?: () => void,
): Promise<Value> {
  const startMs = performance.now();
  for (;;) {
    const value = await check();
    if (value !== false && value !== null && value !== undefined) return value;
    const waitedMs = performance.now() - startMs;
    if (waitedMs > limitMs) throw new Error(`timed out waiting for ${explain()}`);
    step?.();
    await (step !== undefined || waitedMs < 10
      ? setImmediate()
      : setTimeout(Math.min(pauseMsMax, waitedMs / 10)));
  }
}

/** Lets the event loop iterate, before a test asserts that nothing else has happened. */
export async function iterations(count = 20): Promise<void> {
  for (let left = count; left > 0; left--) await setImmediate();
}
