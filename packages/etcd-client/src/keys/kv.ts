/**
 * Reads and writes of keys: one call each, or pages at a single revision for large ranges.
 */

import { CompactionRequest, kvService, SortOrder } from "@quorate/etcd-api";
import { checkInteger, checkOptions, type Rules, rule } from "../arguments.ts";
import { type Caller, type CallOptions, callRules } from "../calls/caller.ts";
import { grantExpiringLease, leavesLeaseUnused, ttlSecondsMax } from "./expiring-lease.ts";
import { KeyValue } from "./key-value.ts";
import {
  type DeleteOptions,
  type DeleteResult,
  deleteRequest,
  deleteRules,
  needsOwnLease,
  type PutOptions,
  type PutResult,
  putRequest,
  putRules,
  type RangeOptions,
  type RangeResult,
  type ReadOptions,
  rangeRequest,
  rangeRules,
  readDelete,
  readFirst,
  readPut,
  readRange,
  readRules,
} from "./operation.ts";
import { type RangeCall, rangePages, wholeRange } from "./range-pages.ts";
import { type Bytes, checkSelection, type Selection } from "./selection.ts";

const { methods } = kvService;
const getRules = { ...readRules, ...callRules };
const rangeCallRules = { ...rangeRules, ...callRules };
const removeRules = { ...deleteRules, ...callRules };

/** Reads one key; null if it does not exist. Throws ClientError. */
export async function get(
  caller: Caller,
  key: Bytes,
  options: ReadOptions & CallOptions,
): Promise<KeyValue | null> {
  checkOptions("get", options, getRules);
  return readFirst(await caller.unary(methods.range, rangeRequest(key, options), options));
}

/** Reads a range of keys, in pages if one response cannot hold it. Throws ClientError. */
export async function range(
  caller: Caller,
  selection: Selection,
  options: RangeOptions & CallOptions,
): Promise<RangeResult> {
  checkSelection("range", selection);
  checkOptions("range", options, rangeCallRules);
  return readRange(await wholeRange(rangeCall(caller, options), rangeRequest(selection, options)));
}

/** Sends range requests. The timeout applies to each. */
export function rangeCall(caller: Caller, options: CallOptions): RangeCall {
  return (request) => caller.unary(methods.range, request, options);
}

/** Writes a key. Throws ClientError. */
export async function put(
  caller: Caller,
  key: Bytes,
  value: Bytes,
  options: PutOptions & CallOptions,
): Promise<PutResult> {
  return readPut(await caller.unary(methods.put, putRequest(key, value, options), options));
}

/** Options of the client's `put`. */
export type WriteOptions = PutOptions &
  CallOptions & {
    /** Deletes the key after this time, unless it is written again. Each such put grants a lease, which is left to expire. */
    readonly ttlSeconds?: number | undefined;
  };

const writeRules: Rules<WriteOptions> = { ...putRules, ttlSeconds: true, ...callRules };

/** Like {@link put}, with checked options. `discard` gets the lease of a write that has failed. Throws ClientError. */
export async function write(
  caller: Caller,
  key: Bytes,
  value: Bytes,
  options: WriteOptions,
  discard: (lease: bigint) => unknown,
): Promise<PutResult> {
  checkOptions("put", options, writeRules);
  if (!needsOwnLease(options)) return put(caller, key, value, options);
  const { ttlSeconds = 0, ...rest } = options;
  checkInteger("ttlSeconds", ttlSeconds, 1, ttlSecondsMax);
  const request = putRequest(key, value, rest);
  const lease = await grantExpiringLease(caller, ttlSeconds, rest);
  try {
    return readPut(await caller.unary(methods.put, { ...request, lease }, rest));
  } catch (error) {
    if (leavesLeaseUnused(error)) discard(lease);
    throw error;
  }
}

/** Deletes keys. Throws ClientError. */
export async function remove(
  caller: Caller,
  selection: Bytes | Selection,
  options: DeleteOptions & CallOptions,
): Promise<DeleteResult> {
  checkSelection("delete", selection);
  checkOptions("delete", options, removeRules);
  return readDelete(await caller.unary(methods.deleteRange, deleteRequest(selection, options), options));
}

/** Options of `compact`. */
export type CompactOptions = CallOptions & {
  /** Respond only after the space has been freed inside the store. */
  readonly physical?: boolean;
};

/** Discards the history before a revision. Throws ClientError, `compacted` if it is already discarded. */
export async function compact(caller: Caller, revision: number, options: CompactOptions): Promise<void> {
  rule.integer("the revision of a compaction", revision);
  checkOptions<CompactOptions>("compact", options, { physical: rule.flag, ...callRules });
  const physical = options.physical ?? false;
  await caller.unary(methods.compact, CompactionRequest.create({ revision, physical }), options);
}

/** Options of `iterate`. Paged reads support neither sorting nor filters. */
export type IterateOptions = CallOptions &
  Pick<RangeOptions, "revision" | "serializable" | "keysOnly"> & {
    /** Keys per request; default 1,000. Pages have fewer once a response has been too large. */
    readonly pageSize?: number;
  };

const iterateRules: Rules<IterateOptions> = { ...getRules, keysOnly: rule.flag, pageSize: rule.integer };
const defaultPageSize = 1_000;

/**
 * Yields all keys in order, a page at a time, at the first page's revision regardless of concurrent writes. Throws
 * ClientError `compacted` if that revision is compacted meanwhile.
 */
export async function* iterate(
  caller: Caller,
  selection: Selection,
  options: IterateOptions,
): AsyncGenerator<KeyValue, void, undefined> {
  checkOptions("iterate", options, iterateRules);
  checkSelection("iterate", selection);
  const { pageSize = defaultPageSize } = options;
  const keysMax = pageSize > 0 ? pageSize : 2 ** 31;
  const [call, request] = [rangeCall(caller, options), rangeRequest(selection, options)];
  // JavaScript callers can pass an order, in which one page does not continue another.
  const pages =
    request.sortOrder === SortOrder.NONE
      ? rangePages(call, request, keysMax, "full")
      : [await wholeRange(call, { ...request, limit: 0 })];
  const reader = { revision: request.revision };
  try {
    for await (const page of pages) {
      reader.revision ||= page.header?.revision ?? 0;
      if (page.more && caller.settings.sparesIterators === true) caller.iterators.add(reader);
      else caller.iterators.delete(reader);
      for (const wire of page.kvs) yield new KeyValue(wire);
    }
  } finally {
    caller.iterators.delete(reader);
  }
}
