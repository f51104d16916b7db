/**
 * Trace context propagation: the W3C `traceparent` header from callers, and a 25-byte form between members.
 */

import { type Context, ROOT_CONTEXT, type SpanContext, type TraceState, trace } from "@opentelemetry/api";
import type { ByteWriter } from "@quorate/foundation/bytes";

/** Version, trace, span, flags; later versions may have more behind them (W3C Trace Context §3.2). */
const traceparentPattern = /^(?!ff)([0-9a-f]{2})-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})(-.*)?$/;
/** Trace, span, flags. */
export const contextBytes = 25;

/** A longer `tracestate` may be dropped (§3.3.1.5). */
const stateLengthMax = 512;

/** The context of a `traceparent` header, and a `tracestate` beside it; null if there is none that can be used. */
export function readTraceparent(text: string | null, state: string | null = null): Context | null {
  const [, version, traceId = "", spanId = "", flags = "", more] = traceparentPattern.exec(text ?? "") ?? [];
  if (version === undefined || (version === "00" && more !== undefined)) return null;
  const hasState = state !== null && state.length <= stateLengthMax;
  return remoteContext(traceId, spanId, Number.parseInt(flags, 16), hasState ? keep(state) : undefined);
}

/** A span's context as a `traceparent` header. */
export function writeTraceparent({ traceId, spanId, traceFlags }: SpanContext): string {
  return `00-${traceId}-${spanId}-${Buffer.of(traceFlags).toString("hex")}`;
}

/** Appends a span's context. */
export function writeContext(writer: ByteWriter, { traceId, spanId, traceFlags }: SpanContext): void {
  writer.raw(Buffer.from(traceId, "hex")).raw(Buffer.from(spanId, "hex")).u8(traceFlags);
}

/** The context in 25 bytes; null if they are none. */
export function readContext(bytes: Uint8Array): Context | null {
  if (bytes.length !== contextBytes) return null;
  const ids = Buffer.from(bytes);
  return remoteContext(ids.toString("hex", 0, 16), ids.toString("hex", 16, 24), bytes[24] as number);
}

/** Other vendors' trace state is passed on unchanged. */
function keep(text: string): TraceState {
  const state: TraceState = {
    get: () => undefined,
    set: () => state,
    unset: () => state,
    serialize: () => text,
  };
  return state;
}

function remoteContext(
  traceId: string,
  spanId: string,
  traceFlags: number,
  traceState?: TraceState,
): Context | null {
  if (/^0+$/.test(traceId) || /^0+$/.test(spanId)) return null;
  const context = { traceId, spanId, traceFlags, isRemote: true };
  return trace.setSpanContext(ROOT_CONTEXT, traceState === undefined ? context : { ...context, traceState });
}
