/**
 * The store requests that members exchange, and their encoding. The numbers are stable because members of different
 * versions interoperate. A member rejects requests that it does not know.
 */

import { ByteWriter, ByteReader as Reader } from "@quorate/foundation/bytes";
import { FormatError } from "@quorate/member";
import {
  type EncryptionAgreement,
  type EncryptionKeyName,
  type KvHash,
  readAgreement,
  writeAgreement,
} from "@quorate/store";

const ByteReader: new (bytes: Uint8Array) => Reader = Reader.bind(
  null,
  (message) => new FormatError(message),
);

/**
 * A service beside the store that exchanges requests with its counterparts in other members; `neighbour` is the
 * registry.
 */
export type Neighbour = "neighbour" | "dashboard" | "operator" | "archive" | "client-ports";

/** A request. */
export type StoreRequest =
  /** To the leader: renew these leases. */
  | { readonly kind: "renew"; readonly ids: readonly bigint[] }
  /** To the leader: how long does this lease last? */
  | { readonly kind: "lease-time"; readonly id: bigint }
  /** To any member: HashKV at a revision, after everything committed is applied. */
  | { readonly kind: "hash"; readonly revision: number }
  /** To any member: the running digest at the time when this revision was compacted. */
  | { readonly kind: "compact-digest"; readonly revision: number }
  /** From the leader: your hash at this revision differs from the majority's. The response is 1 if the member will repair itself. */
  | { readonly kind: "diverged"; readonly revision: number }
  /** To any member: whether it has this encryption key, and its view of the agreed encryption state. */
  | { readonly kind: "encryption"; readonly key: EncryptionKeyName }
  /** To the leader: your start record, once it is no longer due. */
  | { readonly kind: "start-record" }
  /** From a replica that has just started: your revision, or 0 while a skip to the clock may be due. */
  | { readonly kind: "settled-revision" }
  /** A request to a service that runs beside the store on another member. */
  | { readonly kind: Neighbour; readonly bytes: Uint8Array };

/** How long a lease lasts, by the leader; −1: no such lease. */
export type LeaseSeconds = { readonly remainingSeconds: number; readonly grantedSeconds: number };

const kinds = {
  renew: 1,
  "lease-time": 2,
  hash: 3,
  "compact-digest": 4,
  neighbour: 5,
  dashboard: 6,
  encryption: 7,
  operator: 8,
  diverged: 9,
  archive: 10,
  "start-record": 11,
  "settled-revision": 12,
  "client-ports": 13,
} as const;

/** Lease IDs per request: enough to share a round, and few enough not to delay an iteration. */
export const idsPerRequestMax = 1000;

/** Encodes a request. */
export function encodeStoreRequest(request: StoreRequest): Uint8Array {
  const writer = new ByteWriter().varint(kinds[request.kind]);
  switch (request.kind) {
    case "renew":
      writer.varint(request.ids.length);
      for (const id of request.ids) writeId(writer, id);
      break;
    case "lease-time":
      writeId(writer, request.id);
      break;
    case "neighbour":
    case "dashboard":
    case "operator":
    case "archive":
    case "client-ports":
      writer.raw(request.bytes);
      break;
    case "encryption":
      writer.text(request.key.id).block(request.key.check);
      break;
    case "start-record":
    case "settled-revision":
      break;
    default:
      writer.varint(request.revision);
  }
  return writer.copy();
}

/** Decodes a request; null for one of a kind that is not known. @throws FormatError */
export function decodeStoreRequest(bytes: Uint8Array): StoreRequest | null {
  const reader = new ByteReader(bytes);
  const kind = reader.varint();
  if (kind === kinds.renew) {
    const count = reader.varint();
    if (count > idsPerRequestMax) throw new FormatError(`${count} leases in one request`);
    return { kind: "renew", ids: Array.from({ length: count }, () => readId(reader)) };
  }
  if (kind === kinds["lease-time"]) return { kind: "lease-time", id: readId(reader) };
  if (kind === kinds["start-record"]) return { kind: "start-record" };
  if (kind === kinds["settled-revision"]) return { kind: "settled-revision" };
  if (kind === kinds.hash) return { kind: "hash", revision: reader.varint() };
  if (kind === kinds.diverged) return { kind: "diverged", revision: reader.varint() };
  if (kind === kinds.neighbour) return { kind: "neighbour", bytes: reader.rest() };
  if (kind === kinds.dashboard) return { kind: "dashboard", bytes: reader.rest() };
  if (kind === kinds.operator) return { kind: "operator", bytes: reader.rest() };
  if (kind === kinds.archive) return { kind: "archive", bytes: reader.rest() };
  if (kind === kinds["client-ports"]) return { kind: "client-ports", bytes: reader.rest() };
  if (kind === kinds["compact-digest"]) return { kind: "compact-digest", revision: reader.varint() };
  if (kind === kinds.encryption)
    return { kind: "encryption", key: { id: reader.exactText(), check: reader.keptBlock() } };
  return null;
}

/** A member's encryption status. */
export type EncryptionResponse = {
  readonly hasKey: boolean;
  readonly agreed: EncryptionAgreement | null;
  /** The earlier keys that it can restart and read all of its data without. */
  readonly spare: readonly string[];
};

export function encodeEncryptionAnswer({ hasKey, agreed, spare }: EncryptionResponse): Uint8Array {
  const writer = new ByteWriter().flag(hasKey).flag(agreed !== null);
  if (agreed !== null) writeAgreement(writer, agreed);
  writer.varint(spare.length);
  for (const id of spare) writer.text(id);
  return writer.copy();
}

/** @throws FormatError */
export function decodeEncryptionAnswer(bytes: Uint8Array): EncryptionResponse {
  const reader = new ByteReader(bytes);
  const answer = { hasKey: reader.flag(), agreed: reader.flag() ? readAgreement(reader) : null };
  const spare: string[] = [];
  for (let left = reader.varint(); left > 0; left--) spare.push(reader.exactText());
  return { ...answer, spare };
}

/** The response of a member that is not the leader, or has no result. */
const nothing = Uint8Array.of(0);

/** Encodes renewals; null if the receiver is not the leader. */
export function encodeRenewals(renewals: readonly number[] | null): Uint8Array {
  if (renewals === null) return nothing;
  const writer = new ByteWriter().varint(1).varint(renewals.length);
  // Add 1, because a lease that is being revoked is reported as −1.
  for (const renewal of renewals) writer.varint(renewal + 1);
  return writer.copy();
}

/** @throws FormatError */
export function decodeRenewals(bytes: Uint8Array): readonly number[] | null {
  const reader = new ByteReader(bytes);
  if (reader.varint() === 0) return null;
  const count = reader.varint();
  if (count > reader.remaining) throw new FormatError(`${count} renewals in ${reader.remaining} bytes`);
  return Array.from({ length: count }, () => reader.varint() - 1);
}

export function encodeLeaseSeconds(seconds: LeaseSeconds | null): Uint8Array {
  if (seconds === null) return nothing;
  return new ByteWriter()
    .varint(1)
    .varint(seconds.remainingSeconds + 1)
    .varint(seconds.grantedSeconds)
    .copy();
}

/** @throws FormatError */
export function decodeLeaseSeconds(bytes: Uint8Array): LeaseSeconds | null {
  const reader = new ByteReader(bytes);
  if (reader.varint() === 0) return null;
  return { remainingSeconds: reader.varint() - 1, grantedSeconds: reader.varint() };
}

export function encodeKvHash(hash: KvHash | null): Uint8Array {
  if (hash === null) return nothing;
  return new ByteWriter()
    .varint(1)
    .varint(hash.hash)
    .varint(hash.compactRevision + 1)
    .varint(hash.hashRevision)
    .varint(hash.resealings ?? 0)
    .copy();
}

/** @throws FormatError */
export function decodeKvHash(bytes: Uint8Array): KvHash | null {
  const reader = new ByteReader(bytes);
  if (reader.varint() === 0) return null;
  return {
    hash: reader.varint(),
    compactRevision: reader.varint() - 1,
    hashRevision: reader.varint(),
    resealings: reader.varint(),
  };
}

export function encodeDigest(digest: number | null): Uint8Array {
  return digest === null ? nothing : new ByteWriter().varint(1).varint(digest).copy();
}

/** @throws FormatError */
export function decodeDigest(bytes: Uint8Array): number | null {
  const reader = new ByteReader(bytes);
  return reader.varint() === 0 ? null : reader.varint();
}

const half = 0x1_0000_0000n;

function writeId(writer: ByteWriter, id: bigint): void {
  const unsigned = BigInt.asUintN(64, id);
  writer.varint(Number(unsigned / half)).varint(Number(unsigned % half));
}

function readId(reader: Reader): bigint {
  const high = BigInt(reader.varint());
  return BigInt.asIntN(64, high * half + BigInt(reader.varint()));
}

export function encodeRevision(revision: number): Uint8Array {
  return new ByteWriter().varint(revision).copy();
}

/** @throws FormatError */
export function decodeRevision(bytes: Uint8Array): number {
  return new ByteReader(bytes).varint();
}
