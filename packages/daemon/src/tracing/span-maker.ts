/**
 * Creates spans and tracks the active one.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import {
  type Attributes,
  type Context,
  diag,
  ROOT_CONTEXT,
  type Span,
  SpanKind,
  SpanStatusCode,
  type Tracer,
  trace,
} from "@opentelemetry/api";

/** A span that is recorded. */
export type Traced = { readonly span: Span; readonly context: Context };

/** More about a span. */
export type SpanDetails = {
  readonly attributes?: Attributes;
  readonly kind?: SpanKind;
  /** Milliseconds since 1970; default now. */
  readonly startMs?: number;
};

/** Milliseconds since 1970, with fractions, never running back. */
export function nowMs(): number {
  return performance.timeOrigin + performance.now();
}

/** Formats a member ID as the rest of Quorate prints it. */
export function memberName(id: number): string {
  return id.toString(16);
}

/** The spans of one process. */
export class SpanMaker {
  private readonly tracer: Tracer;
  private readonly running = new AsyncLocalStorage<Context>();

  constructor(tracer: Tracer) {
    this.tracer = tracer;
  }

  /** The context of the running code; null outside of any span. */
  get active(): Context | null {
    return this.running.getStore() ?? null;
  }

  /** Runs something as a part of a span. */
  within<Value>({ context }: Traced, run: () => Value): Value {
    return this.running.run(context, run);
  }

  /** Starts a span; null if it is not sampled. Without a parent, starts a new trace. */
  start(name: string, parent: Context | null, details: SpanDetails = {}): Traced | null {
    const { attributes = {}, kind = SpanKind.INTERNAL, startMs = nowMs() } = details;
    const outer = parent ?? ROOT_CONTEXT;
    try {
      const span = this.tracer.startSpan(name, { attributes, kind, startTime: startMs }, outer);
      return span.isRecording() ? { span, context: trace.setSpan(outer, span) } : null;
    } catch (error) {
      diag.error(`the span ${name} could not be started`, error);
      return null;
    }
  }

  /** A span that is over already. */
  add(name: string, parent: Context, startMs: number, endMs: number, attributes: Attributes = {}): void {
    const traced = this.start(name, parent, { startMs, attributes });
    if (traced !== null) endSpan(traced, null, endMs);
  }
}

/** Ends a span with what went wrong; null: nothing. Span processors run here, inside the member's loop, and must not stop it. */
export function endSpan({ span }: Traced, error: Error | null = null, endMs = nowMs()): void {
  if (error !== null) span.setStatus({ code: SpanStatusCode.ERROR, message: error.message });
  try {
    span.end(endMs);
  } catch (thrown) {
    diag.error("a span could not be ended", thrown);
  }
}
