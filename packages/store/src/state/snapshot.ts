/**
 * Creates snapshots. `snapshot-parser.ts` defines their formats.
 */

import { ByteWriter, crc32c } from "@quorate/foundation/bytes";
import type { Steps } from "../steps.ts";
import type { Hasher } from "./sha256.ts";
import { type SnapshotFormat, snapshotMagic } from "./snapshot-parser.ts";
import { partBytesMax, RecordWriter } from "./snapshot-records.ts";

const chunkBytesMin = 256 * 1024;
/** Short records end a chunk by their number. */
const chunkRecordsMax = 2000;

/** The pinned state that snapshots are read from. */
export type SnapshotView = {
  readonly format: SnapshotFormat;
  /** Starts a pass that writes the records to `out`. Every pass writes the same. */
  records(out: RecordWriter): Steps<void>;
  newHasher(): Hasher;
  /** Declares that the view is read several times, at a peer's pace. */
  share(): void;
  close(): void;
};

/** A state at one moment, read chunk by chunk. */
export class SnapshotReader {
  private readonly view: SnapshotView;
  private readonly source: Steps<void>;
  private readonly hasher: Hasher;
  private crc = 0;
  private readonly records = new RecordWriter();
  private stage: "head" | "records" | "done" = "head";
  private closed = false;

  /** The view is closed in the end. @internal */
  constructor(view: SnapshotView) {
    this.view = view;
    this.source = view.records(this.records);
    this.hasher = view.newHasher();
  }

  /** Another reader of the same bytes, from their start. It is valid until this one has ended or is closed. @internal */
  reread(): SnapshotReader {
    this.view.share();
    return new SnapshotReader({ ...this.view, close: () => undefined });
  }

  /** The next chunk, at most about 1 MiB, and empty after much work without a record; null at the end. Throws `corrupt`. */
  next(): Uint8Array | null {
    if (this.stage === "done" || this.closed) return null;
    if (this.records.rest.length > 0) {
      const part = this.records.rest.subarray(0, partBytesMax);
      this.records.rest = this.records.rest.subarray(part.length);
      this.sum(part);
      return part;
    }
    // Chunks that end early share their memory.
    if (this.stage === "head" || this.records.chunk.length >= chunkBytesMin)
      this.records.chunk = new ByteWriter({ capacityBytes: chunkBytesMin + 16 * 1024 });
    const writer = this.records.chunk;
    const start = writer.length;
    if (this.stage === "head") {
      writer.raw(snapshotMagic);
      writer.u8(this.view.format);
      this.stage = "records";
    }
    for (
      let left = chunkRecordsMax;
      left > 0 && writer.length < chunkBytesMin && this.records.rest.length === 0;
      left--
    ) {
      if (this.source.next().done !== true) continue;
      writer.u8(0);
      writer.varint(this.records.count);
      this.sum(writer.view().subarray(start));
      writer.u32be(this.crc);
      writer.raw(this.hasher.digest());
      this.stage = "done";
      this.close();
      return writer.view().subarray(start);
    }
    this.sum(writer.view().subarray(start));
    return writer.view().subarray(start);
  }

  /** Gives back what the reader holds. May be called more than once. */
  close(): void {
    if (this.closed) return;
    this.closed = true;
    this.source.return();
    this.view.close();
  }

  private sum(bytes: Uint8Array): void {
    this.crc = crc32c(bytes, this.crc);
    this.hasher.update(bytes);
  }
}
