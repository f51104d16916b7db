/**
 * The errors that the transport reports to its callers, and those for malformed received bytes.
 */

/**
 * Why a request or a start failed:
 *
 * - `unreachable`: there is no connection to the peer, or it closed before the response arrived.
 * - `timeout`: no response in time.
 * - `refused`: the peer does not serve it (no handler, too busy, isolated), or it or this member has too many in
 *   flight.
 * - `failed`: the peer's handler threw; the message is its message.
 * - `too-large`: the request or its response exceeds `unitBytesMax`.
 * - `closed`: this transport is closed or isolated.
 * - `config`: an option is invalid; the message names it and gives the reason.
 */
export type TransportErrorCode =
  "unreachable" | "timeout" | "refused" | "failed" | "too-large" | "closed" | "config";

/** A failed request, or options that cannot work. */
export class TransportError extends Error {
  readonly code: TransportErrorCode;
  /**
   * Whether the peer may have acted on the request. `false` guarantees that the peer never received it, or rejected it
   * unprocessed.
   */
  readonly indefinite: boolean;

  constructor(code: TransportErrorCode, message: string, indefinite: boolean) {
    super(message);
    this.name = "TransportError";
    this.code = code;
    this.indefinite = indefinite;
  }
}

/** A request that certainly was not sent. */
export function rejected(code: TransportErrorCode, message: string): Promise<never> {
  return Promise.reject(new TransportError(code, message, false));
}

/**
 * What is wrong with received bytes:
 *
 * - `garbage`: not a handshake of this protocol.
 * - `oversized`: a length above its limit.
 * - `corrupt`: the checksum does not match, or a content that no member encodes.
 * - `bad-sequence`: a frame is missing or duplicated.
 * - `bad-frame`: an unknown type, another connection's lane, reserved bits.
 * - `forbidden`: well formed, but the peer is not allowed to send it.
 */
export type WireFault = "garbage" | "oversized" | "corrupt" | "bad-sequence" | "bad-frame" | "forbidden";

/** The received bytes are invalid. The connection that carried them is closed. */
export class WireError extends Error {
  readonly fault: WireFault;

  constructor(fault: WireFault, message: string) {
    super(message);
    this.name = "WireError";
    this.fault = fault;
  }
}

/** Makes the error of undecodable content. */
export function corrupt(message: string): WireError {
  return new WireError("corrupt", message);
}
