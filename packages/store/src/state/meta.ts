/**
 * The meta record: the state's own metadata. It is written with every commit, so the data and the applied index never
 * diverge.
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import type { AuthMeta } from "../auth/auth-state.ts";
import { contentsOf, hasValidChecksum, withChecksum } from "../backend/checked-records.ts";
import type { Alarm } from "../commands/outcome.ts";
import { type EncryptionState, readEncryption, writeEncryption } from "../encryption/encryption-state.ts";
import { plainKey, Table } from "../keys/key-layout.ts";
import type { KeySpaceCounters } from "../keys/key-space.ts";
import { ByteReader, StoreError } from "../store-error.ts";

/**
 * The version of the stored layout. Format 4 has the version log, the key index and checksums. Formats 1 to 3 have the portable
 * layout: 2 adds users and roles, and 3 encrypted values. A portable snapshot has the lowest of these that can express its state, so
 * that the most releases can read it, and none reads a state with features that it lacks.
 */
const storeFormat = 4;
const formatWithEncryption = 3;
const formatWithAuth = 2;
const firstFormat = 1;

/** Replaces the meta record during a multi-part commit, so that no program opens a partial state. */
export const closedMeta: Uint8Array = Uint8Array.of(255);

export type Meta = {
  appliedIndex: number;
  appliedTerm: number;
  readonly counters: KeySpaceCounters;
  /** By member id and alarm. */
  alarms: readonly Alarm[];
  readonly auth: AuthMeta;
  /** Null: values were never encrypted. */
  encryption: EncryptionState | null;
};

/** The meta of a store that nothing was applied to. */
export function freshMeta(): Meta {
  return {
    appliedIndex: 0,
    appliedTerm: 0,
    counters: { revision: 1, compactRevision: -1, applyDigest: 0 },
    alarms: [],
    auth: freshAuth(),
    encryption: null,
  };
}

function freshAuth(): AuthMeta {
  return { enabled: false, revision: 1 };
}

/** Stored key of the meta record. */
export function metaKey(generation: number): Uint8Array {
  return plainKey(generation, Table.meta, Uint8Array.of(1));
}

/** Reused: this is written with every commit. */
const writer = new ByteWriter({ capacityBytes: 128 });

/** The stored meta record, with its checksum. */
export function encodeMeta(meta: Meta): Uint8Array {
  return withChecksum(metaKey(1), encode(meta, storeFormat));
}

export function encodePortableMeta(meta: Meta): Uint8Array {
  if (meta.encryption !== null) return encode(meta, formatWithEncryption);
  return encode(meta, meta.auth.enabled || meta.auth.revision !== 1 ? formatWithAuth : firstFormat);
}

/** Whether a generation's meta record, if it has one, says that it has the portable layout. */
export function isPortableMeta(stored: Uint8Array | undefined): boolean {
  const format = stored?.[0] ?? 0;
  return format >= firstFormat && format < storeFormat;
}

/** Decodes a stored meta record with its checksum. Throws `corrupt` or `format`. */
export function decodeMeta(stored: Uint8Array): Meta {
  const format = stored[0] ?? 0;
  // A record whose checksum fits the current format is damaged in its first byte.
  if (format > storeFormat && !hasValidChecksum(metaKey(1), Uint8Array.from(stored).fill(storeFormat, 0, 1)))
    throw unsupported(format);
  return decode(contentsOf(metaKey(1), stored));
}

/** Throws `corrupt` or `format`. */
export function decodePortableMeta(bytes: Uint8Array): Meta {
  if (bytes.length > 0 && !isPortableMeta(bytes)) throw unsupported(bytes[0] as number);
  return decode(bytes);
}

function unsupported(format: number): StoreError {
  return new StoreError("format", `the state has format ${format}, but this version supports ${storeFormat}`);
}

function encode(meta: Meta, format: number): Uint8Array {
  const { appliedIndex, appliedTerm, counters, alarms, auth, encryption } = meta;
  writer
    .reset()
    .u8(format)
    .varint(appliedIndex)
    .varint(appliedTerm)
    .varint(counters.revision)
    .signed(counters.compactRevision)
    .u32be(counters.applyDigest)
    .varint(alarms.length);
  for (const { memberId, alarm } of alarms) writer.u64be(memberId).varint(alarm);
  if (format >= formatWithAuth) writer.flag(auth.enabled).varint(auth.revision);
  if (format === storeFormat) writer.flag(encryption !== null);
  if (encryption !== null) writeEncryption(writer, encryption);
  return writer.copy();
}

function decode(bytes: Uint8Array): Meta {
  const reader = new ByteReader(bytes);
  const format = reader.u8();
  const appliedIndex = reader.varint();
  const appliedTerm = reader.varint();
  const counters = {
    revision: reader.varint(),
    compactRevision: reader.signed(),
    applyDigest: reader.u32be(),
  };
  const alarms: Alarm[] = [];
  for (let left = reader.varint(); left > 0; left--)
    alarms.push({ memberId: reader.u64be(), alarm: reader.varint() });
  const auth = format < formatWithAuth ? freshAuth() : { enabled: reader.flag(), revision: reader.varint() };
  const isEncrypted = format === storeFormat ? reader.flag() : format === formatWithEncryption;
  const encryption = isEncrypted ? readEncryption(reader) : null;
  reader.finish();
  return { appliedIndex, appliedTerm, counters, alarms, auth, encryption };
}
