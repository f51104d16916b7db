/**
 * The lease IDs of one `join()` call. They all contain a random *tag*, so whoever knows that the process has ended can find its leases in
 * the store. Nothing has to be written down for each hold, so the moment of a crash does not matter.
 *
 * ```
 * 0 · 1 · tag (39 bits) · kind (1 bit) · counter (22 bits)
 * ```
 *
 * In the IDs that a member chooses, the second bit is 0.
 */

import type { LeaseKind } from "@quorate/client/embedded";

/** Tags are below this number. */
export const tagsMax = 2 ** 39;

const counterBits = 22n;
const kinds: readonly LeaseKind[] = ["hold", "lock"];

/** The IDs from `low` up to, but not including, `high`. */
export function leaseRange(tag: number, kind: LeaseKind): { readonly low: bigint; readonly high: bigint } {
  const block = BigInt(2 * (tagsMax + tag) + kinds.indexOf(kind));
  return { low: block << counterBits, high: (block + 1n) << counterBits };
}

export function isTag(value: unknown): value is number {
  return typeof value === "number" && Number.isInteger(value) && value >= 0 && value < tagsMax;
}

export class ProcessLeases {
  readonly tag: number;
  private readonly counts = { hold: 0n, lock: 0n };

  constructor(tag: number) {
    this.tag = tag;
  }

  hasUsed(): boolean {
    return kinds.some((each) => this.counts[each] > 0n);
  }

  /** An ID returns after four million others. The store rejects it if its lease still exists. */
  next(kind: LeaseKind): bigint {
    return leaseRange(this.tag, kind).low + BigInt.asUintN(Number(counterBits), this.counts[kind]++);
  }
}
