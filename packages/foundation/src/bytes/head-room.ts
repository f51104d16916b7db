/**
 * Large byte strings with headroom for a prefix. Formats are nested: a command is in an envelope, which is in a
 * message. Each layer prepends a few bytes, and copying many megabytes to do so would block the event loop.
 */

import { lentBytesMin } from "./byte-writer.ts";

/** Enough for the heads of several formats. */
const roomBytes = 256;

/** Where the free room ends, in memory that has some: nothing of it is given away twice. */
const roomEnds = new WeakMap<ArrayBufferLike, number>();

/** New bytes, all zero, with room before them if they are so long that it is worth it. */
export function withHeadRoom(length: number): Uint8Array<ArrayBuffer> {
  if (length < lentBytesMin) return new Uint8Array(length);
  const memory = new ArrayBuffer(roomBytes + length);
  roomEnds.set(memory, roomBytes);
  return new Uint8Array(memory, roomBytes);
}

/**
 * Concatenates `head` and `bytes`. `bytes` is not copied if it has enough unused headroom; otherwise both are copied to
 * a new buffer. Pass `isFormerDone` if a head that was prepended to the same bytes earlier is no longer needed: it is
 * overwritten.
 */
export function putBefore(head: Uint8Array, bytes: Uint8Array, isFormerDone = false): Uint8Array {
  const { buffer, byteOffset, length } = bytes;
  const roomEnd = length < lentBytesMin ? undefined : roomEnds.get(buffer);
  const isFree = roomEnd !== undefined && (roomEnd === byteOffset || isFormerDone);
  if (!isFree || head.length > byteOffset) {
    const copy = withHeadRoom(head.length + length);
    copy.set(head);
    copy.set(bytes, head.length);
    return copy;
  }
  const start = byteOffset - head.length;
  roomEnds.set(buffer, Math.min(start, roomEnd));
  const whole = new Uint8Array(buffer, start, head.length + length);
  whole.set(head);
  return whole;
}
