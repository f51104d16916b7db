/**
 * The simulated network: the memory network with links that can be slow, limited in bandwidth, lossy, clogged or blocked.
 */

import type { NodeId } from "@quorate/raft";
import {
  type Envelope,
  Lane,
  type LaneName,
  MemoryNetwork,
  type MemoryTransport,
  type MemoryTransportOptions,
} from "@quorate/transport";
import type { ProcessGate } from "../process-gate.ts";
import type { RandomStream, RandomStreams } from "../random.ts";
import { Priority, type VirtualTime } from "../time/virtual-time.ts";

type Topology = "mesh" | "ring" | "star-of-stars";

type SimNetworkOptions = {
  readonly topology: Topology;
  /** How many places the topology has. */
  readonly places: number;
  readonly latency: { readonly minUs: number; readonly meanUs: number };
  /** The gate of a member's process, or null if the member is down. */
  readonly gateOf: (node: NodeId) => ProcessGate | null;
};

export class SimNetwork {
  private readonly time: VirtualTime;
  private readonly streams: RandomStreams;
  private readonly options: SimNetworkOptions;
  readonly memory: MemoryNetwork;
  private readonly ways = new Map<NodeId, Map<NodeId, LinkDirection>>();
  /** The links, indexed by the memory network's link number. */
  private readonly waysByNumber: LinkDirection[] = [];
  private readonly places = new Map<NodeId, number>();
  /** The deliveries that wait on each clogged link, in order. */
  private readonly clogged = new Map<string, (() => void)[]>();
  /** Snapshot streams break after so many bytes of the whole. */
  snapshotCutAtBytes = Number.POSITIVE_INFINITY;
  /** How much longer snapshots take than anything else. */
  snapshotDelayUs = 0;
  private isDoubling = false;
  /** The messages that a reordering fault holds back. They belong to no connection, so they can reach a later process. */
  private readonly strays = new Set<Envelope>();
  /** The number of envelopes sent. */
  sent = 0;
  /** Observes each envelope that is sent, with its arrival time, or null if it is lost. */
  onFlight: ((envelope: Envelope, arrivesAtUs: number | null) => void) | null = null;
  /** Lets a test delay single envelopes. Called when the envelope is sent. @internal */
  addedDelayUs: ((envelope: Envelope) => number) | null = null;
  /** Lets a test drop single envelopes silently. Called when the envelope would arrive. @internal */
  loses: ((envelope: Envelope) => boolean) | null = null;

  constructor(time: VirtualTime, streams: RandomStreams, options: SimNetworkOptions) {
    this.time = time;
    this.streams = streams;
    this.options = options;
    this.memory = new MemoryNetwork({ onEnvelope: (envelope) => this.plan(envelope) });
  }

  /** Sets a member's position in the topology. Call it before the member sends or receives. */
  place(node: NodeId, place: number): void {
    this.places.set(node, place);
  }

  /** Creates a member's transport. */
  attach(options: MemoryTransportOptions): MemoryTransport {
    return this.memory.attach(options);
  }

  /** The link from one member to another. */
  way(from: NodeId, to: NodeId): LinkDirection {
    let ways = this.ways.get(from);
    if (ways === undefined) {
      ways = new Map();
      this.ways.set(from, ways);
    }
    let way = ways.get(to);
    if (way === undefined) {
      const { topology, places, latency } = this.options;
      const fromPlace = this.places.get(from) ?? 0;
      const toPlace = this.places.get(to) ?? 0;
      const hops = Math.max(1, hopsBetween(topology, places, fromPlace, toPlace));
      const random = this.streams.stream(`network ${fromPlace}>${toPlace}`);
      way = new LinkDirection(random, latency.minUs * hops, latency.meanUs * hops);
      ways.set(to, way);
    }
    return way;
  }

  /** Every link that was used. */
  *allWays(): Iterable<LinkDirection> {
    for (const ways of this.ways.values()) yield* ways.values();
  }

  /** Delivers the waiting envelopes, unless the link is still clogged. */
  unclog(from: NodeId, to: NodeId): void {
    if (this.way(from, to).isClogged) return;
    const waiting = this.clogged.get(`${from}>${to}`) ?? [];
    this.clogged.delete(`${from}>${to}`);
    for (const arrive of waiting) this.time.after(0, Priority.arrival, arrive);
  }

  /** Removes all faults and delivers the waiting envelopes. */
  heal(): void {
    for (const way of this.allWays()) way.heal();
    const waiting = [...this.clogged.values()].flat();
    this.clogged.clear();
    for (const arrive of waiting) this.time.after(0, Priority.arrival, arrive);
  }

  /** A process died: what was on its connections is lost, and its peers see that. */
  dropConnections(node: NodeId): void {
    for (const envelope of this.memory.inFlight()) {
      if (this.strays.has(envelope)) continue;
      if (envelope.to === node || (envelope.from === node && envelope.kind !== "message"))
        this.memory.drop(envelope);
    }
  }

  private plan(envelope: Envelope): void {
    this.sent++;
    const { from, to, wayNumber, lane, payload, kind } = envelope;
    const way = (this.waysByNumber[wayNumber] ??= this.way(from, to));
    const flight = way.plan(
      this.time.nowUs,
      lane,
      payload.length,
      kind === "message",
      this.addedDelayUs?.(envelope),
    );
    const isLost = flight === null;
    const sizeUs = kind === "snapshot" ? this.snapshotDelayUs : 0;
    const arrivesAtUs = (flight?.arrivesAtUs ?? this.time.nowUs + 1) + sizeUs;
    if (flight?.isOvertaken === true) this.strays.add(envelope);
    this.onFlight?.(envelope, isLost ? null : arrivesAtUs);
    this.time.after(arrivesAtUs - this.time.nowUs, Priority.arrival, () => this.land(envelope, way, isLost));
    if (flight?.doubles === true && !this.isDoubling)
      this.time.after(0, Priority.arrival, () => this.double(envelope));
  }

  /** A duplicate is delayed independently. It is never duplicated itself, which would not end at a rate of 100 %. */
  private double(envelope: Envelope): void {
    if (!this.memory.isInFlight(envelope)) return;
    this.isDoubling = true;
    this.memory.duplicate(envelope);
    this.isDoubling = false;
  }

  private land(envelope: Envelope, way: LinkDirection, isLost: boolean): void {
    const { from, to } = envelope;
    this.strays.delete(envelope);
    if (!this.memory.isInFlight(envelope)) return;
    if (isLost || way.isCut || this.loses?.(envelope)) {
      this.memory.drop(envelope, { report: false });
      return;
    }
    if (way.isClogged) {
      const name = `${from}>${to}`;
      const waiting = this.clogged.get(name);
      const arrive = (): void => this.land(envelope, way, false);
      if (waiting === undefined) this.clogged.set(name, [arrive]);
      else waiting.push(arrive);
      return;
    }
    const gate = this.options.gateOf(to);
    if (gate === null) this.memory.drop(envelope);
    else if (gate.isOpen) this.deliver(envelope);
    else gate.enter("arrivals", () => this.deliver(envelope));
  }

  private deliver(envelope: Envelope): void {
    if (!this.memory.isInFlight(envelope)) return;
    if (envelope.kind !== "snapshot") this.memory.deliver(envelope);
    else void this.memory.deliverSnapshot(envelope, { cutAtBytes: this.snapshotCutAtBytes });
  }
}

/** The effect of a fault on one direction of a link while it lasts. */
export type LinkFault = {
  readonly isCut: boolean;
  readonly isClogged: boolean;
  readonly delayUs: number;
  readonly jitterUs: number;
  readonly lossPerMillion: number;
  readonly duplicatePerMillion: number;
  readonly reorderPerMillion: number;
  readonly reorderByUs: number;
  /** 0: no limit. */
  readonly bytesPerSecond: number;
};

export const noLinkFault: LinkFault = {
  isCut: false,
  isClogged: false,
  delayUs: 0,
  jitterUs: 0,
  lossPerMillion: 0,
  duplicatePerMillion: 0,
  reorderPerMillion: 0,
  reorderByUs: 0,
  bytesPerSecond: 0,
};

/** When an envelope arrives, whether it is duplicated, and whether later ones may pass it. */
type Flight = { readonly arrivesAtUs: number; readonly doubles: boolean; readonly isOvertaken: boolean };

/** One direction of a link, with its latency and current faults. */
class LinkDirection {
  private readonly faults: LinkFault[] = [];
  private readonly random: RandomStream;
  private minUs: number;
  private meanUs: number;
  /** The latest arrival time in each lane. A lane is one connection, so its messages stay in order. */
  private readonly lastArrivalUs: number[] = Object.values(Lane).map(() => 0);
  /** Until when each lane's bytes occupy a link of limited bandwidth. */
  private readonly busyUntilUs: number[] = Object.values(Lane).map(() => 0);

  constructor(random: RandomStream, minUs: number, meanUs: number) {
    this.random = random;
    this.minUs = minUs;
    this.meanUs = meanUs;
  }

  /** From now on. */
  setLatency(minUs: number, meanUs: number): void {
    this.minUs = minUs;
    this.meanUs = meanUs;
  }

  add(fault: LinkFault): void {
    this.faults.push(fault);
  }

  remove(fault: LinkFault): void {
    const at = this.faults.indexOf(fault);
    if (at >= 0) this.faults.splice(at, 1);
  }

  /** Removes all faults. */
  heal(): void {
    this.faults.length = 0;
  }

  /** Everything is dropped silently. */
  get isCut(): boolean {
    for (const { isCut } of this.faults) if (isCut) return true;
    return false;
  }

  /** Messages in flight wait until the fault ends. */
  get isClogged(): boolean {
    for (const { isClogged } of this.faults) if (isClogged) return true;
    return false;
  }

  /** The delay of a client's message over TCP, including retransmissions. It does not affect the members' traffic. */
  tcpDelayUs(random: RandomStream, retransmitUs: number): number {
    let delayUs = random.delayUs(this.minUs, this.meanUs);
    for (const { delayUs: addedUs, jitterUs, lossPerMillion } of this.faults) {
      delayUs += addedUs + (jitterUs > 0 ? random.below(jitterUs) : 0);
      for (let tries = 0; tries < 6 && random.chance(lossPerMillion); tries++)
        delayUs += retransmitUs << tries;
    }
    return delayUs;
  }

  /** Schedules a delivery; null if it is lost. Only messages can be duplicated or reordered. */
  plan(nowUs: number, laneName: LaneName, bytes: number, isMessage: boolean, addedUs = 0): Flight | null {
    const { random } = this;
    const lane = Lane[laneName];
    let delayUs = random.delayUs(this.minUs, this.meanUs) + addedUs;
    let doubles = false;
    let overtaken = 0;
    let startsAtUs = nowUs;
    for (const fault of this.faults) {
      if (random.chance(fault.lossPerMillion)) return null;
      delayUs += fault.delayUs + (fault.jitterUs > 0 ? random.below(fault.jitterUs) : 0);
      if (isMessage && random.chance(fault.duplicatePerMillion)) doubles = true;
      if (isMessage && random.chance(fault.reorderPerMillion)) overtaken += fault.reorderByUs;
      if (fault.bytesPerSecond > 0) {
        const beginsAtUs = Math.max(nowUs, this.busyUntilUs[lane] as number);
        startsAtUs = beginsAtUs + Math.ceil((bytes * 1_000_000) / fault.bytesPerSecond);
        this.busyUntilUs[lane] = startsAtUs;
      }
    }
    const inOrderUs = Math.max(startsAtUs + delayUs, this.lastArrivalUs[lane] as number);
    if (overtaken === 0) this.lastArrivalUs[lane] = inOrderUs;
    return { arrivesAtUs: inOrderUs + overtaken, doubles, isOvertaken: overtaken > 0 };
  }
}

/** Links that a message crosses between two places of `count`, each at its latency; 1 is a direct one. */
function hopsBetween(topology: Topology, count: number, one: number, other: number): number {
  if (one === other) return 0;
  switch (topology) {
    case "mesh":
      return 1;
    case "ring": {
      const around = Math.abs(one - other);
      return Math.min(around, count - around);
    }
    case "star-of-stars": {
      // Groups of three around a hub each; hubs around the first hub.
      const hubOf = (place: number): number => place - (place % 3);
      const up = (place: number): number => (place === hubOf(place) ? 0 : 1);
      const [from, to] = [hubOf(one), hubOf(other)];
      if (from === to) return up(one) + up(other);
      const between = from === 0 || to === 0 ? 1 : 2;
      return up(one) + between + up(other);
    }
  }
}
