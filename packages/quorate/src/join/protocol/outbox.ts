/**
 * Posts messages to the other thread.
 */

import type { MessagePort, Worker } from "node:worker_threads";
import { systemClock } from "@quorate/foundation/system-clock";
import type { FromThread, ToThread } from "./messages.ts";

/** A frame of this size moves to the other thread instead of being copied. */
const movedBytesMin = 1024 * 1024;
/** The same for a pipe. What stays behind is garbage, and every 10 to 16 MiB of it cost the application a full collection on several cores. */
const movedPipeBytesMin = 16 * 1024;

/** Sends the messages of one task as one array, because each transfer between threads wakes the other one. It takes over their frames. */
export class Outbox<Message extends ToThread | FromThread> {
  private readonly port: MessagePort | Worker;
  private messages: Message[] = [];
  private moved: ArrayBuffer[] = [];

  constructor(port: MessagePort | Worker) {
    this.port = port;
  }

  send(message: Message): void {
    const frame = "frame" in message ? message.frame : null;
    const bytesMin = message.kind === "pipe" ? movedPipeBytesMin : movedBytesMin;
    if (frame !== null && frame.length >= bytesMin) this.moved.push(frame.buffer as ArrayBuffer);
    if (this.messages.push(message) === 1) systemClock.afterTask(() => this.flush());
  }

  flush(): void {
    if (this.messages.length > 0) this.port.postMessage(this.messages, this.moved);
    this.moved = [];
    this.messages = [];
  }
}
