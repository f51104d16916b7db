/**
 * The streams of a connection, and their state changes on the client's frames (RFC 9113 §5).
 *
 * A stream is in the table from its HEADERS until both sides have ended it or one has reset it. Any other stream is
 * idle if its ID has not been reached yet, and closed otherwise. Only closed streams that the server reset are
 * remembered, because the client may not have seen the reset yet.
 */

import type { Duplex } from "node:stream";
import { type FullClock, RisingMap, TokenBucket } from "@quorate/foundation";
import { FrameFlag, SettingId, windowBytesDefault } from "./frame.ts";
import type { DataSink } from "./frame-reader.ts";
import type { BlockSink } from "./header-blocks.ts";
import type { HeaderField } from "./header-table.ts";
import { HpackDecoder } from "./hpack-decoder.ts";
import { encodeBlock } from "./hpack-encoder.ts";
import { ErrorCode, Http2Error } from "./http2-error.ts";
import { Http2Stream, type StreamHost } from "./http2-stream.ts";
import { HeadCache, isGrpc, makeRequestHead, problemOfTrailers, type RequestHead } from "./request-head.ts";
import { Sender, type SenderOwner } from "./sender.ts";
import { narrowWindowBytes, type SessionLimits, type SessionShare } from "./session-limits.ts";

/** Receives new requests. */
export type RequestSink = {
  /** A new request. Its handler attaches itself to the stream. */
  onRequest(stream: Http2Stream, head: RequestHead): void;
  /** The number of bytes that the socket buffers has changed; 0 while it keeps up. */
  onBacklog?(bytes: number): void;
};

const headersTooLarge = encodeBlock([[":status", "431"]]);
/** The number of reset streams that are remembered. */
const recentIdsMax = 1024;
/** Windows stay narrow for this long after the last stream was held back, so that a steady load does not cause a flood of SETTINGS. */
const narrowMs = 1000;

/** The streams of one connection. */
export class StreamTable implements StreamHost, SenderOwner, BlockSink, DataSink {
  readonly sender: Sender;
  /** The client's last stream, and the last that is served. */
  lastStreamId = 0;
  private servedIdMax = 0x7fff_ffff;
  private readonly clock: FullClock;
  private readonly limits: SessionLimits;
  private readonly owner: RequestSink;
  private readonly onEmpty: () => void;
  private readonly decoder: HpackDecoder;
  private readonly heads = new HeadCache();
  private readonly streams = new RisingMap<Http2Stream>();
  private readonly resets: TokenBucket;
  private readonly recent = new RecentIds();
  /** Streams whose response ended before their request did. */
  private readonly unfinished: Http2Stream[] = [];
  /** The receive windows of the connection and of a new stream. */
  private window: number;
  private uncreditedBytes = 0;
  private streamWindow: number;
  /**
   * How much less window the client has on each stream than `receiveWindow` says. The smaller window is not enforced, because data may
   * be on its way; the memory budget charges whatever arrives.
   */
  private withheldBytes: number;
  /** The window in the first SETTINGS. It is at least the protocol's default, which a client may use up before it reads them. */
  readonly firstWindowBytes: number;
  /** What is withheld while no stream is held back, once the window is adjustable. */
  private readonly usualWithheldBytes: number;
  /**
   * Whether the window may be narrow, as it may for gRPC, and for a client that waits for SETTINGS before its first request. Others get
   * the whole window, and are never held back. Python's httpx fails if a window becomes negative (RFC 9113 §6.9.2), and may miss a late
   * WINDOW_UPDATE.
   */
  private isAdjustable = false;
  /** The changes of the window that the client has not acknowledged, and whether one of them may have widened it. */
  private pendingChanges = 0;
  private isWidening = false;
  private heldBackStreams = 0;
  private heldBackAtMs = 0;
  /** The stream of the DATA frame that is being received. */
  private target: Http2Stream | null = null;
  private isTargetEnding = false;

  /** `onEmpty` is called when the last stream closes. */
  constructor(socket: Duplex, share: SessionShare, owner: RequestSink, onEmpty: () => void) {
    const { limits } = share;
    this.limits = limits;
    this.clock = share.clock;
    const allowedBytes = Math.max(narrowWindowBytes, share.usualWindowBytes?.() ?? limits.streamWindowBytes);
    this.usualWithheldBytes = Math.max(0, limits.streamWindowBytes - allowedBytes);
    this.firstWindowBytes = Math.min(limits.streamWindowBytes, Math.max(allowedBytes, windowBytesDefault));
    this.withheldBytes = limits.streamWindowBytes - this.firstWindowBytes;
    this.sender = new Sender(socket, share, this);
    this.owner = owner;
    this.onEmpty = onEmpty;
    this.decoder = new HpackDecoder(limits.headerBytesMax);
    this.resets = new TokenBucket({ perSecond: limits.streamResetsPerSecond, burst: limits.streamResetsMax });
    this.window = Math.max(windowBytesDefault, limits.connectionWindowBytes);
    // Until the client has acknowledged our SETTINGS it may use RFC 9113's window.
    this.streamWindow = Math.max(windowBytesDefault, limits.streamWindowBytes);
  }

  /** Open streams. */
  get size(): number {
    return this.streams.size;
  }

  /** Open streams, to set their windows. */
  values(): Iterable<Http2Stream> {
    return this.streams.values();
  }

  /** The client has our SETTINGS now. */
  applySettings(): void {
    const difference = this.limits.streamWindowBytes - this.streamWindow;
    this.streamWindow += difference;
    for (const stream of this.streams.values()) stream.receiveWindow += difference;
    if (this.lastStreamId === 0) this.makeAdjustable();
  }

  /** The client has acknowledged a later SETTINGS. */
  noteWindowAcknowledged(): void {
    this.pendingChanges = Math.max(0, this.pendingChanges - 1);
    this.isWidening &&= this.pendingChanges > 0;
  }

  /** Rejects new streams from now on. Returns the ID of the last accepted one. */
  rejectNewStreams(): number {
    this.servedIdMax = Math.min(this.servedIdMax, this.lastStreamId);
    return this.servedIdMax;
  }

  /** Closes all streams without notifying the client. */
  clear(): void {
    for (const stream of this.streams.values()) this.close(stream);
  }

  /** Resets streams whose response is complete while the client is still sending. */
  beforeFlush(): void {
    if (this.unfinished.length === 0) return;
    for (const stream of this.unfinished) {
      if (!stream.isClosed) this.reset(stream, ErrorCode.noError);
    }
    this.unfinished.length = 0;
  }

  noteBacklog(bytes: number): void {
    this.owner.onBacklog?.(bytes);
  }

  /** A stream has sent everything. */
  noteSent(stream: Http2Stream): void {
    stream.isLocalEnded = true;
    if (stream.isRemoteEnded) this.close(stream);
    else if (!stream.discardsRequestRest) this.unfinished.push(stream);
  }

  /** A whole header block. @throws Http2Error */
  onBlock(streamId: number, isEnd: boolean, bytes: Buffer, start: number, end: number): void {
    if (streamId <= this.lastStreamId || streamId % 2 === 0) {
      this.onLaterBlock(streamId, isEnd, bytes, start, end);
      return;
    }
    const { table } = this.decoder;
    const known = this.heads.find(bytes, start, end, table.generation);
    if (known !== null) {
      this.open(streamId, isEnd, known);
      return;
    }
    const { generation } = table;
    const { fields, listBytes } = this.decoder.decode(bytes, start, end);
    if (listBytes > this.limits.headerBytesMax) {
      this.rejectLarge(streamId, isEnd);
      return;
    }
    const head = makeRequestHead(fields);
    if (typeof head === "string") {
      this.rejectStream(streamId, ErrorCode.protocolError);
      return;
    }
    if (table.generation === generation) this.heads.keep(bytes, start, end, generation, head);
    this.open(streamId, isEnd, head);
  }

  /** A frame of DATA begins; `length` counts for flow control. @throws Http2Error */
  onDataBegin(flags: number, streamId: number, length: number, padding: number): void {
    this.takeWindow(length);
    const isEnd = (flags & FrameFlag.endStream) !== 0;
    const stream = this.dataTarget(streamId, length, length - padding, isEnd);
    this.target = stream;
    this.isTargetEnding = isEnd;
    if (stream === null) return;
    stream.receiveWindow -= length;
    if (padding > 0) this.credit(stream, padding);
    if (length === padding && isEnd) this.endRemote(stream);
  }

  /** Its bytes. */
  onDataBytes(bytes: Buffer, start: number, end: number, isLast: boolean): void {
    const stream = this.target;
    if (stream === null || stream.isClosed) return;
    const isEnd = isLast && this.isTargetEnding;
    // Set first, so that an immediate response needs no reset.
    if (isEnd) stream.isRemoteEnded = true;
    stream.deliver(start === 0 && end === bytes.length ? bytes : bytes.subarray(start, end));
    if (isEnd) this.endRemote(stream);
  }

  /** RST_STREAM. @throws Http2Error */
  onReset(streamId: number): void {
    this.mustNotBeIdle(streamId, "RST_STREAM");
    const stream = this.streams.get(streamId);
    if (stream === undefined) return;
    this.countReset();
    this.close(stream);
  }

  /** WINDOW_UPDATE of a stream. @throws Http2Error */
  onWindowUpdate(streamId: number, bytes: number): void {
    this.mustNotBeIdle(streamId, "WINDOW_UPDATE");
    const stream = this.streams.get(streamId);
    if (stream === undefined) return;
    if (bytes === 0) this.fail(stream, ErrorCode.protocolError);
    else if (!this.sender.widenStream(stream, bytes)) this.fail(stream, ErrorCode.flowControlError);
  }

  /** An error of a stream that may be there. @throws Http2Error */
  failStream(streamId: number, code: ErrorCode): void {
    this.mustNotBeIdle(streamId, "a frame");
    const stream = this.streams.get(streamId);
    if (stream !== undefined) this.fail(stream, code);
  }

  credit(stream: Http2Stream, bytes: number): void {
    if (stream.isRemoteEnded || stream.isClosed) return;
    stream.uncreditedBytes += bytes;
    if (stream.isHeldBack) return;
    // A stream that may send gets back what SETTINGS took from it. Afterwards it uses up that surplus first.
    const dueBytes = stream.uncreditedBytes + this.withheldBytes;
    if (dueBytes < (stream.needsUpdate ? 1 : this.limits.streamWindowBytes / 2)) return;
    stream.needsUpdate = false;
    stream.receiveWindow += dueBytes;
    this.sender.writer.windowUpdate(stream.id, dueBytes);
    stream.uncreditedBytes -= dueBytes;
    this.sender.scheduleFlush();
  }

  /**
   * Only SETTINGS can shrink a window, and it does so for all streams (RFC 9113 §6.9.2). The connection's own window stays open, so that
   * small requests and lease renewals pass those that are held back.
   */
  holdBack(stream: Http2Stream, isHeld: boolean): void {
    if (!this.isAdjustable) return;
    stream.isHeldBack = isHeld;
    this.heldBackStreams += isHeld ? 1 : -1;
    this.heldBackAtMs = this.clock.now();
    if (isHeld) this.withhold(Math.max(0, this.limits.streamWindowBytes - narrowWindowBytes));
    else this.credit(stream, 0);
  }

  private makeAdjustable(): void {
    this.isAdjustable = true;
    this.withhold(this.usualWithheldBytes);
  }

  private withhold(bytes: number): void {
    if (bytes === this.withheldBytes) return;
    this.pendingChanges += 1;
    this.isWidening ||= bytes < this.withheldBytes;
    this.withheldBytes = bytes;
    this.sender.writer.settings([SettingId.initialWindowSize, this.limits.streamWindowBytes - bytes]);
    for (const stream of this.streams.values()) {
      stream.needsUpdate ||= this.isWidening;
      if (stream.uncreditedBytes !== 0) this.credit(stream, 0);
    }
    this.sender.scheduleFlush();
  }

  reset(stream: Http2Stream, code: ErrorCode): void {
    this.recent.add(stream.id);
    this.sender.writer.rstStream(stream.id, code);
    this.close(stream);
    this.sender.scheduleFlush();
  }

  private open(streamId: number, isEnd: boolean, head: RequestHead): void {
    if (this.streams.size >= this.limits.streamsPerConnectionMax) {
      this.rejectStream(streamId, ErrorCode.refusedStream);
      return;
    }
    if (isEnd && head.contentLength > 0) {
      this.rejectStream(streamId, ErrorCode.protocolError);
      return;
    }
    this.lastStreamId = streamId;
    if (streamId > this.servedIdMax) return;
    if (!this.isAdjustable) {
      if (isGrpc(head.contentType ?? "")) this.makeAdjustable();
      else this.withhold(0);
    }
    if (
      this.withheldBytes > this.usualWithheldBytes &&
      this.heldBackStreams === 0 &&
      this.clock.now() - this.heldBackAtMs > narrowMs
    )
      this.withhold(this.usualWithheldBytes);
    const stream = new Http2Stream(
      streamId,
      this,
      this.sender.streamWindow,
      this.streamWindow,
      head.contentLength,
    );
    stream.isRemoteEnded = isEnd;
    stream.needsUpdate = this.isWidening;
    this.streams.set(streamId, stream);
    this.owner.onRequest(stream, head);
    if (isEnd) this.endRemote(stream);
  }

  /** Handles a second header block: the request's trailers, or a protocol error. */
  private onLaterBlock(streamId: number, isEnd: boolean, bytes: Buffer, start: number, end: number): void {
    const { fields, listBytes } = this.decoder.decode(bytes, start, end);
    const stream = this.streams.get(streamId);
    if (stream !== undefined) {
      this.takeTrailers(stream, isEnd, fields, listBytes);
    } else if (streamId % 2 === 0) {
      throw new Http2Error(ErrorCode.protocolError, `a request on stream ${streamId}`);
    } else if (!this.recent.has(streamId)) {
      throw new Http2Error(ErrorCode.streamClosed, `HEADERS on stream ${streamId}, which is closed`);
    }
  }

  private takeTrailers(
    stream: Http2Stream,
    isEnd: boolean,
    fields: readonly HeaderField[],
    listBytes: number,
  ): void {
    if (stream.isRemoteEnded) this.fail(stream, ErrorCode.streamClosed);
    else if (!isEnd || problemOfTrailers(fields) !== null || stream.expectedBytes > 0) {
      this.fail(stream, ErrorCode.protocolError);
    } else if (listBytes > this.limits.headerBytesMax) this.fail(stream, ErrorCode.enhanceYourCalm);
    else this.endRemote(stream);
  }

  /** The stream that DATA is for; null: they are dropped. */
  private dataTarget(
    streamId: number,
    length: number,
    payloadBytes: number,
    isEnd: boolean,
  ): Http2Stream | null {
    this.mustNotBeIdle(streamId, "DATA");
    const stream = this.streams.get(streamId);
    if (stream === undefined) {
      if (streamId <= this.servedIdMax && !this.recent.has(streamId)) {
        this.rejectStream(streamId, ErrorCode.streamClosed);
      }
      return null;
    }
    let code: ErrorCode = ErrorCode.noError;
    if (stream.isRemoteEnded) code = ErrorCode.streamClosed;
    else if (length > stream.receiveWindow) code = ErrorCode.flowControlError;
    else if (stream.expectedBytes >= 0) {
      stream.expectedBytes -= payloadBytes;
      const { expectedBytes } = stream;
      if (expectedBytes < 0 || (isEnd && expectedBytes > 0)) code = ErrorCode.protocolError;
    }
    if (code === ErrorCode.noError) return stream;
    this.fail(stream, code);
    return null;
  }

  /** The connection's window is replenished at once. Buffered data is bounded by its stream's window. */
  private takeWindow(bytes: number): void {
    this.window -= bytes;
    if (this.window < 0)
      throw new Http2Error(ErrorCode.flowControlError, "more DATA than the connection's window");
    this.uncreditedBytes += bytes;
    if (this.uncreditedBytes * 2 < this.limits.connectionWindowBytes) return;
    this.window += this.uncreditedBytes;
    this.sender.writer.windowUpdate(0, this.uncreditedBytes);
    this.uncreditedBytes = 0;
  }

  private endRemote(stream: Http2Stream): void {
    stream.isRemoteEnded = true;
    if (stream.isClosed) return;
    stream.deliverHalfClose();
    if (stream.isLocalEnded && !stream.isClosed) this.close(stream);
  }

  private rejectLarge(streamId: number, isEnd: boolean): void {
    this.lastStreamId = streamId;
    if (streamId > this.servedIdMax) return;
    const stream = new Http2Stream(streamId, this, 0, 0, -1);
    stream.isRemoteEnded = isEnd;
    this.streams.set(streamId, stream);
    stream.respond(headersTooLarge, true);
  }

  /** A stream that is not in the table. */
  private rejectStream(streamId: number, code: ErrorCode): void {
    this.lastStreamId = Math.max(this.lastStreamId, streamId);
    if (streamId > this.servedIdMax) return;
    this.countReset();
    this.recent.add(streamId);
    this.sender.writer.rstStream(streamId, code);
  }

  /** Resets a stream for a client's error. It counts like a reset by the client (CVE-2025-8671). */
  private fail(stream: Http2Stream, code: ErrorCode): void {
    this.countReset();
    this.reset(stream, code);
  }

  private close(stream: Http2Stream): void {
    if (stream.isClosed) return;
    stream.isClosed = true;
    if (stream.isHeldBack) this.holdBack(stream, false);
    this.streams.take(stream.id);
    this.sender.forget(stream);
    stream.deliverClose();
    if (this.streams.size === 0) this.onEmpty();
  }

  private countReset(): void {
    if (!this.resets.take(this.clock.now())) {
      throw new Http2Error(ErrorCode.enhanceYourCalm, "the client resets too many streams");
    }
  }

  private mustNotBeIdle(streamId: number, what: string): void {
    if (streamId % 2 === 0 || streamId > this.lastStreamId) {
      throw new Http2Error(ErrorCode.protocolError, `${what} on stream ${streamId}, which is not open`);
    }
  }
}

/** The most recently reset streams. Frames that the client sent before it saw the reset are ignored. */
export class RecentIds {
  private ids: Int32Array | null = null;
  private next = 0;

  add(id: number): void {
    this.ids ??= new Int32Array(recentIdsMax);
    this.ids[this.next] = id;
    this.next = (this.next + 1) % recentIdsMax;
  }

  has(id: number): boolean {
    return this.ids?.includes(id) ?? false;
  }
}
