/**
 * Verifies the checksums of all stored records, a few at a time. It pins nothing, so a slow scan keeps no space from being reused.
 */

import { successorOf } from "@quorate/foundation/bytes";
import type { BackendView } from "../backend/backend.ts";
import { checkedCursor } from "../backend/checked-records.ts";

const stepBytes = 256 * 1024;
const stepRecords = 500;

/** Yields the bytes of each step. `current` is called each time, because a snapshot may replace the state; null ends the scan. Throws `corrupt`. */
export function* scrubRecords(
  current: () => { readonly view: BackendView; readonly generation: number } | null,
): Generator<number, void> {
  for (let from: Uint8Array | null = Uint8Array.of(0); from !== null;) {
    const state = current();
    if (state === null) return;
    const { view, generation } = state;
    from[0] = generation;
    const cursor = checkedCursor(view.cursor(from, Uint8Array.of(generation + 1), false));
    let bytes = 0;
    from = null;
    for (let records = 1; from === null && cursor.next(); records++) {
      bytes += cursor.key.length + cursor.value.length;
      if (bytes >= stepBytes || records === stepRecords) from = successorOf(cursor.key);
    }
    cursor.close();
    yield bytes;
  }
}
