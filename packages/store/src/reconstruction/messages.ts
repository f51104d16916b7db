/**
 * What members request from each other's damaged copies, and its encoding. A response is sent in parts, each with a request of its own.
 *
 * ```
 * request   format · offset into the response · kind · the kind's fields
 * part      the copy's identity (4 bytes) · length of the response · bytes from the offset on      (empty: no usable copy)
 * ```
 */

import { ByteWriter, noBytes } from "@quorate/foundation/bytes";
import { deletedKeyValue, type KeyValue } from "../keys/key-value.ts";
import { decodeRecord, encodeRecord } from "../keys/portable-layout.ts";
import { ByteReader, StoreError } from "../store-error.ts";
import type { StoredRecord } from "./salvage.ts";

export const messageBytesMax: number = 1024 * 1024;
const partBytesMax = messageBytesMax - 16;
const format = 1;

/** The requests. Each uses the fields of {@link CopyRequest} that are named here. */
export const RequestKind = {
  /** The meta record, as the only row, and the number of rows. */
  summary: 1,
  /** Consecutive changes from the start of `revision` on. */
  changesFrom: 2,
  /** The same after the version of `key` at `revision`. */
  changesAfter: 3,
  /** The same from `sequence` on, which the caller has derived from an earlier response. */
  changesAt: 4,
  /** From `key` on, the keys whose live version at `revision` is older than `below`. */
  oldKeys: 5,
  /** The put of `key` at `revision`. */
  version: 6,
  /** Readable leases, sidecars, users and roles from the row `key` on. */
  rows: 7,
} as const;

export type CopyRequest = {
  readonly kind: number;
  readonly key: Uint8Array;
  readonly revision: number;
  readonly below: number;
  readonly sequence: number;
};

/** A version that is known to exist. */
export type FoundVersion = {
  readonly key: Uint8Array;
  readonly modRevision: number;
  /** Of a change: the revision of the put that it superseded. 0 if there is none, or the copy has compacted it. */
  readonly previousRevision: number;
  /** Null if the copy cannot read it. */
  readonly kv: KeyValue | null;
};

/** As much as a copy can prove, up to a bound. */
export type CopyResponse = {
  readonly versions: readonly FoundVersion[];
  /** The keys lack the generation, and the values have their checksums. */
  readonly rows: readonly StoredRecord[];
  /** Of changes: the first one's sequence number. Of a summary: the number of rows. Null if it is unknown. */
  readonly number: number | null;
  /** Of keys and rows: where to continue. Null if there is no progress. */
  readonly next: Uint8Array | null;
  /** Nothing follows in this copy. */
  readonly isLast: boolean;
};

export const nothing: CopyResponse = { versions: [], rows: [], number: null, next: null, isLast: false };

export function copyRequest(kind: number, fields: Partial<CopyRequest> = {}): CopyRequest {
  return { kind, key: noBytes, revision: 0, below: 0, sequence: 0, ...fields };
}

export function encodeRequest(
  { kind, key, revision, below, sequence }: CopyRequest,
  offset: number,
): Uint8Array {
  const writer = new ByteWriter().u8(format).varint(offset).u8(kind);
  return writer.varint(revision).varint(below).varint(sequence).block(key).copy();
}

/** Throws `corrupt` or `format`. */
export function decodeRequest(bytes: Uint8Array): { request: CopyRequest; offset: number } {
  const reader = new ByteReader(bytes);
  if (reader.u8() !== format) throw new StoreError("format", "the request has a later format");
  const offset = reader.varint();
  const request = {
    kind: reader.u8(),
    revision: reader.varint(),
    below: reader.varint(),
    sequence: reader.varint(),
    key: reader.keptBlock(),
  };
  reader.finish();
  return { request, offset };
}

export function encodePart(identity: number, response: Uint8Array, offset: number): Uint8Array {
  const part = response.subarray(offset, offset + partBytesMax);
  return new ByteWriter().u32be(identity).varint(response.length).raw(part).copy();
}

/** Throws `corrupt`. */
export function decodePart(bytes: Uint8Array): { identity: number; totalBytes: number; part: Uint8Array } {
  const reader = new ByteReader(bytes);
  return { identity: reader.u32be(), totalBytes: reader.varint(), part: reader.rest() };
}

const Contents = { lost: 0, deletion: 1, put: 2 } as const;

export function encodeResponse({ versions, rows, number, next, isLast }: CopyResponse): Uint8Array {
  const writer = new ByteWriter().varint(versions.length);
  for (const { key, modRevision, previousRevision, kv } of versions) {
    writer.block(key).varint(modRevision).varint(previousRevision);
    if (kv === null) writer.u8(Contents.lost);
    else if (kv.version === 0) writer.u8(Contents.deletion);
    else writer.u8(Contents.put).block(encodeRecord(kv));
  }
  writer.varint(rows.length);
  for (const { key, value } of rows) writer.block(key).block(value);
  writer.signed(number ?? -1).flag(next !== null);
  if (next !== null) writer.block(next);
  return writer.flag(isLast).view();
}

/** Throws `corrupt`. */
export function decodeResponse(bytes: Uint8Array): CopyResponse {
  const reader = new ByteReader(bytes);
  const versions: FoundVersion[] = [];
  for (let left = reader.varint(); left > 0; left--) {
    const [key, modRevision, previousRevision] = [reader.block(), reader.varint(), reader.varint()];
    const contents = reader.u8();
    let kv: KeyValue | null = null;
    if (contents === Contents.deletion) kv = deletedKeyValue(key, modRevision);
    if (contents === Contents.put) kv = decodeRecord(key, reader.block());
    versions.push({ key, modRevision, previousRevision, kv });
  }
  const rows: StoredRecord[] = [];
  for (let left = reader.varint(); left > 0; left--)
    rows.push({ key: reader.block(), value: reader.block() });
  const number = reader.signed();
  const next = reader.flag() ? reader.block() : null;
  const isLast = reader.flag();
  reader.finish();
  return { versions, rows, number: number < 0 ? null : number, next, isLast };
}
