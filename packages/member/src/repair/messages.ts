/**
 * The requests with which a member repairs itself, and their responses. The numbers are stable.
 */

import { ByteWriter } from "@quorate/foundation/bytes";
import { ByteReader, FormatError } from "@quorate/foundation/record-reader";
import { type Entry, type EntryType, makeEntry } from "@quorate/raft";
import type { LogStart } from "@quorate/storage";
import type { Link, LogFragment } from "./log-chain.ts";

/** The most that one response holds, apart from a last entry that exceeds it. */
export const responseBytesMax = 1024 * 1024;
export const responseEntriesMax = 2000;

export type RepairRequest =
  | { readonly kind: "status" }
  /** Up to `count` entries that end at a link. */
  | { readonly kind: "entries"; readonly link: Link; readonly count: number }
  /** The identity of a full snapshot of at least this index. The peer starts to take one if it has none. */
  | { readonly kind: "offer"; readonly atLeast: number }
  | { readonly kind: "chunk"; readonly snapshot: LogStart; readonly offset: number }
  /** For the peer's `StateReconstructor`. */
  | { readonly kind: "reconstruct"; readonly bytes: Uint8Array };

export type RepairStatus = {
  readonly incarnation: number;
  /** `reconstructing`: under repair, with a damaged copy of the state. */
  readonly stage: (typeof stages)[number];
  /** 0 unless it is running. */
  readonly applied: number;
  /** From a leader, the end of its log, which is of its own term. */
  readonly leaderLast: LogStart | null;
};

const kinds = ["status", "entries", "offer", "chunk", "reconstruct"] as const;
const stages = ["running", "repairing", "reconstructing"] as const;

/** `incarnation` is the requester's, or null if it has lost that too. */
export function encodeRepairRequest(request: RepairRequest, incarnation: number | null): Uint8Array {
  const writer = new ByteWriter().varint(kinds.indexOf(request.kind)).flag(incarnation !== null);
  writer.varint(incarnation ?? 0);
  if (request.kind === "entries")
    putPlace(writer, request.link).varint(request.link.nextTerm).varint(request.count);
  else if (request.kind === "offer") writer.varint(request.atLeast);
  else if (request.kind === "chunk") putPlace(writer, request.snapshot).varint(request.offset);
  else if (request.kind === "reconstruct") writer.raw(request.bytes);
  return writer.copy();
}

/** @throws FormatError, also if the requester has data of another cluster incarnation than `incarnation` */
export function decodeRepairRequest(bytes: Uint8Array, incarnation: number): RepairRequest {
  const reader = new ByteReader(bytes);
  const kind = kinds[reader.varint()];
  const isKnown = reader.flag();
  if (reader.varint() !== incarnation && isKnown)
    throw new FormatError("its data is from another bootstrap of this cluster");
  switch (kind) {
    case "status":
      return { kind };
    case "entries":
      return { kind, link: { ...getPlace(reader), nextTerm: reader.varint() }, count: reader.varint() };
    case "offer":
      return { kind, atLeast: reader.varint() };
    case "chunk":
      return { kind, snapshot: getPlace(reader), offset: reader.varint() };
    case "reconstruct":
      return { kind, bytes: reader.rest() };
    default:
      throw new FormatError("it does not support that repair request; upgrade it");
  }
}

export function encodeRepairStatus({ incarnation, stage, applied, leaderLast }: RepairStatus): Uint8Array {
  const writer = new ByteWriter().varint(incarnation).varint(stages.indexOf(stage)).varint(applied);
  return writer.raw(encodePlace(leaderLast)).copy();
}

/** @throws FormatError */
export function decodeRepairStatus(bytes: Uint8Array): RepairStatus {
  const reader = new ByteReader(bytes);
  const incarnation = reader.varint();
  const stage = stages[reader.varint()] ?? "repairing";
  return { incarnation, stage, applied: reader.varint(), leaderLast: decodePlace(reader.rest()) };
}

/** A snapshot, and the term that its owner is in. */
export type SnapshotOffer = LogStart & { readonly ownerTerm: number };

export function encodeOffer(offer: SnapshotOffer | null): Uint8Array {
  return offer === null
    ? new Uint8Array(0)
    : putPlace(new ByteWriter(), offer).varint(offer.ownerTerm).copy();
}

/** @throws FormatError */
export function decodeOffer(bytes: Uint8Array): SnapshotOffer | null {
  const reader = new ByteReader(bytes);
  return bytes.length === 0 ? null : { ...getPlace(reader), ownerTerm: reader.varint() };
}

/** Null is no bytes, here as in an offer and a fragment. */
function encodePlace(place: LogStart | null): Uint8Array {
  return place === null ? new Uint8Array(0) : putPlace(new ByteWriter(), place).copy();
}

/** @throws FormatError */
function decodePlace(bytes: Uint8Array): LogStart | null {
  return bytes.length === 0 ? null : getPlace(new ByteReader(bytes));
}

export function encodeFragment(fragment: LogFragment | null): Uint8Array {
  if (fragment === null) return new Uint8Array(0);
  const writer = putPlace(new ByteWriter(), fragment.before);
  for (const { type, term, data } of fragment.entries) writer.varint(type).varint(term).block(data);
  return writer.copy();
}

/** @throws FormatError, also if the fragment does not end at `link` or adds nothing to it */
export function decodeFragment(bytes: Uint8Array, link: Link): LogFragment | null {
  if (bytes.length === 0) return null;
  const reader = new ByteReader(bytes);
  const before = getPlace(reader);
  const entries: Entry[] = [];
  let { index, term } = before;
  while (reader.remaining > 0) {
    const type = reader.varint();
    const next = reader.varint();
    if (type > 2 || next < Math.max(term, 1)) throw new FormatError("an entry has an invalid type or term");
    term = next;
    entries.push(makeEntry(type as EntryType, term, ++index, reader.block().slice()));
  }
  const fits = link.term === 0 ? term > 0 && term <= link.nextTerm : term === link.term && entries.length > 0;
  if (index !== link.index || !fits) throw new FormatError("the entries are not the requested ones");
  return { before, entries };
}

function putPlace(writer: ByteWriter, { index, term }: LogStart): ByteWriter {
  return writer.varint(index).varint(term);
}

function getPlace(reader: ByteReader): LogStart {
  return { index: reader.varint(), term: reader.varint() };
}
