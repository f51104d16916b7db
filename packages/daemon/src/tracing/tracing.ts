/**
 * Sets up a server's tracing, over any tracer or over the OpenTelemetry SDK with an exporter. Only this file loads the
 * SDK.
 */

import { type Context, type Tracer, trace } from "@opentelemetry/api";
import type { Sampler, SpanExporter } from "@opentelemetry/sdk-trace";
import type { Tracing } from "@quorate/server";
import { CallSpans } from "./call-spans.ts";
import { MemberSpans } from "./member-spans.ts";
import { SpanMaker } from "./span-maker.ts";

/** The destination and sampling of traces. */
export type TracingSettings = {
  /** OTLP over gRPC, or over HTTP with protobuf; `http` is HTTP with JSON. */
  readonly protocol: "grpc" | "http/protobuf" | "http";
  /** The collector's URL; null uses `OTEL_EXPORTER_OTLP_ENDPOINT` and the related variables. */
  readonly url: string | null;
  readonly serviceName: string;
  readonly instanceId: string;
  /** The sampling ratio, from 0 to 1, for requests whose callers made no sampling decision. */
  readonly share: number;
  /** Whether callers decide about their own requests. */
  readonly obeysCallers: boolean;
};

/** Tracing that exports. */
export type OpenTracing = Tracing & {
  /** The IDs of the current trace and span, as log fields; null outside a span. */
  ids(): { readonly trace_id: string; readonly span_id: string } | null;
  /** Exports the queued spans, and shuts the exporter down. Never rejects. */
  close(): Promise<void>;
};

/** The SDK gives a batch up after this long. The timeout of its HTTP exporters limits only the silence of an open connection. */
const exportMsMax = 30_000;

/** These traces are rare and valuable for diagnosis, so they are always sampled. */
const alwaysMade: ReadonlySet<string> = new Set([
  "ElectionTimeout",
  "quorate.snapshot",
  "snapshot.send",
  "quorate.membership",
]);

/**
 * Creates spans with a tracer of the OpenTelemetry API; call it once for each server or member. What the tracer
 * throws goes to OpenTelemetry's `diag` logger and costs only the span.
 */
export function tracingWith(tracer: Tracer): Tracing {
  return tracingBy(new SpanMaker(tracer));
}

function tracingBy(spans: SpanMaker): Tracing {
  return { calls: new CallSpans(spans), member: new MemberSpans(spans) };
}

/** Called with the reason when traces cannot be sent, and with null when sending resumes. */
export type DeliveryListener = (trouble: string | null) => void;

/** Loads the OpenTelemetry SDK and starts exporting. */
export async function openTracing(
  settings: TracingSettings,
  onDelivery: DeliveryListener = () => undefined,
): Promise<OpenTracing> {
  const [sdk, { detectResources, resourceAttributesEnvDetector, resourceFromAttributes }, exporter] =
    await Promise.all([
      import("@opentelemetry/sdk-trace"),
      import("@opentelemetry/resources"),
      makeExporter(settings),
    ]);
  const { AlwaysOnSampler, BatchSpanProcessor, ParentBasedSampler, TraceIdRatioBasedSampler } = sdk;
  const byShare = new TraceIdRatioBasedSampler(settings.share);
  const usual = settings.obeysCallers ? new ParentBasedSampler({ root: byShare }) : byShare;
  const provider = new sdk.TracerProvider({
    resource: detectResources({ detectors: [resourceAttributesEnvDetector] }).merge(
      resourceFromAttributes({
        "service.name": settings.serviceName,
        "service.instance.id": settings.instanceId,
      }),
    ),
    sampler: rareAlways(usual, new AlwaysOnSampler()),
    spanProcessors: [new BatchSpanProcessor({ exporter: watch(exporter, onDelivery) })],
  });
  const spans = new SpanMaker(provider.getTracer("quorate"));
  return {
    ...tracingBy(spans),
    ids() {
      const { active } = spans;
      const context = active === null ? undefined : trace.getSpanContext(active);
      return context === undefined ? null : { trace_id: context.traceId, span_id: context.spanId };
    },
    close: () => provider.shutdown().catch(() => undefined),
  };
}

async function makeExporter({ protocol, url }: TracingSettings): Promise<SpanExporter> {
  const config = url === null ? {} : { url };
  if (protocol === "grpc") {
    const { OTLPTraceExporter } = await import("@opentelemetry/exporter-trace-otlp-grpc");
    const credentials = (await import("./collector-credentials.ts")).collectorCredentials(url);
    return new OTLPTraceExporter({ ...config, ...(credentials && { credentials }) });
  }
  const { OTLPTraceExporter } = await (protocol === "http"
    ? import("@opentelemetry/exporter-trace-otlp-http")
    : import("@opentelemetry/exporter-trace-otlp-proto"));
  return new OTLPTraceExporter(config);
}

/** The SDK itself does not report an unresponsive collector. */
function watch(exporter: SpanExporter, onDelivery: DeliveryListener): SpanExporter {
  let isBroken = false;
  const report = (trouble: string | null): void => {
    if ((trouble !== null) !== isBroken) onDelivery(trouble);
    isBroken = trouble !== null;
  };
  return {
    export(spans, done) {
      const timer = setTimeout(
        report,
        exportMsMax,
        `no complete response within ${exportMsMax / 1000} s`,
      ).unref();
      exporter.export(spans, (result) => {
        clearTimeout(timer);
        const code: number = result.code;
        report(code === 0 ? null : (result.error?.message ?? "unknown error"));
        done(result);
      });
    },
    shutdown: () => exporter.shutdown(),
    forceFlush: async () => exporter.forceFlush?.(),
  };
}

function rareAlways(usual: Sampler, always: Sampler): Sampler {
  return {
    shouldSample(context: Context, traceId, name, ...more) {
      const isRare = alwaysMade.has(name) && trace.getSpanContext(context) === undefined;
      return (isRare ? always : usual).shouldSample(context, traceId, name, ...more);
    },
    toString: () => `Rare traces, and ${usual.toString()}`,
  };
}
