/**
 * Writes a gRPC call's response to its HTTP/2 stream. Request bytes go directly from the stream to the call.
 */

import { type Block, encodeBlock, type Field } from "../http2/hpack-encoder.ts";
import { ErrorCode } from "../http2/http2-error.ts";
import type { Http2Stream } from "../http2/http2-stream.ts";
import type { CallWire } from "./call-wire.ts";
import { acceptedEncodings } from "./compression.ts";
import { RpcCode } from "./rpc-error.ts";

/** The content type for which connections have precomputed response headers. */
export const usualContentType = "application/grpc";

/** The wire of one call. */
export class Http2Wire implements CallWire {
  private readonly stream: Http2Stream;
  private readonly sinkBytesMax: number;
  private readonly contentType: string;
  private isResponded = false;

  constructor(stream: Http2Stream, sinkBytesMax: number, contentType: string) {
    this.stream = stream;
    this.sinkBytesMax = sinkBytesMax;
    this.contentType = contentType;
  }

  get copiesFrames(): boolean {
    return true;
  }

  get bufferedBytes(): number {
    return this.stream.bufferedBytes;
  }

  write(frame: Uint8Array): boolean {
    const { stream } = this;
    if (stream.isClosed) return true;
    if (!this.isResponded) this.respond();
    stream.write(frame);
    if (stream.bufferedBytes > 0) stream.requestDrain();
    return stream.bufferedBytes < this.sinkBytesMax;
  }

  writePiece(bytes: Uint8Array): boolean {
    this.write(bytes);
    return this.bufferedBytes === 0;
  }

  end(frame: Uint8Array | null, code: RpcCode, message: string): void {
    const { stream } = this;
    if (stream.isClosed) return;
    if (frame === null && !this.isResponded) {
      this.rejectCall(code, message);
      return;
    }
    if (!this.isResponded) this.respond();
    stream.end(frame, code === RpcCode.ok ? "usual-tail" : encodeBlock(statusFields(code, message)));
  }

  holdBack(isHeld: boolean): void {
    this.stream.holdBack(isHeld);
  }

  pause(): void {
    this.stream.pause();
  }

  resume(): void {
    this.stream.resume();
  }

  /** gRPC clients resume a watch after INTERNAL_ERROR, and do not repeat a write. */
  abort(): void {
    this.stream.reset(ErrorCode.internalError);
  }

  private respond(): void {
    this.isResponded = true;
    this.stream.respond(this.head(), false);
  }

  private head(): Block {
    if (this.contentType === usualContentType) return "usual-head";
    return encodeBlock(headFields(this.contentType));
  }

  /** Sends a status without any message, in one HEADERS frame. */
  private rejectCall(code: RpcCode, message: string): void {
    this.isResponded = true;
    const { contentType } = this;
    if (
      lastStatus?.code !== code ||
      lastStatus.message !== message ||
      lastStatus.contentType !== contentType
    ) {
      const fields = [...headFields(contentType), ...statusFields(code, message)];
      if (code === RpcCode.unimplemented) fields.push(["grpc-accept-encoding", acceptedEncodings]);
      lastStatus = { code, message, contentType, block: encodeBlock(fields) };
    }
    this.stream.respond(lastStatus.block, true);
  }
}

/** Under overload, thousands of calls in a row end with the same status. */
let lastStatus: { code: RpcCode; message: string; contentType: string; block: Block } | null = null;

function headFields(contentType: string): Field[] {
  return [
    [":status", "200"],
    ["content-type", contentType],
  ];
}

function statusFields(code: RpcCode, message: string): Field[] {
  const fields: Field[] = [["grpc-status", String(code)]];
  if (message !== "") fields.push(["grpc-message", encodeStatusMessage(message)]);
  return fields;
}

const utf8 = new TextEncoder();

/** Percent-encodes a `grpc-message`: `%` and everything except printable ASCII become `%XX` of their UTF-8 bytes. */
export function encodeStatusMessage(text: string): string {
  if (/^[\x20-\x24\x26-\x7e]*$/.test(text)) return text;
  let encoded = "";
  for (const byte of utf8.encode(text)) {
    const isPlain = byte >= 0x20 && byte <= 0x7e && byte !== 0x25;
    encoded += isPlain ? String.fromCharCode(byte) : `%${byte.toString(16).toUpperCase().padStart(2, "0")}`;
  }
  return encoded;
}
