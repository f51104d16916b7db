/**
 * Finds the versions that are kept and not sealed as was agreed on: plain ones from before their prefix was, and those that an earlier
 * key sealed.
 *
 * Living keys come first, and superseded versions behind them: what is superseded meanwhile goes where it is still to be looked
 * for, and nothing comes back from there.
 */

import type { BackendView } from "../backend/backend.ts";
import { historyUserKey, plainPart, Table, tableEnd, tableStart } from "../keys/key-layout.ts";
import { decodeRecord, isTombstone, type KeyValue } from "../keys/key-value.ts";
import { type EncryptionState, isEncryptedKey, sealingKey } from "./encryption-state.ts";
import { type Opener, sealedBy } from "./sealed-value.ts";

/** What one look has found. */
export type SweepPortion = {
  /** Opened. */
  readonly versions: readonly KeyValue[];
  /** Where to look on; null: everything was looked at. */
  readonly next: Uint8Array | null;
};

/** Records that are looked at in one go: a few milliseconds. */
const recordsMax = 2000;
/** What a version counts besides its key and value: to open and to write it takes time. */
const versionBytes = 512;

/**
 * Looks at the records from a stored key on, which is the first that was not looked at; null: from the beginning. What is found has
 * `bytesMax` bytes, or is one version.
 */
export function findUnswept(
  view: BackendView,
  generation: number,
  agreed: EncryptionState,
  open: Opener,
  from: Uint8Array | null,
  bytesMax: number,
): SweepPortion {
  const { id } = sealingKey(agreed);
  const versions: KeyValue[] = [];
  let bytes = 0;
  // The two tables lie side by side.
  const cursor = view.cursor(
    from ?? tableStart(generation, Table.current),
    tableEnd(generation, Table.history),
    false,
  );
  const stopAt = (key: Uint8Array): SweepPortion => {
    const next = key.slice();
    cursor.close();
    return { versions, next };
  };
  for (let records = 0; ; records++) {
    const deleted = cursor.skipDeleted?.();
    if (deleted) return stopAt(deleted);
    if (!cursor.next()) return { versions, next: null };
    const { key: stored, value: record } = cursor;
    const found = unsweptVersion(agreed, id, stored, record);
    if (found !== null) bytes += versionBytes + found.key.length + found.value.length;
    if (records === recordsMax || (found !== null && versions.length > 0 && bytes > bytesMax))
      return stopAt(stored);
    if (found !== null) versions.push({ ...open(found), key: found.key.slice() });
  }
}

/** The version in a record, still sealed, if it is to be sealed anew. */
function unsweptVersion(
  { prefixes }: EncryptionState,
  id: string,
  stored: Uint8Array,
  record: Uint8Array,
): KeyValue | null {
  if (isTombstone(record)) return null;
  const key = stored[1] === Table.current ? plainPart(stored) : historyUserKey(stored);
  if (!isEncryptedKey(prefixes, key)) return null;
  const kv = decodeRecord(key, record);
  return kv.sealed === true && sealedBy(kv.value) === id ? null : kv;
}
