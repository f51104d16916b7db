// Generated from proto/encryption.proto by scripts/generate.ts. Do not edit.

import type { MessageType, Mutable } from "../message-type.ts";
import type { Service } from "../service.ts";
import { type WireReader, noBytes } from "../wire-reader.ts";
import { delimitedSize, int32Size, stringSize, writeBytes, writeNumber, writeString, writeVarint } from "../wire-writer.ts";

export type EncryptionStatusRequest = Record<string, never>;

/** Codec of {@link EncryptionStatusRequest}. */
export const EncryptionStatusRequest: MessageType<EncryptionStatusRequest> = {
  name: "quorate.encryption.EncryptionStatusRequest",
  fields: [],
  create: createEncryptionStatusRequest,
  size: sizeEncryptionStatusRequest,
  write: writeEncryptionStatusRequest,
  read: readEncryptionStatusRequest,
};

/** A {@link EncryptionStatusRequest} of nothing but zeros, except what is given. */
export function createEncryptionStatusRequest(_init?: Partial<EncryptionStatusRequest>): EncryptionStatusRequest {
  return {};
}

export function sizeEncryptionStatusRequest(_message: EncryptionStatusRequest): number {
  return 0;
}

export function writeEncryptionStatusRequest(_message: EncryptionStatusRequest, _target: Uint8Array, end: number): number {
  return end;
}

export function readEncryptionStatusRequest(reader: WireReader, _message: EncryptionStatusRequest): void {
  while (reader.position < reader.end) reader.skip(reader.tag());
}

/** A key that values were encrypted with. */
export type EncryptionKey = {
  readonly id: string;
  /** Whether values may remain that only this key decrypts. */
  readonly needed: boolean;
  /** Whether the responding member has this key. */
  readonly here: boolean;
  /** Whether it is needed only for restoring earlier moments from the archive. */
  readonly archived: boolean;
};

/** Codec of {@link EncryptionKey}. */
export const EncryptionKey: MessageType<EncryptionKey> = {
  name: "quorate.encryption.EncryptionKey",
  fields: [
    { name: "id", jsonName: "id", property: "id", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "needed", jsonName: "needed", property: "needed", number: 2, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "here", jsonName: "here", property: "here", number: 3, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "archived", jsonName: "archived", property: "archived", number: 4, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createEncryptionKey,
  size: sizeEncryptionKey,
  write: writeEncryptionKey,
  read: readEncryptionKey,
};

/** A {@link EncryptionKey} of nothing but zeros, except what is given. */
export function createEncryptionKey(init?: Partial<EncryptionKey>): EncryptionKey {
  if (init === undefined) {
    return {
      id: "",
      needed: false,
      here: false,
      archived: false,
    };
  }
  return {
    id: init.id ?? "",
    needed: init.needed ?? false,
    here: init.here ?? false,
    archived: init.archived ?? false,
  };
}

export function sizeEncryptionKey(message: EncryptionKey): number {
  let size = 0;
  if (message.id !== "") size += 1 + stringSize(message.id);
  if (message.needed) size += 1 + 1;
  if (message.here) size += 1 + 1;
  if (message.archived) size += 1 + 1;
  return size;
}

export function writeEncryptionKey(message: EncryptionKey, target: Uint8Array, end: number): number {
  let at = end;
  if (message.archived) {
    target[--at] = 1;
    target[--at] = 32;
  }
  if (message.here) {
    target[--at] = 1;
    target[--at] = 24;
  }
  if (message.needed) {
    target[--at] = 1;
    target[--at] = 16;
  }
  if (message.id !== "") {
    at = writeString(target, at, message.id);
    target[--at] = 10;
  }
  return at;
}

export function readEncryptionKey(reader: WireReader, message: EncryptionKey): void {
  const target = message as Mutable<EncryptionKey>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.id = reader.string();
        break;
      }
      case 16: {
        target.needed = reader.bool();
        break;
      }
      case 24: {
        target.here = reader.bool();
        break;
      }
      case 32: {
        target.archived = reader.bool();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type EncryptionStatusResponse = {
  /** Keys that begin with one of these have their values encrypted. */
  readonly prefixes: readonly Uint8Array[];
  /** Every key that was ever used; the last one encrypts new values. */
  readonly keys: readonly EncryptionKey[];
  /** Whether all values that are kept are encrypted by the last key. */
  readonly complete: boolean;
  /** The number of old values that the member has re-encrypted since it started. */
  readonly resealed: number;
  /** Why the member's encryption settings are not in effect yet; empty if nothing blocks them. */
  readonly obstacle: string;
};

/** Codec of {@link EncryptionStatusResponse}. */
export const EncryptionStatusResponse: MessageType<EncryptionStatusResponse> = {
  name: "quorate.encryption.EncryptionStatusResponse",
  fields: [
    { name: "prefixes", jsonName: "prefixes", property: "prefixes", number: 1, kind: "bytes", repeated: true, oneof: null, long: null, values: null, message: null },
    { name: "keys", jsonName: "keys", property: "keys", number: 2, kind: "message", repeated: true, oneof: null, long: null, values: null, message: () => EncryptionKey },
    { name: "complete", jsonName: "complete", property: "complete", number: 3, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "resealed", jsonName: "resealed", property: "resealed", number: 4, kind: "int32", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "obstacle", jsonName: "obstacle", property: "obstacle", number: 5, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createEncryptionStatusResponse,
  size: sizeEncryptionStatusResponse,
  write: writeEncryptionStatusResponse,
  read: readEncryptionStatusResponse,
};

/** A {@link EncryptionStatusResponse} of nothing but zeros, except what is given. */
export function createEncryptionStatusResponse(init?: Partial<EncryptionStatusResponse>): EncryptionStatusResponse {
  if (init === undefined) {
    return {
      prefixes: [],
      keys: [],
      complete: false,
      resealed: 0,
      obstacle: "",
    };
  }
  return {
    prefixes: init.prefixes ?? [],
    keys: init.keys ?? [],
    complete: init.complete ?? false,
    resealed: init.resealed ?? 0,
    obstacle: init.obstacle ?? "",
  };
}

export function sizeEncryptionStatusResponse(message: EncryptionStatusResponse): number {
  let size = 0;
  for (const item of message.prefixes) size += 1 + delimitedSize(item.length);
  for (const item of message.keys) size += 1 + delimitedSize(sizeEncryptionKey(item));
  if (message.complete) size += 1 + 1;
  if (message.resealed !== 0) size += 1 + int32Size(message.resealed);
  if (message.obstacle !== "") size += 1 + stringSize(message.obstacle);
  return size;
}

export function writeEncryptionStatusResponse(message: EncryptionStatusResponse, target: Uint8Array, end: number): number {
  let at = end;
  if (message.obstacle !== "") {
    at = writeString(target, at, message.obstacle);
    target[--at] = 42;
  }
  if (message.resealed !== 0) {
    at = writeNumber(target, at, message.resealed);
    target[--at] = 32;
  }
  if (message.complete) {
    target[--at] = 1;
    target[--at] = 24;
  }
  for (let index = message.keys.length - 1; index >= 0; index--) {
    const stop = at;
    at = writeEncryptionKey(message.keys[index] as EncryptionKey, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 18;
  }
  for (let index = message.prefixes.length - 1; index >= 0; index--) {
    at = writeBytes(target, at, message.prefixes[index] as Uint8Array);
    target[--at] = 10;
  }
  return at;
}

export function readEncryptionStatusResponse(reader: WireReader, message: EncryptionStatusResponse): void {
  const target = message as Mutable<EncryptionStatusResponse>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        reader.element();
        target.prefixes.push(reader.bytes());
        break;
      }
      case 18: {
        reader.element();
        const outer = reader.enter();
        const item = createEncryptionKey();
        readEncryptionKey(reader, item);
        target.keys.push(item);
        reader.leave(outer);
        break;
      }
      case 24: {
        target.complete = reader.bool();
        break;
      }
      case 32: {
        target.resealed = reader.int32();
        break;
      }
      case 42: {
        target.obstacle = reader.string();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

/** A value with the key that it is stored under. */
export type KeyedValue = {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
};

/** Codec of {@link KeyedValue}. */
export const KeyedValue: MessageType<KeyedValue> = {
  name: "quorate.encryption.KeyedValue",
  fields: [
    { name: "key", jsonName: "key", property: "key", number: 1, kind: "bytes", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "value", jsonName: "value", property: "value", number: 2, kind: "bytes", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createKeyedValue,
  size: sizeKeyedValue,
  write: writeKeyedValue,
  read: readKeyedValue,
};

/** A {@link KeyedValue} of nothing but zeros, except what is given. */
export function createKeyedValue(init?: Partial<KeyedValue>): KeyedValue {
  if (init === undefined) {
    return {
      key: noBytes,
      value: noBytes,
    };
  }
  return {
    key: init.key ?? noBytes,
    value: init.value ?? noBytes,
  };
}

export function sizeKeyedValue(message: KeyedValue): number {
  let size = 0;
  if (message.key.length !== 0) size += 1 + delimitedSize(message.key.length);
  if (message.value.length !== 0) size += 1 + delimitedSize(message.value.length);
  return size;
}

export function writeKeyedValue(message: KeyedValue, target: Uint8Array, end: number): number {
  let at = end;
  if (message.value.length !== 0) {
    at = writeBytes(target, at, message.value);
    target[--at] = 18;
  }
  if (message.key.length !== 0) {
    at = writeBytes(target, at, message.key);
    target[--at] = 10;
  }
  return at;
}

export function readKeyedValue(reader: WireReader, message: KeyedValue): void {
  const target = message as Mutable<KeyedValue>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.key = reader.bytes();
        break;
      }
      case 18: {
        target.value = reader.bytes();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type SealRequest = {
  readonly values: readonly KeyedValue[];
};

/** Codec of {@link SealRequest}. */
export const SealRequest: MessageType<SealRequest> = {
  name: "quorate.encryption.SealRequest",
  fields: [
    { name: "values", jsonName: "values", property: "values", number: 1, kind: "message", repeated: true, oneof: null, long: null, values: null, message: () => KeyedValue },
  ],
  create: createSealRequest,
  size: sizeSealRequest,
  write: writeSealRequest,
  read: readSealRequest,
};

/** A {@link SealRequest} of nothing but zeros, except what is given. */
export function createSealRequest(init?: Partial<SealRequest>): SealRequest {
  if (init === undefined) {
    return {
      values: [],
    };
  }
  return {
    values: init.values ?? [],
  };
}

export function sizeSealRequest(message: SealRequest): number {
  let size = 0;
  for (const item of message.values) size += 1 + delimitedSize(sizeKeyedValue(item));
  return size;
}

export function writeSealRequest(message: SealRequest, target: Uint8Array, end: number): number {
  let at = end;
  for (let index = message.values.length - 1; index >= 0; index--) {
    const stop = at;
    at = writeKeyedValue(message.values[index] as KeyedValue, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 10;
  }
  return at;
}

export function readSealRequest(reader: WireReader, message: SealRequest): void {
  const target = message as Mutable<SealRequest>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        reader.element();
        const outer = reader.enter();
        const item = createKeyedValue();
        readKeyedValue(reader, item);
        target.values.push(item);
        reader.leave(outer);
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type SealResponse = {
  /** In the order of the request. */
  readonly values: readonly Uint8Array[];
};

/** Codec of {@link SealResponse}. */
export const SealResponse: MessageType<SealResponse> = {
  name: "quorate.encryption.SealResponse",
  fields: [
    { name: "values", jsonName: "values", property: "values", number: 1, kind: "bytes", repeated: true, oneof: null, long: null, values: null, message: null },
  ],
  create: createSealResponse,
  size: sizeSealResponse,
  write: writeSealResponse,
  read: readSealResponse,
};

/** A {@link SealResponse} of nothing but zeros, except what is given. */
export function createSealResponse(init?: Partial<SealResponse>): SealResponse {
  if (init === undefined) {
    return {
      values: [],
    };
  }
  return {
    values: init.values ?? [],
  };
}

export function sizeSealResponse(message: SealResponse): number {
  let size = 0;
  for (const item of message.values) size += 1 + delimitedSize(item.length);
  return size;
}

export function writeSealResponse(message: SealResponse, target: Uint8Array, end: number): number {
  let at = end;
  for (let index = message.values.length - 1; index >= 0; index--) {
    at = writeBytes(target, at, message.values[index] as Uint8Array);
    target[--at] = 10;
  }
  return at;
}

export function readSealResponse(reader: WireReader, message: SealResponse): void {
  const target = message as Mutable<SealResponse>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        reader.element();
        target.values.push(reader.bytes());
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type OpenRequest = {
  readonly values: readonly KeyedValue[];
};

/** Codec of {@link OpenRequest}. */
export const OpenRequest: MessageType<OpenRequest> = {
  name: "quorate.encryption.OpenRequest",
  fields: [
    { name: "values", jsonName: "values", property: "values", number: 1, kind: "message", repeated: true, oneof: null, long: null, values: null, message: () => KeyedValue },
  ],
  create: createOpenRequest,
  size: sizeOpenRequest,
  write: writeOpenRequest,
  read: readOpenRequest,
};

/** A {@link OpenRequest} of nothing but zeros, except what is given. */
export function createOpenRequest(init?: Partial<OpenRequest>): OpenRequest {
  if (init === undefined) {
    return {
      values: [],
    };
  }
  return {
    values: init.values ?? [],
  };
}

export function sizeOpenRequest(message: OpenRequest): number {
  let size = 0;
  for (const item of message.values) size += 1 + delimitedSize(sizeKeyedValue(item));
  return size;
}

export function writeOpenRequest(message: OpenRequest, target: Uint8Array, end: number): number {
  let at = end;
  for (let index = message.values.length - 1; index >= 0; index--) {
    const stop = at;
    at = writeKeyedValue(message.values[index] as KeyedValue, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 10;
  }
  return at;
}

export function readOpenRequest(reader: WireReader, message: OpenRequest): void {
  const target = message as Mutable<OpenRequest>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        reader.element();
        const outer = reader.enter();
        const item = createKeyedValue();
        readKeyedValue(reader, item);
        target.values.push(item);
        reader.leave(outer);
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type OpenResponse = {
  /** In the order of the request. */
  readonly values: readonly Uint8Array[];
};

/** Codec of {@link OpenResponse}. */
export const OpenResponse: MessageType<OpenResponse> = {
  name: "quorate.encryption.OpenResponse",
  fields: [
    { name: "values", jsonName: "values", property: "values", number: 1, kind: "bytes", repeated: true, oneof: null, long: null, values: null, message: null },
  ],
  create: createOpenResponse,
  size: sizeOpenResponse,
  write: writeOpenResponse,
  read: readOpenResponse,
};

/** A {@link OpenResponse} of nothing but zeros, except what is given. */
export function createOpenResponse(init?: Partial<OpenResponse>): OpenResponse {
  if (init === undefined) {
    return {
      values: [],
    };
  }
  return {
    values: init.values ?? [],
  };
}

export function sizeOpenResponse(message: OpenResponse): number {
  let size = 0;
  for (const item of message.values) size += 1 + delimitedSize(item.length);
  return size;
}

export function writeOpenResponse(message: OpenResponse, target: Uint8Array, end: number): number {
  let at = end;
  for (let index = message.values.length - 1; index >= 0; index--) {
    at = writeBytes(target, at, message.values[index] as Uint8Array);
    target[--at] = 10;
  }
  return at;
}

export function readOpenResponse(reader: WireReader, message: OpenResponse): void {
  const target = message as Mutable<OpenResponse>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        reader.element();
        target.values.push(reader.bytes());
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

/** Encryption of values at rest. */
export const encryptionService = {
  name: "quorate.encryption.Encryption",
  methods: {
    status: {
      name: "Status",
      path: "/quorate.encryption.Encryption/Status",
      request: EncryptionStatusRequest,
      response: EncryptionStatusResponse,
      clientStreams: false,
      serverStreams: false,
      gatewayPaths: ["/v3/encryption/status"],
    },
    seal: {
      name: "Seal",
      path: "/quorate.encryption.Encryption/Seal",
      request: SealRequest,
      response: SealResponse,
      clientStreams: false,
      serverStreams: false,
      gatewayPaths: ["/v3/encryption/seal"],
    },
    open: {
      name: "Open",
      path: "/quorate.encryption.Encryption/Open",
      request: OpenRequest,
      response: OpenResponse,
      clientStreams: false,
      serverStreams: false,
      gatewayPaths: ["/v3/encryption/open"],
    },
  },
} as const satisfies Service;
