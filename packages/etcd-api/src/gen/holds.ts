// Generated from proto/holds.proto by scripts/generate.ts. Do not edit.

import type { MessageType, Mutable } from "../message-type.ts";
import type { Service } from "../service.ts";
import { type WireReader, noBytes } from "../wire-reader.ts";
import { delimitedSize, int64NumberSize, int64Size, writeBytes, writeLong, writeNumber, writeVarint } from "../wire-writer.ts";
import { LeaseKeepAliveRequest, LeaseKeepAliveResponse, createLeaseKeepAliveRequest, createLeaseKeepAliveResponse, readLeaseKeepAliveRequest, readLeaseKeepAliveResponse, sizeLeaseKeepAliveRequest, sizeLeaseKeepAliveResponse, writeLeaseKeepAliveRequest, writeLeaseKeepAliveResponse } from "./lease.ts";

export type RenewLeasesRequest = {
  readonly leases: readonly LeaseKeepAliveRequest[];
};

/** Codec of {@link RenewLeasesRequest}. */
export const RenewLeasesRequest: MessageType<RenewLeasesRequest> = {
  name: "quorate.holds.RenewLeasesRequest",
  fields: [
    { name: "leases", jsonName: "leases", property: "leases", number: 1, kind: "message", repeated: true, oneof: null, long: null, values: null, message: () => LeaseKeepAliveRequest },
  ],
  create: createRenewLeasesRequest,
  size: sizeRenewLeasesRequest,
  write: writeRenewLeasesRequest,
  read: readRenewLeasesRequest,
};

/** A {@link RenewLeasesRequest} of nothing but zeros, except what is given. */
export function createRenewLeasesRequest(init?: Partial<RenewLeasesRequest>): RenewLeasesRequest {
  if (init === undefined) {
    return {
      leases: [],
    };
  }
  return {
    leases: init.leases ?? [],
  };
}

export function sizeRenewLeasesRequest(message: RenewLeasesRequest): number {
  let size = 0;
  for (const item of message.leases) size += 1 + delimitedSize(sizeLeaseKeepAliveRequest(item));
  return size;
}

export function writeRenewLeasesRequest(message: RenewLeasesRequest, target: Uint8Array, end: number): number {
  let at = end;
  for (let index = message.leases.length - 1; index >= 0; index--) {
    const stop = at;
    at = writeLeaseKeepAliveRequest(message.leases[index] as LeaseKeepAliveRequest, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 10;
  }
  return at;
}

export function readRenewLeasesRequest(reader: WireReader, message: RenewLeasesRequest): void {
  const target = message as Mutable<RenewLeasesRequest>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        reader.element();
        const outer = reader.enter();
        const item = createLeaseKeepAliveRequest();
        readLeaseKeepAliveRequest(reader, item);
        target.leases.push(item);
        reader.leave(outer);
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type RenewLeasesResponse = {
  /** Without the leases that are being revoked, or that the caller may not renew. */
  readonly leases: readonly LeaseKeepAliveResponse[];
};

/** Codec of {@link RenewLeasesResponse}. */
export const RenewLeasesResponse: MessageType<RenewLeasesResponse> = {
  name: "quorate.holds.RenewLeasesResponse",
  fields: [
    { name: "leases", jsonName: "leases", property: "leases", number: 1, kind: "message", repeated: true, oneof: null, long: null, values: null, message: () => LeaseKeepAliveResponse },
  ],
  create: createRenewLeasesResponse,
  size: sizeRenewLeasesResponse,
  write: writeRenewLeasesResponse,
  read: readRenewLeasesResponse,
};

/** A {@link RenewLeasesResponse} of nothing but zeros, except what is given. */
export function createRenewLeasesResponse(init?: Partial<RenewLeasesResponse>): RenewLeasesResponse {
  if (init === undefined) {
    return {
      leases: [],
    };
  }
  return {
    leases: init.leases ?? [],
  };
}

export function sizeRenewLeasesResponse(message: RenewLeasesResponse): number {
  let size = 0;
  for (const item of message.leases) size += 1 + delimitedSize(sizeLeaseKeepAliveResponse(item));
  return size;
}

export function writeRenewLeasesResponse(message: RenewLeasesResponse, target: Uint8Array, end: number): number {
  let at = end;
  for (let index = message.leases.length - 1; index >= 0; index--) {
    const stop = at;
    at = writeLeaseKeepAliveResponse(message.leases[index] as LeaseKeepAliveResponse, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 10;
  }
  return at;
}

export function readRenewLeasesResponse(reader: WireReader, message: RenewLeasesResponse): void {
  const target = message as Mutable<RenewLeasesResponse>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        reader.element();
        const outer = reader.enter();
        const item = createLeaseKeepAliveResponse();
        readLeaseKeepAliveResponse(reader, item);
        target.leases.push(item);
        reader.leave(outer);
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type ReleaseHoldRequest = {
  readonly id: bigint;
  readonly key: Uint8Array;
  readonly createRevision: number;
};

/** Codec of {@link ReleaseHoldRequest}. */
export const ReleaseHoldRequest: MessageType<ReleaseHoldRequest> = {
  name: "quorate.holds.ReleaseHoldRequest",
  fields: [
    { name: "ID", jsonName: "ID", property: "id", number: 1, kind: "int64", repeated: false, oneof: null, long: "id", values: null, message: null },
    { name: "key", jsonName: "key", property: "key", number: 2, kind: "bytes", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "create_revision", jsonName: "createRevision", property: "createRevision", number: 3, kind: "int64", repeated: false, oneof: null, long: "clamped", values: null, message: null },
  ],
  create: createReleaseHoldRequest,
  size: sizeReleaseHoldRequest,
  write: writeReleaseHoldRequest,
  read: readReleaseHoldRequest,
};

/** A {@link ReleaseHoldRequest} of nothing but zeros, except what is given. */
export function createReleaseHoldRequest(init?: Partial<ReleaseHoldRequest>): ReleaseHoldRequest {
  if (init === undefined) {
    return {
      id: 0n,
      key: noBytes,
      createRevision: 0,
    };
  }
  return {
    id: init.id ?? 0n,
    key: init.key ?? noBytes,
    createRevision: init.createRevision ?? 0,
  };
}

export function sizeReleaseHoldRequest(message: ReleaseHoldRequest): number {
  let size = 0;
  if (message.id !== 0n) size += 1 + int64Size(message.id);
  if (message.key.length !== 0) size += 1 + delimitedSize(message.key.length);
  if (message.createRevision !== 0) size += 1 + int64NumberSize(message.createRevision);
  return size;
}

export function writeReleaseHoldRequest(message: ReleaseHoldRequest, target: Uint8Array, end: number): number {
  let at = end;
  if (message.createRevision !== 0) {
    at = writeNumber(target, at, message.createRevision);
    target[--at] = 24;
  }
  if (message.key.length !== 0) {
    at = writeBytes(target, at, message.key);
    target[--at] = 18;
  }
  if (message.id !== 0n) {
    at = writeLong(target, at, message.id);
    target[--at] = 8;
  }
  return at;
}

export function readReleaseHoldRequest(reader: WireReader, message: ReleaseHoldRequest): void {
  const target = message as Mutable<ReleaseHoldRequest>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 8: {
        target.id = reader.int64();
        break;
      }
      case 18: {
        target.key = reader.bytes();
        break;
      }
      case 24: {
        target.createRevision = reader.int64Clamped();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type ReleaseHoldResponse = {
  /** Whether the key with that create revision had been deleted before the revocation. */
  readonly wasGone: boolean;
};

/** Codec of {@link ReleaseHoldResponse}. */
export const ReleaseHoldResponse: MessageType<ReleaseHoldResponse> = {
  name: "quorate.holds.ReleaseHoldResponse",
  fields: [
    { name: "was_gone", jsonName: "wasGone", property: "wasGone", number: 1, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createReleaseHoldResponse,
  size: sizeReleaseHoldResponse,
  write: writeReleaseHoldResponse,
  read: readReleaseHoldResponse,
};

/** A {@link ReleaseHoldResponse} of nothing but zeros, except what is given. */
export function createReleaseHoldResponse(init?: Partial<ReleaseHoldResponse>): ReleaseHoldResponse {
  if (init === undefined) {
    return {
      wasGone: false,
    };
  }
  return {
    wasGone: init.wasGone ?? false,
  };
}

export function sizeReleaseHoldResponse(message: ReleaseHoldResponse): number {
  let size = 0;
  if (message.wasGone) size += 1 + 1;
  return size;
}

export function writeReleaseHoldResponse(message: ReleaseHoldResponse, target: Uint8Array, end: number): number {
  let at = end;
  if (message.wasGone) {
    target[--at] = 1;
    target[--at] = 8;
  }
  return at;
}

export function readReleaseHoldResponse(reader: WireReader, message: ReleaseHoldResponse): void {
  const target = message as Mutable<ReleaseHoldResponse>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 8: {
        target.wasGone = reader.bool();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

/** Cheaper forms of lease calls, for the clients of join(). Not published. */
export const holdsService = {
  name: "quorate.holds.Holds",
  methods: {
    renew: {
      name: "Renew",
      path: "/quorate.holds.Holds/Renew",
      request: RenewLeasesRequest,
      response: RenewLeasesResponse,
      clientStreams: false,
      serverStreams: false,
      gatewayPaths: [],
    },
    release: {
      name: "Release",
      path: "/quorate.holds.Holds/Release",
      request: ReleaseHoldRequest,
      response: ReleaseHoldResponse,
      clientStreams: false,
      serverStreams: false,
      gatewayPaths: [],
    },
  },
} as const satisfies Service;
