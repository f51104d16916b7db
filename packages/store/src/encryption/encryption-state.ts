/**
 * The cluster's encryption settings: which prefixes are encrypted, and with which keys. They are part of the replicated
 * state, so they change at the same log entry on every member. The key material is never in the state.
 */

import { type ByteWriter, equalBytes, prefixEnd, startsWith } from "@quorate/foundation/bytes";
import { isEmptyRange, keyRange } from "../keys/key-range.ts";
import type { ByteReader } from "../store-error.ts";

/** The public identification of an encryption key. */
export type EncryptionKeyName = {
  /** What people call it: 1 to 64 characters of ASCII. */
  readonly id: string;
  /**
   * A check value that distinguishes keys of the same name. It is derived from the key, and reveals nothing about it.
   */
  readonly check: Uint8Array;
};

/** A key that values were encrypted with. */
export type KnownKey = EncryptionKeyName & {
  /** Whether the state may hold values that only this key opens. */
  readonly isNeeded: boolean;
};

/** The cluster's encryption state: the encrypted prefixes, the keys and the progress of re-encryption. */
export type EncryptionState = {
  /** Raised by each change, from 1. */
  readonly version: number;
  /** The values of keys with one of these prefixes are encrypted. */
  readonly prefixes: readonly Uint8Array[];
  /** Every key that the cluster has used, in order. The last one encrypts new values. */
  readonly keys: readonly KnownKey[];
  /** Whether every stored value is encrypted according to these settings. */
  readonly isSwept: boolean;
  /** How often values were re-encrypted in place. */
  readonly resealings: number;
};

/** The part of the encryption state that a command sets. */
export type EncryptionAgreement = Pick<EncryptionState, "prefixes" | "keys" | "isSwept">;

/** The key that encrypts new values. */
export function activeKey({ keys }: EncryptionAgreement): KnownKey {
  return keys.at(-1) as KnownKey;
}

/** Whether a key's value must be encrypted. */
export function isEncryptedKey(prefixes: readonly Uint8Array[], key: Uint8Array): boolean {
  for (const prefix of prefixes) if (startsWith(key, prefix)) return true;
  return false;
}

/** Whether a range, as in a range request, may hold a key whose value is encrypted. */
export function meetsEncrypted(
  prefixes: readonly Uint8Array[],
  { key, rangeEnd }: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array },
): boolean {
  if (rangeEnd.length === 0) return isEncryptedKey(prefixes, key);
  const { low, high } = keyRange(key, rangeEnd);
  return prefixes.some(
    (prefix) => !isEmptyRange({ low: prefix, high }) && !isEmptyRange({ low, high: prefixEnd(prefix) }),
  );
}

/** The first needed key that is not among `names`, or is another one there; null: all are. */
export function missingKey(
  state: EncryptionState | null,
  names: readonly EncryptionKeyName[],
): { readonly id: string; readonly isOther: boolean } | null {
  for (const { id, check, isNeeded } of state?.keys ?? []) {
    if (!isNeeded) continue;
    const own = names.find((name) => name.id === id);
    if (own === undefined || !equalBytes(own.check, check)) return { id, isOther: own !== undefined };
  }
  return null;
}

/** Writes what a command sets. */
export function writeAgreement(writer: ByteWriter, { prefixes, keys, isSwept }: EncryptionAgreement): void {
  writer.varint(prefixes.length);
  for (const prefix of prefixes) writer.block(prefix);
  writer.varint(keys.length);
  for (const { id, check, isNeeded } of keys) writer.text(id).block(check).flag(isNeeded);
  writer.flag(isSwept);
}

/** Reads it. */
export function readAgreement(reader: ByteReader): EncryptionAgreement {
  const prefixes: Uint8Array[] = [];
  for (let left = reader.varint(); left > 0; left--) prefixes.push(reader.block().slice());
  const keys: KnownKey[] = [];
  for (let left = reader.varint(); left > 0; left--)
    keys.push({ id: reader.exactText(), check: reader.block().slice(), isNeeded: reader.flag() });
  return { prefixes, keys, isSwept: reader.flag() };
}

/** Writes the whole state. */
export function writeEncryption(writer: ByteWriter, state: EncryptionState): void {
  writer.varint(state.version).varint(state.resealings);
  writeAgreement(writer, state);
}

/** Reads it. */
export function readEncryption(reader: ByteReader): EncryptionState {
  const version = reader.varint();
  const resealings = reader.varint();
  return { version, resealings, ...readAgreement(reader) };
}
