/**
 * Whether the bucket has all objects that a restore of the latest moment needs. Only `findDamage` reads their contents.
 */

import { type ArchiveError, hasCode } from "../archive-error.ts";
import type { Head } from "../format/head.ts";
import type { Objects } from "../format/objects.ts";
import { keyOf, partKeysOf, type RecordName, type StreamHeader, splitBody } from "../format/records.ts";
import { partBytes } from "../format/stream-upload.ts";
import { chainOf, isComplete, listRecords, spansOf } from "./catalog.ts";

const parallelReads = 8;

/** Lists little more than the records since the latest snapshot, unless one is missing. @throws ArchiveError */
export async function hasLatest(objects: Objects, head: Head): Promise<boolean> {
  const { bytes, segments, copies } = head.snapshot;
  if (bytes >= partBytes && !hasParts(head, await objects.bucket.list("parts"))) return false;
  // The registry's copy, and the segments that were appended during the snapshot's upload, precede its record.
  for (let preceding = 64; ; preceding *= 16) {
    const fromSequence = head.last.sequence - segments - copies - preceding;
    if (hasRecords(head, await listRecords(objects, fromSequence))) return true;
    if (fromSequence <= 0) return false;
  }
}

export function hasParts({ snapshot: { id, bytes } }: Head, keys: readonly string[]): boolean {
  return keys.filter((key) => key.includes(`-${id}-`)).length >= Math.floor(bytes / partBytes);
}

export function hasRecords(head: Head, listed: readonly RecordName[]): boolean {
  const chain = chainOf(listed, head);
  return isComplete({ head, spans: spansOf(chain) }) && !lacksRegistry(head, chain);
}

/** Whether the last generation should have a copy of the registry, and its latest one is missing. */
export function lacksRegistry(head: Head, chain: readonly RecordName[]): boolean {
  const copy = chain.findLast(({ kind }) => kind === "registry");
  if (copy === undefined || copy.generation !== chain.at(-1)?.generation) return head.hasRegistry;
  const recent = chain.slice(chain.findLastIndex(({ kind }) => kind === "snapshot") + 1);
  const hasLaterGap = head.last.sequence - copy.sequence >= chain.length - chain.indexOf(copy);
  return hasLaterGap && recent.filter(({ kind }) => kind === "registry").length < head.snapshot.copies;
}

/** The records from which the latest moment is restored. */
export function latestRecords(head: Head, listed: readonly RecordName[]): readonly RecordName[] {
  const chain = chainOf(listed, head);
  const { snapshots = [], segments = [] } = spansOf(chain).at(-1) ?? {};
  const base = snapshots.at(-1);
  const copy = chain
    .filter(({ kind, generation }) => kind === "registry" && generation === base?.generation)
    .slice(-1);
  return base === undefined ? [] : [base, ...copy, ...segments.filter(({ index }) => index > base.index)];
}

/** Downloads records with their parts, and returns the first error of a damaged or missing object. @throws ArchiveError; the signal's reason */
export async function findDamage(
  objects: Objects,
  records: readonly RecordName[],
  signal: AbortSignal,
): Promise<ArchiveError | null> {
  const queue = records.values();
  const read = (key: string): Promise<Uint8Array> => {
    signal.throwIfAborted();
    return objects.read(key, signal);
  };
  const work = async (): Promise<void> => {
    for (const record of queue) {
      const body = await read(keyOf(record));
      if (record.kind !== "segment")
        for (const key of partKeysOf(record, splitBody<StreamHeader>(body).header)) await read(key);
    }
  };
  try {
    await Promise.all(Array.from({ length: parallelReads }, work));
    return null;
  } catch (error) {
    if (hasCode(error, "damaged")) return error;
    throw error;
  }
}
