/**
 * A pipe's socket in the member's thread. It passes a limited number of bytes in each iteration of the event loop, so that heartbeats
 * stay on time, and it buffers a limited number in each direction.
 */

import type { Socket } from "node:net";
import { pipeWindowBytes } from "../protocol/messages.ts";

export type PacedListener = {
  /** Reading pauses when a window of bytes has not been `consumed`. */
  onData(bytes: Uint8Array): void;
  /** Bytes have left the queue. */
  onSent?(count: number): void;
  /** Called once, unless this end has closed first. */
  onClose(): void;
};

const iterationBytesMax = 64 * 1024;
/** Four times what the calls' protocol keeps in flight. A writer that exceeds it loses its pipe. */
const queuedBytesMax = 8 * 1024 * 1024;
/** How long a closed pipe waits for the other end to read the rest. */
const closeWaitMs = 30_000;
/** All pipes of a thread together get one turn in this time, which is 32 MiB a second. A thread that is always busy waits long for a core. */
const turnMs = 2;
let nextTurnAtMs = 0;

/** Calls back when a pipe that has used up its bytes may go on. */
function atNextTurn(callback: () => void): void {
  const nowMs = performance.now();
  const delayMs = nextTurnAtMs - nowMs;
  nextTurnAtMs = Math.max(nextTurnAtMs, nowMs) + turnMs;
  if (delayMs < 1) setImmediate(callback);
  else setTimeout(callback, delayMs);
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
    while (this.writtenBytes < iterationBytesMax && !socket.writableNeedDrain) {
      const bytes = queue.shift();
      if (bytes === undefined) break;
      const count = Math.min(bytes.length, iterationBytesMax - this.writtenBytes);
      if (count < bytes.length) queue.unshift(bytes.subarray(count));
      socket.write(bytes.subarray(0, count));
      this.queuedBytes -= count;
      this.writtenBytes += count;
      this.listener?.onSent?.(count);
      if (this.writtenBytes < iterationBytesMax) continue;
      atNextTurn(() => {
        this.writtenBytes = 0;
        this.flush();
      });
    }
    if (this.listener === null && queue.length === 0) socket.end();
  }

  private read(bytes: Buffer): void {
    this.unconsumedBytes += bytes.length;
    this.readBytes += bytes.length;
    if (this.readBytes >= iterationBytesMax && this.readBytes - bytes.length < iterationBytesMax)
      atNextTurn(() => {
        this.readBytes = 0;
        this.regulate();
      });
    this.regulate();
    this.listener?.onData(bytes);
  }

  private regulate(): void {
    const isFull = this.listener !== null && this.unconsumedBytes >= pipeWindowBytes;
    if (isFull || this.readBytes >= iterationBytesMax) this.socket?.pause();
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
