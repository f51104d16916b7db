/**
 * Trace notes between members' tracers. A note assigns the message that follows it to a span.
 */

import type { Context, SpanContext } from "@opentelemetry/api";
import { ByteReader, ByteWriter } from "@quorate/foundation/bytes";
import type { MessageType } from "@quorate/raft";
import { contextBytes, readContext, writeContext } from "./trace-context.ts";

/** Which message, and its span. */
export type PeerNote = {
  readonly type: MessageType;
  /** The index of an append or snapshot, the number of a read, or the term of a vote. */
  readonly number: number;
  readonly context: Context;
};

const writer = new ByteWriter();

/** Encodes one. */
export function encodeNote(type: MessageType, number: number, context: SpanContext): Uint8Array {
  writer.reset().u8(type).varint(number);
  writeContext(writer, context);
  return writer.copy();
}

/** Decodes one; null if it is of a later version, or broken: it is only about traces. */
export function decodeNote(bytes: Uint8Array): PeerNote | null {
  try {
    const reader = new ByteReader((message) => new RangeError(message), bytes);
    const type = reader.u8() as MessageType;
    const number = reader.varint();
    const context = readContext(reader.view(contextBytes));
    return context === null ? null : { type, number, context };
  } catch (error) {
    if (error instanceof RangeError) return null;
    throw error;
  }
}
