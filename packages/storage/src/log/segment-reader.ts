/**
 * Reads a segment for recovery or salvage, through a window, so that memory does not depend on the segment's size. Most
 * of the last segment is preallocated zeros. They are all read, because nothing else proves that they contain no data.
 */

import { equalBytes, noBytes } from "@quorate/foundation/bytes";
import type { DiskFile } from "../disk/disk.ts";
import { alignToSector, viewOf } from "../layout.ts";
import { corrupt } from "../storage-error.ts";
import { type BatchHeader, batchBytes, batchHeaderBytes, decodeBatchHeader } from "./batch-format.ts";

/** Bytes per read, unless a batch is longer; a smaller segment is read in one call. */
const readBytes = 1024 * 1024;

/** Fills `bytes` from a position in a file. */
export type Fill = (file: DiskFile, bytes: Uint8Array, position: number) => Promise<void>;

/** A batch's header, and its bytes as far as the file has them. */
export type FoundBatch = {
  readonly header: BatchHeader;
  readonly bytes: Uint8Array;
  readonly view: DataView;
};

/** Every method may throw what the `Fill` throws. Positions are sector boundaries. */
export class SegmentReader {
  readonly size: number;
  /** The position after the last byte that is not zero. */
  written = 0;
  private readonly file: DiskFile;
  private readonly fill: Fill;
  private window: Uint8Array = noBytes;
  private start = 0;
  /** The memory of the window before this one, and whether it may be overwritten. */
  private previous: Uint8Array = noBytes;
  private isPreviousFree = false;

  private constructor(file: DiskFile, size: number, fill: Fill) {
    this.file = file;
    this.size = size;
    this.fill = fill;
  }

  /** The caller closes the file. */
  static async open(file: DiskFile, fill: Fill = fillExactly): Promise<SegmentReader> {
    const reader = new SegmentReader(file, await file.size(), fill);
    const buffer = new Uint8Array(Math.min(reader.size, readBytes));
    for (let end = reader.size; end > 0 && reader.written === 0; end = reader.start) {
      reader.start = Math.max(0, alignToSector(end) - readBytes);
      reader.window = buffer.subarray(0, end - reader.start);
      await fill(file, reader.window, reader.start);
      const length = lengthWithoutZeros(reader.window);
      if (length > 0) reader.written = reader.start + length;
    }
    return reader;
  }

  /** So many bytes, or fewer at the end of the file. They stay valid until {@link release}. */
  async read(position: number, length: number): Promise<Uint8Array> {
    const end = Math.min(this.size, position + length);
    if (position >= end) return noBytes;
    if (position < this.start || end > this.start + this.window.length) {
      const size = Math.min(this.size - position, Math.max(length, readBytes));
      const window =
        this.isPreviousFree && this.previous.length === size ? this.previous : new Uint8Array(size);
      this.isPreviousFree = false;
      await this.fill(this.file, window, position);
      this.previous = this.window;
      this.window = window;
      this.start = position;
    }
    return this.window.subarray(position - this.start, end - this.start);
  }

  /** Lets later reads overwrite the results of all reads so far but the last. */
  release(): void {
    this.isPreviousFree = true;
  }

  /** A valid header of this segment, whatever offset it claims; otherwise null. */
  async header(position: number, seed: number): Promise<BatchHeader | null> {
    const bytes = await this.read(position, batchHeaderBytes);
    return decodeBatchHeader(viewOf(bytes), bytes, 0, seed);
  }

  /** Like {@link header}, with the batch. Its records are not verified. */
  async batch(position: number, seed: number): Promise<FoundBatch | null> {
    const header = await this.header(position, seed);
    if (header === null) return null;
    const bytes = await this.read(position, batchBytes(header.bodyBytes));
    return { header, bytes, view: viewOf(bytes) };
  }
}

async function fillExactly(file: DiskFile, bytes: Uint8Array, position: number): Promise<void> {
  const read = await file.read(bytes, position);
  if (read < bytes.length) throw corrupt(file.path, position + read, "the segment is truncated");
}

/** Up to the last byte that is not zero. Compares many bytes at once: this goes over all that was written ahead. */
function lengthWithoutZeros(bytes: Uint8Array): number {
  let length = bytes.length;
  while (length >= zeros.length && isZeros(bytes.subarray(length - zeros.length, length)))
    length -= zeros.length;
  while (length > 0 && bytes[length - 1] === 0) length--;
  return length;
}

const zeros = new Uint8Array(16 * 1024);

/** Browsers have no `Buffer`. */
function isZeros(bytes: Uint8Array): boolean {
  return typeof Buffer === "undefined" ? equalBytes(bytes, zeros) : Buffer.compare(bytes, zeros) === 0;
}
