/** The one way in which tests on real time wait for a condition. */

import { setImmediate, setTimeout } from "node:timers/promises";

/** Long enough for a busy machine, and shorter than a test's timeout, so that the failure names the condition. */
const limitMs = 120_000;
const pauseMsMax = 50;

/**
 * Polls until `check` returns something other than false, null or undefined, and returns that. The pause grows with the wait.
 * @throws Error after two minutes, with what `explain` returns; whatever `check` throws
 */
export async function until<Value>(
  check: () => Value | false | null | undefined | Promise<Value | false | null | undefined>,
  explain: () => string = () => check.toString(),
): Promise<Value> {
  const startMs = performance.now();
  for (;;) {
    const value = await check();
    if (value !== false && value !== null && value !== undefined) return value;
    const waitedMs = performance.now() - startMs;
    if (waitedMs > limitMs) throw new Error(`timed out waiting for ${explain()}`);
    await (waitedMs < 10 ? setImmediate() : setTimeout(Math.min(pauseMsMax, waitedMs / 10)));
  }
}
