/**
 * The JSON gateway: serves each method at its HTTP paths, by POST or over a WebSocket. It runs the same calls as gRPC
 * does, encoded by `json-codec.ts`.
 *
 * As in etcd's gateway, metadata comes from the headers `Authorization` and `Grpc-Metadata-Name` (for `name`).
 * `traceparent` and `tracestate` are passed on too, for tracing and the audit log, and so are an action's
 * preconditions. Client certificates do not identify gateway callers.
 */

import type { Duplex } from "node:stream";
import type { CallAccount } from "@quorate/budget";
import { preconditionsHeader } from "@quorate/foundation";
import type { WebSocket } from "ws";
import { acceptJsonCall } from "../calls/accept-call.ts";
import type { CallEnvironment } from "../calls/call-environment.ts";
import type { CallReceiver, CallWire } from "../calls/call-wire.ts";
import type { Route, Router } from "../calls/router.ts";
import { httpStatusOf, RpcCode } from "../calls/rpc-error.ts";
import type { RpcLimits } from "../rpc-limits.ts";
import {
  type HttpRequest,
  type HttpResponse,
  isTrustedSocket,
  peerOf,
  respondStatus,
  respondWrongMethod,
} from "./http-exchange.ts";
import { CloseCode, WebSocketAcceptor, WebSocketLink } from "./web-socket.ts";

const metadataPrefix = "grpc-metadata-";
/** Headers that are metadata under their own names. */
const plainMetadata: ReadonlySet<string> = new Set([
  "authorization",
  "traceparent",
  "tracestate",
  preconditionsHeader,
]);
/** The subprotocol that is followed by a token. */
const bearer = "Bearer";
/** A WebSocket message may hold several requests, each within the limit of a body. */
const bodiesPerMessageMax = 4;
const lineFeed = 0x0a;

/** The gateway of one server. */
export class Gateway {
  private readonly environment: CallEnvironment;
  private readonly router: Router;
  private readonly limits: RpcLimits;
  private readonly spellingsOf: (path: string) => readonly string[];
  private readonly routes = new Map<string, Route>();
  private routeCount = -1;
  private webSockets: WebSocketAcceptor | null = null;

  /** `spellingsOf` returns every path under which a method's gateway path is served. */
  constructor(
    environment: CallEnvironment,
    router: Router,
    limits: RpcLimits,
    spellingsOf: (path: string) => readonly string[],
  ) {
    this.spellingsOf = spellingsOf;
    this.environment = {
      ...environment,
      frameLimits: {
        messageBytesMax: limits.gatewayBodyBytesMax,
        elementsMax: limits.requestElementsMax,
      },
    };
    this.router = router;
    this.limits = limits;
  }

  /** Returns the route of an HTTP path, or undefined. */
  find(path: string): Route | undefined {
    if (this.routeCount !== this.router.size) this.index();
    return this.routes.get(path);
  }

  /** Serves a request for a method. */
  serve(route: Route, request: HttpRequest, response: HttpResponse): void {
    if (request.method !== "POST") {
      respondWrongMethod(response, "POST");
      return;
    }
    const wire = new GatewayWire(request, response, this.limits);
    const { "grpc-timeout": timeout } = request.headers;
    const head = { timeout: typeof timeout === "string" ? timeout : null, rawHeaders: metadataOf(request) };
    wire.attach(acceptJsonCall(this.environment, route, head, callerOf(request), wire));
    if (route.kind !== "duplex") this.limitBody(request);
  }

  /**
   * Serves a method over a WebSocket. False: the handshake is malformed. `acceptsCookie` must be false for a page that only `*`
   * allows: a browser attaches its user's cookies whichever page opens the socket.
   * @throws Error if `ws` cannot be loaded
   */
  serveSocket(route: Route, request: HttpRequest, socket: Duplex, acceptsCookie = true): boolean {
    const { gatewayBodyBytesMax, sinkBytesMax } = this.limits;
    this.webSockets ??= new WebSocketAcceptor(bodiesPerMessageMax * gatewayBodyBytesMax, bearer);
    const webSocket = this.webSockets.accept(request, socket);
    if (webSocket === null) return false;
    const account = this.environment.budget.open(peerOf(request.socket), route.isEssential);
    account.assureMessages();
    const overflowCode = route.kind === "unary" ? RpcCode.resourceExhausted : RpcCode.unavailable;
    const wire = new GatewaySocket(webSocket, socket, account, sinkBytesMax, overflowCode);
    const token = tokenOf(request, acceptsCookie);
    const metadata = metadataOf(request);
    const rawHeaders = token === null ? metadata : ["authorization", token, ...metadata];
    wire.attach(
      acceptJsonCall(this.environment, route, { timeout: null, rawHeaders }, callerOf(request), wire),
    );
    return true;
  }

  /** Disconnects a client that stalls within its body. */
  private limitBody(request: HttpRequest): void {
    const cancel = this.environment.clock.setTimer(() => request.destroy(), this.limits.requestMs);
    request.once("end", cancel);
    request.once("close", cancel);
  }

  /** Runs on demand, because services are registered after the server has started. */
  private index(): void {
    this.routeCount = this.router.size;
    for (const route of this.router.all()) {
      for (const path of route.method.gatewayPaths) {
        for (const spelling of this.spellingsOf(path)) this.routes.set(spelling, route);
      }
    }
  }
}

function metadataOf({ rawHeaders }: HttpRequest): readonly string[] {
  const metadata: string[] = [];
  for (let at = 0; at + 1 < rawHeaders.length; at += 2) {
    const name = (rawHeaders[at] as string).toLowerCase();
    const value = rawHeaders[at + 1] as string;
    if (plainMetadata.has(name)) metadata.push(name, value);
    else if (name.startsWith(metadataPrefix)) metadata.push(name.slice(metadataPrefix.length), value);
  }
  return metadata;
}

/** Formats an error within a stream or on a WebSocket, as etcd's gateway does. */
function streamError(code: RpcCode, message: string): string {
  const error = { code, message, details: [], grpc_code: code, http_code: httpStatusOf(code) };
  return JSON.stringify({ error });
}

/** A call of the gateway on a request over HTTP/1.1 or HTTP/2. */
class GatewayWire implements CallWire {
  private readonly request: HttpRequest;
  private readonly response: HttpResponse;
  private readonly limits: RpcLimits;

  constructor(request: HttpRequest, response: HttpResponse, limits: RpcLimits) {
    this.request = request;
    this.response = response;
    this.limits = limits;
  }

  /** Starts delivering the body. A null receiver discards it. */
  attach(receiver: CallReceiver | null): void {
    const { request, response } = this;
    // A broken connection is reported by `close`.
    request.on("error", ignoreError);
    response.on("error", ignoreError);
    if (receiver === null) {
      request.resume();
      return;
    }
    request.on("data", (bytes: Buffer) => receiver.onBytes(bytes));
    request.on("end", () => receiver.onHalfClose());
    response.on("drain", () => receiver.onDrain());
    response.on("close", () => receiver.onClose());
  }

  get bufferedBytes(): number {
    return this.response.writableLength;
  }

  get announcedBytes(): number | undefined {
    // A longer body is rejected when it has arrived, and must not fill the window until then.
    return (
      Math.min(Number(this.request.headers["content-length"]), this.limits.gatewayBodyBytesMax) || undefined
    );
  }

  write(frame: Uint8Array): boolean {
    return this.writePiece(frame) || this.response.writableLength < this.limits.sinkBytesMax;
  }

  writePiece(bytes: Uint8Array): boolean {
    const { response } = this;
    if (response.writableEnded || response.destroyed) return true;
    if (!response.headersSent) this.respond();
    return response.write(bytes);
  }

  holdBack(isHeld: boolean): void {
    const { request } = this;
    if (request.holdBack !== undefined) request.holdBack(isHeld);
    else if (isHeld) request.pause();
    else request.resume();
  }

  end(frame: Uint8Array | null, code: RpcCode, message: string): void {
    const { response } = this;
    if (response.writableEnded || response.destroyed) return;
    if (code === RpcCode.ok) {
      if (!response.headersSent) this.respond();
      if (frame === null) response.end();
      else response.end(frame);
      return;
    }
    if (!response.headersSent) respondStatus(response, code, message);
    else response.end(`${streamError(code, message)}\n`);
  }

  pause(): void {
    this.request.pause();
  }

  resume(): void {
    this.request.resume();
  }

  abort(): void {
    this.response.destroy();
  }

  private respond(): void {
    this.response.writeHead(200, {
      "content-type": "application/json",
      "grpc-metadata-content-type": "application/grpc",
    });
  }
}

function ignoreError(): void {}

/**
 * A gateway call on a WebSocket, for browsers and other clients without bidirectional streams. As in etcd, each
 * client message is a request and each response line is a message. Pages cannot set headers, so a token is passed as
 * the subprotocol `Bearer, TOKEN`.
 */
class GatewaySocket implements CallWire {
  private readonly link: WebSocketLink;
  private readonly sinkBytesMax: number;
  private receiver: CallReceiver | null = null;
  private isInMessage = false;

  constructor(
    webSocket: WebSocket,
    socket: Duplex,
    account: CallAccount,
    sinkBytesMax: number,
    overflowCode: RpcCode,
  ) {
    this.sinkBytesMax = sinkBytesMax;
    this.link = new WebSocketLink(webSocket, socket, account, {
      onBytes: (bytes) => this.receiver?.onBytes(bytes),
      onDrain: () => this.receiver?.onDrain(),
      onOverflow: () => this.end(null, overflowCode, account.requestError().message),
      onClose: () => this.receiver?.onClose(),
    });
  }

  /** Starts delivering messages. */
  attach(receiver: CallReceiver | null): void {
    this.receiver = receiver;
  }

  get bufferedBytes(): number {
    return this.link.bufferedBytes;
  }

  write(frame: Uint8Array): boolean {
    return this.link.send(withoutLineFeed(frame)) || this.link.bufferedBytes < this.sinkBytesMax;
  }

  writePiece(bytes: Uint8Array): boolean {
    this.isInMessage = true;
    return this.link.send(bytes, false);
  }

  end(frame: Uint8Array | null, code: RpcCode, message: string): void {
    if (code === RpcCode.ok) {
      if (frame !== null) this.link.send(withoutLineFeed(frame));
      else if (this.isInMessage) this.link.send(new Uint8Array(0));
      this.link.close(CloseCode.normal);
      return;
    }
    this.link.send(Buffer.from(streamError(code, message)));
    this.link.close(CloseCode.internalError);
  }

  pause(): void {
    this.link.pause();
  }

  resume(): void {
    this.link.resume();
  }

  abort(): void {
    this.link.terminate();
  }
}

/** Returns the `authorization` value from the subprotocol or the `token` cookie, or null. */
function tokenOf({ headers }: HttpRequest, acceptsCookie: boolean): string | null {
  const protocols = String(headers["sec-websocket-protocol"] ?? "")
    .split(",")
    .map((name) => name.trim());
  const cookies = String(acceptsCookie ? (headers["cookie"] ?? "") : "")
    .split(";")
    .map((cookie) => cookie.trim());
  const token =
    (protocols.includes(bearer) ? protocols[protocols.indexOf(bearer) + 1] : undefined) ??
    cookies.find((cookie) => cookie.startsWith("token="))?.slice("token=".length);
  return token === undefined ? null : `Bearer ${token}`;
}

function withoutLineFeed(line: Uint8Array): Uint8Array {
  return line.at(-1) === lineFeed ? line.subarray(0, -1) : line;
}

function callerOf({ socket }: HttpRequest) {
  return { peer: peerOf(socket), isTrusted: isTrustedSocket(socket) };
}
