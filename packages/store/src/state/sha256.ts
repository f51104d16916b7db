/**
 * A portable SHA-256 (FIPS 180-4), because the store also runs without a crypto module. Where a native one exists, pass
 * it as `StoreOptions.sha256`: it is about four times faster.
 */

import { sha256 as portable } from "@noble/hashes/sha2.js";

/** An incremental hash computation. */
export type Hasher = {
  /** Takes more input. The bytes are not kept. */
  update(bytes: Uint8Array): void;
  /** The 32-byte digest. The hasher cannot be used afterwards. */
  digest(): Uint8Array;
};

/** Makes a SHA-256 in plain JavaScript. */
export function sha256(): Hasher {
  return portable.create();
}
