/**
 * The Transport seam over TCP or TLS.
 */

import type { Socket } from "node:net";
import type { CancelTimer, Clock, WallClock } from "@quorate/foundation";
import { type Message, MessageType, type NodeId, type Random } from "@quorate/raft";
import { formatAddress, isAddress, parseAddress, withPort } from "../address.ts";
import { loadSecurity } from "../certificates/load-security.ts";
import type { TlsOptions } from "../certificates/tls-identity.ts";
import { type Admission, refuse } from "../connections/admission.ts";
import type { Connection } from "../connections/connection.ts";
import type { Environment } from "../connections/environment.ts";
import type { TransportEventSink } from "../event.ts";
import { completeLimits, type TcpLimits } from "../limits.ts";
import { RequestTable } from "../requests.ts";
import { SnapshotReceivers } from "../snapshots/snapshot-receiver.ts";
import { SnapshotSender } from "../snapshots/snapshot-sender.ts";
import { nodeSockets, type Sockets } from "../sockets.ts";
import type { PeerAddresses, PeerStats, RequestOptions, Transport, TransportHandlers } from "../transport.ts";
import { rejected, TransportError } from "../transport-error.ts";
import {
  addressBytesMax,
  addressesMax,
  type Hello,
  protocolVersions,
  type VersionRange,
} from "../wire/handshake.ts";
import { decodeBatch } from "../wire/message-codec.ts";
import { checkInbound, checkOutbound } from "../wire/message-rules.ts";
import { envelopeBytesMax, requestPieces } from "../wire/payload.ts";
import { Acceptor } from "./acceptor.ts";
import { isHeartbeat, Peer, type PeerOwner } from "./peer.ts";

/** Options of a `TcpTransport`. */
export type TcpTransportOptions = {
  /** 64 bits, the same for all members. Connections from other clusters are refused. */
  readonly clusterId: bigint;
  /** Refuses peers that replicate another state machine. @internal */
  readonly machine?: Environment["machine"];
  readonly self: NodeId;
  /**
   * A non-negative safe integer that differs from every earlier incarnation of this member: a counter on disk, or
   * random.
   */
  readonly incarnation: number;
  /** Port 0 takes any free one. */
  readonly listen: { readonly host: string; readonly port: number };
  /** Where peers reach this member, `host:port`; where it listens if absent. With port 0 in `listen`, port 0 stands for the chosen one. */
  readonly advertise?: readonly string[];
  readonly clock: Clock;
  readonly wallNow: WallClock;
  readonly random: Random;
  /** Default: Node's. */
  readonly sockets?: Sockets;
  /** Null for plain TCP. */
  readonly tls?: TlsOptions | null;
  /** A random text of at least 16 characters that all members know. It authenticates and encrypts links in place of `tls`. Of several, any is accepted. */
  readonly secret?: string | readonly string[] | null;
  /** With `secret`, also accepts plain links, and dials them to peers that have no secret. Default false. */
  readonly insecure?: boolean;
  /** Whether a known peer is dialed at the addresses in its latest hello. Use it only if peers are authenticated. Default false. */
  readonly followsMoves?: boolean;
  /** Decides on a hello from an unknown ID, or from a known one at new addresses. A string says why it cannot decide yet, which rejects the hello too. Default: all are admitted. @internal */
  readonly isExpected?: (peer: NodeId, addresses: readonly string[]) => boolean | string;
  /** Takes the socket of each tunnel; see `Inquirer.tunnel`. The transport destroys it when it closes, unless `keep` was called. @internal */
  readonly onTunnel?: ((socket: Socket, keep: () => void) => void) | undefined;
  /** Members that were removed, ever. */
  readonly tombstones?: Iterable<NodeId>;
  readonly limits?: Partial<TcpLimits>;
  readonly onEvent?: TransportEventSink;
  /** The protocol versions to offer; by default all that this release supports. For tests and staged upgrades. */
  readonly versions?: VersionRange;
};

/** How much later than due a heartbeat timer may be before this process counts as having been paused. */
const latenessHeartbeats = 2;
/** Beyond this many, the oldest tombstone is dropped. */
const tombstonesMax = 4096;

/** The transport between members over TCP, optionally with TLS. */
export class TcpTransport implements Transport {
  readonly deliversClusterIncarnation = true;
  private readonly environment: Environment;
  private readonly acceptor: Acceptor;
  private readonly requests: RequestTable;
  private readonly peersById: Map<NodeId, Peer> = new Map();
  private readonly tombstones: Set<NodeId>;
  private readonly followsMoves: boolean;
  private readonly isExpected: NonNullable<TcpTransportOptions["isExpected"]>;
  private readonly owner: PeerOwner;
  private readonly onTunnel: TcpTransportOptions["onTunnel"];
  /** Each with whether it outlasts the transport. */
  private readonly tunnels = new Map<Socket, boolean>();
  private handlers: TransportHandlers | null = null;
  private receivers: SnapshotReceivers | null = null;
  /** Peers to report as unreachable once the current call is over. */
  private readonly unreachable: Set<NodeId> = new Set();
  /** Outgoing snapshot transfers, including replaced ones until they have closed their readers. */
  private readonly sending: Set<Promise<void>> = new Set();
  private cancelTick: CancelTimer = () => {};
  private tickDueAtMs = Number.POSITIVE_INFINITY;
  /** Null unless the member rests. */
  private restTimers: Pick<Clock, "setTimer"> | null = null;
  private isolated = false;
  private suspended = false;
  private closed = false;

  private constructor(environment: Environment, acceptor: Acceptor, options: TcpTransportOptions) {
    this.environment = environment;
    this.acceptor = acceptor;
    this.tombstones = new Set(options.tombstones);
    this.followsMoves = options.followsMoves ?? false;
    this.isExpected = options.isExpected ?? (() => true);
    this.onTunnel = options.onTunnel;
    this.requests = new RequestTable(environment.clock, environment.limits.requestsPendingMax);
    this.owner = {
      requests: this.requests,
      handlers: () => this.handlers,
      onUnreachable: (peer) => this.noteUnreachable(peer),
      onMessages: (peer, payload) =>
        decodeBatch(payload, (message) => {
          checkInbound(message, environment.self, peer);
          if (message.type === MessageType.MsgHeartbeat) this.peersById.get(peer)?.followLeader();
          this.handlers?.onMessage(message);
        }),
      acceptSnapshot: (connection) => {
        const { peer } = connection.identity;
        const receivers = this.receivers as SnapshotReceivers;
        return receivers.accept(connection, (message) => checkInbound(message, environment.self, peer));
      },
      onIncomingClosed: (peer) => {
        if (peer.isProvisional && !peer.hasIncoming)
          this.removePeer(peer, "the peer's connections were closed");
      },
    };
  }

  /**
   * Binds the address and reads the certificates. No peer is admitted or dialed before `start`.
   *
   * @throws TransportError `config`
   */
  static async listen(options: TcpTransportOptions): Promise<TcpTransport> {
    checkOptions(options);
    const { clock, wallNow, random, self, clusterId, incarnation } = options;
    const emit: TransportEventSink = options.onEvent ?? (() => {});
    const limits = completeLimits(options.limits ?? {});
    const tls = await loadSecurity(options, { clock, wallNow, emit });
    const versions = options.versions ?? protocolVersions;
    const identity = { self, clusterId, incarnation, versions, machine: options.machine };
    const environment: Environment = {
      ...identity,
      limits,
      clock,
      wallNow,
      random,
      sockets: options.sockets ?? nodeSockets,
      tls,
      emit,
      advertised: [],
      formerClusters: new Set(),
      timeoutFactors: new Map(),
      sourceIps: new Map(),
    };
    const { host, port } = options.listen;
    const acceptor = await Acceptor.listen(environment, host, port).catch((error: unknown) => {
      tls?.close();
      throw error;
    });
    environment.advertised = (options.advertise ?? [formatAddress(host, 0)]).map((address) =>
      withPort(address, acceptor.port),
    );
    return new TcpTransport(environment, acceptor, options);
  }

  /** The port it listens on. */
  get port(): number {
    return this.acceptor.port;
  }

  /** Where peers reach this member, with the port that it listens on in place of port 0. */
  get advertised(): readonly string[] {
    return this.environment.advertised;
  }

  start(handlers: TransportHandlers): void {
    if (this.handlers !== null || this.closed) throw new RangeError("the transport was already started");
    this.handlers = handlers;
    this.receivers = new SnapshotReceivers(this.environment, handlers.snapshotSink, (_peer, message) => {
      this.handlers?.onMessage(message);
    });
    this.acceptor.start({
      isIsolated: () => this.isolated,
      isRemoved: (id) => this.tombstones.has(id),
      hasRoomFor: (id) => this.peersById.has(id) || this.hasProvisionalRoom(),
      objectionTo: (hello) => this.objectionTo(hello),
      onAdmitted: (connection, hello, rest) => this.onAdmitted(connection, hello, rest),
      onInquiry: handlers.onInquiry === undefined ? null : (bytes) => this.answerInquiry(bytes),
      onIsolatedInquiry:
        handlers.onIsolatedInquiry === undefined ? null : (bytes) => this.answerInquiry(bytes),
      onTunnel: this.onTunnel === undefined ? null : (socket) => this.takeTunnel(socket),
    });
    this.scheduleTick();
  }

  send(messages: readonly Message[]): void {
    for (const message of messages) checkOutbound(message, this.environment.self);
    if (this.closed) return;
    const touched: Peer[] = [];
    let hasHeartbeat = false;
    for (const message of messages) {
      hasHeartbeat ||= isHeartbeat(message);
      const peer = this.isOffline ? undefined : this.peersById.get(message.to);
      if (peer === undefined) {
        this.noteUnreachable(message.to);
        if (message.type === MessageType.MsgSnap) this.reportSnapshot(message.to, false);
      } else if (message.type === MessageType.MsgSnap) {
        this.sendSnapshot(peer, message);
      } else {
        peer.send(message);
        if (!touched.includes(peer)) touched.push(peer);
      }
    }
    for (const peer of touched) peer.pump();
    // Pings that are nearly due go with a heartbeat, so that idle members wake up once for both.
    const { clock, limits } = this.environment;
    if (!hasHeartbeat || this.restTimers !== null) return;
    if (clock.now() >= this.tickDueAtMs - limits.heartbeatMs / 4) this.tick();
  }

  note(peer: NodeId, type: MessageType, bytes: Uint8Array): void {
    if (!this.closed && !this.isolated) this.peersById.get(peer)?.note(type, bytes);
  }

  setPeers(peers: PeerAddresses): void {
    if (this.closed) return;
    for (const addresses of peers.values()) for (const address of addresses) parseAddress(address);
    for (const peer of this.peersById.values()) {
      if (!peers.has(peer.id) && !peer.isProvisional) this.removePeer(peer, "the member is no longer a peer");
    }
    for (const [id, addresses] of peers) {
      if (id === this.environment.self || this.tombstones.has(id)) continue;
      const peer = this.peersById.get(id) ?? this.addPeer(id, false);
      peer.isProvisional = false;
      peer.configure(addresses);
      if (!this.isOffline) peer.connect();
    }
  }

  /** Dials a known peer at the addresses where it was just found, unless it is connected. */
  locate(id: NodeId, addresses: readonly string[]): void {
    const peer = this.peersById.get(id);
    if (peer === undefined || this.isolated || peer.holder !== null) return;
    peer.locate(addresses);
    if (!this.suspended) peer.connect();
  }

  addressesOf(id: NodeId): readonly string[] {
    return this.peersById.get(id)?.addresses ?? [];
  }

  tombstone(id: NodeId): void {
    const [oldest = id] = this.tombstones;
    if (this.tombstones.add(id).size > tombstonesMax) this.tombstones.delete(oldest);
    this.environment.timeoutFactors.delete(id);
    const peer = this.peersById.get(id);
    if (peer !== undefined) this.removePeer(peer, "the member was removed from the cluster");
  }

  renounce(clusterId: bigint): void {
    if (clusterId !== this.environment.clusterId) this.environment.formerClusters.add(clusterId);
  }

  request(id: NodeId, kind: number, bytes: Uint8Array, options: RequestOptions = {}): Promise<Uint8Array> {
    const { limits } = this.environment;
    if (this.closed || this.isolated) return rejected("closed", "the transport is closed or isolated");
    const peer = this.peersById.get(id);
    if (peer === undefined) return rejected("unreachable", `member ${id} is unknown`);
    if (bytes.length > limits.unitBytesMax - envelopeBytesMax) {
      return rejected("too-large", `a request of ${bytes.length} bytes exceeds ${limits.unitBytesMax}`);
    }
    const timeoutMs = Math.ceil(options.timeoutMs ?? limits.requestTimeoutMs);
    return this.requests.open(
      id,
      timeoutMs,
      (requestId) => peer.sendRequest(requestId, requestPieces({ id: requestId, kind, timeoutMs, bytes })),
      (requestId) => peer.forgetRequest(requestId),
      options.inferred,
    );
  }

  peers(): readonly NodeId[] {
    return [...this.peersById.keys()];
  }

  stats(peer: NodeId): PeerStats | null {
    return this.peersById.get(peer)?.stats() ?? null;
  }

  /** @internal */
  rest(timers: Pick<Clock, "setTimer"> | null): void {
    this.restTimers = timers;
    if (!this.closed) this.tick();
  }

  /** @internal */
  quieten(peers: ReadonlySet<NodeId>): void {
    for (const peer of this.peersById.values()) peer.isQuiet = peers.has(peer.id);
  }

  isolate(on: boolean): void {
    if (this.isolated === on || this.closed) return;
    this.isolated = on;
    this.switchLinks("this member is isolated");
  }

  /** Closes all links and refuses hellos, or ends that. Unlike an isolated member, this one still serves inquiries. @internal */
  suspend(on: boolean): void {
    if (this.suspended === on || this.closed) return;
    this.suspended = on;
    this.switchLinks("this member has suspended its links");
  }

  private get isOffline(): boolean {
    return this.isolated || this.suspended;
  }

  private switchLinks(text: string): void {
    for (const peer of this.peersById.values()) {
      if (!this.isOffline) peer.connect();
      else if (peer.isProvisional) this.removePeer(peer, text);
      else this.stopPeer(peer, text);
    }
  }

  /** Reads the certificate files now. True if they are in use afterwards, false if not; true without TLS. */
  async reloadTls(): Promise<boolean> {
    return (await this.environment.tls?.reload()) ?? true;
  }

  async close(): Promise<void> {
    if (this.closed) return;
    this.closed = true;
    this.handlers = null;
    this.cancelTick();
    this.environment.tls?.close();
    this.requests.failAll("the transport was closed");
    for (const peer of this.peersById.values()) this.removePeer(peer, "the transport is closing");
    for (const [socket, isKept] of this.tunnels) if (!isKept) socket.destroy();
    const closing = [...this.sending, this.receivers?.close() ?? Promise.resolve()];
    // The port is free at once, but the acceptor's promise waits for all connections.
    const released = this.acceptor.close();
    await Promise.all([...this.tunnels.values()].includes(true) ? closing : [...closing, released]);
  }

  private takeTunnel(socket: Socket): void {
    this.tunnels.set(socket, false);
    socket.once("close", () => this.tunnels.delete(socket));
    this.onTunnel?.(socket, () => void (socket.destroyed || this.tunnels.set(socket, true)));
  }

  private async answerInquiry(bytes: Uint8Array): Promise<Uint8Array> {
    const { handlers } = this;
    const answer = this.isolated ? handlers?.onIsolatedInquiry?.(bytes) : handlers?.onInquiry?.(bytes);
    if (answer === undefined) throw new TransportError("closed", "the transport is closing", false);
    return answer;
  }

  /** An ID belongs to one process at a time. After a restart, the link to the former process fails at its next ping. */
  private objectionTo({ from, incarnation, addresses }: Hello): Admission | null {
    if (this.suspended) return refuse("notNow", `member ${this.environment.self} does not take part yet`);
    const peer = this.peersById.get(from);
    const holder = peer?.holder ?? null;
    if (holder?.incarnation === incarnation) return null;
    if (holder !== null)
      return refuse(
        "identity",
        `another process (incarnation ${holder.incarnation}) runs as member ${from.toString(16)} at ${holder.address}`,
      );
    const isInPlace = addresses.some((address) => peer?.addresses.includes(address));
    const verdict = isInPlace || this.isExpected(from, addresses);
    if (typeof verdict === "string") return refuse("identity", verdict, "undecided");
    if (verdict) return null;
    return refuse("identity", `member ${from.toString(16)} is not known to be at ${addresses.join(", ")}`);
  }

  private onAdmitted(connection: Connection, hello: Hello, rest: Uint8Array): void {
    const known = this.peersById.get(hello.from);
    const peer = known ?? this.addPeer(hello.from, true);
    if (this.followsMoves) peer.locate(hello.addresses);
    else if (known === undefined) peer.configure(hello.addresses.filter(isAddress));
    else peer.announce(hello.addresses);
    if (this.followsMoves || known === undefined) peer.connect();
    peer.adopt(connection, rest);
  }

  private addPeer(id: NodeId, isProvisional: boolean): Peer {
    const peer = new Peer(this.environment, id, isProvisional, this.owner);
    this.peersById.set(id, peer);
    return peer;
  }

  private removePeer(peer: Peer, text: string): void {
    if (this.peersById.get(peer.id) !== peer) return;
    this.peersById.delete(peer.id);
    this.stopPeer(peer, text);
  }

  /** Closes a peer's connections. A snapshot transfer in progress fails, because the core needs its result. */
  private stopPeer(peer: Peer, text: string): void {
    if (peer.snapshot !== null) this.reportSnapshot(peer.id, false);
    peer.stop(text);
  }

  private hasProvisionalRoom(): boolean {
    let count = 0;
    for (const peer of this.peersById.values()) if (peer.isProvisional) count++;
    return count < this.environment.limits.provisionalPeersMax;
  }

  private sendSnapshot(peer: Peer, message: Message): void {
    const source = this.handlers?.snapshotSource ?? null;
    if (source === null) {
      const text = "this member has no source of snapshots";
      this.environment.emit({ kind: "snapshot-failed", peer: peer.id, direction: "out", text });
      this.reportSnapshot(peer.id, false);
      return;
    }
    peer.snapshot?.cancel();
    const sender = new SnapshotSender(this.environment, {
      peer: peer.id,
      message,
      source,
      addresses: () => peer.addresses,
      onProgress: (stored, total) => this.handlers?.onSnapshotProgress(peer.id, stored, total),
      onResult: (ok) => {
        peer.snapshot = null;
        this.handlers?.onSnapshotResult(peer.id, ok);
      },
      onClosed: (connection) => peer.addPast(connection),
    });
    peer.snapshot = sender;
    // Start asynchronously, because a source may call back at once.
    const running = Promise.resolve().then(() => sender.run());
    this.sending.add(running);
    void running.then(() => this.sending.delete(running));
  }

  private reportSnapshot(peer: NodeId, ok: boolean): void {
    queueMicrotask(() => this.handlers?.onSnapshotResult(peer, ok));
  }

  /** Reports the peer as unreachable after the current call, once for any number of messages. */
  private noteUnreachable(peer: NodeId): void {
    const isScheduled = this.unreachable.size > 0;
    this.unreachable.add(peer);
    if (isScheduled) return;
    queueMicrotask(() => {
      const peers = [...this.unreachable];
      this.unreachable.clear();
      for (const each of peers) this.handlers?.onUnreachable(each);
    });
  }

  private scheduleTick(): void {
    const { clock, limits } = this.environment;
    this.cancelTick();
    this.tickDueAtMs = clock.now() + limits.heartbeatMs;
    this.cancelTick = (this.restTimers ?? clock).setTimer(() => this.tick(), limits.heartbeatMs);
  }

  private tick(): void {
    const { clock, limits } = this.environment;
    const nowMs = clock.now();
    const late = nowMs - this.tickDueAtMs > latenessHeartbeats * limits.heartbeatMs;
    this.scheduleTick();
    for (const peer of this.peersById.values()) {
      if (this.restTimers === null) peer.tick(nowMs, late);
      else peer.tickAtRest(nowMs);
    }
  }
}

function checkOptions(options: TcpTransportOptions): void {
  const { self, clusterId, incarnation, listen, advertise = [] } = options;
  const isWildcard = listen.host === "0.0.0.0" || listen.host === "::";
  const tooLong = advertise.length > addressesMax || advertise.some((each) => each.length > addressBytesMax);
  require(Number.isSafeInteger(self) && self > 0, `self must be a positive safe integer, not ${self}`);
  require(clusterId >= 0n && clusterId < 1n << 64n, "clusterId must have 64 bits");
  require(Number.isSafeInteger(incarnation) &&
    incarnation >= 0, "incarnation must be a non-negative safe integer");
  require(!tooLong, `advertise must be at most ${addressesMax} addresses of ${addressBytesMax} characters`);
  require(advertise.length > 0 ||
    !isWildcard, `listening on ${listen.host} needs advertise: peers cannot dial that`);
  for (const address of advertise) parseAddress(listen.port === 0 ? withPort(address, 1) : address);
}

function require(holds: boolean, message: string): void {
  if (!holds) throw new TransportError("config", message, false);
}
