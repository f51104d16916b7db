/**
 * gRPC's message encoding: protobuf, with a five-byte prefix that holds a compression flag and the length.
 */

import type { CallAccount } from "@quorate/budget";
import {
  DecodeError,
  decode,
  isLong,
  type MessageType,
  sizeInParts,
  toPieces,
  writeInParts,
} from "@quorate/etcd-api";
import { BytePieces } from "./byte-pieces.ts";
import type { CallCodec, FrameLimits, MessageSource, Steps } from "./call-codec.ts";
import type { Decompress } from "./compression.ts";
import { RpcCode, RpcError } from "./rpc-error.ts";

/** Bytes before every message. */
const prefixBytes = 5;

/**
 * The fast path: returns the message if the bytes are exactly one uncompressed message within the limit, else null.
 */
function onlyMessage(bytes: Uint8Array, messageBytesMax: number): Uint8Array | null {
  if (bytes.length < prefixBytes || bytes[0] !== 0) return null;
  const length = lengthAt(bytes);
  return length === bytes.length - prefixBytes && length <= messageBytesMax
    ? bytes.subarray(prefixBytes)
    : null;
}

/** gRPC's codec. */
export const protobufCodec: CallCodec = {
  only: onlyMessage,
  makeSource: (limits, account, decompress) => new MessageFrames(limits, account, decompress),
  decode(route, bytes, limits) {
    try {
      return decode(route.method.request, bytes, limits);
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      throw new RpcError(RpcCode.internal, `grpc: error unmarshalling request: ${error.message}`);
    }
  },
  encode({ method: { response } }, message) {
    const frame = frameFor(response.size(message));
    if (response.write(message, frame, frame.length) !== prefixBytes) throw changed(response.name);
    return frame;
  },
  // Protobuf decodes several times faster than a client can send it.
  decodeInParts: () => null,
  encodeInParts: ({ method: { response } }, message) =>
    isLong(response, message) ? encodeFrameInParts(response, message) : null,
  *encodeInPieces({ method: { response } }, message) {
    const pieces = yield* toPieces(response, message);
    return (function* (): Generator<Uint8Array, void, void> {
      const prefix = Buffer.alloc(prefixBytes);
      prefix.writeUInt32BE(
        pieces.reduce((sum, { size }) => sum + size, 0),
        1,
      );
      yield prefix;
      for (const { size, write } of pieces) {
        const bytes = allocate(size);
        if (write(bytes) !== 0) throw changed(response.name);
        yield bytes;
      }
    })();
  },
  nothing: null,
  incomplete(heldBytes) {
    const what = heldBytes === 0 ? "no request message" : `${heldBytes} bytes of an unfinished message`;
    return new RpcError(RpcCode.internal, `the client closed its side after ${what}`);
  },
};

function* encodeFrameInParts(type: MessageType<object>, message: object): Steps<Uint8Array> {
  const frame = frameFor(yield* sizeInParts(type, message));
  yield;
  if ((yield* writeInParts(type, message, frame, frame.length)) !== prefixBytes) throw changed(type.name);
  return frame;
}

/** The memory of a large frame that has been sent. Encoding into it is much faster than into memory that the CPU has not cached. */
let spare: ArrayBufferLike | null = null;
/** Frames below half of `Buffer.poolSize` also share their memory with other buffers. */
const spareBytesMin = 16 * 1024;
const spareBytesMax = 2 * 1024 * 1024;

/** Keeps the memory of a frame, which nothing else refers to, for a later one. */
export function recycleFrame(frame: Uint8Array): void {
  if (frame.length >= Math.max(spareBytesMin, Buffer.poolSize / 2) && frame.length <= spareBytesMax)
    spare = frame.buffer;
}

function allocate(bytes: number): Buffer {
  // An unsent frame is charged by its length, so it must not hold much more.
  if (spare === null || bytes > spare.byteLength || bytes < 0.75 * spare.byteLength)
    return Buffer.allocUnsafe(bytes);
  const frame = Buffer.from(spare, 0, bytes);
  spare = null;
  return frame;
}

/** Allocates a frame for a message of `size` bytes and its prefix. */
function frameFor(size: number): Buffer {
  const frame = allocate(prefixBytes + size);
  frame[0] = 0;
  frame.writeUInt32BE(size, 1);
  return frame;
}

function changed(name: string): Error {
  return new Error(`${name} changed while it was encoded`);
}

/**
 * Splits the bytes of a call into messages. No allocation is sized by an announced length alone: chunks are joined
 * when the message is complete or, for a long message, once half of it has arrived.
 */
export class MessageFrames implements MessageSource {
  private readonly limits: FrameLimits;
  private readonly account: CallAccount;
  private readonly decompress: Decompress | null;
  private readonly pieces = new BytePieces();

  constructor(limits: FrameLimits, account: CallAccount, decompress: Decompress | null) {
    this.account = account;
    this.limits = limits;
    this.decompress = decompress;
  }

  get heldBytes(): number {
    return this.pieces.length;
  }

  get announcedBytes(): number {
    return this.pieces.length < prefixBytes ? 0 : lengthAt(this.pieces.peek(prefixBytes));
  }

  push(bytes: Uint8Array): void {
    if (!this.account.take(bytes.length)) throw this.account.requestError();
    this.pieces.push(bytes);
  }

  /** The message is a view of the pushed bytes, where possible. */
  next(): Uint8Array | null {
    const { pieces, decompress } = this;
    if (pieces.length < prefixBytes) return null;
    const prefix = pieces.peek(prefixBytes);
    const length = lengthAt(prefix);
    const { messageBytesMax } = this.limits;
    if (length > messageBytesMax) {
      throw new RpcError(
        RpcCode.resourceExhausted,
        `grpc: received message larger than max (${length} vs. ${messageBytesMax})`,
      );
    }
    const flag = prefix[0] as number;
    if (flag > 1) throw new RpcError(RpcCode.internal, `grpc: received unexpected payload format ${flag}`);
    if (flag === 1 && decompress === null) {
      throw new RpcError(RpcCode.internal, "grpc: compressed flag set with identity or empty encoding");
    }
    if (pieces.length < prefixBytes + length) {
      pieces.gather(prefixBytes + length);
      return null;
    }
    const message = pieces.take(prefixBytes + length).subarray(prefixBytes);
    this.account.give(prefixBytes + length);
    return flag === 1 && decompress !== null ? decompress(message, messageBytesMax) : message;
  }

  clear(): void {
    this.account.give(this.pieces.length);
    this.pieces.clear();
  }
}

function lengthAt(bytes: Uint8Array): number {
  return (
    (bytes[1] as number) * 0x1000000 +
    (((bytes[2] as number) << 16) | ((bytes[3] as number) << 8) | (bytes[4] as number))
  );
}
