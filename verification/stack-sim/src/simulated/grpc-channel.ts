/**
 * A small gRPC client on one HTTP/2 connection (RFC 9113), for simulated sockets. It stands in for `@grpc/grpc-js`, whose native
 * HTTP/2 cannot run in virtual time, and reports failures with that library's codes and texts.
 */

import type { Socket } from "node:net";
import type { CallListener, Channel, ChannelCall, ChannelListener } from "@quorate/etcd-client/channel";
import type { Clock } from "@quorate/foundation";
import {
  clientPreface,
  encodeBlock,
  type Field,
  FrameFlag,
  FrameType,
  frameHeaderBytes,
  framePayloadBytesMax,
  HpackDecoder,
  SettingId,
  windowBytesDefault,
} from "@quorate/rpc";

/** The idle time before a ping and the timeout for its acknowledgement, in milliseconds. */
export type Keepalive = { readonly keepaliveTimeMs: number; readonly keepaliveTimeoutMs: number };

type Stream = {
  readonly id: number;
  readonly listener: CallListener;
  /** Requests that wait for window; null closes the stream. */
  readonly outbox: (Buffer | null)[];
  sendWindow: number;
  partial: Buffer;
  owedBytes: number;
  isPaused: boolean;
};

const unavailable = 14;
const internal = 13;
const refusedStream = 7;
const cancelStream = 8;
const messagePrefixBytes = 5;
const headerBytesMax = 1024 * 1024;
const noBytes: Buffer = Buffer.alloc(0);

export class GrpcChannel implements Channel {
  /** False after GOAWAY and after the connection has closed. */
  acceptsCalls = true;
  private readonly socket: Socket;
  private readonly clock: Clock;
  private readonly keepalive: Keepalive;
  private readonly decoder = new HpackDecoder(headerBytesMax);
  private readonly streams = new Map<number, Stream>();
  private nextId = 1;
  private sendWindow = windowBytesDefault;
  private streamWindow = windowBytesDefault;
  private owedBytes = 0;
  private input = noBytes;
  private output: Buffer[] = [];
  private cancelKeepalive: () => void = () => undefined;

  /** The channel is ready when the server's settings have arrived. */
  constructor(socket: Socket, clock: Clock, keepalive: Keepalive, listener: ChannelListener) {
    this.socket = socket;
    this.clock = clock;
    this.keepalive = keepalive;
    socket.on("data", (bytes: Buffer) => this.onBytes(bytes, () => listener.onReady()));
    let reason = "the connection was closed";
    socket.on("error", ({ message }) => {
      reason = message;
    });
    socket.on("close", () => {
      this.onClosed();
      listener.onClosed(reason);
    });
    socket.on("end", () => socket.destroy());
    this.output.push(Buffer.from(clientPreface, "latin1"));
    this.frame(FrameType.settings, 0, 0, noBytes);
    this.flush();
    this.schedulePing();
  }

  start(
    path: string,
    headers: readonly string[],
    request: Uint8Array | null,
    listener: CallListener,
  ): ChannelCall {
    const id = this.nextId;
    this.nextId += 2;
    const stream: Stream = {
      ...{ id, listener, outbox: [], sendWindow: this.streamWindow },
      ...{ partial: noBytes, owedBytes: 0, isPaused: false },
    };
    this.streams.set(id, stream);
    const fields: Field[] = [
      [":method", "POST"],
      [":scheme", "http"],
      [":path", path],
      [":authority", `${this.socket.remoteAddress}:${this.socket.remotePort}`],
      ["content-type", "application/grpc"],
      ["te", "trailers"],
    ];
    for (let at = 0; at < headers.length; at += 2)
      fields.push([headers[at] as string, headers[at + 1] as string]);
    this.frame(FrameType.headers, FrameFlag.endHeaders, id, encodeBlock(fields));
    const enqueue = (bytes: Buffer | null): void => {
      if (!this.streams.has(id)) return;
      stream.outbox.push(bytes);
      this.pump(stream);
    };
    const call: ChannelCall = {
      send: (message) => enqueue(Buffer.concat([Buffer.of(0), uint32(message.length), message])),
      end: () => enqueue(null),
      cancel: () => {
        if (this.forget(stream)) this.frame(FrameType.rstStream, 0, id, uint32(cancelStream));
      },
      setPaused: (isPaused) => {
        stream.isPaused = isPaused;
        this.grantWindow(stream);
      },
    };
    if (request !== null) {
      call.send(request);
      call.end();
    }
    return call;
  }

  close(): void {
    this.acceptsCalls = false;
    this.socket.destroy();
  }

  private pump(stream: Stream): void {
    for (let next = stream.outbox[0]; next !== undefined; next = stream.outbox[0]) {
      const bytes = next ?? noBytes;
      const count = Math.min(bytes.length, this.sendWindow, stream.sendWindow, framePayloadBytesMax);
      if (count <= 0 && next !== null) return;
      this.frame(
        FrameType.data,
        next === null ? FrameFlag.endStream : 0,
        stream.id,
        bytes.subarray(0, count),
      );
      this.sendWindow -= count;
      stream.sendWindow -= count;
      if (count < bytes.length) stream.outbox[0] = bytes.subarray(count);
      else stream.outbox.shift();
    }
  }

  private frame(type: number, flags: number, streamId: number, payload: Uint8Array): void {
    const header = Buffer.allocUnsafe(frameHeaderBytes + payload.length);
    header.writeUIntBE(payload.length, 0, 3);
    header[3] = type;
    header[4] = flags;
    header.writeUInt32BE(streamId, 5);
    header.set(payload, frameHeaderBytes);
    if (this.output.push(header) === 1) queueMicrotask(() => this.flush());
  }

  private flush(): void {
    const { output } = this;
    this.output = [];
    if (output.length > 0 && this.socket.writable) this.socket.write(Buffer.concat(output));
  }

  private onBytes(bytes: Buffer, onReady: () => void): void {
    let input = this.input.length === 0 ? bytes : Buffer.concat([this.input, bytes]);
    while (input.length >= frameHeaderBytes && input.length >= frameHeaderBytes + input.readUIntBE(0, 3)) {
      const end = frameHeaderBytes + input.readUIntBE(0, 3);
      const type = input.readUInt8(3);
      this.onFrame(type, input.readUInt8(4), input.readUInt32BE(5), input.subarray(frameHeaderBytes, end));
      if (type === FrameType.settings) onReady();
      input = input.subarray(end);
    }
    this.input = input;
  }

  private onFrame(type: number, flags: number, streamId: number, payload: Buffer): void {
    const stream = this.streams.get(streamId);
    const isAck = (flags & FrameFlag.ack) !== 0;
    if (type === FrameType.data) this.onData(stream, payload);
    else if (type === FrameType.headers) this.onHeaders(stream, flags, payload);
    else if (type === FrameType.settings && !isAck) this.onSettings(payload);
    else if (type === FrameType.ping && isAck) this.schedulePing();
    else if (type === FrameType.ping) this.frame(FrameType.ping, FrameFlag.ack, 0, payload);
    else if (type === FrameType.goaway) this.onGoAway(payload.readUInt32BE(0));
    else if (type === FrameType.rstStream && stream !== undefined) {
      const code = payload.readUInt32BE(0);
      if (code === refusedStream) this.finish(stream, unavailable, "Stream refused by server");
      else this.finish(stream, internal, `Received RST_STREAM with code ${code}`);
    } else if (type === FrameType.windowUpdate) {
      if (streamId === 0) this.sendWindow += payload.readUInt32BE(0);
      else if (stream !== undefined) stream.sendWindow += payload.readUInt32BE(0);
      for (const one of this.streams.values()) this.pump(one);
    }
  }

  private onSettings(payload: Buffer): void {
    for (let at = 0; at < payload.length; at += 6) {
      if (payload.readUInt16BE(at) === SettingId.initialWindowSize)
        this.streamWindow = payload.readUInt32BE(at + 2);
    }
    this.frame(FrameType.settings, FrameFlag.ack, 0, noBytes);
  }

  private onHeaders(stream: Stream | undefined, flags: number, block: Buffer): void {
    // Every block changes the decoder's table, also that of a cancelled call.
    const { fields } = this.decoder.decode(block, 0, block.length);
    if (stream === undefined || (flags & FrameFlag.endStream) === 0) return;
    const field = (wanted: string) => fields.find(({ name }) => name === wanted)?.value;
    this.finish(
      stream,
      Number(field("grpc-status") ?? internal),
      decodeURIComponent(field("grpc-message") ?? ""),
    );
  }

  private onData(stream: Stream | undefined, bytes: Buffer): void {
    this.owedBytes += bytes.length;
    if (this.owedBytes > framePayloadBytesMax) {
      this.frame(FrameType.windowUpdate, 0, 0, uint32(this.owedBytes));
      this.owedBytes = 0;
    }
    if (stream === undefined) return;
    stream.owedBytes += bytes.length;
    let rest = Buffer.concat([stream.partial, bytes]);
    while (rest.length >= messagePrefixBytes && rest.length >= messagePrefixBytes + rest.readUInt32BE(1)) {
      const end = messagePrefixBytes + rest.readUInt32BE(1);
      if (this.streams.has(stream.id)) stream.listener.onMessage(rest.subarray(messagePrefixBytes, end));
      rest = rest.subarray(end);
    }
    stream.partial = rest;
    this.grantWindow(stream);
  }

  private grantWindow(stream: Stream): void {
    if (stream.isPaused || stream.owedBytes <= framePayloadBytesMax || !this.streams.has(stream.id)) return;
    this.frame(FrameType.windowUpdate, 0, stream.id, uint32(stream.owedBytes));
    stream.owedBytes = 0;
  }

  private onGoAway(lastId: number): void {
    this.acceptsCalls = false;
    for (const stream of [...this.streams.values()])
      if (stream.id > lastId) this.finish(stream, unavailable, "Stream refused by server");
    if (this.streams.size === 0) this.close();
  }

  private onClosed(): void {
    this.acceptsCalls = false;
    this.cancelKeepalive();
    for (const stream of [...this.streams.values()]) this.finish(stream, unavailable, "Connection dropped");
  }

  private finish(stream: Stream, code: number, text: string): void {
    if (this.forget(stream)) stream.listener.onStatus(code, text);
  }

  private forget({ id }: Stream): boolean {
    const wasOpen = this.streams.delete(id);
    if (wasOpen && !this.acceptsCalls && this.streams.size === 0) this.close();
    return wasOpen;
  }

  /** Like the library, it pings only while a call is in progress. */
  private schedulePing(): void {
    const { keepaliveTimeMs, keepaliveTimeoutMs } = this.keepalive;
    this.cancelKeepalive();
    this.cancelKeepalive = this.clock.setTimer(() => {
      if (this.streams.size === 0) {
        this.schedulePing();
        return;
      }
      this.frame(FrameType.ping, 0, 0, Buffer.alloc(8));
      this.cancelKeepalive = this.clock.setTimer(() => this.close(), keepaliveTimeoutMs);
    }, keepaliveTimeMs);
  }
}

function uint32(value: number): Buffer {
  const bytes = Buffer.allocUnsafe(4);
  bytes.writeUInt32BE(value);
  return bytes;
}
