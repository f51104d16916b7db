/**
 * The state that all calls of one server share: limits, error mapping, the admission check and the metrics observer.
 */

import { MemoryBudget, memoryBudgetBytesMin, memoryShares } from "@quorate/budget";
import type { DecodeLimits } from "@quorate/etcd-api";
import { errorMessage, type FullClock, OverloadError } from "@quorate/foundation";
import type { RpcLimits } from "../rpc-limits.ts";
import type { CallContext } from "./call.ts";
import type { FrameLimits } from "./call-codec.ts";
import type { CallTracer } from "./call-tracer.ts";
import type { AdmissionCheck, Route } from "./router.ts";
import { RpcCode, RpcError } from "./rpc-error.ts";

/** Observes every call. The methods run on the hot path and must be fast. */
export type CallObserver = {
  started(route: Route, context: Pick<CallContext, "metadata">): void;
  /** `durationMs` runs from the first bytes to the status. */
  ended(route: Route, code: RpcCode, durationMs: number, peer: string): void;
  /** A message was received or sent. `bytes` includes its prefix. */
  received(route: Route, bytes: number): void;
  sent(route: Route, bytes: number): void;
};

/** Controls whether calls are accepted. */
export type CallGate = {
  /** The error that every call fails with, or null while calls are served. */
  refusal: RpcError | null;
  /** The admission check; null admits every call. Set it before calls are served. */
  gatekeeper: AdmissionCheck | null;
  /** Returns why a gRPC call with an `Origin` header is rejected, or null. By default none is rejected. */
  refusalOfPage?: (headers: Readonly<Record<string, string>>) => string | null;
  /** The open streams, so that the server can end them. */
  readonly streams: Set<{ readonly path: string; end(status: RpcError): void }>;
};

/** The state that all calls of a server share. */
export type CallEnvironment = {
  readonly clock: FullClock;
  readonly gate: CallGate;
  readonly budget: MemoryBudget;
  readonly frameLimits: FrameLimits;
  readonly decodeLimits: DecodeLimits;
  /** How long a client may take to send a request. */
  readonly requestMs: number;
  /** What a client may still send on a stream that is paused. */
  readonly streamWindowBytes: number;
  /** Converts a handler's error to a status. Returns null for an unknown error. */
  readonly toRpcError: (error: unknown) => RpcError | null;
  readonly observer: CallObserver;
  /** Creates traces of calls; null disables tracing. */
  readonly tracer: CallTracer | null;
  /** Receives unexpected errors of handlers and of the server itself. */
  readonly report: (path: string, error: unknown) => void;
};

/** The options of {@link makeCallEnvironment}; see `RpcServerOptions` for those that may be left out. */
export type CallEnvironmentOptions = Pick<CallEnvironment, "clock" | "report"> &
  Partial<
    Pick<CallEnvironment, "budget" | "toRpcError" | "observer" | "tracer"> &
      Pick<CallGate, "refusal" | "gatekeeper">
  >;

/** The maximum nesting depth of a request message. Transactions nest. */
const requestDepthMax = 100;

const noObserver: CallObserver = {
  started: () => undefined,
  ended: () => undefined,
  received: () => undefined,
  sent: () => undefined,
};

/** Creates the state that the calls of one server share. */
export function makeCallEnvironment(options: CallEnvironmentOptions, limits: RpcLimits): CallEnvironment {
  return {
    clock: options.clock,
    gate: { refusal: options.refusal ?? null, gatekeeper: options.gatekeeper ?? null, streams: new Set() },
    frameLimits: { messageBytesMax: limits.messageBytesMax },
    budget: options.budget ?? ownBudget(limits, options.clock),
    streamWindowBytes: limits.streamWindowBytes,
    decodeLimits: { depthMax: requestDepthMax, elementsMax: limits.requestElementsMax },
    requestMs: limits.requestMs,
    toRpcError: options.toRpcError ?? (() => null),
    observer: options.observer ?? noObserver,
    tracer: options.tracer ?? null,
    report: options.report,
  };
}

/** The budget of a server that shares none with a member. */
function ownBudget({ bufferedRequestBytesMax, messageBytesMax }: RpcLimits, clock: FullClock): MemoryBudget {
  const shares = memoryShares(Math.max(2 ** 32, memoryBudgetBytesMin(messageBytesMax)), messageBytesMax);
  return new MemoryBudget({ ...shares, poolBytes: 0, requestBytes: bufferedRequestBytesMax }, clock);
}

/** Converts a thrown value to a status. An unexpected error is reported, and becomes UNKNOWN with its message. */
export function statusOf(environment: CallEnvironment, path: string, error: unknown): RpcError {
  if (error instanceof RpcError) return error;
  const known = environment.toRpcError(error);
  if (known !== null && known.code !== RpcCode.unknown) return known;
  if (error instanceof OverloadError) return new RpcError(RpcCode.resourceExhausted, error.message);
  environment.report(path, error);
  return known ?? new RpcError(RpcCode.unknown, errorMessage(error));
}

/** Like {@link statusOf}, for a stream. etcd's clients resume one after UNAVAILABLE, but give it up after RESOURCE_EXHAUSTED. */
export function streamStatusOf(environment: CallEnvironment, path: string, error: unknown): RpcError {
  const status = statusOf(environment, path, error);
  const isLoad = error instanceof OverloadError && error.code === "busy";
  return isLoad ? new RpcError(RpcCode.unavailable, status.message) : status;
}

/** Thousands of calls may end at once, and a stack trace for each would block the event loop. */
const expired = new RpcError(RpcCode.deadlineExceeded, "context deadline exceeded");
const canceled = new RpcError(RpcCode.canceled, "context canceled");

/** The status of a call whose deadline has passed. */
export function deadlineExceeded(): RpcError {
  return expired;
}

/** The status of a call that its client cancelled. Only logs and handlers see it. */
export function callCanceled(): RpcError {
  return canceled;
}
