/**
 * The commit record: what Quorate keeps beside the files of a disk machine, for one of its commits.
 *
 * ```
 * record      CRC-32 of the rest (4 bytes) · format (varint) · the fields, as a value
 * snapshot    (length (4 bytes) · record)… · 0 (4 bytes) · the machine's stream
 * ```
 */

import { ByteWriter, crc32 } from "@quorate/foundation/bytes";
import { ByteReader, FormatError } from "@quorate/foundation/record-reader";
import { type ComparisonState, readValue, writeValue } from "@quorate/machine";
import { DamageError } from "@quorate/member";
import type { IdRow } from "./id-table.ts";

export type CommitRecord = {
  /** The number of the commit, which the machine stores with its state. Unlike the index, it rises with every commit. */
  readonly position: number;
  readonly index: number;
  readonly term: number;
  readonly sidecars: ReadonlyMap<string, Uint8Array>;
  /** The machine's clock. */
  readonly nowMs: number;
  /** The commands since the previous commit. */
  readonly rows: readonly IdRow[];
  /** The earlier records whose rows have not all expired. */
  readonly earlier: readonly number[];
  /** Only in format 2, whose rows may also be of rejected commands. */
  readonly comparison?: ComparisonState;
};

export function encodeRecord(record: CommitRecord): Uint8Array {
  const format = record.comparison === undefined ? 1 : 2;
  const bytes = writeValue(new ByteWriter().raw(new Uint8Array(4)).varint(format), "record", record).copy();
  new DataView(bytes.buffer, bytes.byteOffset).setUint32(0, crc32(bytes.subarray(4)));
  return bytes;
}

/** @throws DamageError; FormatError for a record of a later release */
export function decodeRecord(bytes: Uint8Array, where: string): CommitRecord {
  const body = bytes.subarray(4);
  if (body.length === 0 || new DataView(bytes.buffer, bytes.byteOffset).getUint32(0) !== crc32(body))
    throw stateDamage(`${where} fails its checksum`);
  const reader = new ByteReader(body);
  if (reader.varint() > 2) throw new FormatError(`${where} is of a later release; upgrade this member`);
  return readValue(reader) as CommitRecord;
}

/** The error that makes a member fetch a peer's state. */
export function stateDamage(message: string): DamageError {
  return new DamageError({ state: "damaged", message });
}
