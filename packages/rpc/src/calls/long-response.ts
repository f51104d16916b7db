/**
 * Sends a long gRPC response a piece at a time, as its client reads it. One buffer serves all pieces, so the message is never in
 * memory as a whole.
 */

import { type MessageType, splitMessage } from "@quorate/etcd-api";
import type { Clock } from "@quorate/foundation";
import type { Steps } from "./call-codec.ts";
import type { CallWire } from "./call-wire.ts";
import { encodePiece, prefixOf, recycleFrame } from "./protobuf-codec.ts";

/** The pieces that one event-loop iteration measures, and the bytes that it sends. */
const measuredPieces = 16;
const sentBytesMax = 1024 * 1024;

type Piece = { readonly message: object; readonly size: number };

/** Splits and measures a message. */
export function* piecesOf(type: MessageType<object>, whole: object): Steps<Piece[]> {
  const pieces: Piece[] = [];
  for (const message of splitMessage(type, whole)) {
    const size = type.size(message);
    if (size > 0 && pieces.push({ message, size }) % measuredPieces === 0) yield;
  }
  return pieces;
}

export class LongResponse {
  /** The length of the message with its prefix. */
  readonly totalBytes: number;
  private readonly type: MessageType<object>;
  private readonly pieces: readonly Piece[];
  private readonly wire: CallWire;
  private readonly prefix: Uint8Array;
  private unwrittenBytes: number;
  private isClosed = false;
  private resume: () => void = () => undefined;

  /** The wire must copy its frames. */
  constructor(type: MessageType<object>, pieces: readonly Piece[], wire: CallWire) {
    this.type = type;
    this.pieces = pieces;
    this.wire = wire;
    this.unwrittenBytes = pieces.reduce((sum, { size }) => sum + size, 0);
    this.prefix = prefixOf(this.unwrittenBytes);
    this.totalBytes = this.prefix.length + this.unwrittenBytes;
  }

  /** Bytes that the connection has not taken yet. */
  get bufferedBytes(): number {
    return this.unwrittenBytes + this.wire.bufferedBytes;
  }

  /** Resolves when the connection has taken the whole message, or the stream is closed. */
  async send(clock: Required<Clock>): Promise<void> {
    const { wire } = this;
    let sentBytes = 0;
    wire.write(this.prefix);
    for (const { message, size } of this.pieces) {
      if (this.isClosed) return;
      const bytes = encodePiece(this.type, message, size);
      this.unwrittenBytes -= size;
      wire.write(bytes);
      if (wire.bufferedBytes > 0) await new Promise<void>((resolve) => (this.resume = resolve));
      recycleFrame(bytes);
      if ((sentBytes += size) < sentBytesMax) continue;
      sentBytes = 0;
      await new Promise<void>((resolve) => clock.defer(resolve));
    }
  }

  onDrain(): void {
    if (this.wire.bufferedBytes === 0) this.resume();
  }

  onClose(): void {
    this.isClosed = true;
    this.resume();
  }

  abort(): void {
    this.wire.abort?.();
  }
}
