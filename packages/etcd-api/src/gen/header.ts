// Generated from proto/header.proto by scripts/generate.ts. Do not edit.

import type { MessageType, Mutable } from "../message-type.ts";
import type { WireReader } from "../wire-reader.ts";
import { int64NumberSize, uint64NumberSize, uint64Size, writeLong, writeNumber, writeVarint } from "../wire-writer.ts";

/** The header of every response of the store: which member responded, and at which revision. */
export type ResponseHeader = {
  /** The cluster; any 64 bits. */
  readonly clusterId: bigint;
  /** The responding member; any 64 bits. */
  readonly memberId: bigint;
  /** The store's revision at the time of the response; 0 if the operation does not use the store. */
  readonly revision: number;
  /** Raft term of the member. */
  readonly raftTerm: number;
  /** Quorate's extension, which JSON omits: the time of the latest start that may have lost writes, in milliseconds since 1970. 1: none. 0: unknown. */
  readonly lostUntilMs: number;
};

/** Codec of {@link ResponseHeader}. */
export const ResponseHeader: MessageType<ResponseHeader> = {
  name: "etcdserverpb.ResponseHeader",
  fields: [
    { name: "cluster_id", jsonName: "clusterId", property: "clusterId", number: 1, kind: "uint64", repeated: false, oneof: null, long: "id", values: null, message: null },
    { name: "member_id", jsonName: "memberId", property: "memberId", number: 2, kind: "uint64", repeated: false, oneof: null, long: "id", values: null, message: null },
    { name: "revision", jsonName: "revision", property: "revision", number: 3, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
    { name: "raft_term", jsonName: "raftTerm", property: "raftTerm", number: 4, kind: "uint64", repeated: false, oneof: null, long: "exact", values: null, message: null },
  ],
  create: createResponseHeader,
  size: sizeResponseHeader,
  write: writeResponseHeader,
  read: readResponseHeader,
};

/** A {@link ResponseHeader} of nothing but zeros, except what is given. */
export function createResponseHeader(init?: Partial<ResponseHeader>): ResponseHeader {
  if (init === undefined) {
    return {
      clusterId: 0n,
      memberId: 0n,
      revision: 0,
      raftTerm: 0,
      lostUntilMs: 0,
    };
  }
  return {
    clusterId: init.clusterId ?? 0n,
    memberId: init.memberId ?? 0n,
    revision: init.revision ?? 0,
    raftTerm: init.raftTerm ?? 0,
    lostUntilMs: init.lostUntilMs ?? 0,
  };
}

export function sizeResponseHeader(message: ResponseHeader): number {
  let size = 0;
  if (message.clusterId !== 0n) size += 1 + uint64Size(message.clusterId);
  if (message.memberId !== 0n) size += 1 + uint64Size(message.memberId);
  if (message.revision !== 0) size += 1 + int64NumberSize(message.revision);
  if (message.raftTerm !== 0) size += 1 + uint64NumberSize(message.raftTerm);
  if (message.lostUntilMs !== 0) size += 2 + int64NumberSize(message.lostUntilMs);
  return size;
}

export function writeResponseHeader(message: ResponseHeader, target: Uint8Array, end: number): number {
  let at = end;
  if (message.lostUntilMs !== 0) {
    at = writeNumber(target, at, message.lostUntilMs);
    at = writeVarint(target, at, 8000);
  }
  if (message.raftTerm !== 0) {
    at = writeNumber(target, at, message.raftTerm);
    target[--at] = 32;
  }
  if (message.revision !== 0) {
    at = writeNumber(target, at, message.revision);
    target[--at] = 24;
  }
  if (message.memberId !== 0n) {
    at = writeLong(target, at, message.memberId);
    target[--at] = 16;
  }
  if (message.clusterId !== 0n) {
    at = writeLong(target, at, message.clusterId);
    target[--at] = 8;
  }
  return at;
}

export function readResponseHeader(reader: WireReader, message: ResponseHeader): void {
  const target = message as Mutable<ResponseHeader>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 8: {
        target.clusterId = reader.uint64();
        break;
      }
      case 16: {
        target.memberId = reader.uint64();
        break;
      }
      case 24: {
        target.revision = reader.int64Exact();
        break;
      }
      case 32: {
        target.raftTerm = reader.uint64Exact();
        break;
      }
      case 8000: {
        target.lostUntilMs = reader.int64Exact();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}
