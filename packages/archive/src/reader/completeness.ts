/**
 * Whether the bucket has all objects that a restore of the latest moment needs. Only their names are read.
 */

import type { Head } from "../format/head.ts";
import type { Objects } from "../format/objects.ts";
import type { RecordName } from "../format/records.ts";
import { partBytes } from "../format/stream-upload.ts";
import { chainOf, isComplete, listRecords, spansOf } from "./catalog.ts";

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

/** Whether the last generation should have a copy of the registry, and has none. */
export function lacksRegistry(head: Head, chain: readonly RecordName[]): boolean {
  const copy = chain.findLast(({ kind }) => kind === "registry");
  return head.hasRegistry && copy?.generation !== chain.at(-1)?.generation;
}
