/**
 * The record of the latest start that may have lost writes, such as a restore. It is no key: the key space stays as it was restored.
 *
 * It is stored as a sidecar, outside the digests.
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader, StoreError } from "../store-error.ts";

/** All numbers are 0 in a store that has had no such start. @internal */
export type StartRecord = {
  /** The first leader's wall time, in milliseconds since 1970. */
  readonly atMs: number;
  /** A key that was last written at or below this revision may lack later writes. */
  readonly lostRevision: number;
  /** Set from the first state of a cluster until its leader has written the record. */
  readonly due: DueStart | null;
};

/** @internal */
export type DueStart = {
  /** The revision of the first state, if the leader must skip from there to its clock; otherwise 0. */
  readonly skipsFrom: number;
};

export const startRecordName = "start";
/**
 * A sidecar whose presence marks a store that may lack batches of counters. Its one byte is its format.
 * Migration: the restores of release 0.7.0 lack it: their counters were raised by any write, and stay usable.
 */
export const lostBatchesName = "lost-batches";
export const noStartRecord: StartRecord = { atMs: 0, lostRevision: 0, due: null };
const format = 1;

/** @internal */
export function encodeStartRecord({ atMs, lostRevision, due }: StartRecord): Uint8Array {
  const writer = new ByteWriter().u8(format).varint(atMs).varint(lostRevision);
  writer.flag(due !== null);
  if (due !== null) writer.varint(due.skipsFrom);
  return writer.copy();
}

/** Throws `corrupt` or `format`. @internal */
export function decodeStartRecord(bytes: Uint8Array): StartRecord {
  const reader = new ByteReader(bytes);
  const found = reader.u8();
  if (found !== format)
    throw new StoreError(
      "format",
      `the start record has format ${found}, but this version supports ${format}`,
    );
  const [atMs, lostRevision] = [reader.varint(), reader.varint()];
  const due = reader.flag() ? { skipsFrom: reader.varint() } : null;
  reader.finish();
  return { atMs, lostRevision, due };
}
