/**
 * The public interface of `@quorate/tracing`: OpenTelemetry tracing for a server or a member.
 */

export { type OpenTracing, openTracing, type TracingSettings, tracingWith } from "./tracing.ts";
