/**
 * A member's endpoint on a {@link file://./memory-network.ts MemoryNetwork}.
 */

import type { CancelTimer, Clock, WallClock } from "@quorate/foundation";
import { ByteWriter } from "@quorate/foundation/bytes";
import { type Message, MessageType, type NodeId } from "@quorate/raft";
import { parseAddress } from "../address.ts";
import { completeLimits, type TcpLimits } from "../limits.ts";
import { PeerMeasurement } from "../measurement.ts";
import { RequestServer, RequestTable } from "../requests.ts";
import type {
  PeerAddresses,
  PeerStats,
  QueueStats,
  RequestOptions,
  SnapshotSink,
  SnapshotSource,
  SnapshotWriter,
  Transport,
  TransportHandlers,
} from "../transport.ts";
import { rejected } from "../transport-error.ts";
import { protocolVersions } from "../wire/handshake.ts";
import { Lane, laneOf, noteLaneOf } from "../wire/lane.ts";
import { decodeMessage, encodeMessage, messageBytes } from "../wire/message-codec.ts";
import { checkInbound, checkOutbound } from "../wire/message-rules.ts";
import {
  decodePing,
  decodePong,
  decodeRequest,
  decodeResponse,
  encodePing,
  encodePong,
  encodeRequest,
  encodeResponse,
  envelopeBytesMax,
  type ResponsePayload,
} from "../wire/payload.ts";
import {
  type Envelope,
  type EnvelopeKind,
  isOpen,
  type LinkReceiver,
  type MemoryLink,
  type MemoryLinks,
} from "./memory-links.ts";

/** Options of a `MemoryTransport`. */
export type MemoryTransportOptions = {
  readonly self: NodeId;
  readonly incarnation: number;
  /** For timeouts, heartbeats, and for calling handlers outside of calls. */
  readonly clock: Clock;
  readonly wallNow: WallClock;
  readonly tombstones?: Iterable<NodeId>;
  /** The same bounds as over TCP, as far as they apply here. */
  readonly limits?: Partial<TcpLimits>;
};

/** One writer for all: encoding is synchronous and does not nest. */
const encoder = new ByteWriter();

/** One member's transport on a `MemoryNetwork`. */
export class MemoryTransport implements Transport, LinkReceiver {
  readonly deliversClusterIncarnation = true;
  readonly self: NodeId;
  readonly incarnation: number;
  private readonly links: MemoryLinks;
  private readonly onClosed: () => void;
  private readonly options: MemoryTransportOptions;
  private readonly limits: TcpLimits;
  private readonly requests: RequestTable;
  /** Excludes tombstoned peers. */
  private readonly peersById: Map<NodeId, MemoryPeer> = new Map();
  private readonly tombstones: Set<NodeId>;
  private readonly unreachable: Set<NodeId> = new Set();
  /** What aborts each incoming snapshot transfer, and its sender. */
  private readonly incoming: Map<() => void, MemoryTransport> = new Map();
  /** The receivers' writers of the snapshots that this end is sending. */
  private readonly outgoing: Map<SnapshotWriter, Message> = new Map();
  private handlers: TransportHandlers | null = null;
  private cancelTick: CancelTimer = () => {};
  /** Null unless the member rests. */
  private restTimers: Pick<Clock, "setTimer"> | null = null;
  private isolated = false;
  private closed = false;

  /**
   * Only {@link file://./memory-network.ts MemoryNetwork.attach} calls this; `onClosed` notifies it when the transport
   * closes.
   */
  constructor(links: MemoryLinks, options: MemoryTransportOptions, onClosed: () => void) {
    this.self = options.self;
    this.incarnation = options.incarnation;
    this.links = links;
    this.onClosed = onClosed;
    this.options = options;
    this.limits = completeLimits(options.limits ?? {});
    this.requests = new RequestTable(options.clock, this.limits.requestsPendingMax);
    this.tombstones = new Set(options.tombstones ?? []);
  }

  start(handlers: TransportHandlers): void {
    if (this.handlers !== null || this.closed) throw new RangeError("the transport was already started");
    this.handlers = handlers;
    this.scheduleTick();
  }

  send(messages: readonly Message[]): void {
    for (const message of messages) checkOutbound(message, this.self);
    if (this.closed) return;
    for (const message of messages) {
      const { to, type } = message;
      const bytesMax = messageBytes(message);
      const tooLarge = type !== MessageType.MsgSnap && bytesMax > this.limits.unitBytesMax;
      const peer = this.peersById.get(to);
      if (tooLarge || peer === undefined || !this.isOpen(peer.link)) {
        this.noteLost(to, type === MessageType.MsgSnap ? "snapshot" : "message");
        continue;
      }
      encoder.begin(bytesMax);
      encodeMessage(encoder, message);
      const lane = laneOf(type);
      this.dispatch(lane === Lane.snapshot ? "snapshot" : "message", peer, lane, encoder.handOver());
    }
  }

  note(id: NodeId, type: MessageType, bytes: Uint8Array): void {
    const peer = this.peersById.get(id);
    if (peer !== undefined && this.isOpen(peer.link)) this.dispatch("note", peer, noteLaneOf(type), bytes);
  }

  setPeers(peers: PeerAddresses): void {
    if (this.closed) return;
    for (const addresses of peers.values()) for (const address of addresses) parseAddress(address);
    for (const [id, peer] of this.peersById) {
      if (!peers.has(id) && !peer.isProvisional) this.removePeer(id, "the member is no longer a peer");
    }
    for (const id of peers.keys()) {
      if (id !== this.self && !this.tombstones.has(id)) this.peer(id).isProvisional = false;
    }
  }

  addressesOf(): readonly string[] {
    return [];
  }

  /** No other cluster is on this network. */
  renounce(): void {}

  tombstone(id: NodeId): void {
    this.tombstones.add(id);
    this.removePeer(id, "the member was removed from the cluster");
  }

  request(id: NodeId, kind: number, bytes: Uint8Array, options: RequestOptions = {}): Promise<Uint8Array> {
    if (this.closed || this.isolated) return rejected("closed", "the transport is closed or isolated");
    const peer = this.peersById.get(id);
    if (peer === undefined) return rejected("unreachable", `member ${id} is unknown`);
    if (bytes.length > this.limits.unitBytesMax - envelopeBytesMax) {
      return rejected("too-large", `a request of ${bytes.length} bytes exceeds ${this.limits.unitBytesMax}`);
    }
    const timeoutMs = Math.ceil(options.timeoutMs ?? this.limits.requestTimeoutMs);
    return this.requests.open(
      id,
      timeoutMs,
      (requestId) => {
        if (!this.isOpen(peer.link)) return false;
        const payload = encodeRequest({ id: requestId, kind, timeoutMs, bytes });
        this.requests.markSent(requestId, peer);
        return this.dispatch("request", peer, this.laneFor(payload.length), payload);
      },
      () => {},
      options.inferred,
    );
  }

  peers(): readonly NodeId[] {
    return [...this.peersById.keys()];
  }

  stats(id: NodeId): PeerStats | null {
    const peer = this.peersById.get(id);
    if (peer === undefined) return null;
    return memoryPeerStats(peer, this.isOpen(peer.link), this.requests.count(id), this.options.clock.now());
  }

  /** @internal */
  rest(timers: Pick<Clock, "setTimer"> | null): void {
    this.restTimers = timers;
    if (!this.closed) this.tick();
  }

  isolate(on: boolean): void {
    if (this.closed || this.isolated === on) return;
    this.isolated = on;
    if (!on) return;
    this.endIncoming();
    for (const [id, peer] of this.peersById) {
      this.requests.failCarrier(peer, "this member is isolated");
      this.noteUnreachable(id);
    }
  }

  async close(): Promise<void> {
    if (this.closed) return;
    this.closed = true;
    this.handlers = null;
    this.cancelTick();
    this.requests.failAll("the transport was closed");
    this.endIncoming();
    // A source that is waiting for its disk does not settle when its process exits, but the connection closes.
    for (const writer of this.outgoing.keys()) writer.close().catch(() => {});
    this.outgoing.clear();
    this.onClosed();
  }

  // --- for MemoryNetwork

  /** Whether this endpoint currently accepts traffic from a member. */
  takes(from: NodeId): boolean {
    return this.isListening && (this.peersById.has(from) || this.acceptsUnknownPeer(from));
  }

  /** The current handler of inquiries. */
  get inquiryHandler(): TransportHandlers["onInquiry"] {
    return this.isolated
      ? this.handlers?.onIsolatedInquiry?.bind(this.handlers)
      : this.handlers?.onInquiry?.bind(this.handlers);
  }

  /** Receives an envelope. Returns false if this endpoint rejects it. */
  receive(envelope: Envelope): boolean {
    const { from, payload } = envelope;
    const known = this.peersById.get(from);
    if (!this.isListening || (known === undefined && !this.acceptsUnknownPeer(from))) return false;
    const peer = this.meet(known ?? this.peer(from));
    peer.receivedBytes += payload.length;
    if (envelope.kind === "message") this.hand(from, decodeMessage(payload));
    else if (envelope.kind === "note") this.handlers?.onNote?.(from, payload);
    else if (envelope.kind === "request") this.serve(from, peer, payload);
    else if (envelope.kind === "response") this.requests.settle(from, decodeResponse(payload));
    else if (envelope.kind === "ping") this.echo(peer, payload);
    else this.onPong(peer, payload);
    return true;
  }

  /** Reports that an envelope from this endpoint was detectably lost. */
  onLost(envelope: Envelope): void {
    const text = `the connection to member ${envelope.to} was lost`;
    if (envelope.kind === "request") {
      this.requests.fail(decodeRequest(envelope.payload).id, "unreachable", text);
    } else if (envelope.kind === "response") {
      const { id } = decodeResponse(envelope.payload);
      this.links.between(this.self, envelope.to).receiver?.onAnswerLost(id, this.self);
    } else if (envelope.kind === "message" || envelope.kind === "snapshot") {
      this.noteLost(envelope.to, envelope.kind);
    }
  }

  /** Reports that the response to one of this endpoint's requests was detectably lost. */
  onAnswerLost(id: number, peer: NodeId): void {
    this.requests.fail(
      id,
      "unreachable",
      `the connection to member ${peer} was closed before the response arrived`,
    );
  }

  /** Streams a snapshot of this end into the receiver's sink. */
  async stream(envelope: Envelope, receiver: MemoryTransport, cutAtBytes: number): Promise<void> {
    const message = decodeMessage(envelope.payload);
    let ok = false;
    const cut = Promise.withResolvers<boolean>();
    const end = (): void => cut.resolve(false);
    receiver.incoming.set(end, this);
    try {
      for (const writer of receiver.takeOutdatedWriters(message.term)) await writer.close();
      const source = this.handlers?.snapshotSource ?? null;
      const sink = receiver.handlers?.snapshotSink ?? null;
      const poured = streamSnapshot(message, source, sink, {
        chunkBytes: this.limits.chunkBytes,
        goesOn: (stored, total) => {
          this.handlers?.onSnapshotProgress(envelope.to, stored, total);
          return stored < cutAtBytes && receiver.takes(this.self);
        },
        cutAtBytes,
        writers: this.outgoing,
        isSenderClosed: () => this.closed,
      });
      // A sink that is waiting for its disk does not settle when its process exits, but the connection closes.
      ok = await Promise.race([poured, cut.promise]);
    } catch (error) {
      // A source or sink that fails is an outcome; anything else is the caller's to see.
      if (!(error instanceof Error)) throw error;
    } finally {
      receiver.incoming.delete(end);
    }
    if (ok) receiver.complete(this.self, envelope.payload);
    this.handlers?.onSnapshotResult(envelope.to, ok);
  }

  /** Takes this end's writers away from the senders of earlier terms, which may be frozen. */
  private takeOutdatedWriters(term: number): SnapshotWriter[] {
    const taken: SnapshotWriter[] = [];
    for (const { outgoing } of this.incoming.values())
      for (const [writer, message] of outgoing)
        if (message.to === this.self && message.term < term && outgoing.delete(writer)) taken.push(writer);
    return taken;
  }

  private endIncoming(): void {
    for (const end of this.incoming.keys()) end();
  }

  private complete(from: NodeId, payload: Uint8Array): void {
    if (this.takes(from)) this.meet(this.peer(from));
    this.hand(from, decodeMessage(payload));
  }

  private hand(from: NodeId, message: Message): void {
    checkInbound(message, this.self, from);
    this.handlers?.onMessage(message);
  }

  private serve(from: NodeId, peer: MemoryPeer, payload: Uint8Array): void {
    const handlers = this.handlers;
    if (handlers === null) return;
    peer.server.serve(decodeRequest(payload), handlers, (response) => this.respond(from, response));
  }

  private respond(to: NodeId, response: ResponsePayload): void {
    if (this.closed) return;
    const payload = encodeResponse(response);
    const link = this.links.between(this.self, to);
    if (!this.tombstones.has(to) && this.isOpen(link))
      this.dispatch("response", this.peer(to), this.laneFor(payload.length), payload);
    else link.receiver?.onAnswerLost(response.id, this.self);
  }

  private echo(peer: MemoryPeer, payload: Uint8Array): void {
    const wallMs = this.options.wallNow();
    if (!this.isOpen(peer.link)) return;
    const { sentAtMs, sentWallMs } = decodePing(payload);
    const pong = encodePong({ sentAtMs, sentWallMs, receivedWallMs: wallMs, answeredWallMs: wallMs });
    this.dispatch("pong", peer, Lane.urgent, pong);
  }

  private onPong(peer: MemoryPeer, payload: Uint8Array): void {
    const { clock, wallNow } = this.options;
    peer.measurement.onPong(decodePong(payload), clock.now(), wallNow());
  }

  /** Returns false if the envelope was dropped because the queue is full. */
  private dispatch(kind: EnvelopeKind, peer: MemoryPeer, lane: Lane, payload: Uint8Array): boolean {
    const limits = lane === Lane.urgent ? this.limits.urgentQueue : this.limits.bulkQueue;
    peer.sentBytes += payload.length;
    const dropped = this.links.dispatch(peer.link, kind, lane, payload, limits);
    if (dropped !== null) this.onLost(dropped);
    return dropped?.payload !== payload;
  }

  private laneFor(bytes: number): Lane {
    return bytes <= this.limits.urgentUnitBytesMax ? Lane.urgent : Lane.bulk;
  }

  /** Whether a message sent now to a member without a tombstone could arrive. */
  private isOpen(link: MemoryLink): boolean {
    return !this.closed && !this.isolated && isOpen(link);
  }

  private get isListening(): boolean {
    return this.handlers !== null && !this.isolated;
  }

  private acceptsUnknownPeer(id: NodeId): boolean {
    if (this.tombstones.has(id)) return false;
    let count = 0;
    for (const peer of this.peersById.values()) if (peer.isProvisional) count++;
    return count < this.limits.provisionalPeersMax;
  }

  /** A member spoke. */
  private meet(peer: MemoryPeer): MemoryPeer {
    peer.heardAtMs = this.options.clock.now();
    peer.incarnation = peer.link.receiver?.incarnation ?? peer.incarnation;
    return peer;
  }

  private peer(id: NodeId): MemoryPeer {
    let peer = this.peersById.get(id);
    if (peer !== undefined) return peer;
    peer = makeMemoryPeer(id, this.links.between(this.self, id), this.limits);
    this.peersById.set(id, peer);
    return peer;
  }

  private removePeer(id: NodeId, text: string): void {
    const peer = this.peersById.get(id);
    if (peer === undefined) return;
    this.peersById.delete(id);
    this.requests.failCarrier(peer, text);
  }

  private noteLost(to: NodeId, kind: "message" | "snapshot"): void {
    const peer = this.peersById.get(to);
    if (peer !== undefined) peer.droppedMessages++;
    this.noteUnreachable(to);
    if (kind === "snapshot") this.later(() => this.handlers?.onSnapshotResult(to, false));
  }

  private noteUnreachable(id: NodeId): void {
    const isScheduled = this.unreachable.size > 0;
    this.unreachable.add(id);
    if (isScheduled) return;
    this.later(() => {
      const ids = [...this.unreachable];
      this.unreachable.clear();
      for (const each of ids) this.handlers?.onUnreachable(each);
    });
  }

  private later(callback: () => void): void {
    this.options.clock.setTimer(callback, 0);
  }

  private scheduleTick(): void {
    const timers = this.restTimers ?? this.options.clock;
    this.cancelTick();
    this.cancelTick = timers.setTimer(() => this.tick(), this.limits.heartbeatMs);
  }

  private tick(): void {
    const { clock, wallNow } = this.options;
    this.scheduleTick();
    for (const peer of this.peersById.values()) {
      if (!this.isOpen(peer.link)) continue;
      const ping = encodePing({ sentAtMs: clock.now(), sentWallMs: wallNow() });
      this.dispatch("ping", peer, Lane.urgent, ping);
    }
  }
}

/** An endpoint's state for one peer. */
type MemoryPeer = {
  /** The link to the peer. */
  readonly link: MemoryLink;
  isProvisional: boolean;
  incarnation: number | null;
  heardAtMs: number | null;
  sentBytes: number;
  receivedBytes: number;
  droppedMessages: number;
  readonly measurement: PeerMeasurement;
  readonly server: RequestServer;
};

/** Creates the initial state for a peer. */
function makeMemoryPeer(id: NodeId, link: MemoryLink, limits: TcpLimits): MemoryPeer {
  const { requestsServedMax, unitBytesMax } = limits;
  return {
    link,
    isProvisional: true,
    incarnation: null,
    heardAtMs: null,
    sentBytes: 0,
    receivedBytes: 0,
    droppedMessages: 0,
    measurement: new PeerMeasurement(),
    server: new RequestServer(id, {
      servedMax: requestsServedMax,
      responseBytesMax: unitBytesMax - envelopeBytesMax,
    }),
  };
}

/** A peer's statistics at a time of the monotonic clock. */
function memoryPeerStats(
  peer: MemoryPeer,
  connected: boolean,
  requestsPending: number,
  nowMs: number,
): PeerStats {
  return {
    connected,
    ...peer.measurement.at(nowMs),
    lastHeardAtMs: peer.heardAtMs,
    spokeAtMs: peer.heardAtMs,
    answeredAtMs: peer.heardAtMs,
    incarnation: peer.incarnation,
    protocolVersion: peer.incarnation === null ? null : protocolVersions.max,
    urgentQueue: queueStats(peer.link, Lane.urgent),
    bulkQueue: queueStats(peer.link, Lane.bulk),
    sentBytes: peer.sentBytes,
    receivedBytes: peer.receivedBytes,
    droppedMessages: peer.droppedMessages,
    requestsPending,
  };
}

function queueStats({ flows }: MemoryLink, lane: Lane): QueueStats {
  const { messages = 0, bytes = 0 } = flows[lane] ?? {};
  return { messages, bytes };
}

type StreamOptions = {
  readonly chunkBytes: number;
  /** No chunk goes beyond this byte. */
  readonly cutAtBytes: number;
  /** Holds the writer while the stream waits for the source. Whoever takes it out closes it. */
  readonly writers: Map<SnapshotWriter, Message>;
  isSenderClosed(): boolean;
  /** Called with the stored size after every chunk; returning false breaks the stream there. */
  goesOn(storedBytes: number, totalBytes: number): boolean;
};

/**
 * Streams what a MsgSnap refers to. True if it is complete, verified and stored; false if it was cut or one end has no
 * snapshots. Bytes are copied, so that the two ends share none.
 */
async function streamSnapshot(
  message: Message,
  source: SnapshotSource | null,
  sink: SnapshotSink | null,
  options: StreamOptions,
): Promise<boolean> {
  const { snapshot, from, to } = message;
  if (source === null || sink === null || snapshot === null) return false;
  const reader = await source.open(to, snapshot);
  try {
    const { id, totalBytes, checksum } = reader;
    const writer = await sink.begin(from, { id, totalBytes, checksum: checksum.slice(), snapshot });
    let isOurs = true;
    try {
      let stored = writer.receivedBytes;
      while (stored < totalBytes) {
        const endBytes = Math.min(totalBytes, options.cutAtBytes, stored + options.chunkBytes);
        if (endBytes > stored) {
          if (options.isSenderClosed()) return false;
          let bytes: Uint8Array;
          options.writers.set(writer, message);
          try {
            bytes = await reader.read(stored, endBytes - stored);
          } finally {
            isOurs = options.writers.delete(writer);
          }
          if (!isOurs) return false;
          await writer.write(bytes.slice());
          stored += bytes.length;
        }
        if (!options.goesOn(stored, totalBytes)) return false;
      }
      await writer.finish();
      return true;
    } finally {
      if (isOurs) await writer.close();
    }
  } finally {
    await reader.close();
  }
}
