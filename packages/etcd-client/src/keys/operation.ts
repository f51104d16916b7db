/**
 * Operations on keys. Each pairs a request with the decoder of its response, and is the same alone or in a transaction.
 */

import {
  DeleteRangeRequest,
  type DeleteRangeResponse,
  PutRequest,
  type PutResponse,
  RangeRequest,
  type RangeResponse,
  type RequestOp,
  type ResponseHeader,
  type ResponseOp,
  SortOrder,
  SortTarget,
  type TxnResponse,
} from "@quorate/etcd-api";
import { checkOptions, type Rules, rule, warnOfValue, warnOnce } from "../arguments.ts";
import { ClientError } from "../client-error.ts";
import { KeyValue } from "./key-value.ts";
import { type Bytes, checkSelection, type Selection, toBytes, toWireRange } from "./selection.ts";

/** Options of reads. */
export type ReadOptions = {
  /** Read at this revision; default: the latest. */
  readonly revision?: number;
  /** Read the member's local state, which may be stale. Saves a round trip between members. */
  readonly serializable?: boolean;
};

/** Options of reads of many keys. */
export type RangeOptions = ReadOptions & {
  /** Maximum number of keys; 0: no limit. */
  readonly limit?: number;
  readonly sortBy?: "key" | "version" | "createRevision" | "modRevision" | "value";
  /** Default `ascending`. */
  readonly order?: "ascending" | "descending";
  /** Omit the values. */
  readonly keysOnly?: boolean;
  /** Return only the count. */
  readonly countOnly?: boolean;
  readonly minModRevision?: number;
  readonly maxModRevision?: number;
  readonly minCreateRevision?: number;
  readonly maxCreateRevision?: number;
};

/** Options of `put`. */
export type PutOptions = {
  /** Attaches the key to a lease, given as a lease or its ID. The key is deleted when the lease ends. */
  readonly lease?: bigint | { readonly id: bigint };
  /** Also return the previous key-value pair. */
  readonly withPrevious?: boolean;
  /** Keep the current value, in order to change only the lease. The given value must be empty. */
  readonly keepValue?: boolean;
  /** Keep the current lease. */
  readonly keepLease?: boolean;
};

/** Options of `delete`. */
export type DeleteOptions = {
  /** Also return the deleted key-value pairs. */
  readonly withPrevious?: boolean;
};

export const readRules: Rules<ReadOptions> = { revision: rule.integer, serializable: rule.flag };

export const rangeRules: Rules<RangeOptions> = {
  ...readRules,
  limit: rule.integer,
  sortBy: rule.choice(
    ["key", "version", "createRevision", "modRevision", "value"],
    /^(?:keys?|name|none|false|0|)$/i,
  ),
  order: rule.choice(["ascending", "descending"], /^(?:asc|ascend|ascending|up|none|default|false|0|1|)$/i),
  keysOnly: rule.flag,
  countOnly: rule.flag,
  minModRevision: rule.integer,
  maxModRevision: rule.integer,
  minCreateRevision: rule.integer,
  maxCreateRevision: rule.integer,
};

export const putRules: Rules<PutOptions> = {
  lease: (name, lease: { id?: unknown }) => rule.id(`${name}, or its id,`, lease.id ?? lease),
  withPrevious: rule.flag,
  keepValue: rule.flag,
  keepLease: rule.flag,
};

const opPutRules = { ...putRules, ttlSeconds: true } as const;

/** Whether `ttlSeconds` asks for an expiry that no given lease provides. Warns if the option has no effect. */
export function needsOwnLease(options: PutOptions & { readonly ttlSeconds?: number | undefined }): boolean {
  const { ttlSeconds, lease, keepLease } = options;
  if (ttlSeconds === undefined) return false;
  if (lease || keepLease) warnOnce("put ignores ttlSeconds, because the key expires with its lease");
  else if ([null, false, "", 0, -1, Infinity].includes(ttlSeconds))
    warnOnce(`put ignores ttlSeconds: ${ttlSeconds}; the key does not expire`);
  else return true;
  return false;
}

export const deleteRules: Rules<DeleteOptions> = { withPrevious: rule.flag };

/** The result of a range read. */
export type RangeResult = {
  readonly keyValues: readonly KeyValue[];
  /** Number of matching keys, regardless of the limit. */
  readonly count: number;
  /** Whether the limit excluded some keys. */
  readonly more: boolean;
  /** Revision of the store at the time of the response. */
  readonly revision: number;
};

/** The result of `put`. */
export type PutResult = {
  /** Revision of this write. */
  readonly revision: number;
  /** The previous key-value pair, with `withPrevious`. */
  readonly previous: KeyValue | null;
};

/** The result of `delete`. */
export type DeleteResult = {
  /** Number of deleted keys. */
  readonly deleted: number;
  /** Revision of this write, or of the store if nothing was deleted. */
  readonly revision: number;
  /** The deleted key-value pairs, with `withPrevious`. */
  readonly previous: readonly KeyValue[];
};

/** A request in a transaction, with the decoder of its response. */
export type Operation<Result> = {
  readonly request: NonNullable<RequestOp["request"]>;
  read(response: ResponseOp["response"]): Result;
};

/** The results of a list of operations, in the same order. */
export type Results<Operations extends readonly Operation<unknown>[]> = {
  readonly [Index in keyof Operations]: Operations[Index] extends Operation<infer Result> ? Result : never;
};

/** The operations of a transaction. */
export const op = {
  /** Reads one key; null if it does not exist. */
  get(key: Bytes, options: ReadOptions = {}): Operation<KeyValue | null> {
    checkOptions("op.get", options, readRules);
    const value = rangeRequest(key, options);
    return {
      request: { case: "requestRange", value },
      read: (response) => readFirst(expect(response, "responseRange")),
    };
  },
  /** Reads a range of keys. */
  range(selection: Selection, options: RangeOptions = {}): Operation<RangeResult> {
    checkSelection("range", selection);
    checkOptions("op.range", options, rangeRules);
    const value = rangeRequest(selection, options);
    return {
      request: { case: "requestRange", value },
      read: (response) => readRange(expect(response, "responseRange")),
    };
  },
  /** Writes a key. */
  put(key: Bytes, value: Bytes, options: PutOptions = {}): Operation<PutResult> {
    checkOptions<PutOptions>("op.put", options, opPutRules);
    if (needsOwnLease(options))
      throw new ClientError("invalid", "a put in a transaction cannot have ttlSeconds", {
        remedy: "give it a lease",
      });
    return {
      request: { case: "requestPut", value: putRequest(key, value, options) },
      read: (response) => readPut(expect(response, "responsePut")),
    };
  },
  /** Deletes one key or many. */
  delete(selection: Bytes | Selection, options: DeleteOptions = {}): Operation<DeleteResult> {
    checkSelection("delete", selection);
    checkOptions("op.delete", options, deleteRules);
    return {
      request: { case: "requestDeleteRange", value: deleteRequest(selection, options) },
      read: (response) => readDelete(expect(response, "responseDeleteRange")),
    };
  },
} as const;

const sortTargets = {
  key: SortTarget.KEY,
  version: SortTarget.VERSION,
  createRevision: SortTarget.CREATE,
  modRevision: SortTarget.MOD,
  value: SortTarget.VALUE,
} as const;

/** The request of a read. */
export function rangeRequest(selection: Bytes | Selection, options: RangeOptions): RangeRequest {
  const { sortBy, order } = options;
  // Request no sorting for the default key order, so that the server can stop at the limit.
  const isDefault = (sortBy ?? "key") === "key" && order !== "descending";
  const sortOrder = order === "descending" ? SortOrder.DESCEND : SortOrder.ASCEND;
  const { key, rangeEnd } = toWireRange(selection);
  return RangeRequest.create({
    key,
    rangeEnd,
    limit: options.limit ?? 0,
    revision: options.revision ?? 0,
    sortOrder: isDefault ? SortOrder.NONE : sortOrder,
    sortTarget: sortTargets[sortBy ?? "key"],
    serializable: options.serializable ?? false,
    keysOnly: options.keysOnly ?? false,
    countOnly: options.countOnly ?? false,
    minModRevision: options.minModRevision ?? 0,
    maxModRevision: options.maxModRevision ?? 0,
    minCreateRevision: options.minCreateRevision ?? 0,
    maxCreateRevision: options.maxCreateRevision ?? 0,
  });
}

/** The request of a write. */
export function putRequest(key: Bytes, value: Bytes, options: PutOptions): PutRequest {
  const { lease } = options;
  if ((value ?? null) === null && !options.keepValue) warnOfValue("an empty value", value, '""');
  return PutRequest.create({
    key: toBytes(key, "a key"),
    value: toBytes(value ?? "", "a value"),
    lease: typeof lease === "bigint" ? lease : (lease?.id ?? 0n),
    prevKv: options.withPrevious ?? false,
    ignoreValue: options.keepValue ?? false,
    ignoreLease: options.keepLease ?? false,
  });
}

/** The request of a deletion. */
export function deleteRequest(selection: Bytes | Selection, options: DeleteOptions): DeleteRangeRequest {
  const { key, rangeEnd } = toWireRange(selection);
  return DeleteRangeRequest.create({ key, rangeEnd, prevKv: options.withPrevious ?? false });
}

/** Decodes the response to a read of one key. */
export function readFirst({ kvs }: RangeResponse): KeyValue | null {
  const [first] = kvs;
  return first === undefined ? null : new KeyValue(first);
}

/** Decodes the response to a range read. */
export function readRange({ header, kvs, count, more }: RangeResponse): RangeResult {
  return { keyValues: kvs.map((wire) => new KeyValue(wire)), count, more, revision: revisionOf(header) };
}

/** Decodes the response to a write. */
export function readPut({ header, prevKv }: PutResponse): PutResult {
  return { revision: revisionOf(header), previous: prevKv === null ? null : new KeyValue(prevKv) };
}

/** Decodes the response to a deletion. */
export function readDelete({ header, deleted, prevKvs }: DeleteRangeResponse): DeleteResult {
  return { deleted, revision: revisionOf(header), previous: prevKvs.map((wire) => new KeyValue(wire)) };
}

/** The revision in a header; 0 without one. */
export function revisionOf(header: ResponseHeader | null): number {
  return header?.revision ?? 0;
}

/** Responses by their wire names. */
type Responses = {
  readonly responseRange: RangeResponse;
  readonly responsePut: PutResponse;
  readonly responseDeleteRange: DeleteRangeResponse;
  readonly responseTxn: TxnResponse;
};

/** Returns the response of the kind that matches the request. Throws ClientError `internal`. */
export function expect<Name extends keyof Responses>(
  response: ResponseOp["response"],
  name: Name,
): Responses[Name] {
  if (response?.case === name) return response.value as unknown as Responses[Name];
  const text = `the server responded with ${response?.case ?? "nothing"} instead of ${name}`;
  throw new ClientError("internal", text, { outcome: "unknown" });
}
