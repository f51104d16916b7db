/**
 * The HTTP/1.1 health check.
 */

import type { ClientRequest, IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { Health, Probe } from "@quorate/registry";
import type { ProbeDialer } from "./probe-dialer.ts";
import { ProbeError, type ProbeOutcome, userAgent } from "./probe-outcome.ts";

type HttpProbe = Extract<Probe, { readonly kind: "http" }>;

/** The number of response bytes that are read. */
const responseBytesMax = 4096;
const redirectsMax = 5;

/** 2xx passes, 429 warns, anything else is critical. Redirects are followed to the same host and port only. */
export async function probeHttp(probe: HttpProbe, dialer: ProbeDialer): Promise<ProbeOutcome> {
  let url = parseUrl(probe.url);
  let { method, body } = probe;
  for (let redirects = 0; ; redirects++) {
    const isSecure = url.protocol === "https:";
    const place = {
      host: url.hostname.replace(/^\[|\]$/g, ""),
      port: Number(url.port) || (isSecure ? 443 : 80),
    };
    const tls = probe.tls ?? { serverName: "", skipVerify: false };
    const socket = await dialer.connect(place, isSecure ? { ...tls, protocols: ["http/1.1"] } : null);
    const answer = await exchange(url, { method, body, headers: probe.headers }, socket);
    const said = `${answer.code} ${answer.text}`;
    const target = probe.followsRedirects ? redirectOf(answer, url) : null;
    if (target === null) return { status: healthOf(answer.code), said, answer: answer.body };
    if (target.origin !== url.origin)
      return critical(`${said} to ${target.origin}; health checks do not follow redirects to another origin`);
    if (redirects === redirectsMax) return critical(`${said} after ${redirectsMax} redirects`);
    // Only 307 and 308 repeat the method and the body (RFC 9110 §15.4).
    if (answer.code < 307 && method !== "HEAD") [method, body] = ["GET", ""];
    url = target;
  }
}

type ProbeRequest = Pick<HttpProbe, "method" | "body" | "headers">;

type ProbeResponse = {
  readonly code: number;
  readonly text: string;
  readonly location: string | undefined;
  /** The start of the body. */
  readonly body: string;
};

async function exchange(url: URL, sent: ProbeRequest, socket: Socket): Promise<ProbeResponse> {
  const { promise, resolve, reject } = Promise.withResolvers<IncomingMessage>();
  const request = compose(url, sent, socket);
  request.on("response", resolve);
  request.on("error", reject);
  request.on("close", () => reject(new Error("the connection was closed without a response")));
  request.end(sent.body);
  const response = await promise;
  return {
    code: response.statusCode ?? 0,
    text: response.statusMessage ?? "",
    location: response.headers.location,
    body: await beginningOf(response),
  };
}

function compose(url: URL, { method, headers }: ProbeRequest, socket: Socket): ClientRequest {
  // An import statement would load these modules, and Node's fetch, at each start of a member.
  const send =
    url.protocol === "https:"
      ? process.getBuiltinModule("node:https").request
      : process.getBuiltinModule("node:http").request;
  try {
    return send(url, {
      method: method === "" ? "GET" : method,
      headers: withDefaults(headers),
      // Without an agent there is neither a connection that is kept nor a proxy.
      createConnection: () => socket,
    });
  } catch (error) {
    throw new ProbeError(`the request cannot be made: ${(error as Error).message}`);
  }
}

async function beginningOf(response: IncomingMessage): Promise<string> {
  const parts: Buffer[] = [];
  let size = 0;
  for await (const part of response as AsyncIterable<Buffer>) {
    parts.push(part);
    size += part.length;
    if (size >= responseBytesMax) break;
  }
  return Buffer.concat(parts).toString("utf8", 0, responseBytesMax);
}

function withDefaults(headers: HttpProbe["headers"]): Record<string, string[]> {
  const all: Record<string, string[]> = { "User-Agent": [userAgent], Accept: ["*/*"] };
  for (const [name, values] of Object.entries(headers)) {
    const known = Object.keys(all).find((other) => other.toLowerCase() === name.toLowerCase());
    if (known !== undefined) delete all[known];
    all[name] = [...values];
  }
  return all;
}

function redirectOf({ code, location }: ProbeResponse, from: URL): URL | null {
  const isRedirect = [301, 302, 303, 307, 308].includes(code);
  return isRedirect && location !== undefined ? URL.parse(location, from.href) : null;
}

function healthOf(code: number): Health {
  if (code >= 200 && code < 300) return "passing";
  return code === 429 ? "warning" : "critical";
}

function critical(said: string): ProbeOutcome {
  return { status: "critical", said, answer: "" };
}

function parseUrl(text: string): URL {
  const url = URL.parse(text);
  if (url?.protocol === "http:" || url?.protocol === "https:") return url;
  throw new ProbeError(`"${text}" is not a valid check URL; give http://host:port/path or https://…`);
}
