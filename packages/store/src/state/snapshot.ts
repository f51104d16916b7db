/**
 * Creates snapshots. `snapshot-parser.ts` defines their formats.
 */

import { ByteWriter, crc32c, noBytes } from "@quorate/bytes";
import type { PinnedView } from "../backend/backend.ts";
import type { Hasher } from "./sha256.ts";
import { type SnapshotFormat, snapshotMagic } from "./snapshot-parser.ts";
import type { SnapshotRecords } from "./snapshot-records.ts";

const chunkBytesMin = 256 * 1024;
/** Short records end a chunk by their number. */
const chunkRecordsMax = 2000;
/** A longer value is returned in parts, so that no read blocks for long. */
const partBytesMax = 1024 * 1024;

/** A state at one moment, read chunk by chunk. */
export class SnapshotReader {
  private readonly view: PinnedView;
  private readonly format: SnapshotFormat;
  private readonly source: SnapshotRecords;
  private readonly hasher: Hasher;
  private crc = 0;
  private records = 0;
  private stage: "head" | "records" | "done" = "head";
  private closed = false;
  /** The remainder of a long value. */
  private rest: Uint8Array = noBytes;

  /** `source` reads `view`, which is closed in the end. */
  constructor(view: PinnedView, format: SnapshotFormat, source: SnapshotRecords, hasher: Hasher) {
    this.view = view;
    this.format = format;
    this.source = source;
    this.hasher = hasher;
  }

  /** The next chunk, at most about 1 MiB, and empty after much work without a record; null at the end. Throws `corrupt`. */
  next(): Uint8Array | null {
    if (this.stage === "done" || this.closed) return null;
    if (this.rest.length > 0) {
      const part = this.rest.subarray(0, partBytesMax);
      this.rest = this.rest.subarray(part.length);
      this.sum(part);
      return part;
    }
    const writer = new ByteWriter({ capacityBytes: chunkBytesMin + 4096 });
    if (this.stage === "head") {
      writer.raw(snapshotMagic);
      writer.u8(this.format);
      this.stage = "records";
    }
    for (
      let left = chunkRecordsMax;
      left > 0 && writer.length < chunkBytesMin && this.rest.length === 0;
      left--
    ) {
      const step = this.source.next();
      if (step.done !== true) {
        if (step.value !== null) this.record(writer, step.value.key, step.value.value);
        continue;
      }
      writer.u8(0);
      writer.varint(this.records);
      this.sum(writer.view());
      writer.u32be(this.crc);
      writer.raw(this.hasher.digest());
      this.stage = "done";
      this.close();
      return writer.view();
    }
    this.sum(writer.view());
    return writer.view();
  }

  /** Gives back what the reader holds. May be called more than once. */
  close(): void {
    if (this.closed) return;
    this.closed = true;
    this.source.return();
    this.view.close();
  }

  private record(writer: ByteWriter, key: Uint8Array, value: Uint8Array): void {
    writer.block(key, 1);
    this.records++;
    if (value.length <= partBytesMax) {
      writer.block(value);
      return;
    }
    writer.varint(value.length);
    this.rest = value;
  }

  private sum(bytes: Uint8Array): void {
    this.crc = crc32c(bytes, this.crc);
    this.hasher.update(bytes);
  }
}
