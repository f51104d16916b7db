/**
 * Reading records that may be damaged.
 */

import type { BackendView } from "../backend/backend.ts";
import { StoreError } from "../store-error.ts";

export type StoredRecord = { readonly key: Uint8Array; readonly value: Uint8Array };

/** The result of `read`, or null if it meets damage. */
export function unlessDamaged<Value>(read: () => Value): Value | null {
  try {
    return read();
  } catch (error) {
    if (isDamage(error)) return null;
    throw error;
  }
}

/** A damaged format number looks like a later format. */
export function isDamage(error: unknown): error is StoreError {
  return error instanceof StoreError && (error.code === "corrupt" || error.code === "format");
}

/** The records of `[low, high)` with their checksums, unverified, until the scan itself fails. */
export function* rawRecords(view: BackendView, low: Uint8Array, high: Uint8Array): Generator<StoredRecord> {
  const cursor = view.cursor(low, high, false);
  try {
    while (unlessDamaged(() => cursor.next()) === true) yield { key: cursor.key, value: cursor.value };
  } finally {
    cursor.close();
  }
}
