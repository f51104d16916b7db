/**
 * Key ranges, and their representation in requests.
 */

import { compareBytes, successorOf } from "@quorate/foundation/bytes";

/** A range of user keys, `[low, high)`; null as `high` has no upper end. */
export type KeyRange = { readonly low: Uint8Array; readonly high: Uint8Array | null };

/** The range that a request's `key` and `rangeEnd` mean: the one key, everything from it on (one zero byte), or up to the end. */
export function keyRange(key: Uint8Array, rangeEnd: Uint8Array): KeyRange {
  if (rangeEnd.length === 0) return { low: key, high: successorOf(key) };
  const isOpen = rangeEnd.length === 1 && rangeEnd[0] === 0;
  return { low: key, high: isOpen ? null : rangeEnd };
}

/** Whether a range holds a key. */
export function rangeHolds({ low, high }: KeyRange, key: Uint8Array): boolean {
  return compareBytes(low, key) <= 0 && (high === null || compareBytes(key, high) < 0);
}

/** Whether a range can hold any key. */
export function isEmptyRange({ low, high }: KeyRange): boolean {
  return high !== null && compareBytes(low, high) >= 0;
}

/** The greater of two upper bounds. */
export function higherEnd(left: Uint8Array | null, right: Uint8Array | null): Uint8Array | null {
  if (left === null || right === null) return null;
  return compareBytes(left, right) >= 0 ? left : right;
}
