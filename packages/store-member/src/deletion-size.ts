/**
 * Estimates what deletions write. Each deleted key leaves a version and an index entry until the next compaction, so deleting many small
 * keys takes nearly as much room as they have.
 */

import { noBytes, successorOf } from "@quorate/foundation/bytes";
import { type Command, type Operation, rangeRequest, type Store } from "@quorate/store";

/** Measured with keys of 18 and 78 bytes. The factor includes the journal of a large commit. */
const overheadBytes = 30;
const factor = 2.2;
/** The end of a lease also removes the rows that attach its keys. */
const leaseFactor = 1.5;
/** A lease with more keys than a transaction can write is a large one. */
const smallLeaseKeys = 128;
/** The keys that are read in one event-loop iteration. */
const stepKeys = 1000;
/** For the size of the reserve, the length of the keys is taken from so many. */
const sampleKeys = 16;

type Range = { readonly key: Uint8Array; readonly rangeEnd: Uint8Array };

/** Whether a command deletes a range, or the keys of a large lease. Others count as nothing, because releases must always work. */
export function deletesMany(store: Store, command: Command | Operation): boolean {
  if (command.kind === "delete-range") return command.rangeEnd.length > 0;
  if (command.kind === "lease-revoke")
    return store.leases.someKeys(command.id, noBytes, smallLeaseKeys + 1).length > smallLeaseKeys;
  if (command.kind !== "txn") return false;
  const isMany = (operation: Operation): boolean => deletesMany(store, operation);
  return command.success.some(isMany) || command.failure.some(isMany);
}

/** No deletion writes more than this. */
export function deletionBytesMax(store: Store): number {
  return leaseFactor * factor * store.usedBytes();
}

/** Adds up what a command's deletions write, from every key. It ends early once the sum no longer `fits`. */
export function* deletionBytes(
  store: Store,
  command: Command | Operation,
  fits: (bytes: number) => boolean,
): Generator<void, number, void> {
  if (command.kind === "txn") {
    const sums = [];
    for (const operations of [command.success, command.failure]) {
      let sum = 0;
      for (const operation of operations) sum += yield* deletionBytes(store, operation, fits);
      sums.push(sum);
    }
    return Math.max(...sums);
  }
  if (command.kind === "lease-revoke")
    return yield* sumOfKeys(
      noBytes,
      (from) => store.leases.someKeys(command.id, from, stepKeys),
      leaseFactor * factor,
      fits,
    );
  if (command.kind !== "delete-range" || command.rangeEnd.length === 0) return 0;
  return yield* sumOfKeys(
    command.key,
    (key) => keysOf(store, { key, rangeEnd: command.rangeEnd }, stepKeys),
    factor,
    fits,
  );
}

function* sumOfKeys(
  first: Uint8Array,
  keysFrom: (key: Uint8Array) => readonly Uint8Array[],
  bytesPerByte: number,
  fits: (bytes: number) => boolean,
): Generator<void, number, void> {
  for (let [from, bytes] = [first, 0]; ; yield) {
    const keys = keysFrom(from);
    for (const key of keys) bytes += bytesPerByte * (key.length + overheadBytes);
    const last = keys[stepKeys - 1];
    if (last === undefined || !fits(bytes)) return bytes;
    from = successorOf(last);
  }
}

/** Returns a function that gives the bytes that a deletion of all keys would write. It is cheap enough for every write. */
export function followFullDeletion(store: Store): () => number {
  let sampled = { keys: 0, bytesPerKey: 0 };
  return () => {
    try {
      const keys = store.figures().keys ?? 0;
      if (keys > 2 * sampled.keys || 2 * keys < sampled.keys)
        sampled = { keys, bytesPerKey: factor * (store.sampleKeyBytes(sampleKeys) + overheadBytes) };
      return keys * sampled.bytesPerKey;
    } catch {
      // The store is being restored, or has failed.
      return 0;
    }
  };
}

function keysOf(store: Store, { key, rangeEnd }: Range, limit: number): readonly Uint8Array[] {
  const found = store.range(rangeRequest({ key, rangeEnd, limit, keysOnly: true }), { count: false });
  return found.ok ? found.response.kvs.map((one) => one.key) : [];
}
