/**
 * The RPC server: its listeners, its connections, and their graceful shutdown.
 */

import type { Socket } from "node:net";
import type { MemoryBudget } from "@quorate/budget";
import { systemClock } from "@quorate/foundation/system-clock";
import { acceptCall } from "../calls/accept-call.ts";
import { type CallEnvironment, type CallObserver, makeCallEnvironment } from "../calls/call-environment.ts";
import type { CallTracer } from "../calls/call-tracer.ts";
import type { CallConnection, CallReceiver, CallWire } from "../calls/call-wire.ts";
import { usualContentType } from "../calls/http2-wire.ts";
import type { AdmissionCheck, Router } from "../calls/router.ts";
import type { RpcError } from "../calls/rpc-error.ts";
import type { HttpHandler, UpgradeHandler } from "../http/http-exchange.ts";
import { servePlainWith } from "../http/http2-plain.ts";
import { BufferPool } from "../http2/frame-writer.ts";
import { makeCommonResponse } from "../http2/hpack-encoder.ts";
import { type RpcLimits, rpcLimitsDefault } from "../rpc-limits.ts";
import { type ListenUrl, parseListenUrl } from "./address.ts";
import type { EarlyPorts } from "./early-ports.ts";
import { Http2Connection, type Http2Target } from "./http2-connection.ts";
import { Listener, type ListenerTarget, type RpcSeams } from "./listener.ts";
import type { RpcEventSink } from "./rpc-event.ts";
import { TlsCredentials } from "./tls-credentials.ts";
import type { TlsSettings } from "./tls-settings.ts";

/** The server state that plain HTTP handlers are built from. */
export type HttpContext = Pick<Http2Target, "environment" | "limits"> & { readonly router: Router };

/** The handlers of plain HTTP requests, for the client URLs and for the metrics URLs. */
export type HttpHandlers = {
  readonly client: HttpHandler;
  readonly metrics: HttpHandler;
  /** Handles `Upgrade` requests on the client URLs. By default they are treated as normal requests. */
  readonly upgrade?: UpgradeHandler;
};

type PlainHandlers = { readonly http: HttpHandler; readonly upgrade: UpgradeHandler };

/** Options of {@link RpcServer.start}. */
export type RpcServerOptions = {
  /** The URLs that serve gRPC and plain HTTP. */
  readonly urls: readonly string[];
  /** URLs for plain HTTP. If there are any, `urls` serve only gRPC. Default none. */
  readonly httpUrls?: readonly string[];
  /** URLs that serve only metrics and health checks. Default none. */
  readonly metricsUrls?: readonly string[];
  /**
   * Ports that are already open, and that the listeners take over. Default none.
   * @internal
   */
  readonly earlyPorts?: EarlyPorts | null;
  /** Required if any URL uses TLS. Default null. */
  readonly tls?: TlsSettings | null;
  readonly router: Router;
  /** Creates the handlers of plain HTTP requests. By default such requests get 404. */
  readonly http?: (shared: HttpContext) => HttpHandlers;
  readonly gatekeeper?: AdmissionCheck | null;
  /** Converts a handler's error to a status. Returns null for an unknown error. */
  readonly toRpcError?: (error: unknown) => RpcError | null;
  readonly observer?: CallObserver;
  /** Creates traces of calls. Default none. */
  readonly tracer?: CallTracer | null;
  /**
   * Delays serving until `open` is called. Until then, HTTP/2 connections are accepted and kept waiting, as in etcd,
   * and the gateway returns this error. Default null: calls are served at once.
   */
  readonly refusal?: RpcError | null;
  readonly limits?: Partial<RpcLimits>;
  /** The member's memory budget. Default: one for this server alone. @internal */
  readonly budget?: MemoryBudget;
  readonly onEvent?: RpcEventSink;
};

/** The headers and trailers of most responses. */
const commonResponse = makeCommonResponse(["content-type", usualContentType], ["grpc-status", "0"]);

const notFound: HttpHandler = (request, response) => {
  response.writeHead(404, { "content-type": "text/plain; charset=utf-8" });
  response.end(`there is nothing at ${request.url}\n`);
};

/** Handles plain HTTP on URLs that serve only gRPC. */
const onlyGrpc: HttpHandler = (_request, response) => {
  response.writeHead(404, { "content-type": "text/plain; charset=utf-8" });
  response.end("only gRPC is served here; send HTTP requests to --listen-client-http-urls\n");
};

/** An encoded response moves to the application's thread, and is the application's memory from then on. */
const localConnection: CallConnection = {
  peer: "in-process:0",
  certificateName: null,
  isTrusted: true,
  responseCopies: 1,
};

const noUpgrades: UpgradeHandler = () => null;

/** The key of a bound address and its TLS mode. URLs with port 0 are distinguished by their text. */
function placeOf({ place, url }: ListenUrl, isTls: boolean): string {
  const isAny = "port" in place && place.port === 0;
  return `${isTls} ${isAny ? url : JSON.stringify(place)}`;
}

/** A gRPC and HTTP server on any number of URLs. */
export class RpcServer {
  readonly limits: RpcLimits;
  private readonly options: RpcServerOptions;
  private readonly seams: RpcSeams | null;
  private readonly emit: RpcEventSink;
  private readonly environment: CallEnvironment;
  private readonly target: Http2Target;
  private readonly http: HttpHandlers;
  private readonly connections = new Set<Http2Connection>();
  private readonly listeners: Listener[] = [];
  /** The listener that owns each address. A listener with the other TLS mode may share the address. */
  private readonly places = new Map<string, Listener>();
  /** Connections that wait for `open`. */
  private readonly waiting = new Map<Socket, () => void>();
  /** Comes last in `listeners`, once it is needed. */
  private portless: Listener | null = null;
  private credentials: TlsCredentials | null = null;
  private isStopping = false;
  private isDismissing = false;

  private constructor(options: RpcServerOptions, seams: RpcSeams | null) {
    const clock = seams?.clock ?? systemClock;
    this.seams = seams;
    this.options = options;
    // A client may send a whole window before it learns that it is held back.
    const connectionWindowBytes = Math.min(
      rpcLimitsDefault.connectionWindowBytes,
      Math.floor((options.budget?.shares.requestBytes ?? Number.POSITIVE_INFINITY) / 4),
    );
    this.limits = { ...rpcLimitsDefault, connectionWindowBytes, ...options.limits };
    this.emit = options.onEvent ?? (() => undefined);
    const report = (path: string, error: unknown): void => this.emit({ kind: "handler-failed", path, error });
    this.environment = makeCallEnvironment({ ...options, clock, report }, this.limits);
    const { router } = options;
    const { environment, limits } = this;
    this.http = options.http?.({ environment, router, limits }) ?? { client: notFound, metrics: notFound };
    // A window cannot be taken back from a client that is already sending. Once adjusted, those of 10,000 connections add up to about half the budget.
    const { pool, shares } = environment.budget;
    const usualWindowBytes = (): number => Math.floor(shares.totalBytes / 16 / pool.connections);
    this.target = {
      environment: this.environment,
      router,
      limits: this.limits,
      share: { clock, limits, pool: new BufferPool(), usual: commonResponse, usualWindowBytes },
      emit: this.emit,
      onPlainStream: servePlainWith(this.http.client, limits, environment),
    };
  }

  /**
   * Listens on all URLs, or on none if one fails.
   * @throws Error that names the URL or file, and the remedy
   */
  static start(options: RpcServerOptions): Promise<RpcServer> {
    return RpcServer.startOn(null, options);
  }

  /**
   * Like {@link start}, on the given seams, or on Node's if they are null.
   * @internal
   */
  static async startOn(seams: RpcSeams | null, options: RpcServerOptions): Promise<RpcServer> {
    const server = new RpcServer(options, seams);
    try {
      await server.listen();
    } catch (error) {
      server.destroy();
      throw error;
    }
    return server;
  }

  /** The client URLs, with the ports that were actually bound. */
  get urls(): readonly string[] {
    return this.listeners.slice(0, this.options.urls.length).map((listener) => listener.url);
  }

  /** The metrics URLs, with the ports that were actually bound. */
  get metricsUrls(): readonly string[] {
    const { urls, httpUrls = [], metricsUrls = [] } = this.options;
    const first = urls.length + httpUrls.length;
    return this.listeners.slice(first, first + metricsUrls.length).map((listener) => listener.url);
  }

  /** The number of open connections. */
  get connectionCount(): number {
    return this.listeners.reduce((sum, listener) => sum + listener.connectionCount, 0);
  }

  /** The expiry times of the server certificate and of the client CAs. Empty without TLS. */
  get certificateEnds(): TlsCredentials["ends"] {
    return this.credentials?.ends ?? [];
  }

  /** The budget that its calls are charged to. */
  get budget(): MemoryBudget {
    return this.environment.budget;
  }

  /** The memory of unfinished requests, in bytes. */
  get bufferedRequestBytes(): number {
    return this.environment.budget.statistics().requestBytes;
  }

  /** Starts or resumes serving calls. `gatekeeper` is used only if the server has none yet. */
  open(gatekeeper: AdmissionCheck | null = null): void {
    const { gate } = this.environment;
    gate.gatekeeper ??= gatekeeper;
    gate.refusal = null;
    this.isDismissing = false;
    const connections = [...this.waiting.values()];
    this.waiting.clear();
    for (const serve of connections) serve();
  }

  /**
   * Drains gRPC connections as {@link stop} does, and rejects new ones until {@link open} is called. Resolves when
   * their calls have ended, or after `graceMs`.
   */
  async dismiss(graceMs: number, status: RpcError): Promise<void> {
    const { gate } = this.environment;
    this.isDismissing = true;
    const connections = [...this.connections];
    const { promise: isOver, resolve } = Promise.withResolvers<void>();
    const cancelGrace = this.environment.clock.setTimer(resolve, graceMs);
    // Calls that a client sent before it saw GOAWAY are still served.
    await Promise.race([isOver, Promise.all(connections.map((one) => one.close()))]);
    if (this.isDismissing) {
      gate.refusal = status;
      for (const stream of gate.streams) stream.end(status);
      await Promise.race([isOver, Promise.all(connections.map((one) => one.closed))]);
    }
    cancelGrace();
  }

  /**
   * Starts a gRPC call that comes from this process. `rawHeaders` alternates names and values. Returns null if the call was
   * rejected and its status has been sent. `peer` is the origin of a call that this process relays.
   * @internal
   */
  acceptLocalCall(
    path: string,
    rawHeaders: readonly string[],
    wire: CallWire,
    peer?: string,
  ): CallReceiver | null {
    const timeout = rawHeaders.find((_, at) => at % 2 === 1 && rawHeaders[at - 1] === "grpc-timeout") ?? null;
    const head = { path, timeout, encoding: null, rawHeaders };
    return acceptCall(
      this.environment,
      this.options.router,
      head,
      peer === undefined ? localConnection : { ...localConnection, peer },
      wire,
    );
  }

  /** Serves gRPC and HTTP, without TLS, on a connection that was accepted elsewhere. @internal */
  acceptLocalConnection(socket: Socket): void {
    if (this.isStopping || socket.destroyed) {
      socket.destroy();
      return;
    }
    if (this.portless === null) {
      const { client, upgrade = noUpgrades } = this.http;
      this.portless = Listener.withoutPort(this.handlersOf({ http: client, upgrade }, true));
      this.listeners.push(this.portless);
    }
    this.portless.take(socket);
  }

  /** Ends all streams with `status`, except those whose method path `goesOn` accepts. */
  endStreams(status: RpcError, staysOpen: (path: string) => boolean): void {
    for (const stream of [...this.environment.gate.streams]) if (!staysOpen(stream.path)) stream.end(status);
  }

  /** Reloads the certificate files, if TLS is in use. Resolves to false if the old ones stay in use. */
  reloadTls(): Promise<boolean> {
    return this.credentials?.reload() ?? Promise.resolve(true);
  }

  /**
   * Shuts down gracefully: stops listening, sends GOAWAY, ends streams with `status`, and lets other calls finish.
   * Connections that remain after `graceMs` are closed.
   */
  async stop(graceMs: number, status: RpcError): Promise<void> {
    this.isStopping = true;
    for (const listener of this.listeners) listener.close();
    const { promise: isOver, resolve } = Promise.withResolvers<void>();
    const cancelGrace = this.environment.clock.setTimer(resolve, graceMs);
    // Calls that a client sent before it saw GOAWAY are still served.
    await Promise.race([isOver, Promise.all(Array.from(this.connections, (one) => one.close()))]);
    const { gate } = this.environment;
    gate.refusal = status;
    for (const stream of gate.streams) stream.end(status);
    const ends = this.listeners.map((listener) => listener.closed);
    await Promise.race([isOver, Promise.all(ends)]);
    cancelGrace();
    this.destroy();
    await Promise.all(ends);
  }

  private destroy(): void {
    this.isStopping = true;
    for (const listener of this.listeners) listener.destroy();
    for (const connection of this.connections) connection.destroy();
    this.credentials?.close();
  }

  private async listen(): Promise<void> {
    const { urls, httpUrls = [], metricsUrls = [], tls = null } = this.options;
    const addresses = urls.map(parseListenUrl);
    const httpAddresses = httpUrls.map(parseListenUrl);
    const metricsAddresses = metricsUrls.map(parseListenUrl);
    const secure = [...addresses, ...httpAddresses, ...metricsAddresses].find(({ isTls }) => isTls);
    if (secure !== undefined) {
      if (this.seams !== null)
        throw new Error(`${secure.url} needs real sockets; use http:// in a simulation`);
      if (tls === null)
        throw new Error(`${secure.url} needs a certificate and a key; give both, or use http://`);
      this.credentials = await TlsCredentials.load(tls, {
        reloaded: (subject, validTo) => this.emit({ kind: "tls-reloaded", subject, validTo }),
        failed: (what) => this.emit({ kind: "tls-reload-failed", what }),
        warned: (what) => this.emit({ kind: "tls-warning", what }),
      });
    }
    const { client, metrics, upgrade = noUpgrades } = this.http;
    const all = { http: client, upgrade };
    for (const address of addresses)
      await this.openListener(
        address,
        httpUrls.length === 0 ? all : { http: onlyGrpc, upgrade: noUpgrades },
        true,
      );
    for (const address of httpAddresses) await this.openListener(address, all, false);
    for (const address of metricsAddresses)
      await this.openListener(address, { http: metrics, upgrade: noUpgrades }, false, true);
  }

  private handlersOf(
    { http, upgrade }: PlainHandlers,
    withRpc: boolean,
    isForProbes = false,
  ): ListenerTarget {
    const onPlainStream = servePlainWith(http, this.limits, this.environment);
    const target = { ...this.target, onPlainStream, router: withRpc ? this.target.router : null };
    return {
      seams: this.seams,
      budget: this.budget,
      limits: this.limits,
      emit: this.emit,
      onHttp2: (socket, caller) => this.serveHttp2(target, socket, caller),
      onRequest: http,
      onUpgrade: upgrade,
      isForProbes,
    };
  }

  private async openListener(
    address: ListenUrl,
    plain: PlainHandlers,
    withRpc: boolean,
    isForProbes = false,
  ): Promise<void> {
    const host = this.places.get(placeOf(address, !address.isTls)) ?? null;
    const handlers = this.handlersOf(plain, withRpc, isForProbes);
    const credentials = address.isTls ? this.credentials : null;
    const early = this.options.earlyPorts?.take(address) ?? null;
    const listener = await Listener.open(address, handlers, credentials, host, early);
    this.listeners.push(listener);
    // Emitted after the push: if the sink throws, the failed start must find this listener to close it.
    this.emit({ kind: "listening", url: listener.url });
    if (host === null) this.places.set(placeOf(address, address.isTls), listener);
  }

  private serveHttp2(target: Http2Target, socket: Socket, caller: CallConnection): void {
    if (this.isStopping || this.isDismissing) {
      socket.destroy();
      return;
    }
    if (this.environment.gate.refusal !== null) {
      this.waiting.set(socket, () => this.serveHttp2(target, socket, caller));
      socket.once("close", () => this.waiting.delete(socket));
      return;
    }
    const connection = new Http2Connection(target, socket, caller);
    this.connections.add(connection);
    void connection.closed.then(() => this.connections.delete(connection));
  }
}
