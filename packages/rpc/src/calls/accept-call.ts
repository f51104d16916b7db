/**
 * Starts a gRPC or gateway call from its request headers, or rejects it with a status.
 */

import type { CallCodec } from "./call-codec.ts";
import { type CallEnvironment, statusOf, streamStatusOf } from "./call-environment.ts";
import type { CallConnection, CallReceiver, CallWire } from "./call-wire.ts";
import { type Decompress, decompressorOf } from "./compression.ts";
import { jsonCodec } from "./json-codec.ts";
import { protobufCodec } from "./protobuf-codec.ts";
import { RequestContext } from "./request-context.ts";
import type { Route, Router } from "./router.ts";
import { RpcCode, RpcError } from "./rpc-error.ts";
import { StreamCall } from "./stream-call.ts";
import { UnaryCall } from "./unary-call.ts";

/** The memory of a call's objects. */
const callBytes = 2048;
/** A stream's message is encoded as a whole, beside its rows, and as JSON also as text. It lacks the rows' overhead. */
const protobufCopies = 1.5;
const jsonCopies = 3;

/** The request headers that the RPC server itself uses. */
export type CallHead = {
  readonly path: string;
  readonly timeout: string | null;
  readonly encoding: string | null;
  /** Alternating names and values, with names in lower case. */
  readonly rawHeaders: readonly string[];
};

/** Creates the call of a stream. Returns null if the call was rejected and its status has been sent. */
export function acceptCall(
  environment: CallEnvironment,
  router: Router,
  head: CallHead,
  connection: CallConnection,
  wire: CallWire,
): CallReceiver | null {
  try {
    mustServe(environment);
    const route = router.find(head.path);
    if (route === undefined) throw unknownMethod(router, head.path);
    const decompress = decompressorOf(head.encoding);
    const context = makeContext(environment, route, "grpc", head, connection);
    return makeCall(environment, route, protobufCodec, context, wire, decompress);
  } catch (error) {
    return rejectCall(environment, head.path, wire, error);
  }
}

/** Creates a gateway call. Its metadata is a list of alternating names and values. */
export function acceptJsonCall(
  environment: CallEnvironment,
  route: Route,
  head: Pick<CallHead, "timeout" | "rawHeaders">,
  caller: Pick<CallConnection, "peer" | "isTrusted">,
  wire: CallWire,
): CallReceiver | null {
  const { path } = route.method;
  try {
    mustServe(environment);
    const connection = { ...caller, certificateName: null, responseCopies: jsonCopies };
    const context = makeContext(environment, route, "gateway", head, connection);
    return makeCall(environment, route, jsonCodec, context, wire, null);
  } catch (error) {
    return rejectCall(environment, path, wire, error);
  }
}

/** Opens the call's account, which the call must close. @throws RpcError, OverloadError */
function makeContext(
  environment: CallEnvironment,
  { kind, method, isEssential = false }: Route,
  via: "grpc" | "gateway",
  { timeout, rawHeaders }: Pick<CallHead, "timeout" | "rawHeaders">,
  connection: CallConnection,
): RequestContext {
  const timeoutMs = timeoutOf(timeout);
  const copies = kind === "unary" ? 1 : (connection.responseCopies ?? protobufCopies);
  const account = environment.budget.open(connection.peer, isEssential, copies);
  try {
    let bytes = callBytes;
    for (const text of rawHeaders) bytes += text.length;
    if (!account.take(bytes) || (kind !== "unary" && !account.affords("lasting")))
      throw account.requestError();
    const context = new RequestContext(method.path, via, timeoutMs, rawHeaders, connection, account);
    if (via === "grpc") checkOrigin(environment, context);
    return context;
  } catch (error) {
    account.close();
    throw kind === "unary" ? error : streamStatusOf(environment, method.path, error);
  }
}

function mustServe({ gate }: CallEnvironment): void {
  if (gate.refusal !== null) throw gate.refusal;
}

/** Over TLS a browser speaks HTTP/2, so a page can send a well-formed gRPC request. */
function checkOrigin({ gate }: CallEnvironment, context: RequestContext): void {
  const origin = context.metadata("origin");
  if (origin === null) return;
  const refusal = gate.refusalOfPage?.({ origin, host: context.metadata(":authority") ?? "" }) ?? null;
  if (refusal !== null) throw new RpcError(RpcCode.permissionDenied, refusal);
}

function rejectCall(environment: CallEnvironment, path: string, wire: CallWire, error: unknown): null {
  const { code, message } = statusOf(environment, path, error);
  wire.end(null, code, message);
  return null;
}

function makeCall(
  environment: CallEnvironment,
  route: Route,
  codec: CallCodec,
  context: RequestContext,
  wire: CallWire,
  decompress: Decompress | null,
): CallReceiver {
  if (route.kind === "unary") return new UnaryCall(environment, route, codec, context, wire, decompress);
  const call = new StreamCall(environment, route, codec, context, wire, decompress);
  call.start();
  return call;
}

function timeoutOf(text: string | null): number | null {
  if (text === null) return null;
  const timeoutMs = parseTimeout(text);
  if (timeoutMs === null) throw new RpcError(RpcCode.internal, `malformed grpc-timeout: "${text}"`);
  if (timeoutMs === 0) throw new RpcError(RpcCode.deadlineExceeded, "context deadline exceeded");
  return timeoutMs;
}

function unknownMethod(router: Router, path: string): RpcError {
  const slash = path.lastIndexOf("/");
  if (!path.startsWith("/") || slash === 0) {
    return new RpcError(RpcCode.unimplemented, `malformed method name: "${path}"`);
  }
  const service = path.slice(1, slash);
  const method = path.slice(slash + 1);
  const isKnown = Array.from(router.all()).some((route: Route) =>
    route.method.path.startsWith(`/${service}/`),
  );
  return new RpcError(
    RpcCode.unimplemented,
    isKnown ? `unknown method ${method} for service ${service}` : `unknown service ${service}`,
  );
}

/** The longest timeout, about 24 days, which is the most that a Node timer supports. */
const timeoutMsMax = 2 ** 31 - 1;

const unitMs: Readonly<Record<string, number>> = {
  H: 3_600_000,
  M: 60_000,
  S: 1000,
  m: 1,
  u: 1e-3,
  n: 1e-6,
};

/**
 * Parses a `grpc-timeout` header (`1S`, `250m`) to milliseconds, rounded up and capped at 24 days. Null if malformed.
 */
export function parseTimeout(text: string): number | null {
  const factor = unitMs[text.charAt(text.length - 1)];
  if (factor === undefined || text.length < 2 || text.length > 9) return null;
  let value = 0;
  for (let at = 0; at < text.length - 1; at++) {
    const digit = text.charCodeAt(at) - 0x30;
    if (digit < 0 || digit > 9) return null;
    value = value * 10 + digit;
  }
  return Math.min(Math.ceil(value * factor), timeoutMsMax);
}
