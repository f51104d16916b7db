/**
 * A connection after its handshake: reads frames, writes frames, and reports its closure once.
 */

import type { Socket } from "node:net";
import type { Clock } from "@quorate/foundation";
import type { NodeId } from "@quorate/raft";
import type { Direction, DisconnectCause } from "../event.ts";
import type { TcpLimits } from "../limits.ts";
import { consumeSocket } from "../sockets.ts";
import { WireError } from "../transport-error.ts";
import {
  FrameReader,
  type FrameType,
  makeFrame,
  makeHeader,
  nextSequence,
  type Unit,
} from "../wire/frame.ts";
import type { Lane } from "../wire/lane.ts";

/** The callbacks to a connection's owner. */
export type ConnectionHandlers = {
  /** A unit came. A WireError thrown here closes the connection; anything else is a bug and is not caught. */
  onUnit(unit: Unit): void;
  /** There is room again after `isWritable` was false. */
  onWritable(): void;
  /** Called once, when the connection has closed. */
  onClosed(cause: DisconnectCause, text: string): void;
};

/** The identity of the remote end. */
export type ConnectionIdentity = {
  readonly peer: NodeId;
  readonly lane: Lane;
  readonly direction: Direction;
  readonly address: string;
  readonly version: number;
  readonly incarnation: number;
};

/** The most bytes written without yielding, so that a socket that is always writable cannot block the event loop. */
const burstBytesMax = 1024 * 1024;

/** The most bytes of a long unit that are assembled in one event-loop iteration. */
const joinBytesMax = 2 * 1024 * 1024;

/** One authenticated socket. */
export class Connection {
  readonly identity: ConnectionIdentity;
  readonly openedAtMs: number;
  /** When bytes last came, or when the peer was last given a new period. */
  heardAtMs: number;
  sentBytes = 0;
  receivedBytes = 0;
  private readonly socket: Socket;
  private readonly clock: Clock;
  private readonly reader: FrameReader;
  private handlers: ConnectionHandlers | null = null;
  private sequence = 0;
  private writtenAtMs: number;
  private closed = false;
  /** Bytes written since the last pause. */
  private burstBytes = 0;
  /** Whether a long unit is being assembled. Further input waits meanwhile. */
  private joining = false;
  /** Whether the owner wants to read. */
  private reading = true;

  constructor(socket: Socket, identity: ConnectionIdentity, limits: TcpLimits, clock: Clock) {
    this.identity = identity;
    this.socket = socket;
    this.clock = clock;
    this.reader = new FrameReader(identity.lane, limits);
    this.openedAtMs = clock.now();
    this.heardAtMs = this.openedAtMs;
    this.writtenAtMs = this.openedAtMs;
  }

  /** Begins to read; `rest` came together with the handshake. */
  start(handlers: ConnectionHandlers, rest: Uint8Array): void {
    this.handlers = handlers;
    const socket = this.socket;
    consumeSocket(socket, (bytes) => this.onData(bytes));
    socket.on("drain", () => this.onDrain());
    socket.on("error", (error: Error) => this.close("error", error.message));
    socket.on("end", () => this.close("closed", "the peer closed the connection"));
    socket.on("close", () => this.close("closed", "the connection was closed"));
    if (socket.destroyed) this.close("closed", "the connection was closed");
    else if (rest.length > 0) this.onData(rest);
  }

  get isClosed(): boolean {
    return this.closed;
  }

  /** Whether more may be written without piling up in this process. */
  get isWritable(): boolean {
    return !this.closed && !this.socket.writableNeedDrain;
  }

  get remoteIp(): string | undefined {
    return this.socket.remoteAddress;
  }

  /** Writes one frame around `payload[from, to)`, which is copied. */
  write(type: FrameType, flags: number, payload: Uint8Array, from = 0, to: number = payload.length): void {
    if (this.closed) return;
    const frame = makeFrame(type, this.identity.lane, flags, this.sequence, payload, from, to);
    this.noteFrame(frame.length);
    // A callback costs a task of its own, and progress matters only while the socket buffers.
    if (this.socket.writableLength === 0) this.socket.write(frame);
    else this.socket.write(frame, this.onWritten);
  }

  /** Writes one frame around some pieces, which are not copied: they must not change any more. */
  writePieces(type: FrameType, flags: number, pieces: readonly Uint8Array[]): void {
    if (this.closed) return;
    const socket = this.socket;
    const header = makeHeader(type, this.identity.lane, flags, this.sequence, pieces);
    this.noteFrame(header.length + header.readUInt32LE(4));
    // Send all pieces in one system call.
    socket.cork();
    socket.write(header, this.onWritten);
    for (const piece of pieces) socket.write(piece);
    socket.uncork();
  }

  private noteFrame(bytes: number): void {
    this.sequence = nextSequence(this.sequence);
    this.sentBytes += bytes;
    this.burstBytes += bytes;
    if (!this.socket.writableNeedDrain) this.writtenAtMs = this.clock.now();
  }

  /** How long the send buffer has made no progress; 0 if it is empty. */
  stalledMs(nowMs: number): number {
    return this.socket.writableNeedDrain ? nowMs - this.writtenAtMs : 0;
  }

  /** Stops and continues reading: back-pressure. */
  setReading(on: boolean): void {
    this.reading = on;
    if (on && !this.joining) this.socket.resume();
    else this.socket.pause();
  }

  /** Closes the connection at once; unsent data is lost. */
  close(cause: DisconnectCause, text: string): void {
    if (this.closed) return;
    this.closed = true;
    this.socket.destroy();
    this.handlers?.onClosed(cause, text);
  }

  /** Closes the connection after all written data has been sent; the peer must close its side. */
  finish(): void {
    this.socket.end();
  }

  private readonly onWritten = (): void => {
    this.writtenAtMs = this.clock.now();
  };

  private onDrain(): void {
    if (this.burstBytes < burstBytesMax) {
      if (!this.closed) this.handlers?.onWritable();
      return;
    }
    this.clock.defer(() => {
      this.burstBytes = 0;
      if (!this.closed) this.handlers?.onWritable();
    });
  }

  private onData(bytes: Uint8Array): void {
    if (this.closed) return;
    this.heardAtMs = this.clock.now();
    this.receivedBytes += bytes.length;
    this.reader.push(bytes);
    if (!this.joining) this.read();
  }

  private next(): Unit | null {
    return this.reader.next(joinBytesMax);
  }

  /** Delivers the complete units to the owner. */
  private read(): void {
    if (this.closed) return;
    try {
      for (let unit = this.next(); unit !== null; unit = this.next()) {
        this.handlers?.onUnit(unit);
        if (this.closed) return;
      }
      this.setJoining(this.reader.isJoining);
    } catch (error) {
      if (!(error instanceof WireError)) throw error;
      this.close(error.fault, error.message);
    }
  }

  /** Reading pauses while a large unit is reassembled; other work continues. */
  private setJoining(on: boolean): void {
    if (on) this.clock.defer(() => this.read());
    if (on === this.joining) return;
    this.joining = on;
    this.setReading(this.reading);
  }
}
