/**
 * The interface between a call and its transport: an HTTP/2 stream (`http2-wire.ts`) or a gateway request
 * (`http/gateway.ts`).
 */

import type { RpcCode } from "./rpc-error.ts";

/** The connection of a call. */
export type CallConnection = {
  /** `address:port` of the client. */
  readonly peer: string;
  /** Common name of the client's verified certificate. */
  readonly certificateName: string | null;
  /** See `CallContext.isTrusted`. Default false. */
  readonly isTrusted?: boolean;
  /** How many times its rows a stream's message takes while it is encoded and sent; see `MemoryBudget.open`. */
  readonly responseCopies?: number;
  /** The server closed the connection after unanswered pings. The client may not have noticed. */
  isGivenUp?: boolean;
};

/** The operations of a call on its stream. They do nothing once the stream is closed. */
export type CallWire = {
  /**
   * Sends a prefixed message, after the response headers if it is the first. Returns false if the buffer is full;
   * `onDrain` follows.
   */
  write(frame: Uint8Array): boolean;
  /** Sends a part of the only message, which `end` completes. Returns false if the next must wait for `onDrain`. */
  writePiece?(bytes: Uint8Array): boolean;
  /** Ends the call: with a last message if there is one, then the status. */
  end(frame: Uint8Array | null, code: RpcCode, message: string): void;
  /** Pause and resume the delivery of received bytes. While paused, flow control stops the client. */
  pause(): void;
  resume(): void;
  /** Stops the client, or lets it continue. Unlike with `pause`, bytes that are on their way may still be delivered. */
  holdBack?(isHeld: boolean): void;
  /** The length of the request, if its headers announce that. */
  readonly announcedBytes?: number | undefined;
  /** Bytes that were written but not yet accepted by the connection. */
  readonly bufferedBytes: number;
  /** Whether the wire keeps no reference to a gRPC frame that it does not count as buffered. */
  readonly copiesFrames?: boolean;
  /** Drops those bytes and breaks the call, so that its client treats the outcome as unknown. */
  abort?(): void;
};

/** The callbacks of a call for events of its stream. */
export type CallReceiver = {
  /** Bytes of the request, in order; they belong to the call. */
  onBytes(bytes: Uint8Array): void;
  /** The client has sent everything. */
  onHalfClose(): void;
  /** There is room again. Called at least after `write` gave false. */
  onDrain(): void;
  /** The stream is closed, for any reason. This is the last callback. */
  onClose(): void;
};
