// Generated from proto/counters.proto by scripts/generate.ts. Do not edit.

import type { MessageType, Mutable } from "../message-type.ts";
import type { Service } from "../service.ts";
import { type WireReader, noBytes } from "../wire-reader.ts";
import { delimitedSize, int64NumberSize, writeBytes, writeNumber, writeVarint } from "../wire-writer.ts";
import { ResponseHeader, createResponseHeader, readResponseHeader, sizeResponseHeader, writeResponseHeader } from "./header.ts";

export type Addition = {
  readonly key: Uint8Array;
  readonly amount: number;
};

/** Codec of {@link Addition}. */
export const Addition: MessageType<Addition> = {
  name: "quorate.counters.Addition",
  fields: [
    { name: "key", jsonName: "key", property: "key", number: 1, kind: "bytes", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "amount", jsonName: "amount", property: "amount", number: 2, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
  ],
  create: createAddition,
  size: sizeAddition,
  write: writeAddition,
  read: readAddition,
};

/** A {@link Addition} of nothing but zeros, except what is given. */
export function createAddition(init?: Partial<Addition>): Addition {
  if (init === undefined) {
    return {
      key: noBytes,
      amount: 0,
    };
  }
  return {
    key: init.key ?? noBytes,
    amount: init.amount ?? 0,
  };
}

export function sizeAddition(message: Addition): number {
  let size = 0;
  if (message.key.length !== 0) size += 1 + delimitedSize(message.key.length);
  if (message.amount !== 0) size += 1 + int64NumberSize(message.amount);
  return size;
}

export function writeAddition(message: Addition, target: Uint8Array, end: number): number {
  let at = end;
  if (message.amount !== 0) {
    at = writeNumber(target, at, message.amount);
    target[--at] = 16;
  }
  if (message.key.length !== 0) {
    at = writeBytes(target, at, message.key);
    target[--at] = 10;
  }
  return at;
}

export function readAddition(reader: WireReader, message: Addition): void {
  const target = message as Mutable<Addition>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.key = reader.bytes();
        break;
      }
      case 16: {
        target.amount = reader.int64Exact();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type AddRequest = {
  readonly additions: readonly Addition[];
};

/** Codec of {@link AddRequest}. */
export const AddRequest: MessageType<AddRequest> = {
  name: "quorate.counters.AddRequest",
  fields: [
    { name: "additions", jsonName: "additions", property: "additions", number: 1, kind: "message", repeated: true, oneof: null, long: null, values: null, message: () => Addition },
  ],
  create: createAddRequest,
  size: sizeAddRequest,
  write: writeAddRequest,
  read: readAddRequest,
};

/** A {@link AddRequest} of nothing but zeros, except what is given. */
export function createAddRequest(init?: Partial<AddRequest>): AddRequest {
  if (init === undefined) {
    return {
      additions: [],
    };
  }
  return {
    additions: init.additions ?? [],
  };
}

export function sizeAddRequest(message: AddRequest): number {
  let size = 0;
  for (const item of message.additions) size += 1 + delimitedSize(sizeAddition(item));
  return size;
}

export function writeAddRequest(message: AddRequest, target: Uint8Array, end: number): number {
  let at = end;
  for (let index = message.additions.length - 1; index >= 0; index--) {
    const stop = at;
    at = writeAddition(message.additions[index] as Addition, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 10;
  }
  return at;
}

export function readAddRequest(reader: WireReader, message: AddRequest): void {
  const target = message as Mutable<AddRequest>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        reader.element();
        const outer = reader.enter();
        const item = createAddition();
        readAddition(reader, item);
        target.additions.push(item);
        reader.leave(outer);
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type AdditionResult = {
  /** If neither flag is set, the key is unchanged, and the client must use a comparison. */
  readonly isAdded: boolean;
  /** The key is unchanged because another write came first. The client may repeat the addition. */
  readonly isOvertaken: boolean;
  /** The value before the addition. */
  readonly previous: number;
  /** A comparison of this key's value has just failed. The client should pause, so that the next one can succeed. */
  readonly isContended: boolean;
};

/** Codec of {@link AdditionResult}. */
export const AdditionResult: MessageType<AdditionResult> = {
  name: "quorate.counters.AdditionResult",
  fields: [
    { name: "is_added", jsonName: "isAdded", property: "isAdded", number: 1, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "is_overtaken", jsonName: "isOvertaken", property: "isOvertaken", number: 2, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "previous", jsonName: "previous", property: "previous", number: 3, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
    { name: "is_contended", jsonName: "isContended", property: "isContended", number: 4, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createAdditionResult,
  size: sizeAdditionResult,
  write: writeAdditionResult,
  read: readAdditionResult,
};

/** A {@link AdditionResult} of nothing but zeros, except what is given. */
export function createAdditionResult(init?: Partial<AdditionResult>): AdditionResult {
  if (init === undefined) {
    return {
      isAdded: false,
      isOvertaken: false,
      previous: 0,
      isContended: false,
    };
  }
  return {
    isAdded: init.isAdded ?? false,
    isOvertaken: init.isOvertaken ?? false,
    previous: init.previous ?? 0,
    isContended: init.isContended ?? false,
  };
}

export function sizeAdditionResult(message: AdditionResult): number {
  let size = 0;
  if (message.isAdded) size += 1 + 1;
  if (message.isOvertaken) size += 1 + 1;
  if (message.previous !== 0) size += 1 + int64NumberSize(message.previous);
  if (message.isContended) size += 1 + 1;
  return size;
}

export function writeAdditionResult(message: AdditionResult, target: Uint8Array, end: number): number {
  let at = end;
  if (message.isContended) {
    target[--at] = 1;
    target[--at] = 32;
  }
  if (message.previous !== 0) {
    at = writeNumber(target, at, message.previous);
    target[--at] = 24;
  }
  if (message.isOvertaken) {
    target[--at] = 1;
    target[--at] = 16;
  }
  if (message.isAdded) {
    target[--at] = 1;
    target[--at] = 8;
  }
  return at;
}

export function readAdditionResult(reader: WireReader, message: AdditionResult): void {
  const target = message as Mutable<AdditionResult>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 8: {
        target.isAdded = reader.bool();
        break;
      }
      case 16: {
        target.isOvertaken = reader.bool();
        break;
      }
      case 24: {
        target.previous = reader.int64Exact();
        break;
      }
      case 32: {
        target.isContended = reader.bool();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type AddResponse = {
  readonly header: ResponseHeader | null;
  /** In the order of the request. */
  readonly results: readonly AdditionResult[];
};

/** Codec of {@link AddResponse}. */
export const AddResponse: MessageType<AddResponse> = {
  name: "quorate.counters.AddResponse",
  fields: [
    { name: "header", jsonName: "header", property: "header", number: 1, kind: "message", repeated: false, oneof: null, long: null, values: null, message: () => ResponseHeader },
    { name: "results", jsonName: "results", property: "results", number: 2, kind: "message", repeated: true, oneof: null, long: null, values: null, message: () => AdditionResult },
  ],
  create: createAddResponse,
  size: sizeAddResponse,
  write: writeAddResponse,
  read: readAddResponse,
};

/** A {@link AddResponse} of nothing but zeros, except what is given. */
export function createAddResponse(init?: Partial<AddResponse>): AddResponse {
  if (init === undefined) {
    return {
      header: null,
      results: [],
    };
  }
  return {
    header: init.header ?? null,
    results: init.results ?? [],
  };
}

export function sizeAddResponse(message: AddResponse): number {
  let size = 0;
  if (message.header !== null) size += 1 + delimitedSize(sizeResponseHeader(message.header));
  for (const item of message.results) size += 1 + delimitedSize(sizeAdditionResult(item));
  return size;
}

export function writeAddResponse(message: AddResponse, target: Uint8Array, end: number): number {
  let at = end;
  for (let index = message.results.length - 1; index >= 0; index--) {
    const stop = at;
    at = writeAdditionResult(message.results[index] as AdditionResult, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 18;
  }
  if (message.header !== null) {
    const stop = at;
    at = writeResponseHeader(message.header, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 10;
  }
  return at;
}

export function readAddResponse(reader: WireReader, message: AddResponse): void {
  const target = message as Mutable<AddResponse>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        const outer = reader.enter();
        readResponseHeader(reader, (target.header ??= createResponseHeader()));
        reader.leave(outer);
        break;
      }
      case 18: {
        reader.element();
        const outer = reader.enter();
        const item = createAdditionResult();
        readAdditionResult(reader, item);
        target.results.push(item);
        reader.leave(outer);
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

/** Adds to counters without a race between their clients, which use etcd's comparison where the service is missing. Not published. */
export const countersService = {
  name: "quorate.counters.Counters",
  methods: {
    add: {
      name: "Add",
      path: "/quorate.counters.Counters/Add",
      request: AddRequest,
      response: AddResponse,
      clientStreams: false,
      serverStreams: false,
      gatewayPaths: [],
    },
  },
} as const satisfies Service;
