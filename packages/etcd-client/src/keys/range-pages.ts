/**
 * Reads a range in pages of about {@link pageBytes}, at one revision.
 *
 * etcd's API limits a response only by its number of keys. Each limit is therefore estimated from the previous page, and lowered if the
 * response is too large all the same.
 */

import {
  type KeyValue,
  type RangeRequest,
  type RangeResponse,
  SortOrder,
  SortTarget,
} from "@quorate/etcd-api";
import { keyAfter } from "./selection.ts";

/** Sends one range request. */
export type RangeCall = (request: RangeRequest) => Promise<RangeResponse>;

const pageBytes = 2 * 1024 * 1024;
const firstLimit = 32;
/** The factor by which the limit rises at most, and by which it falls after a rejection. */
const limitStep = 8;
/** How often a read starts again because its revision was compacted. */
const restartsMax = 3;

/** The bytes of keys and values. */
function sizeOf(kvs: readonly KeyValue[]): number {
  return kvs.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
}

/**
 * Yields at least one page, of at most `keysMax` keys, in key order. The request must not sort; its limit is ignored.
 * `full` pages have `keysMax` keys until one is too large, so no compaction can fail the read of a range that fits one.
 * @throws whatever `call` throws
 */
export async function* rangePages(
  call: RangeCall,
  request: RangeRequest,
  keysMax = 10_000,
  size: "estimated" | "full" = "estimated",
): AsyncGenerator<RangeResponse, void, undefined> {
  let { key, revision } = request;
  let isFull = size === "full";
  for (let limit = isFull ? keysMax : Math.min(firstLimit, keysMax); ;) {
    let page: RangeResponse;
    try {
      page = await call({ ...request, key, revision, limit });
    } catch (error) {
      if (limit === 1 || !hasCode(error, "too-large")) throw error;
      limit = Math.min(Math.ceil(limit / limitStep), isFull ? firstLimit : limit);
      isFull = false;
      continue;
    }
    // As in etcd, zero and negative revisions mean the newest.
    if (revision <= 0) revision = page.header?.revision ?? 0;
    yield page;
    const last = page.kvs.at(-1);
    if (!page.more || last === undefined) return;
    key = keyAfter(last.key);
    if (isFull) continue;
    const fitting = Math.floor((page.kvs.length * pageBytes) / sizeOf(page.kvs));
    limit = Math.max(1, Math.min(keysMax, fitting, limit * limitStep));
  }
}

/**
 * Returns the response to a request. If it is too large for one message, it is assembled from pages.
 * @throws whatever `call` throws
 */
export async function wholeRange(call: RangeCall, request: RangeRequest): Promise<RangeResponse> {
  try {
    return await call(request);
  } catch (error) {
    if (request.rangeEnd.length === 0 || !hasCode(error, "too-large")) throw error;
  }
  for (let restarts = 0; ; restarts++) {
    try {
      return await joinPages(call, request);
    } catch (error) {
      if (request.revision > 0 || restarts === restartsMax || !hasCode(error, "compacted")) throw error;
    }
  }
}

async function joinPages(call: RangeCall, request: RangeRequest): Promise<RangeResponse> {
  const { sortTarget, sortOrder } = request;
  const limit = request.limit > 0 ? request.limit : Number.POSITIVE_INFINITY;
  const sign = sortOrder === SortOrder.DESCEND ? -1 : 1;
  const order = (one: KeyValue, other: KeyValue): number => sign * compareBy(sortTarget, one, other);
  const keysOnly = request.keysOnly && sortTarget !== SortTarget.VALUE;
  const inKeyOrder = { ...request, keysOnly, sortOrder: SortOrder.NONE, sortTarget: SortTarget.KEY };
  let first: RangeResponse | undefined;
  let kvs: KeyValue[] = [];
  let more = false;
  for await (const page of rangePages(call, inKeyOrder)) {
    first ??= page;
    for (const kv of page.kvs) kvs.push(kv);
    if (kvs.length <= limit) continue;
    more = true;
    kvs.sort(order).length = limit;
    if (sortTarget === SortTarget.KEY && sign === 1) break;
  }
  kvs.sort(order);
  if (request.keysOnly && !keysOnly) kvs = kvs.map((kv) => ({ ...kv, value: new Uint8Array(0) }));
  return { ...(first as RangeResponse), kvs, more };
}

function compareBy(target: RangeRequest["sortTarget"], one: KeyValue, other: KeyValue): number {
  if (target === SortTarget.VERSION) return one.version - other.version;
  if (target === SortTarget.CREATE) return one.createRevision - other.createRevision;
  if (target === SortTarget.MOD) return one.modRevision - other.modRevision;
  if (target === SortTarget.VALUE) return Buffer.compare(one.value, other.value);
  return Buffer.compare(one.key, other.key);
}

/** Not `instanceof`: the call may belong to another copy of this package. */
function hasCode(error: unknown, code: "too-large" | "compacted"): boolean {
  return (error as { readonly code?: unknown } | null)?.code === code;
}
