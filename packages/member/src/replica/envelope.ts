/**
 * The envelope: the format of a normal log entry's data.
 *
 * ```
 *  version·kind  (1 byte: version << 4 | kind)
 *  origin        varint member, varint nonce, varint serial      who responds to the caller when this is applied
 *  kind's fields
 *  payload       the rest
 * ```
 *
 * An empty entry is a leader's first in its term, or replaces a rejected membership change.
 */

import { ByteWriter, putBefore, Slab } from "@quorate/foundation/bytes";
import { ByteReader, FormatError } from "@quorate/foundation/record-reader";
import type { NodeId } from "@quorate/raft";

/** Identifies a proposal: its member, that member's incarnation, and a serial number. */
export type Origin = {
  readonly member: NodeId;
  /** Unique to each incarnation of the member. */
  readonly nonce: number;
  readonly serial: number;
};

/** The content of an entry. */
export type EnvelopeBody =
  /** A command for the state machine. */
  | { readonly kind: "command"; readonly payload: Uint8Array }
  /** A command that is executed once, however often it is proposed (thesis §6.3). */
  | {
      readonly kind: "session-command";
      readonly session: number;
      readonly number: number;
      readonly payload: Uint8Array;
    }
  /** Opens a session; its id is the entry's index. */
  | { readonly kind: "open-session" }
  | { readonly kind: "close-session"; readonly session: number }
  /** The leader has had contact with this member, which from now on may not return with an empty disk. */
  | { readonly kind: "member-active"; readonly id: NodeId }
  /** A member publishes its name and client URLs. */
  | {
      readonly kind: "publish-member";
      readonly id: NodeId;
      readonly name: string;
      readonly clientUrls: readonly string[];
    };

/** A decoded entry. */
export type Envelope = { readonly origin: Origin } & EnvelopeBody;

const version = 1;
const kinds = [
  "command",
  "session-command",
  "open-session",
  "close-session",
  "member-active",
  "publish-member",
] as const;

/** One writer for the fields of all envelopes: encoding is synchronous. */
const fields = new ByteWriter();

/** Encodes an entry's data. */
export function encodeEnvelope(origin: Origin, body: EnvelopeBody): Uint8Array {
  const writer = fields.reset();
  writer.varint((version << 4) | kinds.indexOf(body.kind));
  writer.varint(origin.member).varint(origin.nonce).varint(origin.serial);
  switch (body.kind) {
    case "command":
      return withPayload(writer, body.payload);
    case "session-command":
      return withPayload(writer.varint(body.session).varint(body.number), body.payload);
    case "open-session":
      break;
    case "close-session":
      writer.varint(body.session);
      break;
    case "member-active":
      writer.varint(body.id);
      break;
    case "publish-member":
      writer.varint(body.id).text(body.name).varint(body.clientUrls.length);
      for (const url of body.clientUrls) writer.text(url);
      break;
  }
  return writer.copy();
}

/** Memory for envelopes of up to so many bytes is shared: a buffer of its own for each costs more than all the rest of encoding it. */
const sharedBytesMax = 4096;
const slab = new Slab();

/** No other code writes to the result's memory. Entries of one slab enter and leave the log together. */
function withPayload(head: ByteWriter, payload: Uint8Array): Uint8Array {
  const length = head.length + payload.length;
  if (length > sharedBytesMax) return putBefore(head.view(), payload);
  const data = head.copyTo(slab.cut(length));
  data.set(payload, head.length);
  return data;
}

/**
 * Decodes an entry's data; the payload is a view of it.
 * @throws FormatError if another version or something else wrote it.
 */
export function decodeEnvelope(data: Uint8Array): Envelope {
  const reader = new ByteReader(data);
  const tag = reader.varint();
  if (tag >> 4 !== version) {
    throw new FormatError(
      `the entry has format ${tag >> 4}, but this member supports only ${version}; upgrade this member`,
    );
  }
  const kind = kinds[tag & 15];
  if (kind === undefined)
    throw new FormatError(`the entry has the unknown kind ${tag & 15}; upgrade this member`);
  const origin: Origin = { member: reader.varint(), nonce: reader.varint(), serial: reader.varint() };
  switch (kind) {
    case "command":
      return { origin, kind, payload: reader.rest() };
    case "session-command":
      return { origin, kind, session: reader.varint(), number: reader.varint(), payload: reader.rest() };
    case "open-session":
      return { origin, kind };
    case "close-session":
      return { origin, kind, session: reader.varint() };
    case "member-active":
      return { origin, kind, id: reader.varint() };
    case "publish-member":
      return { origin, kind, id: reader.varint(), name: reader.exactText(), clientUrls: readTexts(reader) };
  }
}

/** Allocates by the bytes that are present, never by the declared count. */
function readTexts(reader: ByteReader): string[] {
  const texts: string[] = [];
  for (let left = reader.varint(); left > 0; left--) texts.push(reader.exactText());
  return texts;
}
