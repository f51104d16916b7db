// Generated from proto/imports.proto by scripts/generate.ts. Do not edit.

import type { MessageType, Mutable } from "../message-type.ts";
import type { Service } from "../service.ts";
import type { WireReader } from "../wire-reader.ts";
import { delimitedSize, int64NumberSize, writeNumber, writeVarint } from "../wire-writer.ts";
import { ResponseHeader, createResponseHeader, readResponseHeader, sizeResponseHeader, writeResponseHeader } from "./header.ts";

export type SucceedRequest = {
  /** The revision at which the source was read. The cluster continues above it, and above the time in microseconds. */
  readonly sourceRevision: number;
  /** Whether the source may have run slots of schedules. At-most-once slots up to now are then skipped. */
  readonly skipsSlots: boolean;
};

/** Codec of {@link SucceedRequest}. */
export const SucceedRequest: MessageType<SucceedRequest> = {
  name: "quorate.imports.SucceedRequest",
  fields: [
    { name: "source_revision", jsonName: "sourceRevision", property: "sourceRevision", number: 1, kind: "int64", repeated: false, oneof: null, long: "clamped", values: null, message: null },
    { name: "skips_slots", jsonName: "skipsSlots", property: "skipsSlots", number: 2, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createSucceedRequest,
  size: sizeSucceedRequest,
  write: writeSucceedRequest,
  read: readSucceedRequest,
};

/** A {@link SucceedRequest} of nothing but zeros, except what is given. */
export function createSucceedRequest(init?: Partial<SucceedRequest>): SucceedRequest {
  if (init === undefined) {
    return {
      sourceRevision: 0,
      skipsSlots: false,
    };
  }
  return {
    sourceRevision: init.sourceRevision ?? 0,
    skipsSlots: init.skipsSlots ?? false,
  };
}

export function sizeSucceedRequest(message: SucceedRequest): number {
  let size = 0;
  if (message.sourceRevision !== 0) size += 1 + int64NumberSize(message.sourceRevision);
  if (message.skipsSlots) size += 1 + 1;
  return size;
}

export function writeSucceedRequest(message: SucceedRequest, target: Uint8Array, end: number): number {
  let at = end;
  if (message.skipsSlots) {
    target[--at] = 1;
    target[--at] = 16;
  }
  if (message.sourceRevision !== 0) {
    at = writeNumber(target, at, message.sourceRevision);
    target[--at] = 8;
  }
  return at;
}

export function readSucceedRequest(reader: WireReader, message: SucceedRequest): void {
  const target = message as Mutable<SucceedRequest>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 8: {
        target.sourceRevision = reader.int64Clamped();
        break;
      }
      case 16: {
        target.skipsSlots = reader.bool();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type SucceedResponse = {
  readonly header: ResponseHeader | null;
};

/** Codec of {@link SucceedResponse}. */
export const SucceedResponse: MessageType<SucceedResponse> = {
  name: "quorate.imports.SucceedResponse",
  fields: [
    { name: "header", jsonName: "header", property: "header", number: 1, kind: "message", repeated: false, oneof: null, long: null, values: null, message: () => ResponseHeader },
  ],
  create: createSucceedResponse,
  size: sizeSucceedResponse,
  write: writeSucceedResponse,
  read: readSucceedResponse,
};

/** A {@link SucceedResponse} of nothing but zeros, except what is given. */
export function createSucceedResponse(init?: Partial<SucceedResponse>): SucceedResponse {
  if (init === undefined) {
    return {
      header: null,
    };
  }
  return {
    header: init.header ?? null,
  };
}

export function sizeSucceedResponse(message: SucceedResponse): number {
  let size = 0;
  if (message.header !== null) size += 1 + delimitedSize(sizeResponseHeader(message.header));
  return size;
}

export function writeSucceedResponse(message: SucceedResponse, target: Uint8Array, end: number): number {
  let at = end;
  if (message.header !== null) {
    const stop = at;
    at = writeResponseHeader(message.header, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 10;
  }
  return at;
}

export function readSucceedResponse(reader: WireReader, message: SucceedResponse): void {
  const target = message as Mutable<SucceedResponse>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        const outer = reader.enter();
        readResponseHeader(reader, (target.header ??= createResponseHeader()));
        reader.leave(outer);
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

/** What an import needs beyond etcd's API. Not published. */
export const importsService = {
  name: "quorate.imports.Imports",
  methods: {
    succeed: {
      name: "Succeed",
      path: "/quorate.imports.Imports/Succeed",
      request: SucceedRequest,
      response: SucceedResponse,
      clientStreams: false,
      serverStreams: false,
      gatewayPaths: [],
    },
  },
} as const satisfies Service;
