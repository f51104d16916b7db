/**
 * Finds stale versions: stored versions under an encrypted prefix that are plaintext, or encrypted with an earlier key.
 *
 * Apply creates a stale version in one way only: a put with `ignoreValue` copies the live version of its key. A scan reads the version
 * log to its end, and the copy is appended to that. So if a whole scan finds no version of some encryption key (or no plaintext), none
 * is stored, and none can appear again. That holds whatever is applied during the scan.
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import type { ReadableKeys } from "../keys/key-space.ts";
import type { KeyValue } from "../keys/key-value.ts";
import { costOfBytes } from "../steps.ts";
import { ByteReader, StoreError } from "../store-error.ts";
import { type Decryptor, encryptionKeyId } from "./encrypted-value.ts";
import { activeKey, type EncryptionState, isEncryptedKey } from "./encryption-state.ts";

/** The result of one step of a scan. */
export type SweepPortion = {
  /** The stale versions that were selected and could be decrypted, in plaintext. */
  readonly versions: readonly KeyValue[];
  /** The number of all stale versions, by the name of their encryption key; null stands for plaintext. */
  readonly counts: ReadonlyMap<string | null, number>;
  /** Why a selected version could not be decrypted (`encryption-key`, `corrupt`); null: all could. */
  readonly failure: StoreError | null;
  /** Where the next step begins; null: the scan is complete. */
  readonly next: Uint8Array | null;
};

/** One step of a scan. */
export type SweepStep = {
  /** The `next` of the step before; null: the beginning. */
  readonly from: Uint8Array | null;
  /** The versions of a portion have this many bytes at most, or are one. */
  readonly bytesMax: number;
  /** Whether the versions of an encryption key (null: plaintext) are returned, or only counted. */
  readonly selects: (id: string | null) => boolean;
};

/** Records that are read in one step, fewer if they are long: a few milliseconds. */
const recordsMax = 2000;
/** What a version counts besides its key and value: decrypting and writing it takes time. */
const versionBytes = 512;

/** Whether a version must be encrypted again. */
export function isStale(agreed: EncryptionState, kv: KeyValue): boolean {
  return isEncryptedKey(agreed.prefixes, kv.key) && keyIdOf(kv) !== activeKey(agreed).id;
}

/** Does one step of a scan. */
export function findUnswept(
  { reader, compactRevision }: ReadableKeys,
  generation: number,
  agreed: EncryptionState,
  open: Decryptor,
  { from, bytesMax, selects }: SweepStep,
): SweepPortion {
  const versions: KeyValue[] = [];
  const counts = new Map<string | null, number>();
  let failure: StoreError | null = null;
  let [bytes, cost] = [0, 0];
  const portion = (sequence: number | null): SweepPortion => {
    const next = sequence === null ? null : new ByteWriter().u8(generation).varint(sequence).copy();
    return { versions, counts, failure, next };
  };
  // Sequence numbers of another generation mean nothing in this one.
  for (let next = from?.[0] === generation ? new ByteReader(from, 1).varint() : 1; ;) {
    if (cost >= recordsMax) return portion(next);
    const record = reader.log.seek(next);
    if (record === null) return portion(null);
    const { sequence, modRevision } = record;
    const key = record.key();
    next = sequence + 1;
    cost += 1 + costOfBytes(key.length);
    if (record.version === 0 || !isEncryptedKey(agreed.prefixes, key)) continue;
    const kv = reader.log.keyValue(record, key);
    cost += costOfBytes(kv.value.length);
    if (!isStale(agreed, kv)) continue;
    const id = keyIdOf(kv);
    // An invisible version cannot be re-encrypted. It counts until compaction has removed it.
    const isVisible =
      modRevision >= compactRevision || reader.sequenceOf(key, modRevision, compactRevision) !== 0;
    if (isVisible && selects(id)) {
      bytes += versionBytes + key.length + kv.value.length;
      if (versions.length > 0 && bytes > bytesMax) return portion(sequence);
      try {
        versions.push(open(kv));
      } catch (error) {
        if (!(error instanceof StoreError)) throw error;
        failure ??= error;
      }
    }
    counts.set(id, (counts.get(id) ?? 0) + 1);
  }
}

function keyIdOf({ sealed, value }: KeyValue): string | null {
  return sealed === true ? encryptionKeyId(value) : null;
}
