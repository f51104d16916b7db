/**
 * Reads and writes of keys: one call each, or pages at a single revision for large ranges.
 */

import { CompactionRequest, kvService } from "@quorate/etcd-api";
import { checkInteger, checkOptions, type Rules, rule } from "../arguments.ts";
import { type Caller, type CallOptions, callRules } from "../calls/caller.ts";
import { ClientError } from "../client-error.ts";
import { grantExpiringLease, ttlSecondsMax } from "./expiring-lease.ts";
import type { KeyValue } from "./key-value.ts";
import {
  type DeleteOptions,
  type DeleteResult,
  deleteRequest,
  deleteRules,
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
import { type Bytes, checkSelection, keyAfter, type Selection, toWireRange } from "./selection.ts";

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

/** Reads a range of keys. Throws ClientError. */
export async function range(
  caller: Caller,
  selection: Selection,
  options: RangeOptions & CallOptions,
): Promise<RangeResult> {
  checkSelection("range", selection);
  checkOptions("range", options, rangeCallRules);
  return readRange(await caller.unary(methods.range, rangeRequest(selection, options), options));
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

/** Like {@link put}, with checked options. Throws ClientError. */
export async function write(
  caller: Caller,
  key: Bytes,
  value: Bytes,
  options: WriteOptions,
): Promise<PutResult> {
  checkOptions("put", options, writeRules);
  if (options.ttlSeconds === undefined) return put(caller, key, value, options);
  const { ttlSeconds, ...rest } = options;
  checkInteger("ttlSeconds", ttlSeconds, 1, ttlSecondsMax);
  if (rest.lease !== undefined || rest.keepLease === true)
    throw new ClientError("invalid", "ttlSeconds cannot be combined with lease or keepLease");
  const request = putRequest(key, value, rest);
  const lease = await grantExpiringLease(caller, ttlSeconds, rest);
  return readPut(await caller.unary(methods.put, { ...request, lease }, rest));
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
    /** Keys per request; default 1,000. */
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
  const { pageSize = defaultPageSize, ...readOptions } = options;
  // As in etcd, zero and negative revisions mean the newest.
  let revision = (options.revision ?? 0) <= 0 ? undefined : options.revision;
  let rest: Selection = selection;
  const end = endOf(selection);
  for (;;) {
    const pinned = revision === undefined ? {} : { revision };
    const page = await range(caller, rest, { ...readOptions, ...pinned, limit: pageSize });
    revision ??= page.revision;
    yield* page.keyValues;
    const last = page.keyValues.at(-1);
    if (!page.more || last === undefined) return;
    rest = { from: keyAfter(last.key), ...(end === null ? {} : { to: end }) };
  }
}

/** The end of a selection; null if it is unbounded. */
function endOf(selection: Selection): Bytes | null {
  const { key, rangeEnd } = toWireRange(selection);
  if (rangeEnd.length === 0) return keyAfter(key);
  return rangeEnd.length === 1 && rangeEnd[0] === 0 ? null : rangeEnd;
}
