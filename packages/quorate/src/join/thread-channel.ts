/**
 * The application's side of calls to its embedded member.
 */

import type { CallListener, Channel, ChannelCall } from "@quorate/client/channel";
import { acknowledgedBytesMin, type CallRequest, type CallResponse, prefixBytes } from "./messages.ts";

type OpenCall = { readonly listener: CallListener; isPaused: boolean; unacknowledgedBytes: number };

/** Carries calls to the member's thread. It lasts as long as the thread, also while the member restarts. */
export class ThreadChannel implements Channel {
  acceptsCalls = true;
  private readonly send: (request: CallRequest) => void;
  private readonly calls = new Map<number, OpenCall>();
  private lastId = 0;

  constructor(send: (request: CallRequest) => void) {
    this.send = send;
  }

  start(path: string, metadata: readonly (readonly [string, string])[], listener: CallListener): ChannelCall {
    const id = ++this.lastId;
    const call = { listener, isPaused: false, unacknowledgedBytes: 0 };
    this.calls.set(id, call);
    this.send({ kind: "start", id, path, headers: metadata.flat() });
    return {
      send: (message) => {
        const frame = new Uint8Array(prefixBytes + message.length);
        new DataView(frame.buffer).setUint32(1, message.length);
        frame.set(message, prefixBytes);
        if (this.calls.has(id)) this.send({ kind: "message", id, frame });
      },
      end: () => this.send({ kind: "end", id }),
      cancel: () => {
        if (this.calls.delete(id)) this.send({ kind: "cancel", id });
      },
      setPaused: (isPaused) => {
        call.isPaused = isPaused;
        this.acknowledge(id, call);
      },
    };
  }

  receive(response: CallResponse): void {
    const { id, frame } = response;
    if (response.kind === "status" && frame !== null && frame.length >= acknowledgedBytesMin)
      this.send({ kind: "consumed", id, bytes: frame.length });
    const call = this.calls.get(id);
    if (call === undefined) return;
    if (frame !== null) call.listener.onMessage(frame.subarray(prefixBytes));
    if (response.kind === "message") {
      call.unacknowledgedBytes += response.frame.length;
      this.acknowledge(id, call);
    } else if (this.calls.delete(id)) call.listener.onStatus(response.code, response.text);
  }

  close(): void {
    this.acceptsCalls = false;
    for (const id of this.calls.keys()) this.send({ kind: "cancel", id });
    this.calls.clear();
  }

  private acknowledge(id: number, call: OpenCall): void {
    if (call.isPaused || call.unacknowledgedBytes === 0) return;
    this.send({ kind: "consumed", id, bytes: call.unacknowledgedBytes });
    call.unacknowledgedBytes = 0;
  }
}
