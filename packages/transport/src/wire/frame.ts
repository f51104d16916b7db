/**
 * Frame encoding and decoding, as pure functions over bytes. README.md shows the layout.
 */

import { crc32 } from "@quorate/foundation/bytes";
import { WireError } from "../transport-error.ts";
import { Lane } from "./lane.ts";

/** Frame types. The numbers are sent to peers. */
export const FrameType = {
  /** A batch of raft messages. */
  messages: 1,
  /** A request above raft, by the dialer. */
  request: 2,
  /** The acceptor's response to a request. */
  response: 3,
  /** The dialer's timestamps. */
  ping: 4,
  /** Their echo, with the acceptor's. */
  pong: 5,
  /** The snapshot that the dialer offers. */
  snapshotOffer: 6,
  /** The offset at which the acceptor wants the transfer to start. */
  snapshotResume: 7,
  snapshotChunk: 8,
  /** How much the acceptor has stored. */
  snapshotProgress: 9,
  /** The result of the transfer. */
  snapshotResult: 10,
  /** The dialer's metadata for the following messages. */
  note: 11,
} as const;
export type FrameType = (typeof FrameType)[keyof typeof FrameType];

const typeMax = FrameType.note;

export const frameHeaderBytes = 16;
const checksumBytes = 4;
/** The unit continues in the next frame of the same type. */
export const continuedFlag = 1;

/** The minimum payload of a frame that is continued. */
export const partBytesMin = 1024;

/** A whole unit: one frame, or several that were put together. */
export type Unit = { readonly type: FrameType; readonly payload: Uint8Array };

/** Builds one frame around `payload[from, to)`, in memory of its own. */
export function makeFrame(
  type: FrameType,
  lane: Lane,
  flags: number,
  sequence: number,
  payload: Uint8Array,
  from: number,
  to: number,
): Buffer {
  const frame = Buffer.allocUnsafe(frameHeaderBytes + to - from);
  frame.set(from === 0 && to === payload.length ? payload : payload.subarray(from, to), frameHeaderBytes);
  putHeader(frame, type, lane, flags, sequence, to - from);
  frame.writeUInt32LE(crc32(frame, 0, checksumBytes), 0);
  return frame;
}

/** Makes the header of a frame whose payload is these pieces, which follow it as they are. */
export function makeHeader(
  type: FrameType,
  lane: Lane,
  flags: number,
  sequence: number,
  pieces: readonly Uint8Array[],
): Buffer {
  const header = Buffer.allocUnsafe(frameHeaderBytes);
  let length = 0;
  for (const piece of pieces) length += piece.length;
  putHeader(header, type, lane, flags, sequence, length);
  let sum = crc32(header, 0, checksumBytes);
  for (const piece of pieces) sum = crc32(piece, sum);
  header.writeUInt32LE(sum, 0);
  return header;
}

/** Writes everything but the checksum. */
function putHeader(
  frame: Buffer,
  type: FrameType,
  lane: Lane,
  flags: number,
  sequence: number,
  length: number,
): void {
  frame.writeUInt32LE(length, 4);
  frame[8] = type;
  frame[9] = lane;
  frame[10] = flags;
  frame[11] = 0;
  frame.writeUInt32LE(sequence, 12);
}

/** The frame sequence after this one. */
export function nextSequence(sequence: number): number {
  return (sequence + 1) >>> 0;
}

/** The limits that a reader enforces. */
export type FrameLimits = {
  /** Payload of one frame. */
  readonly frameBytesMax: number;
  /** Payload of a unit of several frames. */
  readonly unitBytesMax: number;
};

/**
 * Splits a byte stream into units. Push the received bytes, then take units until there are none. After a WireError the
 * stream is unusable, and the reader must be discarded.
 *
 * Reassembling a unit of many megabytes takes a long time. If `next` is given a budget, it may return null before it
 * has finished. While `isJoining` is true, call it again after yielding to other work, whether or not more bytes have
 * arrived.
 */
export class FrameReader {
  private readonly lane: Lane;
  private readonly limits: FrameLimits;
  /** Arrived and not consumed: `current` from `offset`, then `later`. */
  private current: Uint8Array = new Uint8Array(0);
  private offset = 0;
  private later: Uint8Array[] = [];
  private available = 0;
  private sequence = 0;
  private parts: Uint8Array[] = [];
  private partsBytes = 0;
  private partsType: FrameType | 0 = 0;
  /** A long unit that has arrived completely, and the progress of concatenating it. */
  private joining: { readonly type: FrameType; readonly whole: Buffer; joined: number } | null = null;

  constructor(lane: Lane, limits: FrameLimits) {
    this.lane = lane;
    this.limits = limits;
  }

  /** Appends received bytes; they must not change afterwards. */
  push(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    if (this.available === 0) {
      this.current = bytes;
      this.offset = 0;
    } else {
      this.later.push(bytes);
    }
    this.available += bytes.length;
  }

  /** Whether `next` has more to do, although it returned null. */
  get isJoining(): boolean {
    return this.joining !== null;
  }

  /** The next whole unit, or null if its end has not arrived, or it is longer than `joinBytesMax`. @throws WireError */
  next(joinBytesMax: number = Number.POSITIVE_INFINITY): Unit | null {
    for (;;) {
      if (this.joining !== null) return this.join(joinBytesMax);
      if (!this.gather(frameHeaderBytes)) return null;
      const length = this.checkHeader();
      if (this.available < frameHeaderBytes + length) return null;
      const unit = this.takeFrame(length);
      if (unit !== null) return unit;
    }
  }

  /** Whether `count` bytes are buffered; if so, they are contiguous in `current` afterwards. */
  private gather(count: number): boolean {
    if (this.available < count) return false;
    if (this.current.length - this.offset >= count) return true;
    this.current = Buffer.concat([this.current.subarray(this.offset), ...this.later], this.available);
    this.offset = 0;
    this.later = [];
    return true;
  }

  private u32(position: number): number {
    const bytes = this.current;
    const at = this.offset + position;
    const low = (bytes[at] as number) | ((bytes[at + 1] as number) << 8) | ((bytes[at + 2] as number) << 16);
    return low + (bytes[at + 3] as number) * 0x1000000;
  }

  /** The payload's length. Everything that bounds memory is checked here, before the payload is waited for. */
  private checkHeader(): number {
    const length = this.u32(4);
    if (length > this.limits.frameBytesMax) {
      throw new WireError(
        "oversized",
        `a frame claims ${length} bytes; the limit is ${this.limits.frameBytesMax}`,
      );
    }
    const type = this.current[this.offset + 8] as number;
    const lane = this.current[this.offset + 9] as number;
    const flags = this.current[this.offset + 10] as number;
    const reserved = this.current[this.offset + 11] as number;
    if (type === 0 || type > typeMax) throw new WireError("bad-frame", `frame type ${type} is unknown`);
    if (lane !== this.lane) throw new WireError("bad-frame", `a frame of lane ${lane} on lane ${this.lane}`);
    if (flags > continuedFlag || reserved !== 0) throw new WireError("bad-frame", "unknown flags in a frame");
    return length;
  }

  private takeFrame(length: number): Unit | null {
    const checksum = this.u32(0);
    const sequence = this.u32(12);
    const type = this.current[this.offset + 8] as FrameType;
    const continued = this.current[this.offset + 10] === continuedFlag;
    const pieces = this.cut(frameHeaderBytes + length);
    const first = pieces[0] as Uint8Array;
    let sum = crc32(first, 0, checksumBytes);
    for (let at = 1; at < pieces.length; at++) sum = crc32(pieces[at] as Uint8Array, sum);
    if (sum !== checksum) {
      throw new WireError("corrupt", `the checksum of frame ${this.sequence} does not match`);
    }
    if (sequence !== this.sequence) {
      throw new WireError("bad-sequence", `frame ${sequence} arrived where ${this.sequence} was expected`);
    }
    this.sequence = nextSequence(sequence);
    pieces[0] = first.subarray(frameHeaderBytes);
    return this.assemble(type, continued, pieces, length);
  }

  /** Removes `count` buffered bytes without copying. Returns one or more pieces, the first as long as possible. */
  private cut(count: number): Uint8Array[] {
    const pieces: Uint8Array[] = [];
    this.available -= count;
    let left = count;
    for (;;) {
      const end = Math.min(this.current.length, this.offset + left);
      pieces.push(this.current.subarray(this.offset, end));
      left -= end - this.offset;
      this.offset = end;
      if (end === this.current.length && this.later.length > 0) {
        this.current = this.later.shift() as Uint8Array;
        this.offset = 0;
      }
      if (left === 0) return pieces;
    }
  }

  private assemble(
    type: FrameType,
    continued: boolean,
    pieces: readonly Uint8Array[],
    length: number,
  ): Unit | null {
    const belongs = this.partsType === type;
    if (!continued && !belongs) {
      const payload = pieces.length === 1 ? (pieces[0] as Uint8Array) : Buffer.concat(pieces, length);
      return { type, payload };
    }
    if (continued && this.partsType !== 0 && !belongs) {
      throw new WireError("bad-frame", "a unit begins inside another");
    }
    // Tiny parts would grow the list long before the limit is reached.
    if (continued && length < partBytesMin)
      throw new WireError("bad-frame", "a fragment of a unit is too small");
    this.partsType = type;
    this.partsBytes += length;
    if (this.partsBytes > this.limits.unitBytesMax) {
      throw new WireError("oversized", `a unit exceeds ${this.limits.unitBytesMax} bytes`);
    }
    this.parts.push(...pieces);
    if (continued) return null;
    this.partsType = 0;
    this.joining = { type, whole: Buffer.allocUnsafeSlow(this.partsBytes), joined: 0 };
    this.partsBytes = 0;
    this.parts.reverse();
    return null;
  }

  /** Puts the next parts of a long unit in their place; the unit, if they were the last. */
  private join(bytesMax: number): Unit | null {
    const joining = this.joining;
    if (joining === null) return null;
    const { type, whole } = joining;
    const end = joining.joined + bytesMax;
    while (joining.joined < Math.min(end, whole.length)) {
      const part = this.parts.pop() as Uint8Array;
      whole.set(part, joining.joined);
      joining.joined += part.length;
    }
    if (joining.joined < whole.length) return null;
    this.joining = null;
    this.parts = [];
    return { type, payload: whole };
  }
}

/** Whether a number names a lane. */
export function isLane(value: number): value is Lane {
  return value >= Lane.urgent && value <= Lane.snapshot;
}
