/**
 * The numbers and encodings of the requests that members exchange outside of Raft.
 */

import { ByteWriter, putBefore } from "@quorate/foundation/bytes";
import {
  definiteError,
  indeterminateError,
  type MemberError,
  type MemberErrorCode,
} from "@quorate/foundation/member-error";
import { ByteReader } from "@quorate/foundation/record-reader";

/** Kinds of requests. The numbers are stable: members of different versions talk to each other. */
export const requestKind = {
  /** Put these entries into the log. */
  propose: 1,
  /** A liveness probe. */
  probe: 2,
  /** May I start with an empty disk? See `bootstrap.ts`. */
  freshness: 3,
  /** Do this for an administrator, as leader. */
  admin: 4,
  /** For the layer above; see `Member.request`. */
  application: 5,
  /** From a member with damaged data; see `repair/messages.ts`. */
  repair: 6,
  /** Where does your log end? See `tail-survey.ts`. */
  tail: 7,
  /** My removal is committed; see `removal-notice.ts`. */
  removal: 8,
  /** Whose last work do you still serve? The response is a {@link Drain}, as text. */
  drain: 9,
  /** Reports the sender's level of disk space; see `loop/disk-space/peer-levels.ts`. */
  room: 10,
} as const;

/** Whose last work a stopping member still serves: that of closing replicas that act as its `clients`, or its `own` application's. */
export type Drain = "clients" | "own" | "none";

/** Where proposals were put: consecutive entries of one term. */
export type Placement = { readonly index: number; readonly term: number };

/** The most that a length takes, and what a writer reserves for it. */
const lengthBytesMax = 8;

/** Short, frequent records share one writer, which is safe because encoding is synchronous. */
const shortRecords = new ByteWriter();
/** Longer messages get a writer of their own, so that the shared one stays small. */
const shortBytesMax = 4096;

/** Proposals for the leader of a term: they get into the log in that term, or never. */
export type Proposals = {
  readonly term: number;
  readonly batch: readonly Uint8Array[];
  /** The trace context. Members without a tracer skip it. */
  readonly carried?: Uint8Array;
};

/**
 * Encodes entries' data, and the term in which they are to be appended. A long one of this member's is not copied: the bytes
 * hold until it is encoded again.
 */
export function encodeProposals(
  term: number,
  batch: readonly Uint8Array[],
  carried: Uint8Array | null = null,
): Uint8Array {
  const [only] = batch;
  if (only !== undefined && batch.length === 1 && only.length > shortBytesMax && carried === null) {
    const head = shortRecords.reset().varint(term).varint(1).varint(only.length).view();
    return putBefore(head, only, true);
  }
  let bytesMax = 2 * lengthBytesMax;
  for (const data of batch) bytesMax += lengthBytesMax + data.length;
  const writer =
    bytesMax <= shortBytesMax ? shortRecords.reset() : new ByteWriter({ capacityBytes: bytesMax });
  writer.varint(term).varint(batch.length);
  for (const data of batch) writer.block(data);
  if (carried !== null) writer.raw(carried);
  return writer === shortRecords ? writer.copy() : writer.view();
}

/**
 * Decodes the entries' data. They share a copy of `bytes`, or `bytes` itself if its buffer holds little else.
 * @throws FormatError
 */
export function decodeProposals(bytes: Uint8Array): Proposals {
  const isAlone = bytes.length * 2 > bytes.buffer.byteLength;
  const reader = new ByteReader(isAlone ? bytes : bytes.slice());
  const term = reader.varint();
  const count = reader.varint();
  const batch: Uint8Array[] = [];
  for (let position = 0; position < count; position++) batch.push(reader.block());
  return reader.remaining === 0 ? { term, batch } : { term, batch, carried: reader.rest() };
}

/** Encodes the response to proposals: a placement or an error. */
export function encodePlacement(placement: Placement | MemberError): Uint8Array {
  if ("code" in placement) {
    return encodeError(placement);
  }
  return shortRecords.reset().varint(0).varint(placement.index).varint(placement.term).copy();
}

/** Decodes the response to proposals. @throws FormatError */
export function decodePlacement(bytes: Uint8Array): Placement | MemberError {
  const reader = new ByteReader(bytes);
  if (reader.varint() === 0) return { index: reader.varint(), term: reader.varint() };
  return decodeError(reader);
}

function encodeError({ definite, code, message }: MemberError): Uint8Array {
  return new ByteWriter()
    .varint(1)
    .varint(definite ? 1 : 0)
    .text(code)
    .text(message)
    .copy();
}

function decodeError(reader: ByteReader): MemberError {
  const isDefinite = reader.varint() === 1;
  const code = reader.exactText() as MemberErrorCode;
  const message = reader.exactText();
  return isDefinite ? definiteError(code, message) : indeterminateError(code, message);
}

/** Encodes the response to an application request, or its error. */
export function encodeReply(answer: Uint8Array | MemberError): Uint8Array {
  if (ArrayBuffer.isView(answer))
    return new ByteWriter({ capacityBytes: answer.length + 1 }).varint(0).raw(answer).copy();
  return encodeError(answer);
}

/** Decodes the response to an application request, as a view of `bytes`. @throws FormatError */
export function decodeReply(bytes: Uint8Array): Uint8Array | MemberError {
  const reader = new ByteReader(bytes);
  return reader.varint() === 0 ? reader.rest() : decodeError(reader);
}
