/**
 * One HTTP/2 connection: dispatches its streams to calls or to plain HTTP, and handles keepalive and shutdown.
 */

import type { Socket } from "node:net";
import type { CallAccount } from "@quorate/budget";
import type { CancelTimer } from "@quorate/foundation";
import { acceptCall } from "../calls/accept-call.ts";
import type { CallEnvironment } from "../calls/call-environment.ts";
import type { CallConnection } from "../calls/call-wire.ts";
import { Http2Wire } from "../calls/http2-wire.ts";
import type { Router } from "../calls/router.ts";
import { encodeBlock } from "../http2/hpack-encoder.ts";
import { Http2Session, type SessionOwner } from "../http2/http2-session.ts";
import type { Http2Stream } from "../http2/http2-stream.ts";
import { isGrpc, type RequestHead } from "../http2/request-head.ts";
import type { SessionShare } from "../http2/session-limits.ts";
import type { RpcLimits } from "../rpc-limits.ts";
import type { RpcEventSink } from "./rpc-event.ts";

/** The state that a server's connections share. */
export type Http2Target = {
  readonly environment: CallEnvironment;
  /** Null: gRPC is not served here. */
  readonly router: Router | null;
  readonly limits: RpcLimits;
  readonly share: SessionShare;
  readonly emit: RpcEventSink;
  /** Serves plain HTTP streams. */
  readonly onPlainStream: (stream: Http2Stream, head: RequestHead, socket: Socket) => void;
};

const onlyPost = encodeBlock([
  [":status", "405"],
  ["allow", "POST"],
]);
/** For CONNECT. */
const notImplemented = encodeBlock([[":status", "501"]]);

/** The minimum interval between pings on a connection without calls. */
const idlePingMs = 7_200_000;

/** One connection. */
export class Http2Connection implements SessionOwner {
  /** Resolves when the connection has ended. */
  readonly closed: Promise<void>;
  private readonly target: Http2Target;
  private readonly caller: CallConnection;
  private readonly socket: Socket;
  private readonly pings: PingGuard;
  private readonly session: Http2Session;
  private readonly resolveClosed: () => void;
  private cancelKeepalive: CancelTimer | null = null;
  /** Holds what the socket buffers; opened when it first falls behind. */
  private backlog: CallAccount | null = null;
  private seenBytes = 0;
  private isClosed = false;

  /** Takes over a socket whose next bytes are, or should be, the preface of HTTP/2. */
  constructor(target: Http2Target, socket: Socket, caller: CallConnection) {
    const { limits } = target;
    this.target = target;
    this.caller = caller;
    this.socket = socket;
    this.pings = new PingGuard(limits.keepaliveMinMs, limits.pingStrikesMax);
    const { promise, resolve } = Promise.withResolvers<void>();
    this.closed = promise;
    this.resolveClosed = resolve;
    this.session = new Http2Session(socket, target.share, this);
  }

  /** Sends GOAWAY and closes after the open calls. Resolves when the client has seen the GOAWAY. */
  close(): Promise<void> {
    return this.session.leave();
  }

  /** Closes the connection at once. */
  destroy(): void {
    this.session.destroy();
  }

  onRequest(stream: Http2Stream, head: RequestHead): void {
    const { contentType } = head;
    const { router, environment, onPlainStream } = this.target;
    if (head.path === "") {
      stream.respond(notImplemented, true);
      return;
    }
    if (router === null || contentType === null || !isGrpc(contentType)) {
      onPlainStream(stream, head, this.socket);
      return;
    }
    if (head.method !== "POST") {
      stream.respond(onlyPost, true);
      return;
    }
    const wire = new Http2Wire(stream, this.target.limits.sinkBytesMax, contentType);
    const call = acceptCall(environment, router, head, this.caller, wire);
    if (call !== null) stream.attach(call);
  }

  onBacklog(bytes: number): void {
    if (this.isClosed) return;
    this.backlog ??= this.target.environment.budget.open(this.caller.peer);
    this.backlog.holdUnsent(bytes, this);
  }

  /** The bytes that the socket buffers. */
  get bufferedBytes(): number {
    return this.socket.writableLength;
  }

  abort(): void {
    this.destroy();
  }

  onReady(): void {
    this.scheduleKeepalive();
  }

  isPingTooMany(openStreams: number, hasSpoken: boolean): boolean {
    if (hasSpoken) this.pings.noteSent();
    if (!this.pings.isTooMany(this.target.environment.clock.now(), openStreams)) return false;
    this.target.emit({ kind: "too-many-pings", peer: this.caller.peer });
    return true;
  }

  onPong(): void {
    this.scheduleKeepalive();
  }

  onError(error: Error): void {
    this.target.emit({ kind: "client-refused", peer: this.caller.peer, what: error.message });
  }

  onClose(): void {
    this.isClosed = true;
    this.backlog?.close();
    this.cancelKeepalive?.();
    this.resolveClosed();
  }

  /** Pings an idle client. Any data since the last check counts as activity. */
  private scheduleKeepalive(): void {
    const { keepaliveIntervalMs } = this.target.limits;
    if (keepaliveIntervalMs === 0 || this.isClosed) return;
    this.cancelKeepalive?.();
    this.seenBytes = this.socket.bytesRead;
    this.cancelKeepalive = this.target.environment.clock.setTimer(() => {
      if (this.socket.bytesRead === this.seenBytes) this.ping();
      else this.scheduleKeepalive();
    }, keepaliveIntervalMs);
  }

  private ping(): void {
    this.cancelKeepalive = this.target.environment.clock.setTimer(() => {
      this.caller.isGivenUp = true;
      this.target.emit({ kind: "keepalive-failed", peer: this.caller.peer });
      this.destroy();
    }, this.target.limits.keepaliveTimeoutMs);
    this.session.ping();
  }
}

/**
 * Detects a client that pings too often, as other gRPC servers do. A ping within the minimum interval, or within two
 * hours if no call is open, is a strike. Sending HEADERS or DATA clears the strikes, because clients estimate
 * bandwidth with one ping per round trip while data flows.
 */
export class PingGuard {
  private readonly keepaliveMinMs: number;
  private readonly strikesMax: number;
  private lastPingMs = Number.NEGATIVE_INFINITY;
  private strikes = 0;
  private isForgiven = false;

  constructor(keepaliveMinMs: number, strikesMax: number) {
    this.keepaliveMinMs = keepaliveMinMs;
    this.strikesMax = strikesMax;
  }

  /** The server has sent headers or data since the last ping. */
  noteSent(): void {
    this.isForgiven = true;
  }

  /** Whether a ping at this time (monotonic) is one too many. */
  isTooMany(nowMs: number, openStreams: number): boolean {
    const sinceMs = nowMs - this.lastPingMs;
    this.lastPingMs = nowMs;
    if (this.isForgiven) {
      this.isForgiven = false;
      this.strikes = 0;
      return false;
    }
    if (sinceMs < (openStreams === 0 ? idlePingMs : this.keepaliveMinMs)) this.strikes++;
    return this.strikes > this.strikesMax;
  }
}
