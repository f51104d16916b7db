/**
 * The records of a snapshot, in ascending key order, for both formats. Each source yields null for work that produced no record, so
 * that the reader can pause. Checksums are verified, so damage is never passed on: the sources throw `corrupt`.
 */

import { equalBytes, noBytes } from "@quorate/bytes";
import type { BackendView, Cursor } from "../backend/backend.ts";
import { verify, verifyOrder } from "../backend/checked-records.ts";
import { EventType } from "../keys/change.ts";
import { plainKey, Table } from "../keys/key-layout.ts";
import type { ReadableKeys } from "../keys/key-space.ts";
import { changeKey, encodeChange, encodeRecord, historyKey } from "../keys/portable-layout.ts";
import { scanRows } from "../keys/row-tables.ts";
import { newest } from "../keys/version-reader.ts";
import { VisibleVersions } from "../keys/visible-versions.ts";
import { portionKeys } from "../steps.ts";
import { metaKey } from "./meta.ts";
import type { SnapshotRecord } from "./snapshot-parser.ts";

export type SnapshotRecords = Generator<SnapshotRecord | null, void, void>;

/** Format 2: the stored records as they are. `meta` is the encoded meta record. */
export function* nativeRecords(view: BackendView, generation: number, meta: Uint8Array): SnapshotRecords {
  const first = metaKey(generation);
  yield { key: first, value: meta };
  for (const record of scan(view.cursor(Uint8Array.of(generation), Uint8Array.of(generation + 1), false))) {
    if (record !== null) verify(record.key, record.value);
    if (record === null || !equalBytes(record.key, first)) yield record;
  }
}

/** Format 1: the visible state in the layout that every release reads. `meta` is the meta record in that layout. */
export function* portableRecords(
  view: BackendView,
  generation: number,
  meta: Uint8Array,
  keys: ReadableKeys,
): SnapshotRecords {
  yield { key: metaKey(generation), value: meta };
  const walk = keys.reader.walk({ low: noBytes, high: null }, newest);
  while (walk.step() > 0)
    yield walk.kv && { key: plainKey(generation, Table.current, walk.key), value: encodeRecord(walk.kv) };
  yield* history(generation, keys);
  yield* changes(generation, keys);
  yield* scan(scanRows(view, generation));
}

function* history(generation: number, { reader, revision, compactRevision }: ReadableKeys): SnapshotRecords {
  const versions = new VisibleVersions(reader, revision, compactRevision);
  while (versions.step()) {
    const { key, sequence, isCurrent } = versions;
    const kv = sequence === 0 || isCurrent ? null : reader.version(sequence, key);
    yield kv && { key: historyKey(generation, key, kv.modRevision), value: encodeRecord(kv) };
  }
}

function* changes(generation: number, { reader: { log }, compactRevision }: ReadableKeys): SnapshotRecords {
  let [revision, number] = [0, 0];
  for (let next = log.after(compactRevision - 1); ; ) {
    const record = log.seek(next);
    if (record === null) return;
    next = record.sequence + 1;
    number = record.modRevision === revision ? number + 1 : 0;
    revision = record.modRevision;
    const type = record.version === 0 ? EventType.delete : EventType.put;
    // What the compacted revision superseded is not visible.
    const value = encodeChange(type, revision > compactRevision ? record.previousRevision : 0, record.key());
    yield { key: changeKey(generation, revision, number), value };
  }
}

function* scan(cursor: Cursor): SnapshotRecords {
  try {
    for (let previous: Uint8Array | null = null; ; previous = cursor.key) {
      while (cursor.skipDeleted?.()) for (let skipped = 0; skipped < portionKeys; skipped++) yield null;
      if (!cursor.next()) return;
      verifyOrder(previous, cursor.key);
      yield { key: cursor.key, value: cursor.value };
    }
  } finally {
    cursor.close();
  }
}
