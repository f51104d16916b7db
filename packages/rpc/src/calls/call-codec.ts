/**
 * The interface between a call and its message encoding: length-prefixed protobuf (`protobuf-codec.ts`) or JSON
 * (`json-codec.ts`).
 */

import type { CallAccount } from "@quorate/budget";
import type { DecodeLimits } from "@quorate/etcd-api";
import type { FullClock } from "@quorate/foundation";
import type { Decompress } from "./compression.ts";
import type { Route } from "./router.ts";
import type { RpcError } from "./rpc-error.ts";

/** Limits for splitting a stream into messages. */
export type FrameLimits = {
  /** Longest message, compressed or not. */
  readonly messageBytesMax: number;
  /** Elements of all lists of a message, for a codec whose decoder does not count them. Default: no limit. */
  readonly elementsMax?: number;
};

/** Splits received bytes into messages. */
export type MessageSource = {
  /** The number of buffered bytes. */
  readonly heldBytes: number;
  /** The length of the incomplete message, if its encoding announces that. */
  readonly announcedBytes?: number;
  /** Adds what arrived. @throws RpcError, OverloadError */
  push(bytes: Uint8Array): void;
  /**
   * Returns the next complete message, or null if more bytes are needed.
   * @throws RpcError
   */
  next(): Uint8Array | null;
  /** Drops the buffered bytes. */
  clear(): void;
};

/** Long work that yields periodically, so that the event loop can run. */
export type Steps<Result> = Generator<void, Result, void>;

/** Runs such work, one step per event-loop iteration. */
export async function runSteps<Result>(steps: Steps<Result>, clock: FullClock): Promise<Result> {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
    await new Promise<void>((resolve) => clock.defer(resolve));
  }
}

/** A message encoding. */
export type CallCodec = {
  /** Returns the message if the bytes are exactly one uncompressed message, and otherwise null. */
  only(bytes: Uint8Array, messageBytesMax: number): Uint8Array | null;
  /** The source charges the bytes that it holds to `account`. */
  makeSource(limits: FrameLimits, account: CallAccount, decompress: Decompress | null): MessageSource;
  /** @throws RpcError */
  decode(route: Route, bytes: Uint8Array, limits: DecodeLimits): object;
  encode(route: Route, message: object): Uint8Array;
  /** Decodes a large request in steps, so as not to block the event loop. Null for a small request. */
  decodeInParts(route: Route, bytes: Uint8Array): Steps<object> | null;
  /** Encodes a large response in steps, so as not to block the event loop. Null for a small response. */
  encodeInParts(route: Route, message: object): Steps<Uint8Array> | null;
  /** Prepares a unary response whose pieces are encoded only when they are taken. */
  encodeInPieces(route: Route, message: object): Steps<Iterable<Uint8Array>>;
  /** The request to use when the client sends none, or null if one is required. */
  readonly nothing: Uint8Array | null;
  /** The status for a client that half-closes before its message is complete. */
  incomplete(heldBytes: number): RpcError;
};
