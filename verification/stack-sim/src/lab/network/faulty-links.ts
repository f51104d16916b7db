/**
 * Forwards connections between members, and affects a stream as a faulty link would: bytes are delayed, but never lost,
 * duplicated or reordered. A lost packet delays all later ones until it is retransmitted, and a blocked direction delivers
 * nothing, not even the end of the stream, until it is restored.
 */

import { connect, createServer, type Server, type Socket } from "node:net";
import type { LinkFault, RandomStream } from "@quorate/sim";
import { loopback } from "./loopback.ts";
import type { LinkDirection } from "./peer-network.ts";

/** Linux's shortest retransmission timeout. */
const retransmitMs = 200;
/** A sender is paused when this much is in flight. */
const windowBytes = 4 * 1024 * 1024;

/** For a new connection, returns a function that gives the place of the member that opened it, or −1 if that is unknown. */
export type IdentifyDialer = (dialer: Socket) => () => number;

export class FaultyLinks {
  private readonly identify: IdentifyDialer;
  private readonly random: RandomStream;
  private readonly flows = new Set<Flow>();
  private readonly faults = new Set<{
    readonly directions: readonly LinkDirection[];
    readonly fault: LinkFault;
  }>();

  constructor(identify: IdentifyDialer, random: RandomStream) {
    this.identify = identify;
    this.random = random;
  }

  /** Creates a server, not yet listening, that forwards to the port of the member at `place`. */
  createProxy(place: number, port: number): Server {
    const options = { allowHalfOpen: true, noDelay: true };
    return createServer(options, (dialer) =>
      this.join(dialer, connect({ ...options, host: loopback, port }), place),
    );
  }

  /** Applies a fault until the returned function is called. */
  afflict(directions: readonly LinkDirection[], fault: LinkFault): () => void {
    const entry = { directions, fault };
    this.faults.add(entry);
    return () => {
      this.faults.delete(entry);
      for (const flow of this.flows) flow.pump();
    };
  }

  /** Closes all connections. */
  disconnect(): void {
    for (const { sink } of this.flows) sink.destroy();
  }

  private join(dialer: Socket, acceptor: Socket, place: number): void {
    const dialerPlace = this.identify(dialer);
    const faultsOn = (isForward: boolean) => (): readonly LinkFault[] =>
      [...this.faults]
        .filter(({ directions }) =>
          directions.some(([from, to]) =>
            isForward ? to === place && from === dialerPlace() : from === place && to === dialerPlace(),
          ),
        )
        .map(({ fault }) => fault);
    for (const flow of [
      new Flow(dialer, acceptor, faultsOn(true), this.random),
      new Flow(acceptor, dialer, faultsOn(false), this.random),
    ]) {
      this.flows.add(flow);
      flow.sink.once("close", () => this.flows.delete(flow));
    }
  }
}

/** One direction of a connection. */
class Flow {
  readonly sink: Socket;
  private readonly source: Socket;
  private readonly faults: () => readonly LinkFault[];
  private readonly random: RandomStream;
  /** Null is the end. */
  private readonly queue: { readonly bytes: Buffer | null; readonly dueMs: number }[] = [];
  private queuedBytes = 0;
  private busyUntilMs = 0;
  private timer: NodeJS.Timeout | undefined;

  constructor(source: Socket, sink: Socket, faults: () => readonly LinkFault[], random: RandomStream) {
    this.source = source;
    this.sink = sink;
    this.faults = faults;
    this.random = random;
    source.on("data", (bytes: Buffer) => this.take(bytes));
    for (const event of ["end", "error"]) source.on(event, () => this.take(null));
    sink.on("drain", this.pump);
  }

  /** Forwards the data whose delay has passed. */
  readonly pump = (): void => {
    const { queue, sink } = this;
    clearTimeout(this.timer);
    const isHeld = this.faults().some(
      ({ isCut, isClogged, lossPerMillion }) => isCut || isClogged || lossPerMillion >= 1_000_000,
    );
    for (let [first] = queue; first !== undefined && !isHeld && !sink.writableNeedDrain; [first] = queue) {
      const waitMs = first.dueMs - performance.now();
      if (waitMs > 0) {
        this.timer = setTimeout(this.pump, waitMs).unref();
        break;
      }
      queue.shift();
      this.queuedBytes -= first.bytes?.length ?? 0;
      if (first.bytes === null) sink.end();
      else if (sink.writable) sink.write(first.bytes);
    }
    if (this.queuedBytes > windowBytes) this.source.pause();
    else this.source.resume();
  };

  private take(bytes: Buffer | null): void {
    const { random } = this;
    const length = bytes?.length ?? 0;
    const nowMs = performance.now();
    let dueMs = nowMs;
    for (const fault of this.faults()) {
      dueMs += (fault.delayUs + random.below(fault.jitterUs + 1)) / 1000;
      if (random.chance(fault.lossPerMillion)) dueMs += retransmitMs;
      if (random.chance(fault.reorderPerMillion)) dueMs += fault.reorderByUs / 1000;
      if (fault.bytesPerSecond === 0) continue;
      this.busyUntilMs = Math.max(nowMs, this.busyUntilMs) + (1000 * length) / fault.bytesPerSecond;
      dueMs += this.busyUntilMs - nowMs;
    }
    this.queue.push({ bytes, dueMs });
    this.queuedBytes += length;
    this.pump();
  }
}
