// Generated from proto/discovery.proto by scripts/generate.ts. Do not edit.

import type { MessageType, Mutable } from "../message-type.ts";
import type { Service } from "../service.ts";
import type { WireReader } from "../wire-reader.ts";
import { delimitedSize, int32Size, int64NumberSize, stringSize, writeNumber, writeString, writeVarint } from "../wire-writer.ts";

/** A name and its value. */
export type Pair = {
  readonly key: string;
  readonly value: string;
};

/** Codec of {@link Pair}. */
export const Pair: MessageType<Pair> = {
  name: "quorate.registry.Pair",
  fields: [
    { name: "key", jsonName: "key", property: "key", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "value", jsonName: "value", property: "value", number: 2, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createPair,
  size: sizePair,
  write: writePair,
  read: readPair,
};

/** A {@link Pair} of nothing but zeros, except what is given. */
export function createPair(init?: Partial<Pair>): Pair {
  if (init === undefined) {
    return {
      key: "",
      value: "",
    };
  }
  return {
    key: init.key ?? "",
    value: init.value ?? "",
  };
}

export function sizePair(message: Pair): number {
  let size = 0;
  if (message.key !== "") size += 1 + stringSize(message.key);
  if (message.value !== "") size += 1 + stringSize(message.value);
  return size;
}

export function writePair(message: Pair, target: Uint8Array, end: number): number {
  let at = end;
  if (message.value !== "") {
    at = writeString(target, at, message.value);
    target[--at] = 18;
  }
  if (message.key !== "") {
    at = writeString(target, at, message.key);
    target[--at] = 10;
  }
  return at;
}

export function readPair(reader: WireReader, message: Pair): void {
  const target = message as Mutable<Pair>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.key = reader.string();
        break;
      }
      case 18: {
        target.value = reader.string();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

/** An additional address at which an instance is reachable. */
export type TaggedAddress = {
  /** By convention lan or wan. */
  readonly name: string;
  readonly address: string;
  readonly port: number;
};

/** Codec of {@link TaggedAddress}. */
export const TaggedAddress: MessageType<TaggedAddress> = {
  name: "quorate.registry.TaggedAddress",
  fields: [
    { name: "name", jsonName: "name", property: "name", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "address", jsonName: "address", property: "address", number: 2, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "port", jsonName: "port", property: "port", number: 3, kind: "int32", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createTaggedAddress,
  size: sizeTaggedAddress,
  write: writeTaggedAddress,
  read: readTaggedAddress,
};

/** A {@link TaggedAddress} of nothing but zeros, except what is given. */
export function createTaggedAddress(init?: Partial<TaggedAddress>): TaggedAddress {
  if (init === undefined) {
    return {
      name: "",
      address: "",
      port: 0,
    };
  }
  return {
    name: init.name ?? "",
    address: init.address ?? "",
    port: init.port ?? 0,
  };
}

export function sizeTaggedAddress(message: TaggedAddress): number {
  let size = 0;
  if (message.name !== "") size += 1 + stringSize(message.name);
  if (message.address !== "") size += 1 + stringSize(message.address);
  if (message.port !== 0) size += 1 + int32Size(message.port);
  return size;
}

export function writeTaggedAddress(message: TaggedAddress, target: Uint8Array, end: number): number {
  let at = end;
  if (message.port !== 0) {
    at = writeNumber(target, at, message.port);
    target[--at] = 24;
  }
  if (message.address !== "") {
    at = writeString(target, at, message.address);
    target[--at] = 18;
  }
  if (message.name !== "") {
    at = writeString(target, at, message.name);
    target[--at] = 10;
  }
  return at;
}

export function readTaggedAddress(reader: WireReader, message: TaggedAddress): void {
  const target = message as Mutable<TaggedAddress>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.name = reader.string();
        break;
      }
      case 18: {
        target.address = reader.string();
        break;
      }
      case 24: {
        target.port = reader.int32();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

/** A health check: how an instance is probed, or how it reports its status. Times in milliseconds. */
export type RegistryCheck = {
  /** Unique within the instance. */
  readonly id: string;
  readonly name: string;
  readonly notes: string;
  /** ttl, http, tcp, grpc, h2ping, alias or none. */
  readonly kind: string;
  /** For ttl: the maximum time between heartbeats. */
  readonly ttlMs: number;
  /** For http: the URL; for tcp, grpc and h2ping: host:port; for alias: the id of another instance. */
  readonly target: string;
  /** For http. */
  readonly method: string;
  readonly headers: readonly Pair[];
  readonly body: string;
  readonly followRedirects: boolean;
  /** For grpc: the service whose health is checked. */
  readonly grpcService: string;
  readonly tls: boolean;
  readonly tlsServerName: string;
  readonly tlsSkipVerify: boolean;
  readonly intervalMs: number;
  readonly timeoutMs: number;
  /** The number of consecutive results needed to change the state. */
  readonly successBeforePassing: number;
  readonly failuresBeforeWarning: number;
  readonly failuresBeforeCritical: number;
  /** Whether the instance is removed after critical_ms in the state critical. */
  readonly removes: boolean;
  readonly criticalMs: number;
  /** passing, warning or critical. At registration: the state until the first probe. */
  readonly status: string;
  readonly output: string;
  /** Since when, in milliseconds since 1970. */
  readonly sinceMs: number;
};

/** Codec of {@link RegistryCheck}. */
export const RegistryCheck: MessageType<RegistryCheck> = {
  name: "quorate.registry.RegistryCheck",
  fields: [
    { name: "id", jsonName: "id", property: "id", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "name", jsonName: "name", property: "name", number: 2, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "notes", jsonName: "notes", property: "notes", number: 3, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "kind", jsonName: "kind", property: "kind", number: 4, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "ttl_ms", jsonName: "ttlMs", property: "ttlMs", number: 5, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
    { name: "target", jsonName: "target", property: "target", number: 6, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "method", jsonName: "method", property: "method", number: 7, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "headers", jsonName: "headers", property: "headers", number: 8, kind: "message", repeated: true, oneof: null, long: null, values: null, message: () => Pair },
    { name: "body", jsonName: "body", property: "body", number: 9, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "follow_redirects", jsonName: "followRedirects", property: "followRedirects", number: 10, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "grpc_service", jsonName: "grpcService", property: "grpcService", number: 11, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "tls", jsonName: "tls", property: "tls", number: 12, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "tls_server_name", jsonName: "tlsServerName", property: "tlsServerName", number: 13, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "tls_skip_verify", jsonName: "tlsSkipVerify", property: "tlsSkipVerify", number: 14, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "interval_ms", jsonName: "intervalMs", property: "intervalMs", number: 15, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
    { name: "timeout_ms", jsonName: "timeoutMs", property: "timeoutMs", number: 16, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
    { name: "success_before_passing", jsonName: "successBeforePassing", property: "successBeforePassing", number: 17, kind: "int32", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "failures_before_warning", jsonName: "failuresBeforeWarning", property: "failuresBeforeWarning", number: 18, kind: "int32", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "failures_before_critical", jsonName: "failuresBeforeCritical", property: "failuresBeforeCritical", number: 19, kind: "int32", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "removes", jsonName: "removes", property: "removes", number: 20, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "critical_ms", jsonName: "criticalMs", property: "criticalMs", number: 21, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
    { name: "status", jsonName: "status", property: "status", number: 22, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "output", jsonName: "output", property: "output", number: 23, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "since_ms", jsonName: "sinceMs", property: "sinceMs", number: 24, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
  ],
  create: createRegistryCheck,
  size: sizeRegistryCheck,
  write: writeRegistryCheck,
  read: readRegistryCheck,
};

/** A {@link RegistryCheck} of nothing but zeros, except what is given. */
export function createRegistryCheck(init?: Partial<RegistryCheck>): RegistryCheck {
  if (init === undefined) {
    return {
      id: "",
      name: "",
      notes: "",
      kind: "",
      ttlMs: 0,
      target: "",
      method: "",
      headers: [],
      body: "",
      followRedirects: false,
      grpcService: "",
      tls: false,
      tlsServerName: "",
      tlsSkipVerify: false,
      intervalMs: 0,
      timeoutMs: 0,
      successBeforePassing: 0,
      failuresBeforeWarning: 0,
      failuresBeforeCritical: 0,
      removes: false,
      criticalMs: 0,
      status: "",
      output: "",
      sinceMs: 0,
    };
  }
  return {
    id: init.id ?? "",
    name: init.name ?? "",
    notes: init.notes ?? "",
    kind: init.kind ?? "",
    ttlMs: init.ttlMs ?? 0,
    target: init.target ?? "",
    method: init.method ?? "",
    headers: init.headers ?? [],
    body: init.body ?? "",
    followRedirects: init.followRedirects ?? false,
    grpcService: init.grpcService ?? "",
    tls: init.tls ?? false,
    tlsServerName: init.tlsServerName ?? "",
    tlsSkipVerify: init.tlsSkipVerify ?? false,
    intervalMs: init.intervalMs ?? 0,
    timeoutMs: init.timeoutMs ?? 0,
    successBeforePassing: init.successBeforePassing ?? 0,
    failuresBeforeWarning: init.failuresBeforeWarning ?? 0,
    failuresBeforeCritical: init.failuresBeforeCritical ?? 0,
    removes: init.removes ?? false,
    criticalMs: init.criticalMs ?? 0,
    status: init.status ?? "",
    output: init.output ?? "",
    sinceMs: init.sinceMs ?? 0,
  };
}

export function sizeRegistryCheck(message: RegistryCheck): number {
  let size = 0;
  if (message.id !== "") size += 1 + stringSize(message.id);
  if (message.name !== "") size += 1 + stringSize(message.name);
  if (message.notes !== "") size += 1 + stringSize(message.notes);
  if (message.kind !== "") size += 1 + stringSize(message.kind);
  if (message.ttlMs !== 0) size += 1 + int64NumberSize(message.ttlMs);
  if (message.target !== "") size += 1 + stringSize(message.target);
  if (message.method !== "") size += 1 + stringSize(message.method);
  for (const item of message.headers) size += 1 + delimitedSize(sizePair(item));
  if (message.body !== "") size += 1 + stringSize(message.body);
  if (message.followRedirects) size += 1 + 1;
  if (message.grpcService !== "") size += 1 + stringSize(message.grpcService);
  if (message.tls) size += 1 + 1;
  if (message.tlsServerName !== "") size += 1 + stringSize(message.tlsServerName);
  if (message.tlsSkipVerify) size += 1 + 1;
  if (message.intervalMs !== 0) size += 1 + int64NumberSize(message.intervalMs);
  if (message.timeoutMs !== 0) size += 2 + int64NumberSize(message.timeoutMs);
  if (message.successBeforePassing !== 0) size += 2 + int32Size(message.successBeforePassing);
  if (message.failuresBeforeWarning !== 0) size += 2 + int32Size(message.failuresBeforeWarning);
  if (message.failuresBeforeCritical !== 0) size += 2 + int32Size(message.failuresBeforeCritical);
  if (message.removes) size += 2 + 1;
  if (message.criticalMs !== 0) size += 2 + int64NumberSize(message.criticalMs);
  if (message.status !== "") size += 2 + stringSize(message.status);
  if (message.output !== "") size += 2 + stringSize(message.output);
  if (message.sinceMs !== 0) size += 2 + int64NumberSize(message.sinceMs);
  return size;
}

export function writeRegistryCheck(message: RegistryCheck, target: Uint8Array, end: number): number {
  let at = end;
  if (message.sinceMs !== 0) {
    at = writeNumber(target, at, message.sinceMs);
    at = writeVarint(target, at, 192);
  }
  if (message.output !== "") {
    at = writeString(target, at, message.output);
    at = writeVarint(target, at, 186);
  }
  if (message.status !== "") {
    at = writeString(target, at, message.status);
    at = writeVarint(target, at, 178);
  }
  if (message.criticalMs !== 0) {
    at = writeNumber(target, at, message.criticalMs);
    at = writeVarint(target, at, 168);
  }
  if (message.removes) {
    target[--at] = 1;
    at = writeVarint(target, at, 160);
  }
  if (message.failuresBeforeCritical !== 0) {
    at = writeNumber(target, at, message.failuresBeforeCritical);
    at = writeVarint(target, at, 152);
  }
  if (message.failuresBeforeWarning !== 0) {
    at = writeNumber(target, at, message.failuresBeforeWarning);
    at = writeVarint(target, at, 144);
  }
  if (message.successBeforePassing !== 0) {
    at = writeNumber(target, at, message.successBeforePassing);
    at = writeVarint(target, at, 136);
  }
  if (message.timeoutMs !== 0) {
    at = writeNumber(target, at, message.timeoutMs);
    at = writeVarint(target, at, 128);
  }
  if (message.intervalMs !== 0) {
    at = writeNumber(target, at, message.intervalMs);
    target[--at] = 120;
  }
  if (message.tlsSkipVerify) {
    target[--at] = 1;
    target[--at] = 112;
  }
  if (message.tlsServerName !== "") {
    at = writeString(target, at, message.tlsServerName);
    target[--at] = 106;
  }
  if (message.tls) {
    target[--at] = 1;
    target[--at] = 96;
  }
  if (message.grpcService !== "") {
    at = writeString(target, at, message.grpcService);
    target[--at] = 90;
  }
  if (message.followRedirects) {
    target[--at] = 1;
    target[--at] = 80;
  }
  if (message.body !== "") {
    at = writeString(target, at, message.body);
    target[--at] = 74;
  }
  for (let index = message.headers.length - 1; index >= 0; index--) {
    const stop = at;
    at = writePair(message.headers[index] as Pair, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 66;
  }
  if (message.method !== "") {
    at = writeString(target, at, message.method);
    target[--at] = 58;
  }
  if (message.target !== "") {
    at = writeString(target, at, message.target);
    target[--at] = 50;
  }
  if (message.ttlMs !== 0) {
    at = writeNumber(target, at, message.ttlMs);
    target[--at] = 40;
  }
  if (message.kind !== "") {
    at = writeString(target, at, message.kind);
    target[--at] = 34;
  }
  if (message.notes !== "") {
    at = writeString(target, at, message.notes);
    target[--at] = 26;
  }
  if (message.name !== "") {
    at = writeString(target, at, message.name);
    target[--at] = 18;
  }
  if (message.id !== "") {
    at = writeString(target, at, message.id);
    target[--at] = 10;
  }
  return at;
}

export function readRegistryCheck(reader: WireReader, message: RegistryCheck): void {
  const target = message as Mutable<RegistryCheck>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.id = reader.string();
        break;
      }
      case 18: {
        target.name = reader.string();
        break;
      }
      case 26: {
        target.notes = reader.string();
        break;
      }
      case 34: {
        target.kind = reader.string();
        break;
      }
      case 40: {
        target.ttlMs = reader.int64Exact();
        break;
      }
      case 50: {
        target.target = reader.string();
        break;
      }
      case 58: {
        target.method = reader.string();
        break;
      }
      case 66: {
        reader.element();
        const outer = reader.enter();
        const item = createPair();
        readPair(reader, item);
        target.headers.push(item);
        reader.leave(outer);
        break;
      }
      case 74: {
        target.body = reader.string();
        break;
      }
      case 80: {
        target.followRedirects = reader.bool();
        break;
      }
      case 90: {
        target.grpcService = reader.string();
        break;
      }
      case 96: {
        target.tls = reader.bool();
        break;
      }
      case 106: {
        target.tlsServerName = reader.string();
        break;
      }
      case 112: {
        target.tlsSkipVerify = reader.bool();
        break;
      }
      case 120: {
        target.intervalMs = reader.int64Exact();
        break;
      }
      case 128: {
        target.timeoutMs = reader.int64Exact();
        break;
      }
      case 136: {
        target.successBeforePassing = reader.int32();
        break;
      }
      case 144: {
        target.failuresBeforeWarning = reader.int32();
        break;
      }
      case 152: {
        target.failuresBeforeCritical = reader.int32();
        break;
      }
      case 160: {
        target.removes = reader.bool();
        break;
      }
      case 168: {
        target.criticalMs = reader.int64Exact();
        break;
      }
      case 178: {
        target.status = reader.string();
        break;
      }
      case 186: {
        target.output = reader.string();
        break;
      }
      case 192: {
        target.sinceMs = reader.int64Exact();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

/** The attributes of an instance. */
export type Registration = {
  /** Empty: default. */
  readonly namespace: string;
  readonly service: string;
  /** Unique in its namespace; empty: the name of the service. */
  readonly id: string;
  readonly address: string;
  readonly port: number;
  readonly tags: readonly string[];
  readonly meta: readonly Pair[];
  readonly taggedAddresses: readonly TaggedAddress[];
  /** The load-balancing weights while passing and while warning; 0 means 1. */
  readonly weight: number;
  readonly warningWeight: number;
  /** Callers in the same zone come first. */
  readonly zone: string;
  /** The host, if it is not a member. */
  readonly node: string;
  readonly checks: readonly RegistryCheck[];
};

/** Codec of {@link Registration}. */
export const Registration: MessageType<Registration> = {
  name: "quorate.registry.Registration",
  fields: [
    { name: "namespace", jsonName: "namespace", property: "namespace", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "service", jsonName: "service", property: "service", number: 2, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "id", jsonName: "id", property: "id", number: 3, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "address", jsonName: "address", property: "address", number: 4, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "port", jsonName: "port", property: "port", number: 5, kind: "int32", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "tags", jsonName: "tags", property: "tags", number: 6, kind: "string", repeated: true, oneof: null, long: null, values: null, message: null },
    { name: "meta", jsonName: "meta", property: "meta", number: 7, kind: "message", repeated: true, oneof: null, long: null, values: null, message: () => Pair },
    { name: "tagged_addresses", jsonName: "taggedAddresses", property: "taggedAddresses", number: 8, kind: "message", repeated: true, oneof: null, long: null, values: null, message: () => TaggedAddress },
    { name: "weight", jsonName: "weight", property: "weight", number: 9, kind: "int32", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "warning_weight", jsonName: "warningWeight", property: "warningWeight", number: 10, kind: "int32", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "zone", jsonName: "zone", property: "zone", number: 11, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "node", jsonName: "node", property: "node", number: 12, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "checks", jsonName: "checks", property: "checks", number: 13, kind: "message", repeated: true, oneof: null, long: null, values: null, message: () => RegistryCheck },
  ],
  create: createRegistration,
  size: sizeRegistration,
  write: writeRegistration,
  read: readRegistration,
};

/** A {@link Registration} of nothing but zeros, except what is given. */
export function createRegistration(init?: Partial<Registration>): Registration {
  if (init === undefined) {
    return {
      namespace: "",
      service: "",
      id: "",
      address: "",
      port: 0,
      tags: [],
      meta: [],
      taggedAddresses: [],
      weight: 0,
      warningWeight: 0,
      zone: "",
      node: "",
      checks: [],
    };
  }
  return {
    namespace: init.namespace ?? "",
    service: init.service ?? "",
    id: init.id ?? "",
    address: init.address ?? "",
    port: init.port ?? 0,
    tags: init.tags ?? [],
    meta: init.meta ?? [],
    taggedAddresses: init.taggedAddresses ?? [],
    weight: init.weight ?? 0,
    warningWeight: init.warningWeight ?? 0,
    zone: init.zone ?? "",
    node: init.node ?? "",
    checks: init.checks ?? [],
  };
}

export function sizeRegistration(message: Registration): number {
  let size = 0;
  if (message.namespace !== "") size += 1 + stringSize(message.namespace);
  if (message.service !== "") size += 1 + stringSize(message.service);
  if (message.id !== "") size += 1 + stringSize(message.id);
  if (message.address !== "") size += 1 + stringSize(message.address);
  if (message.port !== 0) size += 1 + int32Size(message.port);
  for (const item of message.tags) size += 1 + stringSize(item);
  for (const item of message.meta) size += 1 + delimitedSize(sizePair(item));
  for (const item of message.taggedAddresses) size += 1 + delimitedSize(sizeTaggedAddress(item));
  if (message.weight !== 0) size += 1 + int32Size(message.weight);
  if (message.warningWeight !== 0) size += 1 + int32Size(message.warningWeight);
  if (message.zone !== "") size += 1 + stringSize(message.zone);
  if (message.node !== "") size += 1 + stringSize(message.node);
  for (const item of message.checks) size += 1 + delimitedSize(sizeRegistryCheck(item));
  return size;
}

export function writeRegistration(message: Registration, target: Uint8Array, end: number): number {
  let at = end;
  for (let index = message.checks.length - 1; index >= 0; index--) {
    const stop = at;
    at = writeRegistryCheck(message.checks[index] as RegistryCheck, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 106;
  }
  if (message.node !== "") {
    at = writeString(target, at, message.node);
    target[--at] = 98;
  }
  if (message.zone !== "") {
    at = writeString(target, at, message.zone);
    target[--at] = 90;
  }
  if (message.warningWeight !== 0) {
    at = writeNumber(target, at, message.warningWeight);
    target[--at] = 80;
  }
  if (message.weight !== 0) {
    at = writeNumber(target, at, message.weight);
    target[--at] = 72;
  }
  for (let index = message.taggedAddresses.length - 1; index >= 0; index--) {
    const stop = at;
    at = writeTaggedAddress(message.taggedAddresses[index] as TaggedAddress, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 66;
  }
  for (let index = message.meta.length - 1; index >= 0; index--) {
    const stop = at;
    at = writePair(message.meta[index] as Pair, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 58;
  }
  for (let index = message.tags.length - 1; index >= 0; index--) {
    at = writeString(target, at, message.tags[index] as string);
    target[--at] = 50;
  }
  if (message.port !== 0) {
    at = writeNumber(target, at, message.port);
    target[--at] = 40;
  }
  if (message.address !== "") {
    at = writeString(target, at, message.address);
    target[--at] = 34;
  }
  if (message.id !== "") {
    at = writeString(target, at, message.id);
    target[--at] = 26;
  }
  if (message.service !== "") {
    at = writeString(target, at, message.service);
    target[--at] = 18;
  }
  if (message.namespace !== "") {
    at = writeString(target, at, message.namespace);
    target[--at] = 10;
  }
  return at;
}

export function readRegistration(reader: WireReader, message: Registration): void {
  const target = message as Mutable<Registration>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.namespace = reader.string();
        break;
      }
      case 18: {
        target.service = reader.string();
        break;
      }
      case 26: {
        target.id = reader.string();
        break;
      }
      case 34: {
        target.address = reader.string();
        break;
      }
      case 40: {
        target.port = reader.int32();
        break;
      }
      case 50: {
        reader.element();
        target.tags.push(reader.string());
        break;
      }
      case 58: {
        reader.element();
        const outer = reader.enter();
        const item = createPair();
        readPair(reader, item);
        target.meta.push(item);
        reader.leave(outer);
        break;
      }
      case 66: {
        reader.element();
        const outer = reader.enter();
        const item = createTaggedAddress();
        readTaggedAddress(reader, item);
        target.taggedAddresses.push(item);
        reader.leave(outer);
        break;
      }
      case 72: {
        target.weight = reader.int32();
        break;
      }
      case 80: {
        target.warningWeight = reader.int32();
        break;
      }
      case 90: {
        target.zone = reader.string();
        break;
      }
      case 98: {
        target.node = reader.string();
        break;
      }
      case 106: {
        reader.element();
        const outer = reader.enter();
        const item = createRegistryCheck();
        readRegistryCheck(reader, item);
        target.checks.push(item);
        reader.leave(outer);
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

/** An instance as it is registered. */
export type RegisteredInstance = {
  readonly registration: Registration | null;
  /**
   * The fencing token of this incarnation, which heartbeats carry and a resource may check. A later registration has a
   * higher one.
   */
  readonly fence: number;
  readonly seq: number;
  /** The name of the member that owns the instance; empty in a consistent namespace. */
  readonly owner: string;
  /** passing, warning or critical. */
  readonly health: string;
  /** Whether calls are sent to it. */
  readonly offered: boolean;
  /** When it was registered, in milliseconds since 1970. */
  readonly registeredMs: number;
  /** The reason for maintenance; empty if the instance is not in maintenance. */
  readonly maintenance: string;
  readonly draining: boolean;
  /** Why the instance is kept although it is silent; empty if it is not protected. */
  readonly protection: string;
  readonly protectedSinceMs: number;
  /** The number of recent state changes, if the instance is held back for flapping. */
  readonly flappingChanges: number;
  readonly flappingUntilMs: number;
};

/** Codec of {@link RegisteredInstance}. */
export const RegisteredInstance: MessageType<RegisteredInstance> = {
  name: "quorate.registry.RegisteredInstance",
  fields: [
    { name: "registration", jsonName: "registration", property: "registration", number: 1, kind: "message", repeated: false, oneof: null, long: null, values: null, message: () => Registration },
    { name: "fence", jsonName: "fence", property: "fence", number: 2, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
    { name: "seq", jsonName: "seq", property: "seq", number: 3, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
    { name: "owner", jsonName: "owner", property: "owner", number: 4, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "health", jsonName: "health", property: "health", number: 5, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "offered", jsonName: "offered", property: "offered", number: 6, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "registered_ms", jsonName: "registeredMs", property: "registeredMs", number: 7, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
    { name: "maintenance", jsonName: "maintenance", property: "maintenance", number: 8, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "draining", jsonName: "draining", property: "draining", number: 9, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "protection", jsonName: "protection", property: "protection", number: 10, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "protected_since_ms", jsonName: "protectedSinceMs", property: "protectedSinceMs", number: 11, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
    { name: "flapping_changes", jsonName: "flappingChanges", property: "flappingChanges", number: 12, kind: "int32", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "flapping_until_ms", jsonName: "flappingUntilMs", property: "flappingUntilMs", number: 13, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
  ],
  create: createRegisteredInstance,
  size: sizeRegisteredInstance,
  write: writeRegisteredInstance,
  read: readRegisteredInstance,
};

/** A {@link RegisteredInstance} of nothing but zeros, except what is given. */
export function createRegisteredInstance(init?: Partial<RegisteredInstance>): RegisteredInstance {
  if (init === undefined) {
    return {
      registration: null,
      fence: 0,
      seq: 0,
      owner: "",
      health: "",
      offered: false,
      registeredMs: 0,
      maintenance: "",
      draining: false,
      protection: "",
      protectedSinceMs: 0,
      flappingChanges: 0,
      flappingUntilMs: 0,
    };
  }
  return {
    registration: init.registration ?? null,
    fence: init.fence ?? 0,
    seq: init.seq ?? 0,
    owner: init.owner ?? "",
    health: init.health ?? "",
    offered: init.offered ?? false,
    registeredMs: init.registeredMs ?? 0,
    maintenance: init.maintenance ?? "",
    draining: init.draining ?? false,
    protection: init.protection ?? "",
    protectedSinceMs: init.protectedSinceMs ?? 0,
    flappingChanges: init.flappingChanges ?? 0,
    flappingUntilMs: init.flappingUntilMs ?? 0,
  };
}

export function sizeRegisteredInstance(message: RegisteredInstance): number {
  let size = 0;
  if (message.registration !== null) size += 1 + delimitedSize(sizeRegistration(message.registration));
  if (message.fence !== 0) size += 1 + int64NumberSize(message.fence);
  if (message.seq !== 0) size += 1 + int64NumberSize(message.seq);
  if (message.owner !== "") size += 1 + stringSize(message.owner);
  if (message.health !== "") size += 1 + stringSize(message.health);
  if (message.offered) size += 1 + 1;
  if (message.registeredMs !== 0) size += 1 + int64NumberSize(message.registeredMs);
  if (message.maintenance !== "") size += 1 + stringSize(message.maintenance);
  if (message.draining) size += 1 + 1;
  if (message.protection !== "") size += 1 + stringSize(message.protection);
  if (message.protectedSinceMs !== 0) size += 1 + int64NumberSize(message.protectedSinceMs);
  if (message.flappingChanges !== 0) size += 1 + int32Size(message.flappingChanges);
  if (message.flappingUntilMs !== 0) size += 1 + int64NumberSize(message.flappingUntilMs);
  return size;
}

export function writeRegisteredInstance(message: RegisteredInstance, target: Uint8Array, end: number): number {
  let at = end;
  if (message.flappingUntilMs !== 0) {
    at = writeNumber(target, at, message.flappingUntilMs);
    target[--at] = 104;
  }
  if (message.flappingChanges !== 0) {
    at = writeNumber(target, at, message.flappingChanges);
    target[--at] = 96;
  }
  if (message.protectedSinceMs !== 0) {
    at = writeNumber(target, at, message.protectedSinceMs);
    target[--at] = 88;
  }
  if (message.protection !== "") {
    at = writeString(target, at, message.protection);
    target[--at] = 82;
  }
  if (message.draining) {
    target[--at] = 1;
    target[--at] = 72;
  }
  if (message.maintenance !== "") {
    at = writeString(target, at, message.maintenance);
    target[--at] = 66;
  }
  if (message.registeredMs !== 0) {
    at = writeNumber(target, at, message.registeredMs);
    target[--at] = 56;
  }
  if (message.offered) {
    target[--at] = 1;
    target[--at] = 48;
  }
  if (message.health !== "") {
    at = writeString(target, at, message.health);
    target[--at] = 42;
  }
  if (message.owner !== "") {
    at = writeString(target, at, message.owner);
    target[--at] = 34;
  }
  if (message.seq !== 0) {
    at = writeNumber(target, at, message.seq);
    target[--at] = 24;
  }
  if (message.fence !== 0) {
    at = writeNumber(target, at, message.fence);
    target[--at] = 16;
  }
  if (message.registration !== null) {
    const stop = at;
    at = writeRegistration(message.registration, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 10;
  }
  return at;
}

export function readRegisteredInstance(reader: WireReader, message: RegisteredInstance): void {
  const target = message as Mutable<RegisteredInstance>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        const outer = reader.enter();
        readRegistration(reader, (target.registration ??= createRegistration()));
        reader.leave(outer);
        break;
      }
      case 16: {
        target.fence = reader.int64Exact();
        break;
      }
      case 24: {
        target.seq = reader.int64Exact();
        break;
      }
      case 34: {
        target.owner = reader.string();
        break;
      }
      case 42: {
        target.health = reader.string();
        break;
      }
      case 48: {
        target.offered = reader.bool();
        break;
      }
      case 56: {
        target.registeredMs = reader.int64Exact();
        break;
      }
      case 66: {
        target.maintenance = reader.string();
        break;
      }
      case 72: {
        target.draining = reader.bool();
        break;
      }
      case 82: {
        target.protection = reader.string();
        break;
      }
      case 88: {
        target.protectedSinceMs = reader.int64Exact();
        break;
      }
      case 96: {
        target.flappingChanges = reader.int32();
        break;
      }
      case 104: {
        target.flappingUntilMs = reader.int64Exact();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

/** The staleness of a response. */
export type Standing = {
  /** ap: always available; cp: consistent. */
  readonly mode: string;
  /** The responding member. */
  readonly member: string;
  /** Whether the member knows a leader. Without one, a consistent namespace accepts no changes. */
  readonly quorum: boolean;
  /** The age of the oldest information, in milliseconds. */
  readonly ageMs: number;
  /** Members that this member receives nothing from. */
  readonly missingMembers: readonly string[];
};

/** Codec of {@link Standing}. */
export const Standing: MessageType<Standing> = {
  name: "quorate.registry.Standing",
  fields: [
    { name: "mode", jsonName: "mode", property: "mode", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "member", jsonName: "member", property: "member", number: 2, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "quorum", jsonName: "quorum", property: "quorum", number: 3, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "age_ms", jsonName: "ageMs", property: "ageMs", number: 4, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
    { name: "missing_members", jsonName: "missingMembers", property: "missingMembers", number: 5, kind: "string", repeated: true, oneof: null, long: null, values: null, message: null },
  ],
  create: createStanding,
  size: sizeStanding,
  write: writeStanding,
  read: readStanding,
};

/** A {@link Standing} of nothing but zeros, except what is given. */
export function createStanding(init?: Partial<Standing>): Standing {
  if (init === undefined) {
    return {
      mode: "",
      member: "",
      quorum: false,
      ageMs: 0,
      missingMembers: [],
    };
  }
  return {
    mode: init.mode ?? "",
    member: init.member ?? "",
    quorum: init.quorum ?? false,
    ageMs: init.ageMs ?? 0,
    missingMembers: init.missingMembers ?? [],
  };
}

export function sizeStanding(message: Standing): number {
  let size = 0;
  if (message.mode !== "") size += 1 + stringSize(message.mode);
  if (message.member !== "") size += 1 + stringSize(message.member);
  if (message.quorum) size += 1 + 1;
  if (message.ageMs !== 0) size += 1 + int64NumberSize(message.ageMs);
  for (const item of message.missingMembers) size += 1 + stringSize(item);
  return size;
}

export function writeStanding(message: Standing, target: Uint8Array, end: number): number {
  let at = end;
  for (let index = message.missingMembers.length - 1; index >= 0; index--) {
    at = writeString(target, at, message.missingMembers[index] as string);
    target[--at] = 42;
  }
  if (message.ageMs !== 0) {
    at = writeNumber(target, at, message.ageMs);
    target[--at] = 32;
  }
  if (message.quorum) {
    target[--at] = 1;
    target[--at] = 24;
  }
  if (message.member !== "") {
    at = writeString(target, at, message.member);
    target[--at] = 18;
  }
  if (message.mode !== "") {
    at = writeString(target, at, message.mode);
    target[--at] = 10;
  }
  return at;
}

export function readStanding(reader: WireReader, message: Standing): void {
  const target = message as Mutable<Standing>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.mode = reader.string();
        break;
      }
      case 18: {
        target.member = reader.string();
        break;
      }
      case 24: {
        target.quorum = reader.bool();
        break;
      }
      case 32: {
        target.ageMs = reader.int64Exact();
        break;
      }
      case 42: {
        reader.element();
        target.missingMembers.push(reader.string());
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type RegisterRequest = {
  readonly registration: Registration | null;
  /** Starts a new incarnation; requests for the previous one are rejected. */
  readonly newLife: boolean;
  /** An automatic re-registration, after the client found the instance missing. Rejected shortly after a manual removal. */
  readonly automatic: boolean;
  /**
   * For a consistent namespace: only one instance of the service has this role, such as primary. Taking, changing or giving up
   * a role starts a new incarnation, with a higher fence.
   */
  readonly role: string;
  /** Replaces only this incarnation or an older one; a newer holder of the ID keeps it. 0: replaces any. */
  readonly formerFence: number;
  /**
   * Changes only the live incarnation with former_fence, which keeps its role and a drain. If it has ended: ALREADY_EXISTS when
   * another has the ID, otherwise NOT_FOUND.
   */
  readonly update: boolean;
  /**
   * ALREADY_EXISTS while an incarnation of this ID other than former_fence holds a role: its process may still be at work.
   * Implied if this request has new_life, or if the holder's had.
   */
  readonly keepRoleHolder: boolean;
};

/** Codec of {@link RegisterRequest}. */
export const RegisterRequest: MessageType<RegisterRequest> = {
  name: "quorate.registry.RegisterRequest",
  fields: [
    { name: "registration", jsonName: "registration", property: "registration", number: 1, kind: "message", repeated: false, oneof: null, long: null, values: null, message: () => Registration },
    { name: "new_life", jsonName: "newLife", property: "newLife", number: 2, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "automatic", jsonName: "automatic", property: "automatic", number: 3, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "role", jsonName: "role", property: "role", number: 4, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "former_fence", jsonName: "formerFence", property: "formerFence", number: 5, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
    { name: "update", jsonName: "update", property: "update", number: 6, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "keep_role_holder", jsonName: "keepRoleHolder", property: "keepRoleHolder", number: 7, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createRegisterRequest,
  size: sizeRegisterRequest,
  write: writeRegisterRequest,
  read: readRegisterRequest,
};

/** A {@link RegisterRequest} of nothing but zeros, except what is given. */
export function createRegisterRequest(init?: Partial<RegisterRequest>): RegisterRequest {
  if (init === undefined) {
    return {
      registration: null,
      newLife: false,
      automatic: false,
      role: "",
      formerFence: 0,
      update: false,
      keepRoleHolder: false,
    };
  }
  return {
    registration: init.registration ?? null,
    newLife: init.newLife ?? false,
    automatic: init.automatic ?? false,
    role: init.role ?? "",
    formerFence: init.formerFence ?? 0,
    update: init.update ?? false,
    keepRoleHolder: init.keepRoleHolder ?? false,
  };
}

export function sizeRegisterRequest(message: RegisterRequest): number {
  let size = 0;
  if (message.registration !== null) size += 1 + delimitedSize(sizeRegistration(message.registration));
  if (message.newLife) size += 1 + 1;
  if (message.automatic) size += 1 + 1;
  if (message.role !== "") size += 1 + stringSize(message.role);
  if (message.formerFence !== 0) size += 1 + int64NumberSize(message.formerFence);
  if (message.update) size += 1 + 1;
  if (message.keepRoleHolder) size += 1 + 1;
  return size;
}

export function writeRegisterRequest(message: RegisterRequest, target: Uint8Array, end: number): number {
  let at = end;
  if (message.keepRoleHolder) {
    target[--at] = 1;
    target[--at] = 56;
  }
  if (message.update) {
    target[--at] = 1;
    target[--at] = 48;
  }
  if (message.formerFence !== 0) {
    at = writeNumber(target, at, message.formerFence);
    target[--at] = 40;
  }
  if (message.role !== "") {
    at = writeString(target, at, message.role);
    target[--at] = 34;
  }
  if (message.automatic) {
    target[--at] = 1;
    target[--at] = 24;
  }
  if (message.newLife) {
    target[--at] = 1;
    target[--at] = 16;
  }
  if (message.registration !== null) {
    const stop = at;
    at = writeRegistration(message.registration, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 10;
  }
  return at;
}

export function readRegisterRequest(reader: WireReader, message: RegisterRequest): void {
  const target = message as Mutable<RegisterRequest>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        const outer = reader.enter();
        readRegistration(reader, (target.registration ??= createRegistration()));
        reader.leave(outer);
        break;
      }
      case 16: {
        target.newLife = reader.bool();
        break;
      }
      case 24: {
        target.automatic = reader.bool();
        break;
      }
      case 34: {
        target.role = reader.string();
        break;
      }
      case 40: {
        target.formerFence = reader.int64Exact();
        break;
      }
      case 48: {
        target.update = reader.bool();
        break;
      }
      case 56: {
        target.keepRoleHolder = reader.bool();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type RegisterResponse = {
  readonly instance: RegisteredInstance | null;
  readonly standing: Standing | null;
};

/** Codec of {@link RegisterResponse}. */
export const RegisterResponse: MessageType<RegisterResponse> = {
  name: "quorate.registry.RegisterResponse",
  fields: [
    { name: "instance", jsonName: "instance", property: "instance", number: 1, kind: "message", repeated: false, oneof: null, long: null, values: null, message: () => RegisteredInstance },
    { name: "standing", jsonName: "standing", property: "standing", number: 2, kind: "message", repeated: false, oneof: null, long: null, values: null, message: () => Standing },
  ],
  create: createRegisterResponse,
  size: sizeRegisterResponse,
  write: writeRegisterResponse,
  read: readRegisterResponse,
};

/** A {@link RegisterResponse} of nothing but zeros, except what is given. */
export function createRegisterResponse(init?: Partial<RegisterResponse>): RegisterResponse {
  if (init === undefined) {
    return {
      instance: null,
      standing: null,
    };
  }
  return {
    instance: init.instance ?? null,
    standing: init.standing ?? null,
  };
}

export function sizeRegisterResponse(message: RegisterResponse): number {
  let size = 0;
  if (message.instance !== null) size += 1 + delimitedSize(sizeRegisteredInstance(message.instance));
  if (message.standing !== null) size += 1 + delimitedSize(sizeStanding(message.standing));
  return size;
}

export function writeRegisterResponse(message: RegisterResponse, target: Uint8Array, end: number): number {
  let at = end;
  if (message.standing !== null) {
    const stop = at;
    at = writeStanding(message.standing, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 18;
  }
  if (message.instance !== null) {
    const stop = at;
    at = writeRegisteredInstance(message.instance, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 10;
  }
  return at;
}

export function readRegisterResponse(reader: WireReader, message: RegisterResponse): void {
  const target = message as Mutable<RegisterResponse>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        const outer = reader.enter();
        readRegisteredInstance(reader, (target.instance ??= createRegisteredInstance()));
        reader.leave(outer);
        break;
      }
      case 18: {
        const outer = reader.enter();
        readStanding(reader, (target.standing ??= createStanding()));
        reader.leave(outer);
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type DeregisterRequest = {
  readonly namespace: string;
  readonly id: string;
  /** Only this incarnation; 0: the current one. */
  readonly fence: number;
  /** A manual removal: the instance cannot re-register automatically for a minute. */
  readonly byOperator: boolean;
};

/** Codec of {@link DeregisterRequest}. */
export const DeregisterRequest: MessageType<DeregisterRequest> = {
  name: "quorate.registry.DeregisterRequest",
  fields: [
    { name: "namespace", jsonName: "namespace", property: "namespace", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "id", jsonName: "id", property: "id", number: 2, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "fence", jsonName: "fence", property: "fence", number: 3, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
    { name: "by_operator", jsonName: "byOperator", property: "byOperator", number: 4, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createDeregisterRequest,
  size: sizeDeregisterRequest,
  write: writeDeregisterRequest,
  read: readDeregisterRequest,
};

/** A {@link DeregisterRequest} of nothing but zeros, except what is given. */
export function createDeregisterRequest(init?: Partial<DeregisterRequest>): DeregisterRequest {
  if (init === undefined) {
    return {
      namespace: "",
      id: "",
      fence: 0,
      byOperator: false,
    };
  }
  return {
    namespace: init.namespace ?? "",
    id: init.id ?? "",
    fence: init.fence ?? 0,
    byOperator: init.byOperator ?? false,
  };
}

export function sizeDeregisterRequest(message: DeregisterRequest): number {
  let size = 0;
  if (message.namespace !== "") size += 1 + stringSize(message.namespace);
  if (message.id !== "") size += 1 + stringSize(message.id);
  if (message.fence !== 0) size += 1 + int64NumberSize(message.fence);
  if (message.byOperator) size += 1 + 1;
  return size;
}

export function writeDeregisterRequest(message: DeregisterRequest, target: Uint8Array, end: number): number {
  let at = end;
  if (message.byOperator) {
    target[--at] = 1;
    target[--at] = 32;
  }
  if (message.fence !== 0) {
    at = writeNumber(target, at, message.fence);
    target[--at] = 24;
  }
  if (message.id !== "") {
    at = writeString(target, at, message.id);
    target[--at] = 18;
  }
  if (message.namespace !== "") {
    at = writeString(target, at, message.namespace);
    target[--at] = 10;
  }
  return at;
}

export function readDeregisterRequest(reader: WireReader, message: DeregisterRequest): void {
  const target = message as Mutable<DeregisterRequest>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.namespace = reader.string();
        break;
      }
      case 18: {
        target.id = reader.string();
        break;
      }
      case 24: {
        target.fence = reader.int64Exact();
        break;
      }
      case 32: {
        target.byOperator = reader.bool();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type DeregisterResponse = {
  /** False if there was no such instance. */
  readonly known: boolean;
};

/** Codec of {@link DeregisterResponse}. */
export const DeregisterResponse: MessageType<DeregisterResponse> = {
  name: "quorate.registry.DeregisterResponse",
  fields: [
    { name: "known", jsonName: "known", property: "known", number: 1, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createDeregisterResponse,
  size: sizeDeregisterResponse,
  write: writeDeregisterResponse,
  read: readDeregisterResponse,
};

/** A {@link DeregisterResponse} of nothing but zeros, except what is given. */
export function createDeregisterResponse(init?: Partial<DeregisterResponse>): DeregisterResponse {
  if (init === undefined) {
    return {
      known: false,
    };
  }
  return {
    known: init.known ?? false,
  };
}

export function sizeDeregisterResponse(message: DeregisterResponse): number {
  let size = 0;
  if (message.known) size += 1 + 1;
  return size;
}

export function writeDeregisterResponse(message: DeregisterResponse, target: Uint8Array, end: number): number {
  let at = end;
  if (message.known) {
    target[--at] = 1;
    target[--at] = 8;
  }
  return at;
}

export function readDeregisterResponse(reader: WireReader, message: DeregisterResponse): void {
  const target = message as Mutable<DeregisterResponse>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 8: {
        target.known = reader.bool();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

/** A heartbeat. */
export type ReportRequest = {
  readonly namespace: string;
  readonly id: string;
  /** The incarnation that the heartbeat is for; 0: the current one. */
  readonly fence: number;
  /** The check that the heartbeat is for; empty: all checks that expect heartbeats. */
  readonly check: string;
  /** Empty: passing. */
  readonly status: string;
  readonly output: string;
};

/** Codec of {@link ReportRequest}. */
export const ReportRequest: MessageType<ReportRequest> = {
  name: "quorate.registry.ReportRequest",
  fields: [
    { name: "namespace", jsonName: "namespace", property: "namespace", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "id", jsonName: "id", property: "id", number: 2, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "fence", jsonName: "fence", property: "fence", number: 3, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
    { name: "check", jsonName: "check", property: "check", number: 4, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "status", jsonName: "status", property: "status", number: 5, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "output", jsonName: "output", property: "output", number: 6, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createReportRequest,
  size: sizeReportRequest,
  write: writeReportRequest,
  read: readReportRequest,
};

/** A {@link ReportRequest} of nothing but zeros, except what is given. */
export function createReportRequest(init?: Partial<ReportRequest>): ReportRequest {
  if (init === undefined) {
    return {
      namespace: "",
      id: "",
      fence: 0,
      check: "",
      status: "",
      output: "",
    };
  }
  return {
    namespace: init.namespace ?? "",
    id: init.id ?? "",
    fence: init.fence ?? 0,
    check: init.check ?? "",
    status: init.status ?? "",
    output: init.output ?? "",
  };
}

export function sizeReportRequest(message: ReportRequest): number {
  let size = 0;
  if (message.namespace !== "") size += 1 + stringSize(message.namespace);
  if (message.id !== "") size += 1 + stringSize(message.id);
  if (message.fence !== 0) size += 1 + int64NumberSize(message.fence);
  if (message.check !== "") size += 1 + stringSize(message.check);
  if (message.status !== "") size += 1 + stringSize(message.status);
  if (message.output !== "") size += 1 + stringSize(message.output);
  return size;
}

export function writeReportRequest(message: ReportRequest, target: Uint8Array, end: number): number {
  let at = end;
  if (message.output !== "") {
    at = writeString(target, at, message.output);
    target[--at] = 50;
  }
  if (message.status !== "") {
    at = writeString(target, at, message.status);
    target[--at] = 42;
  }
  if (message.check !== "") {
    at = writeString(target, at, message.check);
    target[--at] = 34;
  }
  if (message.fence !== 0) {
    at = writeNumber(target, at, message.fence);
    target[--at] = 24;
  }
  if (message.id !== "") {
    at = writeString(target, at, message.id);
    target[--at] = 18;
  }
  if (message.namespace !== "") {
    at = writeString(target, at, message.namespace);
    target[--at] = 10;
  }
  return at;
}

export function readReportRequest(reader: WireReader, message: ReportRequest): void {
  const target = message as Mutable<ReportRequest>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.namespace = reader.string();
        break;
      }
      case 18: {
        target.id = reader.string();
        break;
      }
      case 24: {
        target.fence = reader.int64Exact();
        break;
      }
      case 34: {
        target.check = reader.string();
        break;
      }
      case 42: {
        target.status = reader.string();
        break;
      }
      case 50: {
        target.output = reader.string();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type ReportResponse = {
  readonly namespace: string;
  readonly id: string;
  /** taken, gone, unknown-instance or unknown-check. */
  readonly verdict: string;
  /** The fence of the request. */
  readonly fence: number;
};

/** Codec of {@link ReportResponse}. */
export const ReportResponse: MessageType<ReportResponse> = {
  name: "quorate.registry.ReportResponse",
  fields: [
    { name: "namespace", jsonName: "namespace", property: "namespace", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "id", jsonName: "id", property: "id", number: 2, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "verdict", jsonName: "verdict", property: "verdict", number: 3, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "fence", jsonName: "fence", property: "fence", number: 4, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
  ],
  create: createReportResponse,
  size: sizeReportResponse,
  write: writeReportResponse,
  read: readReportResponse,
};

/** A {@link ReportResponse} of nothing but zeros, except what is given. */
export function createReportResponse(init?: Partial<ReportResponse>): ReportResponse {
  if (init === undefined) {
    return {
      namespace: "",
      id: "",
      verdict: "",
      fence: 0,
    };
  }
  return {
    namespace: init.namespace ?? "",
    id: init.id ?? "",
    verdict: init.verdict ?? "",
    fence: init.fence ?? 0,
  };
}

export function sizeReportResponse(message: ReportResponse): number {
  let size = 0;
  if (message.namespace !== "") size += 1 + stringSize(message.namespace);
  if (message.id !== "") size += 1 + stringSize(message.id);
  if (message.verdict !== "") size += 1 + stringSize(message.verdict);
  if (message.fence !== 0) size += 1 + int64NumberSize(message.fence);
  return size;
}

export function writeReportResponse(message: ReportResponse, target: Uint8Array, end: number): number {
  let at = end;
  if (message.fence !== 0) {
    at = writeNumber(target, at, message.fence);
    target[--at] = 32;
  }
  if (message.verdict !== "") {
    at = writeString(target, at, message.verdict);
    target[--at] = 26;
  }
  if (message.id !== "") {
    at = writeString(target, at, message.id);
    target[--at] = 18;
  }
  if (message.namespace !== "") {
    at = writeString(target, at, message.namespace);
    target[--at] = 10;
  }
  return at;
}

export function readReportResponse(reader: WireReader, message: ReportResponse): void {
  const target = message as Mutable<ReportResponse>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.namespace = reader.string();
        break;
      }
      case 18: {
        target.id = reader.string();
        break;
      }
      case 26: {
        target.verdict = reader.string();
        break;
      }
      case 32: {
        target.fence = reader.int64Exact();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type DrainRequest = {
  readonly namespace: string;
  readonly id: string;
  readonly limitMs: number;
  /** Only this incarnation; 0: the current one. */
  readonly fence: number;
};

/** Codec of {@link DrainRequest}. */
export const DrainRequest: MessageType<DrainRequest> = {
  name: "quorate.registry.DrainRequest",
  fields: [
    { name: "namespace", jsonName: "namespace", property: "namespace", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "id", jsonName: "id", property: "id", number: 2, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "limit_ms", jsonName: "limitMs", property: "limitMs", number: 3, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
    { name: "fence", jsonName: "fence", property: "fence", number: 4, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
  ],
  create: createDrainRequest,
  size: sizeDrainRequest,
  write: writeDrainRequest,
  read: readDrainRequest,
};

/** A {@link DrainRequest} of nothing but zeros, except what is given. */
export function createDrainRequest(init?: Partial<DrainRequest>): DrainRequest {
  if (init === undefined) {
    return {
      namespace: "",
      id: "",
      limitMs: 0,
      fence: 0,
    };
  }
  return {
    namespace: init.namespace ?? "",
    id: init.id ?? "",
    limitMs: init.limitMs ?? 0,
    fence: init.fence ?? 0,
  };
}

export function sizeDrainRequest(message: DrainRequest): number {
  let size = 0;
  if (message.namespace !== "") size += 1 + stringSize(message.namespace);
  if (message.id !== "") size += 1 + stringSize(message.id);
  if (message.limitMs !== 0) size += 1 + int64NumberSize(message.limitMs);
  if (message.fence !== 0) size += 1 + int64NumberSize(message.fence);
  return size;
}

export function writeDrainRequest(message: DrainRequest, target: Uint8Array, end: number): number {
  let at = end;
  if (message.fence !== 0) {
    at = writeNumber(target, at, message.fence);
    target[--at] = 32;
  }
  if (message.limitMs !== 0) {
    at = writeNumber(target, at, message.limitMs);
    target[--at] = 24;
  }
  if (message.id !== "") {
    at = writeString(target, at, message.id);
    target[--at] = 18;
  }
  if (message.namespace !== "") {
    at = writeString(target, at, message.namespace);
    target[--at] = 10;
  }
  return at;
}

export function readDrainRequest(reader: WireReader, message: DrainRequest): void {
  const target = message as Mutable<DrainRequest>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.namespace = reader.string();
        break;
      }
      case 18: {
        target.id = reader.string();
        break;
      }
      case 24: {
        target.limitMs = reader.int64Exact();
        break;
      }
      case 32: {
        target.fence = reader.int64Exact();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type DrainResponse = {
  readonly known: boolean;
  /** The clients that may still send calls to the instance. */
  readonly unconfirmed: readonly string[];
  /** The incarnation that was drained; 0 if unknown. */
  readonly fence: number;
};

/** Codec of {@link DrainResponse}. */
export const DrainResponse: MessageType<DrainResponse> = {
  name: "quorate.registry.DrainResponse",
  fields: [
    { name: "known", jsonName: "known", property: "known", number: 1, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "unconfirmed", jsonName: "unconfirmed", property: "unconfirmed", number: 2, kind: "string", repeated: true, oneof: null, long: null, values: null, message: null },
    { name: "fence", jsonName: "fence", property: "fence", number: 3, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
  ],
  create: createDrainResponse,
  size: sizeDrainResponse,
  write: writeDrainResponse,
  read: readDrainResponse,
};

/** A {@link DrainResponse} of nothing but zeros, except what is given. */
export function createDrainResponse(init?: Partial<DrainResponse>): DrainResponse {
  if (init === undefined) {
    return {
      known: false,
      unconfirmed: [],
      fence: 0,
    };
  }
  return {
    known: init.known ?? false,
    unconfirmed: init.unconfirmed ?? [],
    fence: init.fence ?? 0,
  };
}

export function sizeDrainResponse(message: DrainResponse): number {
  let size = 0;
  if (message.known) size += 1 + 1;
  for (const item of message.unconfirmed) size += 1 + stringSize(item);
  if (message.fence !== 0) size += 1 + int64NumberSize(message.fence);
  return size;
}

export function writeDrainResponse(message: DrainResponse, target: Uint8Array, end: number): number {
  let at = end;
  if (message.fence !== 0) {
    at = writeNumber(target, at, message.fence);
    target[--at] = 24;
  }
  for (let index = message.unconfirmed.length - 1; index >= 0; index--) {
    at = writeString(target, at, message.unconfirmed[index] as string);
    target[--at] = 18;
  }
  if (message.known) {
    target[--at] = 1;
    target[--at] = 8;
  }
  return at;
}

export function readDrainResponse(reader: WireReader, message: DrainResponse): void {
  const target = message as Mutable<DrainResponse>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 8: {
        target.known = reader.bool();
        break;
      }
      case 18: {
        reader.element();
        target.unconfirmed.push(reader.string());
        break;
      }
      case 24: {
        target.fence = reader.int64Exact();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type SetMaintenanceRequest = {
  readonly namespace: string;
  readonly id: string;
  readonly on: boolean;
  readonly reason: string;
};

/** Codec of {@link SetMaintenanceRequest}. */
export const SetMaintenanceRequest: MessageType<SetMaintenanceRequest> = {
  name: "quorate.registry.SetMaintenanceRequest",
  fields: [
    { name: "namespace", jsonName: "namespace", property: "namespace", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "id", jsonName: "id", property: "id", number: 2, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "on", jsonName: "on", property: "on", number: 3, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "reason", jsonName: "reason", property: "reason", number: 4, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createSetMaintenanceRequest,
  size: sizeSetMaintenanceRequest,
  write: writeSetMaintenanceRequest,
  read: readSetMaintenanceRequest,
};

/** A {@link SetMaintenanceRequest} of nothing but zeros, except what is given. */
export function createSetMaintenanceRequest(init?: Partial<SetMaintenanceRequest>): SetMaintenanceRequest {
  if (init === undefined) {
    return {
      namespace: "",
      id: "",
      on: false,
      reason: "",
    };
  }
  return {
    namespace: init.namespace ?? "",
    id: init.id ?? "",
    on: init.on ?? false,
    reason: init.reason ?? "",
  };
}

export function sizeSetMaintenanceRequest(message: SetMaintenanceRequest): number {
  let size = 0;
  if (message.namespace !== "") size += 1 + stringSize(message.namespace);
  if (message.id !== "") size += 1 + stringSize(message.id);
  if (message.on) size += 1 + 1;
  if (message.reason !== "") size += 1 + stringSize(message.reason);
  return size;
}

export function writeSetMaintenanceRequest(message: SetMaintenanceRequest, target: Uint8Array, end: number): number {
  let at = end;
  if (message.reason !== "") {
    at = writeString(target, at, message.reason);
    target[--at] = 34;
  }
  if (message.on) {
    target[--at] = 1;
    target[--at] = 24;
  }
  if (message.id !== "") {
    at = writeString(target, at, message.id);
    target[--at] = 18;
  }
  if (message.namespace !== "") {
    at = writeString(target, at, message.namespace);
    target[--at] = 10;
  }
  return at;
}

export function readSetMaintenanceRequest(reader: WireReader, message: SetMaintenanceRequest): void {
  const target = message as Mutable<SetMaintenanceRequest>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.namespace = reader.string();
        break;
      }
      case 18: {
        target.id = reader.string();
        break;
      }
      case 24: {
        target.on = reader.bool();
        break;
      }
      case 34: {
        target.reason = reader.string();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type SetMaintenanceResponse = {
  readonly known: boolean;
};

/** Codec of {@link SetMaintenanceResponse}. */
export const SetMaintenanceResponse: MessageType<SetMaintenanceResponse> = {
  name: "quorate.registry.SetMaintenanceResponse",
  fields: [
    { name: "known", jsonName: "known", property: "known", number: 1, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createSetMaintenanceResponse,
  size: sizeSetMaintenanceResponse,
  write: writeSetMaintenanceResponse,
  read: readSetMaintenanceResponse,
};

/** A {@link SetMaintenanceResponse} of nothing but zeros, except what is given. */
export function createSetMaintenanceResponse(init?: Partial<SetMaintenanceResponse>): SetMaintenanceResponse {
  if (init === undefined) {
    return {
      known: false,
    };
  }
  return {
    known: init.known ?? false,
  };
}

export function sizeSetMaintenanceResponse(message: SetMaintenanceResponse): number {
  let size = 0;
  if (message.known) size += 1 + 1;
  return size;
}

export function writeSetMaintenanceResponse(message: SetMaintenanceResponse, target: Uint8Array, end: number): number {
  let at = end;
  if (message.known) {
    target[--at] = 1;
    target[--at] = 8;
  }
  return at;
}

export function readSetMaintenanceResponse(reader: WireReader, message: SetMaintenanceResponse): void {
  const target = message as Mutable<SetMaintenanceResponse>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 8: {
        target.known = reader.bool();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type ListServicesRequest = {
  readonly namespace: string;
};

/** Codec of {@link ListServicesRequest}. */
export const ListServicesRequest: MessageType<ListServicesRequest> = {
  name: "quorate.registry.ListServicesRequest",
  fields: [
    { name: "namespace", jsonName: "namespace", property: "namespace", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createListServicesRequest,
  size: sizeListServicesRequest,
  write: writeListServicesRequest,
  read: readListServicesRequest,
};

/** A {@link ListServicesRequest} of nothing but zeros, except what is given. */
export function createListServicesRequest(init?: Partial<ListServicesRequest>): ListServicesRequest {
  if (init === undefined) {
    return {
      namespace: "",
    };
  }
  return {
    namespace: init.namespace ?? "",
  };
}

export function sizeListServicesRequest(message: ListServicesRequest): number {
  let size = 0;
  if (message.namespace !== "") size += 1 + stringSize(message.namespace);
  return size;
}

export function writeListServicesRequest(message: ListServicesRequest, target: Uint8Array, end: number): number {
  let at = end;
  if (message.namespace !== "") {
    at = writeString(target, at, message.namespace);
    target[--at] = 10;
  }
  return at;
}

export function readListServicesRequest(reader: WireReader, message: ListServicesRequest): void {
  const target = message as Mutable<ListServicesRequest>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.namespace = reader.string();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type ServiceSummary = {
  readonly name: string;
  readonly tags: readonly string[];
  readonly instances: number;
  /** Instances to which calls are sent. */
  readonly offered: number;
  readonly protected: number;
  /** The offered instances that are critical, in a namespace that asks for those. The other offered ones are healthy. */
  readonly offeredFailing: number;
};

/** Codec of {@link ServiceSummary}. */
export const ServiceSummary: MessageType<ServiceSummary> = {
  name: "quorate.registry.ServiceSummary",
  fields: [
    { name: "name", jsonName: "name", property: "name", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "tags", jsonName: "tags", property: "tags", number: 2, kind: "string", repeated: true, oneof: null, long: null, values: null, message: null },
    { name: "instances", jsonName: "instances", property: "instances", number: 3, kind: "int32", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "offered", jsonName: "offered", property: "offered", number: 4, kind: "int32", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "protected", jsonName: "protected", property: "protected", number: 5, kind: "int32", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "offered_failing", jsonName: "offeredFailing", property: "offeredFailing", number: 6, kind: "int32", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createServiceSummary,
  size: sizeServiceSummary,
  write: writeServiceSummary,
  read: readServiceSummary,
};

/** A {@link ServiceSummary} of nothing but zeros, except what is given. */
export function createServiceSummary(init?: Partial<ServiceSummary>): ServiceSummary {
  if (init === undefined) {
    return {
      name: "",
      tags: [],
      instances: 0,
      offered: 0,
      protected: 0,
      offeredFailing: 0,
    };
  }
  return {
    name: init.name ?? "",
    tags: init.tags ?? [],
    instances: init.instances ?? 0,
    offered: init.offered ?? 0,
    protected: init.protected ?? 0,
    offeredFailing: init.offeredFailing ?? 0,
  };
}

export function sizeServiceSummary(message: ServiceSummary): number {
  let size = 0;
  if (message.name !== "") size += 1 + stringSize(message.name);
  for (const item of message.tags) size += 1 + stringSize(item);
  if (message.instances !== 0) size += 1 + int32Size(message.instances);
  if (message.offered !== 0) size += 1 + int32Size(message.offered);
  if (message.protected !== 0) size += 1 + int32Size(message.protected);
  if (message.offeredFailing !== 0) size += 1 + int32Size(message.offeredFailing);
  return size;
}

export function writeServiceSummary(message: ServiceSummary, target: Uint8Array, end: number): number {
  let at = end;
  if (message.offeredFailing !== 0) {
    at = writeNumber(target, at, message.offeredFailing);
    target[--at] = 48;
  }
  if (message.protected !== 0) {
    at = writeNumber(target, at, message.protected);
    target[--at] = 40;
  }
  if (message.offered !== 0) {
    at = writeNumber(target, at, message.offered);
    target[--at] = 32;
  }
  if (message.instances !== 0) {
    at = writeNumber(target, at, message.instances);
    target[--at] = 24;
  }
  for (let index = message.tags.length - 1; index >= 0; index--) {
    at = writeString(target, at, message.tags[index] as string);
    target[--at] = 18;
  }
  if (message.name !== "") {
    at = writeString(target, at, message.name);
    target[--at] = 10;
  }
  return at;
}

export function readServiceSummary(reader: WireReader, message: ServiceSummary): void {
  const target = message as Mutable<ServiceSummary>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.name = reader.string();
        break;
      }
      case 18: {
        reader.element();
        target.tags.push(reader.string());
        break;
      }
      case 24: {
        target.instances = reader.int32();
        break;
      }
      case 32: {
        target.offered = reader.int32();
        break;
      }
      case 40: {
        target.protected = reader.int32();
        break;
      }
      case 48: {
        target.offeredFailing = reader.int32();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type ListServicesResponse = {
  readonly services: readonly ServiceSummary[];
  readonly standing: Standing | null;
};

/** Codec of {@link ListServicesResponse}. */
export const ListServicesResponse: MessageType<ListServicesResponse> = {
  name: "quorate.registry.ListServicesResponse",
  fields: [
    { name: "services", jsonName: "services", property: "services", number: 1, kind: "message", repeated: true, oneof: null, long: null, values: null, message: () => ServiceSummary },
    { name: "standing", jsonName: "standing", property: "standing", number: 2, kind: "message", repeated: false, oneof: null, long: null, values: null, message: () => Standing },
  ],
  create: createListServicesResponse,
  size: sizeListServicesResponse,
  write: writeListServicesResponse,
  read: readListServicesResponse,
};

/** A {@link ListServicesResponse} of nothing but zeros, except what is given. */
export function createListServicesResponse(init?: Partial<ListServicesResponse>): ListServicesResponse {
  if (init === undefined) {
    return {
      services: [],
      standing: null,
    };
  }
  return {
    services: init.services ?? [],
    standing: init.standing ?? null,
  };
}

export function sizeListServicesResponse(message: ListServicesResponse): number {
  let size = 0;
  for (const item of message.services) size += 1 + delimitedSize(sizeServiceSummary(item));
  if (message.standing !== null) size += 1 + delimitedSize(sizeStanding(message.standing));
  return size;
}

export function writeListServicesResponse(message: ListServicesResponse, target: Uint8Array, end: number): number {
  let at = end;
  if (message.standing !== null) {
    const stop = at;
    at = writeStanding(message.standing, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 18;
  }
  for (let index = message.services.length - 1; index >= 0; index--) {
    const stop = at;
    at = writeServiceSummary(message.services[index] as ServiceSummary, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 10;
  }
  return at;
}

export function readListServicesResponse(reader: WireReader, message: ListServicesResponse): void {
  const target = message as Mutable<ListServicesResponse>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        reader.element();
        const outer = reader.enter();
        const item = createServiceSummary();
        readServiceSummary(reader, item);
        target.services.push(item);
        reader.leave(outer);
        break;
      }
      case 18: {
        const outer = reader.enter();
        readStanding(reader, (target.standing ??= createStanding()));
        reader.leave(outer);
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type ListInstancesRequest = {
  readonly namespace: string;
  /** Empty: of all services. */
  readonly service: string;
  /** Only this one; empty: all. */
  readonly id: string;
};

/** Codec of {@link ListInstancesRequest}. */
export const ListInstancesRequest: MessageType<ListInstancesRequest> = {
  name: "quorate.registry.ListInstancesRequest",
  fields: [
    { name: "namespace", jsonName: "namespace", property: "namespace", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "service", jsonName: "service", property: "service", number: 2, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "id", jsonName: "id", property: "id", number: 3, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createListInstancesRequest,
  size: sizeListInstancesRequest,
  write: writeListInstancesRequest,
  read: readListInstancesRequest,
};

/** A {@link ListInstancesRequest} of nothing but zeros, except what is given. */
export function createListInstancesRequest(init?: Partial<ListInstancesRequest>): ListInstancesRequest {
  if (init === undefined) {
    return {
      namespace: "",
      service: "",
      id: "",
    };
  }
  return {
    namespace: init.namespace ?? "",
    service: init.service ?? "",
    id: init.id ?? "",
  };
}

export function sizeListInstancesRequest(message: ListInstancesRequest): number {
  let size = 0;
  if (message.namespace !== "") size += 1 + stringSize(message.namespace);
  if (message.service !== "") size += 1 + stringSize(message.service);
  if (message.id !== "") size += 1 + stringSize(message.id);
  return size;
}

export function writeListInstancesRequest(message: ListInstancesRequest, target: Uint8Array, end: number): number {
  let at = end;
  if (message.id !== "") {
    at = writeString(target, at, message.id);
    target[--at] = 26;
  }
  if (message.service !== "") {
    at = writeString(target, at, message.service);
    target[--at] = 18;
  }
  if (message.namespace !== "") {
    at = writeString(target, at, message.namespace);
    target[--at] = 10;
  }
  return at;
}

export function readListInstancesRequest(reader: WireReader, message: ListInstancesRequest): void {
  const target = message as Mutable<ListInstancesRequest>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.namespace = reader.string();
        break;
      }
      case 18: {
        target.service = reader.string();
        break;
      }
      case 26: {
        target.id = reader.string();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type ListInstancesResponse = {
  readonly instances: readonly RegisteredInstance[];
  readonly standing: Standing | null;
  /** Increases with each change of the list at this member. */
  readonly index: number;
  /** Only the staleness changed: the list is unchanged, and omitted. */
  readonly unchanged: boolean;
};

/** Codec of {@link ListInstancesResponse}. */
export const ListInstancesResponse: MessageType<ListInstancesResponse> = {
  name: "quorate.registry.ListInstancesResponse",
  fields: [
    { name: "instances", jsonName: "instances", property: "instances", number: 1, kind: "message", repeated: true, oneof: null, long: null, values: null, message: () => RegisteredInstance },
    { name: "standing", jsonName: "standing", property: "standing", number: 2, kind: "message", repeated: false, oneof: null, long: null, values: null, message: () => Standing },
    { name: "index", jsonName: "index", property: "index", number: 3, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
    { name: "unchanged", jsonName: "unchanged", property: "unchanged", number: 4, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createListInstancesResponse,
  size: sizeListInstancesResponse,
  write: writeListInstancesResponse,
  read: readListInstancesResponse,
};

/** A {@link ListInstancesResponse} of nothing but zeros, except what is given. */
export function createListInstancesResponse(init?: Partial<ListInstancesResponse>): ListInstancesResponse {
  if (init === undefined) {
    return {
      instances: [],
      standing: null,
      index: 0,
      unchanged: false,
    };
  }
  return {
    instances: init.instances ?? [],
    standing: init.standing ?? null,
    index: init.index ?? 0,
    unchanged: init.unchanged ?? false,
  };
}

export function sizeListInstancesResponse(message: ListInstancesResponse): number {
  let size = 0;
  for (const item of message.instances) size += 1 + delimitedSize(sizeRegisteredInstance(item));
  if (message.standing !== null) size += 1 + delimitedSize(sizeStanding(message.standing));
  if (message.index !== 0) size += 1 + int64NumberSize(message.index);
  if (message.unchanged) size += 1 + 1;
  return size;
}

export function writeListInstancesResponse(message: ListInstancesResponse, target: Uint8Array, end: number): number {
  let at = end;
  if (message.unchanged) {
    target[--at] = 1;
    target[--at] = 32;
  }
  if (message.index !== 0) {
    at = writeNumber(target, at, message.index);
    target[--at] = 24;
  }
  if (message.standing !== null) {
    const stop = at;
    at = writeStanding(message.standing, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 18;
  }
  for (let index = message.instances.length - 1; index >= 0; index--) {
    const stop = at;
    at = writeRegisteredInstance(message.instances[index] as RegisteredInstance, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 10;
  }
  return at;
}

export function readListInstancesResponse(reader: WireReader, message: ListInstancesResponse): void {
  const target = message as Mutable<ListInstancesResponse>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        reader.element();
        const outer = reader.enter();
        const item = createRegisteredInstance();
        readRegisteredInstance(reader, item);
        target.instances.push(item);
        reader.leave(outer);
        break;
      }
      case 18: {
        const outer = reader.enter();
        readStanding(reader, (target.standing ??= createStanding()));
        reader.leave(outer);
        break;
      }
      case 24: {
        target.index = reader.int64Exact();
        break;
      }
      case 32: {
        target.unchanged = reader.bool();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

/** The first message selects what to follow; all others are confirmations. */
export type FollowRequest = {
  readonly namespace: string;
  readonly service: string;
  /** A display name for the client. */
  readonly client: string;
  /** The client has applied the lists up to this index. */
  readonly confirmedIndex: number;
  /**
   * Also sends a response when only the staleness changes: a leader is found or lost, or a member becomes reachable or
   * unreachable.
   */
  readonly withStanding: boolean;
};

/** Codec of {@link FollowRequest}. */
export const FollowRequest: MessageType<FollowRequest> = {
  name: "quorate.registry.FollowRequest",
  fields: [
    { name: "namespace", jsonName: "namespace", property: "namespace", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "service", jsonName: "service", property: "service", number: 2, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "client", jsonName: "client", property: "client", number: 3, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "confirmed_index", jsonName: "confirmedIndex", property: "confirmedIndex", number: 4, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
    { name: "with_standing", jsonName: "withStanding", property: "withStanding", number: 5, kind: "bool", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createFollowRequest,
  size: sizeFollowRequest,
  write: writeFollowRequest,
  read: readFollowRequest,
};

/** A {@link FollowRequest} of nothing but zeros, except what is given. */
export function createFollowRequest(init?: Partial<FollowRequest>): FollowRequest {
  if (init === undefined) {
    return {
      namespace: "",
      service: "",
      client: "",
      confirmedIndex: 0,
      withStanding: false,
    };
  }
  return {
    namespace: init.namespace ?? "",
    service: init.service ?? "",
    client: init.client ?? "",
    confirmedIndex: init.confirmedIndex ?? 0,
    withStanding: init.withStanding ?? false,
  };
}

export function sizeFollowRequest(message: FollowRequest): number {
  let size = 0;
  if (message.namespace !== "") size += 1 + stringSize(message.namespace);
  if (message.service !== "") size += 1 + stringSize(message.service);
  if (message.client !== "") size += 1 + stringSize(message.client);
  if (message.confirmedIndex !== 0) size += 1 + int64NumberSize(message.confirmedIndex);
  if (message.withStanding) size += 1 + 1;
  return size;
}

export function writeFollowRequest(message: FollowRequest, target: Uint8Array, end: number): number {
  let at = end;
  if (message.withStanding) {
    target[--at] = 1;
    target[--at] = 40;
  }
  if (message.confirmedIndex !== 0) {
    at = writeNumber(target, at, message.confirmedIndex);
    target[--at] = 32;
  }
  if (message.client !== "") {
    at = writeString(target, at, message.client);
    target[--at] = 26;
  }
  if (message.service !== "") {
    at = writeString(target, at, message.service);
    target[--at] = 18;
  }
  if (message.namespace !== "") {
    at = writeString(target, at, message.namespace);
    target[--at] = 10;
  }
  return at;
}

export function readFollowRequest(reader: WireReader, message: FollowRequest): void {
  const target = message as Mutable<FollowRequest>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.namespace = reader.string();
        break;
      }
      case 18: {
        target.service = reader.string();
        break;
      }
      case 26: {
        target.client = reader.string();
        break;
      }
      case 32: {
        target.confirmedIndex = reader.int64Exact();
        break;
      }
      case 40: {
        target.withStanding = reader.bool();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type CompareRequest = {
  readonly namespace: string;
};

/** Codec of {@link CompareRequest}. */
export const CompareRequest: MessageType<CompareRequest> = {
  name: "quorate.registry.CompareRequest",
  fields: [
    { name: "namespace", jsonName: "namespace", property: "namespace", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createCompareRequest,
  size: sizeCompareRequest,
  write: writeCompareRequest,
  read: readCompareRequest,
};

/** A {@link CompareRequest} of nothing but zeros, except what is given. */
export function createCompareRequest(init?: Partial<CompareRequest>): CompareRequest {
  if (init === undefined) {
    return {
      namespace: "",
    };
  }
  return {
    namespace: init.namespace ?? "",
  };
}

export function sizeCompareRequest(message: CompareRequest): number {
  let size = 0;
  if (message.namespace !== "") size += 1 + stringSize(message.namespace);
  return size;
}

export function writeCompareRequest(message: CompareRequest, target: Uint8Array, end: number): number {
  let at = end;
  if (message.namespace !== "") {
    at = writeString(target, at, message.namespace);
    target[--at] = 10;
  }
  return at;
}

export function readCompareRequest(reader: WireReader, message: CompareRequest): void {
  const target = message as Mutable<CompareRequest>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.namespace = reader.string();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

/** One side of a difference; absent if that member has no record. */
export type RecordVersion = {
  readonly fence: number;
  readonly seq: number;
  readonly owner: string;
  readonly changedMs: number;
  /** passing, warning, critical, or removed with the reason. */
  readonly state: string;
};

/** Codec of {@link RecordVersion}. */
export const RecordVersion: MessageType<RecordVersion> = {
  name: "quorate.registry.RecordVersion",
  fields: [
    { name: "fence", jsonName: "fence", property: "fence", number: 1, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
    { name: "seq", jsonName: "seq", property: "seq", number: 2, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
    { name: "owner", jsonName: "owner", property: "owner", number: 3, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "changed_ms", jsonName: "changedMs", property: "changedMs", number: 4, kind: "int64", repeated: false, oneof: null, long: "exact", values: null, message: null },
    { name: "state", jsonName: "state", property: "state", number: 5, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createRecordVersion,
  size: sizeRecordVersion,
  write: writeRecordVersion,
  read: readRecordVersion,
};

/** A {@link RecordVersion} of nothing but zeros, except what is given. */
export function createRecordVersion(init?: Partial<RecordVersion>): RecordVersion {
  if (init === undefined) {
    return {
      fence: 0,
      seq: 0,
      owner: "",
      changedMs: 0,
      state: "",
    };
  }
  return {
    fence: init.fence ?? 0,
    seq: init.seq ?? 0,
    owner: init.owner ?? "",
    changedMs: init.changedMs ?? 0,
    state: init.state ?? "",
  };
}

export function sizeRecordVersion(message: RecordVersion): number {
  let size = 0;
  if (message.fence !== 0) size += 1 + int64NumberSize(message.fence);
  if (message.seq !== 0) size += 1 + int64NumberSize(message.seq);
  if (message.owner !== "") size += 1 + stringSize(message.owner);
  if (message.changedMs !== 0) size += 1 + int64NumberSize(message.changedMs);
  if (message.state !== "") size += 1 + stringSize(message.state);
  return size;
}

export function writeRecordVersion(message: RecordVersion, target: Uint8Array, end: number): number {
  let at = end;
  if (message.state !== "") {
    at = writeString(target, at, message.state);
    target[--at] = 42;
  }
  if (message.changedMs !== 0) {
    at = writeNumber(target, at, message.changedMs);
    target[--at] = 32;
  }
  if (message.owner !== "") {
    at = writeString(target, at, message.owner);
    target[--at] = 26;
  }
  if (message.seq !== 0) {
    at = writeNumber(target, at, message.seq);
    target[--at] = 16;
  }
  if (message.fence !== 0) {
    at = writeNumber(target, at, message.fence);
    target[--at] = 8;
  }
  return at;
}

export function readRecordVersion(reader: WireReader, message: RecordVersion): void {
  const target = message as Mutable<RecordVersion>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 8: {
        target.fence = reader.int64Exact();
        break;
      }
      case 16: {
        target.seq = reader.int64Exact();
        break;
      }
      case 26: {
        target.owner = reader.string();
        break;
      }
      case 32: {
        target.changedMs = reader.int64Exact();
        break;
      }
      case 42: {
        target.state = reader.string();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type RecordDifference = {
  readonly id: string;
  readonly service: string;
  readonly member: string;
  readonly otherMember: string;
  readonly version: RecordVersion | null;
  readonly otherVersion: RecordVersion | null;
};

/** Codec of {@link RecordDifference}. */
export const RecordDifference: MessageType<RecordDifference> = {
  name: "quorate.registry.RecordDifference",
  fields: [
    { name: "id", jsonName: "id", property: "id", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "service", jsonName: "service", property: "service", number: 2, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "member", jsonName: "member", property: "member", number: 3, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "other_member", jsonName: "otherMember", property: "otherMember", number: 4, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "version", jsonName: "version", property: "version", number: 5, kind: "message", repeated: false, oneof: null, long: null, values: null, message: () => RecordVersion },
    { name: "other_version", jsonName: "otherVersion", property: "otherVersion", number: 6, kind: "message", repeated: false, oneof: null, long: null, values: null, message: () => RecordVersion },
  ],
  create: createRecordDifference,
  size: sizeRecordDifference,
  write: writeRecordDifference,
  read: readRecordDifference,
};

/** A {@link RecordDifference} of nothing but zeros, except what is given. */
export function createRecordDifference(init?: Partial<RecordDifference>): RecordDifference {
  if (init === undefined) {
    return {
      id: "",
      service: "",
      member: "",
      otherMember: "",
      version: null,
      otherVersion: null,
    };
  }
  return {
    id: init.id ?? "",
    service: init.service ?? "",
    member: init.member ?? "",
    otherMember: init.otherMember ?? "",
    version: init.version ?? null,
    otherVersion: init.otherVersion ?? null,
  };
}

export function sizeRecordDifference(message: RecordDifference): number {
  let size = 0;
  if (message.id !== "") size += 1 + stringSize(message.id);
  if (message.service !== "") size += 1 + stringSize(message.service);
  if (message.member !== "") size += 1 + stringSize(message.member);
  if (message.otherMember !== "") size += 1 + stringSize(message.otherMember);
  if (message.version !== null) size += 1 + delimitedSize(sizeRecordVersion(message.version));
  if (message.otherVersion !== null) size += 1 + delimitedSize(sizeRecordVersion(message.otherVersion));
  return size;
}

export function writeRecordDifference(message: RecordDifference, target: Uint8Array, end: number): number {
  let at = end;
  if (message.otherVersion !== null) {
    const stop = at;
    at = writeRecordVersion(message.otherVersion, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 50;
  }
  if (message.version !== null) {
    const stop = at;
    at = writeRecordVersion(message.version, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 42;
  }
  if (message.otherMember !== "") {
    at = writeString(target, at, message.otherMember);
    target[--at] = 34;
  }
  if (message.member !== "") {
    at = writeString(target, at, message.member);
    target[--at] = 26;
  }
  if (message.service !== "") {
    at = writeString(target, at, message.service);
    target[--at] = 18;
  }
  if (message.id !== "") {
    at = writeString(target, at, message.id);
    target[--at] = 10;
  }
  return at;
}

export function readRecordDifference(reader: WireReader, message: RecordDifference): void {
  const target = message as Mutable<RecordDifference>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.id = reader.string();
        break;
      }
      case 18: {
        target.service = reader.string();
        break;
      }
      case 26: {
        target.member = reader.string();
        break;
      }
      case 34: {
        target.otherMember = reader.string();
        break;
      }
      case 42: {
        const outer = reader.enter();
        readRecordVersion(reader, (target.version ??= createRecordVersion()));
        reader.leave(outer);
        break;
      }
      case 50: {
        const outer = reader.enter();
        readRecordVersion(reader, (target.otherVersion ??= createRecordVersion()));
        reader.leave(outer);
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type CompareResponse = {
  readonly member: string;
  readonly differences: readonly RecordDifference[];
  /** Members that did not respond. */
  readonly missingMembers: readonly string[];
};

/** Codec of {@link CompareResponse}. */
export const CompareResponse: MessageType<CompareResponse> = {
  name: "quorate.registry.CompareResponse",
  fields: [
    { name: "member", jsonName: "member", property: "member", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "differences", jsonName: "differences", property: "differences", number: 2, kind: "message", repeated: true, oneof: null, long: null, values: null, message: () => RecordDifference },
    { name: "missing_members", jsonName: "missingMembers", property: "missingMembers", number: 3, kind: "string", repeated: true, oneof: null, long: null, values: null, message: null },
  ],
  create: createCompareResponse,
  size: sizeCompareResponse,
  write: writeCompareResponse,
  read: readCompareResponse,
};

/** A {@link CompareResponse} of nothing but zeros, except what is given. */
export function createCompareResponse(init?: Partial<CompareResponse>): CompareResponse {
  if (init === undefined) {
    return {
      member: "",
      differences: [],
      missingMembers: [],
    };
  }
  return {
    member: init.member ?? "",
    differences: init.differences ?? [],
    missingMembers: init.missingMembers ?? [],
  };
}

export function sizeCompareResponse(message: CompareResponse): number {
  let size = 0;
  if (message.member !== "") size += 1 + stringSize(message.member);
  for (const item of message.differences) size += 1 + delimitedSize(sizeRecordDifference(item));
  for (const item of message.missingMembers) size += 1 + stringSize(item);
  return size;
}

export function writeCompareResponse(message: CompareResponse, target: Uint8Array, end: number): number {
  let at = end;
  for (let index = message.missingMembers.length - 1; index >= 0; index--) {
    at = writeString(target, at, message.missingMembers[index] as string);
    target[--at] = 26;
  }
  for (let index = message.differences.length - 1; index >= 0; index--) {
    const stop = at;
    at = writeRecordDifference(message.differences[index] as RecordDifference, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 18;
  }
  if (message.member !== "") {
    at = writeString(target, at, message.member);
    target[--at] = 10;
  }
  return at;
}

export function readCompareResponse(reader: WireReader, message: CompareResponse): void {
  const target = message as Mutable<CompareResponse>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.member = reader.string();
        break;
      }
      case 18: {
        reader.element();
        const outer = reader.enter();
        const item = createRecordDifference();
        readRecordDifference(reader, item);
        target.differences.push(item);
        reader.leave(outer);
        break;
      }
      case 26: {
        reader.element();
        target.missingMembers.push(reader.string());
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type ReleaseRequest = {
  readonly namespace: string;
  readonly service: string;
};

/** Codec of {@link ReleaseRequest}. */
export const ReleaseRequest: MessageType<ReleaseRequest> = {
  name: "quorate.registry.ReleaseRequest",
  fields: [
    { name: "namespace", jsonName: "namespace", property: "namespace", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "service", jsonName: "service", property: "service", number: 2, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createReleaseRequest,
  size: sizeReleaseRequest,
  write: writeReleaseRequest,
  read: readReleaseRequest,
};

/** A {@link ReleaseRequest} of nothing but zeros, except what is given. */
export function createReleaseRequest(init?: Partial<ReleaseRequest>): ReleaseRequest {
  if (init === undefined) {
    return {
      namespace: "",
      service: "",
    };
  }
  return {
    namespace: init.namespace ?? "",
    service: init.service ?? "",
  };
}

export function sizeReleaseRequest(message: ReleaseRequest): number {
  let size = 0;
  if (message.namespace !== "") size += 1 + stringSize(message.namespace);
  if (message.service !== "") size += 1 + stringSize(message.service);
  return size;
}

export function writeReleaseRequest(message: ReleaseRequest, target: Uint8Array, end: number): number {
  let at = end;
  if (message.service !== "") {
    at = writeString(target, at, message.service);
    target[--at] = 18;
  }
  if (message.namespace !== "") {
    at = writeString(target, at, message.namespace);
    target[--at] = 10;
  }
  return at;
}

export function readReleaseRequest(reader: WireReader, message: ReleaseRequest): void {
  const target = message as Mutable<ReleaseRequest>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.namespace = reader.string();
        break;
      }
      case 18: {
        target.service = reader.string();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type ReleaseResponse = {
  readonly released: number;
  /** Members that did not respond: the instances that they own may still be protected. */
  readonly missingMembers: readonly string[];
};

/** Codec of {@link ReleaseResponse}. */
export const ReleaseResponse: MessageType<ReleaseResponse> = {
  name: "quorate.registry.ReleaseResponse",
  fields: [
    { name: "released", jsonName: "released", property: "released", number: 1, kind: "int32", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "missing_members", jsonName: "missingMembers", property: "missingMembers", number: 2, kind: "string", repeated: true, oneof: null, long: null, values: null, message: null },
  ],
  create: createReleaseResponse,
  size: sizeReleaseResponse,
  write: writeReleaseResponse,
  read: readReleaseResponse,
};

/** A {@link ReleaseResponse} of nothing but zeros, except what is given. */
export function createReleaseResponse(init?: Partial<ReleaseResponse>): ReleaseResponse {
  if (init === undefined) {
    return {
      released: 0,
      missingMembers: [],
    };
  }
  return {
    released: init.released ?? 0,
    missingMembers: init.missingMembers ?? [],
  };
}

export function sizeReleaseResponse(message: ReleaseResponse): number {
  let size = 0;
  if (message.released !== 0) size += 1 + int32Size(message.released);
  for (const item of message.missingMembers) size += 1 + stringSize(item);
  return size;
}

export function writeReleaseResponse(message: ReleaseResponse, target: Uint8Array, end: number): number {
  let at = end;
  for (let index = message.missingMembers.length - 1; index >= 0; index--) {
    at = writeString(target, at, message.missingMembers[index] as string);
    target[--at] = 18;
  }
  if (message.released !== 0) {
    at = writeNumber(target, at, message.released);
    target[--at] = 8;
  }
  return at;
}

export function readReleaseResponse(reader: WireReader, message: ReleaseResponse): void {
  const target = message as Mutable<ReleaseResponse>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 8: {
        target.released = reader.int32();
        break;
      }
      case 18: {
        reader.element();
        target.missingMembers.push(reader.string());
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type ListNamespacesRequest = Record<string, never>;

/** Codec of {@link ListNamespacesRequest}. */
export const ListNamespacesRequest: MessageType<ListNamespacesRequest> = {
  name: "quorate.registry.ListNamespacesRequest",
  fields: [],
  create: createListNamespacesRequest,
  size: sizeListNamespacesRequest,
  write: writeListNamespacesRequest,
  read: readListNamespacesRequest,
};

/** A {@link ListNamespacesRequest} of nothing but zeros, except what is given. */
export function createListNamespacesRequest(_init?: Partial<ListNamespacesRequest>): ListNamespacesRequest {
  return {};
}

export function sizeListNamespacesRequest(_message: ListNamespacesRequest): number {
  return 0;
}

export function writeListNamespacesRequest(_message: ListNamespacesRequest, _target: Uint8Array, end: number): number {
  return end;
}

export function readListNamespacesRequest(reader: WireReader, _message: ListNamespacesRequest): void {
  while (reader.position < reader.end) reader.skip(reader.tag());
}

export type RegistryNamespace = {
  readonly name: string;
  /** ap or cp. */
  readonly mode: string;
  readonly services: number;
  /** per-host or unique. Empty from a member that knows only per-host. */
  readonly ids: string;
  /** hide or offer: whether protected instances get calls when too few healthy ones remain. Empty from a member that always offers. */
  readonly failing: string;
};

/** Codec of {@link RegistryNamespace}. */
export const RegistryNamespace: MessageType<RegistryNamespace> = {
  name: "quorate.registry.RegistryNamespace",
  fields: [
    { name: "name", jsonName: "name", property: "name", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "mode", jsonName: "mode", property: "mode", number: 2, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "services", jsonName: "services", property: "services", number: 3, kind: "int32", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "ids", jsonName: "ids", property: "ids", number: 4, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "failing", jsonName: "failing", property: "failing", number: 5, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createRegistryNamespace,
  size: sizeRegistryNamespace,
  write: writeRegistryNamespace,
  read: readRegistryNamespace,
};

/** A {@link RegistryNamespace} of nothing but zeros, except what is given. */
export function createRegistryNamespace(init?: Partial<RegistryNamespace>): RegistryNamespace {
  if (init === undefined) {
    return {
      name: "",
      mode: "",
      services: 0,
      ids: "",
      failing: "",
    };
  }
  return {
    name: init.name ?? "",
    mode: init.mode ?? "",
    services: init.services ?? 0,
    ids: init.ids ?? "",
    failing: init.failing ?? "",
  };
}

export function sizeRegistryNamespace(message: RegistryNamespace): number {
  let size = 0;
  if (message.name !== "") size += 1 + stringSize(message.name);
  if (message.mode !== "") size += 1 + stringSize(message.mode);
  if (message.services !== 0) size += 1 + int32Size(message.services);
  if (message.ids !== "") size += 1 + stringSize(message.ids);
  if (message.failing !== "") size += 1 + stringSize(message.failing);
  return size;
}

export function writeRegistryNamespace(message: RegistryNamespace, target: Uint8Array, end: number): number {
  let at = end;
  if (message.failing !== "") {
    at = writeString(target, at, message.failing);
    target[--at] = 42;
  }
  if (message.ids !== "") {
    at = writeString(target, at, message.ids);
    target[--at] = 34;
  }
  if (message.services !== 0) {
    at = writeNumber(target, at, message.services);
    target[--at] = 24;
  }
  if (message.mode !== "") {
    at = writeString(target, at, message.mode);
    target[--at] = 18;
  }
  if (message.name !== "") {
    at = writeString(target, at, message.name);
    target[--at] = 10;
  }
  return at;
}

export function readRegistryNamespace(reader: WireReader, message: RegistryNamespace): void {
  const target = message as Mutable<RegistryNamespace>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.name = reader.string();
        break;
      }
      case 18: {
        target.mode = reader.string();
        break;
      }
      case 24: {
        target.services = reader.int32();
        break;
      }
      case 34: {
        target.ids = reader.string();
        break;
      }
      case 42: {
        target.failing = reader.string();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type ListNamespacesResponse = {
  readonly namespaces: readonly RegistryNamespace[];
};

/** Codec of {@link ListNamespacesResponse}. */
export const ListNamespacesResponse: MessageType<ListNamespacesResponse> = {
  name: "quorate.registry.ListNamespacesResponse",
  fields: [
    { name: "namespaces", jsonName: "namespaces", property: "namespaces", number: 1, kind: "message", repeated: true, oneof: null, long: null, values: null, message: () => RegistryNamespace },
  ],
  create: createListNamespacesResponse,
  size: sizeListNamespacesResponse,
  write: writeListNamespacesResponse,
  read: readListNamespacesResponse,
};

/** A {@link ListNamespacesResponse} of nothing but zeros, except what is given. */
export function createListNamespacesResponse(init?: Partial<ListNamespacesResponse>): ListNamespacesResponse {
  if (init === undefined) {
    return {
      namespaces: [],
    };
  }
  return {
    namespaces: init.namespaces ?? [],
  };
}

export function sizeListNamespacesResponse(message: ListNamespacesResponse): number {
  let size = 0;
  for (const item of message.namespaces) size += 1 + delimitedSize(sizeRegistryNamespace(item));
  return size;
}

export function writeListNamespacesResponse(message: ListNamespacesResponse, target: Uint8Array, end: number): number {
  let at = end;
  for (let index = message.namespaces.length - 1; index >= 0; index--) {
    const stop = at;
    at = writeRegistryNamespace(message.namespaces[index] as RegistryNamespace, target, at);
    at = writeVarint(target, at, stop - at);
    target[--at] = 10;
  }
  return at;
}

export function readListNamespacesResponse(reader: WireReader, message: ListNamespacesResponse): void {
  const target = message as Mutable<ListNamespacesResponse>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        reader.element();
        const outer = reader.enter();
        const item = createRegistryNamespace();
        readRegistryNamespace(reader, item);
        target.namespaces.push(item);
        reader.leave(outer);
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type SetNamespaceRequest = {
  readonly name: string;
  /** ap or cp. Empty, if another setting is given: unchanged. */
  readonly mode: string;
  /** per-host or unique. Empty: unchanged. */
  readonly ids: string;
  /** hide or offer. Empty: unchanged. */
  readonly failing: string;
};

/** Codec of {@link SetNamespaceRequest}. */
export const SetNamespaceRequest: MessageType<SetNamespaceRequest> = {
  name: "quorate.registry.SetNamespaceRequest",
  fields: [
    { name: "name", jsonName: "name", property: "name", number: 1, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "mode", jsonName: "mode", property: "mode", number: 2, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "ids", jsonName: "ids", property: "ids", number: 3, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
    { name: "failing", jsonName: "failing", property: "failing", number: 4, kind: "string", repeated: false, oneof: null, long: null, values: null, message: null },
  ],
  create: createSetNamespaceRequest,
  size: sizeSetNamespaceRequest,
  write: writeSetNamespaceRequest,
  read: readSetNamespaceRequest,
};

/** A {@link SetNamespaceRequest} of nothing but zeros, except what is given. */
export function createSetNamespaceRequest(init?: Partial<SetNamespaceRequest>): SetNamespaceRequest {
  if (init === undefined) {
    return {
      name: "",
      mode: "",
      ids: "",
      failing: "",
    };
  }
  return {
    name: init.name ?? "",
    mode: init.mode ?? "",
    ids: init.ids ?? "",
    failing: init.failing ?? "",
  };
}

export function sizeSetNamespaceRequest(message: SetNamespaceRequest): number {
  let size = 0;
  if (message.name !== "") size += 1 + stringSize(message.name);
  if (message.mode !== "") size += 1 + stringSize(message.mode);
  if (message.ids !== "") size += 1 + stringSize(message.ids);
  if (message.failing !== "") size += 1 + stringSize(message.failing);
  return size;
}

export function writeSetNamespaceRequest(message: SetNamespaceRequest, target: Uint8Array, end: number): number {
  let at = end;
  if (message.failing !== "") {
    at = writeString(target, at, message.failing);
    target[--at] = 34;
  }
  if (message.ids !== "") {
    at = writeString(target, at, message.ids);
    target[--at] = 26;
  }
  if (message.mode !== "") {
    at = writeString(target, at, message.mode);
    target[--at] = 18;
  }
  if (message.name !== "") {
    at = writeString(target, at, message.name);
    target[--at] = 10;
  }
  return at;
}

export function readSetNamespaceRequest(reader: WireReader, message: SetNamespaceRequest): void {
  const target = message as Mutable<SetNamespaceRequest>;
  while (reader.position < reader.end) {
    const tag = reader.tag();
    switch (tag) {
      case 10: {
        target.name = reader.string();
        break;
      }
      case 18: {
        target.mode = reader.string();
        break;
      }
      case 26: {
        target.ids = reader.string();
        break;
      }
      case 34: {
        target.failing = reader.string();
        break;
      }
      default:
        reader.skip(tag);
    }
  }
}

export type SetNamespaceResponse = Record<string, never>;

/** Codec of {@link SetNamespaceResponse}. */
export const SetNamespaceResponse: MessageType<SetNamespaceResponse> = {
  name: "quorate.registry.SetNamespaceResponse",
  fields: [],
  create: createSetNamespaceResponse,
  size: sizeSetNamespaceResponse,
  write: writeSetNamespaceResponse,
  read: readSetNamespaceResponse,
};

/** A {@link SetNamespaceResponse} of nothing but zeros, except what is given. */
export function createSetNamespaceResponse(_init?: Partial<SetNamespaceResponse>): SetNamespaceResponse {
  return {};
}

export function sizeSetNamespaceResponse(_message: SetNamespaceResponse): number {
  return 0;
}

export function writeSetNamespaceResponse(_message: SetNamespaceResponse, _target: Uint8Array, end: number): number {
  return end;
}

export function readSetNamespaceResponse(reader: WireReader, _message: SetNamespaceResponse): void {
  while (reader.position < reader.end) reader.skip(reader.tag());
}

/** The service registry: services, their instances, and each instance's address and health. */
export const registryService = {
  name: "quorate.registry.Registry",
  methods: {
    register: {
      name: "Register",
      path: "/quorate.registry.Registry/Register",
      request: RegisterRequest,
      response: RegisterResponse,
      clientStreams: false,
      serverStreams: false,
      gatewayPaths: ["/v3/registry/register"],
    },
    deregister: {
      name: "Deregister",
      path: "/quorate.registry.Registry/Deregister",
      request: DeregisterRequest,
      response: DeregisterResponse,
      clientStreams: false,
      serverStreams: false,
      gatewayPaths: ["/v3/registry/deregister"],
    },
    report: {
      name: "Report",
      path: "/quorate.registry.Registry/Report",
      request: ReportRequest,
      response: ReportResponse,
      clientStreams: true,
      serverStreams: true,
      gatewayPaths: ["/v3/registry/report"],
    },
    drain: {
      name: "Drain",
      path: "/quorate.registry.Registry/Drain",
      request: DrainRequest,
      response: DrainResponse,
      clientStreams: false,
      serverStreams: false,
      gatewayPaths: ["/v3/registry/drain"],
    },
    setMaintenance: {
      name: "SetMaintenance",
      path: "/quorate.registry.Registry/SetMaintenance",
      request: SetMaintenanceRequest,
      response: SetMaintenanceResponse,
      clientStreams: false,
      serverStreams: false,
      gatewayPaths: ["/v3/registry/set-maintenance"],
    },
    listServices: {
      name: "ListServices",
      path: "/quorate.registry.Registry/ListServices",
      request: ListServicesRequest,
      response: ListServicesResponse,
      clientStreams: false,
      serverStreams: false,
      gatewayPaths: ["/v3/registry/list-services"],
    },
    listInstances: {
      name: "ListInstances",
      path: "/quorate.registry.Registry/ListInstances",
      request: ListInstancesRequest,
      response: ListInstancesResponse,
      clientStreams: false,
      serverStreams: false,
      gatewayPaths: ["/v3/registry/list-instances"],
    },
    follow: {
      name: "Follow",
      path: "/quorate.registry.Registry/Follow",
      request: FollowRequest,
      response: ListInstancesResponse,
      clientStreams: true,
      serverStreams: true,
      gatewayPaths: ["/v3/registry/follow"],
    },
    compare: {
      name: "Compare",
      path: "/quorate.registry.Registry/Compare",
      request: CompareRequest,
      response: CompareResponse,
      clientStreams: false,
      serverStreams: false,
      gatewayPaths: ["/v3/registry/compare"],
    },
    release: {
      name: "Release",
      path: "/quorate.registry.Registry/Release",
      request: ReleaseRequest,
      response: ReleaseResponse,
      clientStreams: false,
      serverStreams: false,
      gatewayPaths: ["/v3/registry/release"],
    },
    listNamespaces: {
      name: "ListNamespaces",
      path: "/quorate.registry.Registry/ListNamespaces",
      request: ListNamespacesRequest,
      response: ListNamespacesResponse,
      clientStreams: false,
      serverStreams: false,
      gatewayPaths: ["/v3/registry/list-namespaces"],
    },
    setNamespace: {
      name: "SetNamespace",
      path: "/quorate.registry.Registry/SetNamespace",
      request: SetNamespaceRequest,
      response: SetNamespaceResponse,
      clientStreams: false,
      serverStreams: false,
      gatewayPaths: ["/v3/registry/set-namespace"],
    },
  },
} as const satisfies Service;
