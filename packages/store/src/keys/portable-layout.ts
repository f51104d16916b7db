/**
 * The layout of keys and versions in state formats 1 to 3. Portable snapshots still use it, and it is the source of a migration.
 *
 * ```
 * current   key                → record                            the newest version of a live key
 * history   key, modRevision   → record, or a tombstone            superseded versions and deletions
 * changes   revision, number   → type · previous revision · key    what happened, in order
 *
 * record: flags · create revision · modRevision · version · lease (8 bytes, if flagged) · value
 * ```
 */

import {
  partOf,
  readU32be,
  varintLength,
  writeU32be,
  writeU64be,
  writeVarint,
} from "@quorate/foundation/bytes";
import { ByteReader, StoreError } from "../store-error.ts";
import { EventType } from "./change.ts";
import { records, Table } from "./key-layout.ts";
import type { KeyValue } from "./key-value.ts";

const revisionBytes = 7;
export const changeKeyBytes: number = 2 + revisionBytes + 4;

const flagTombstone = 1;
const flagLease = 2;
const flagEncrypted = 4;

/** The largest size of a record without its value. */
export const recordHeadBytesMax = 33;

/** The record of a deletion. Its revision is in its key. */
export const tombstone: Uint8Array = Uint8Array.of(flagTombstone);

type RecordHead = Pick<KeyValue, "createRevision" | "modRevision" | "version" | "lease">;

/** The size of a record without its value. */
export function recordHeadBytes({ createRevision, modRevision, version, lease }: RecordHead): number {
  return (
    1 +
    varintLength(createRevision) +
    varintLength(modRevision) +
    varintLength(version) +
    (lease === 0n ? 0 : 8)
  );
}

/** Writes a record without its value, and returns the position after it. */
export function writeRecordHead(
  bytes: Uint8Array,
  start: number,
  head: RecordHead,
  isEncrypted: boolean,
): number {
  const { lease } = head;
  bytes[start] = (lease === 0n ? 0 : flagLease) | (isEncrypted ? flagEncrypted : 0);
  let at = writeVarint(bytes, start + 1, head.createRevision);
  at = writeVarint(bytes, at, head.modRevision);
  at = writeVarint(bytes, at, head.version);
  return lease === 0n ? at : writeU64be(bytes, at, lease);
}

export function encodeRecord(kv: KeyValue): Uint8Array {
  if (kv.version === 0) return tombstone;
  const record = records.cut(recordHeadBytes(kv) + kv.value.length);
  record.set(kv.value, writeRecordHead(record, 0, kv, kv.sealed === true));
  return record;
}

const reader = new ByteReader();

/** Decodes a record that is not a tombstone. The value may be a view of it. Throws `corrupt`. */
export function decodeRecord(key: Uint8Array, record: Uint8Array): KeyValue {
  const flags = record[0] ?? flagTombstone;
  if ((flags & ~(flagLease | flagEncrypted)) !== 0)
    throw new StoreError("corrupt", "a stored version is damaged");
  reader.open(record, 1);
  const createRevision = reader.varint();
  const modRevision = reader.varint();
  const version = reader.varint();
  const lease = (flags & flagLease) === 0 ? 0n : reader.i64be();
  const value = partOf(record, reader.position, record.length);
  if (version === 0 || createRevision > modRevision)
    throw new StoreError("corrupt", "a stored version is damaged");
  if (flags < flagEncrypted) return { key, value, createRevision, modRevision, version, lease };
  return { key, value, createRevision, modRevision, version, lease, sealed: true };
}

/**
 * The key of a superseded version. The user's key is escaped (00 → 00 ff) and ended by 00 01, so that the versions of a key are
 * adjacent and keys keep their order whatever bytes they contain.
 */
export function historyKey(generation: number, key: Uint8Array, modRevision: number): Uint8Array {
  let zeros = 0;
  for (let at = 0; at < key.length; at++) if (key[at] === 0) zeros++;
  const bytes = records.cut(2 + key.length + zeros + 2 + revisionBytes);
  bytes[0] = generation;
  bytes[1] = Table.history;
  let end = 2;
  for (let at = 0; at < key.length; at++) {
    bytes[end++] = key[at] as number;
    if (key[at] === 0) bytes[end++] = 0xff;
  }
  bytes[end + 1] = 1;
  writeRevision(bytes, end + 2, modRevision);
  return bytes;
}

/** The key of a change. `number` counts the changes of a revision from 0. */
export function changeKey(generation: number, revision: number, number: number): Uint8Array {
  const bytes = new Uint8Array(changeKeyBytes);
  bytes[0] = generation;
  writeChangeKey(bytes, 1, revision, number);
  return bytes;
}

/** Writes the key of a change without its generation, and returns the position after it. */
export function writeChangeKey(bytes: Uint8Array, at: number, revision: number, number: number): number {
  bytes[at] = Table.changes;
  return writeU32be(bytes, writeRevision(bytes, at + 1, revision), number);
}

/** A stored change. `previousRevision` names the version that it superseded; 0: none. */
export type ChangeRecord = {
  readonly type: EventType;
  readonly revision: number;
  readonly previousRevision: number;
  readonly key: Uint8Array;
};

/** Throws `corrupt`. */
export function decodeChange(stored: Uint8Array, record: Uint8Array): ChangeRecord {
  const type = reader.open(record).u8();
  if (stored.length !== changeKeyBytes || (type !== EventType.put && type !== EventType.delete))
    throw new StoreError("corrupt", "a stored change is damaged");
  const high = ((stored[2] as number) << 16) | ((stored[3] as number) << 8) | (stored[4] as number);
  const revision = high * 0x1_0000_0000 + readU32be(stored, 5);
  const previousRevision = reader.varint();
  return { type, revision, previousRevision, key: partOf(record, reader.position, record.length) };
}

function writeRevision(target: Uint8Array, at: number, revision: number): number {
  const high = Math.floor(revision / 0x1_0000_0000);
  target[at] = high >>> 16;
  target[at + 1] = high >>> 8;
  target[at + 2] = high;
  return writeU32be(target, at + 3, revision >>> 0);
}
