/**
 * Serves Consul's DNS over UDP and TCP: the sockets and their resource limits.
 *
 * Like the HTTP listener, it listens before the registry exists so that a port conflict is detected early. Until then
 * it responds with a failure, and resolvers try another server.
 */

import { once } from "node:events";
import { type AddressInfo, createServer, isIPv6, type Socket, type Server as TcpServer } from "node:net";
import { pipeline } from "node:stream/promises";
import { setImmediate as nextTurn } from "node:timers/promises";
import { admitConnection, type Logger, loggerFor, type ServerLog } from "@quorate/server";
import { failureReporter, type ReportFailure, safeLog } from "../failures.ts";
import { respond, type UdpLimits } from "./message.ts";
import { watchNames } from "./name-watch.ts";
import { isHostName } from "./names.ts";
import { type AnswerSettings, DnsResolver, type DnsSource } from "./resolver.ts";
import { UdpListener } from "./udp-listener.ts";

/** A host's name or address, and a port. */
export type HostPort = { readonly host: string; readonly port: number };

/** The settings of a `DnsServer`. */
export type DnsSettings = Partial<AnswerSettings> & {
  /** Each is listened on over UDP and TCP. Port 0: any that is free for both. */
  readonly addresses: readonly HostPort[];
  /**
   * Limits of responses over UDP. Default: the client's EDNS size up to 8192 bytes, and three records for clients without
   * EDNS. A truncated response has the TC flag, and is complete over TCP.
   */
  readonly udp?: Partial<UdpLimits>;
  /** The most TCP connections; at the limit, the one that has been idle longest is closed. Default 256. */
  readonly connectionsMax?: number;
  /** How long a connection may be idle. Default two minutes. */
  readonly idleMs?: number;
  /** Receives log lines about failures. Default: none. */
  readonly log?: ServerLog;
};

/** Consul's defaults. */
export const answerSettingsDefault: AnswerSettings = {
  domains: ["consul"],
  datacenter: "dc1",
  zone: "",
  ttls: new Map(),
  nodeTtl: 0,
  negativeTtl: 0,
  onlyPassing: false,
  answersMax: Number.POSITIVE_INFINITY,
};

/** The largest query, including any additional records. */
const questionBytesMax = 4096;
/** How many queries of one connection are handled before yielding. */
const questionsPerTurn = 16;
/** Attempts to find a port that is free for both UDP and TCP. */
const portTriesMax = 20;

type Listener = { readonly udp: UdpListener; readonly tcp: TcpServer };

/** The DNS server of one member. */
export class DnsServer {
  private readonly settings: DnsSettings;
  private readonly udpLimits: UdpLimits;
  private readonly log: Logger;
  private readonly report: ReportFailure;
  private readonly listeners: Listener[] = [];
  /** The idle timers of open connections, least recently used first. */
  private readonly connections = new Map<Socket, NodeJS.Timeout>();
  private isClosed = (): boolean => false;
  private resolver: DnsResolver | null = null;
  private endWatch: () => void = () => undefined;

  private constructor(settings: DnsSettings) {
    this.settings = settings;
    this.log = loggerFor(safeLog(settings.log));
    this.report = failureReporter(settings.log);
    this.udpLimits = { bytesMax: 8192, answersMax: 3, ...settings.udp };
  }

  /**
   * Starts listening, on all addresses or on none.
   * @throws Error of the system, with its code; RangeError for a domain that is not a valid name, or leaves no room for names in it
   */
  static async listen(settings: DnsSettings): Promise<DnsServer> {
    for (const domain of settings.domains ?? []) {
      if (!isHostName(`${"0".repeat(32)}.addr.${bareDomain(domain)}`))
        throw new RangeError(
          `the DNS domain ${JSON.stringify(domain)} must be a host name of at most 215 characters, with labels of at most 63`,
        );
    }
    const server = new DnsServer(settings);
    try {
      for (const address of settings.addresses) server.listeners.push(await server.listenAt(address));
    } catch (error) {
      await server.stop();
      throw error;
    }
    return server;
  }

  /** Where it listens, as `host:port`, with the real ports. */
  get addresses(): readonly string[] {
    return this.listeners.map(({ tcp }) => textOf(tcp.address() as AddressInfo));
  }

  /** Starts serving from this registry. While `isClosed` returns true, queries get SERVFAIL, so that resolvers try another member. */
  open(source: DnsSource, isClosed = (): boolean => false): void {
    this.isClosed = isClosed;
    const { domains = answerSettingsDefault.domains, ttls = answerSettingsDefault.ttls } = this.settings;
    this.resolver = new DnsResolver(source, {
      ...answerSettingsDefault,
      ...this.settings,
      domains: domains.map(bareDomain),
      ttls: new Map([...ttls].map(([name, ttl]) => [name.toLowerCase(), ttl])),
    });
    this.endWatch();
    this.endWatch = watchNames(source.directory, (text) => this.log("service-name-invalid", text));
  }

  /** Stops the server and closes its connections. Safe to call twice. */
  async stop(): Promise<void> {
    this.resolver = null;
    this.endWatch();
    const closing = this.listeners.splice(0).flatMap(({ udp, tcp }) => {
      const closed = [udp.close(), once(tcp, "close")];
      tcp.close();
      return closed;
    });
    for (const socket of this.connections.keys()) socket.destroy();
    await Promise.all(closing);
  }

  private async listenAt({ host, port }: HostPort, tries = 1): Promise<Listener> {
    const tcp = createServer({ allowHalfOpen: true }, (socket) => void this.serve(socket));
    tcp.listen({ host, port });
    await once(tcp, "listening");
    const { address, port: realPort } = tcp.address() as AddressInfo;
    let udp: UdpListener;
    try {
      const respond = (message: Buffer): Buffer | null => this.respond(message, "udp");
      udp = await UdpListener.listen({ address, port: realPort, respond, onError: this.report });
    } catch (error) {
      tcp.close();
      if (port !== 0 || tries === portTriesMax) throw error;
      return this.listenAt({ host, port }, tries + 1);
    }
    tcp.on("error", (error: Error) => this.report("DNS: cannot receive", error));
    const place = textOf({ address, port: realPort });
    this.log("listening", `listening for DNS queries at ${place}`, { url: `dns://${place}` });
    return { udp, tcp };
  }

  private respond(message: Buffer, carrier: "udp" | "tcp"): Buffer | null {
    try {
      const resolver = this.isClosed() ? null : this.resolver;
      return respond(message, carrier, this.udpLimits, (question) => resolver?.answer(question) ?? null);
    } catch (error) {
      this.report("DNS: a query failed", error);
    }
    try {
      return respond(message, carrier, this.udpLimits, () => null);
    } catch {
      // The message itself is the cause, so not even SERVFAIL can be built from it.
      return null;
    }
  }

  /** Serves one connection's queries in order, with backpressure. */
  private async serve(socket: Socket): Promise<void> {
    if (!admitConnection(socket, false)) {
      socket.destroy();
      return;
    }
    this.noteQuestion(socket);
    const [silent] = this.connections.keys();
    if (this.connections.size > (this.settings.connectionsMax ?? 256)) silent?.destroy();
    try {
      await pipeline(socket, (chunks: AsyncIterable<Buffer>) => this.answers(socket, chunks), socket);
    } catch {
      // The connection was reset or closed here, so no client can receive an error.
    }
    clearTimeout(this.connections.get(socket));
    this.connections.delete(socket);
    socket.destroy();
  }

  private async *answers(socket: Socket, chunks: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
    let rest = Buffer.alloc(0);
    let count = 0;
    for await (const chunk of chunks) {
      rest = Buffer.concat([rest, chunk]);
      // Each message has a length prefix (RFC 1035 §4.2.2).
      while (rest.length >= 2) {
        const end = 2 + rest.readUInt16BE(0);
        if (end > questionBytesMax) return;
        if (rest.length < end) break;
        const answer = this.respond(rest.subarray(2, end), "tcp");
        if (answer === null) return;
        this.noteQuestion(socket);
        rest = rest.subarray(end);
        const length = Buffer.alloc(2);
        length.writeUInt16BE(answer.length);
        yield Buffer.concat([length, answer]);
        if (++count % questionsPerTurn === 0) await nextTurn();
      }
    }
  }

  /** Gives a connection its whole time again. Bytes alone do not, or one could be kept open with a few. */
  private noteQuestion(socket: Socket): void {
    const timer = this.connections.get(socket);
    this.connections.delete(socket);
    this.connections.set(
      socket,
      timer?.refresh() ?? setTimeout(() => socket.destroy(), this.settings.idleMs ?? 120_000),
    );
  }
}

function bareDomain(domain: string): string {
  return domain.toLowerCase().replace(/^\.|\.$/g, "");
}

function textOf({ address, port }: Pick<AddressInfo, "address" | "port">): string {
  return isIPv6(address) ? `[${address}]:${port}` : `${address}:${port}`;
}
