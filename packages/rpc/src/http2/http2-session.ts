/**
 * The server side of one HTTP/2 connection (RFC 9113): preface, settings, pings and shutdown. `stream-table.ts`
 * handles streams, and `sender.ts` handles output.
 *
 * A received chunk is processed synchronously and completely before anything is written. The responses that are ready
 * by then leave in one write.
 */

import type { Duplex } from "node:stream";
import { type CancelTimer, type FullClock, TokenBucket } from "@quorate/foundation";
import { consumeSocket } from "@quorate/transport";
import { FrameFlag, FrameType, SettingId, windowBytesDefault } from "./frame.ts";
import { FrameReader, type FrameSink } from "./frame-reader.ts";
import { HeaderBlocks, unpad } from "./header-blocks.ts";
import { ErrorCode, Http2Error } from "./http2-error.ts";
import type { Sender } from "./sender.ts";
import { idleFrameRate, leaveMs, type SessionLimits, type SessionShare } from "./session-limits.ts";
import { type RequestSink, StreamTable } from "./stream-table.ts";

/** The callbacks for events of a connection. None may throw. */
export type SessionOwner = RequestSink & {
  /** The client has sent its SETTINGS. */
  onReady(): void;
  /**
   * Returns whether a client's ping exceeds the limit. `hasSpoken` is true if HEADERS or DATA were sent since its
   * last ping.
   */
  isPingTooMany(openStreams: number, hasSpoken: boolean): boolean;
  /** The client has acknowledged the server's ping. */
  onPong(): void;
  /** The connection ends by an error of the client or of the network. */
  onError(error: Error): void;
  /** The connection is closed. This is the last callback. */
  onClose(): void;
};

/** A connection is read for this many bytes in one event-loop iteration. Node would read up to 2 MiB, which can be 40,000 calls. */
const readBytesMax = 256 * 1024;
/** A new stream counts as this many bytes per stream ID, of which it uses two. */
const bytesPerStreamId = 512;
/** About the size of a full read over TLS; other full reads are larger. */
const tlsRecordBytes = 16_000;
const lastStreamIdMax = 0x7fff_ffff;
const keepalivePing = Buffer.from("keepaliv", "latin1");
const leavePing = Buffer.from("leaving.", "latin1");

/** One connection. */
export class Http2Session implements FrameSink {
  /** When true, the client's frames are dropped. */
  isDeaf = false;
  private readonly socket: Duplex;
  private readonly clock: FullClock;
  private readonly limits: SessionLimits;
  private readonly owner: SessionOwner;
  private readonly sender: Sender;
  private readonly streams: StreamTable;
  private readonly blocks: HeaderBlocks;
  private readonly reader: FrameReader;
  private readonly idleFrames = new TokenBucket(idleFrameRate);
  private readonly cancelSettingsTimeout: CancelTimer;
  private cancelLinger: CancelTimer | null = null;
  private readBytes = 0;
  private hasSettings = false;
  private isAcknowledged = false;
  /** The first of two GOAWAYs was sent; resolves with the second. */
  private left: PromiseWithResolvers<void> | null = null;
  private isFinalGoawaySent = false;
  private isOver = false;

  /** Takes over a socket whose next bytes are the client's preface. */
  constructor(socket: Duplex, share: SessionShare, owner: SessionOwner) {
    const { limits } = share;
    this.socket = socket;
    this.limits = limits;
    this.clock = share.clock;
    this.owner = owner;
    this.streams = new StreamTable(socket, share, owner, () => this.leaveIfDone());
    this.sender = this.streams.sender;
    this.blocks = new HeaderBlocks(limits.headerBytesMax, this.streams);
    this.reader = new FrameReader(this, this.streams);
    this.cancelSettingsTimeout = this.clock.setTimer(() => {
      const what = this.hasSettings
        ? "the client did not acknowledge SETTINGS in time"
        : "the client sent no SETTINGS in time";
      this.fail(new Http2Error(ErrorCode.settingsTimeout, what));
    }, limits.handshakeMs);
    this.greet();
    this.listen();
  }

  /** Open streams. */
  get openStreams(): number {
    return this.streams.size;
  }

  /** Sends a ping. `onPong` reports the response. */
  ping(): void {
    if (this.isOver) return;
    this.sender.writer.ping(keepalivePing, false);
    this.sender.flush();
  }

  /**
   * Shuts down gracefully in two steps (RFC 9113 §6.8), so that streams sent before the client saw GOAWAY are served.
   * Resolves when the client has acknowledged, timed out or disconnected.
   */
  leave(): Promise<void> {
    if (this.left !== null || this.isOver) return this.left?.promise ?? Promise.resolve();
    this.left = Promise.withResolvers<void>();
    this.sender.writer.goaway(lastStreamIdMax, ErrorCode.noError, "");
    this.sender.writer.ping(leavePing, false);
    this.sender.flush();
    this.cancelLinger = this.clock.setTimer(() => this.sendFinalGoaway(), leaveMs);
    return this.left.promise;
  }

  /** Closes the connection at once. */
  destroy(): void {
    this.finish();
    this.socket.destroy();
  }

  onFrame(type: number, flags: number, streamId: number, bytes: Buffer, start: number, end: number): void {
    if (type === FrameType.continuation) {
      this.blocks.continue(flags, streamId, bytes, start, end);
      return;
    }
    this.mustBeInOrder(type);
    switch (type) {
      case FrameType.headers:
        mustHaveStream(streamId);
        this.blocks.begin(flags, streamId, bytes, start, end);
        break;
      case FrameType.data: {
        const inner = unpad(bytes, start, end);
        const payloadBytes = inner.end - inner.start;
        this.beginData(flags, streamId, end - start, end - start - payloadBytes);
        if (payloadBytes > 0) this.streams.onDataBytes(bytes, inner.start, inner.end, true);
        break;
      }
      case FrameType.rstStream:
        mustHaveLength(end - start, 4);
        this.streams.onReset(streamId);
        break;
      case FrameType.windowUpdate:
        mustHaveLength(end - start, 4);
        this.takeWindow(streamId, bytes.readUInt32BE(start) & 0x7fff_ffff);
        break;
      case FrameType.settings:
        this.takeSettings(flags, streamId, bytes, start, end);
        break;
      case FrameType.ping:
        this.takePing(flags, streamId, bytes, start, end);
        break;
      default:
        this.takeOther(type, streamId, end - start);
    }
  }

  onDataBegin(flags: number, streamId: number, length: number): void {
    this.mustBeInOrder(FrameType.data);
    this.beginData(flags, streamId, length, 0);
  }

  private greet(): void {
    const { limits, sender } = this;
    sender.writer.settings([
      ...[SettingId.maxConcurrentStreams, limits.streamsPerConnectionMax],
      ...[SettingId.initialWindowSize, this.streams.firstWindowBytes],
      ...[SettingId.maxHeaderListSize, limits.headerBytesMax],
    ]);
    const more = limits.connectionWindowBytes - windowBytesDefault;
    if (more > 0) sender.writer.windowUpdate(0, more);
    sender.flush();
  }

  private listen(): void {
    const { socket } = this;
    consumeSocket(socket, (bytes) => this.read(bytes));
    socket.on("drain", () => {
      this.sender.drained();
      if (!this.sender.isFlooded && !this.isOver) socket.resume();
    });
    socket.on("end", () => this.end());
    socket.on("error", (error) => {
      if (!this.isOver) this.owner.onError(error);
    });
    socket.on("close", () => {
      this.finish();
      this.cancelLinger?.();
      this.owner.onClose();
    });
    socket.resume();
  }

  private read(bytes: Buffer): void {
    if (this.isDeaf) return;
    const { sender, streams } = this;
    const { lastStreamId } = streams;
    sender.isGathering = true;
    try {
      this.reader.push(bytes);
    } catch (error) {
      if (!(error instanceof Http2Error)) throw error;
      this.fail(error);
      return;
    } finally {
      sender.isGathering = false;
    }
    sender.flush();
    // Stop reading from a client that does not read its responses.
    if (sender.isFlooded) this.socket.pause();
    // After a short read, the socket is empty.
    if (bytes.length < tlsRecordBytes) this.readBytes = 0;
    this.readBytes += bytes.length + (streams.lastStreamId - lastStreamId) * bytesPerStreamId;
    if (this.readBytes < readBytesMax) return;
    this.readBytes = 0;
    this.socket.pause();
    this.clock.defer(() => {
      if (!sender.isFlooded) this.socket.resume();
    });
  }

  private beginData(flags: number, streamId: number, length: number, padding: number): void {
    mustHaveStream(streamId);
    if (length === 0 && (flags & FrameFlag.endStream) === 0) this.countIdle();
    this.streams.onDataBegin(flags, streamId, length, padding);
  }

  private takeWindow(streamId: number, bytes: number): void {
    if (streamId !== 0) this.streams.onWindowUpdate(streamId, bytes);
    else if (bytes === 0)
      throw new Http2Error(ErrorCode.protocolError, "WINDOW_UPDATE with an increment of 0");
    else this.sender.widen(bytes);
  }

  private takeSettings(flags: number, streamId: number, bytes: Buffer, start: number, end: number): void {
    mustBeOfConnection(streamId);
    if ((flags & FrameFlag.ack) !== 0) {
      mustHaveLength(end - start, 0);
      if (this.isAcknowledged) {
        this.streams.noteWindowAcknowledged();
        return;
      }
      this.isAcknowledged = true;
      this.streams.applySettings();
      if (this.hasSettings) this.cancelSettingsTimeout();
      return;
    }
    if ((end - start) % 6 !== 0)
      throw new Http2Error(ErrorCode.frameSizeError, "SETTINGS has an invalid length");
    this.countIdle();
    for (let at = start; at < end; at += 6)
      this.applySetting(bytes.readUInt16BE(at), bytes.readUInt32BE(at + 2));
    this.sender.writer.settingsAck();
    this.sender.pump();
    if (this.hasSettings) return;
    this.hasSettings = true;
    if (this.isAcknowledged) this.cancelSettingsTimeout();
    this.owner.onReady();
  }

  private applySetting(id: number, value: number): void {
    if (id === SettingId.headerTableSize) {
      this.sender.setTableBytes(value);
    } else if (id === SettingId.initialWindowSize) {
      this.sender.setStreamWindow(value, this.streams.values());
    } else if (id === SettingId.enablePush && value > 1) {
      throw new Http2Error(ErrorCode.protocolError, "ENABLE_PUSH is neither 0 nor 1");
    } else if (id === SettingId.maxFrameSize && (value < 0x4000 || value > 0xff_ffff)) {
      throw new Http2Error(ErrorCode.protocolError, "MAX_FRAME_SIZE is out of its range");
    }
  }

  private takePing(flags: number, streamId: number, bytes: Buffer, start: number, end: number): void {
    mustBeOfConnection(streamId);
    mustHaveLength(end - start, 8);
    const payload = bytes.subarray(start, end);
    if ((flags & FrameFlag.ack) !== 0) {
      if (payload.equals(leavePing)) this.sendFinalGoaway();
      else this.owner.onPong();
      return;
    }
    const { hasSpoken } = this.sender;
    this.sender.hasSpoken = false;
    if (this.owner.isPingTooMany(this.streams.size, hasSpoken)) {
      // The text is part of gRPC: clients then ping less often.
      throw new Http2Error(ErrorCode.enhanceYourCalm, "too_many_pings");
    }
    this.sender.writer.ping(payload, true);
  }

  private takeOther(type: number, streamId: number, length: number): void {
    this.countIdle();
    if (type === FrameType.priority) {
      mustHaveStream(streamId);
      if (length !== 5) this.streams.failStream(streamId, ErrorCode.frameSizeError);
    } else if (type === FrameType.goaway) {
      mustBeOfConnection(streamId);
      if (length < 8) throw new Http2Error(ErrorCode.frameSizeError, "GOAWAY has an invalid length");
    } else if (type === FrameType.pushPromise) {
      throw new Http2Error(ErrorCode.protocolError, "PUSH_PROMISE from a client");
    }
  }

  /** The first frame must be SETTINGS, and no frame may interrupt a header block. */
  private mustBeInOrder(type: number): void {
    if (this.blocks.isOpen) throw new Http2Error(ErrorCode.protocolError, "a frame within a header block");
    if (!this.hasSettings && type !== FrameType.settings) {
      throw new Http2Error(ErrorCode.protocolError, "the first frame is not SETTINGS");
    }
  }

  private countIdle(): void {
    if (!this.idleFrames.take(this.clock.now())) {
      throw new Http2Error(ErrorCode.enhanceYourCalm, "too many frames without effect");
    }
  }

  private sendFinalGoaway(): void {
    if (this.left === null || this.isFinalGoawaySent || this.isOver) return;
    this.isFinalGoawaySent = true;
    this.left.resolve();
    this.cancelLinger?.();
    this.sender.writer.goaway(this.streams.rejectNewStreams(), ErrorCode.noError, "");
    this.sender.scheduleFlush();
    this.leaveIfDone();
  }

  private leaveIfDone(): void {
    // Deferred, because other frames may follow in the same read, and buffered output must be sent first.
    if (this.isFinalGoawaySent && !this.isOver && this.streams.size === 0)
      this.clock.afterTask(() => this.endAfterFlush());
  }

  private fail(error: Http2Error): void {
    if (this.isOver) return;
    this.owner.onError(error);
    this.sender.writer.goaway(this.streams.lastStreamId, error.code, error.message);
    this.end();
  }

  /**
   * Flushes and ends the server's side. The connection closes when the client ends its side, or after a short
   * timeout.
   */
  private end(): void {
    if (this.isOver) return;
    this.finish();
    this.socket.end();
    this.socket.resume();
    this.linger();
  }

  /** Like `end`, but waits for a slow client to read its last responses. */
  private endAfterFlush(): void {
    if (this.isOver) return;
    this.finish();
    this.socket.end(() => this.linger());
    this.socket.resume();
  }

  private linger(): void {
    this.cancelLinger = this.clock.setTimer(() => this.socket.destroy(), leaveMs);
    if (this.socket.destroyed) this.cancelLinger();
  }

  private finish(): void {
    if (this.isOver) return;
    this.isOver = true;
    this.isDeaf = true;
    this.left?.resolve();
    this.cancelSettingsTimeout();
    this.cancelLinger?.();
    this.streams.clear();
    this.sender.finish();
  }
}

function mustHaveStream(streamId: number): void {
  if (streamId === 0) throw new Http2Error(ErrorCode.protocolError, "a stream frame without a stream ID");
}

function mustBeOfConnection(streamId: number): void {
  if (streamId !== 0) throw new Http2Error(ErrorCode.protocolError, "a connection frame with a stream ID");
}

function mustHaveLength(length: number, expected: number): void {
  if (length !== expected) {
    throw new Http2Error(ErrorCode.frameSizeError, `a frame of ${length} bytes instead of ${expected}`);
  }
}
