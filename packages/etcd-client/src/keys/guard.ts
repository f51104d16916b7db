/**
 * Marks the conditions that prove a hold. A transaction with one writes nothing once it fails, not even in its `else`.
 */

import type { Compare } from "@quorate/etcd-api";

/** The error code with which a hold reports its loss. */
export type LossCode = "lost" | "lease-lost";

/** A plain property, because the condition may reach another copy of this package, and `structuredClone` drops symbols. */
const lossCode = "quorateGuard";

type Guard = Compare & { [lossCode]?: LossCode };

/** Marks a new condition as the proof of a hold, and returns it. */
export function asGuard(condition: Guard, code: LossCode): Compare {
  condition[lossCode] = code;
  return condition;
}

/** Returns undefined for a condition that proves no hold. */
export function lossCodeOf(condition: Guard): LossCode | undefined {
  return condition[lossCode];
}
