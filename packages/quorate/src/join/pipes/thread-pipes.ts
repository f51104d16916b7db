/**
 * The application's side of the pipes to other processes. Their sockets are in the member's thread.
 */

import type { Pipe, PipeListener, ProcessLinks } from "@quorate/coordination/process-links";
import { systemClock } from "@quorate/foundation/system-clock";
import { type PipeEvent, type PipeRequest, pipeWindowBytes } from "../protocol/messages.ts";

type OpenPipe = { readonly listener: PipeListener; unacknowledgedBytes: number };

export class ThreadPipes implements ProcessLinks {
  address: string | null = null;
  private readonly send: (request: PipeRequest) => void;
  private readonly pipes = new Map<number, OpenPipe>();
  private accept: ((pipe: Pipe) => PipeListener) | null = null;
  private onAddress = (): void => undefined;
  private lastId = 0;
  private hasEnded = false;

  constructor(send: (request: PipeRequest) => void) {
    this.send = send;
  }

  serve(accept: (pipe: Pipe) => PipeListener, onAddress: () => void): void {
    this.accept = accept;
    this.onAddress = onAddress;
    this.send({ kind: "pipe", step: "serve" });
  }

  open(address: string, listener: PipeListener): Pipe {
    const id = ++this.lastId;
    this.pipes.set(id, { listener, unacknowledgedBytes: 0 });
    if (this.hasEnded) systemClock.defer(() => this.noteClosed(id));
    else this.send({ kind: "pipe", step: "open", id, address });
    return this.pipeOf(id);
  }

  receive(event: PipeEvent): void {
    if (event.step === "data") this.deliver(event.id, event.frame);
    else if (event.step === "close") this.noteClosed(event.id);
    else if (event.step === "address") this.noteAddress(event.address);
    else if (this.accept !== null) {
      const { id } = event;
      const pipe = {
        listener: { onData: () => undefined, onClose: () => undefined },
        unacknowledgedBytes: 0,
      };
      // The callback may already use the pipe.
      this.pipes.set(id, pipe);
      Object.assign(pipe, { listener: this.accept(this.pipeOf(id)) });
    }
  }

  /** Called when the thread has ended. */
  end(): void {
    this.hasEnded = true;
    for (const id of [...this.pipes.keys()]) this.noteClosed(id);
    this.noteAddress(null);
  }

  private pipeOf(id: number): Pipe {
    return {
      write: (bytes) => {
        // A view would be posted with all the memory behind it.
        const frame = bytes.length === bytes.buffer.byteLength ? bytes : new Uint8Array(bytes);
        if (this.pipes.has(id)) this.send({ kind: "pipe", step: "data", id, frame });
      },
      close: () => {
        if (this.pipes.delete(id)) this.send({ kind: "pipe", step: "close", id });
      },
    };
  }

  private deliver(id: number, bytes: Uint8Array): void {
    const pipe = this.pipes.get(id);
    if (pipe === undefined) return;
    pipe.unacknowledgedBytes += bytes.length;
    if (pipe.unacknowledgedBytes >= pipeWindowBytes / 2) {
      this.send({ kind: "pipe", step: "consumed", id, bytes: pipe.unacknowledgedBytes });
      pipe.unacknowledgedBytes = 0;
    }
    pipe.listener.onData(bytes);
  }

  private noteClosed(id: number): void {
    const pipe = this.pipes.get(id);
    this.pipes.delete(id);
    pipe?.listener.onClose();
  }

  private noteAddress(address: string | null): void {
    if (address === this.address) return;
    this.address = address;
    this.onAddress();
  }
}
