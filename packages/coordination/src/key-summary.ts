/**
 * What a mirror keeps of a key whose value its owner keeps in another form.
 */

import type { KeyValue } from "@quorate/etcd-client/key-value";
import { crc32 } from "@quorate/foundation/bytes";

/** Unlike a KeyValue, it does not keep the response alive. */
export class KeySummary {
  readonly modRevision: number;
  readonly lease: bigint;
  /** What the memory budget is charged for the key. */
  readonly bytes: number;
  /** Signed, so that it needs no memory of its own. */
  private readonly checksum: number;

  constructor({ modRevision, lease, value }: KeyValue, bytes: number) {
    this.modRevision = modRevision;
    // Each decoded bigint is an object.
    this.lease = lease === 0n ? 0n : lease;
    this.bytes = bytes;
    this.checksum = crc32(value) | 0;
  }

  hasValue(value: Uint8Array): boolean {
    return (crc32(value) | 0) === this.checksum;
  }
}
