/**
 * The HTTP/1.1 health check.
 */

import type { ClientRequest, IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import type { Health, Probe } from "@quorate/registry";
import type { ProbeDialer } from "./probe-dialer.ts";
import { ProbeError, type ProbeOutcome, userAgent } from "./probe-outcome.ts";

type HttpProbe = Extract<Probe, { readonly kind: "http" }>;

/** The number of response bytes that are read. */
const responseBytesMax = 4096;
const headerBytesMax = 256 * 1024;
/** As many as Consul follows. */
const redirectsMax = 9;
/** Headers that are not sent on after a redirect to another host name. */
const boundToHost = /^(authorization|cookie|host)$/i;

/**
 * 2xx passes, 429 warns, anything else is critical. As in Consul the status decides, also if the body is incomplete, so
 * `onProgress` gets the outcome while the body is read. The dialer decides which redirects are allowed.
 */
export async function probeHttp(
  probe: HttpProbe,
  dialer: ProbeDialer,
  onProgress: (outcome: ProbeOutcome) => void,
): Promise<ProbeOutcome> {
  let url = parseUrl(probe.url);
  let { method, body, headers } = probe;
  let tls = probe.tls ?? { serverName: "", skipVerify: false };
  for (let redirects = 0; ; redirects++) {
    const isSecure = url.protocol === "https:";
    const place = { host: hostOf(url), port: Number(url.port) || (isSecure ? 443 : 80) };
    const socket = await dialer.connect(place, isSecure ? { ...tls, protocols: ["http/1.1"] } : null);
    const response = await exchange(url, { method, body, headers }, socket);
    const code = response.statusCode ?? 0;
    const said = `${code} ${response.statusMessage ?? ""}`;
    const target = probe.followsRedirects ? redirectOf(response, url) : null;
    if (target === null) return readBody(response, { status: healthOf(code), said, answer: "" }, onProgress);
    if (!isHttp(target)) return critical(`${said} to a URL that is not http: or https:`);
    if (redirects === redirectsMax) return critical(`${said} after ${redirectsMax} redirects`);
    // Only 307 and 308 repeat the method and the body (RFC 9110 §15.4).
    if (code < 307 && method !== "HEAD") [method, body] = ["GET", ""];
    if (isSecure && target.protocol === "http:")
      headers = Object.fromEntries(
        Object.entries(headers).filter(([name]) => !/^(?:authorization|cookie)$/i.test(name)),
      );
    if (target.hostname !== url.hostname) {
      headers = Object.fromEntries(Object.entries(headers).filter(([name]) => !boundToHost.test(name)));
      if (tls.serverName === place.host) tls = { serverName: "", skipVerify: tls.skipVerify };
    }
    url = target;
  }
}

type ProbeRequest = Pick<HttpProbe, "method" | "body" | "headers">;

function exchange(url: URL, sent: ProbeRequest, socket: Socket): Promise<IncomingMessage> {
  const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
  const request = compose(url, sent, socket);
  request.on("response", resolve);
  request.on("error", reject);
  request.on("close", () => reject(new Error("the connection was closed without a response")));
  request.end(sent.body);
  return promise;
}

function compose(url: URL, { method, headers, body }: ProbeRequest, socket: Socket): ClientRequest {
  // An import statement would load these modules, and Node's fetch, at each start of a member.
  const send =
    url.protocol === "https:"
      ? process.getBuiltinModule("node:https").request
      : process.getBuiltinModule("node:http").request;
  try {
    return send(url, {
      method: method === "" ? "GET" : method,
      headers: withDefaults(headers, body),
      // Scripts behind inetd end lines with a bare LF. Leniency is safe, because the connection carries one response.
      insecureHTTPParser: true,
      maxHeaderSize: headerBytesMax,
      // Without an agent there is neither a connection that is kept nor a proxy.
      createConnection: () => wrap(socket),
    });
  } catch (error) {
    throw new ProbeError(`the request cannot be made: ${(error as Error).message}`);
  }
}

/** Node's HTTP client drops a bare socket that already has data, but scripts behind inetd respond without waiting for the request. */
function wrap(socket: Socket): Duplex {
  // Node documents this pair, but its types have only the one of web streams.
  const pair: object = { readable: socket, writable: socket };
  // The client removes its own listener after a response that keeps the connection alive.
  return Duplex.from(pair as Duplex).on("error", () => undefined);
}

/** Adds the start of the body to an outcome. */
async function readBody(
  response: IncomingMessage,
  head: ProbeOutcome,
  onProgress: (outcome: ProbeOutcome) => void,
): Promise<ProbeOutcome> {
  let bytes = Buffer.alloc(0);
  const outcome = (): ProbeOutcome => ({ ...head, answer: bytes.toString("utf8", 0, responseBytesMax) });
  onProgress(head);
  try {
    for await (const part of response as AsyncIterable<Buffer>) {
      bytes = Buffer.concat([bytes, part]);
      if (bytes.length >= responseBytesMax) break;
      onProgress(outcome());
    }
  } catch {
    // The body is only shown, so one that breaks off does not fail the check.
  }
  return outcome();
}

function withDefaults(headers: HttpProbe["headers"], body: string): Record<string, string[]> {
  const all: Record<string, string[]> = { "User-Agent": [userAgent], Accept: ["*/*"] };
  // Node sends the body of a GET without its length.
  const isChunked = Object.keys(headers).some((name) => /^transfer-encoding$/i.test(name));
  if (body !== "" && !isChunked) all["Content-Length"] = [String(Buffer.byteLength(body))];
  for (const [name, values] of Object.entries(headers)) {
    const known = Object.keys(all).find((other) => other.toLowerCase() === name.toLowerCase());
    if (known !== undefined) delete all[known];
    all[name] = [...values];
  }
  return all;
}

function redirectOf({ statusCode = 0, headers: { location } }: IncomingMessage, from: URL): URL | null {
  const isRedirect = [301, 302, 303, 307, 308].includes(statusCode);
  return isRedirect && location !== undefined ? URL.parse(location, from.href) : null;
}

function healthOf(code: number): Health {
  if (code >= 200 && code < 300) return "passing";
  return code === 429 ? "warning" : "critical";
}

function critical(said: string): ProbeOutcome {
  return { status: "critical", said, answer: "" };
}

function isHttp({ protocol }: URL): boolean {
  return protocol === "http:" || protocol === "https:";
}

function hostOf({ hostname }: URL): string {
  return hostname.replace(/^\[|\]$/g, "");
}

function parseUrl(text: string): URL {
  const url = URL.parse(text);
  if (url !== null && isHttp(url)) return url;
  throw new ProbeError(`"${text}" is not a valid check URL; give http://host:port/path or https://…`);
}
