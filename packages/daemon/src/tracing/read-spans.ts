/**
 * Spans for linearizable reads: `quorate.read` at the member that received the request, and its child `read-index` at
 * the leader while it confirms its leadership.
 */

import type { Context } from "@opentelemetry/api";
import type { PendingRead, SendTraceNote } from "@quorate/member";
import { type Message, MessageType } from "@quorate/raft";
import { encodeNote } from "./peer-note.ts";
import { endSpan, memberName, nowMs, type SpanMaker, type Traced } from "./span-maker.ts";

/** The maximum pending read-index requests; the oldest are dropped. */
const questionsMax = 1000;

/** The spans of reads of one member. */
export class ReadSpans {
  private readonly spans: SpanMaker;
  /** Reads started since the last request to the leader; one request covers them all. */
  private readonly begun = new Set<Traced>();
  private readonly asked = new Map<number, readonly Traced[]>();
  /** Questions of others, by member and number. */
  private readonly announced = new Map<string, Context>();
  private readonly answering = new Map<string, Traced>();

  constructor(spans: SpanMaker) {
    this.spans = spans;
  }

  read(read: PendingRead): PendingRead {
    const traced = this.spans.start("quorate.read", this.spans.active);
    if (traced === null) return read;
    this.begun.add(traced);
    const end = (error: Error | null): void => {
      this.begun.delete(traced);
      endSpan(traced, error);
    };
    return {
      deadlineMs: read.deadlineMs,
      isPatient: read.isPatient,
      run: () => {
        end(null);
        read.run();
      },
      reject: (error) => {
        end(error);
        read.reject(error);
      },
    };
  }

  announce(peer: number, question: number, context: Context): void {
    bound(this.announced);
    this.announced.set(`${peer} ${question}`, context);
  }

  send({ type, to, context: question }: Message, tell: SendTraceNote): void {
    if (type === MessageType.MsgReadIndex && this.begun.size > 0) {
      const reads = [...this.begun];
      this.begun.clear();
      bound(this.asked);
      this.asked.set(question, reads);
      const [first] = reads;
      if (first !== undefined) tell(to, type, encodeNote(type, question, first.span.spanContext()));
    } else if (type === MessageType.MsgReadIndexResp) {
      const answer = this.answering.get(`${to} ${question}`);
      if (answer === undefined) return;
      this.answering.delete(`${to} ${question}`);
      endSpan(answer);
    }
  }

  receive({ type, from, context: question, index }: Message): void {
    if (type === MessageType.MsgReadIndex) {
      const key = `${from} ${question}`;
      const context = this.announced.get(key);
      if (context === undefined) return;
      this.announced.delete(key);
      const answer = this.spans.start("read-index", context, { attributes: { peer: memberName(from) } });
      bound(this.answering);
      if (answer !== null) this.answering.set(key, answer);
    } else if (type === MessageType.MsgReadIndexResp) {
      for (const { span } of this.asked.get(question) ?? [])
        span.addEvent("confirmed", { "raft.index": index }, nowMs());
      this.asked.delete(question);
    }
  }
}

function bound<Key>(map: Map<Key, unknown>): void {
  const [oldest] = map.keys();
  if (map.size >= questionsMax && oldest !== undefined) map.delete(oldest);
}
