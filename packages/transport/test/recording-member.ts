/** A member that only records its transport's callbacks. */

import type { Message, NodeId } from "@quorate/raft";
import type { TestClock } from "@quorate/testkit/clock";
import type { SnapshotSink, SnapshotSource, Transport, TransportHandlers } from "../src/transport.ts";

export type RequestHandler = TransportHandlers["onRequest"];

export class RecordingMember implements TransportHandlers {
  readonly id: NodeId;
  readonly transport: Transport;
  readonly clock: TestClock;
  readonly messages: Message[] = [];
  /** Of each: the peer, how many messages were there before it, and what it says. */
  readonly notes: (readonly number[])[] = [];
  readonly unreachable: NodeId[] = [];
  readonly snapshotResults: { readonly peer: NodeId; readonly ok: boolean }[] = [];
  readonly progress: number[] = [];
  snapshotSource: SnapshotSource | null;
  snapshotSink: SnapshotSink | null;
  handler: RequestHandler = async (_peer, _kind, bytes) => bytes;

  constructor(
    id: NodeId,
    transport: Transport,
    clock: TestClock,
    snapshots: { readonly source?: SnapshotSource; readonly sink?: SnapshotSink } = {},
  ) {
    this.id = id;
    this.transport = transport;
    this.clock = clock;
    this.snapshotSource = snapshots.source ?? null;
    this.snapshotSink = snapshots.sink ?? null;
  }

  /** How it answers those without identity. */
  inquiryHandler: (bytes: Uint8Array) => Promise<Uint8Array> = async (bytes) => bytes;

  onInquiry(bytes: Uint8Array): Promise<Uint8Array> {
    return this.inquiryHandler(bytes);
  }

  onMessage(message: Message): void {
    this.messages.push(message);
  }

  onNote(peer: NodeId, bytes: Uint8Array): void {
    this.notes.push([peer, this.messages.length, ...bytes]);
  }

  onUnreachable(peer: NodeId): void {
    this.unreachable.push(peer);
  }

  onSnapshotResult(peer: NodeId, ok: boolean): void {
    this.snapshotResults.push({ peer, ok });
  }

  onSnapshotProgress(_peer: NodeId, storedBytes: number): void {
    this.progress.push(storedBytes);
  }

  onRequest(...request: Parameters<RequestHandler>): Promise<Uint8Array> {
    return this.handler(...request);
  }
}
