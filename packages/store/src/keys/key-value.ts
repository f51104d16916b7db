/**
 * A version of a key, as clients see it.
 */

import { noBytes } from "@quorate/foundation/bytes";

/** A version of a key (mvccpb.KeyValue). Its bytes may be views of shared memory: read only. */
export type KeyValue = {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  /** Revision at which the key last came into being. 0 in the kv of a delete event. */
  readonly createRevision: number;
  /** Revision of this version. */
  readonly modRevision: number;
  /** Puts since creation, from 1. 0 in the kv of a delete event. */
  readonly version: number;
  /** Lease it is attached to; 0n is none. */
  readonly lease: bigint;
  /** Present and true if the value is encrypted, which is only the case in storage and before decryption. */
  readonly sealed?: true;
};

/** The kv of a delete event: key and revision only. */
export function deletedKeyValue(key: Uint8Array, modRevision: number): KeyValue {
  return { key, value: noBytes, createRevision: 0, modRevision, version: 0, lease: 0n };
}
