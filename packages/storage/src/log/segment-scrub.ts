/**
 * Reads the segments of an open log again and verifies their checksums, so that damage is found before the entries are needed.
 */

import { type Disk, DiskError, type DiskFile, joinPath } from "../disk/disk.ts";
import { segmentName, viewOf } from "../layout.ts";
import { corrupt } from "../storage-error.ts";
import { batchBytes, batchHeaderBytes, decodeBatchHeader, findBadRecord } from "./batch-format.ts";
import { decodeSegmentHeader, segmentHeaderBytes, segmentSeed } from "./segment-header.ts";

/** The part of a log that was durable at one moment. */
export type DurableLog = {
  readonly disk: Disk;
  readonly directory: string;
  readonly logSeed: number;
  /** Oldest first. */
  readonly segmentIds: readonly number[];
  readonly lastSequence: number;
};

/** The size of one read, unless a batch is larger. */
const scrubStepBytes = 256 * 1024;

/**
 * Yields the bytes of each read. It goes from the newest segment to the oldest, because each header tells where the segment before
 * it ends, and stops at one that compaction has removed meanwhile.
 * @throws StorageError `corrupt`; DiskError
 */
export async function* scrubSegments(log: DurableLog): AsyncGenerator<number, void> {
  let { lastSequence } = log;
  for (const id of log.segmentIds.toReversed()) {
    const file = await openIfThere(log.disk, joinPath(log.directory, segmentName(id)));
    if (file === null) return;
    try {
      const header = decodeSegmentHeader(file.path, await read(file, 0, segmentHeaderBytes), id, log.logSeed);
      yield* scrubBatches(file, segmentSeed(log.logSeed, id), header.firstSequence, lastSequence);
      lastSequence = header.firstSequence - 1;
    } finally {
      await file.close();
    }
  }
}

async function* scrubBatches(
  file: DiskFile,
  seed: number,
  first: number,
  last: number,
): AsyncGenerator<number, void> {
  let offset = segmentHeaderBytes;
  for (let sequence = first, wantedBytes = scrubStepBytes; sequence <= last;) {
    const bytes = await read(file, offset, wantedBytes);
    const view = viewOf(bytes);
    const isAtEnd = bytes.length < wantedBytes;
    let at = 0;
    wantedBytes = scrubStepBytes;
    while (sequence <= last && (isAtEnd || at + batchHeaderBytes <= bytes.length)) {
      const header = decodeBatchHeader(view, bytes, at, seed);
      if (header?.sequence !== sequence || header.offset !== offset + at)
        throw corrupt(file.path, offset + at, `the header of batch ${sequence} is damaged`);
      const size = batchBytes(header.bodyBytes);
      if (at + size > bytes.length && !isAtEnd) {
        wantedBytes = Math.max(size, scrubStepBytes);
        break;
      }
      const bad = findBadRecord(view, bytes, at, header);
      if (bad !== null) throw corrupt(file.path, offset + bad, `a record of batch ${sequence} is damaged`);
      at += size;
      sequence++;
    }
    offset += at;
    yield at;
  }
}

async function read(file: DiskFile, position: number, length: number): Promise<Uint8Array> {
  const bytes = new Uint8Array(length);
  return bytes.subarray(0, await file.read(bytes, position));
}

async function openIfThere(disk: Disk, path: string): Promise<DiskFile | null> {
  try {
    return await disk.open(path, "read");
  } catch (error) {
    if (error instanceof DiskError && error.code === "not-found") return null;
    throw error;
  }
}
