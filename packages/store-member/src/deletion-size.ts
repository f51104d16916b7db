/**
 * Estimates what deletions write. Each deleted key leaves a version and an index entry until the next compaction, so deleting many small
 * keys takes nearly as much room as they have.
 */

import { type Command, type Operation, rangeRequest, type Store } from "@quorate/store";

/** Measured with keys of 18 and 78 bytes. The factor includes the journal of a large commit. */
const overheadBytes = 30;
const factor = 2.2;
/** The length of the keys is taken from so many. */
const sampleKeys = 16;
const allKeys = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };

type Range = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array };

/** The bytes that a command's deletions of ranges write. Single keys count as nothing, because releases must always work. */
export function deletionBytes(store: Store, command: Command | Operation): number {
  if (command.kind === "delete-range")
    return command.rangeEnd.length === 0 ? 0 : store.costOf(command) * bytesPerKey(store, command);
  if (command.kind !== "txn") return 0;
  const sum = (operations: readonly Operation[]): number =>
    operations.reduce((bytes, operation) => bytes + deletionBytes(store, operation), 0);
  return Math.max(sum(command.success), sum(command.failure));
}

/** Returns a function that gives the bytes that a deletion of all keys would write. It is cheap enough for every write. */
export function followFullDeletion(store: Store): () => number {
  let sampled = { keys: 0, bytesPerKey: 0 };
  return () => {
    try {
      const keys = store.figures().keys ?? 0;
      if (keys > 2 * sampled.keys || 2 * keys < sampled.keys)
        sampled = { keys, bytesPerKey: bytesPerKey(store, allKeys) };
      return keys * sampled.bytesPerKey;
    } catch {
      // The store is being restored, or has failed.
      return 0;
    }
  };
}

function bytesPerKey(store: Store, { key, rangeEnd }: Range): number {
  const found = store.range(rangeRequest({ key, rangeEnd, limit: sampleKeys, keysOnly: true }));
  const kvs = found.ok ? found.response.kvs : [];
  const keyBytes = kvs.reduce((bytes, one) => bytes + one.key.length, 0) / Math.max(1, kvs.length);
  return factor * (keyBytes + overheadBytes);
}
