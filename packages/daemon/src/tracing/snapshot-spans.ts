/**
 * Spans for snapshots: `quorate.snapshot` while one is created, `snapshot.send` while one is sent to a follower, and
 * its child `snapshot.receive` until the follower has restored it.
 */

import type { Context } from "@opentelemetry/api";
import type { SendTraceNote, SourcedEvent } from "@quorate/member";
import { type Message, MessageType, type NodeId } from "@quorate/raft";
import { encodeNote } from "./peer-note.ts";
import { endSpan, memberName, type SpanMaker, type Traced } from "./span-maker.ts";

/** The spans of snapshots of one member. */
export class SnapshotSpans {
  private readonly spans: SpanMaker;
  private making: Traced | null = null;
  private receiving: Traced | null = null;
  private readonly sending = new Map<NodeId, Traced>();

  constructor(spans: SpanMaker) {
    this.spans = spans;
  }

  note({ source, event }: SourcedEvent): void {
    if (source === "raft" && event.kind === "replication-resumed") {
      this.endSending(
        event.peer,
        event.cause === "snapshot-failed" ? new Error("the snapshot did not arrive") : null,
      );
    }
    if (source !== "member") return;
    switch (event.kind) {
      case "snapshot-begun":
        this.making = this.spans.start("quorate.snapshot", null, {
          attributes: { "raft.index": event.index },
        });
        break;
      case "snapshot-done":
        this.making?.span.setAttribute("bytes", event.bytes);
        this.endMaking(null);
        break;
      case "snapshot-failed":
        this.endMaking(new Error(event.message));
        break;
      case "snapshot-restored":
        this.receiving?.span.setAttribute("bytes", event.bytes);
        this.endReceiving(null);
        break;
      default:
        break;
    }
  }

  /** A leader sends one to this member. */
  announce(peer: NodeId, index: number, context: Context): void {
    this.endReceiving(new Error("superseded by another incoming snapshot"));
    const attributes = { peer: memberName(peer), "raft.index": index };
    this.receiving = this.spans.start("snapshot.receive", context, { attributes });
  }

  send({ type, to, snapshot }: Message, tell: SendTraceNote): void {
    if (type !== MessageType.MsgSnap || snapshot === null) return;
    const { index } = snapshot.metadata;
    this.endSending(to, new Error("superseded by another outgoing snapshot"));
    const attributes = { peer: memberName(to), "raft.index": index };
    const sending = this.spans.start("snapshot.send", null, { attributes });
    if (sending === null) return;
    this.sending.set(to, sending);
    tell(to, type, encodeNote(type, index, sending.span.spanContext()));
  }

  private endMaking(error: Error | null): void {
    if (this.making !== null) endSpan(this.making, error);
    this.making = null;
  }

  private endReceiving(error: Error | null): void {
    if (this.receiving !== null) endSpan(this.receiving, error);
    this.receiving = null;
  }

  private endSending(peer: NodeId, error: Error | null): void {
    const sending = this.sending.get(peer);
    this.sending.delete(peer);
    if (sending !== undefined) endSpan(sending, error);
  }
}
