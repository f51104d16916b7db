/**
 * The limits of an HTTP/2 connection, and the state that a server's connections share.
 */

import type { FullClock, Rate } from "@quorate/foundation";
import type { BufferPool } from "./frame-writer.ts";
import type { CommonResponse } from "./hpack-encoder.ts";

/** Sizes in bytes, times in milliseconds. */
export type SessionLimits = {
  /** Flow-control windows for receiving, per stream and per connection. */
  readonly streamWindowBytes: number;
  readonly connectionWindowBytes: number;
  readonly streamsPerConnectionMax: number;
  /** All header fields of a request, as RFC 9113 §6.5.2 counts them; also the bytes of their block. */
  readonly headerBytesMax: number;
  /** Time for the client's SETTINGS and its acknowledgement of ours. */
  readonly handshakeMs: number;
  /** Burst and rate of stream resets that a client may send or cause. */
  readonly streamResetsMax: number;
  readonly streamResetsPerSecond: number;
};

/** The state that all sessions of a server share. */
export type SessionShare = {
  readonly clock: FullClock;
  readonly limits: SessionLimits;
  readonly pool: BufferPool;
  readonly usual: CommonResponse;
  /** What a new connection may send on a stream before the server admits more. Default: the stream's whole window. */
  readonly usualWindowBytes?: () => number;
};

/** Frames without effect: SETTINGS, PRIORITY, unknown ones, empty DATA. */
export const idleFrameRate: Rate = { perSecond: 1000, burst: 10_000 };
/** How long a client may take to acknowledge the ping before the final GOAWAY, and then to close its side. */
export const leaveMs = 1000;
/** The window of a new stream while its connection has streams that are held back. Requests up to this size are never held back. */
export const narrowWindowBytes = 2048;
