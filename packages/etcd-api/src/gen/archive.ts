// Generated from proto/archive.proto by scripts/generate.ts. Do not edit.

import type { MessageType, Mutable } from "../message-type.ts";
import type { Service } from "../service.ts";
import type { WireReader } from "../wire-reader.ts";
import { int64NumberSize, writeNumber } from "../wire-writer.ts";

export type WaitForArchiveRequest = {
  /** 0 stands for every write that was acknowledged before the call. */
  readonly revision: number;
};

/** Codec of {@link WaitForArchiveRequest}. */
export const WaitForArchiveRequest: MessageType<WaitForArchiveRequest> = {
  name: "quorate.archive.WaitForArchiveRequest",
  fields: [
    { name: "revision", jsonName: "revision", property: "revision", number: 1, kind: "int64", repeated: false, oneof: null, long: "clamped", values: null, message: null },
  ],
  create: createWaitForArchiveRequest,
  size: sizeWaitForArchiveRequest,
  write: writeWaitForArchiveRequest,
  read: readWaitForArchiveRequest,
};

/** A {@link WaitForArchiveRequest} of nothing but zeros, except what is given. */
export function createWaitForArchiveRequest(init?: Partial<WaitForArchiveRequest>): WaitForArchiveRequest {
  if (init === undefined) {
    return {
      revision: 0,
    };
  }
  return {
    revision: init.revision ?? 0,
  };
}

export function sizeWaitForArchiveRequest(message: WaitForArchiveRequest): number {
  let size = 0;
  if (message.revision !== 0) size += 1 + int64NumberSize(message.revision);
  return size;
}

export function writeWaitForArchiveRequest(message: WaitForArchiveRequest, target: Uint8Array, end: number): number {
  let at = end;
  if (message.revision !== 0) {
    at = writeNumber(target, at, message.revision);
    target[--at] = 8;
  }
  return at;
}

export function readWaitForArchiveRequest(reader: WireReader, message: WaitForArchiveRequest): void {
  const target = message as Mutable<WaitForArchiveRequest>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 8: {
        target.revision = reader.int64Clamped();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type WaitForArchiveResponse = {
  /** The last revision that is archived. */
  readonly revision: number;
};

/** Codec of {@link WaitForArchiveResponse}. */
export const WaitForArchiveResponse: MessageType<WaitForArchiveResponse> = {
  name: "quorate.archive.WaitForArchiveResponse",
  fields: [
    { name: "revision", jsonName: "revision", property: "revision", number: 1, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
  ],
  create: createWaitForArchiveResponse,
  size: sizeWaitForArchiveResponse,
  write: writeWaitForArchiveResponse,
  read: readWaitForArchiveResponse,
};

/** A {@link WaitForArchiveResponse} of nothing but zeros, except what is given. */
export function createWaitForArchiveResponse(init?: Partial<WaitForArchiveResponse>): WaitForArchiveResponse {
  if (init === undefined) {
    return {
      revision: 0,
    };
  }
  return {
    revision: init.revision ?? 0,
  };
}

export function sizeWaitForArchiveResponse(message: WaitForArchiveResponse): number {
  let size = 0;
  if (message.revision !== 0) size += 1 + int64NumberSize(message.revision);
  return size;
}

export function writeWaitForArchiveResponse(message: WaitForArchiveResponse, target: Uint8Array, end: number): number {
  let at = end;
  if (message.revision !== 0) {
    at = writeNumber(target, at, message.revision);
    target[--at] = 8;
  }
  return at;
}

export function readWaitForArchiveResponse(reader: WireReader, message: WaitForArchiveResponse): void {
  const target = message as Mutable<WaitForArchiveResponse>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 8: {
        target.revision = reader.int64Exact();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

/** The continuous backup of a cluster. */
export const archiveService = {
  name: "quorate.archive.Archive",
  methods: {
    wait: {
      name: "Wait",
      path: "/quorate.archive.Archive/Wait",
      request: WaitForArchiveRequest,
      response: WaitForArchiveResponse,
      clientStreams: false,
      serverStreams: false,
      gatewayPaths: ["/v3/archive/wait"],
    },
  },
} as const satisfies Service;
