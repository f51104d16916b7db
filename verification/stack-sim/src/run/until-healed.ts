/**
 * Waits for something that a cluster promises to do by itself.
 */

import type { Round } from "./round.ts";

/** The time that the cluster has once the faults have ended. */
const healingMsMax = 40_000;

/** Polls until `obstacle` returns null, and reports a violation of `invariant` if that takes too long. */
export async function untilHealed(
  round: Round,
  invariant: string,
  obstacle: () => Promise<string | null>,
): Promise<void> {
  for (let deadlineMs = round.nowMs + healingMsMax; ; await round.sleep(300)) {
    const text = await obstacle();
    if (text === null) return;
    round.note(`waiting: ${text}`);
    if (round.isActive) deadlineMs = round.nowMs + healingMsMax;
    else if (round.nowMs > deadlineMs)
      round.fail(invariant, `${healingMsMax / 1000} s after the last fault, ${text}`);
  }
}
