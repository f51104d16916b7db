/**
 * Deletes what no moment within the retention time needs. It selects by the records' positions, never by a member's name, and never
 * deletes the head. What it selects stays useless for ever, so a writer that is paused meanwhile does no harm.
 */

import type { Head } from "../format/head.ts";
import type { Objects } from "../format/objects.ts";
import { keyOf, type RecordName, streamIdOf } from "../format/records.ts";
import { uploadMsMax } from "../format/stream-upload.ts";
import { chainOf } from "../reader/catalog.ts";

/** The whole name of a part or a note. The archive may share its folder with other files. */
const ownKey = /^\w+\/(\d+)-(?:(?:silence-)?[\da-f]{16}-\d+|probe-[\da-f]{16}|survivor-[\da-f]{16}-\d+-\d+)$/;

/** Keeps the last snapshot that is not later than `keptFromMs`, and all that follows it. Returns the time of the oldest that remains. */
export async function deleteExpired(
  objects: Objects,
  head: Head,
  { listed, parts: partKeys }: { readonly listed: readonly RecordName[]; readonly parts: readonly string[] },
  keptFromMs: number,
  signal: AbortSignal,
): Promise<number> {
  const { bucket, host } = objects;
  const chain = chainOf(listed, head);
  const snapshots = chain.filter(({ kind }) => kind === "snapshot");
  const oldest = snapshots.findLast(({ atMs }) => atMs <= keptFromMs) ?? snapshots[0];
  if (oldest === undefined) return head.fromMs;
  const copies = chain.filter(
    ({ kind, generation }) => kind === "registry" && generation === oldest.generation,
  );
  const oldestCopy = copies.findLast(({ atMs }) => atMs <= oldest.atMs);
  const isNeeded = (record: RecordName): boolean => {
    if (record.generation !== oldest.generation) return record.generation > oldest.generation;
    if (record.kind === "segment") return record.index > oldest.index;
    return record.sequence >= (record.kind === "snapshot" ? oldest.sequence : (oldestCopy?.sequence ?? 0));
  };
  const linked = new Set(chain);
  // Later records may be part of a write that is in progress.
  const settled = listed.filter(({ sequence }) => sequence <= head.last.sequence);
  const expired = chain.filter((record) => !isNeeded(record));
  const gone = new Set([...settled.filter((record) => !linked.has(record)), ...expired]);
  const keptIds = new Set(listed.filter((record) => !gone.has(record)).map(streamIdOf));
  const expiredIds = new Set(expired.map(streamIdOf));
  const isAbandoned = (key: string): boolean =>
    Number(ownKey.exec(key)?.[1]) < host.wallNow() - 2 * uploadMsMax;
  const parts = partKeys.filter((key) => {
    const id = key.split("-")[1] ?? "";
    return !keptIds.has(id) && (expiredIds.has(id) || isAbandoned(key));
  });
  const notes = (await bucket.list("notes")).filter(isAbandoned);
  // A record goes before its parts, and a snapshot before the segments that continue it.
  const records = [...gone].sort((one, other) => rank(one) - rank(other)).map(keyOf);
  for (const key of [...records, ...parts, ...notes])
    await objects.retrying(() => bucket.delete(key), signal);
  return oldest.atMs;

  function rank(record: RecordName): number {
    return linked.has(record) ? (record.kind === "snapshot" ? 1 : 2) : 0;
  }
}
