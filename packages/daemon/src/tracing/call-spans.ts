/**
 * Spans for RPC calls, which continue the client's trace. Names and attributes follow OpenTelemetry's stable gRPC conventions.
 */

import { SpanKind, SpanStatusCode } from "@opentelemetry/api";
import { type CallContext, type CallTracer, RpcCode, type TracedCall } from "@quorate/server";
import { endSpan, type SpanMaker } from "./span-maker.ts";
import { readTraceparent } from "./trace-context.ts";

/** The statuses that count as the server's error. The others are the client's mistake or choice. */
const serverErrors: ReadonlySet<RpcCode> = new Set([
  RpcCode.unknown,
  RpcCode.deadlineExceeded,
  RpcCode.unimplemented,
  RpcCode.internal,
  RpcCode.unavailable,
  RpcCode.dataLoss,
]);

/** The statuses as gRPC's specification spells them. */
const statusNames = new Map(
  Object.entries(RpcCode).map(([name, code]) => [
    code,
    code === RpcCode.canceled ? "CANCELLED" : name.replaceAll(/[A-Z]/g, "_$&").toUpperCase(),
  ]),
);

/** The spans of the calls of one server. */
export class CallSpans implements CallTracer {
  private readonly spans: SpanMaker;

  constructor(spans: SpanMaker) {
    this.spans = spans;
  }

  begin(call: CallContext): TracedCall | null {
    const { path, via, peer } = call;
    const method = path.slice(1);
    const parent = readTraceparent(call.metadata("traceparent"), call.metadata("tracestate"));
    const traced = this.spans.start(method, parent, {
      kind: SpanKind.SERVER,
      attributes: {
        "rpc.system.name": via === "grpc" ? "grpc" : "http",
        "rpc.method": method,
        "client.address": peer,
      },
    });
    if (traced === null) return null;
    const { span } = traced;
    return {
      within: (handle) => this.spans.within(traced, handle),
      end(code: RpcCode, message: string) {
        const status = statusNames.get(code);
        span.setAttributes({ "rpc.status_code": status });
        if (serverErrors.has(code))
          span.setAttributes({ "error.type": status }).setStatus({ code: SpanStatusCode.ERROR, message });
        endSpan(traced);
      },
    };
  }
}
