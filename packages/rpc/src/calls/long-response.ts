/**
 * Encodes and sends a long response a piece at a time, as its client reads it, so the message is never in memory as a whole.
 */

import type { FullClock } from "@quorate/foundation";
import type { CallWire } from "./call-wire.ts";
import { recycleFrame } from "./protobuf-codec.ts";

/** The bytes and pieces that one event-loop iteration sends. */
const stepBytesMax = 1024 * 1024;
const stepPiecesMax = 16;

export class LongResponse {
  writtenBytes = 0;
  private readonly wire: CallWire;
  private isClosed = false;
  private resume: () => void = () => undefined;

  /** The wire must have `writePiece`. */
  constructor(wire: CallWire) {
    this.wire = wire;
  }

  /** Falls whenever the client reads. It counts down from a bound, because the length of JSON is not known in advance. */
  get bufferedBytes(): number {
    return Number.MAX_SAFE_INTEGER - this.writtenBytes + this.wire.bufferedBytes;
  }

  /** Resolves when the connection has taken the whole message, or the stream is closed. */
  async send(pieces: Iterable<Uint8Array>, clock: FullClock): Promise<void> {
    const { wire } = this;
    let stepBytes = 0;
    for (const bytes of pieces) {
      if (this.isClosed) return;
      this.writtenBytes += bytes.length;
      if (wire.writePiece?.(bytes) === false) await new Promise<void>((resolve) => (this.resume = resolve));
      if (wire.copiesFrames === true) recycleFrame(bytes);
      stepBytes += Math.max(bytes.length, stepBytesMax / stepPiecesMax);
      if (stepBytes < stepBytesMax) continue;
      stepBytes = 0;
      await new Promise<void>((resolve) => clock.defer(resolve));
    }
  }

  onDrain(): void {
    if (this.wire.copiesFrames !== true || this.wire.bufferedBytes === 0) this.resume();
  }

  onClose(): void {
    this.isClosed = true;
    this.resume();
  }

  abort(): void {
    this.wire.abort?.();
  }
}
