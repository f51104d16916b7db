/**
 * Waiting for a condition, with the member's clock.
 */

import { pause } from "@quorate/foundation";
import type { Engine } from "../loop/engine.ts";

const pollIntervalMs = 20;

/**
 * Polls `look` until it returns a non-null value, and returns that value. Returns null on timeout or when the member
 * stops.
 */
export async function waitFor<Value>(
  engine: Engine,
  poll: () => Value | null,
  timeoutMs: number,
): Promise<Value | null> {
  const deadlineMs = engine.clock.now() + timeoutMs;
  for (;;) {
    const value = poll();
    if (value !== null) return value;
    if (!engine.isRunning || engine.clock.now() >= deadlineMs) return null;
    await pause(engine.clock, pollIntervalMs);
  }
}
