/**
 * Feeds one connection from one bounded queue: packs messages into frames, fragments large units, and respects the
 * socket's backpressure.
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import type { Message } from "@quorate/raft";
import type { Connection } from "../connections/connection.ts";
import type { QueueLimits, TcpLimits } from "../limits.ts";
import { continuedFlag, FrameType } from "../wire/frame.ts";
import { encodeBatched } from "../wire/message-codec.ts";

/** The callbacks to a writer's owner. */
export type LaneWriterHandlers = {
  /** A queued item was dropped: the queue was full, or the connection was lost. */
  onDrop(item: Outgoing, cause: "full" | "lost"): void;
  /** A request left the queue for this connection: from now on the peer may have seen it. */
  onSent(requestId: number, connection: Connection): void;
};

/** One encoder for all lanes: encoding is synchronous. Entries of many megabytes are split into frames without copying. */
const encoder = new ByteWriter({ capacityBytes: 64 * 1024, mayLend: true });
/** The most bytes reserved for a message. A longer one has large entries, which are not copied into the buffer. */
const reservedBytesMax = 2 * 1024 * 1024;

/** A partly written unit. The remainder starts at `offset` in the piece `at`. */
type Partial = {
  readonly type: FrameType;
  readonly pieces: readonly Uint8Array[];
  at: number;
  offset: number;
  leftBytes: number;
};

export class LaneWriter {
  readonly queue: SendQueue;
  private readonly chunkBytes: number;
  private readonly handlers: LaneWriterHandlers;
  private connection: Connection | null = null;
  private partial: Partial | null = null;

  constructor(limits: TcpLimits, queueLimits: QueueLimits, rule: DropRule, handlers: LaneWriterHandlers) {
    this.queue = new SendQueue(queueLimits, rule);
    this.chunkBytes = limits.chunkBytes;
    this.handlers = handlers;
  }

  /** Queues something; `pump` sends it. */
  push(item: Outgoing): void {
    this.queue.push(item, (dropped) => this.handlers.onDrop(dropped, "full"));
  }

  /** Begins to feed a connection. */
  attach(connection: Connection): void {
    this.connection = connection;
    this.pump();
  }

  /** Drops all queued items after the connection has closed. */
  detach(): void {
    this.connection = null;
    this.partial = null;
    this.queue.clear((dropped) => this.handlers.onDrop(dropped, "lost"));
  }

  /** Writes as much as the connection takes. */
  pump(): void {
    const connection = this.connection;
    while (connection?.isWritable === true) {
      if (this.partial !== null) this.writePart(connection, this.partial);
      else if (!this.writeNext(connection)) return;
    }
  }

  private writeNext(connection: Connection): boolean {
    const first = this.queue.peek();
    if (first === undefined) return false;
    if (first.message === null) {
      this.queue.shift();
      if (first.requestId !== 0) this.handlers.onSent(first.requestId, connection);
      this.begin(connection, first.type, first.payload);
      return true;
    }
    encoder.reset();
    let estimate = 0;
    for (
      let item = this.queue.peek();
      item !== undefined && item.message !== null;
      item = this.queue.peek()
    ) {
      estimate += item.sizeBytes;
      if (estimate > this.chunkBytes && encoder.totalBytes > 0) break;
      this.queue.shift();
      // At once, since growing step by step would copy a large message again and again.
      encoder.reserve(Math.min(item.sizeBytes, reservedBytesMax));
      encodeBatched(encoder, item.message);
    }
    if (encoder.totalBytes === encoder.length && encoder.length <= this.chunkBytes) {
      connection.write(FrameType.messages, 0, encoder.bytes, 0, encoder.length);
    } else {
      this.begin(connection, FrameType.messages, encoder.takePieces());
    }
    return true;
  }

  private begin(connection: Connection, type: FrameType, pieces: readonly Uint8Array[]): void {
    let leftBytes = 0;
    for (const piece of pieces) leftBytes += piece.length;
    const [only] = pieces;
    if (leftBytes > this.chunkBytes) this.partial = { type, pieces, at: 0, offset: 0, leftBytes };
    else if (only !== undefined && pieces.length === 1) connection.write(type, 0, only);
    else connection.writePieces(type, 0, pieces);
  }

  private writePart(connection: Connection, partial: Partial): void {
    const chunk = takeChunk(partial, this.chunkBytes);
    const isLast = partial.leftBytes === 0;
    if (isLast) this.partial = null;
    connection.writePieces(partial.type, isLast ? 0 : continuedFlag, chunk);
  }
}

/** The next bytes of a unit, as many as there are up to `bytesMax`. */
function takeChunk(partial: Partial, bytesMax: number): readonly Uint8Array[] {
  const chunk: Uint8Array[] = [];
  let room = Math.min(bytesMax, partial.leftBytes);
  partial.leftBytes -= room;
  while (room > 0) {
    const piece = partial.pieces[partial.at] as Uint8Array;
    const end = Math.min(piece.length, partial.offset + room);
    chunk.push(piece.subarray(partial.offset, end));
    room -= end - partial.offset;
    partial.offset = end;
    if (end < piece.length) continue;
    partial.at++;
    partial.offset = 0;
  }
  return chunk;
}

/** A queued item: a message, which is encoded when it is sent, or an encoded unit. */
export type Outgoing = {
  readonly message: Message | null;
  readonly type: FrameType;
  /** Payload of the unit, in pieces that must not change; empty for messages. */
  readonly payload: readonly Uint8Array[];
  readonly sizeBytes: number;
  /** A request's id, or 0. */
  readonly requestId: number;
};

/** Which item is dropped when the queue is full. */
export type DropRule = "oldest" | "newest";

/** First in, first out, within bounds. */
export class SendQueue {
  private readonly limits: QueueLimits;
  private readonly rule: DropRule;
  /** Slots before `head` are empty, so that dequeued items can be garbage-collected. */
  private items: (Outgoing | undefined)[] = [];
  private head = 0;
  private waitingBytes = 0;

  constructor(limits: QueueLimits, rule: DropRule) {
    this.limits = limits;
    this.rule = rule;
  }

  get length(): number {
    return this.items.length - this.head;
  }

  get bytes(): number {
    return this.waitingBytes;
  }

  /**
   * Adds an item. Evicted items, which may include the new one, go to `onDrop` in order. An item that is larger than
   * the limit is accepted if the queue is empty.
   */
  push(item: Outgoing, onDrop: (dropped: Outgoing) => void): void {
    while (this.length > 0 && this.isFullFor(item)) {
      if (this.rule === "newest") {
        onDrop(item);
        return;
      }
      onDrop(this.shift() as Outgoing);
    }
    this.items.push(item);
    this.waitingBytes += item.sizeBytes;
  }

  peek(): Outgoing | undefined {
    return this.items[this.head];
  }

  shift(): Outgoing | undefined {
    const item = this.items[this.head];
    if (item === undefined) return undefined;
    this.items[this.head++] = undefined;
    this.waitingBytes -= item.sizeBytes;
    if (this.head === this.items.length) {
      this.items = [];
      this.head = 0;
    } else if (this.head >= 1024 && this.head * 2 >= this.items.length) {
      this.items = this.items.slice(this.head);
      this.head = 0;
    }
    return item;
  }

  /** Drops all items, in order. */
  clear(onDrop: (dropped: Outgoing) => void): void {
    const items = this.items.slice(this.head);
    this.items = [];
    this.head = 0;
    this.waitingBytes = 0;
    for (const item of items) onDrop(item as Outgoing);
  }

  /** Removes a request. Returns false if it has already left the queue. */
  remove(requestId: number): boolean {
    const at = this.items.findIndex((item) => item !== undefined && item.requestId === requestId);
    const item = this.items[at];
    if (item === undefined) return false;
    this.waitingBytes -= item.sizeBytes;
    this.items.splice(at, 1);
    return true;
  }

  private isFullFor(item: Outgoing): boolean {
    return (
      this.length >= this.limits.messagesMax || this.waitingBytes + item.sizeBytes > this.limits.bytesMax
    );
  }
}
