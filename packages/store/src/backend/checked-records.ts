/**
 * Records with checksums. Every value of state format 4 ends with a big-endian CRC-32 of its key and its contents, so a record
 * that appears under another key is detected like one with a changed value. The key's first byte, the generation, is left out,
 * because a snapshot is restored into another generation.
 */

import { compareBytes, crc32, partOf, readU32be, writeU32be } from "@quorate/foundation/bytes";
import { StoreError } from "../store-error.ts";
import type { Cursor } from "./backend.ts";

export const checksumBytes = 4;

/** Fills in the last four bytes of a record. */
export function writeChecksum(key: Uint8Array, record: Uint8Array): Uint8Array {
  writeU32be(record, record.length - checksumBytes, checksumOf(key, record));
  return record;
}

/** A new record with these contents. */
export function withChecksum(key: Uint8Array, contents: Uint8Array): Uint8Array {
  const record = new Uint8Array(contents.length + checksumBytes);
  record.set(contents);
  return writeChecksum(key, record);
}

export function hasValidChecksum(key: Uint8Array, record: Uint8Array): boolean {
  const end = record.length - checksumBytes;
  return end >= 0 && readU32be(record, end) === checksumOf(key, record);
}

/** Returns a record that must exist, with its checksum. Throws `corrupt`. */
export function verify(key: Uint8Array, record: Uint8Array | undefined): Uint8Array {
  if (record === undefined) throw damagedRecord(key, "is missing");
  if (!hasValidChecksum(key, record)) throw damagedRecord(key, "does not match its checksum");
  return record;
}

/** The contents of a record that must exist. Throws `corrupt`. */
export function contentsOf(key: Uint8Array, record: Uint8Array | undefined): Uint8Array {
  const verified = verify(key, record);
  return partOf(verified, 0, verified.length - checksumBytes);
}

/**
 * Checks that a scan goes from one key to a higher one. A damaged page number in the backend makes it repeat valid records in place
 * of others. Throws `corrupt`.
 */
export function verifyOrder(previous: Uint8Array | null, key: Uint8Array): void {
  if (previous !== null && compareBytes(previous, key) >= 0) throw damagedRecord(key, "is out of order");
}

/** Shows the contents of an ascending cursor's records. `next` throws `corrupt`. */
export function checkedCursor(cursor: Cursor): Cursor {
  let previous: Uint8Array | null = null;
  const checked = {
    key: cursor.key,
    value: cursor.value,
    next: (): boolean => {
      if (!cursor.next()) return false;
      try {
        verifyOrder(previous, cursor.key);
        previous = cursor.key;
        checked.key = cursor.key;
        checked.value = contentsOf(cursor.key, cursor.value);
      } catch (error) {
        cursor.close();
        throw error;
      }
      return true;
    },
    skipDeleted: () => cursor.skipDeleted(),
    close: () => cursor.close(),
  };
  return checked;
}

export function damagedState(what: string): StoreError {
  return new StoreError(
    "corrupt",
    `the state on disk is damaged: ${what}; if the member does not repair itself, replace it or restore a backup`,
  );
}

/** The key is left out of the message, because it may contain a user's key. */
function damagedRecord(key: Uint8Array, what: string): StoreError {
  return damagedState(`a record of table ${key[1]} ${what}`);
}

function checksumOf(key: Uint8Array, record: Uint8Array): number {
  return crc32(record, crc32(key, 0, 1), 0, record.length - checksumBytes);
}
