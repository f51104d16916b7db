/**
 * The layout of the tables in the backend's single ordered key space: generation, table, key.
 */

import {
  encodeText,
  noBytes,
  partOf,
  prefixEnd,
  readU64be,
  Slab,
  writeU64be,
} from "@quorate/foundation/bytes";
import { StoreError } from "../store-error.ts";

/** Memory for the keys and values that reads return. */
export const records: Slab = new Slab();

/** The tables. The numbers are stored. */
export const Table = {
  /** Singletons by name. */
  meta: 1,
  /** Only in the portable layout; see `portable-layout.ts`. */
  current: 2,
  history: 3,
  changes: 4,
  /** Leases by id. */
  leases: 5,
  /** Keys by the lease they are attached to. */
  leaseKeys: 6,
  /** Bytes that the member wants stored in the same transaction. */
  sidecars: 7,
  /** Users by name. */
  authUsers: 8,
  /** Roles by name. */
  authRoles: 9,
  /** The counters of the version log and the key index, and the log's unfinished block. */
  header: 10,
  /** The directory and the blocks of the key index, by ID. */
  indexPages: 11,
  indexBlocks: 12,
  /** The same for the version log. */
  versionPages: 13,
  versionBlocks: 14,
  /** Long values, by the sequence number of their version. */
  values: 15,
} as const;
export type Table = (typeof Table)[keyof typeof Table];

/** Where the number of the generation in force is kept. It sorts before all generations. */
export const generationPointerKey: Uint8Array = Uint8Array.of(0);

/** Generations are numbered 1 to this. */
export const generationMax = 250;

/** First key of a table. */
export function tableStart(generation: number, table: Table): Uint8Array {
  return Uint8Array.of(generation, table);
}

/** First key behind a table. */
export function tableEnd(generation: number, table: Table): Uint8Array {
  return Uint8Array.of(generation, table + 1);
}

/** A key of a table whose keys are used as they are: meta, current, sidecars. */
export function plainKey(generation: number, table: Table, key: Uint8Array): Uint8Array {
  const bytes = records.cut(key.length + 2);
  bytes[0] = generation;
  bytes[1] = table;
  bytes.set(key, 2);
  return bytes;
}

/** The user's part of a {@link plainKey}, to be read only. */
export function plainPart(stored: Uint8Array): Uint8Array {
  return partOf(stored, 2, stored.length);
}

/** Key of the owner's bytes of a name. */
export function sidecarKey(generation: number, name: string): Uint8Array {
  return plainKey(generation, Table.sidecars, encodeText(name));
}

/** Key of a lease. Ids sort as unsigned numbers. */
export function leaseKey(generation: number, id: bigint): Uint8Array {
  const bytes = new Uint8Array(10);
  bytes[0] = generation;
  bytes[1] = Table.leases;
  writeU64be(bytes, 2, id);
  return bytes;
}

/** Key that attaches a user's key to a lease. */
export function leaseKeyKey(generation: number, id: bigint, key: Uint8Array): Uint8Array {
  const bytes = new Uint8Array(10 + key.length);
  bytes[0] = generation;
  bytes[1] = Table.leaseKeys;
  writeU64be(bytes, 2, id);
  bytes.set(key, 10);
  return bytes;
}

/** The range of stored keys that lists a lease's keys. */
export function prefixOfLease(
  generation: number,
  id: bigint,
): { readonly low: Uint8Array; readonly high: Uint8Array } {
  const low = leaseKeyKey(generation, id, noBytes);
  return { low, high: prefixEnd(low) ?? tableEnd(generation, Table.leaseKeys) };
}

/** The user's part of a {@link leaseKeyKey}. */
export function leaseKeyPart(stored: Uint8Array): Uint8Array {
  return partOf(stored, 10, stored.length);
}

/** Lease id of a {@link leaseKey}, signed as at the wire. */
export function leaseKeyId(stored: Uint8Array): bigint {
  if (stored.length < 10) throw new StoreError("corrupt", "a key of the lease table has the wrong shape");
  return BigInt.asIntN(64, readU64be(stored, 2));
}
