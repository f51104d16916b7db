/**
 * HTTP requests to an instance, with a connection timeout and `fetch`-style responses.
 */

import { constants, isUtf8 } from "node:buffer";
import { addAbortListener } from "node:events";
import { Agent, type IncomingMessage, type RequestOptions, request } from "node:http";
import { Agent as TlsAgent, request as tlsRequest } from "node:https";
import { Readable } from "node:stream";
import { promisify } from "node:util";
import { ClientError, waitDeadlineClock } from "@quorate/client";
import { timerMsMax, toError } from "@quorate/foundation";
import { systemClock } from "@quorate/foundation/system-clock";
import type { ServiceInstance } from "../instance.ts";
import type { CallOptions } from "./caller.ts";

/** Options of `fetch` of a service. */
export type FetchOptions = Omit<CallOptions, "isFailure" | "isFault"> & {
  /** Default `GET`. */
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
  /** Controls connections and certificates; an agent of `node:https` selects https. Default: keep-alive http. */
  readonly agent?: Agent;
};

/** Methods that only read (RFC 9110 §9.2.1). PUT and DELETE are idempotent too, but a late attempt would undo a later write. */
const readingMethods: ReadonlySet<string> = new Set(["GET", "HEAD", "OPTIONS", "TRACE"]);
/** Another instance may do better: 502, 503, 504. */
const failures: ReadonlySet<number> = new Set([502, 503, 504]);
const withoutBody: ReadonlySet<number> = new Set([204, 205, 304]);
/** A body may pause for this long, as with Node's `fetch`, or for the call's timeout if that is longer. */
const bodySilenceMs = 300_000;

/** Only an agent with a timeout obeys a server's shorter `Keep-Alive: timeout`. Load balancers usually close after 60 s. */
const keptConnections = new Agent({ keepAlive: true, timeout: 55_000 });

/** Options of the call behind a request. */
export function callOptionsOf(options: FetchOptions): CallOptions<Response> {
  const { method = "GET", isIdempotent = readingMethods.has(method.toUpperCase()) } = options;
  return { ...options, isIdempotent, isFailure: ({ status }) => failures.has(status) };
}

/**
 * Sends a request and resolves when the response headers arrive. Throws ClientError `unavailable` with outcome
 * `refused` if there is no connection within `dialTimeoutMs`, and otherwise Node's errors.
 */
export async function sendHttp(
  { id, host }: ServiceInstance,
  path: string,
  {
    method = "GET",
    headers = {},
    body,
    agent = keptConnections,
    signal: callerSignal,
    timeoutMs = 0,
  }: FetchOptions,
  dialTimeoutMs: number,
  signal: AbortSignal,
): Promise<Response> {
  const isSecure = agent instanceof TlsAgent;
  // Not resolved against the host: a path that begins with two slashes would lead to another.
  const url = new URL(`${isSecure ? "https" : "http"}://${host}${path.startsWith("/") ? "" : "/"}${path}`);
  const fields = headers instanceof Headers ? Object.fromEntries(headers) : headers;
  const options: RequestOptions = { method, headers: fields, agent, signal };
  const message = await new Promise<IncomingMessage>((resolve, reject) => {
    const sent = (isSecure ? tlsRequest : request)(url, options, resolve);
    sent.on("error", reject);
    sent.on("socket", (socket) => {
      if (!socket.connecting) return;
      const giveUp = (): void => {
        const text = `no connection to ${id} (${host}) within ${dialTimeoutMs} ms`;
        sent.destroy(new ClientError("unavailable", text, { isTransient: true }));
      };
      const cancelTimer = waitDeadlineClock(systemClock).setTimer(giveUp, dialTimeoutMs);
      socket.once("connect", cancelTimer);
      socket.once("close", cancelTimer);
    });
    // Node frames a body by itself only for some methods.
    if (
      body &&
      !sent.headersSent &&
      !sent.hasHeader("transfer-encoding") &&
      !sent.hasHeader("content-length")
    )
      sent.setHeader("content-length", Buffer.byteLength(body));
    sent.end(body);
  });
  if (callerSignal && !message.complete) {
    // Aborting the request instead would end an unread body early, without an error.
    const listening = addAbortListener(callerSignal, () => {
      if (!message.complete) message.destroy(toError(callerSignal.reason));
    });
    message.once("close", () => listening[Symbol.dispose]());
  }
  limitSilence(message, Math.max(bodySilenceMs, timeoutMs), `${id} (${host})`);
  return toResponse(message);
}

function limitSilence(message: IncomingMessage, silenceMs: number, sender: string): void {
  if (message.complete || silenceMs > timerMsMax) return;
  message.setTimeout(silenceMs, () => {
    if (message.complete) return;
    // The reader holds the body up.
    if (message.isPaused()) return void message.setTimeout(silenceMs);
    const text = `${sender} sent no more of its response for ${silenceMs} ms`;
    message.destroy(new ClientError("timeout", text, { outcome: "unknown", isTransient: true }));
  });
}

function toResponse(message: IncomingMessage): Response {
  const { statusCode: status = 0, statusMessage: statusText = "", rawHeaders } = message;
  const headers = new Headers();
  for (let at = 0; at < rawHeaders.length; at += 2)
    headers.append(rawHeaders[at] ?? "", rawHeaders[at + 1] ?? "");
  const hasBody = !withoutBody.has(status);
  if (!hasBody) message.resume();
  const body = hasBody ? (Readable.toWeb(message) as ReadableStream<Uint8Array>) : null;
  return withDecodedText(new Response(body, { status, statusText, headers }));
}

/** Makes `text()` and `json()` decompress the body. Its bytes stay as they were sent, for callers that decompress or forward them. */
function withDecodedText(response: Response): Response {
  const coding = response.headers.get("content-encoding")?.toLowerCase() ?? "";
  if (!["gzip", "x-gzip", "deflate", "br", "zstd"].includes(coding)) return response;
  const text = async (): Promise<string> => {
    const bytes = await response.arrayBuffer();
    const { brotliDecompress, unzip, zstdDecompress } = await import("node:zlib");
    const decompress =
      coding === "br"
        ? promisify(brotliDecompress)
        : coding === "zstd"
          ? promisify(zstdDecompress)
          : promisify(unzip);
    const plain = await decompress(bytes, { maxOutputLength: constants.MAX_STRING_LENGTH }).catch(
      (error: unknown) => {
        // The body is empty, or a proxy has decompressed it and kept the header.
        if (isUtf8(bytes)) return bytes;
        throw error;
      },
    );
    return new TextDecoder().decode(plain);
  };
  const clone = response.clone.bind(response);
  return Object.defineProperties(
    response,
    Object.getOwnPropertyDescriptors({
      text,
      json: async (): Promise<unknown> => JSON.parse(await text()),
      clone: () => withDecodedText(clone()),
    }),
  );
}
