/**
 * Connects sockets to the API: reads bodies, enforces limits and detects clients that disconnect.
 */

import {
  type CallAccount,
  callEnded,
  type MemoryBudget,
  smallResponseBytes,
  workUnitBytes,
} from "@quorate/budget";
import type { MemberClock } from "@quorate/member";
import { type HttpRequest, type HttpResponse, isTrustedSocket } from "@quorate/server";
import type { Api } from "./api.ts";
import { encodeAnswer } from "./compression.ts";
import { canAllocate } from "./registry-response.ts";
import type { RequestHead } from "./request.ts";
import { type ConsulResponse, textResponse } from "./response.ts";

/** The body limit for routes that set none: enough for a registration with a hundred checks. */
const bodyBytesDefault = 1024 * 1024;
/** Timeout for receiving a whole body. */
const bodyMs = 60_000;

/** The response while no member is attached to the API. */
const noMember = textResponse(500, "No cluster leader", { "X-Consul-KnownLeader": "false" });

/** The memory of a request's objects, with those of Node's HTTP server. */
const requestBytes = 4096;
/** A list of keys exists as rows and as entries, and in Base64 as text and as bytes. */
const responseCopies = 5;
/** Node's HTTP server takes about as long for a request as the store does for this many keys. */
const requestUnits = 16;

/** What a listener serves once it has a member. */
export type Served = { readonly api: Api; readonly budget: MemoryBudget };

/** Serves one request. `served` is null while no member is attached. @throws Error if the response cannot be written */
export async function serveRequest(
  served: Served | null,
  clock: MemberClock,
  request: HttpRequest,
  response: HttpResponse,
): Promise<void> {
  if (served === null) {
    respond(request, response, noMember);
    return;
  }
  const { api, budget } = served;
  const plainHead = headOf(request, response);
  const found = api.find(plainHead);
  if (!("route" in found)) {
    respond(request, response, found);
    return;
  }
  const openAccount = () => budget.open(plainHead.peer, found.route.isEssential, responseCopies);
  const account = openAccount();
  const head = { ...plainHead, account, openAccount, pool: budget.pool };
  head.onClose(() => account.close());
  if (!account.take(requestBytes + head.url.length)) {
    respond(request, response, textResponse(429, account.requestError().message));
    return;
  }
  const rejection = await api.admit(found, head);
  if (rejection !== null) {
    respond(request, response, rejection);
    return;
  }
  const bodyBytesMax = found.route.bodyBytesMax ?? bodyBytesDefault;
  const body = await readBody(request, bodyBytesMax, account, clock);
  if (body === "gone") return;
  if (body === "overloaded") respond(request, response, textResponse(429, account.requestError().message));
  else if (body === "too-large")
    respond(request, response, textResponse(413, `Request body too large, max size: ${bodyBytesMax} bytes`));
  else {
    const units = requestUnits + body.length / workUnitBytes;
    // It fails only if the client has left while the request waited.
    const answer = await Promise.resolve(account.run(units, () => api.answer(found, head, body))).catch(
      () => null,
    );
    if (answer === null || response.destroyed) return;
    // gzip holds its output twice, and that may be as large as the body.
    const canCompress = canAllocate(budget.pool, 2 * answer.body.length);
    const backlogBytesMax = canCompress ? budget.shares.responseReserveBytes : 0;
    const encoded = await encodeAnswer(answer, head.headers["accept-encoding"], backlogBytesMax);
    const send = (): void => {
      respond(request, response, encoded, api.isClosing);
      account.releaseBuilt();
      if (response.writableLength > 0 && !account.isClosed) chargeUnsent(encoded.body, account, response);
    };
    // The system copies the body, and one change may wake thousands of queries for it.
    if (encoded.body.length <= smallResponseBytes) send();
    else await Promise.resolve(account.run(encoded.body.length / workUnitBytes, send)).catch(ignoreEnded);
  }
}

function ignoreEnded(error: unknown): void {
  if (error !== callEnded()) throw error;
}

/** For each body, the responses that have not sent it yet. The first one is charged. */
const senders = new WeakMap<Uint8Array, Set<() => void>>();

/** Blocking queries share a body, which must count once. */
function chargeUnsent(body: Uint8Array, account: CallAccount, response: HttpResponse): void {
  const charges = senders.getOrInsertComputed(body, () => new Set());
  const charge = (): void =>
    account.holdUnsent(body.length, {
      get bufferedBytes() {
        return response.writableLength;
      },
      abort: () => response.destroy(),
    });
  if (charges.add(charge).size === 1) charge();
  response.once("close", () => {
    charges.delete(charge);
    charges.values().next().value?.();
  });
}

function headOf(request: HttpRequest, response: HttpResponse): RequestHead {
  const { method = "GET", url = "/", headers, socket } = request;
  const { remoteAddress = "", remotePort = 0 } = socket;
  return {
    method: method === "HEAD" ? "GET" : method,
    url,
    headers,
    peer: remoteAddress.includes(":") ? `[${remoteAddress}]:${remotePort}` : `${remoteAddress}:${remotePort}`,
    isTrusted: isTrustedSocket(socket),
    connection: socket,
    localAddress: socket.localAddress,
    onClose: (callback) => {
      // The client may have left while its request waited for something else.
      if (response.destroyed) callback();
      else response.once("close", callback);
    },
  };
}

type Body = Uint8Array | "too-large" | "overloaded" | "gone";

function readBody(
  request: HttpRequest,
  bytesMax: number,
  account: CallAccount,
  clock: MemberClock,
): Promise<Body> {
  const { "content-length": length, "transfer-encoding": encoding } = request.headers;
  if (request.destroyed) return Promise.resolve("gone");
  if (Number(length ?? 0) > bytesMax) return Promise.resolve("too-large");
  if (Number(length ?? 0) === 0 && encoding === undefined && request.httpVersionMajor === 1)
    return Promise.resolve(new Uint8Array());
  return new Promise((resolve) => {
    const pieces: Uint8Array[] = [];
    let bytes = 0;
    const cancelTimeout = clock.setTimer(() => request.destroy(), bodyMs);
    const end = (body: Body): void => {
      cancelTimeout();
      request.off("data", take);
      pieces.length = 0;
      resolve(body);
    };
    const take = (piece: Uint8Array): void => {
      pieces.push(piece);
      bytes += piece.length;
      if (bytes > bytesMax) end("too-large");
      else if (!account.take(piece.length)) end("overloaded");
    };
    request.on("data", take);
    request.once("end", () => end(pieces.length === 1 ? (pieces[0] as Uint8Array) : Buffer.concat(pieces)));
    request.once("error", () => end("gone"));
    request.once("close", () => end("gone"));
  });
}

function respond(
  request: HttpRequest,
  response: HttpResponse,
  { status, headers, body }: ConsulResponse,
  isLast = false,
): void {
  if (response.destroyed || response.headersSent) return;
  // An unread part of the body would be parsed as the next request.
  const isUnread = !request.readableEnded && hasBody(request);
  response.writeHead(status, {
    ...headers,
    "Content-Length": String(body.length),
    ...(request.httpVersionMajor === 1 && (isLast || isUnread) ? { Connection: "close" } : {}),
  });
  response.end(body);
}

function hasBody({ headers }: HttpRequest): boolean {
  const { "content-length": length = "0", "transfer-encoding": encoding } = headers;
  return encoding !== undefined || length !== "0";
}
