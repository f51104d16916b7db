/**
 * Every limit and interval of the TCP transport, with its default.
 */

import { backoffMs } from "@quorate/foundation";
import type { Random } from "@quorate/raft";
import { TransportError } from "./transport-error.ts";
import { partBytesMin } from "./wire/frame.ts";

/** Bounds of one lane's queue towards one peer. */
export type QueueLimits = { readonly messagesMax: number; readonly bytesMax: number };

/** The limits and timeouts of a TCP transport. Times in milliseconds. */
export type TcpLimits = {
  /** The shortest delay before a redial; 5. */
  readonly backoffMinMs: number;
  /** The longest delay before the first redial; 50. It doubles with each failure, up to `backoffMaxMs`; 2000. */
  readonly backoffBaseMs: number;
  readonly backoffMaxMs: number;
  /** The TCP connect timeout; 200. After timeouts, this limit and the next grow up to fourfold. */
  readonly dialTimeoutMs: number;
  /** For TLS and handshake, on both sides; 500. */
  readonly handshakeTimeoutMs: number;
  /** The default timeout for a request's response; 500. */
  readonly requestTimeoutMs: number;
  /** TCP keep-alive, which finds dead peers of idle connections; 30 000. */
  readonly keepAliveMs: number;
  /** The ping interval; 100. */
  readonly heartbeatMs: number;
  /** A connection that receives nothing for this long is closed; at least four ping intervals. 1500. */
  readonly silenceMs: number;
  /** A connection that lasts this long counts as stable, and resets the back-off; 1000. */
  readonly stableMs: number;
  /** Payload of one received frame; 1 MiB. */
  readonly frameBytesMax: number;
  /** The payload size of a sent frame, up to which small messages are batched; 64 KiB. */
  readonly chunkBytes: number;
  /** A message, request or response; 64 MiB. */
  readonly unitBytesMax: number;
  /** Requests and responses up to this size take the urgent lane; 4 KiB. */
  readonly urgentUnitBytesMax: number;
  readonly urgentQueue: QueueLimits;
  readonly bulkQueue: QueueLimits;
  /** Pending requests from this member to one peer; 4096. */
  readonly requestsPendingMax: number;
  /** Concurrent requests from one peer in this member's handler; 256. */
  readonly requestsServedMax: number;
  /** Connections whose handshake is not complete; 64. */
  readonly unauthenticatedMax: number;
  /** Unannounced members that are admitted; 16. */
  readonly provisionalPeersMax: number;
  /** Inquiries that are served concurrently; 4. */
  readonly inquiriesMax: number;
  /** Inquiries that are served per second; 20. */
  readonly inquiriesPerSecondMax: number;
  /** The timeout for an inquiry's response, on both sides; 3000. */
  readonly inquiryTimeoutMs: number;
  /** A snapshot's bytes per second to one peer; Infinity. */
  readonly snapshotBytesPerSecond: number;
  /** Bytes of a snapshot that may wait to be stored before the socket is paused, and between two progress reports; 1 MiB. */
  readonly snapshotWindowBytes: number;
  /** Snapshots that are received at the same time; 2. */
  readonly snapshotsReceivedMax: number;
  /** Connections in a row without any progress before a snapshot fails; 8. */
  readonly snapshotAttemptsMax: number;
  /** A connection that has bytes to send but sent none for so long is closed; 10 000. */
  readonly stallMs: number;
};

const mebibyte = 1 << 20;

/** The default limits of a TCP transport. */
export const tcpLimitsDefault: TcpLimits = Object.freeze({
  dialTimeoutMs: 200,
  handshakeTimeoutMs: 500,
  requestTimeoutMs: 500,
  keepAliveMs: 30_000,
  heartbeatMs: 100,
  silenceMs: 1500,
  stableMs: 1000,
  backoffMinMs: 5,
  backoffBaseMs: 50,
  backoffMaxMs: 2000,
  frameBytesMax: mebibyte,
  chunkBytes: 64 * 1024,
  unitBytesMax: 64 * mebibyte,
  urgentUnitBytesMax: 4096,
  urgentQueue: Object.freeze({ messagesMax: 4096, bytesMax: mebibyte }),
  bulkQueue: Object.freeze({ messagesMax: 16_384, bytesMax: 64 * mebibyte }),
  requestsPendingMax: 4096,
  requestsServedMax: 256,
  unauthenticatedMax: 64,
  provisionalPeersMax: 16,
  inquiriesMax: 4,
  inquiriesPerSecondMax: 20,
  inquiryTimeoutMs: 3000,
  snapshotBytesPerSecond: Number.POSITIVE_INFINITY,
  snapshotWindowBytes: mebibyte,
  snapshotsReceivedMax: 2,
  snapshotAttemptsMax: 8,
  stallMs: 10_000,
});

/** Completes limits by the defaults. @throws TransportError `config` on impossible ones. */
export function completeLimits(limits: Partial<TcpLimits>): TcpLimits {
  const all: TcpLimits = { ...tcpLimitsDefault, ...limits };
  for (const [name, value] of Object.entries(all)) {
    for (const bound of typeof value === "number" ? [value] : Object.values(value)) {
      require(bound > 0, `${name} must be positive, not ${bound}`);
    }
  }
  require(all.chunkBytes >= partBytesMin, `chunkBytes must be at least ${partBytesMin}`);
  require(all.chunkBytes <=
    all.frameBytesMax, "chunkBytes must not exceed frameBytesMax: peers would reject the frames");
  require(all.frameBytesMax <= all.unitBytesMax, "frameBytesMax must not exceed unitBytesMax");
  require(all.silenceMs >=
    4 * all.heartbeatMs, "silenceMs must be at least four times heartbeatMs: pings may be late");
  require(all.backoffMinMs <= all.backoffBaseMs, "backoffMinMs must not exceed backoffBaseMs");
  require(all.backoffBaseMs <= all.backoffMaxMs, "backoffBaseMs must not exceed backoffMaxMs");
  return all;
}

function require(holds: boolean, message: string): void {
  if (!holds) throw new TransportError("config", message, false);
}

/** The delay after `failures` consecutive failures, counted from 1: whole milliseconds, with full jitter above `backoffMinMs`. */
export function redialDelayMs(failures: number, limits: TcpLimits, random: Random): number {
  const ceilingMs = backoffMs(failures, { firstMs: limits.backoffBaseMs, maxMs: limits.backoffMaxMs });
  return limits.backoffMinMs + random.below(Math.floor(ceilingMs - limits.backoffMinMs) + 1);
}
