/**
 * The time limits of one S3 request, from the wait for its credentials to the end of its response.
 *
 * Node's timeout and `destroy()` work only once a request has its socket. Behind a proxy, that is after the TLS handshake inside the
 * tunnel, which no timer of Node covers. So a request races {@link RequestTimer.expired}, and does not wait for an error event.
 */

import { subscribe, unsubscribe } from "node:diagnostics_channel";
import { addAbortListener } from "node:events";
import type { ClientRequest } from "node:http";
import type { Socket } from "node:net";
import { type CancelTimer, setDeadline, toError } from "@quorate/foundation";
import { systemClock } from "@quorate/foundation/system-clock";

const requestMsMax = 120_000;

export class RequestTimer {
  private readonly expiry = Promise.withResolvers<never>();
  /** Rejects when a limit is exceeded, or the signal aborts. */
  readonly expired = this.expiry.promise;
  private silenceMs: number;
  private outgoing: ClientRequest | null = null;
  /** The connection that the request has opened; null if it reuses one. */
  private dialed: Socket | null = null;
  /** Limits a step without a socket. */
  private cancelStep: CancelTimer = () => undefined;
  private readonly cancelWhole: CancelTimer;
  private readonly listening: Disposable | undefined;

  constructor(silenceMs: number, signal: AbortSignal | undefined) {
    this.silenceMs = silenceMs;
    this.expired.catch(() => undefined);
    const expire = (): void => this.fail(new Error(`no complete response in ${requestMsMax / 1000} s`));
    this.cancelWhole = systemClock.setTimer(expire, requestMsMax);
    this.listening = signal && addAbortListener(signal, () => this.fail(aborted(signal)));
    this.beginStep();
  }

  /** Sets how long the request may go without traffic, from now on. */
  limitSilence(silenceMs: number): void {
    this.silenceMs = silenceMs;
    if (this.outgoing?.socket) this.outgoing.socket.setTimeout(silenceMs);
    else this.beginStep();
  }

  /** Watches the request that `open` creates with the given timeout. */
  watch(open: (timeoutMs: number) => ClientRequest): ClientRequest {
    // Nothing else leads to the socket of an unfinished tunnel, which would keep the process alive.
    const onSocket = (message: unknown): void => void (this.dialed = (message as { socket: Socket }).socket);
    subscribe("net.client.socket", onSocket);
    try {
      this.outgoing = open(this.silenceMs);
    } finally {
      unsubscribe("net.client.socket", onSocket);
    }
    this.beginStep();
    return this.outgoing
      .on("timeout", () => this.failSilent())
      .on("socket", (socket) => {
        this.cancelStep();
        if (socket.timeout !== this.silenceMs) socket.setTimeout(this.silenceMs);
      });
  }

  /** Must be called when the request has ended. */
  stop(): void {
    this.cancelStep();
    this.cancelWhole();
    this.listening?.[Symbol.dispose]();
  }

  private beginStep(): void {
    this.cancelStep();
    this.cancelStep = setDeadline(systemClock, () => this.failSilent(), this.silenceMs);
  }

  private failSilent(): void {
    this.fail(new Error(`no response for ${this.silenceMs / 1000} s`));
  }

  private fail(error: Error): void {
    this.expiry.reject(error);
    if (!this.outgoing?.socket) this.dialed?.destroy();
    this.outgoing?.destroy(error);
  }
}

function aborted(signal: AbortSignal): Error {
  return new Error("the request was aborted", { cause: toError(signal.reason) });
}
