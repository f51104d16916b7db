/**
 * The HTTP/2 health checks: gRPC health, and ping.
 */

import { type ClientHttp2Session, connect, type IncomingHttpHeaders } from "node:http2";
import {
  DecodeError,
  decode,
  encode,
  HealthCheckRequest,
  HealthCheckResponse,
  healthService,
  ServingStatus,
} from "@quorate/etcd-api";
import type { Probe } from "@quorate/registry";
import { RpcCode } from "@quorate/rpc";
import type { Place, ProbeDialer } from "./probe-dialer.ts";
import { ProbeError, type ProbeOutcome, userAgent } from "./probe-outcome.ts";

type GrpcProbe = Extract<Probe, { readonly kind: "grpc" }>;
type PingProbe = Extract<Probe, { readonly kind: "h2ping" }>;

/** The maximum size of a health-check response. */
const responseBytesMax = 4096;
const prefixBytes = 5;

/** Passes if `grpc.health.v1.Health/Check` returns SERVING. */
export async function probeGrpc(probe: GrpcProbe, place: Place, dialer: ProbeDialer): Promise<ProbeOutcome> {
  const session = await begin(probe, place, dialer);
  const { headers, body } = await call(session, probe.service);
  const code = headers["grpc-status"];
  if (typeof code !== "string")
    throw new ProbeError(`HTTP status ${String(headers[":status"])}, and not a gRPC response`);
  const service = probe.service === "" ? "the server" : `service ${probe.service}`;
  switch (Number(code)) {
    case RpcCode.ok:
      return judged(statusOf(body), service);
    case RpcCode.notFound:
      return critical(`the server does not know the health of ${service} (NOT_FOUND)`);
    case RpcCode.unimplemented:
      return critical(
        "the server has no health service (UNIMPLEMENTED): add grpc.health.v1.Health to it, or check its port by TCP",
      );
    default:
      return critical(`the health service returned gRPC status ${code}`, textOf(headers["grpc-message"]));
  }
}

/** Passes if a ping is acknowledged (RFC 9113 §6.7). */
export async function probePing(probe: PingProbe, place: Place, dialer: ProbeDialer): Promise<ProbeOutcome> {
  const session = await begin(probe, place, dialer);
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  session.on("error", reject);
  session.ping((error) => {
    if (error === null) resolve();
    else reject(error);
  });
  await promise;
  return { status: "passing", said: "ping acknowledged", answer: "" };
}

async function begin(
  { tls }: GrpcProbe | PingProbe,
  place: Place,
  dialer: ProbeDialer,
): Promise<ClientHttp2Session> {
  const socket = await dialer.connect(place, tls === null ? null : { ...tls, protocols: ["h2"] });
  const host = place.host.includes(":") ? `[${place.host}]` : place.host;
  const session = connect(`${tls === null ? "http" : "https"}://${host}:${place.port}`, {
    createConnection: () => socket,
  });
  session.on("error", () => undefined);
  return session;
}

type GrpcResponse = { readonly headers: IncomingHttpHeaders; readonly body: Buffer };

function call(session: ClientHttp2Session, service: string): Promise<GrpcResponse> {
  const { promise, resolve, reject } = Promise.withResolvers<GrpcResponse>();
  const stream = session.request({
    ":method": "POST",
    ":path": healthService.methods.check.path,
    "content-type": "application/grpc",
    te: "trailers",
    "user-agent": userAgent,
  });
  let headers: IncomingHttpHeaders | null = null;
  let body = Buffer.alloc(0);
  const add = (more: IncomingHttpHeaders): void => {
    headers = { ...headers, ...more };
  };
  stream.on("response", add);
  stream.on("trailers", add);
  stream.on("data", (bytes: Buffer) => {
    body = Buffer.concat([body, bytes]);
    if (body.length > responseBytesMax) stream.destroy(new ProbeError("the response is not a health status"));
  });
  session.on("error", reject);
  stream.on("error", reject);
  stream.on("close", () => {
    if (headers === null) reject(new Error("the connection was closed without a response"));
    else resolve({ headers, body });
  });
  const message = encode(HealthCheckRequest, { service });
  const prefix = Buffer.alloc(prefixBytes);
  prefix.writeUInt32BE(message.length, 1);
  stream.end(Buffer.concat([prefix, message]));
  return promise;
}

function statusOf(body: Buffer): ServingStatus {
  const isWhole = body.length >= prefixBytes && body.length === prefixBytes + body.readUInt32BE(1);
  try {
    if (isWhole && body[0] === 0) return decode(HealthCheckResponse, body.subarray(prefixBytes)).status;
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
  }
  throw new ProbeError("the response is not a health status");
}

function judged(status: ServingStatus, service: string): ProbeOutcome {
  const name =
    Object.entries(ServingStatus).find(([, number]) => number === status)?.[0] ?? `status ${status}`;
  const isServing = status === ServingStatus.SERVING;
  return { status: isServing ? "passing" : "critical", said: `${service} is ${name}`, answer: "" };
}

function critical(said: string, answer = ""): ProbeOutcome {
  return { status: "critical", said, answer };
}

/** A status message, whose bytes beyond ASCII are written with percent signs. */
function textOf(message: string | string[] | undefined): string {
  if (typeof message !== "string") return "";
  try {
    return decodeURIComponent(message);
  } catch {
    return message;
  }
}
