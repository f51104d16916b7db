/**
 * An in-memory network for tests and simulation, driven entirely by its caller.
 *
 * Everything that members send becomes an envelope in flight. The caller delivers, drops, duplicates or delays each
 * one, in any order. The network has no clock, timers or randomness; a transport schedules its work on its own clock.
 * Messages travel encoded, so two members never share an object.
 */

import type { NodeId } from "@quorate/raft";
import { rejected } from "../transport-error.ts";
import { type Envelope, isInFlight, isOpen, type MemoryLink, MemoryLinks } from "./memory-links.ts";
import { MemoryTransport, type MemoryTransportOptions } from "./memory-transport.ts";

/** Options of a `MemoryNetwork`. */
export type MemoryNetworkOptions = {
  /**
   * Called for every envelope that is sent, so that a simulation can schedule its delivery. Must not deliver
   * synchronously.
   */
  readonly onEnvelope?: (envelope: Envelope) => void;
};

/** Options that control how a dropped envelope is reported to its sender. */
export type DropOptions = {
  /**
   * True (the default): as a lost connection shows, at once. False: not at all; a request then ends by its timeout.
   * Snapshots always get a result.
   */
  readonly report?: boolean;
};

/** An in-memory network for tests and simulations, whose owner decides when each message is delivered. */
export class MemoryNetwork {
  private readonly transports: Map<NodeId, MemoryTransport> = new Map();
  private readonly links: MemoryLinks;

  constructor(options: MemoryNetworkOptions = {}) {
    this.links = new MemoryLinks(options.onEnvelope ?? (() => {}), (id) => this.transports.get(id));
  }

  /** Creates a member's endpoint. A member that restarts gets a new one. */
  attach(options: MemoryTransportOptions): MemoryTransport {
    const { self } = options;
    if (this.transports.has(self)) throw new RangeError(`member ${self} is already attached`);
    const transport: MemoryTransport = new MemoryTransport(this.links, options, () => this.detach(transport));
    this.transports.set(self, transport);
    this.links.setReceiver(self, transport);
    return transport;
  }

  /** All envelopes in flight, in the order of sending. A snapshot of the moment: safe to keep. */
  inFlight(): Envelope[] {
    return this.links.inFlight();
  }

  /** Whether an envelope is still in flight. */
  isInFlight(envelope: Envelope): boolean {
    return isInFlight(envelope);
  }

  /**
   * Delivers an envelope. If the receiver is closed, is isolated or has tombstoned the sender, the envelope is dropped
   * and the loss is reported. An envelope on a blocked link is still delivered, unless the caller drops it.
   */
  deliver(envelope: Envelope): void {
    if (envelope.kind === "snapshot") throw new RangeError("a snapshot is delivered by deliverSnapshot");
    this.links.remove(envelope);
    if (this.transports.get(envelope.to)?.receive(envelope) !== true)
      this.transports.get(envelope.from)?.onLost(envelope);
  }

  /**
   * Streams a snapshot from its source into the receiver's sink, and resolves when both sides have been notified. With
   * `cutAtBytes`, the stream breaks once that many bytes of the snapshot are stored: the transfer fails, and the sink
   * keeps what it has.
   */
  async deliverSnapshot(envelope: Envelope, options: { readonly cutAtBytes?: number } = {}): Promise<void> {
    if (envelope.kind !== "snapshot") throw new RangeError("only a snapshot is delivered by deliverSnapshot");
    this.links.remove(envelope);
    const sender = this.transports.get(envelope.from);
    const receiver = this.transports.get(envelope.to);
    if (sender === undefined) return;
    if (receiver?.takes(envelope.from) !== true) sender.onLost(envelope);
    else await sender.stream(envelope, receiver, options.cutAtBytes ?? Number.POSITIVE_INFINITY);
  }

  /**
   * Sends an inquiry to a member. It arrives at once and is never lost, because it has no sender whose link could be
   * blocked.
   * @throws TransportError `unreachable`, or whatever the member's handler throws
   */
  async inquire(to: NodeId, bytes: Uint8Array): Promise<Uint8Array> {
    const receiver = this.transports.get(to);
    if (receiver === undefined) return rejected("unreachable", `member ${to} is not listening`);
    const handler = receiver.inquiryHandler;
    if (handler === undefined) return rejected("refused", `member ${to} does not serve inquiries`);
    return (await handler(bytes.slice())).slice();
  }

  /** Loses an envelope. */
  drop(envelope: Envelope, options: DropOptions = {}): void {
    this.links.remove(envelope);
    if ((options.report ?? true) || envelope.kind === "snapshot") {
      this.transports.get(envelope.from)?.onLost(envelope);
    }
  }

  /** Doubles a message; both are in flight then. */
  duplicate(envelope: Envelope): Envelope {
    if (envelope.kind !== "message") throw new RangeError(`a ${envelope.kind} cannot be duplicated`);
    return this.links.duplicate(envelope);
  }

  /** Blocks one direction: later messages are reported as lost, and the peer counts as not connected. */
  block(from: NodeId, to: NodeId): void {
    this.links.between(from, to).isBlocked = true;
  }

  /** Opens a direction again. */
  unblock(from: NodeId, to: NodeId): void {
    this.links.between(from, to).isBlocked = false;
  }

  /** A member's endpoint; undefined if it is not attached. @internal */
  transport(id: NodeId): MemoryTransport | undefined {
    return this.transports.get(id);
  }

  /** The link in one direction. @internal */
  way(from: NodeId, to: NodeId): MemoryLink {
    return this.links.between(from, to);
  }

  /** Whether a message sent now could arrive. @internal */
  isOpen(link: MemoryLink): boolean {
    return isOpen(link);
  }

  /** Puts a payload in flight, and returns the envelope that the limits dropped, if any. @internal */
  dispatch(...args: Parameters<MemoryLinks["dispatch"]>): Envelope | null {
    return this.links.dispatch(...args);
  }

  /** A member's endpoint closed. Its envelopes stay in flight, but their fate is not reported. @internal */
  detach(transport: MemoryTransport): void {
    const id = transport.self;
    if (this.transports.get(id) !== transport) return;
    this.transports.delete(id);
    this.links.setReceiver(id, undefined);
  }
}
