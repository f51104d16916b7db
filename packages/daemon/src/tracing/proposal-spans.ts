/**
 * Spans for a proposal. The member that received the request has `quorate.proposal`, with the children `queue` (until
 * the proposal is sent) and `apply`. The leader has `append` (until the log is written), `fsync`, one `replicate` per
 * follower, and `commit`. Followers have `append` and `fsync` inside their `replicate` span.
 */

import type { Context } from "@opentelemetry/api";
import { trace } from "@opentelemetry/api";
import { ByteWriter } from "@quorate/foundation/bytes";
import type { SendTraceNote, Waiter, WriteReport } from "@quorate/member";
import { type Message, MessageType, type NodeId } from "@quorate/raft";
import { encodeNote } from "./peer-note.ts";
import { endSpan, memberName, nowMs, type SpanMaker, type Traced } from "./span-maker.ts";
import { contextBytes, readContext, writeContext } from "./trace-context.ts";

/** The most proposals that are traced at a time. */
const followedMax = 1000;

/** A proposal of a caller here; `stage` is `queue`, then nothing, then `apply`. */
type Own = { readonly whole: Traced; stage: Traced | null; index: number };

/** An entry in a log, until it is written here; at a leader, until all have it. */
type Logged = {
  /** What its spans are parts of. */
  readonly parent: Context;
  append: Traced | null;
  /** At a leader. */
  commit: Traced | null;
  readonly replicas: Map<NodeId, Traced>;
};

/** The spans of proposals of one member. */
export class ProposalSpans {
  private readonly spans: SpanMaker;
  private readonly own = new Map<number, Own>();
  /** By index, which rises. */
  private readonly logged = new Map<number, Logged>();
  /** Entries that the leader has announced and that are about to arrive. */
  private readonly announced = new Map<number, Context>();
  private commit = 0;

  constructor(spans: SpanMaker) {
    this.spans = spans;
  }

  propose(serial: number, waiter: Waiter): Waiter {
    if (this.own.size >= followedMax) return waiter;
    const whole = this.spans.start("quorate.proposal", this.spans.active);
    if (whole === null) return waiter;
    const stage = this.spans.start("queue", whole.context);
    this.own.set(serial, { whole, stage, index: 0 });
    return {
      resolve: (proposed) => {
        this.end(serial, null);
        waiter.resolve(proposed);
      },
      reject: (error) => {
        this.end(serial, error);
        waiter.reject(error);
      },
    };
  }

  /** Which of them are traced, by their place in the list, and their contexts. */
  forward(serials: readonly number[]): Uint8Array | null {
    if (this.own.size === 0) return null;
    const writer = new ByteWriter();
    for (const [at, serial] of serials.entries()) {
      const own = this.own.get(serial);
      const context = own === undefined ? undefined : trace.getSpanContext(own.whole.context);
      if (own === undefined || context === undefined) continue;
      endStage(own);
      writeContext(writer.u32(at), context);
    }
    return writer.length === 0 ? null : writer.copy();
  }

  accept(carried: Uint8Array, firstIndex: number): void {
    const size = 4 + contextBytes;
    for (let at = 0; at + size <= carried.length; at += size) {
      const position = new DataView(carried.buffer, carried.byteOffset + at, 4).getUint32(0, true);
      const context = readContext(carried.subarray(at + 4, at + size));
      if (context !== null) this.log(firstIndex + position, context, true);
    }
  }

  place(serial: number, index: number, isHere: boolean): void {
    const own = this.own.get(serial);
    if (own === undefined) return;
    own.index = index;
    endStage(own);
    own.whole.span.setAttribute("raft.index", index);
    if (isHere) this.log(index, own.whole.context, true);
    else if (index <= this.commit) own.stage = this.spans.start("apply", own.whole.context);
  }

  /** Records the leader's note that an upcoming entry is traced. */
  announce(index: number, context: Context): void {
    if (this.announced.size < followedMax) this.announced.set(index, context);
  }

  send(message: Message, tell: SendTraceNote): void {
    if (this.logged.size === 0) return;
    for (const { index } of message.entries) {
      const logged = this.logged.get(index);
      if (logged === undefined || logged.commit === null || logged.replicas.has(message.to)) continue;
      const attributes = { peer: memberName(message.to) };
      const replica = this.spans.start("replicate", logged.parent, { attributes });
      if (replica === null) continue;
      logged.replicas.set(message.to, replica);
      tell(message.to, MessageType.MsgApp, encodeNote(MessageType.MsgApp, index, replica.span.spanContext()));
    }
  }

  receive({ type, from, index: upTo, reject, entries }: Message): void {
    if (type === MessageType.MsgApp) {
      for (const { index } of this.announced.size === 0 ? [] : entries) {
        const context = this.announced.get(index);
        if (context !== undefined) this.log(index, context, false);
      }
      this.announced.clear();
    } else if (type === MessageType.MsgAppResp && !reject) {
      for (const [index, logged] of this.logged) {
        if (index > upTo) break;
        const replica = logged.replicas.get(from);
        if (replica === undefined || !replica.span.isRecording()) continue;
        replica.span.addEvent("ack", { "raft.index": upTo }, nowMs());
        endSpan(replica);
        this.forget(index, logged);
      }
    }
  }

  written({ entries, lastIndex, durationMs }: WriteReport): void {
    const endMs = nowMs();
    for (const [index, logged] of this.logged) {
      if (index > lastIndex) break;
      if (logged.append === null || index <= lastIndex - entries) continue;
      endSpan(logged.append, null, endMs - durationMs);
      logged.append = null;
      this.spans.add("fsync", logged.parent, endMs - durationMs, endMs, { entries });
      this.forget(index, logged);
    }
  }

  committed(upTo: number): void {
    this.commit = upTo;
    for (const [index, logged] of this.logged) {
      if (index > upTo) break;
      if (logged.commit?.span.isRecording() !== true) continue;
      endSpan(logged.commit);
      this.forget(index, logged);
    }
    for (const own of this.own.values()) {
      if (own.index !== 0 && own.index <= upTo && own.stage === null)
        own.stage = this.spans.start("apply", own.whole.context);
    }
  }

  /** Leadership changed, so the outcome of these proposals will not be reported. */
  clear(): void {
    for (const index of this.logged.keys()) this.drop(index);
  }

  private log(index: number, parent: Context, leads: boolean): void {
    // A follower that is away would keep them all: the oldest is given up.
    const [oldest] = this.logged.keys();
    if (this.logged.size >= followedMax && oldest !== undefined) this.drop(oldest);
    const append = this.spans.start("append", parent);
    const commit = leads ? this.spans.start("commit", parent) : null;
    this.logged.set(index, { parent, append, commit, replicas: new Map() });
  }

  private drop(index: number): void {
    const logged = this.logged.get(index);
    if (logged === undefined) return;
    this.logged.delete(index);
    for (const open of [logged.append, logged.commit, ...logged.replicas.values()])
      if (open?.span.isRecording() === true) endSpan(open);
  }

  private forget(index: number, { append, commit, replicas }: Logged): void {
    if (append !== null || commit?.span.isRecording() === true) return;
    for (const { span } of replicas.values()) if (span.isRecording()) return;
    this.logged.delete(index);
  }

  private end(serial: number, error: Error | null): void {
    const own = this.own.get(serial);
    if (own === undefined) return;
    this.own.delete(serial);
    endStage(own);
    endSpan(own.whole, error);
  }
}

function endStage(own: Own): void {
  if (own.stage !== null) endSpan(own.stage);
  own.stage = null;
}
