/**
 * Encrypts values with AES-256-GCM.
 *
 * ```
 * form (1 byte, 1) · salt (16) · nonce (12) · ciphertext (as long as the value) · tag (16)
 * ```
 *
 * The key from the file never encrypts data directly. A subkey, derived from it and a random salt, encrypts up to 2²⁴
 * values, whose random nonces collide with a probability of 2⁻⁴⁹ (NIST SP 800-38D, section 8.3, allows 2⁻³²). One key
 * can therefore protect any number of values, and members need not coordinate nonces. The store key is authenticated
 * with the value, so a ciphertext copied to another key fails to decrypt.
 */

import {
  createCipheriv,
  createDecipheriv,
  createHmac,
  createSecretKey,
  hkdfSync,
  type KeyObject,
  randomFillSync,
} from "node:crypto";
import type { EncryptionKeyName, ValueKeys } from "@quorate/store";

/** An encryption key: its name and its 32 bytes. */
export type EncryptionKey = { readonly id: string; readonly secret: Uint8Array };

/** Fills an array with random bytes and returns it. In production it must be cryptographically secure. */
export type FillRandom = (bytes: Uint8Array) => Uint8Array;

const form = 1;
const saltBytes = 16;
const nonceBytes = 12;
const tagBytes = 16;
const headBytes = 1 + saltBytes + nonceBytes;
const cipherName = "aes-256-gcm";
/** The number of values encrypted with one salt. */
const valuesPerSalt = 2 ** 24;
/** The number of cached subkeys. Every incarnation of every member uses its own salt. */
const saltsMax = 4096;

type OwnKey = { readonly name: EncryptionKeyName; readonly secret: Uint8Array };
type WriteKey = { readonly salt: Uint8Array; readonly derived: KeyObject; left: number };

/**
 * Encrypts and decrypts values with a member's keys. A removed key still decrypts values in flight until the process
 * exits.
 */
export class ValueCipher implements ValueKeys {
  names: readonly EncryptionKeyName[] = [];
  former: readonly EncryptionKeyName[] = [];
  private readonly fillRandom: FillRandom;
  private readonly keys = new Map<string, OwnKey>();
  private readonly writeKeys = new Map<string, WriteKey>();
  /** By key and salt. */
  private readonly derived = new Map<string, KeyObject>();

  constructor(keys: readonly EncryptionKey[], fillRandom: FillRandom = randomFillSync) {
    this.fillRandom = fillRandom;
    this.replace(keys);
  }

  /**
   * Replaces the keys. The first one encrypts.
   * @throws Error if a key reuses the name of a different, earlier key
   */
  replace(keys: readonly EncryptionKey[]): void {
    const given = keys.map(({ id, secret }) => ({ secret, name: { id, check: checkOf(secret) } }));
    for (const { name } of given) {
      const former = this.keys.get(name.id);
      if (former !== undefined && !Buffer.from(former.name.check).equals(name.check))
        throw new Error(`the key "${name.id}" has changed; a new key needs a new name`);
    }
    for (const key of given) this.keys.set(key.name.id, key);
    this.names = given.map(({ name }) => name);
    const isGiven = ({ id }: EncryptionKeyName): boolean => this.names.some((name) => name.id === id);
    this.former = [...this.keys.values()].map(({ name }) => name).filter((name) => !isGiven(name));
  }

  seal(id: string, storeKey: Uint8Array, value: Uint8Array): Uint8Array {
    const { salt, derived } = this.writeKey(id);
    const encrypted = new Uint8Array(headBytes + value.length + tagBytes);
    encrypted[0] = form;
    encrypted.set(salt, 1);
    const nonce = this.fillRandom(encrypted.subarray(1 + saltBytes, headBytes));
    const cipher = createCipheriv(cipherName, derived, nonce).setAAD(storeKey);
    encrypted.set(cipher.update(value), headBytes);
    cipher.final();
    encrypted.set(cipher.getAuthTag(), headBytes + value.length);
    return encrypted;
  }

  open(id: string, storeKey: Uint8Array, encrypted: Uint8Array): Uint8Array | null {
    const end = encrypted.length - tagBytes;
    if (encrypted[0] !== form || end < headBytes) return null;
    const derived = this.derivedKey(id, encrypted.subarray(1, 1 + saltBytes));
    const decipher = createDecipheriv(cipherName, derived, encrypted.subarray(1 + saltBytes, headBytes), {
      authTagLength: tagBytes,
    });
    decipher.setAAD(storeKey).setAuthTag(encrypted.subarray(end));
    const value = decipher.update(encrypted.subarray(headBytes, end));
    try {
      decipher.final();
    } catch {
      return null;
    }
    return new Uint8Array(value.buffer, value.byteOffset, value.length);
  }

  private writeKey(id: string): WriteKey {
    let key = this.writeKeys.get(id);
    if (key === undefined || key.left === 0) {
      const salt = this.fillRandom(new Uint8Array(saltBytes));
      key = { salt, derived: this.derivedKey(id, salt), left: valuesPerSalt };
      this.writeKeys.set(id, key);
    }
    key.left--;
    return key;
  }

  private derivedKey(id: string, salt: Uint8Array): KeyObject {
    const place = `${Buffer.from(salt).toString("latin1")}${id}`;
    const known = this.derived.get(place);
    if (known !== undefined) return known;
    const own = this.keys.get(id);
    if (own === undefined) throw new Error(`there is no encryption key "${id}"`);
    const secret = new Uint8Array(hkdfSync("sha256", own.secret, salt, "quorate value 1", 32));
    const derived = createSecretKey(secret);
    const [oldest] = this.derived.keys();
    if (this.derived.size >= saltsMax && oldest !== undefined) this.derived.delete(oldest);
    this.derived.set(place, derived);
    return derived;
  }
}

/** A public fingerprint that distinguishes a key from others. */
function checkOf(secret: Uint8Array): Uint8Array {
  return new Uint8Array(createHmac("sha256", secret).update("quorate key 1").digest().subarray(0, 8));
}
