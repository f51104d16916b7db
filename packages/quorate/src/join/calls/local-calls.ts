/**
 * The member's side of calls from its application, and from the processes that it serves. They pass the same admission, limits and metrics as calls from a socket.
 */

import type { Server } from "@quorate/daemon";
import { RisingMap } from "@quorate/foundation";
import { type CallReceiver, type CallWire, RpcCode } from "@quorate/rpc";
import { acknowledgedBytesMin, type CallRequest, type CallResponse } from "../protocol/messages.ts";
import { ownMemoryBytesMin } from "../protocol/outbox.ts";

/** A stream's responses that the application has not taken yet. Beyond this, a watch falls behind and catches up from the store. */
const windowBytes = 1024 * 1024;

/** The calls in progress. */
export class LocalCalls {
  private readonly send: (response: CallResponse) => void;
  private readonly wires = new RisingMap<LocalWire>();
  private readonly server: Server;

  constructor(server: Server, send: (response: CallResponse) => void) {
    this.server = server;
    this.send = send;
  }

  receive(request: CallRequest): void {
    const { id } = request;
    if (request.kind !== "start") {
      this.wires.get(id)?.receive(request);
      return;
    }
    const wire = new LocalWire(id, this.send, () => this.wires.take(id));
    this.wires.set(id, wire);
    wire.receiver = this.server.acceptLocalCall(request.path, request.headers, wire, request.peer);
    if (request.frame === null) return;
    wire.receive({ kind: "message", id, frame: request.frame });
    wire.receive({ kind: "end", id });
  }
}

class LocalWire implements CallWire {
  receiver: CallReceiver | null = null;
  private unacknowledgedBytes = 0;
  private readonly id: number;
  private readonly send: (response: CallResponse) => void;
  private readonly onClosed: () => void;
  /** Requests that the call has not been given yet; null is the end of the stream. */
  private readonly inbox: (Uint8Array | null)[] = [];
  private isPaused = false;
  private isEnded = false;
  private isClosed = false;

  constructor(id: number, send: (response: CallResponse) => void, onClosed: () => void) {
    this.id = id;
    this.send = send;
    this.onClosed = onClosed;
  }

  /** What the application need not acknowledge yet counts as sent, like bytes in a socket's buffer. */
  get bufferedBytes(): number {
    return this.unacknowledgedBytes < acknowledgedBytesMin ? 0 : this.unacknowledgedBytes;
  }

  write(frame: Uint8Array): boolean {
    if (this.isClosed || this.isEnded) return true;
    this.unacknowledgedBytes += frame.length;
    // Other streams may send the same frame.
    this.send({
      kind: "message",
      id: this.id,
      frame: forOutbox(frame),
      isCreditDeferred: this.bufferedBytes === 0,
    });
    return this.bufferedBytes < windowBytes;
  }

  end(frame: Uint8Array | null, code: RpcCode, text: string): void {
    if (this.isClosed || this.isEnded) return;
    this.isEnded = true;
    this.send({
      kind: "status",
      id: this.id,
      frame: frame === null || frame.length === frame.buffer.byteLength ? frame : forOutbox(frame),
      code,
      text,
    });
    // A large response counts against the budget until the application has taken it.
    if (frame !== null && frame.length >= acknowledgedBytesMin) this.unacknowledgedBytes += frame.length;
    else this.close();
  }

  /** What was posted cannot be taken back, but a stream's further responses can be stopped. */
  abort(): void {
    this.end(
      null,
      RpcCode.unavailable,
      "etcdserver: the application did not read this call's responses in time",
    );
    this.close();
  }

  pause(): void {
    this.isPaused = true;
  }

  resume(): void {
    this.isPaused = false;
    if (this.inbox.length > 0) queueMicrotask(() => this.deliver());
  }

  receive(request: Exclude<CallRequest, { kind: "start" }>): void {
    if (request.kind === "cancel" || (this.isEnded && request.kind === "consumed")) this.close();
    else if (request.kind === "consumed") {
      this.unacknowledgedBytes -= request.bytes;
      if (this.bufferedBytes < windowBytes) this.receiver?.onDrain();
    } else {
      this.inbox.push(request.kind === "message" ? request.frame : null);
      this.deliver();
    }
  }

  private deliver(): void {
    while (!this.isPaused && !this.isClosed) {
      const frame = this.inbox.shift();
      if (frame === undefined) return;
      if (frame === null) this.receiver?.onHalfClose();
      else this.receiver?.onBytes(frame);
    }
  }

  private close(): void {
    this.isClosed = true;
    this.unacknowledgedBytes = 0;
    this.onClosed();
    // The call may be ending itself, or may not have been returned yet.
    queueMicrotask(() => this.receiver?.onClose());
  }
}

/** A frame that the outbox may take over. */
function forOutbox(frame: Uint8Array): Uint8Array {
  return frame.length < ownMemoryBytesMin ? frame : new Uint8Array(frame);
}
