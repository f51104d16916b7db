/**
 * The client's network seam: calls to one member, without retries or failover. Production uses gRPC (grpc-connection.ts). The simulator
 * passes its own implementation as the `dial` option.
 */

import type { Method } from "@quorate/etcd-api";
import type { ClientError } from "../client-error.ts";

/** The timeout and cancellation signal of one call. */
export type CallLimits = {
  /** Milliseconds; Infinity for streams. */
  readonly timeoutMs: number;
  readonly signal: AbortSignal | null;
};

/** The gRPC metadata of one call, by lowercase name. */
export type CallMetadata = Readonly<Record<string, string>>;

/** An open bidirectional stream. */
export type OpenStream<Request> = {
  /** Nothing happens if the stream has ended. */
  send(request: Request): void;
  /** Ends it. Its `onEnd` is not called any more. */
  cancel(): void;
};

/**
 * A bidirectional stream whose messages are read at the reader's pace; leaving the loop closes it. Throws
 * ClientError.
 */
export type DuplexStream<Request, Response> = AsyncIterable<Response> & {
  /** Nothing happens if the stream has ended. */
  send(request: Request): void;
  /** Half-closes the stream. The server may still respond. */
  end(): void;
  /** Ends it; a loop over it ends, too, without an error. */
  cancel(): void;
};

/** Receives the messages and the end of an open stream. */
export type StreamListener<Response> = {
  onMessage(response: Response): void;
  /** Called once when the stream ends without being cancelled. `error` is null after a normal end. */
  onEnd(error: ClientError | null): void;
};

/** A connection to one member. Every failure is a ClientError. `message` is the encoded request. */
export type Connection = {
  /** Resolves when the connection is established. If it rejects, nothing was sent. */
  ready(limits: CallLimits): Promise<void>;
  /** Sends one request and returns the response. Enforces `limits` itself. */
  unary<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    message: Buffer,
    metadata: CallMetadata,
    limits: CallLimits,
  ): Promise<Response>;
  /** Opens a bidirectional stream that pushes its responses to a listener. */
  open<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    metadata: CallMetadata,
    listener: StreamListener<Response>,
  ): OpenStream<Request>;
  /** Sends one request and yields the responses. */
  serverStream<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    message: Buffer,
    metadata: CallMetadata,
    signal: AbortSignal | null,
  ): AsyncGenerator<Response, void, undefined>;
  /** Opens a bidirectional stream whose responses the caller pulls. */
  duplex<Request extends object, Response extends object>(
    method: Method<Request, Response>,
    metadata: CallMetadata,
    signal: AbortSignal | null,
  ): DuplexStream<Request, Response>;
  /** Closes the connection. Unary calls in flight fail with `closed`, and streams stop without `onEnd`. */
  close(): void;
};
