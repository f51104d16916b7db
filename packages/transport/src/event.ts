/**
 * Transport events for operators: plain data, passed to one optional sink.
 *
 * The sink is called synchronously; it must not throw and must not call back into the transport.
 */

import type { NodeId } from "@quorate/raft";
import type { RefusalCauseName } from "./connections/admission.ts";
import type { WireFault } from "./transport-error.ts";
import type { LaneName } from "./wire/lane.ts";

/** The direction of a connection: `out` if this member dialed. */
export type Direction = "in" | "out";

/**
 * Why a connection closed or could not be established, in addition to the wire faults:
 *
 * - `closed`: the peer closed it.
 * - `error`: an operating system error; the text has its code.
 * - `silent`: nothing was received for `silenceMs`.
 * - `timeout`: it was not established in time.
 * - `refused`: the peer's handshake refused it.
 * - `superseded`: the peer opened a new one.
 * - `too-much`: more connections or bytes than an unauthenticated peer may have.
 * - `local`: this member closed it: the peer was removed, moved or isolated, or the transport is closing.
 */
export type DisconnectCause =
  WireFault | "closed" | "error" | "silent" | "timeout" | "refused" | "superseded" | "too-much" | "local";

/** A complete snapshot. */
export type SnapshotEnd = { readonly peer: NodeId; readonly id: string; readonly totalBytes: number };

/** The start of a snapshot transfer. The offset is above 0 if it is resumed. */
export type SnapshotBegin = SnapshotEnd & { readonly offset: number };

/** An event. `text` is for people. */
export type TransportEvent =
  | {
      readonly kind: "connected";
      readonly peer: NodeId;
      readonly lane: LaneName;
      readonly direction: Direction;
      readonly address: string;
      readonly version: number;
      readonly incarnation: number;
    }
  | {
      readonly kind: "disconnected";
      readonly peer: NodeId;
      readonly lane: LaneName;
      readonly direction: Direction;
      readonly cause: DisconnectCause;
      readonly text: string;
    }
  | {
      readonly kind: "dial-failed";
      readonly peer: NodeId;
      readonly lane: LaneName;
      readonly address: string;
      readonly cause: DisconnectCause;
      readonly text: string;
      readonly retryMs: number;
    }
  /** A connected peer's host name still does not resolve. Repeated every 30 seconds. */
  | {
      readonly kind: "name-unresolved";
      readonly peer: NodeId;
      readonly address: string;
      readonly text: string;
    }
  /** This member refused a peer's connection. `peer` is the ID that the peer claimed. */
  | {
      readonly kind: "peer-refused";
      readonly peer: NodeId;
      readonly address: string;
      /** The addresses that the peer advertised, if its hello had any. */
      readonly advertised?: readonly string[];
      readonly cause: RefusalCauseName;
      /** See "Admission" in the README. @internal */
      readonly code?: string;
      readonly text: string;
      readonly remedy: string;
    }
  /** A peer refused this member. */
  | {
      readonly kind: "refused-by-peer";
      readonly peer: NodeId;
      readonly address: string;
      readonly cause: RefusalCauseName | "unknown";
      /** See "Admission" in the README. @internal */
      readonly code?: string;
      readonly text: string;
      readonly remedy: string;
    }
  /** A process without a member identity sent an inquiry; `text` describes the result. */
  | {
      readonly kind: "inquiry-answered" | "inquiry-refused";
      readonly address: string;
      readonly text: string;
    }
  /** An incoming connection did not complete its handshake. */
  | {
      readonly kind: "stranger-dropped";
      readonly address: string;
      readonly cause: DisconnectCause;
      readonly text: string;
    }
  | {
      readonly kind: "peer-restarted";
      readonly peer: NodeId;
      readonly before: number;
      readonly incarnation: number;
    }
  /** Messages were dropped: the queue was full, or one of them exceeds `unitBytesMax`. */
  | {
      readonly kind: "messages-dropped";
      readonly peer: NodeId;
      readonly lane: LaneName;
      readonly cause: "queue-full" | "too-large";
      readonly count: number;
    }
  | { readonly kind: "tls-reloaded"; readonly subject: string; readonly validTo: string }
  | { readonly kind: "tls-reload-failed"; readonly text: string }
  /** A certificate is now in use. For a file with several CAs, this is the one that expires first. */
  | { readonly kind: "tls-in-use"; readonly file: string; readonly notAfterMs: number }
  /** The files are in use, but need an operator's attention. */
  | { readonly kind: "tls-warning"; readonly text: string }
  | ({ readonly kind: "snapshot-sending" } & SnapshotBegin)
  | ({ readonly kind: "snapshot-receiving" } & SnapshotBegin)
  | ({ readonly kind: "snapshot-sent" } & SnapshotEnd)
  | ({ readonly kind: "snapshot-received" } & SnapshotEnd)
  | {
      readonly kind: "snapshot-failed";
      readonly peer: NodeId;
      readonly direction: Direction;
      readonly text: string;
    };

/** Receives every event. */
export type TransportEventSink = (event: TransportEvent) => void;
