/**
 * Requests between members, outside Raft: this member's pending requests, and the peers' requests that it is serving.
 * Both transports share this code, so that requests complete and fail identically on both.
 */

import { type CancelTimer, type Clock, errorMessage, setDeadline } from "@quorate/foundation";
import type { NodeId } from "@quorate/raft";
import type { TransportHandlers } from "./transport.ts";
import { TransportError } from "./transport-error.ts";
import { type RequestPayload, type ResponsePayload, ResponseStatus, shorten } from "./wire/payload.ts";

type Pending = {
  readonly peer: NodeId;
  readonly resolve: (bytes: Uint8Array) => void;
  readonly reject: (error: TransportError) => void;
  readonly cancelTimer: CancelTimer;
  /** The connection that the request was written to; null while the peer cannot have seen it. */
  carrier: object | null;
};

const utf8Decoder = new TextDecoder();

/** This member's pending requests. */
export class RequestTable {
  private readonly clock: Clock;
  private readonly pendingMax: number;
  private readonly pending: Map<number, Pending> = new Map();
  /** Pending requests per peer, so that a silent peer cannot block requests to others. */
  private readonly counts: Map<NodeId, number> = new Map();
  private lastId = 0;

  constructor(clock: Clock, pendingMax: number) {
    this.clock = clock;
    this.pendingMax = pendingMax;
  }

  /** How many wait for this peer. */
  count(peer: NodeId): number {
    return this.counts.get(peer) ?? 0;
  }

  /**
   * Registers a request and calls `send`, which returns whether it could queue it. `onTimeout` is called when the
   * request times out, to remove it from its queue. For `inferred`, see `RequestOptions`.
   */
  open(
    peer: NodeId,
    timeoutMs: number,
    send: (id: number) => boolean,
    onTimeout: (id: number) => void,
    inferred?: Promise<Uint8Array>,
  ): Promise<Uint8Array> {
    const count = this.count(peer);
    if (count >= this.pendingMax) {
      const message = `${count} requests to member ${peer} are already pending`;
      return Promise.reject(new TransportError("refused", message, false));
    }
    const id = ++this.lastId;
    return new Promise((resolve, reject) => {
      const timeOut = (): void => {
        onTimeout(id);
        this.fail(id, "timeout", `member ${peer} did not respond within ${timeoutMs} ms`);
      };
      const cancelTimer = setDeadline(this.clock, timeOut, timeoutMs);
      this.pending.set(id, { peer, resolve, reject, cancelTimer, carrier: null });
      this.counts.set(peer, count + 1);
      void inferred?.then((bytes) => this.take(id)?.resolve(bytes));
      if (!send(id)) this.fail(id, "unreachable", `there is no connection to member ${peer}`);
    });
  }

  /** Records that the request was written, so the peer may have received it. */
  markSent(id: number, carrier: object): void {
    const pending = this.pending.get(id);
    if (pending !== undefined) pending.carrier = carrier;
  }

  /**
   * Settles a request with the peer's response. Unknown IDs (already timed out) and responses from other peers are
   * ignored.
   */
  settle(peer: NodeId, response: ResponsePayload): void {
    const pending = this.pending.get(response.id);
    if (pending === undefined || pending.peer !== peer) return;
    if (response.status === ResponseStatus.ok) {
      this.take(response.id)?.resolve(response.bytes);
      return;
    }
    const message = utf8Decoder.decode(response.bytes);
    if (response.status === ResponseStatus.refused) {
      this.take(response.id)?.reject(new TransportError("refused", message, false));
    } else {
      this.fail(response.id, response.status === ResponseStatus.tooLarge ? "too-large" : "failed", message);
    }
  }

  /** Fails a request. The outcome is indeterminate if it was already written. */
  fail(
    id: number,
    code: "unreachable" | "timeout" | "failed" | "too-large" | "closed",
    message: string,
  ): void {
    const pending = this.take(id);
    pending?.reject(new TransportError(code, message, pending.carrier !== null));
  }

  /** Fails all that were written to a carrier that broke. */
  failCarrier(carrier: object, message: string): void {
    for (const [id, pending] of this.pending) {
      if (pending.carrier === carrier) this.fail(id, "unreachable", message);
    }
  }

  /** Fails all. */
  failAll(message: string): void {
    for (const id of this.pending.keys()) this.fail(id, "closed", message);
  }

  private take(id: number): Pending | undefined {
    const pending = this.pending.get(id);
    if (pending === undefined) return undefined;
    this.pending.delete(id);
    const left = this.count(pending.peer) - 1;
    if (left === 0) this.counts.delete(pending.peer);
    else this.counts.set(pending.peer, left);
    pending.cancelTimer();
    return pending;
  }
}

export type RequestServerLimits = { readonly servedMax: number; readonly responseBytesMax: number };

const utf8Encoder = new TextEncoder();

/** Serves the requests of one peer: runs the member's handler, within bounds, and turns whatever happens into a response. */
export class RequestServer {
  private readonly peer: NodeId;
  private readonly limits: RequestServerLimits;
  private served = 0;

  constructor(peer: NodeId, limits: RequestServerLimits) {
    this.peer = peer;
    this.limits = limits;
  }

  /** Calls `respond` once, unless the handler omits the response; immediately if too many requests are in progress. */
  serve(
    request: RequestPayload,
    handlers: TransportHandlers,
    respond: (response: ResponsePayload) => void,
  ): void {
    const { id } = request;
    if (this.served >= this.limits.servedMax) {
      respond(
        problem(id, ResponseStatus.refused, `${this.limits.servedMax} requests are already in progress`),
      );
      return;
    }
    this.served++;
    const end = (response: ResponsePayload | null): void => {
      this.served--;
      if (response !== null) respond(response);
    };
    let isOmitted = false;
    const omit = (): void => void (isOmitted = true);
    handlers.onRequest(this.peer, request.kind, request.bytes, request.timeoutMs, omit).then(
      (bytes) => end(isOmitted ? null : this.answer(id, bytes)),
      (error: unknown) => end(explain(id, error)),
    );
  }

  private answer(id: number, bytes: Uint8Array): ResponsePayload {
    if (bytes.length > this.limits.responseBytesMax) {
      return problem(id, ResponseStatus.tooLarge, `a response of ${bytes.length} bytes is too large`);
    }
    return { id, status: ResponseStatus.ok, bytes };
  }
}

function explain(id: number, error: unknown): ResponsePayload {
  const message = errorMessage(error);
  const refused = error instanceof TransportError && error.code === "refused";
  return problem(id, refused ? ResponseStatus.refused : ResponseStatus.failed, message);
}

function problem(id: number, status: ResponseStatus, message: string): ResponsePayload {
  return { id, status, bytes: utf8Encoder.encode(shorten(message)) };
}
