/**
 * Executes range requests: which rows, in which order, and how many there are.
 */

import { compareBytes, noBytes } from "@quorate/foundation/bytes";
import { type Decryptor, decryptRows } from "../encryption/encrypted-value.ts";
import { type KeyRange, keyRange } from "../keys/key-range.ts";
import type { KeyValue } from "../keys/key-value.ts";
import type { VersionReader } from "../keys/version-reader.ts";
import {
  costOfBytes,
  finish,
  type Pace,
  portionKeys,
  rowBytes,
  type Steps,
  unbroken,
  type ValueMemory,
} from "../steps.ts";
import type { RangeResponse } from "./outcome.ts";
import { type RangeRequest, SortOrder, SortTarget } from "./request.ts";

/** Rows and count of a range; the caller knows the header's revision. */
export type RangeRows = { readonly kvs: readonly KeyValue[]; readonly more: boolean; readonly count: number };

/** Options for executing a range read, in addition to those in the request. */
export type RangeOptions = {
  /**
   * False leaves `count` at the number of rows returned. Counting scans the whole range, so a paging reader
   * (RangeStream) requests it once.
   */
  readonly count?: boolean;
  /**
   * Ends the rows, with `more`, before their keys and values are more than so many bytes; one row always comes. Nothing is
   * counted then. Only for ranges in the order of their keys, without bounds on revisions. Default: no end.
   */
  readonly bytesMax?: number;
  /** Reads even while the CORRUPT alarm is raised. Only for the server's own views of the store. Default false. */
  readonly ignoresAlarm?: boolean;
  /** Leaves the read out of the store's statistics, so that a scrape does not change them. Default false. */
  readonly isForMetrics?: boolean;
  /** Holds the values of rows that are read in key order. @internal */
  readonly memory?: ValueMemory | undefined;
};

const noOptions: RangeOptions = {};

/** The rows of a range that is not read. */
export const noRows: RangeRows = { kvs: [], more: false, count: 0 };

/**
 * Executes a checked request at `revision` ({@link newest} or a kept one). `open` decrypts values; with null they stay
 * encrypted.
 */
export function executeRange(
  reader: VersionReader,
  request: RangeRequest,
  revision: number,
  open: Decryptor | null,
  options: RangeOptions = noOptions,
): RangeRows {
  if (request.rangeEnd.length > 0)
    return finish(rangeInSteps(reader, request, revision, open, unbroken, options));
  const row = singleRow(reader, request, revision);
  return open !== null && row.kvs[0]?.sealed === true ? { ...row, kvs: row.kvs.map(open) } : row;
}

/** Like {@link executeRange}, in steps. The state may change between steps only if the reader's view is pinned. */
export function* rangeInSteps(
  reader: VersionReader,
  request: RangeRequest,
  revision: number,
  open: Decryptor | null,
  pace: Pace,
  options: RangeOptions = noOptions,
): Steps<RangeRows> {
  const isSingle = request.rangeEnd.length === 0;
  const rows = isSingle
    ? singleRow(reader, request, revision)
    : yield* manyRows(reader, request, revision, open, pace, options);
  const single = isSingle ? rows.kvs[0] : undefined;
  if (single !== undefined && pace.keep(rowBytes(single)) && pace.spend(costOfBytes(single.value.length)))
    yield;
  if (pace.isOverflowed) return noRows;
  // Values that are not returned are not decrypted.
  if (request.keysOnly) return { ...rows, kvs: rows.kvs.map(withoutValue) };
  const kvs = open === null ? rows.kvs : yield* decryptRows(open, rows.kvs, pace);
  return kvs === rows.kvs ? rows : { ...rows, kvs };
}

/**
 * The request to run instead of a range sorted by value, where the values cannot be read. {@link inOrderOfValues}
 * converts its response.
 */
export function withoutOrderOfValues(request: RangeRequest): RangeRequest {
  const isPushedDown = request.sortOrder === SortOrder.none && !hasFilters(request) && request.limit > 0;
  return {
    ...request,
    sortOrder: SortOrder.none,
    sortTarget: SortTarget.key,
    keysOnly: false,
    limit: isPushedDown ? request.limit + 1 : 0,
  };
}

/** Builds the response to a range sorted by value from the decrypted response to {@link withoutOrderOfValues}. */
export function inOrderOfValues(request: RangeRequest, response: RangeResponse): RangeResponse {
  const order = comparator(SortTarget.value, request.sortOrder === SortOrder.descend);
  const { kvs, more } = cut([...response.kvs].sort(order), request.limit, response.count);
  return { ...response, kvs: request.keysOnly ? kvs.map(withoutValue) : kvs, more };
}

/** Whether the request reads no more keys than its limit; counting live keys is free. */
export function isBounded(request: RangeRequest): boolean {
  if (request.countOnly) return true;
  return request.limit > 0 && request.sortTarget === SortTarget.key && !hasFilters(request);
}

function singleRow(reader: VersionReader, request: RangeRequest, revision: number): RangeRows {
  const kv = reader.at(request.key, revision, !request.keysOnly && !request.countOnly);
  if (kv === null) return noRows;
  return { kvs: request.countOnly || !passes(request, kv) ? [] : [kv], more: false, count: 1 };
}

function* manyRows(
  reader: VersionReader,
  request: RangeRequest,
  revision: number,
  open: Decryptor | null,
  pace: Pace,
  options: RangeOptions,
): Steps<RangeRows> {
  const range = keyRange(request.key, request.rangeEnd);
  const opened = open !== null && request.sortTarget === SortTarget.value ? open : null;
  if (request.countOnly) {
    return { kvs: [], more: false, count: yield* reader.countInSteps(range, revision, pace) };
  }
  if (options.bytesMax !== undefined)
    return yield* pageRows(reader, request, range, revision, options.bytesMax, pace, options.memory);
  const { limit, sortOrder, sortTarget } = request;
  const filtered = hasFilters(request);
  if (sortOrder !== SortOrder.none && sortTarget !== SortTarget.key) {
    return yield* sortedRows(reader, request, range, revision, opened, pace);
  }
  if (filtered) {
    return sortTarget === SortTarget.key
      ? yield* filteredRows(reader, request, range, revision, pace, options)
      : yield* sortedRows(reader, request, range, revision, opened, pace);
  }
  const reverse = sortOrder === SortOrder.descend;
  const first = yield* firstRows(
    reader,
    range,
    revision,
    limit > 0 ? limit + 1 : 0,
    reverse,
    pace,
    needsValues(request),
    options.memory,
  );
  if (pace.isOverflowed) return noRows;
  const found = opened === null ? first : first.map(opened);
  // etcd's quirk: a target without an order sorts after the limit was pushed down, one row beyond the limit included.
  if (sortTarget !== SortTarget.key) yield* sortInSteps(found, comparator(sortTarget, false), pace);
  const isWhole = limit <= 0 || found.length <= limit;
  if (isWhole || options.count === false) return cut(found, limit, isWhole ? found.length : limit);
  return cut(found, limit, yield* reader.countInSteps(range, revision, pace));
}

/** The first rows in key order, up to the limit and to so many bytes. */
function* pageRows(
  reader: VersionReader,
  { limit, keysOnly }: RangeRequest,
  range: KeyRange,
  revision: number,
  bytesMax: number,
  pace: Pace,
  memory: ValueMemory | undefined,
): Steps<RangeRows> {
  const kvs: KeyValue[] = [];
  let bytes = 0;
  let more = false;
  const take = (kv: KeyValue): boolean => {
    bytes += kv.key.length + (keysOnly ? 0 : kv.value.length);
    more = kvs.length > 0 && (kvs.length === limit || bytes > bytesMax);
    if (!more) kvs.push(kv);
    return !more && pace.keep(rowBytes(kv));
  };
  yield* reader.visit(range, revision, false, pace, take, !keysOnly, memory);
  return { kvs, more, count: kvs.length };
}

/** The first rows in key order, up to `rowsMax` (0: all). */
function* firstRows(
  reader: VersionReader,
  range: KeyRange,
  revision: number,
  rowsMax: number,
  reverse: boolean,
  pace: Pace,
  withValues: boolean,
  memory: ValueMemory | undefined,
): Steps<KeyValue[]> {
  const found: KeyValue[] = [];
  const take = (kv: KeyValue): boolean => pace.keep(rowBytes(kv)) && found.push(kv) !== rowsMax;
  yield* reader.visit(range, revision, reverse, pace, take, withValues, memory);
  return found;
}

/** Rows that pass the filters, in key order: nothing beyond the limit is kept. */
function* filteredRows(
  reader: VersionReader,
  request: RangeRequest,
  range: KeyRange,
  revision: number,
  pace: Pace,
  options: RangeOptions,
): Steps<RangeRows> {
  const kept: KeyValue[] = [];
  const keptMax = request.limit > 0 ? request.limit + 1 : Number.POSITIVE_INFINITY;
  let count = 0;
  const take = (kv: KeyValue): boolean => {
    count++;
    if (kept.length < keptMax && passes(request, kv) && pace.keep(rowBytes(kv))) kept.push(kv);
    return !pace.isOverflowed && (options.count !== false || kept.length < keptMax);
  };
  yield* reader.visit(range, revision, request.sortOrder === SortOrder.descend, pace, take, false);
  const rows = cut(kept, request.limit, count);
  if (!request.keysOnly) yield* loadValues(reader, kept, revision, pace);
  return rows;
}

/**
 * Rows sorted by something else than the key: the best so far are kept, never more than twice the limit. Unless they decide the
 * order, values are read last, and only for the rows that are returned.
 */
function* sortedRows(
  reader: VersionReader,
  request: RangeRequest,
  range: KeyRange,
  revision: number,
  open: Decryptor | null,
  pace: Pace,
): Steps<RangeRows> {
  const order = comparator(request.sortTarget, request.sortOrder === SortOrder.descend);
  const isByValue = request.sortTarget === SortTarget.value;
  const wanted = request.limit > 0 ? request.limit : Number.POSITIVE_INFINITY;
  const kept: KeyValue[] = [];
  /** The worst of the best rows, once there are enough. */
  let worst: KeyValue | undefined;
  let passed = 0;
  let count = 0;
  const trim = (): void => {
    for (const kv of kept.splice(wanted)) pace.keep(-rowBytes(kv));
  };
  const take = (stored: KeyValue): boolean => {
    count++;
    if (!passes(request, stored)) return true;
    passed++;
    const kv = open === null ? stored : open(stored);
    if (worst !== undefined && order(kv, worst) > 0) return true;
    if (!pace.keep(rowBytes(kv))) return false;
    if (kept.push(kv) > 2 * wanted) {
      kept.sort(order);
      trim();
      worst = kept.at(-1);
    }
    return true;
  };
  yield* reader.visit(range, revision, false, pace, take, isByValue);
  if (pace.isOverflowed) return noRows;
  yield* sortInSteps(kept, order, pace);
  trim();
  if (!isByValue && !request.keysOnly) yield* loadValues(reader, kept, revision, pace);
  return { kvs: kept, more: passed > wanted, count };
}

/** Replaces rows that were read without their values. */
function* loadValues(reader: VersionReader, rows: KeyValue[], revision: number, pace: Pace): Steps<void> {
  for (let at = 0; at < rows.length && !pace.isOverflowed; at++) {
    const kv = reader.at((rows[at] as KeyValue).key, revision) as KeyValue;
    rows[at] = kv;
    if (pace.keep(kv.value.length) && pace.spend(1 + costOfBytes(kv.value.length))) yield;
  }
}

type Order = (left: KeyValue, right: KeyValue) => number;

/** Rows that are sorted in one go. */
const sortedRowsMax = 8 * portionKeys;

/** Sorts rows in place: very many of them in runs, which are merged then. The order must decide between any two. */
function* sortInSteps(rows: KeyValue[], order: Order, pace: Pace): Steps<void> {
  if (rows.length <= sortedRowsMax) {
    rows.sort(order);
    return;
  }
  let runs: KeyValue[][] = [];
  for (let from = 0; from < rows.length; from += sortedRowsMax) {
    runs.push(rows.slice(from, from + sortedRowsMax).sort(order));
    if (pace.spend(portionKeys)) yield;
  }
  while (runs.length > 1) {
    const merged: KeyValue[][] = [];
    for (let at = 0; at < runs.length; at += 2) {
      merged.push(yield* merge(runs[at] ?? [], runs[at + 1] ?? [], order, pace));
    }
    runs = merged;
  }
  const [sorted = []] = runs;
  for (let at = 0; at < sorted.length; at++) rows[at] = sorted[at] as KeyValue;
}

function* merge(left: KeyValue[], right: KeyValue[], order: Order, pace: Pace): Steps<KeyValue[]> {
  const merged: KeyValue[] = [];
  let [atLeft, atRight] = [0, 0];
  while (atLeft < left.length || atRight < right.length) {
    const one = left[atLeft];
    const other = right[atRight];
    if (one !== undefined && (other === undefined || order(one, other) <= 0)) {
      merged.push(one);
      atLeft++;
    } else if (other !== undefined) {
      merged.push(other);
      atRight++;
    }
    if (merged.length % sortedRowsMax === 0 && pace.spend(portionKeys)) yield;
  }
  return merged;
}

function cut(found: KeyValue[], limit: number, count: number): RangeRows {
  const more = limit > 0 && found.length > limit;
  if (more) found.length = limit;
  return { kvs: found, more, count };
}

function needsValues({ keysOnly, sortTarget }: RangeRequest): boolean {
  return !keysOnly || sortTarget === SortTarget.value;
}

function hasFilters(request: RangeRequest): boolean {
  return (
    request.minModRevision !== 0 ||
    request.maxModRevision !== 0 ||
    request.minCreateRevision !== 0 ||
    request.maxCreateRevision !== 0
  );
}

/** Whether a row is within the request's bounds on revisions. */
export function passes(request: RangeRequest, kv: Pick<KeyValue, "modRevision" | "createRevision">): boolean {
  return (
    (request.minModRevision === 0 || kv.modRevision >= request.minModRevision) &&
    (request.maxModRevision === 0 || kv.modRevision <= request.maxModRevision) &&
    (request.minCreateRevision === 0 || kv.createRevision >= request.minCreateRevision) &&
    (request.maxCreateRevision === 0 || kv.createRevision <= request.maxCreateRevision)
  );
}

/** Orders rows by a sort target, with ties broken by key, so that every member returns the same order. */
function comparator(target: number, descending: boolean): Order {
  const sign = descending ? -1 : 1;
  return (left, right) => sign * compareBy(target, left, right) || compareBytes(left.key, right.key);
}

function compareBy(target: number, left: KeyValue, right: KeyValue): number {
  switch (target) {
    case SortTarget.version:
      return left.version - right.version;
    case SortTarget.create:
      return left.createRevision - right.createRevision;
    case SortTarget.mod:
      return left.modRevision - right.modRevision;
    case SortTarget.value:
      return compareBytes(left.value, right.value);
    default:
      return compareBytes(left.key, right.key);
  }
}

function withoutValue({ key, createRevision, modRevision, version, lease }: KeyValue): KeyValue {
  return { key, value: noBytes, createRevision, modRevision, version, lease };
}
