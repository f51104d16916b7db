/**
 * Receives snapshots, each on a dedicated connection, and writes them to the member's sink.
 */

import { errorMessage } from "@quorate/foundation";
import { type Message, MessageType, type NodeId } from "@quorate/raft";
import type { Connection } from "../connections/connection.ts";
import type { Environment } from "../connections/environment.ts";
import type { SnapshotSink, SnapshotWriter } from "../transport.ts";
import { corrupt, WireError } from "../transport-error.ts";
import { FrameType, type Unit } from "../wire/frame.ts";
import {
  decodeSnapshotChunk,
  decodeSnapshotOffer,
  encodePosition,
  encodeSnapshotResult,
  type SnapshotOfferPayload,
  shorten,
} from "../wire/payload.ts";
import { Waker } from "./waker.ts";

/**
 * Chunks that arrived while the sink was busy are written in one call, up to this size, because each call may cost an
 * event-loop iteration.
 */
const storedBytesMax = 256 * 1024;

/** An incoming transfer. `term` is its sender's. */
type Transfer = { readonly receiver: SnapshotReceiver; readonly term: number; readonly ended: Promise<void> };

/** Tracks incoming transfers: limits their number, allows one per snapshot ID, and ends those of deposed leaders. */
export class SnapshotReceivers {
  private readonly environment: Environment;
  private readonly sink: SnapshotSink | null;
  /** Receives the message of a completely stored snapshot, which the transport validates and delivers. */
  private readonly onComplete: (peer: NodeId, message: Message) => void;
  /** By snapshot id, until its writer is closed. */
  private readonly open: Map<string, Transfer> = new Map();
  private underWay = 0;
  private closed = false;

  constructor(
    environment: Environment,
    sink: SnapshotSink | null,
    onComplete: (peer: NodeId, message: Message) => void,
  ) {
    this.environment = environment;
    this.sink = sink;
    this.onComplete = onComplete;
  }

  /** Serves a fresh connection of the snapshot lane; the caller forwards its units and its end. */
  accept(connection: Connection, checkMessage: (message: Message) => void): SnapshotReceiver {
    return new SnapshotReceiver(connection, checkMessage, (receiver, offer) => {
      void this.run(receiver, offer);
    });
  }

  /** Hands up no snapshot any more; resolves when the sink is not used any more. Connections must have ended. */
  async close(): Promise<void> {
    this.closed = true;
    await Promise.all([...this.open.values()].map((transfer) => transfer.ended));
  }

  private async run(receiver: SnapshotReceiver, offer: SnapshotOfferPayload): Promise<void> {
    const { snapshotsReceivedMax } = this.environment.limits;
    const { peer } = receiver.connection.identity;
    const before = this.open.get(offer.id);
    if (this.sink === null) return receiver.refuse("this member does not accept snapshots");
    const { term } = offer.message;
    // A frozen leader keeps its connection open, and with it the sink's file and room.
    const outdated = [...this.open.values()].filter((transfer) => transfer.term < term);
    for (const transfer of outdated)
      transfer.receiver.connection.close("superseded", "the leader of a later term sends a snapshot");
    if (before !== undefined && !before.receiver.connection.isClosed) {
      return receiver.refuse("another peer is already sending this snapshot");
    }
    if (this.underWay >= snapshotsReceivedMax) {
      return receiver.refuse(`${snapshotsReceivedMax} snapshots are already being received`);
    }
    this.underWay++;
    const sink = this.sink;
    const ended = Promise.all([before, ...outdated].map(async (transfer) => transfer?.ended))
      .then(() => receiver.receive(sink, offer, this.environment))
      .then(
        (complete) => {
          if (complete && !this.closed) this.onComplete(peer, offer.message);
          receiver.report(complete, "");
        },
        (error: unknown) => this.fail(receiver, error),
      );
    this.open.set(offer.id, { receiver, term, ended });
    await ended;
    this.underWay--;
    if (this.open.get(offer.id)?.receiver === receiver) this.open.delete(offer.id);
  }

  private fail(receiver: SnapshotReceiver, error: unknown): void {
    const text = errorMessage(error);
    const { peer } = receiver.connection.identity;
    this.environment.emit({ kind: "snapshot-failed", peer, direction: "in", text });
    receiver.refuse(text);
  }
}

/** One connection of the snapshot lane, and the transfer on it. */
export class SnapshotReceiver {
  readonly connection: Connection;
  private readonly checkMessage: (message: Message) => void;
  private readonly onOffer: (receiver: SnapshotReceiver, offer: SnapshotOfferPayload) => void;
  private readonly waker: Waker = new Waker();
  private chunks: Uint8Array[] = [];
  private waitingBytes = 0;
  private totalBytes = 0;
  /** The expected offset of the next chunk; null until the sender has been asked to start. */
  private dueOffset: number | null = null;
  private offered = false;
  /** The result was sent. Further input is read and discarded, so that a TCP reset cannot lose the result. */
  private over = false;

  constructor(
    connection: Connection,
    checkMessage: (message: Message) => void,
    onOffer: (receiver: SnapshotReceiver, offer: SnapshotOfferPayload) => void,
  ) {
    this.connection = connection;
    this.checkMessage = checkMessage;
    this.onOffer = onOffer;
  }

  /** A unit came. @throws WireError */
  onUnit(unit: Unit, windowBytes: number): void {
    if (this.over) return;
    if (unit.type === FrameType.snapshotOffer && !this.offered) {
      const offer = decodeSnapshotOffer(unit.payload);
      if (offer.message.type !== MessageType.MsgSnap || offer.message.snapshot === null) {
        throw new WireError("forbidden", "an offer without a MsgSnap");
      }
      this.checkMessage(offer.message);
      this.offered = true;
      this.totalBytes = offer.totalBytes;
      this.onOffer(this, offer);
    } else if (unit.type === FrameType.snapshotChunk && this.dueOffset !== null) {
      this.onChunk(unit.payload, this.dueOffset, windowBytes);
    } else {
      throw new WireError("forbidden", `unexpected frame type ${unit.type} on a snapshot connection`);
    }
  }

  /** The connection ended. */
  onClosed(): void {
    this.waker.wake();
  }

  /** Reports a permanent failure to the sender. */
  refuse(text: string): void {
    this.report(false, text);
  }

  /** Reports the result to the sender, and closes the connection. */
  report(ok: boolean, text: string): void {
    if (this.connection.isClosed) return;
    this.over = true;
    this.chunks = [];
    this.connection.setReading(true);
    this.connection.write(FrameType.snapshotResult, 0, encodeSnapshotResult({ ok, text: shorten(text) }));
    this.connection.finish();
  }

  /** Stores the incoming chunks. Returns true when the snapshot is verified and stored, false if the connection closed. */
  async receive(sink: SnapshotSink, offer: SnapshotOfferPayload, environment: Environment): Promise<boolean> {
    const { id, totalBytes, checksum, message } = offer;
    const { peer } = this.connection.identity;
    const { snapshot } = message;
    if (snapshot === null) throw corrupt("an offer without a snapshot");
    const writer = await sink.begin(peer, { id, totalBytes, checksum, snapshot });
    try {
      const offset = writer.receivedBytes;
      if (!(Number.isSafeInteger(offset) && offset >= 0 && offset <= totalBytes)) {
        throw new Error(`the sink has ${offset} of ${totalBytes} bytes`);
      }
      environment.emit({ kind: "snapshot-receiving", peer, id, offset, totalBytes });
      this.dueOffset = offset;
      this.connection.write(FrameType.snapshotResume, 0, encodePosition(offset));
      if (!(await this.store(writer, offset, environment.limits.snapshotWindowBytes))) return false;
      await this.finish(writer, environment);
      environment.emit({ kind: "snapshot-received", peer, id, totalBytes });
      return true;
    } finally {
      await writer.close();
    }
  }

  /** Verifying a large snapshot takes long; the sender must not take that for a stall. */
  private async finish(writer: SnapshotWriter, environment: Environment): Promise<void> {
    const { clock, limits } = environment;
    let cancelTimer = (): void => {};
    const tell = (): void => {
      if (this.connection.isWritable) {
        this.connection.write(FrameType.snapshotProgress, 0, encodePosition(this.totalBytes));
      }
      cancelTimer = clock.setTimer(tell, limits.stallMs / 4);
    };
    cancelTimer = clock.setTimer(tell, limits.stallMs / 4);
    try {
      await writer.finish();
    } finally {
      cancelTimer();
    }
  }

  private async store(writer: SnapshotWriter, from: number, windowBytes: number): Promise<boolean> {
    let stored = from;
    let reported = from;
    while (stored < this.totalBytes) {
      const chunk = this.takeWaiting();
      if (chunk === null) {
        if (this.connection.isClosed) return false;
        await this.waker.wait();
        continue;
      }
      await writer.write(chunk);
      stored += chunk.length;
      this.waitingBytes -= chunk.length;
      if (this.waitingBytes < windowBytes) this.connection.setReading(true);
      if (stored - reported >= windowBytes && this.connection.isWritable) {
        this.connection.write(FrameType.snapshotProgress, 0, encodePosition(stored));
        reported = stored;
      }
    }
    return true;
  }

  private takeWaiting(): Uint8Array | null {
    let bytes = 0;
    let count = 0;
    for (const { length } of this.chunks) {
      if (count > 0 && bytes + length > storedBytesMax) break;
      bytes += length;
      count++;
    }
    const taken = this.chunks.splice(0, count);
    return taken.length > 1 ? Buffer.concat(taken, bytes) : (taken[0] ?? null);
  }

  private onChunk(payload: Uint8Array, dueOffset: number, windowBytes: number): void {
    const { offset, bytes } = decodeSnapshotChunk(payload);
    if (offset !== dueOffset || bytes.length === 0 || bytes.length > this.totalBytes - offset) {
      throw corrupt(`a chunk of ${bytes.length} bytes at ${offset} where ${dueOffset} was expected`);
    }
    this.dueOffset = offset + bytes.length;
    this.chunks.push(bytes);
    this.waitingBytes += bytes.length;
    if (this.waitingBytes >= windowBytes) this.connection.setReading(false);
    this.waker.wake();
  }
}
