/**
 * Listens on one URL and hands each connection to HTTP/2 or HTTP/1.1, by ALPN if TLS negotiated it and otherwise by
 * the first bytes.
 *
 * The listening socket belongs to Node's HTTP/1.1 server, which enforces the header and request timeouts. That
 * server's connection listener is detached and invoked only for HTTP/1.1 connections. In a simulation that server only
 * parses: it does not listen, so it starts no timer and there is no timeout for headers.
 */

import type { Server as HttpServer, IncomingMessage, ServerResponse } from "node:http";
import type { Server as HttpsServer } from "node:https";
import type { Server, Socket } from "node:net";
import type { Duplex } from "node:stream";
import { TLSSocket, Server as TlsServer } from "node:tls";
import type { MemoryBudget } from "@quorate/budget";
import type { FullClock } from "@quorate/foundation";
import { systemClock } from "@quorate/foundation/system-clock";
import { type CertificateRejection, rejectedByAlert, type Sockets } from "@quorate/transport";
import type { CallConnection } from "../calls/call-wire.ts";
import type { HttpHandler, UpgradeHandler } from "../http/http-exchange.ts";
import { isTrustedSocket, markPrivate, peerOf } from "../http/http-exchange.ts";
import { clientPreface } from "../http2/frame.ts";
import type { RpcLimits } from "../rpc-limits.ts";
import { type ListenUrl, listenAt } from "./address.ts";
import { bunVersion, checkBunVersion } from "./bun.ts";
import { ConnectionLimit } from "./connection-limit.ts";
import { admitConnection, connectionBudget } from "./descriptor-budget.ts";
import type { EarlyPort } from "./early-ports.ts";
import { closeWithConnection, isResponding } from "./pipelined-responses.ts";
import type { RpcEventSink } from "./rpc-event.ts";
import type { TlsCredentials } from "./tls-credentials.ts";
import { limitTlsWrites } from "./tls-writes.ts";

// An import statement would load everything in these modules, including Node's fetch: 80 ms of CPU time per start.
const { createServer } = process.getBuiltinModule("node:http");

/** Replaces Node's timers and sockets, for a simulation. */
export type RpcSeams = { readonly clock: FullClock; readonly sockets: Sockets };

/** The handlers and limits of a listener. */
export type ListenerTarget = {
  /** Null selects Node's. */
  readonly seams: RpcSeams | null;
  readonly limits: RpcLimits;
  readonly budget: MemoryBudget;
  readonly emit: RpcEventSink;
  /** Handles an HTTP/2 connection whose preface has not been read yet. */
  readonly onHttp2: (socket: Socket, caller: CallConnection) => void;
  /** Handles an HTTP/1.1 request. */
  readonly onRequest: HttpHandler;
  /** Handles an `Upgrade` request. */
  readonly onUpgrade: UpgradeHandler;
  /** Whether only metrics and health are served here. */
  readonly isForProbes: boolean;
};

type Serve = (socket: Socket) => void;

/** Idle time before a TCP keepalive probe, as in etcd. */
const keepAliveMs = 30_000;
/** The connections that a URL accepts while those of another one fill the memory. */
const connectionsMin = 64;
/** The first byte of a TLS connection: the type of its first record (RFC 8446 §5.1). */
const tlsHandshake = 0x16;

/** The listener of one URL. */
export class Listener {
  private readonly address: ListenUrl;
  private readonly target: ListenerTarget;
  private readonly credentials: TlsCredentials | null;
  private readonly server: HttpServer | HttpsServer;
  /** Owns the listening socket: `server` itself, except in a simulation and under Bun. */
  private readonly acceptor: Server;
  private readonly clock: FullClock;
  private readonly serveHttp1: Serve;
  /** The connections that were handed to HTTP/1.1, if `server` does not listen itself. */
  private readonly forwardedHttp1 = new WeakSet<Socket>();
  private readonly sockets = new Set<Socket>();
  private readonly resolveClosed: () => void;
  /** Handles admitted connections. */
  private dispatch: Serve = () => undefined;
  /** Whether it receives its connections from another listener on the same port. */
  private isGuest = false;
  /** Resolves when nothing is listened on and no connection is open. */
  readonly closed: Promise<void>;

  private constructor(address: ListenUrl, target: ListenerTarget, credentials: TlsCredentials | null) {
    this.address = address;
    this.target = target;
    this.credentials = credentials;
    const { limits, seams } = target;
    this.clock = seams?.clock ?? systemClock;
    const onRequest = (request: IncomingMessage, response: ServerResponse): void => {
      // Node's Date header reads the real clock.
      if (seams !== null) response.sendDate = false;
      if (response.socket === null) closeWithConnection(request.socket, response, this.clock);
      target.onRequest(request, response);
    };
    const options = {
      headersTimeout: limits.headersMs,
      // A request stream may stay open forever. The gateway times out other requests itself.
      requestTimeout: 0,
      keepAliveTimeout: limits.idleHttp1Ms,
      connectionsCheckingInterval: Math.min(1000, limits.headersMs),
      maxHeaderSize: limits.headerBytesMax,
      // A client may accept a plain response instead, as curl does for HTTP/2.
      shouldUpgradeCallback: (request: IncomingMessage) => target.onUpgrade(request) !== null,
      noDelay: true,
      // Detects clients that vanished without closing.
      keepAlive: true,
      keepAliveInitialDelay: keepAliveMs,
    };
    this.server =
      credentials === null
        ? createServer(options, onRequest)
        : process
            .getBuiltinModule("node:https")
            .createServer({ ...options, ...credentials.serverOptions(limits.handshakeMs) }, onRequest);
    const event = credentials === null ? "connection" : "secureConnection";
    const [serve] = this.server.listeners(event);
    this.serveHttp1 = (socket) => {
      if (this.acceptor !== this.server) this.forwardedHttp1.add(socket);
      serve?.call(this.server, socket);
    };
    this.acceptor =
      seams?.sockets.createServer({ allowHalfOpen: true, noDelay: true }) ??
      acceptorForBun(credentials !== null) ??
      this.server;
    if (this.acceptor !== this.server)
      this.acceptor.on("connection", (socket) => this.server.emit("connection", socket));
    if (seams === null && this.acceptor !== this.server) {
      // An HTTP server enforces its timeouts from this event until it is closed.
      this.acceptor.once("listening", () => this.server.emit("listening"));
      this.acceptor.once("close", () => this.server.close());
    }
    this.server.removeAllListeners(event);
    this.server.on(event, (socket: Socket) => this.accept(socket));
    if (credentials !== null) this.holdHandshakes(credentials);
    this.watch();
    const { promise, resolve } = Promise.withResolvers<void>();
    this.closed = promise;
    this.resolveClosed = resolve;
    this.acceptor.once("close", () => this.noteEnd());
  }

  /**
   * Starts listening. With a `host` listener, it shares that listener's port, so that `http` and `https` work on one
   * port. With an `early` port, it takes over that port and its connections.
   * @throws Error that names the URL and the remedy
   */
  static async open(
    address: ListenUrl,
    target: ListenerTarget,
    credentials: TlsCredentials | null,
    host: Listener | null = null,
    early: EarlyPort | null = null,
  ): Promise<Listener> {
    const listener = new Listener(address, target, credentials);
    if (host === null) {
      listener.limitConnections();
      const onError = (error: Error): void => listener.reportRejection("a connection", error.message);
      await listenAt(listener.acceptor, address, onError, early?.server);
    } else host.share(listener);
    if (credentials && listener.server instanceof TlsServer) credentials.serve(listener.server);
    // Deferred, so that a listener that shares the port is attached first.
    if (early !== null) listener.clock.defer(() => listener.adopt(early.connections));
    return listener;
  }

  /** A listener without a port, which gets its connections from {@link take}. */
  static withoutPort(target: ListenerTarget): Listener {
    const listener = new Listener(
      { url: "the private socket", isTls: false, place: { path: "" } },
      target,
      null,
    );
    listener.limitConnections();
    // An HTTP server enforces its timeouts from this event on.
    listener.acceptor.emit("listening");
    return listener;
  }

  /** Serves a connection that was accepted elsewhere. */
  take(socket: Socket): void {
    markPrivate(socket);
    this.server.emit("connection", socket);
  }

  /** The URL with the real port. */
  get url(): string {
    const bound = this.acceptor.address();
    if (bound === null || typeof bound === "string") return this.address.url;
    const host = "host" in this.address.place ? this.address.place.host : bound.address;
    return `${this.address.isTls ? "https" : "http"}://${host.includes(":") ? `[${host}]` : host}:${bound.port}`;
  }

  /** Connections that are open. */
  get connectionCount(): number {
    return this.sockets.size;
  }

  /** Stops accepting connections. HTTP/1.1 connections close after their current response. */
  close(): void {
    this.isGuest = false;
    this.acceptor.close();
    // Node closes idle connections only for a server that listens itself.
    for (const socket of this.sockets)
      if (this.forwardedHttp1.has(socket) && !isResponding(socket)) socket.destroy();
    this.noteEnd();
  }

  /** Ends all connections at once. */
  destroy(): void {
    this.close();
    for (const socket of this.sockets) socket.destroy();
  }

  /** Serves connections that were accepted before this listener existed. */
  private adopt(connections: ReadonlySet<Socket>): void {
    for (const socket of connections) {
      if (socket.readable && this.acceptor.listening) {
        // The options with which this listener accepts connections.
        socket.allowHalfOpen = this.credentials === null;
        this.server.emit("connection", socket.setNoDelay(true).setKeepAlive(true, keepAliveMs));
      } else socket.destroy();
    }
  }

  /** Delays each handshake until changed certificate files have been loaded. */
  private holdHandshakes(credentials: TlsCredentials): void {
    const [begin] = this.server.listeners("connection");
    this.server.removeAllListeners("connection");
    this.server.on("connection", (socket: Socket) => {
      const { pool } = this.target.budget;
      pool.tlsConnections++;
      socket.once("close", () => pool.tlsConnections--);
      // Ignore clients that disconnect meanwhile.
      socket.on("error", () => undefined);
      void credentials.poll().then(() => {
        if (!socket.destroyed) begin?.call(this.server, socket);
      });
    });
  }

  /** Closes a new connection, before anything else sees it, if too many are open at this URL or in the process. */
  private limitConnections(): void {
    const { server, target } = this;
    const serve = server.listeners("connection");
    const open = new ConnectionLimit();
    let isFull = false;
    this.dispatch = (socket) => {
      for (const one of serve) one.call(server, socket);
    };
    server.removeAllListeners("connection");
    server.on("connection", (socket: Socket) => {
      target.budget.noteConnection();
      const hasMemory = target.isForProbes || target.budget.pool.admitsConnection();
      const connectionsMax = hasMemory
        ? target.limits.connectionsMax
        : Math.min(target.limits.connectionsMax, Math.max(open.count, connectionsMin));
      const wasFull = isFull;
      const fitsUrl = open.admit(socket, connectionsMax);
      isFull = !fitsUrl || (target.seams === null && !admitConnection(socket, target.isForProbes));
      if (!isFull) {
        target.budget.pool.connections++;
        socket.once("close", () => target.budget.pool.connections--);
        this.dispatch(socket);
        return;
      }
      socket.destroy();
      // Report once until a connection is accepted again, so that an attack cannot flood the log.
      if (wasFull) return;
      const { url } = this;
      if (fitsUrl) target.emit({ kind: "descriptors-low", url, connectionsMax: connectionBudget() });
      else target.emit({ kind: "connections-full", url, connectionsMax });
    });
  }

  private watch(): void {
    const { server, target } = this;
    // Accepted, but perhaps not through the handshake yet.
    if (this.credentials !== null) server.on("connection", (socket: Socket) => this.keep(socket));
    // Node's own listener would report each of these again as an HTTP error.
    server.removeAllListeners("tlsClientError");
    server.on("tlsClientError", (error: Error, socket: Socket) => {
      const refusal = rejectedByAlert(error);
      if (refusal === null) this.reportError(peerOf(socket), error);
      else this.rejectCertificate(peerOf(socket), { subject: null, ...refusal });
      socket.destroy();
    });
    server.on("upgrade", (request: IncomingMessage, socket: Duplex, rest: Buffer) => {
      if (isResponding(request.socket)) {
        this.reportRejection(
          peerOf(request.socket),
          "the client requested an upgrade while earlier requests were still pending",
        );
        socket.destroy();
      } else target.onUpgrade(request)?.(socket, rest);
    });
    server.on("clientError", (error: Error, socket: Socket) => {
      this.reportError(peerOf(socket), error);
      if (!socket.writable) return;
      const status = statusOfClientError(error);
      socket.end(`HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`);
    });
  }

  private accept(socket: Socket): void {
    this.keep(socket);
    const peer = peerOf(socket);
    let alpn: string | false | null = false;
    let certificateName: string | null = null;
    if (this.credentials !== null && socket instanceof TLSSocket) {
      const refusal = this.credentials.refusalOf(socket);
      if (refusal !== null) {
        this.rejectCertificate(peer, refusal);
        socket.destroy();
        return;
      }
      certificateName = this.credentials.userOf(socket);
      alpn = socket.alpnProtocol;
      if (!bunVersion) limitTlsWrites(socket, this.target.budget);
    }
    const caller = { peer, certificateName, isTrusted: isTrustedSocket(socket) };
    if (alpn === "h2") this.target.onHttp2(socket, caller);
    else if (alpn === "http/1.1") this.serveHttp1(socket);
    else this.sniff(socket, caller);
  }

  private sniff(socket: Socket, caller: CallConnection): void {
    const { limits, onHttp2 } = this.target;
    let first: Buffer = Buffer.alloc(0);
    const cancelTimeout = this.clock.setTimer(() => {
      this.reportRejection(caller.peer, "the client sent no request in time");
      socket.destroy();
    }, limits.handshakeMs);
    const onEnd = (): void => void socket.destroy();
    const onClose = cancelTimeout;
    const onError = (error: Error): void => this.reportError(caller.peer, error);
    const onData = (bytes: Buffer): void => {
      first = first.length === 0 ? bytes : Buffer.concat([first, bytes]);
      const protocol = protocolOf(first);
      if (protocol === "unknown") return;
      cancelTimeout();
      socket.off("data", onData).off("end", onEnd).off("close", onClose).off("error", onError).pause();
      socket.unshift(first);
      if (protocol === "http2") {
        onHttp2(socket, caller);
      } else {
        this.serveHttp1(socket);
        socket.resume();
      }
    };
    socket.on("data", onData).on("end", onEnd).on("close", onClose).on("error", onError);
  }

  private keep(socket: Socket): void {
    this.sockets.add(socket);
    // An error without a listener would crash the process, and a connection that waits for the server to open has no other.
    socket.on("error", () => undefined);
    socket.once("close", () => {
      this.sockets.delete(socket);
      this.noteEnd();
    });
  }

  private noteEnd(): void {
    if (this.sockets.size === 0 && !this.acceptor.listening && !this.isGuest) this.resolveClosed();
  }

  /** Forwards connections of the other TLS mode to `guest`. */
  private share(guest: Listener): void {
    guest.isGuest = true;
    const serve = this.dispatch;
    this.dispatch = (socket) => {
      this.keep(socket);
      const cancelTimeout = this.clock.setTimer(() => socket.destroy(), this.target.limits.handshakeMs);
      const onError = (): void => undefined;
      socket.on("error", onError);
      socket.once("close", cancelTimeout);
      socket.once("readable", () => {
        cancelTimeout();
        const first = socket.read(1) as Buffer | null;
        if (first === null) {
          socket.destroy();
          return;
        }
        socket.unshift(first);
        socket.off("error", onError);
        if ((first[0] === tlsHandshake) === this.address.isTls) serve(socket);
        else guest.server.emit("connection", socket);
      });
    };
  }

  private reportError(peer: string, error: Error): void {
    if (!isDisconnect(error)) this.reportRejection(peer, error.message);
  }

  private rejectCertificate(peer: string, refusal: CertificateRejection): void {
    this.target.emit({ kind: "certificate-refused", peer, ...refusal });
  }

  private reportRejection(peer: string, what: string): void {
    this.target.emit({ kind: "client-refused", peer, what });
  }
}

/**
 * Bun's HTTP server parses the connections that it accepts natively, so HTTP/2 would never arrive here. It also serves sockets that
 * another server accepted, which this returns. Null on Node.
 * @throws Error if this release of Bun is too old
 */
function acceptorForBun(isTls: boolean): Server | null {
  if (bunVersion === null) return null;
  checkBunVersion();
  const options = {
    allowHalfOpen: !isTls,
    noDelay: true,
    keepAlive: true,
    keepAliveInitialDelay: keepAliveMs,
  };
  return process.getBuiltinModule("node:net").createServer(options);
}

function statusOfClientError(error: NodeJS.ErrnoException): string {
  if (error.code === "HPE_HEADER_OVERFLOW") return "431 Request Header Fields Too Large";
  return error.code === "ERR_HTTP_REQUEST_TIMEOUT" ? "408 Request Timeout" : "400 Bad Request";
}

/** The protocol of a connection. `unknown` means that more bytes are needed to decide. */
type Protocol = "http2" | "http1" | "unknown";

const preface = Buffer.from(clientPreface, "latin1");

/**
 * Detects a connection's protocol. An HTTP/2 client with prior knowledge starts with a fixed preface (RFC 9113 §3.4)
 * that is not a valid HTTP/1.1 request.
 */
export function protocolOf(firstBytes: Uint8Array): Protocol {
  const length = Math.min(firstBytes.length, preface.length);
  for (let at = 0; at < length; at++) {
    if (firstBytes[at] !== preface[at]) return "http1";
  }
  return length === preface.length ? "http2" : "unknown";
}

/** Whether a socket error only means that the peer disconnected, which is not worth reporting. */
function isDisconnect(error: Error): boolean {
  const { code } = error as NodeJS.ErrnoException;
  return code === "ECONNRESET" || code === "EPIPE";
}
