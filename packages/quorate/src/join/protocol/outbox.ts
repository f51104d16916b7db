/**
 * Posts messages to the other thread, and reads them there.
 *
 * A batch is one array. Cloning an object copies and looks up the name of each property, and cloning a typed array allocates memory
 * outside the heap. So a call's message with a small frame is posted as a run of numbers and strings, with the frame as Latin-1 text:
 *
 * ```
 * "start"   · ID · frame · path · number of header strings · those strings
 * "message" · ID · frame · whether its credit is deferred
 * "status"  · ID · frame                   only if the call has succeeded
 * ```
 *
 * Any other message is posted as it is.
 */

import type { MessagePort, Worker } from "node:worker_threads";
import { systemClock } from "@quorate/foundation/system-clock";
import type { FromThread, ToThread } from "./messages.ts";

/** A call's frame of this size must not share its memory, because all of that would be posted. A smaller one is posted as text. */
export const ownMemoryBytesMin = 4096;
/** A frame of this size moves to the other thread instead of being copied. */
const movedBytesMin = 1024 * 1024;
/** The same for a pipe. What stays behind is garbage, and every 10 to 16 MiB of it cost the application a full collection on several cores. */
const movedPipeBytesMin = 16 * 1024;

/** Sends the messages of one task as one array, because each transfer between threads wakes the other one. It takes over their frames. */
export class Outbox<Message extends ToThread | FromThread> {
  private readonly port: MessagePort | Worker;
  private batch: unknown[] = [];
  private moved: ArrayBuffer[] = [];

  constructor(port: MessagePort | Worker) {
    this.port = port;
  }

  send(message: Message): void {
    const { batch } = this;
    if (batch.length === 0) systemClock.afterTask(() => this.flush());
    if (addAsRun(batch, message)) return;
    const frame = "frame" in message ? message.frame : null;
    const bytesMin = message.kind === "pipe" ? movedPipeBytesMin : movedBytesMin;
    if (frame !== null && frame.length >= bytesMin) this.moved.push(frame.buffer as ArrayBuffer);
    batch.push(message);
  }

  flush(): void {
    if (this.batch.length > 0) this.port.postMessage(this.batch, this.moved);
    this.moved = [];
    this.batch = [];
  }
}

/** Returns false, and adds nothing, if the message must be posted as it is. */
function addAsRun(batch: unknown[], message: ToThread | FromThread): boolean {
  if (message.kind !== "start" && message.kind !== "message" && message.kind !== "status") return false;
  const { kind, id, frame } = message;
  if (frame === null || frame.length >= ownMemoryBytesMin) return false;
  if (kind === "status" && message.code !== 0) return false;
  batch.push(kind, id, (Buffer.isBuffer(frame) ? frame : Buffer.from(frame)).toString("latin1"));
  if (kind === "start") batch.push(message.path, message.headers.length, ...message.headers);
  if (kind === "message") batch.push("isCreditDeferred" in message && message.isCreditDeferred);
  return true;
}

/** Returns the messages that an {@link Outbox} has posted. Small frames are views of Node's buffer pool. */
export function messagesOf(batch: readonly unknown[]): unknown[] {
  const messages: unknown[] = [];
  for (let at = 0; at < batch.length;) {
    const kind = batch[at++];
    if (typeof kind !== "string") {
      messages.push(kind);
      continue;
    }
    const id = batch[at++];
    const frame = Buffer.from(batch[at++] as string, "latin1");
    if (kind === "status") messages.push({ kind, id, frame, code: 0, text: "" });
    else if (kind === "message") messages.push({ kind, id, frame, isCreditDeferred: batch[at++] });
    else {
      const path = batch[at++];
      const count = batch[at++] as number;
      messages.push({ kind, id, path, headers: batch.slice(at, at + count), frame });
      at += count;
    }
  }
  return messages;
}
