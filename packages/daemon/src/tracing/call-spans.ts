/**
 * Spans for RPC calls, which continue the client's trace. Names and attributes follow OpenTelemetry's gRPC conventions.
 */

import { SpanKind, SpanStatusCode } from "@opentelemetry/api";
import type { CallContext, CallTracer, RpcCode, TracedCall } from "@quorate/server";
import { endSpan, type SpanMaker } from "./span-maker.ts";
import { readTraceparent } from "./trace-context.ts";

/** The spans of the calls of one server. */
export class CallSpans implements CallTracer {
  private readonly spans: SpanMaker;

  constructor(spans: SpanMaker) {
    this.spans = spans;
  }

  begin(call: CallContext): TracedCall | null {
    const { path, via, peer } = call;
    const [, service = "", method = ""] = path.split("/");
    const parent = readTraceparent(call.metadata("traceparent"), call.metadata("tracestate"));
    const traced = this.spans.start(path.slice(1), parent, {
      kind: SpanKind.SERVER,
      attributes: {
        "rpc.system": via === "grpc" ? "grpc" : "http",
        "rpc.service": service,
        "rpc.method": method,
        "client.address": peer,
      },
    });
    if (traced === null) return null;
    const { span } = traced;
    return {
      within: (handle) => this.spans.within(traced, handle),
      end(code: RpcCode, message: string) {
        span.setAttribute("rpc.grpc.status_code", code);
        if (code !== 0) span.setStatus({ code: SpanStatusCode.ERROR, message });
        endSpan(traced);
      },
    };
  }
}
