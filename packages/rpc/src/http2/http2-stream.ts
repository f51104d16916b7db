/**
 * One HTTP/2 stream: the operations available to its handler, and its flow-control state.
 */

import type { Block } from "./hpack-encoder.ts";
import type { ErrorCode } from "./http2-error.ts";

/** The synchronous callbacks for events of a stream. None may throw. */
export type StreamReceiver = {
  /** Bytes of the request, in order; they belong to the receiver. */
  onBytes(bytes: Uint8Array): void;
  /** The client has sent everything. */
  onHalfClose(): void;
  /** Called after {@link Http2Stream.askDrain}, when all queued data has been sent. */
  onDrain(): void;
  /** The stream is closed, for any reason. This is the last callback. */
  onClose(): void;
};

/** Sends the output of streams; see `sender.ts`. */
export type StreamSender = {
  sendHead(stream: Http2Stream, block: Block, isEnd: boolean): void;
  sendBytes(stream: Http2Stream, bytes: Uint8Array): void;
  sendEnd(stream: Http2Stream, bytes: Uint8Array | null, tail: Block | null): void;
};

/** The other operations that a stream needs from its connection. */
export type StreamHost = {
  readonly sender: StreamSender;
  /** The receiver consumed `bytes`. */
  credit(stream: Http2Stream, bytes: number): void;
  holdBack(stream: Http2Stream, isHeld: boolean): void;
  /** Resets the stream and notifies the client. */
  reset(stream: Http2Stream, code: ErrorCode): void;
};

const nobody: StreamReceiver = { onBytes() {}, onHalfClose() {}, onDrain() {}, onClose() {} };

/** One stream. */
export class Http2Stream {
  readonly id: number;
  private readonly host: StreamHost;
  private receiver: StreamReceiver = nobody;

  /** The flow-control windows for sending and receiving. */
  sendWindow: number;
  receiveWindow: number;
  /** Bytes consumed but not yet credited by WINDOW_UPDATE. */
  uncreditedBytes = 0;
  /** Whether it gets no further window. */
  isHeldBack = false;
  /** Whether its next credit is sent however small it is. Java's client does not resume a request when SETTINGS widens its window. */
  needsUpdate = false;
  /** The bytes still expected by the request's content-length, or −1 without one. */
  expectedBytes: number;

  /** Keeps the stream open if the response ends before the request does. Otherwise it is reset at once. */
  discardsRequestRest = false;
  /** Whether the client has ended its side, the server has ended its side, and the stream is closed. */
  isRemoteEnded = false;
  isLocalEnded = false;
  isClosed = false;

  /** The data queued for sending. */
  readonly queue = new PieceQueue();
  /** The stream ends after its queue, with or without trailers. */
  isEnding = false;
  tail: Block | null = null;
  /** Whether the stream is in the sender's round-robin queue. */
  isInTurn = false;
  isDrainRequested = false;

  private isPaused = false;
  private held: Uint8Array[] | null = null;
  private isHalfCloseHeld = false;

  constructor(
    id: number,
    host: StreamHost,
    sendWindow: number,
    receiveWindow: number,
    expectedBytes: number,
  ) {
    this.id = id;
    this.host = host;
    this.sendWindow = sendWindow;
    this.receiveWindow = receiveWindow;
    this.expectedBytes = expectedBytes;
  }

  /** Bytes that were written and wait for a window or for the socket. */
  get bufferedBytes(): number {
    return this.queue.bytes;
  }

  /** Sets the receiver. Data that arrives earlier is dropped. */
  attach(receiver: StreamReceiver): void {
    this.receiver = receiver;
  }

  /** Sends the response headers. With `isEnd`, they end the stream. */
  respond(block: Block, isEnd: boolean): void {
    if (!this.isClosed && !this.isLocalEnded && !this.isEnding) this.host.sender.sendHead(this, block, isEnd);
  }

  /** Sends bytes after the head; they belong to the stream. */
  write(bytes: Uint8Array): void {
    if (!this.isClosed && !this.isLocalEnded && !this.isEnding) this.host.sender.sendBytes(this, bytes);
  }

  /** Ends the response, with optional last bytes and optional trailers. */
  end(bytes: Uint8Array | null, tail: Block | null): void {
    if (!this.isClosed && !this.isLocalEnded && !this.isEnding) this.host.sender.sendEnd(this, bytes, tail);
  }

  /** Requests one `onDrain` call when the queue is empty. */
  requestDrain(): void {
    this.isDrainRequested = true;
  }

  /** Resets the stream. */
  reset(code: ErrorCode): void {
    if (!this.isClosed) this.host.reset(this, code);
  }

  /** Takes away the client's window, or returns it. Data that it has already sent is delivered. */
  holdBack(isHeld: boolean): void {
    if (isHeld !== this.isHeldBack && !this.isClosed) this.host.holdBack(this, isHeld);
  }

  /** Buffers incoming data. The client may send until its window is full. */
  pause(): void {
    this.isPaused = true;
  }

  /** Delivers the buffered data and resumes delivery. */
  resume(): void {
    this.isPaused = false;
    const { held } = this;
    while (held !== null && held.length > 0 && !this.isHolding()) {
      const bytes = held.shift() as Uint8Array;
      this.receiver.onBytes(bytes);
      this.host.credit(this, bytes.length);
    }
    if (held?.length === 0) this.held = null;
    if (!this.isHalfCloseHeld || this.isHolding()) return;
    this.isHalfCloseHeld = false;
    this.receiver.onHalfClose();
  }

  /** Called only by the connection. */
  deliver(bytes: Uint8Array): void {
    if (this.isPaused || this.held !== null) {
      this.held ??= [];
      this.held.push(bytes);
      return;
    }
    this.receiver.onBytes(bytes);
    this.host.credit(this, bytes.length);
  }

  /** Called only by the connection. */
  deliverHalfClose(): void {
    if (this.isPaused || this.held !== null) this.isHalfCloseHeld = true;
    else this.receiver.onHalfClose();
  }

  /** Called only by the connection. */
  deliverDrain(): void {
    this.isDrainRequested = false;
    this.receiver.onDrain();
  }

  /** Called only by the connection. */
  deliverClose(): void {
    this.held = null;
    this.isHalfCloseHeld = false;
    this.receiver.onClose();
  }

  /** Whether the receiver paused or ended the stream while buffered data was delivered to it. */
  private isHolding(): boolean {
    return this.isPaused || this.isClosed;
  }
}

const noPiece = new Uint8Array(0);
/** Shared by all queues that were never used, which is most of them. */
const noPieces: Uint8Array[] = [];
/** Sent pieces are removed in batches, so that dequeuing takes constant time. */
const goneMax = 64;

/** Bytes of a stream that wait to be sent, in the pieces in which they were written. */
export class PieceQueue {
  private pieces: Uint8Array[] = noPieces;
  private head = 0;
  private at = 0;
  private total = 0;

  /** Bytes that wait. */
  get bytes(): number {
    return this.total;
  }

  /** The first piece; some bytes must wait. */
  get first(): Uint8Array {
    return this.pieces[this.head] ?? noPiece;
  }

  /** The bytes of the first piece that were already sent. */
  get firstAt(): number {
    return this.at;
  }

  /** Adds a piece, which is not empty. */
  push(bytes: Uint8Array): void {
    if (this.pieces === noPieces) this.pieces = [];
    this.pieces.push(bytes);
    this.total += bytes.length;
  }

  /** Removes bytes from the first queued chunk. */
  drop(bytes: number): void {
    this.total -= bytes;
    this.at += bytes;
    if (this.at < this.first.length) return;
    this.pieces[this.head++] = noPiece;
    this.at = 0;
    if (this.head === this.pieces.length || (this.head >= goneMax && this.head * 2 >= this.pieces.length)) {
      this.pieces.splice(0, this.head);
      this.head = 0;
    }
  }

  /** Drops everything. */
  clear(): void {
    this.pieces = noPieces;
    this.head = 0;
    this.at = 0;
    this.total = 0;
  }
}
