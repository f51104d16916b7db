/**
 * One snapshot file, being written or being read.
 */

import type { SnapshotMetadata } from "@quorate/raft";
import { type Disk, DiskError, type DiskFile } from "../disk/disk.ts";
import { viewOf } from "../layout.ts";
import { corrupt, StorageError } from "../storage-error.ts";
import {
  addToChecksum,
  blockBytes,
  blockHeadBytes,
  blockOffset,
  checkBlock,
  contentEnd,
  decodeSnapshotHeader,
  decodeSnapshotTrailer,
  encodeSnapshotHeader,
  encodeSnapshotTrailer,
  finishBlock,
  type SnapshotHeader,
  type SnapshotTrailer,
  snapshotHeaderBytes,
  snapshotTrailerBytes,
} from "./snapshot-format.ts";

const wholeBlockBytes = blockHeadBytes + blockBytes;
/** Blocks per write and per read. Each operation costs an event-loop iteration, and a long one delays the log. */
const writtenBlocks = 3;
const readBlocks = 16;
/**
 * The bytes between two syncs. Syncing a snapshot of gigabytes only at its end would block the log's next sync for a
 * long time.
 */
const syncBytes = 8 * 1024 * 1024;

/** Writes the content of one snapshot, block by block. One call at a time. */
export class SnapshotFileWriter {
  private readonly file: DiskFile;
  private readonly logSeed: number;
  /** Whole blocks that are not written yet, and behind them the one that is being filled. */
  private group = new Uint8Array(wholeBlockBytes);
  private gathered = 0;
  private filled = 0;
  /** Whole blocks, the gathered ones among them. */
  private blocks = 0;
  private checksum = 0;
  /**
   * The size of the most recently completed block, with its header. Only the final block is shorter than the others.
   */
  private lastBytes = 0;
  private unsyncedBytes = 0;
  private syncing: Promise<void> | null = null;

  private constructor(file: DiskFile, logSeed: number) {
    this.file = file;
    this.logSeed = logSeed;
  }

  /** Begins a new file, in place of whatever has that name. */
  static async create(
    disk: Disk,
    path: string,
    header: SnapshotHeader,
    logSeed: number,
  ): Promise<SnapshotFileWriter> {
    await removeIfThere(disk, path);
    const file = await disk.open(path, "create");
    try {
      await file.write(encodeSnapshotHeader(header, logSeed), 0);
    } catch (error) {
      await file
        .close()
        .then(() => removeIfThere(disk, path))
        .catch(() => undefined);
      throw error;
    }
    return new SnapshotFileWriter(file, logSeed);
  }

  /**
   * Resumes a partial file if it has the same content; otherwise returns null. The existing data is rewritten: its sync
   * may have failed, and then it is readable although no later sync would make it durable.
   */
  static async resume(
    disk: Disk,
    path: string,
    header: SnapshotHeader,
    logSeed: number,
  ): Promise<SnapshotFileWriter | null> {
    const file = await openIfThere(disk, path);
    if (file === null) return null;
    try {
      const found = await readHeader(file, logSeed);
      if (sameContent(found, header)) {
        const writer = new SnapshotFileWriter(file, logSeed);
        await file.write(encodeSnapshotHeader(header, logSeed), 0);
        await writer.takeOver();
        return writer;
      }
    } catch (error) {
      if (!(error instanceof StorageError && error.code === "corrupt")) {
        await file.close();
        throw error;
      }
    }
    await file.close();
    return null;
  }

  /** Content bytes so far. */
  get totalBytes(): number {
    return this.blocks * blockBytes + this.filled;
  }

  /** Adds content. */
  async write(chunk: Uint8Array): Promise<void> {
    for (let taken = 0; taken < chunk.length;) {
      const part = Math.min(chunk.length - taken, blockBytes - this.filled);
      const at = this.gathered * wholeBlockBytes + blockHeadBytes + this.filled;
      if (at >= this.group.length) this.makeRoom();
      this.group.set(chunk.subarray(taken, taken + part), at);
      this.filled += part;
      taken += part;
      if (this.filled < blockBytes) continue;
      this.finishBlock();
      if (this.gathered === writtenBlocks) await this.flush();
    }
    await this.flush();
  }

  /** Writes the remaining data and the trailer, and makes the file durable; it stays open. */
  async seal(): Promise<SnapshotTrailer> {
    const { totalBytes } = this;
    if (this.filled > 0) this.finishBlock();
    await this.flush();
    await this.syncing;
    this.syncing = null;
    const trailer = { totalBytes, blocks: this.blocks, checksum: this.checksum };
    await this.file.write(encodeSnapshotTrailer(trailer, this.logSeed), contentEnd(totalBytes));
    await this.file.truncate(contentEnd(totalBytes) + snapshotTrailerBytes);
    await this.file.datasync();
    return trailer;
  }

  /** Closes the file. @throws DiskError also if what was written could not be synced */
  async close(): Promise<void> {
    try {
      await this.syncing;
    } finally {
      await this.file.close();
    }
  }

  /** Most snapshots are light, and small: only a longer one gets room for many blocks. */
  private makeRoom(): void {
    const before = this.group;
    this.group = new Uint8Array((writtenBlocks + 1) * wholeBlockBytes);
    this.group.set(before);
  }

  /** Ends the block that is being filled. */
  private finishBlock(): void {
    const from = this.gathered * wholeBlockBytes;
    const bytes = this.group.subarray(from, from + blockHeadBytes + this.filled);
    this.checksum = addToChecksum(this.checksum, finishBlock(bytes, this.blocks));
    this.gathered++;
    this.blocks++;
    this.lastBytes = bytes.length;
    this.filled = 0;
  }

  /** Writes the gathered blocks. */
  private async flush(): Promise<void> {
    if (this.gathered === 0) return;
    const { gathered, filled } = this;
    const bytes = this.group.subarray(0, (gathered - 1) * wholeBlockBytes + this.lastBytes);
    await this.file.write(bytes, blockOffset(this.blocks - gathered));
    // Move the remaining bytes to the front.
    const from = gathered * wholeBlockBytes;
    if (filled > 0) this.group.copyWithin(0, from, from + blockHeadBytes + filled);
    this.gathered = 0;
    await this.noteWritten(bytes.length);
  }

  /** Has what was written synced, part by part, while more is gathered; never more than two parts wait for the disk. */
  private async noteWritten(bytes: number): Promise<void> {
    this.unsyncedBytes += bytes;
    if (this.unsyncedBytes < syncBytes) return;
    this.unsyncedBytes = 0;
    await this.syncing;
    this.syncing = this.file.datasync();
    // The error is reported to the next caller that awaits the sync.
    this.syncing.catch(() => undefined);
  }

  /** Counts the whole, valid blocks that are there, and writes them again. */
  private async takeOver(): Promise<void> {
    this.makeRoom();
    for (;;) {
      const bytes = await this.file.read(this.group, blockOffset(this.blocks));
      let valid = 0;
      for (let from = 0; from + wholeBlockBytes <= bytes; from += wholeBlockBytes) {
        const crc = checkBlock(this.group.subarray(from, from + wholeBlockBytes), this.blocks + valid);
        if (crc === null) break;
        this.checksum = addToChecksum(this.checksum, crc);
        valid++;
      }
      if (valid === 0) return;
      const whole = this.group.subarray(0, valid * wholeBlockBytes);
      await this.file.write(whole, blockOffset(this.blocks));
      this.blocks += valid;
      await this.noteWritten(whole.length);
      if (whole.length < this.group.length) return;
    }
  }
}

/** Reads the content of one finished snapshot, from any byte, checked. */
export class SnapshotFileReader {
  readonly metadata: SnapshotMetadata;
  readonly trailer: SnapshotTrailer;
  private readonly file: DiskFile;
  /** The raw blocks of the last read, starting with block `groupStart`. */
  private readonly group: Uint8Array<ArrayBuffer>;
  private groupStart = 0;
  private groupLength = 0;
  /** The block that was checked last, and its content. */
  private checked = -1;
  private content = new Uint8Array(0);

  private constructor(file: DiskFile, metadata: SnapshotMetadata, trailer: SnapshotTrailer) {
    this.file = file;
    this.metadata = metadata;
    this.trailer = trailer;
    const bytes = contentEnd(trailer.totalBytes) - snapshotHeaderBytes;
    this.group = new Uint8Array(Math.min(bytes, readBlocks * wholeBlockBytes));
  }

  /**
   * Opens a file and checks header, trailer and size.
   * @throws StorageError `corrupt`, `version`; DiskError
   */
  static async open(disk: Disk, path: string, logSeed: number): Promise<SnapshotFileReader> {
    const file = await disk.open(path, "read");
    try {
      const { metadata } = await readHeader(file, logSeed);
      const offset = Math.max(0, (await file.size()) - snapshotTrailerBytes);
      const bytes = new Uint8Array(snapshotTrailerBytes);
      await readWhole(file, bytes, offset);
      return new SnapshotFileReader(file, metadata, decodeSnapshotTrailer(path, bytes, offset, logSeed));
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  /**
   * Between 1 and `bytesMax` bytes from `offset`, which is below the total: up to the end of a block, or of the last whole one
   * that was read from the disk together with it. The bytes are the caller's.
   * @throws StorageError `corrupt` if the first block is damaged
   */
  async read(offset: number, bytesMax: number): Promise<Uint8Array> {
    const block = Math.floor(offset / blockBytes);
    if (this.checked !== block) await this.load(block);
    const from = offset - block * blockBytes;
    const first = this.content.subarray(from, from + bytesMax);
    const others = Math.min(
      Math.floor((bytesMax - first.length) / blockBytes),
      this.groupStart + this.groupLength - block - 1,
    );
    if (others === 0) return first.slice();
    const pieces = [first];
    let bytes = first.length;
    for (let next = block + 1; next <= block + others && this.take(next); next++) {
      pieces.push(this.content);
      bytes += this.content.length;
    }
    return joined(pieces, bytes);
  }

  /** Makes a block the one that is read from; it is checked. */
  private async load(block: number): Promise<void> {
    this.checked = -1;
    if (block < this.groupStart || block >= this.groupStart + this.groupLength) await this.loadGroup(block);
    if (!this.take(block))
      throw corrupt(this.file.path, blockOffset(block), `block ${block} of the snapshot is damaged`);
  }

  /** Makes a block of the group the one that is read from, if it is good. */
  private take(block: number): boolean {
    const from = (block - this.groupStart) * wholeBlockBytes;
    const bytes = blockHeadBytes + Math.min(blockBytes, this.trailer.totalBytes - block * blockBytes);
    const whole = this.group.subarray(from, from + bytes);
    if (checkBlock(whole, block) === null) return false;
    this.content = whole.subarray(blockHeadBytes);
    this.checked = block;
    return true;
  }

  private async loadGroup(block: number): Promise<void> {
    const { blocks, totalBytes } = this.trailer;
    const end = Math.min(blocks, block + readBlocks);
    const bytes = end === blocks ? contentEnd(totalBytes) - blockOffset(block) : readBlocks * wholeBlockBytes;
    this.groupLength = 0;
    await readWhole(this.file, this.group.subarray(0, bytes), blockOffset(block));
    this.groupStart = block;
    this.groupLength = end - block;
  }

  /** Reads everything, and compares the checksum of the whole. */
  async verify(): Promise<void> {
    let checksum = 0;
    for (let block = 0; block < this.trailer.blocks; block++) {
      await this.load(block);
      const from = (block - this.groupStart) * wholeBlockBytes;
      checksum = addToChecksum(checksum, viewOf(this.group).getUint32(from, true));
    }
    if (checksum !== this.trailer.checksum)
      throw corrupt(this.file.path, null, "the snapshot's checksum does not match");
  }

  close(): Promise<void> {
    return this.file.close();
  }
}

function joined(pieces: readonly Uint8Array[], bytes: number): Uint8Array {
  const whole = new Uint8Array(bytes);
  let at = 0;
  for (const piece of pieces) {
    whole.set(piece, at);
    at += piece.length;
  }
  return whole;
}

/** Removes a file if it exists. */
export async function removeIfThere(disk: Disk, path: string): Promise<void> {
  try {
    await disk.remove(path);
  } catch (error) {
    if (!(error instanceof DiskError && error.code === "not-found")) throw error;
  }
}

async function openIfThere(disk: Disk, path: string): Promise<DiskFile | null> {
  try {
    return await disk.open(path, "write");
  } catch (error) {
    if (error instanceof DiskError && error.code === "not-found") return null;
    throw error;
  }
}

async function readHeader(file: DiskFile, logSeed: number): Promise<SnapshotHeader> {
  const bytes = new Uint8Array(snapshotHeaderBytes);
  const found = await file.read(bytes, 0);
  return decodeSnapshotHeader(file.path, bytes.subarray(0, found), logSeed);
}

async function readWhole(file: DiskFile, bytes: Uint8Array, offset: number): Promise<void> {
  if ((await file.read(bytes, offset)) < bytes.length)
    throw corrupt(file.path, offset, "the snapshot is truncated");
}

function sameContent(one: SnapshotHeader, other: SnapshotHeader): boolean {
  return (
    one.content !== null &&
    other.content !== null &&
    one.metadata.index === other.metadata.index &&
    one.metadata.term === other.metadata.term &&
    one.content.id === other.content.id &&
    one.content.totalBytes === other.content.totalBytes &&
    one.content.checksum === other.content.checksum
  );
}
