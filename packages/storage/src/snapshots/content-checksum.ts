/**
 * The checksum that an offer states, for content that is in no snapshot file.
 */

import { crc32, seedWith } from "../checksum.ts";
import { addToChecksum, blockBytes, encodeChecksum } from "./snapshot-format.ts";

/** Computes what a receiver's file computes from the same bytes. @internal */
export class ContentChecksum {
  totalBytes = 0;
  private checksum = 0;
  private blockCrc = 0;

  add(chunk: Uint8Array): void {
    for (let from = 0; from < chunk.length;) {
      const filled = this.totalBytes % blockBytes;
      if (filled === 0) this.blockCrc = seedWith(0, this.totalBytes / blockBytes);
      const end = Math.min(chunk.length, from + blockBytes - filled);
      this.blockCrc = crc32(chunk, from, end, this.blockCrc);
      this.totalBytes += end - from;
      from = end;
      if (this.totalBytes % blockBytes === 0) this.checksum = addToChecksum(this.checksum, this.blockCrc);
    }
  }

  /** The checksum of all that was added, as an offer carries it. */
  finish(): Uint8Array {
    const isWhole = this.totalBytes % blockBytes === 0;
    return encodeChecksum(isWhole ? this.checksum : addToChecksum(this.checksum, this.blockCrc));
  }
}
