/**
 * Lists the snapshots in a data directory and determines which are valid.
 */

import type { SnapshotMetadata } from "@quorate/raft";
import { type Disk, joinPath } from "../disk/disk.ts";
import { type Identity, logSeedOf } from "../identity.ts";
import { parseSnapshotName, snapshotName } from "../layout.ts";
import { corrupt, StorageError } from "../storage-error.ts";
import { SnapshotFileReader } from "./snapshot-file.ts";
import { blockBytes } from "./snapshot-format.ts";

/** The snapshots of one directory. */
export type SnapshotSurvey = {
  /** The good ones, oldest first. */
  readonly valid: readonly SnapshotMetadata[];
  /** The content bytes of those, and the sizes of partial transfers, by file name. */
  readonly sizes: ReadonlyMap<string, number>;
  readonly newest: SnapshotMetadata | null;
  /** The errors of the other snapshots. */
  readonly problems: readonly StorageError[];
  /** The error of the newest of them. */
  readonly damaged: StorageError | null;
};

/**
 * Checks the header, trailer and size of every snapshot, not the content.
 * @throws StorageError `version`; DiskError
 */
export async function surveySnapshots(
  disk: Disk,
  directory: string,
  names: readonly string[],
  logSeed: number,
): Promise<SnapshotSurvey> {
  const valid: SnapshotMetadata[] = [];
  const problems: StorageError[] = [];
  const sizes = new Map<string, number>();
  for (const name of names) {
    if (name.startsWith("incoming-")) {
      const file = await disk.open(joinPath(directory, name), "read");
      try {
        sizes.set(name, await file.size());
      } finally {
        await file.close();
      }
    }
    const named = parseSnapshotName(name);
    if (named === null) continue;
    const path = joinPath(directory, name);
    try {
      const reader = await SnapshotFileReader.open(disk, path, logSeed);
      await reader.close();
      const { index, term } = reader.metadata;
      if (index !== named.index || term !== named.term)
        throw corrupt(path, 16, `this is the snapshot of ${index}/${term}`);
      valid.push(reader.metadata);
      sizes.set(name, reader.trailer.totalBytes);
    } catch (error) {
      if (!(error instanceof StorageError && error.code === "corrupt")) throw error;
      problems.push(error);
    }
  }
  return { valid, sizes, newest: valid.at(-1) ?? null, problems, damaged: problems.at(-1) ?? null };
}

/**
 * Reads the newest valid snapshot of a log that is not open, and changes nothing. Yields nothing if there is none.
 * @throws StorageError `corrupt`, `version`; DiskError
 * @internal
 */
export async function* readNewestSnapshot(
  disk: Disk,
  directory: string,
  identity: Identity,
): AsyncGenerator<Uint8Array, void, void> {
  const logSeed = logSeedOf(identity);
  const { newest } = await surveySnapshots(disk, directory, await disk.list(directory), logSeed);
  if (newest === null) return;
  const path = joinPath(directory, snapshotName(newest.index, newest.term));
  const reader = await SnapshotFileReader.open(disk, path, logSeed);
  try {
    for (let offset = 0; offset < reader.trailer.totalBytes;) {
      const chunk = await reader.read(offset, blockBytes);
      offset += chunk.length;
      yield chunk;
    }
  } finally {
    await reader.close();
  }
}
