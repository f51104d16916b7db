/**
 * A pipe's socket in the member's thread. It passes a limited number of bytes in each of its turns, so that heartbeats stay on
 * time, and it buffers a limited number in each direction.
 */

import type { Socket } from "node:net";
import { systemClock } from "@quorate/foundation/system-clock";
import { pipeWindowBytes } from "../protocol/messages.ts";
import { TurnPacer, turnBytes } from "./turn-pacer.ts";

export type PacedListener = {
  /** Takes over what one iteration has read. Reading pauses when a window of bytes has not been `consumed`. */
  onData(bytes: Uint8Array): void;
  /** Bytes have left the queue. */
  onSent?(count: number): void;
  /** Called once, unless this end has closed first. */
  onClose(): void;
};

/** Four times what the calls' protocol keeps in flight. A writer that exceeds it loses its pipe. */
const queuedBytesMax = 8 * 1024 * 1024;
/** How long a closed pipe waits for the other end to read the rest. */
const closeWaitMs = 30_000;
const freedBytesMin = 8 * 1024;
const pacer = new TurnPacer(systemClock);

/** Frees all the memory behind a view. Left to the garbage collector, it would cause a full collection of the member's heap every few seconds. */
function free({ buffer }: Uint8Array): void {
  if (buffer.byteLength >= freedBytesMin) (buffer as ArrayBuffer).transfer(0);
}

export class PacedSocket {
  /** Resolves when the socket is gone. */
  readonly ended: Promise<void>;
  private readonly resolveEnded: () => void;
  /** Null once either end has closed. */
  private listener: PacedListener | null;
  private socket: Socket | null = null;
  private queue: Uint8Array[] = [];
  private queuedBytes = 0;
  /** What this iteration has read. TLS yields 16 KiB at a time, and each piece would wake the application's thread. */
  private received: Uint8Array[] = [];
  private unconsumedBytes = 0;
  /** What has passed since this direction last waited for its turn. */
  private writtenBytes = 0;
  private readBytes = 0;
  private closeTimer: NodeJS.Timeout | undefined;
  private hasEnded = false;

  /** `opening` resolves to a socket that has an error listener, or to null if it has failed. Writes wait for it. */
  constructor(opening: Promise<Socket | null>, listener: PacedListener) {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.ended = promise;
    this.resolveEnded = resolve;
    this.listener = listener;
    void opening.then((socket) => this.attach(socket));
  }

  /** Takes over the bytes and all the memory behind them. */
  write(bytes: Uint8Array): void {
    if (this.listener === null) return;
    this.queue.push(bytes);
    this.queuedBytes += bytes.length;
    if (this.queuedBytes > queuedBytesMax) this.destroy();
    else this.flush();
  }

  consumed(count: number): void {
    this.unconsumedBytes -= count;
    this.regulate();
  }

  /** Sends the rest, and discards input until the other end closes. Unread input would reset the connection, and lose that rest. */
  close(): void {
    if (this.listener === null) return;
    this.listener = null;
    this.closeTimer = setTimeout(() => this.destroy(), closeWaitMs);
    this.flush();
    this.regulate();
  }

  private attach(socket: Socket | null): void {
    this.socket = socket;
    if (socket === null || socket.destroyed || this.hasEnded) return this.destroy();
    socket.on("data", (bytes: Buffer) => this.read(bytes)).on("drain", () => this.flush());
    socket.on("end", () => this.destroy()).on("close", () => this.destroy());
    this.flush();
    this.regulate();
  }

  private destroy(): void {
    this.deliver();
    const { listener } = this;
    this.hasEnded = true;
    this.listener = null;
    this.queue = [];
    this.socket?.destroy();
    clearTimeout(this.closeTimer);
    listener?.onClose();
    this.resolveEnded();
  }

  private flush(): void {
    const { socket, queue } = this;
    if (socket === null || !socket.writable) return;
    while (this.writtenBytes < turnBytes && !socket.writableNeedDrain) {
      const bytes = queue.shift();
      if (bytes === undefined) break;
      const count = Math.min(bytes.length, turnBytes - this.writtenBytes);
      if (count < bytes.length) queue.unshift(bytes.subarray(count));
      const onWritten = (error?: Error | null): void => void (error ?? free(bytes));
      socket.write(bytes.subarray(0, count), count === bytes.length ? onWritten : undefined);
      this.queuedBytes -= count;
      this.writtenBytes += count;
      this.listener?.onSent?.(count);
      if (this.writtenBytes < turnBytes) continue;
      pacer.atNextTurn(() => {
        this.writtenBytes = 0;
        this.flush();
      });
    }
    if (this.listener === null && queue.length === 0) socket.end();
  }

  private read(bytes: Buffer): void {
    this.unconsumedBytes += bytes.length;
    this.readBytes += bytes.length;
    if (this.readBytes >= turnBytes && this.readBytes - bytes.length < turnBytes)
      pacer.atNextTurn(() => {
        this.readBytes = 0;
        this.regulate();
      });
    this.regulate();
    if (this.received.push(bytes) === 1) setImmediate(() => this.deliver());
  }

  private deliver(): void {
    const pieces = this.received;
    if (pieces.length === 0) return;
    this.received = [];
    // `Buffer.concat` may return a view of Node's pool, which cannot move to another thread.
    const bytes = new Uint8Array(pieces.reduce((sum, piece) => sum + piece.length, 0));
    let at = 0;
    for (const piece of pieces) {
      bytes.set(piece, at);
      at += piece.length;
      if (piece.length === piece.buffer.byteLength) free(piece);
    }
    this.listener?.onData(bytes);
  }

  private regulate(): void {
    const isFull = this.listener !== null && this.unconsumedBytes >= pipeWindowBytes;
    if (isFull || this.readBytes >= turnBytes) this.socket?.pause();
    else if (this.socket?.readableFlowing !== true) this.socket?.resume();
  }
}

/** Joins two sockets until either closes. Resolves when both are gone. */
export async function splice(one: Socket, opening: Promise<Socket | null>): Promise<void> {
  const passTo = (other: () => PacedSocket): PacedListener => ({
    onData: (bytes) => other().write(bytes),
    onSent: (count) => other().consumed(count),
    onClose: () => other().close(),
  });
  const first: PacedSocket = new PacedSocket(
    Promise.resolve(one),
    passTo(() => second),
  );
  const second: PacedSocket = new PacedSocket(
    opening,
    passTo(() => first),
  );
  await Promise.all([first.ended, second.ended]);
}
