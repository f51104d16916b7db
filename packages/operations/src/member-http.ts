/**
 * HTTP requests to a member's client port. Import this module lazily: `node:http` makes Node load its fetch implementation.
 */

import { request as requestPlain } from "node:http";
import { request as requestSecure } from "node:https";
import { TLSSocket } from "node:tls";
import type { ClientOptions } from "@quorate/client";
import { channelBindingHeader, channelBindingOf, preconditionsHeader } from "@quorate/foundation";
import type { StoreHost } from "@quorate/store-member/node";
import { OperationError } from "./operation-error.ts";

/** The idle time before TCP keepalive probes. Without them, a request to a machine that has lost power waits for its whole timeout. */
const keepAliveMs = 10_000;

/** An HTTP request to a member. */
export type MemberRequest = {
  readonly endpoint: string;
  readonly path: string;
  /** Sent as JSON with POST. Default: no body, with GET. */
  readonly body?: object | null;
  /** The preconditions of a POST, as the value of their header. */
  readonly preconditions?: string | undefined;
  /** The longest silence of the member, in milliseconds. Default: the request timeout, or 20 s for a POST. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
};

/** A member's HTTP response, with any status. */
export type MemberResponse = {
  readonly status: number;
  readonly body: Uint8Array;
  /** The Date header and the expiry of the server's certificate, in milliseconds since 1970. */
  readonly dateMs?: number;
  readonly certificateExpiryMs?: number;
};

/** Sends a request to the member at `baseUrl`; over `sockets`, if given, unless it uses TLS. @throws OperationError `failed` if there is no response */
export function requestMember(
  { credentials, tls = {} }: Pick<ClientOptions, "credentials" | "tls">,
  baseUrl: string,
  {
    endpoint,
    path,
    timeoutMs,
    body = null,
    preconditions,
    signal,
  }: MemberRequest & { readonly timeoutMs: number },
  sockets?: Pick<NonNullable<StoreHost["sockets"]>, "connect">,
): Promise<MemberResponse> {
  const url = new URL(path, baseUrl);
  // Node's timers take 24 days at most.
  const timeout = Math.min(timeoutMs, 2 ** 31 - 1);
  const peer = { host: url.hostname, port: Number(url.port || 80) };
  const options = {
    ...(sockets === undefined || url.protocol === "https:"
      ? { agent: false }
      : { createConnection: () => sockets.connect(peer).setTimeout(timeout) }),
    timeout,
    ...(body === null ? {} : { method: "POST", headers: { "content-type": "application/json" } }),
    ...(credentials === undefined ? {} : { auth: `${credentials.username}:${credentials.password}` }),
    ...(tls.ca === undefined ? {} : { ca: Buffer.from(tls.ca), allowPartialTrustChain: true }),
    ...(tls.certificate === undefined ? {} : { cert: Buffer.from(tls.certificate) }),
    ...(tls.key === undefined ? {} : { key: Buffer.from(tls.key) }),
    ...(tls.serverName === undefined ? {} : { servername: tls.serverName }),
    rejectUnauthorized: tls.isServerUnchecked !== true,
    signal,
  };
  return new Promise((resolve, reject) => {
    const fail = (text: string): void => reject(new OperationError("failed", `${endpoint}: ${text}`));
    const request = (url.protocol === "https:" ? requestSecure : requestPlain)(url, options, (response) => {
      const pieces: Uint8Array[] = [];
      const { socket, statusCode: status = 0, headers } = response;
      const dateMs = Date.parse(headers.date ?? "");
      const certificateExpiryMs = Date.parse(
        socket instanceof TLSSocket ? socket.getPeerCertificate().valid_to : "",
      );
      const times = {
        ...(Number.isNaN(dateMs) ? {} : { dateMs }),
        ...(Number.isNaN(certificateExpiryMs) ? {} : { certificateExpiryMs }),
      };
      response.on("data", (piece: Uint8Array) => pieces.push(piece));
      response.on("error", ({ message }) => fail(message));
      response.on("end", () => resolve({ status, body: Buffer.concat(pieces), ...times }));
    });
    if (preconditions !== undefined) request.setHeader(preconditionsHeader, preconditions);
    request.on("socket", (socket) => socket.setKeepAlive(true, keepAliveMs));
    request.on("timeout", () => request.destroy(new Error(`no response within ${timeoutMs} ms`)));
    // For a name with several addresses the error has a code and no message.
    request.on("error", ({ message, code }: NodeJS.ErrnoException) => fail(message || String(code)));
    const text = body === null ? undefined : JSON.stringify(body);
    // Under Bun and Deno a request may have no TLS socket.
    if (
      url.protocol !== "https:" ||
      tls.certificate === undefined ||
      "bun" in process.versions ||
      "deno" in process.versions
    )
      request.end(text);
    else
      request.once("socket", (socket) =>
        socket.once("secureConnect", () =>
          request.setHeader(channelBindingHeader, channelBindingOf(socket as TLSSocket)).end(text),
        ),
      );
  });
}
