/**
 * TCP in virtual time: the `Sockets` seam for every simulated process.
 *
 * Bytes arrive in order or not at all. A lost packet costs a retransmission, and during a partition bytes wait, so a request can arrive
 * long after its caller gave up. The kernel of a paused process still accepts connections and buffers a window of bytes. A killed
 * process resets its connections, or does so only when something is sent to it. A machine without power has no route.
 */

import { EventEmitter } from "node:events";
import type { Server, Socket } from "node:net";
import { Duplex } from "node:stream";
import type { MemberClock } from "@quorate/member";
import type { Sockets } from "@quorate/member/node";
import type { ProcessGate, VirtualTime } from "@quorate/sim";
import { Priority, type RandomStream } from "@quorate/sim";

/** A process that uses the network. */
export type TcpProcess = { readonly ip: string; readonly gate: ProcessGate; readonly clock: MemberClock };

/** The delay in microseconds of a packet that is sent now; null while the direction is partitioned. */
export type Route = (fromIp: string, toIp: string) => number | null;

/** Unread bytes at which a writer has to wait. */
const windowBytes = 128 * 1024;
/** The first and the longest retransmission timeout. */
export const retransmitUs = 200_000;
const retransmitUsMax = 800_000;
/** The share of writes that arrive in two segments. */
const splitPerMillion = 20_000;
/** The share of process deaths after which no reset is sent. */
const silentPerMillion = 300_000;
const firstEphemeralPort = 40_000;

/** The network of one run. */
export class TcpNetwork {
  readonly time: VirtualTime;
  readonly random: RandomStream;
  readonly route: Route;
  /** Writes so far. */
  writes = 0;
  /** Dials so far. Between real members, each costs a TLS handshake. */
  dials = 0;
  /** Further IP addresses, each with the first address of its machine. A process that listens on one is reached only there. */
  readonly aliases = new Map<string, string>();
  /** Whether a process's death closes its connections as Linux does, in place of a reset or silence. */
  closesAtDeath = false;
  private readonly listeners = new Map<string, Listener>();
  private readonly ends = new Set<End>();
  /** Sockets that their process has not closed, also if it has died. */
  private readonly unclosed = new Set<Socket>();
  private nextPort = firstEphemeralPort;

  constructor(time: VirtualTime, random: RandomStream, route: Route) {
    this.time = time;
    this.random = random;
    this.route = route;
  }

  /** The sockets of a process. They are closed when it dies. */
  attach(process: TcpProcess): Sockets {
    process.gate.onDeath(() => this.release(process));
    return {
      connect: ({ host, port, ips }, onConnect) => {
        const { socket } = this.connect(process, ips?.[0] ?? host, port);
        return onConnect === undefined ? socket : socket.once("connect", onConnect);
      },
      lookUp: async (host) => [host],
      createServer: ({ allowHalfOpen = false } = {}) => this.createServer(process, allowHalfOpen),
    };
  }

  /** Resets the connections that `isChosen` selects by their two addresses, as a proxy or firewall does. Returns their number. */
  reset(isChosen: (localIp: string, remoteIp: string) => boolean): number {
    let count = 0;
    for (const end of [...this.ends]) {
      if (end.peer === null || !isChosen(end.process.ip, end.remoteIp)) continue;
      end.peer.onReset();
      end.onReset();
      count++;
    }
    return count;
  }

  /** Call after the run. The native parser that `node:http` attaches to an open socket would keep the whole run in memory. */
  end(): void {
    for (const socket of this.unclosed) (socket as { parser?: { close(): void } | null }).parser?.close();
    this.unclosed.clear();
  }

  private open(process: TcpProcess, addresses: Addresses, allowHalfOpen: boolean): End {
    const end = new End(this, process, addresses, allowHalfOpen, () => this.ends.delete(end));
    this.ends.add(end);
    this.unclosed.add(end.socket);
    end.socket.once("close", () => this.unclosed.delete(end.socket));
    return end;
  }

  private connect(process: TcpProcess, remoteIp: string, remotePort: number): End {
    this.dials++;
    const localPort = this.nextPort++;
    const client = this.open(process, { localPort, remoteIp, remotePort }, false);
    client.outbound.send(() => {
      const listener = this.listeners.get(`${remoteIp}:${remotePort}`);
      if (listener === undefined) {
        const refused = systemError("ECONNREFUSED", `connect ECONNREFUSED ${remoteIp}:${remotePort}`);
        new Direction(this, remoteIp, process.ip).send(() => client.onReset(refused));
        return;
      }
      const addresses = { localPort: remotePort, remoteIp: process.ip, remotePort: localPort };
      const accepted = this.open(listener.process, addresses, listener.allowHalfOpen);
      accepted.peer = client;
      client.peer = accepted;
      accepted.outbound.send(() => client.onConnected());
      listener.process.gate.enter("arrivals", () => listener.accept(accepted));
    });
    return client;
  }

  private createServer(process: TcpProcess, allowHalfOpen: boolean): Server {
    const connections = new Set<End>();
    let ip = process.ip;
    let port: number | null = null;
    const closeIfIdle = (): void => {
      if (port === null && connections.size === 0) queueMicrotask(() => server.emit("close"));
    };
    const accept = (end: End): void => {
      end.onAccepted();
      if (port === null) {
        end.socket.destroy();
        return;
      }
      connections.add(end);
      end.socket.once("close", () => {
        connections.delete(end);
        closeIfIdle();
      });
      server.emit("connection", end.socket);
    };
    const server: EventEmitter & { listening: boolean } = Object.assign(new EventEmitter(), {
      listening: false,
      address: () => (port === null ? null : { address: ip, family: "IPv4", port }),
      ref: () => server,
      unref: () => server,
      listen: (options: { readonly host?: string; readonly port: number }, onListening?: () => void) => {
        const wanted = options.port === 0 ? this.nextPort++ : options.port;
        if (options.host !== undefined && this.aliases.get(options.host) === process.ip) ip = options.host;
        const key = `${ip}:${wanted}`;
        if (this.listeners.has(key)) {
          const error = systemError("EADDRINUSE", `listen EADDRINUSE: address already in use ${key}`);
          queueMicrotask(() => server.emit("error", error));
          return server;
        }
        port = wanted;
        server.listening = true;
        if (process.gate.isAlive) this.listeners.set(key, { process, allowHalfOpen, accept });
        if (onListening !== undefined) server.once("listening", onListening);
        queueMicrotask(() => server.emit("listening"));
        return server;
      },
      close: (onClosed?: () => void) => {
        if (onClosed !== undefined) server.once("close", onClosed);
        if (process.gate.isAlive) this.listeners.delete(`${ip}:${port}`);
        port = null;
        server.listening = false;
        closeIfIdle();
        return server;
      },
    });
    return server as unknown as Server;
  }

  private release(process: TcpProcess): void {
    for (const [key, listener] of this.listeners)
      if (listener.process === process) this.listeners.delete(key);
    const isSilent = this.random.chance(silentPerMillion);
    for (const end of [...this.ends]) {
      if (end.process !== process) continue;
      if (this.closesAtDeath) end.close();
      else end.abandon(isSilent);
    }
  }
}

type Listener = { readonly process: TcpProcess; readonly allowHalfOpen: boolean; accept(end: End): void };

type Addresses = { readonly localPort: number; readonly remoteIp: string; readonly remotePort: number };

/** One direction of a connection: delivers packets in order, and retransmits during a partition. */
class Direction {
  private readonly network: TcpNetwork;
  private readonly fromIp: string;
  private readonly toIp: string;
  private readonly waiting: (() => void)[] = [];
  private lastArrivalUs = 0;
  private backoffUs = retransmitUs;

  constructor(network: TcpNetwork, fromIp: string, toIp: string) {
    this.network = network;
    this.fromIp = fromIp;
    this.toIp = toIp;
  }

  send(arrive: () => void): void {
    if (this.waiting.push(arrive) === 1) this.transmit();
  }

  /** Discards what has not left the machine. */
  discard(): void {
    this.waiting.length = 0;
  }

  private transmit(): void {
    if (this.waiting.length === 0) return;
    const { time, route } = this.network;
    const delayUs = route(this.fromIp, this.toIp);
    if (delayUs === null) {
      time.after(this.backoffUs, Priority.arrival, () => this.transmit());
      this.backoffUs = Math.min(2 * this.backoffUs, retransmitUsMax);
      return;
    }
    this.backoffUs = retransmitUs;
    this.lastArrivalUs = Math.max(this.lastArrivalUs, time.nowUs + delayUs);
    for (const arrive of this.waiting.splice(0))
      time.after(this.lastArrivalUs - time.nowUs, Priority.arrival, arrive);
  }
}

/** One end of a connection: the kernel's state, and the socket that the process holds. */
class End {
  readonly process: TcpProcess;
  readonly remoteIp: string;
  readonly socket: Socket;
  readonly outbound: Direction;
  peer: End | null = null;
  private readonly network: TcpNetwork;
  private readonly onClosed: () => void;
  /** Received and not yet read; null stands for the end of the stream. */
  private readonly received: (Buffer | null)[] = [];
  private unreadBytes = 0;
  private wantsBytes = true;
  private isEstablished = false;
  private isClosed = false;
  private hasSentFin = false;
  /** Completes the write that waits for the peer's window. */
  private resumeWrite: (() => void) | null = null;
  private idleMs = 0;
  private cancelIdleTimer: (() => void) | null = null;

  constructor(
    network: TcpNetwork,
    process: TcpProcess,
    { localPort, remoteIp, remotePort }: Addresses,
    allowHalfOpen: boolean,
    onClosed: () => void,
  ) {
    this.network = network;
    this.process = process;
    this.remoteIp = remoteIp;
    this.onClosed = onClosed;
    this.outbound = new Direction(network, process.ip, remoteIp);
    const stream = new Duplex({
      allowHalfOpen,
      read: () => {
        this.wantsBytes = true;
        if (this.received.length > 0) queueMicrotask(() => this.deliver());
      },
      // The copy is the kernel's: a writer may reuse its buffer as soon as the write completes.
      write: (chunk: Buffer, _, done) => this.write(Buffer.from(chunk), done),
      writev: (chunks, done) => this.write(Buffer.concat(chunks.map(({ chunk }) => chunk as Buffer)), done),
      final: (done) => {
        this.sendFin();
        done();
      },
      destroy: (error, done) => {
        this.close();
        done(error);
      },
    });
    const unchanged = (): Socket => this.socket;
    this.socket = Object.assign(stream, {
      ...{ localAddress: process.ip, localPort, remoteAddress: remoteIp, remotePort, remoteFamily: "IPv4" },
      ...{ setNoDelay: unchanged, ref: unchanged, unref: unchanged },
      setKeepAlive: (isEnabled = false, intervalMs = 0) => {
        if (isEnabled && intervalMs > 0) this.keepAlive(intervalMs);
        return this.socket;
      },
      bytesRead: 0,
      destroySoon: () => stream.end(() => stream.destroy()),
      setTimeout: (idleMs: number, onTimeout?: () => void) => {
        if (onTimeout !== undefined && idleMs > 0) stream.once("timeout", onTimeout);
        this.idleMs = idleMs;
        this.noteActivity();
        return this.socket;
      },
    }) as unknown as Socket;
  }

  onAccepted(): void {
    this.isEstablished = true;
    queueMicrotask(() => this.deliver());
  }

  onConnected(): void {
    if (this.isClosed) this.sendReset();
    else {
      this.process.gate.enter("arrivals", () => {
        if (this.isClosed) return;
        this.isEstablished = true;
        this.socket.emit("connect");
        this.deliver();
      });
    }
  }

  onReset(error: Error = systemError("ECONNRESET", "read ECONNRESET")): void {
    if (this.isClosed) return;
    this.markClosed();
    this.outbound.discard();
    this.process.gate.enter("arrivals", () => this.socket.destroy(error));
  }

  /** The process has died. */
  abandon(isSilent: boolean): void {
    this.markClosed();
    if (isSilent) this.outbound.discard();
    else this.sendReset();
  }

  private write(bytes: Buffer, done: () => void): void {
    if (this.isClosed) return;
    if (!this.isEstablished) {
      this.socket.once("connect", () => this.write(bytes, done));
      return;
    }
    const { network } = this;
    const peer = this.peer as End;
    network.writes++;
    this.noteActivity();
    const split = bytes.length > 1 && network.random.chance(splitPerMillion);
    const at = split ? network.random.between(1, bytes.length - 1) : 0;
    if (split) this.outbound.send(() => peer.receive(bytes.subarray(0, at)));
    if (bytes.length > 0) this.outbound.send(() => peer.receive(split ? bytes.subarray(at) : bytes));
    peer.unreadBytes += bytes.length;
    if (peer.unreadBytes < windowBytes) done();
    else this.resumeWrite = done;
  }

  private receive(bytes: Buffer | null): void {
    if (this.isClosed) {
      if (bytes !== null) this.sendReset();
      return;
    }
    this.received.push(bytes);
    this.process.gate.enter("arrivals", () => this.deliver());
  }

  private deliver(): void {
    while (this.isEstablished && this.wantsBytes && !this.isClosed && this.received.length > 0) {
      const bytes = this.received.shift() ?? null;
      this.unreadBytes -= bytes?.length ?? 0;
      (this.socket as { bytesRead: number }).bytesRead += bytes?.length ?? 0;
      this.noteActivity();
      this.wantsBytes = false;
      if (this.socket.push(bytes)) this.wantsBytes = true;
    }
    const { peer } = this;
    const resume = peer?.resumeWrite ?? null;
    if (peer === null || resume === null || this.unreadBytes >= windowBytes) return;
    peer.resumeWrite = null;
    this.outbound.send(() => peer.process.gate.enter("arrivals", resume));
  }

  /** Sends keepalive probes. A machine that no longer knows the connection responds with a reset. */
  private keepAlive(intervalMs: number): void {
    this.network.time.after(1000 * intervalMs, Priority.arrival, () => {
      const { peer } = this;
      if (this.isClosed) return;
      if (peer?.isClosed === true) this.outbound.send(() => peer.sendReset());
      this.keepAlive(intervalMs);
    });
  }

  private noteActivity(): void {
    this.cancelIdleTimer?.();
    this.cancelIdleTimer =
      this.idleMs === 0 ? null : this.process.clock.setTimer(() => this.socket.emit("timeout"), this.idleMs);
  }

  /** As in Linux, closing with unread bytes resets the connection. */
  close(): void {
    if (this.isClosed) return;
    if (this.peer === null) this.outbound.discard();
    else if (this.received.some((bytes) => bytes !== null)) this.sendReset();
    else this.sendFin();
    this.markClosed();
  }

  private markClosed(): void {
    this.isClosed = true;
    this.cancelIdleTimer?.();
    this.onClosed();
  }

  private sendFin(): void {
    const { peer } = this;
    if (this.hasSentFin || this.isClosed || peer === null) return;
    this.hasSentFin = true;
    this.outbound.send(() => peer.receive(null));
  }

  private sendReset(): void {
    const { peer } = this;
    if (peer !== null) this.outbound.send(() => peer.onReset());
  }
}

function systemError(code: string, message: string): Error {
  return Object.assign(new Error(message), { code });
}
