/**
 * The types that handlers use. They expose nothing of HTTP/2 or of a gRPC library, so handlers can run without a
 * socket.
 */

import type { CallAccount } from "@quorate/budget";
import type { Identity } from "./identity.ts";
import type { RpcError } from "./rpc-error.ts";

/** The caller and the parameters of one call. */
export type CallContext = {
  /** Full path of the method: `/etcdserverpb.KV/Range`. */
  readonly path: string;
  /** The first value of a metadata entry (lower-case name, no `-bin`), or null. */
  metadata(name: string): string | null;
  /** `address:port` of the client. */
  readonly peer: string;
  /** Common name of the verified client certificate. Null without one, and for gateway calls. */
  readonly certificateName: string | null;
  /** Whether the caller has a verified client certificate, or did not arrive at a client port. Default false. @internal */
  readonly isTrusted?: boolean;
  readonly via: "grpc" | "gateway" | "http";
  /** The client's timeout in milliseconds (from `grpc-timeout`), or null if it set none. */
  readonly timeoutMs: number | null;
  /** Aborted when the client cancels, the deadline passes, or the connection closes. Created on first use. */
  readonly signal: AbortSignal;
  /** Whether the server closed the connection after unanswered pings. The client may not have noticed. */
  readonly isGivenUp?: boolean;
  /** The call's part of the member's memory budget; without it, the call is not limited. @internal */
  readonly account?: CallAccount | undefined;
  /** The caller, as set by the admission check. Null if the caller is anonymous or authentication is disabled. */
  identity: Identity | null;
  /** Why the last message was rejected, on streams where that does not end the call (watch). */
  refusal: RpcError | null;
};

/** Handles a unary call. It may throw {@link RpcError}, or an error that the server's `toRpcError` can convert. */
export type UnaryHandler<Request, Response> = (
  request: Request,
  context: CallContext,
) => Response | Promise<Response>;

/** Caches the encoding of a message that is sent to many streams, by codec. The first stream fills it. */
export type SharedFrames = Map<object, Uint8Array>;

/** The response stream of a call. */
export type ResponseSink<Response> = {
  /**
   * Sends a message, unless the call has ended. Returns false if the buffer is full: await {@link drained} before the
   * next write.
   */
  write(message: Response, frames?: SharedFrames): boolean;
  /** Resolves when there is room again, or the call has ended. */
  drained(): Promise<void>;
  /** Bytes that were written but not yet accepted by the connection. */
  readonly bufferedBytes: number;
};

/** Handles a server-streaming call. The call ends when the promise settles. */
export type ServerStreamHandler<Request, Response> = (
  request: Request,
  context: CallContext,
  sink: ResponseSink<Response>,
) => Promise<void>;

/**
 * Handles a bidirectional call. `requests` ends when the client half-closes, and throws when the call is cancelled.
 * While the handler does not read it, flow control stops the client.
 */
export type DuplexHandler<Request, Response> = (
  requests: AsyncIterable<Request>,
  context: CallContext,
  sink: ResponseSink<Response>,
) => Promise<void>;
