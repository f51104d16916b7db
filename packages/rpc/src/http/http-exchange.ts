/**
 * Request and response types for plain HTTP over HTTP/1.1 and HTTP/2, and functions that send short responses.
 */

import type { Socket } from "node:net";
import type { Duplex, Readable, Writable } from "node:stream";
import type { RpcCode } from "../calls/rpc-error.ts";
import { httpStatusOf } from "../calls/rpc-error.ts";

/** An HTTP/1.1 or HTTP/2 request. */
export type HttpRequest = Readable & {
  readonly method?: string | undefined;
  readonly url?: string | undefined;
  readonly httpVersionMajor: number;
  /** Keyed by lower-case name. */
  readonly headers: NodeJS.Dict<string | string[]>;
  /** Alternating names and values. */
  readonly rawHeaders: readonly string[];
  readonly socket: Socket;
  /** Over HTTP/2: see `CallWire.holdBack`. @internal */
  readonly holdBack?: (isHeld: boolean) => void;
};

/** An HTTP/1.1 or HTTP/2 response. */
export type HttpResponse = Writable & {
  readonly headersSent: boolean;
  readonly statusCode: number;
  setHeader(name: string, value: string): unknown;
  writeHead(status: number, headers: Readonly<Record<string, string>>): unknown;
};

/** Handles one request, synchronously or later. It must not throw. */
export type HttpHandler = (request: HttpRequest, response: HttpResponse) => void;

/**
 * Decides on an `Upgrade` request. Returns null to have it handled normally, or a function that takes over the connection;
 * `rest` holds the bytes after the headers. It may be asked twice, and neither function may throw.
 */
export type UpgradeHandler = (request: HttpRequest) => ((socket: Duplex, rest: Buffer) => void) | null;

/** `address:port` of a socket's client. */
export function peerOf(socket: Socket): string {
  const { remoteAddress, remotePort, remoteFamily } = socket;
  if (remoteAddress === undefined) return "@";
  return remoteFamily === "IPv6" ? `[${remoteAddress}]:${remotePort}` : `${remoteAddress}:${remotePort}`;
}

const privateSockets = new WeakSet<Socket>();

/** Records that a connection did not arrive at a client port. */
export function markPrivate(socket: Socket): void {
  privateSockets.add(socket);
}

/** Whether a connection has a verified client certificate, or did not arrive at a client port. */
export function isTrustedSocket(socket: Socket): boolean {
  return privateSockets.has(socket) || ("authorized" in socket && socket.authorized === true);
}

/** Sends a plain-text response. */
export function respondText(
  response: HttpResponse,
  status: number,
  text: string,
  headers: Readonly<Record<string, string>> = {},
): void {
  respond(response, status, "text/plain; charset=utf-8", text, headers);
}

/** Sends a JSON response. */
export function respondJson(response: HttpResponse, status: number, json: unknown): void {
  respond(response, status, "application/json", JSON.stringify(json), {});
}

function respond(
  response: HttpResponse,
  status: number,
  type: string,
  text: string,
  headers: Readonly<Record<string, string>>,
): void {
  if (response.headersSent || response.destroyed) return;
  response.writeHead(status, {
    "content-type": type,
    "content-length": String(Buffer.byteLength(text)),
    "x-content-type-options": "nosniff",
    ...headers,
  });
  response.end(text);
}

/** Sends a gRPC error as JSON. It includes both `error` (older gateways) and `details` (newer ones). */
export function respondStatus(response: HttpResponse, code: RpcCode, message: string): void {
  respondJson(response, httpStatusOf(code), { error: message, message, code, details: [] });
}

/** Sends 405 with the allowed methods. */
export function respondWrongMethod(response: HttpResponse, allowed: string): void {
  respondText(response, 405, "Method Not Allowed\n", { allow: allowed });
}

/** Closes the connection after the response if the request has a body, which would otherwise have to be read. */
export function closeAfter(request: HttpRequest, response: HttpResponse): void {
  if (hasBody(request) && request.httpVersionMajor === 1) response.setHeader("connection", "close");
}

/** Whether a request asks for a WebSocket. A handshake has no body. */
export function wantsWebSocket(request: HttpRequest): boolean {
  const { method, headers } = request;
  return method === "GET" && /^websocket$/i.test(String(headers["upgrade"] ?? "")) && !hasBody(request);
}

function hasBody({ headers }: HttpRequest): boolean {
  const { "content-length": length, "transfer-encoding": encoding } = headers;
  return encoding !== undefined || (length !== undefined && length !== "0");
}
