/**
 * The Transport seam: the only network interface of a member's loop.
 *
 * `TcpTransport` and `MemoryNetwork` implement it; `test/transport-contract.ts` specifies the behaviour of both.
 */

import type { Clock } from "@quorate/foundation";
import type { Message, MessageType, NodeId, Snapshot } from "@quorate/raft";

/** The addresses of members: `host:port`, IPv6 in brackets; several addresses are tried in rotation. */
export type PeerAddresses = ReadonlyMap<NodeId, readonly string[]>;

/**
 * A member's handlers for incoming traffic. Handlers are never called from inside a call to the transport, so that they
 * may call it, and a caller need not expect to be called back. What they throw is the member's fault and is not caught.
 */
export type TransportHandlers = {
  /** Receives a validated message (README, invariant 6). Entry data are views: copy them to keep them for long. */
  onMessage(message: Message): void;
  /** Messages to this peer were or may have been lost. For the core's MsgUnreachable; may be called repeatedly. */
  onUnreachable(peer: NodeId): void;
  /** A snapshot to this peer arrived, or failed for good. For the core's MsgSnapStatus. */
  onSnapshotResult(peer: NodeId, ok: boolean): void;
  /** Receives a peer's {@link Transport.note}. Optional. */
  onNote?(peer: NodeId, bytes: Uint8Array): void;
  /** How much of a snapshot the peer has stored. */
  onSnapshotProgress(peer: NodeId, storedBytes: number, totalBytes: number): void;
  /**
   * Handles a request. Rejecting with a TransportError `refused` gives the caller a definite error, and so guarantees
   * that nothing was done. Any other rejection becomes `failed` with its message, which is indefinite.
   *
   * A handler calls `omitResponse`, if the transport passes it, when its caller will infer the response from other messages. An error is
   * sent regardless.
   */
  onRequest(
    peer: NodeId,
    kind: number,
    bytes: Uint8Array,
    timeoutMs: number,
    omitResponse?: () => void,
  ): Promise<Uint8Array>;
  /**
   * Handles an inquiry, the only request that a process without a member identity may send. Optional. The message of
   * any failure, including a TransportError `refused`, reaches the caller.
   */
  onInquiry?(bytes: Uint8Array): Promise<Uint8Array>;
  /**
   * Like `onInquiry`, while this member is isolated and only its operator needs to reach it. If absent, all inquiries
   * are refused.
   */
  onIsolatedInquiry?(bytes: Uint8Array): Promise<Uint8Array>;
  /** Null if this member sends no snapshots: every MsgSnap then fails. */
  readonly snapshotSource: SnapshotSource | null;
  /** Null if the member accepts no snapshots. */
  readonly snapshotSink: SnapshotSink | null;
};

/** Options of a request. */
export type RequestOptions = {
  /** How long to wait for the response; the transport's default if absent. */
  readonly timeoutMs?: number;
  /** Ends the request in place of a response that the peer may omit. Must not reject. @internal */
  readonly inferred?: Promise<Uint8Array>;
};

/** One lane's queue towards a peer. */
export type QueueStats = { readonly messages: number; readonly bytes: number };

/** Connection statistics of a peer. Times in milliseconds. */
export type PeerStats = {
  /** Whether the urgent lane to the peer is connected. */
  readonly connected: boolean;
  /** The latest round trip that was measured; null before the first. */
  readonly roundTripMs: number | null;
  /** Smoothed round trip and its deviation; null before the first. */
  readonly srttMs: number | null;
  readonly rttvarMs: number | null;
  /** How far the peer's wall clock is ahead of ours, ± the uncertainty; null while unknown. */
  readonly clockOffsetMs: number | null;
  readonly clockUncertaintyMs: number | null;
  /** The peer's wall clock now; null while unknown. Unlike the offset, this stays right when our own wall clock jumps. */
  readonly wallMs: number | null;
  /** The monotonic time of the last input from the peer; null if there was none. */
  readonly lastHeardAtMs: number | null;
  /**
   * The same for the peer's own messages and for its responses, separately: on a one-way link only one of them
   * advances.
   */
  readonly spokeAtMs: number | null;
  readonly answeredAtMs: number | null;
  /** Changes with every restart of the peer; null while unknown. */
  readonly incarnation: number | null;
  /** Protocol version spoken; null while unknown. */
  readonly protocolVersion: number | null;
  readonly urgentQueue: QueueStats;
  readonly bulkQueue: QueueStats;
  readonly sentBytes: number;
  readonly receivedBytes: number;
  /** Messages dropped because a queue was full, or a connection was lost or missing. */
  readonly droppedMessages: number;
  readonly requestsPending: number;
};

/** A member's end of the network. */
export type Transport = {
  /**
   * True if `send` delivers `Message.clusterIncarnation`. Otherwise a member also puts that value in `Message.vote`, which
   * a custom transport that does not know the field still delivers.
   */
  readonly deliversClusterIncarnation?: boolean;
  /** Gives the transport its handlers and starts it. Once. */
  start(handlers: TransportHandlers): void;
  /**
   * Sends each message to its `to`, without confirmation. Never waits and never fails: a message that cannot be sent is
   * dropped and reported through `onUnreachable`. Messages and their entries must not be modified afterwards.
   *
   * @throws RangeError for a message that is not addressed to a peer, which is a programming error.
   */
  send(messages: readonly Message[]): void;
  /**
   * Sends a peer a note about the messages sent after this call. The note arrives before any later message of this
   * type, or not at all.
   */
  note(peer: NodeId, type: MessageType, bytes: Uint8Array): void;
  /** Sets the other members. Links to members that are not listed are closed; an entry for this member is ignored. */
  setPeers(peers: PeerAddresses): void;
  /** The addresses at which a peer is dialed now. Empty if the peer is unknown, or the transport dials nobody. */
  addressesOf(peer: NodeId): readonly string[];
  /**
   * Marks a member as permanently removed: its links are closed, and its connections are refused from now on. This
   * cannot be undone for an ID.
   */
  tombstone(peer: NodeId): void;
  /**
   * Declares that this cluster replaced one that lost its majority. Members of that cluster are refused as removed, and
   * so learn that they must stop.
   */
  renounce(clusterId: bigint): void;
  /**
   * Sends a request to a peer. `kind` is a small number whose meaning the members agree on. `bytes` must not be
   * modified until the response arrives.
   *
   * @throws TransportError; its `indefinite` indicates whether the peer may have acted.
   */
  request(peer: NodeId, kind: number, bytes: Uint8Array, options?: RequestOptions): Promise<Uint8Array>;
  /** All peers that are known, provisional ones included. */
  peers(): readonly NodeId[];
  /** A peer's statistics, or null if the peer is unknown. */
  stats(peer: NodeId): PeerStats | null;
  /**
   * Begins a rest of the member, whose `timers` then drive the pings; null ends it. Meanwhile each peer is heard at least every 1.5 s,
   * and no link is closed for silence, because the member ends its rest first. @internal
   */
  rest(timers: Pick<Clock, "setTimer"> | null): void;
  /** Pings these peers, and no others, as seldom as during a rest. The member takes a silent peer out of the set. @internal */
  quieten?(peers: ReadonlySet<NodeId>): void;
  /** Partitions this member from its peers in both directions, or reconnects it. */
  isolate(on: boolean): void;
  /**
   * Closes all links. Pending requests fail, and no handler is called any more. Resolves when neither source nor sink
   * is in use: what they read and write may be closed then.
   */
  close(): Promise<void>;
};

/** Longest id of a snapshot, in bytes of UTF-8, and longest checksum. */
export const snapshotIdBytesMax = 200;
export const snapshotChecksumBytesMax = 64;

/** Opens what a `MsgSnap` refers to. */
export type SnapshotSource = {
  /**
   * Opens the content behind `snapshot.data`. It must stay readable and unchanged until the reader is closed.
   * A rejection fails the transfer.
   */
  open(peer: NodeId, snapshot: Snapshot): Promise<SnapshotReader>;
};

/** Open content of a snapshot. */
export type SnapshotReader = {
  /** Identifies a transfer to resume. The same ID and checksum must mean the same bytes. */
  readonly id: string;
  readonly totalBytes: number;
  /** The checksum of the whole content, by a method on which source and sink agree; the transport only carries it. */
  readonly checksum: Uint8Array;
  /** Between 1 and `bytesMax` bytes from `offset`, which is below `totalBytes`. */
  read(offset: number, bytesMax: number): Promise<Uint8Array>;
  close(): Promise<void>;
};

/** A snapshot that a peer offers to send. */
export type SnapshotOffer = {
  readonly id: string;
  readonly totalBytes: number;
  readonly checksum: Uint8Array;
  /** Metadata and reference, as the sender's message has them. */
  readonly snapshot: Snapshot;
};

/** Stores what peers send. */
export type SnapshotSink = {
  /**
   * Starts or resumes a transfer. A rejection declines the offer, and its message is passed to the sender. Only one
   * writer per ID is open at a time.
   */
  begin(peer: NodeId, offer: SnapshotOffer): Promise<SnapshotWriter>;
};

/** A snapshot that is being received. */
export type SnapshotWriter = {
  /** How many bytes of this exact content are already stored; the transfer resumes there. */
  readonly receivedBytes: number;
  /** Stores the next bytes. One call at a time. The bytes are the writer's until it resolves. */
  write(bytes: Uint8Array): Promise<void>;
  /**
   * Verifies the snapshot against its checksum and makes it durable. On a mismatch it discards the data and rejects, so
   * that the next attempt starts from the beginning.
   */
  finish(): Promise<void>;
  /** Ends without finishing; what was stored is kept for a later `begin`. Called once, after everything else. */
  close(): Promise<void>;
};
