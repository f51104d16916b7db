/**
 * One peer: the outgoing links to it, the incoming connections from it, and its measurements.
 */

import { type Message, MessageType, type NodeId } from "@quorate/raft";
import { isAddress } from "../address.ts";
import type { Connection } from "../connections/connection.ts";
import type { Environment } from "../connections/environment.ts";
import { PeerMeasurement } from "../measurement.ts";
import { RequestServer, type RequestTable } from "../requests.ts";
import type { SnapshotReceiver } from "../snapshots/snapshot-receiver.ts";
import type { SnapshotSender } from "../snapshots/snapshot-sender.ts";
import type { PeerStats, TransportHandlers } from "../transport.ts";
import { WireError } from "../transport-error.ts";
import { FrameType, type Unit } from "../wire/frame.ts";
import { Lane, laneName, laneOf, noteLaneOf } from "../wire/lane.ts";
import { messageBytes } from "../wire/message-codec.ts";
import {
  decodePing,
  decodePong,
  decodeRequest,
  decodeResponse,
  encodePing,
  encodePong,
  encodeResponse,
  envelopeBytesMax,
  type ResponsePayload,
} from "../wire/payload.ts";
import { LaneWriter, type Outgoing } from "./lane-writer.ts";
import { Link } from "./link.ts";
import { PingPacer } from "./ping-pacer.ts";

/** What a peer needs of the transport. */
export type PeerOwner = {
  readonly requests: RequestTable;
  handlers(): TransportHandlers | null;
  /** Messages were or may have been lost. */
  onUnreachable(peer: NodeId): void;
  /** Receives a batch. @throws WireError if it has a message that the peer may not send. */
  onMessages(peer: NodeId, payload: Uint8Array): void;
  acceptSnapshot(connection: Connection): SnapshotReceiver;
  /** Called when a connection from the peer has closed. */
  onIncomingClosed(peer: Peer): void;
};

/** A connection from the peer, and the responses queued for it. */
type Incoming = { readonly connection: Connection; readonly writer: LaneWriter };

/** Lanes with a link of their own. */
type LinkLane = typeof Lane.urgent | typeof Lane.bulk;

const nobody: readonly string[] = [];
const nothing: readonly Uint8Array[] = [];

export class Peer {
  readonly id: NodeId;
  /** Whether the peer was admitted without being configured. It is removed when its last connection closes. */
  isProvisional: boolean;
  /** Whether the peer is pinged at the pace of a rest. */
  isQuiet = false;
  snapshot: SnapshotSender | null = null;
  /** The addresses to dial. */
  addresses: readonly string[] = nobody;
  /** The addresses from the member list, and those that the peer last gave itself. */
  private configured = nobody;
  private located = nobody;
  /** Addresses from the latest hello that are not dialed. */
  private announced = nobody;
  private readonly environment: Environment;
  private readonly owner: PeerOwner;
  private readonly links: readonly [Link, Link];
  private readonly incoming: Map<Lane, Incoming> = new Map();
  private readonly measurement = new PeerMeasurement();
  private readonly pings: PingPacer;
  private readonly server: RequestServer;
  private incarnation: number | null = null;
  private protocolVersion: number | null = null;
  private spokeAtMs: number | null = null;
  private answeredAtMs: number | null = null;
  private droppedMessages = 0;
  /** The messages dropped by each lane's full queue since the last `pump`, which reports them in one event. */
  private readonly overflowed: [number, number] = [0, 0];
  /** Totals of the closed connections. */
  private pastSentBytes = 0;
  private pastReceivedBytes = 0;

  constructor(environment: Environment, id: NodeId, isProvisional: boolean, owner: PeerOwner) {
    this.id = id;
    this.isProvisional = isProvisional;
    this.environment = environment;
    this.owner = owner;
    const { limits } = environment;
    this.pings = new PingPacer(limits, environment.self > id);
    this.server = new RequestServer(id, {
      servedMax: limits.requestsServedMax,
      responseBytesMax: limits.unitBytesMax - envelopeBytesMax,
    });
    this.links = [this.makeLink(Lane.urgent), this.makeLink(Lane.bulk)];
  }

  get hasIncoming(): boolean {
    return this.incoming.size > 0;
  }

  /** The process that this member's own link reaches; null while the link is down. */
  get holder(): Connection["identity"] | null {
    return this.links[0].connection?.identity ?? null;
  }

  /** Takes the addresses from the member list. They may be older or newer than the peer's own, so both are tried after a change. */
  configure(addresses: readonly string[]): void {
    if (addresses.join() === this.configured.join()) return;
    this.configured = addresses;
    this.addresses = [...new Set([...this.located, ...addresses])];
  }

  /** Records the addresses that the peer has just advertised, except invalid ones. */
  locate(addresses: readonly string[]): void {
    const valid = addresses.filter(isAddress);
    if (valid.length === 0) return;
    this.located = valid;
    this.addresses = valid;
  }

  /** Remembers the addresses of a hello for {@link followLeader}. */
  announce(addresses: readonly string[]): void {
    this.announced = addresses.filter((address) => isAddress(address) && !this.addresses.includes(address));
  }

  /**
   * The peer has sent a heartbeat. If it is unreachable, it may have moved while this member was down, which this member can
   * learn only from it. So its own addresses are tried too, until the member list changes.
   */
  followLeader(): void {
    if (this.announced.length === 0 || this.links[0].connection !== null) return;
    this.addresses = [...new Set([...this.announced, ...this.addresses])];
    this.announced = nobody;
    this.connect();
  }

  /** Dials the current addresses, unless they are connected already. */
  connect(): void {
    for (const link of this.links) link.setAddresses(this.addresses);
  }

  /** Sends a message that is not a snapshot. */
  send(message: Message): void {
    if (isHeartbeat(message)) this.pings.noteHeartbeat(this.environment.clock.now());
    else this.pings.noteActivity();
    const sizeBytes = messageBytes(message);
    const lane = laneOf(message.type) === Lane.urgent ? Lane.urgent : Lane.bulk;
    if (sizeBytes > this.environment.limits.unitBytesMax) {
      this.noteDropped();
      this.emitDropped(lane, "too-large", 1);
      return;
    }
    const item: Outgoing = { message, type: FrameType.messages, payload: nothing, sizeBytes, requestId: 0 };
    if (!this.link(lane).send(item)) {
      this.noteDropped();
    }
  }

  /** Queues a note in front of the messages that it is about. */
  note(type: MessageType, bytes: Uint8Array): void {
    const link = this.link(noteLaneOf(type));
    if (link.connection !== null) link.send(unitOf(FrameType.note, [bytes], 0));
  }

  /** Sends the queued messages. This is separate from `send`, so that the messages of one batch share frames. */
  pump(): void {
    for (const link of this.links) link.writer.pump();
    for (const lane of [Lane.urgent, Lane.bulk] as const) {
      const count = this.overflowed[lane];
      this.overflowed[lane] = 0;
      if (count > 0) this.emitDropped(lane, "queue-full", count);
    }
  }

  /** Sends a request; false if no connection is open or being established. */
  sendRequest(id: number, payload: readonly Uint8Array[]): boolean {
    const unit = unitOf(FrameType.request, payload, id);
    const link = this.link(this.laneFor(unit.sizeBytes));
    const sent = link.send(unit);
    link.writer.pump();
    return sent;
  }

  /** Takes a request out of its queue. */
  forgetRequest(id: number): void {
    for (const link of this.links) if (link.writer.queue.remove(id)) return;
  }

  /** Takes over a connection from the peer; one in the same lane before it is superseded. */
  adopt(connection: Connection, rest: Uint8Array): void {
    const { lane, incarnation, version } = connection.identity;
    this.noteIdentity(incarnation, version);
    const { limits } = this.environment;
    const queueLimits = lane === Lane.urgent ? limits.urgentQueue : limits.bulkQueue;
    const writer = new LaneWriter(limits, queueLimits, "newest", { onDrop: () => {}, onSent: () => {} });
    const incoming: Incoming = { connection, writer };
    const before = this.incoming.get(lane);
    this.incoming.set(lane, incoming);
    const { remoteIp } = connection;
    if (remoteIp !== undefined) this.environment.sourceIps.set(this.id, remoteIp);
    before?.connection.close(
      "superseded",
      `a new connection of incarnation ${incarnation} replaced this one`,
    );
    const receiver = lane === Lane.snapshot ? this.owner.acceptSnapshot(connection) : null;
    connection.start(
      {
        onUnit: (unit) => {
          this.noteSpoke(connection.heardAtMs);
          if (receiver === null) this.onIncomingUnit(incoming, unit);
          else receiver.onUnit(unit, limits.snapshotWindowBytes);
        },
        onWritable: () => writer.pump(),
        onClosed: (cause, closedText) => {
          const direction = "in";
          const event = { peer: this.id, lane: laneName(lane), direction, cause, text: closedText } as const;
          this.environment.emit({ kind: "disconnected", ...event });
          this.addPast(connection);
          writer.detach();
          if (this.incoming.get(lane) === incoming) this.incoming.delete(lane);
          if (!this.hasIncoming) this.environment.sourceIps.delete(this.id);
          receiver?.onClosed();
          this.owner.onIncomingClosed(this);
        },
      },
      rest,
    );
    writer.attach(connection);
    // An incoming connection shows that the peer is up, so skip the redial backoff.
    for (const link of this.links) link.hurry();
  }

  /** Called once per `heartbeatMs`. `late` means that this process was paused, so silence proves nothing. */
  tick(nowMs: number, late: boolean): void {
    const { limits } = this.environment;
    for (const link of this.links) {
      const connection = link.connection;
      if (connection === null) continue;
      if (late) connection.heardAtMs = nowMs;
      else if (link === this.links[0] && nowMs - connection.heardAtMs > limits.silenceMs) {
        this.closeLinks(`nothing was received for ${limits.silenceMs} ms`);
        return;
      } else if (connection.stalledMs(nowMs) > limits.stallMs) {
        connection.close("silent", `the peer read no data for ${limits.stallMs} ms`);
        continue;
      }
    }
    const urgent = this.links[0].connection;
    if (urgent?.isWritable !== true) return;
    const takesPing = this.isQuiet
      ? this.pings.takesPingAtRest(nowMs, later(this.spokeAtMs, this.answeredAtMs))
      : this.pings.takesPing(nowMs, this.spokeAtMs);
    if (takesPing) this.ping(urgent, nowMs);
    // No echo is outstanding, or the member watches the quiet peer itself.
    else urgent.heardAtMs = nowMs;
  }

  /** Takes the place of {@link tick} while the member rests. Silence counts from the end of the rest. */
  tickAtRest(nowMs: number): void {
    const urgent = this.links[0].connection;
    if (urgent === null) return;
    urgent.heardAtMs = nowMs;
    const heardAtMs = later(this.spokeAtMs, this.answeredAtMs);
    if (urgent.isWritable && this.pings.takesPingAtRest(nowMs, heardAtMs)) this.ping(urgent, nowMs);
  }

  private ping(urgent: Connection, nowMs: number): void {
    urgent.write(FrameType.ping, 0, encodePing({ sentAtMs: nowMs, sentWallMs: this.environment.wallNow() }));
  }

  /** Closes all connections in both directions, and aborts a snapshot transfer in progress. */
  stop(text: string): void {
    this.snapshot?.cancel();
    this.snapshot = null;
    for (const link of this.links) link.stop(text);
    for (const { connection } of this.incoming.values()) connection.close("local", text);
  }

  stats(): PeerStats {
    const nowMs = this.environment.clock.now();
    const [urgent, bulk] = this.links;
    let sentBytes = this.pastSentBytes;
    let receivedBytes = this.pastReceivedBytes;
    const incoming = [...this.incoming.values()].map((each) => each.connection);
    const sending = this.snapshot?.connection ?? null;
    for (const connection of [urgent.connection, bulk.connection, sending, ...incoming]) {
      sentBytes += connection?.sentBytes ?? 0;
      receivedBytes += connection?.receivedBytes ?? 0;
    }
    return {
      connected: urgent.state === "open",
      ...this.measurement.at(nowMs),
      lastHeardAtMs: later(this.spokeAtMs, this.answeredAtMs),
      spokeAtMs: this.spokeAtMs,
      answeredAtMs: this.answeredAtMs,
      incarnation: this.incarnation,
      protocolVersion: this.protocolVersion,
      urgentQueue: { messages: urgent.writer.queue.length, bytes: urgent.writer.queue.bytes },
      bulkQueue: { messages: bulk.writer.queue.length, bytes: bulk.writer.queue.bytes },
      sentBytes,
      receivedBytes,
      droppedMessages: this.droppedMessages,
      requestsPending: this.owner.requests.count(this.id),
    };
  }

  private makeLink(lane: LinkLane): Link {
    const { requests } = this.owner;
    return new Link(this.environment, this.id, lane, {
      onDrop: (item, cause) => {
        if (item.message === null) {
          requests.fail(
            item.requestId,
            "unreachable",
            `the connection to member ${this.id} was lost or is full`,
          );
          return;
        }
        this.noteDropped();
        if (cause === "full") this.overflowed[lane]++;
      },
      onSent: (requestId, connection) => requests.markSent(requestId, connection),
      onOpen: (connection) => {
        this.noteIdentity(connection.identity.incarnation, connection.identity.version);
        this.pings.noteActivity();
        if (lane === Lane.urgent) this.tick(this.environment.clock.now(), false);
      },
      onUnit: (_connection, unit) => this.onAnswer(lane, unit),
      onClosed: (connection) => {
        this.addPast(connection);
        requests.failCarrier(
          connection,
          `the connection to member ${this.id} was closed before the response arrived`,
        );
        this.owner.onUnreachable(this.id);
      },
    });
  }

  private link(lane: LinkLane): Link {
    return lane === Lane.urgent ? this.links[0] : this.links[1];
  }

  private laneFor(bytes: number): LinkLane {
    return bytes <= this.environment.limits.urgentUnitBytesMax ? Lane.urgent : Lane.bulk;
  }

  private closeLinks(text: string): void {
    for (const link of this.links) link.connection?.close("silent", text);
  }

  /** Handles a unit from the peer on an outgoing connection, where only responses are allowed. */
  private onAnswer(lane: Lane, unit: Unit): void {
    this.answeredAtMs = this.environment.clock.now();
    if (unit.type === FrameType.pong && lane === Lane.urgent) this.onPong(unit.payload);
    else if (unit.type === FrameType.response)
      this.owner.requests.settle(this.id, decodeResponse(unit.payload));
    else throw new WireError("forbidden", `frame type ${unit.type} is not a response`);
  }

  private onPong(payload: Uint8Array): void {
    const { clock, wallNow } = this.environment;
    const echoedAtMs = clock.now();
    this.measurement.onPong(decodePong(payload), echoedAtMs, wallNow());
    this.pings.noteEcho(this.measurement.timeoutMs);
  }

  private onIncomingUnit(incoming: Incoming, unit: Unit): void {
    const { connection } = incoming;
    if (unit.type === FrameType.messages) {
      this.owner.onMessages(this.id, unit.payload);
    } else if (unit.type === FrameType.ping && connection.identity.lane === Lane.urgent) {
      const receivedWallMs = this.environment.wallNow();
      const ping = decodePing(unit.payload);
      this.pings.notePeerPing(connection.heardAtMs);
      // A peer that does not read its echoes gets none: they must not pile up here.
      if (!connection.isWritable) return;
      const answeredWallMs = this.environment.wallNow();
      connection.write(FrameType.pong, 0, encodePong({ ...ping, receivedWallMs, answeredWallMs }));
    } else if (unit.type === FrameType.note) {
      this.owner.handlers()?.onNote?.(this.id, unit.payload);
    } else if (unit.type === FrameType.request) {
      const handlers = this.owner.handlers();
      if (handlers === null) return;
      this.server.serve(decodeRequest(unit.payload), handlers, (response) =>
        this.respond(incoming, response),
      );
    } else {
      throw new WireError(
        "forbidden",
        `frame type ${unit.type} is not allowed from the dialer on this connection`,
      );
    }
  }

  /** Uses the lane for the response's size, if the peer has that connection: large responses must not delay pongs. */
  private respond(asked: Incoming, response: ResponsePayload): void {
    const payload = encodeResponse(response);
    const { writer } = this.incoming.get(this.laneFor(payload.length)) ?? asked;
    writer.push(unitOf(FrameType.response, [payload], 0));
    writer.pump();
  }

  /**
   * A peer that was paused keeps its own connections and dials nobody, so its first bytes are the only sign that it is back. It needs
   * the links at once: heartbeats must reach it within its election timeout.
   */
  private noteSpoke(atMs: number): void {
    const silentMs = atMs - (this.spokeAtMs ?? atMs);
    this.spokeAtMs = atMs;
    if (silentMs > this.environment.limits.silenceMs) for (const link of this.links) link.resetBackoff();
  }

  private noteIdentity(incarnation: number, version: number): void {
    const before = this.incarnation;
    this.incarnation = incarnation;
    this.protocolVersion = version;
    if (before !== null && before !== incarnation) {
      this.environment.emit({ kind: "peer-restarted", peer: this.id, before, incarnation });
    }
  }

  private noteDropped(): void {
    this.droppedMessages++;
    this.owner.onUnreachable(this.id);
  }

  private emitDropped(lane: LinkLane, cause: "queue-full" | "too-large", count: number): void {
    this.environment.emit({ kind: "messages-dropped", peer: this.id, lane: laneName(lane), cause, count });
  }

  /** Keeps the statistics of a closed connection. */
  addPast(connection: Connection): void {
    this.pastSentBytes += connection.sentBytes;
    this.pastReceivedBytes += connection.receivedBytes;
  }
}

/** Whether a message is a heartbeat or the response to one. */
export function isHeartbeat({ type }: Message): boolean {
  return type === MessageType.MsgHeartbeat || type === MessageType.MsgHeartbeatResp;
}

function later(one: number | null, other: number | null): number | null {
  if (one === null || other === null) return one ?? other;
  return Math.max(one, other);
}

function unitOf(type: FrameType, payload: readonly Uint8Array[], requestId: number): Outgoing {
  let sizeBytes = 0;
  for (const piece of payload) sizeBytes += piece.length;
  return { message: null, type, payload, sizeBytes, requestId };
}
