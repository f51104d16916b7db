/**
 * The entries of a repair stay on disk. Memory holds only where they are: about one record per mebibyte and per term.
 */

import { type Entry, makeEntry } from "@quorate/raft";
import { type Disk, type DiskFile, isUnreadable } from "../disk/disk.ts";
import { sectorBytes, viewOf } from "../layout.ts";
import { batchBytes, decodeBatchHeader, type LogStart, visitIntactRecords } from "../log/batch-format.ts";
import { corrupt } from "../storage-error.ts";

/** Consecutive batches in `[from, to)` of a file. `seed` is that of their headers. */
export type Extent = { readonly path: string; readonly seed: number; readonly from: number; to: number };

/** The entries from `first` to `last`, which have one term. Their extent may hold others too. @internal */
export type EntryRun = {
  readonly term: number;
  readonly first: number;
  readonly last: number;
  readonly extent: Extent;
};

/** Consecutive entries that were part of a member's log at some time. @internal */
export type StoredFragment = {
  /** The entry before the first one. Its term is 0 if it is unknown. */
  readonly before: LogStart;
  readonly runs: readonly EntryRun[];
};

/** Stands for the bytes of an unreadable sector. Zeros would look like a torn write. */
const unreadableByte = 0xff;

/** The last entry of a fragment, or `before` if it has none. @internal */
export function endOfFragment({ before, runs }: StoredFragment): LogStart {
  const run = runs.at(-1);
  return run === undefined ? before : { index: run.last, term: run.term };
}

/** Adds an entry to the runs, in place of those from its index on. */
export function addToRuns(runs: EntryRun[], term: number, index: number, extent: Extent): void {
  while ((runs.at(-1)?.first ?? -1) >= index) runs.pop();
  const run = runs.pop();
  const isSame = run?.term === term && run.extent === extent;
  if (run !== undefined) runs.push({ ...run, last: isSame ? index : index - 1 });
  if (!isSame) runs.push({ term, first: index, last: index, extent });
}

/** @throws StorageError `corrupt` if an entry is no longer intact; DiskError */
export async function readRun(
  disk: Disk,
  { term, first, last, extent }: EntryRun,
): Promise<readonly Entry[]> {
  const bytes = new Uint8Array(extent.to - extent.from);
  const file = await disk.open(extent.path, "read");
  try {
    await readAround(file, bytes, extent.from);
  } finally {
    await file.close();
  }
  const view = viewOf(bytes);
  const found = new Map<number, Entry>();
  const ignore = (): void => undefined;
  // A term and an index identify an entry (Raft §5.3), so overwritten entries and resets do not matter here.
  const entry = (type: Entry["type"], itsTerm: number, index: number, data: Uint8Array): void => {
    if (itsTerm === term) found.set(index, makeEntry(type, term, index, data));
  };
  for (let at = 0; ;) {
    const header = decodeBatchHeader(view, bytes, at, extent.seed);
    if (header === null) break;
    visitIntactRecords(view, bytes, at, header, { reset: ignore, entry }, ignore);
    at += batchBytes(header.bodyBytes);
  }
  return Array.from({ length: last - first + 1 }, (_, at) => {
    const one = found.get(first + at);
    if (one !== undefined) return one;
    throw corrupt(extent.path, extent.from, `entry ${first + at} was damaged during the repair`);
  });
}

/** Halves an unreadable range until only its bad sectors are left. */
export async function readAround(file: DiskFile, bytes: Uint8Array, position: number): Promise<void> {
  try {
    await file.read(bytes, position);
  } catch (error) {
    if (!isUnreadable(error)) throw error;
    const half = Math.floor(bytes.length / sectorBytes / 2) * sectorBytes;
    if (half === 0) {
      bytes.fill(unreadableByte);
      return;
    }
    await readAround(file, bytes.subarray(0, half), position);
    await readAround(file, bytes.subarray(half), position + half);
  }
}
