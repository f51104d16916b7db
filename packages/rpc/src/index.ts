/**
 * The exports of `@quorate/rpc`: a gRPC server with its own HTTP/2, a JSON gateway and rate limits.
 */

export type { Rate } from "@quorate/foundation";
export { acceptCall, type CallHead } from "./calls/accept-call.ts";
export type { CallContext, ResponseSink } from "./calls/call.ts";
export { type CallEnvironment, type CallObserver, makeCallEnvironment } from "./calls/call-environment.ts";
export type { CallTracer, TracedCall } from "./calls/call-tracer.ts";
export type { CallReceiver, CallWire } from "./calls/call-wire.ts";
export type { Identity, IdentityProof } from "./calls/identity.ts";
export { type AdmissionCheck, type Route, Router } from "./calls/router.ts";
export { codeName, httpStatusOf, RpcCode, RpcError } from "./calls/rpc-error.ts";
export { Gateway } from "./http/gateway.ts";
export {
  closeAfter,
  type HttpHandler,
  type HttpRequest,
  type HttpResponse,
  isTrustedSocket,
  peerOf,
  respondJson,
  respondStatus,
  respondText,
  respondWrongMethod,
  type UpgradeHandler,
  wantsWebSocket,
} from "./http/http-exchange.ts";
export {
  clientPreface,
  FrameFlag,
  FrameType,
  frameHeaderBytes,
  framePayloadBytesMax,
  SettingId,
  windowBytesDefault,
} from "./http2/frame.ts";
export { HpackDecoder } from "./http2/hpack-decoder.ts";
export { encodeBlock, type Field } from "./http2/hpack-encoder.ts";
export { admitConnection, descriptorLimit } from "./listen/descriptor-budget.ts";
export type { RpcSeams } from "./listen/listener.ts";
export type { RpcEvent, RpcEventSink } from "./listen/rpc-event.ts";
export {
  type HttpContext,
  type HttpHandlers,
  RpcServer,
  type RpcServerOptions,
} from "./listen/rpc-server.ts";
export type { TlsSettings } from "./listen/tls-settings.ts";
export { hostOf, type Now, RateLimit } from "./rate-limit.ts";
export { rpcLimitsDefault } from "./rpc-limits.ts";
