/**
 * Accepts connections on a listening socket and completes their handshakes. Until then a connection is unauthenticated,
 * so the number, duration and input size of such connections are limited.
 */

import type { Server, Socket } from "node:net";
import { createServer as createTlsServer, TLSSocket, type Server as TlsServer } from "node:tls";
import { formatAddress } from "../address.ts";
import { rejectionText } from "../certificates/certificate-rejection.ts";
import { isTlsHello, peekHello } from "../certificates/client-hello.ts";
import type { LinkSecurity } from "../certificates/link-security.ts";
import { allowPartialChains } from "../certificates/partial-chains.ts";
import {
  type Admission,
  type AdmissionPolicy,
  admit,
  admitInquiry,
  causeNumber,
  type InquiryPolicy,
  type RefusalCauseName,
  remedyOf,
  withUpgradePath,
} from "../connections/admission.ts";
import { Connection } from "../connections/connection.ts";
import type { Environment } from "../connections/environment.ts";
import type { DisconnectCause } from "../event.ts";
import { TransportError, WireError } from "../transport-error.ts";
import { encodeHandshake, type Hello, type Inquiry, parseHandshake } from "../wire/handshake.ts";
import { laneName } from "../wire/lane.ts";
import { InquiryHandler, type InquiryOutcome } from "./inquiry.ts";

/** The acceptor's callbacks. */
export type AcceptorHandlers = {
  isIsolated(): boolean;
  isRemoved(id: number): boolean;
  hasRoomFor(id: number): boolean;
  objectionTo(hello: Hello): Admission | null;
  /** A peer is in. The connection must be started before this returns. */
  onAdmitted(connection: Connection, hello: Hello, rest: Uint8Array): void;
  /** Handles an inquiry; null if inquiries are not served. */
  readonly onInquiry: ((bytes: Uint8Array) => Promise<Uint8Array>) | null;
  /** The same while this member is isolated. */
  readonly onIsolatedInquiry: ((bytes: Uint8Array) => Promise<Uint8Array>) | null;
  /** Takes over the socket of a tunnel; null if tunnels are not served. */
  readonly onTunnel: ((socket: Socket) => void) | null;
};

/** A listening socket. */
export class Acceptor {
  private readonly environment: Environment;
  private readonly server: Server;
  private handlers: AcceptorHandlers | null = null;
  /** Connections without a completed handshake, by remote address and port. */
  private readonly strangers: Map<string, PendingConnection> = new Map();
  private readonly inquiries: InquiryHandler;
  private readonly beginTls: (socket: Socket) => void;
  /** When a connection was last closed because the transport had not started. */
  private turnedAwayAtMs = Number.NEGATIVE_INFINITY;

  private constructor(environment: Environment, server: Server) {
    this.environment = environment;
    this.server = server;
    this.inquiries = new InquiryHandler(environment.limits);
    this.beginTls = detachHandshake(server);
    server.on("connection", (socket: Socket) => this.onConnection(socket));
    server.on("secureConnection", (socket: TLSSocket) => this.strangers.get(keyOf(socket))?.verify(socket));
    server.on("tlsClientError", (error: NodeJS.ErrnoException, socket: TLSSocket) => {
      const isPlain = error.code === "ERR_SSL_WRONG_VERSION_NUMBER";
      this.strangers
        .get(keyOf(socket))
        ?.drop(causeOf(error), `TLS: ${environment.tls?.explain(error)}`, isPlain);
    });
  }

  /** Listens. @throws TransportError `config` if the address cannot be had. */
  static async listen(environment: Environment, host: string, port: number): Promise<Acceptor> {
    const server = environment.tls === null ? environment.sockets.createServer() : tlsServer(environment.tls);
    const acceptor = new Acceptor(environment, server);
    await new Promise<void>((resolve, reject) => {
      server.once("error", (error: Error) => {
        reject(
          Object.assign(
            new TransportError(
              "config",
              `cannot listen on ${formatAddress(host, port)}: ${error.message}`,
              false,
            ),
            { cause: error },
          ),
        );
      });
      server.listen({ host, port, exclusive: true }, resolve);
    });
    server.removeAllListeners("error");
    // Running out of descriptors must not end the member; the connection in question is lost and dialed again.
    server.on("error", (error: Error) => {
      environment.emit({ kind: "stranger-dropped", address: "", cause: "error", text: error.message });
    });
    return acceptor;
  }

  /** The listening port. */
  get port(): number {
    const address = this.server.address();
    return typeof address === "object" && address !== null ? address.port : 0;
  }

  /** Starts admitting connections. Earlier ones are closed at once, and their peers dial again. */
  start(handlers: AcceptorHandlers): void {
    this.handlers = handlers;
  }

  /** Stops listening and drops all pending connections. Admitted connections belong to their owner. */
  async close(): Promise<void> {
    this.handlers = null;
    const closed = new Promise<void>((resolve) => {
      this.server.close(() => resolve());
    });
    for (const stranger of this.strangers.values()) stranger.abort();
    await closed;
  }

  private onConnection(socket: Socket): void {
    socket.on("error", () => {});
    const { emit, limits, clock } = this.environment;
    const key = keyOf(socket);
    if (this.handlers === null || this.strangers.size >= limits.unauthenticatedMax) {
      socket.destroy();
      if (this.handlers === null) this.turnedAwayAtMs = clock.now();
      else {
        const text = `${limits.unauthenticatedMax} connections are already waiting for a handshake`;
        emit({ kind: "stranger-dropped", address: key, cause: "too-much", text });
      }
      return;
    }
    const owner = { handlers: this.handlers, inquiries: this.inquiries };
    const stranger = new PendingConnection(this.environment, owner, socket, key, () => {
      if (this.strangers.get(key) === stranger) this.strangers.delete(key);
    });
    stranger.mayBeRetry = clock.now() - this.turnedAwayAtMs < limits.handshakeTimeoutMs;
    this.strangers.set(key, stranger);
    const { tls } = this.environment;
    if (tls === null) stranger.listen(socket);
    else void this.secure(socket, stranger, tls);
  }

  /** Begins TLS, unless plain links are allowed and the peer has begun one. */
  private async secure(socket: Socket, stranger: PendingConnection, tls: LinkSecurity): Promise<void> {
    if (tls.allowsPlain === true && !isTlsHello(await peekHello(socket))) {
      stranger.listen(socket.resume());
      return;
    }
    await tls.look(socket);
    if (!socket.destroyed) this.beginTls(socket);
  }
}

/** Defers a server's TLS handshakes, so that they can wait for new certificates. Returns the function that starts one. */
function detachHandshake(server: Server): (socket: Socket) => void {
  const [begin] = server.listeners("connection");
  server.removeAllListeners("connection");
  return (socket) => void begin?.call(server, socket);
}

function tlsServer(tls: NonNullable<Environment["tls"]>): TlsServer {
  const server = createTlsServer({
    ...tls.acceptOptions,
    // Certificates are verified afterwards (`verify`), because a connection that Node rejects closes without a reason.
    rejectUnauthorized: false,
  });
  allowPartialChains(server);
  tls.onSwap((options) => {
    server.setSecureContext(options);
    allowPartialChains(server);
  });
  return server;
}

/** A dialer that gives up with unread bytes resets the connection. */
function causeOf({ code }: NodeJS.ErrnoException): DisconnectCause {
  return code === "ECONNRESET" || code === "EPIPE" ? "closed" : "error";
}

function keyOf(socket: Socket): string {
  return formatAddress(socket.remoteAddress ?? "unknown", socket.remotePort ?? 0);
}

type PendingConnectionOwner = { readonly handlers: AcceptorHandlers; readonly inquiries: InquiryHandler };

/** A connection without a handshake. */
class PendingConnection {
  /** A node that was turned away tries both TLS and plain TCP to find out why, so the wrong one is no sign of a mistake. */
  mayBeRetry = false;
  private readonly environment: Environment;
  private readonly handlers: AcceptorHandlers;
  private readonly inquiries: InquiryHandler;
  private readonly raw: Socket;
  private readonly address: string;
  private readonly onGone: () => void;
  private cancelTimer: () => void;
  private received: Uint8Array = new Uint8Array(0);
  /** Admitted, refused or dropped: nothing more is read. */
  private settled = false;

  constructor(
    environment: Environment,
    { handlers, inquiries }: PendingConnectionOwner,
    raw: Socket,
    address: string,
    onGone: () => void,
  ) {
    this.environment = environment;
    this.handlers = handlers;
    this.inquiries = inquiries;
    this.raw = raw;
    this.address = address;
    this.onGone = onGone;
    this.cancelTimer = this.armTimer(environment.limits.handshakeTimeoutMs, "no handshake");
    raw.on("close", () => {
      this.drop("closed", "closed before the handshake was complete");
      this.cancelTimer();
      this.onGone();
    });
  }

  private armTimer(delayMs: number, what: string): () => void {
    return this.environment.clock.setTimer(() => {
      this.drop("timeout", `${what} within ${delayMs} ms`);
      // The peer may have been refused without closing its end.
      this.raw.destroy();
    }, delayMs);
  }

  /** Verifies the certificate after the handshake, and starts reading if it is valid. */
  verify(socket: TLSSocket): void {
    const refusal = this.environment.tls?.checkClientCertificate(socket) ?? null;
    if (refusal === null) {
      this.listen(socket);
      return;
    }
    if (this.settled) return;
    this.settled = true;
    socket.on("error", () => {});
    const text = `TLS: ${rejectionText(refusal)}`;
    this.environment.emit({ kind: "stranger-dropped", address: this.address, cause: "error", text });
    // The input is discarded, but must be read so that the refusal reaches the peer.
    socket.resume();
    socket.end(encodeHandshake({ kind: "refusal", cause: causeNumber("certificate"), detail: refusal.what }));
  }

  /** Begins to read, with TLS once that is established. */
  listen(socket: Socket): void {
    socket.on("error", (error: Error) => this.drop(causeOf(error), error.message));
    socket.on("data", (bytes: Buffer) => {
      if (!this.settled) this.onData(socket, bytes);
    });
  }

  /** Drops the connection. */
  drop(cause: DisconnectCause, text: string, isOtherProtocol = cause === "garbage"): void {
    if (this.settled) return;
    this.settled = true;
    this.raw.destroy();
    if (isOtherProtocol && this.mayBeRetry) return;
    this.environment.emit({ kind: "stranger-dropped", address: this.address, cause, text });
  }

  /** Closes the connection, even while a refusal is being sent. */
  abort(): void {
    this.drop("local", "the transport is closing");
    this.raw.destroy();
  }

  private onData(socket: Socket, bytes: Uint8Array): void {
    this.received = this.received.length === 0 ? bytes : Buffer.concat([this.received, bytes]);
    try {
      const parsed = parseHandshake(this.received);
      if (parsed === null) return;
      // A dialer must wait for the welcome before it sends more.
      if (parsed.bytes < this.received.length) {
        this.drop("too-much", "data followed the hello before the handshake completed");
      } else if (parsed.handshake.kind === "hello") {
        this.decide(socket, parsed.handshake);
      } else if (parsed.handshake.kind === "inquiry") {
        this.answer(socket, parsed.handshake);
      } else if (parsed.handshake.kind === "tunnel") {
        this.openTunnel(socket, parsed.handshake);
      } else {
        this.drop("garbage", "a handshake that does not begin with a hello or an inquiry");
      }
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      this.drop(error.fault, error.message);
    }
  }

  private decide(socket: Socket, hello: Hello): void {
    const policy: AdmissionPolicy = {
      ...this.policy(socket),
      isRemoved: (id) => this.handlers.isRemoved(id),
      hasRoomFor: (id) => this.handlers.hasRoomFor(id),
      objectionTo: (one) => this.handlers.objectionTo(one),
    };
    const admission = admit(hello, policy);
    this.settled = true;
    if (admission.admitted) {
      this.welcome(socket, hello, admission.version);
      return;
    }
    const { cause, detail, code } = admission;
    const remedy = remedyOf(cause);
    this.environment.emit({
      kind: "peer-refused",
      peer: hello.from,
      address: this.address,
      advertised: hello.addresses,
      cause,
      text: detail,
      ...(code && { code }),
      remedy,
    });
    // End the socket rather than destroy it: unread input from the peer would reset the connection and lose the
    // refusal.
    socket.end(encodeRefusal(cause, detail, code));
  }

  /** The admission rules that apply to members and inquirers alike. */
  private policy(socket: Socket): InquiryPolicy {
    const { clusterId, self, versions, tls, formerClusters, machine } = this.environment;
    return {
      clusterId,
      machine,
      isFormer: (id) => formerClusters.has(id),
      self,
      versions,
      isolated: this.handlers.isIsolated(),
      isNameAllowed: () => tls === null || tls.isNameAllowed(socket instanceof TLSSocket ? socket : null),
    };
  }

  /** Serves an inquiry and closes the connection, which counts as pending until then. */
  private answer(socket: Socket, inquiry: Inquiry): void {
    const { clock, limits } = this.environment;
    const policy = this.policy(socket);
    const { onInquiry, onIsolatedInquiry } = this.handlers;
    const handler = policy.isolated ? onIsolatedInquiry : onInquiry;
    const admission = admitInquiry(inquiry, { ...policy, isolated: policy.isolated && handler === null });
    this.settled = true;
    if (!admission.admitted) {
      this.endInquiry(socket, { ok: false, ...admission });
      return;
    }
    this.cancelTimer();
    this.cancelTimer = clock.setTimer(() => this.raw.destroy(), limits.inquiryTimeoutMs);
    void this.inquiries
      .serve(inquiry.bytes, handler, clock.now())
      .then((outcome) => this.endInquiry(socket, outcome));
  }

  private openTunnel(socket: Socket, request: Inquiry): void {
    const { onTunnel } = this.handlers;
    const admission = admitInquiry(request, this.policy(socket));
    this.settled = true;
    if (!admission.admitted) this.endInquiry(socket, { ok: false, ...admission });
    else if (onTunnel === null)
      this.endInquiry(socket, { ok: false, cause: "notNow", detail: "this member serves no tunnels" });
    else {
      this.release(socket);
      socket.write(encodeHandshake({ kind: "reply", bytes: new Uint8Array(0) }));
      onTunnel(socket);
    }
  }

  /** Ends the limits of a pending connection. */
  private release(socket: Socket): void {
    this.cancelTimer();
    this.onGone();
    socket.removeAllListeners("data");
    socket.setNoDelay(true);
    socket.setKeepAlive(true, this.environment.limits.keepAliveMs);
  }

  private endInquiry(socket: Socket, outcome: InquiryOutcome): void {
    if (this.raw.destroyed) return;
    const address = this.address;
    if (outcome.ok) {
      this.environment.emit({ kind: "inquiry-answered", address, text: `${outcome.bytes.length} bytes` });
      socket.end(encodeHandshake({ kind: "reply", bytes: outcome.bytes }));
      return;
    }
    const { cause, detail, code } = outcome;
    this.environment.emit({ kind: "inquiry-refused", address, text: detail });
    socket.end(encodeRefusal(cause, detail, code));
  }

  private welcome(socket: Socket, hello: Hello, version: number): void {
    const { self, incarnation, limits, clock, emit } = this.environment;
    this.release(socket);
    socket.write(encodeHandshake({ kind: "welcome", from: self, version, incarnation }));
    const identity = {
      peer: hello.from,
      lane: hello.lane,
      direction: "in",
      address: this.address,
      version,
      incarnation: hello.incarnation,
    } as const;
    emit({ kind: "connected", ...identity, lane: laneName(hello.lane) });
    this.handlers.onAdmitted(new Connection(socket, identity, limits, clock), hello, new Uint8Array(0));
  }
}

function encodeRefusal(cause: RefusalCauseName, text: string, code: string | undefined): Uint8Array {
  const detail = withUpgradePath(cause, text);
  return encodeHandshake({ kind: "refusal", cause: causeNumber(cause), detail, code });
}
