/**
 * Encrypted values: their stored form, and the functions that encrypt and decrypt them.
 *
 * ```
 * length of the key ID (1 byte) · key ID · ciphertext from `ValueKeys.seal`
 * ```
 *
 * Commands and records mark a value as encrypted with a separate flag (`sealed`), never by its bytes, so a plaintext
 * value cannot be mistaken for an encrypted one.
 */

import { joinBytes, printableText } from "@quorate/foundation/bytes";
import type { KeyValue } from "../keys/key-value.ts";
import { costOfBytes, type Pace, type Steps } from "../steps.ts";
import { StoreError } from "../store-error.ts";
import type { EncryptionKeyName } from "./encryption-state.ts";

/**
 * Holds one member's encryption keys, and encrypts and decrypts values with them. The store itself contains no
 * cipher.
 */
export type ValueKeys = {
  /** The member's configured keys, starting with the one to encrypt with. May change. */
  readonly names: readonly EncryptionKeyName[];
  /** Keys removed since the member started. They keep working until it exits. */
  readonly former: readonly EncryptionKeyName[];
  /**
   * Encrypts the value stored under `storeKey` with the key `id`, which must exist. Every call gives a different
   * ciphertext.
   */
  seal(id: string, storeKey: Uint8Array, value: Uint8Array): Uint8Array;
  /** Decrypts a value; null if it was not encrypted with this key, or not for this `storeKey`. */
  open(id: string, storeKey: Uint8Array, encrypted: Uint8Array): Uint8Array | null;
};

/** Decrypts the value of a key version; a version that is not encrypted is returned unchanged. */
export type Decryptor = (kv: KeyValue) => KeyValue;

/** Encrypts a value with the key `id`, and prefixes it with that ID. */
export function encryptValue(
  keys: ValueKeys,
  id: string,
  storeKey: Uint8Array,
  value: Uint8Array,
): Uint8Array {
  const name = new Uint8Array(1 + id.length);
  name[0] = id.length;
  for (let at = 0; at < id.length; at++) name[at + 1] = id.charCodeAt(at);
  return joinBytes(name, keys.seal(id, storeKey, value));
}

/** The ID of the key that decrypts a value. Never fails: malformed bytes yield an ID that no member has. */
export function encryptionKeyId(encrypted: Uint8Array): string {
  return String.fromCharCode(...encrypted.subarray(1, 1 + (encrypted[0] ?? 0)));
}

/**
 * Makes the {@link Decryptor} of a member's keys.
 * It throws `encryption-key` for a value whose key is not there, `corrupt` for one that does not open.
 */
export function makeDecryptor(keys: ValueKeys): Decryptor {
  return (kv) => {
    if (kv.sealed !== true) return kv;
    const { key, value: encrypted, createRevision, modRevision, version, lease } = kv;
    const id = encryptionKeyId(encrypted);
    const isIt = (name: EncryptionKeyName): boolean => name.id === id;
    if (!keys.names.some(isIt) && !keys.former.some(isIt)) throw keyMissing(id, false);
    const value = keys.open(id, key, encrypted.subarray(1 + (encrypted[0] ?? 0)));
    if (value === null) {
      const name = printableText(key);
      throw new StoreError(
        "corrupt",
        `the encrypted value of ${name} at revision ${modRevision} is damaged; write the key again`,
      );
    }
    return { key, value, createRevision, modRevision, version, lease };
  };
}

/** The error for a key that is missing or, with `isOther`, differs from the cluster's key of that name. */
export function keyMissing(id: string, isOther: boolean): StoreError {
  return new StoreError(
    "encryption-key",
    isOther
      ? `the encryption key "${id}" of this member differs from the cluster's: configure the cluster's key (--encryption-keys-file)`
      : `values are encrypted with the key "${id}", which this member does not have: add that key (--encryption-keys-file)`,
  );
}

/** Decrypts rows incrementally; returns the same list if none is encrypted. */
export function* decryptRows(
  open: Decryptor,
  kvs: readonly KeyValue[],
  pace: Pace,
): Steps<readonly KeyValue[]> {
  if (!kvs.some(({ sealed }) => sealed === true)) return kvs;
  const opened: KeyValue[] = [];
  for (const kv of kvs) {
    opened.push(open(kv));
    if (pace.spend(1 + costOfBytes(kv.value.length))) yield;
  }
  return opened;
}
