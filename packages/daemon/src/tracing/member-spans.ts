/**
 * A member's tracer: turns the notifications of the member's loop into spans.
 */

import type { Context } from "@opentelemetry/api";
import { toError } from "@quorate/foundation";
import type {
  MemberTracer,
  PendingRead,
  SendTraceNote,
  SourcedEvent,
  Waiter,
  WriteReport,
} from "@quorate/member";
import { type Message, MessageType, type NodeId, Role } from "@quorate/raft";
import { ElectionSpans } from "./election-spans.ts";
import { decodeNote } from "./peer-note.ts";
import { ProposalSpans } from "./proposal-spans.ts";
import { ReadSpans } from "./read-spans.ts";
import { SnapshotSpans } from "./snapshot-spans.ts";
import { endSpan, type SpanMaker } from "./span-maker.ts";
import { readTraceparent, writeTraceparent } from "./trace-context.ts";

/** The spans of one member. */
export class MemberSpans implements MemberTracer {
  private readonly spans: SpanMaker;
  private readonly proposals: ProposalSpans;
  private readonly elections: ElectionSpans;
  private readonly reads: ReadSpans;
  private readonly snapshots: SnapshotSpans;
  private tell: SendTraceNote = () => undefined;

  constructor(spans: SpanMaker) {
    this.spans = spans;
    this.proposals = new ProposalSpans(spans);
    this.elections = new ElectionSpans(spans);
    this.reads = new ReadSpans(spans);
    this.snapshots = new SnapshotSpans(spans);
  }

  attach(_id: NodeId, tell: SendTraceNote): void {
    this.tell = tell;
  }

  note(sourced: SourcedEvent): void {
    if (sourced.source === "raft") {
      const { event } = sourced;
      if (event.kind === "commit-advanced") this.proposals.committed(event.commit);
      else if (event.kind === "role-changed" && event.role !== Role.leader) this.proposals.clear();
      this.elections.note(event);
    }
    this.snapshots.note(sourced);
  }

  hear(peer: NodeId, bytes: Uint8Array): void {
    const note = decodeNote(bytes);
    if (note === null) return;
    const { type, number, context } = note;
    switch (type) {
      case MessageType.MsgApp:
        this.proposals.announce(number, context);
        break;
      case MessageType.MsgReadIndex:
        this.reads.announce(peer, number, context);
        break;
      case MessageType.MsgVote:
      case MessageType.MsgPreVote:
        this.elections.announce(peer, context);
        break;
      case MessageType.MsgSnap:
        this.snapshots.announce(peer, number, context);
        break;
      default:
        break;
    }
  }

  propose(serial: number, waiter: Waiter): Waiter {
    return this.proposals.propose(serial, waiter);
  }

  forward(serials: readonly number[]): Uint8Array | null {
    return this.proposals.forward(serials);
  }

  place(serial: number, index: number, isHere: boolean): void {
    this.proposals.place(serial, index, isHere);
  }

  accept(carried: Uint8Array, index: number): void {
    this.proposals.accept(carried, index);
  }

  read(read: PendingRead): PendingRead {
    return this.reads.read(read);
  }

  send(messages: readonly Message[]): void {
    for (const message of messages) {
      if (message.type === MessageType.MsgApp) this.proposals.send(message, this.tell);
      else if (message.type === MessageType.MsgSnap) this.snapshots.send(message, this.tell);
      else {
        this.elections.send(message, this.tell);
        this.reads.send(message, this.tell);
      }
    }
  }

  receive(message: Message): void {
    this.proposals.receive(message);
    this.reads.receive(message);
  }

  written(report: WriteReport): void {
    this.proposals.written(report);
  }

  async change<Value>(
    what: string,
    carried: string | null,
    run: (carried: string | null) => Promise<Value>,
  ): Promise<Value> {
    const parent: Context | null = readTraceparent(carried) ?? this.spans.active;
    const name = carried === null ? "quorate.membership" : "membership.change";
    const traced = this.spans.start(name, parent, { attributes: { change: what } });
    if (traced === null) return run(null);
    try {
      const value = await this.spans.within(traced, () => run(writeTraceparent(traced.span.spanContext())));
      endSpan(traced);
      return value;
    } catch (error) {
      endSpan(traced, toError(error));
      throw error;
    }
  }
}
