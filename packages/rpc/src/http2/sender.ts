/**
 * A connection's output. Frames are sent in call order while the flow-control windows and the socket have room.
 * Otherwise each stream queues its data, and the streams are served round-robin, one frame at a time.
 *
 * Only DATA is queued. Headers, trailers and control frames are exempt from flow control; they are bounded because
 * the server stops reading from a connection whose socket is full (`isFlooded`).
 */

import type { Duplex } from "node:stream";
import type { FullClock } from "@quorate/foundation";
import { framePayloadBytesMax, windowBytesDefault, windowBytesMax } from "./frame.ts";
import { FrameWriter } from "./frame-writer.ts";
import { tableBytesMax } from "./header-table.ts";
import { type Block, HpackEncoder } from "./hpack-encoder.ts";
import { ErrorCode, Http2Error } from "./http2-error.ts";
import type { Http2Stream, StreamSender } from "./http2-stream.ts";
import type { SessionShare } from "./session-limits.ts";

/** DATA is written until the socket buffers this much, which is enough to keep it busy. */
const socketBytesMax = 256 * 1024;
/** The connection is not read while the socket buffers this much. */
const floodBytes = 1024 * 1024;

/** The callbacks for the sender's progress. */
export type SenderOwner = {
  /** A stream has sent everything. */
  noteSent(stream: Http2Stream): void;
  /** The buffered frames are about to be written. */
  beforeFlush(): void;
  /** See `RequestSink.onBacklog`. */
  noteBacklog(bytes: number): void;
};

/** The output of one connection. */
export class Sender implements StreamSender {
  readonly writer: FrameWriter;
  /** The send windows of the connection and of a new stream. */
  window = windowBytesDefault;
  streamWindow = windowBytesDefault;
  /** Whether HEADERS or DATA were written since the client's last ping. The ping check clears it. */
  hasSpoken = false;
  private readonly socket: Duplex;
  private readonly clock: FullClock;
  private readonly encoder: HpackEncoder;
  private readonly owner: SenderOwner;
  private readonly onTaskEnd: () => void;
  private readonly readyStreams: Http2Stream[] = [];
  private isPumping = false;
  private isFlushDue = false;
  /** The code that sets this flag must flush afterwards. */
  isGathering = false;
  /** The socket does not take DATA now; `drain` will follow. */
  private isSocketFull = false;
  /** Nothing is written any more. */
  private isOff = false;

  constructor(socket: Duplex, { pool, usual, clock }: SessionShare, owner: SenderOwner) {
    this.clock = clock;
    this.socket = socket;
    this.writer = new FrameWriter(socket, pool);
    this.encoder = new HpackEncoder(usual);
    this.owner = owner;
    this.onTaskEnd = () => {
      this.isFlushDue = false;
      this.flush();
    };
  }

  /** Whether the socket buffers so much output that reading should pause. */
  get isFlooded(): boolean {
    return this.socket.writableLength >= floodBytes;
  }

  /** Sets the size of the client's HPACK table. */
  setTableBytes(bytes: number): void {
    this.encoder.setTableBytes(bytes, tableBytesMax);
  }

  /** Schedules a flush for the end of this event-loop iteration. */
  scheduleFlush(): void {
    if (this.isFlushDue || this.isGathering) return;
    this.isFlushDue = true;
    // Runs after the callbacks of all settled promises, so a batch of responses takes one write.
    this.clock.afterTask(this.onTaskEnd);
  }

  /** Writes now. */
  flush(): void {
    if (this.isOff) return;
    this.owner.beforeFlush();
    this.spill();
  }

  /** Writes for the last time. */
  finish(): void {
    this.flush();
    this.isOff = true;
  }

  sendHead(stream: Http2Stream, block: Block, isEnd: boolean): void {
    this.hasSpoken = true;
    this.writer.headers(stream.id, this.encoder.resolve(block), isEnd, framePayloadBytesMax);
    if (isEnd) this.owner.noteSent(stream);
    this.scheduleFlush();
  }

  sendBytes(stream: Http2Stream, bytes: Uint8Array): void {
    const { length } = bytes;
    if (length === 0) return;
    if (this.canSend(stream, length)) this.put(stream, bytes, 0, length, false);
    else this.enqueue(stream, bytes);
    // Writes the part that fits at once, so that the socket's copy is charged before other streams are admitted. A later charge would
    // overflow the share of responses, and drop clients that are reading.
    if (stream.queue.bytes > 0 && this.writer.gatheredBytes > framePayloadBytesMax) this.spill();
    this.scheduleFlush();
  }

  sendEnd(stream: Http2Stream, bytes: Uint8Array | null, tail: Block | null): void {
    const length = bytes === null ? 0 : bytes.length;
    if (stream.queue.bytes > 0 || !this.canSend(stream, length)) {
      stream.isEnding = true;
      stream.tail = tail;
      if (bytes !== null) this.enqueue(stream, bytes);
    } else {
      if (bytes !== null) this.put(stream, bytes, 0, length, tail === null);
      else if (tail === null) this.writer.data(stream.id, noBytes, 0, 0, true);
      this.putTail(stream, tail);
    }
    this.scheduleFlush();
  }

  /**
   * Increases the connection's send window.
   * @throws Http2Error
   */
  widen(bytes: number): void {
    this.window += bytes;
    if (this.window > windowBytesMax) {
      throw new Http2Error(ErrorCode.flowControlError, "the connection's window exceeds the maximum");
    }
    this.pump();
  }

  /** Increases a stream's send window. Returns false on overflow. */
  widenStream(stream: Http2Stream, bytes: number): boolean {
    stream.sendWindow += bytes;
    if (stream.sendWindow > windowBytesMax) return false;
    this.takeTurn(stream);
    this.pump();
    return true;
  }

  /**
   * Applies the client's initial stream window. Data that this unblocks is sent by {@link pump} after the
   * acknowledgement, because the client uses its old window until then.
   * @throws Http2Error
   */
  setStreamWindow(bytes: number, streams: Iterable<Http2Stream>): void {
    if (bytes > windowBytesMax) {
      throw new Http2Error(ErrorCode.flowControlError, "the initial window exceeds the maximum");
    }
    const difference = bytes - this.streamWindow;
    this.streamWindow = bytes;
    for (const stream of streams) {
      stream.sendWindow += difference;
      if (stream.sendWindow > windowBytesMax) {
        throw new Http2Error(ErrorCode.flowControlError, "a stream's window exceeds the maximum");
      }
      this.takeTurn(stream);
    }
  }

  /** Sends as much as the windows allow, one frame per stream in round-robin order. */
  pump(): void {
    if (this.isPumping) return;
    this.isPumping = true;
    let at = 0;
    const { readyStreams } = this;
    while (at < readyStreams.length && this.window > 0 && !this.isSocketFull) {
      const stream = readyStreams[at++] as Http2Stream;
      stream.isInTurn = false;
      if (stream.isClosed) continue;
      this.sendPiece(stream);
      this.takeTurn(stream);
    }
    readyStreams.splice(0, at);
    this.isPumping = false;
    this.scheduleFlush();
  }

  /** The socket has taken everything. */
  drained(): void {
    this.isSocketFull = false;
    this.owner.noteBacklog(0);
    this.pump();
    this.flush();
  }

  /** Drops the queued data of a closed stream. */
  forget(stream: Http2Stream): void {
    stream.queue.clear();
    // While pumping, the stream's queue entry is skipped instead.
    if (stream.isInTurn && !this.isPumping) this.readyStreams.splice(this.readyStreams.indexOf(stream), 1);
  }

  private canSend(stream: Http2Stream, length: number): boolean {
    return (
      length === 0 ||
      (stream.queue.bytes === 0 &&
        this.readyStreams.length === 0 &&
        !this.isSocketFull &&
        length <= framePayloadBytesMax &&
        length <= this.window &&
        length <= stream.sendWindow)
    );
  }

  private enqueue(stream: Http2Stream, bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    stream.queue.push(bytes);
    this.takeTurn(stream);
    this.pump();
  }

  private takeTurn(stream: Http2Stream): void {
    if (stream.isInTurn || stream.isClosed || stream.queue.bytes === 0 || stream.sendWindow <= 0) return;
    stream.isInTurn = true;
    this.readyStreams.push(stream);
  }

  /** Sends one frame from a stream's queue, and ends the stream if it is ending and the queue is now empty. */
  private sendPiece(stream: Http2Stream): void {
    const { queue } = stream;
    const { first: piece, firstAt: start } = queue;
    const length = Math.min(piece.length - start, framePayloadBytesMax, this.window, stream.sendWindow);
    queue.drop(length);
    const isLast = queue.bytes === 0;
    this.put(stream, piece, start, start + length, isLast && stream.isEnding && stream.tail === null);
    if (!isLast) return;
    if (stream.isEnding) this.putTail(stream, stream.tail);
    else if (stream.isDrainRequested) stream.deliverDrain();
  }

  private put(stream: Http2Stream, bytes: Uint8Array, start: number, end: number, isEnd: boolean): void {
    this.hasSpoken = true;
    this.window -= end - start;
    stream.sendWindow -= end - start;
    this.writer.data(stream.id, bytes, start, end, isEnd);
    if (this.writer.gatheredBytes >= socketBytesMax) this.spill();
  }

  private putTail(stream: Http2Stream, tail: Block | null): void {
    if (tail !== null) {
      this.hasSpoken = true;
      this.writer.headers(stream.id, this.encoder.resolve(tail), true, framePayloadBytesMax);
    }
    this.owner.noteSent(stream);
  }

  /** Flushes early because much has been gathered. */
  private spill(): void {
    if (this.isOff || this.socket.destroyed) return;
    this.writer.flush();
    this.isSocketFull = this.socket.writableLength >= socketBytesMax;
    if (this.socket.writableNeedDrain) this.owner.noteBacklog(this.socket.writableLength);
  }
}

const noBytes = new Uint8Array(0);
